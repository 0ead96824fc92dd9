/* A rendezvous of all of nng's callback threads. The queue is first in, first out, so when
 * every thread runs a marker, all earlier callbacks have returned. */
#include "net/sp/task_barrier.h"

#include <errno.h>
#include <nng/nng.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <time.h>

#include "base/base.h"

#define NEEDS_BARRIER (NNG_MINOR_VERSION >= 8)

enum {
	TASK_THREADS = 4,
	TIMEOUT_S = 1,
	LAYERS = 6, /* from TCP to the socket; each one's callback queues the next */
};

struct barrier {
	pthread_mutex_t mutex;
	pthread_cond_t complete;
	struct timespec deadline; /* in case a callback waits for the reaper */
	unsigned n_arrived;
};

struct reaper_pause {
	sem_t paused, resumed;
	atomic_uint n_refs; /* the caller and the reaper */
};

static struct timespec
get_deadline(void)
{
	struct timespec deadline;

	MUST(clock_gettime(CLOCK_MONOTONIC, &deadline) == 0);
	deadline.tv_sec += TIMEOUT_S;
	return deadline;
}

void
task_barrier_init(void)
{
#if NEEDS_BARRIER
	nng_init_set_parameter(NNG_INIT_NUM_TASK_THREADS, TASK_THREADS);
#endif
}

static void
arrive(void *data)
{
	struct barrier *barrier = data;

	pthread_mutex_lock(&barrier->mutex);
	if (++barrier->n_arrived == TASK_THREADS)
		pthread_cond_broadcast(&barrier->complete);
	while (barrier->n_arrived < TASK_THREADS &&
	    pthread_cond_clockwait(&barrier->complete, &barrier->mutex, CLOCK_MONOTONIC,
		&barrier->deadline) == 0)
		;
	pthread_mutex_unlock(&barrier->mutex);
}

void
task_barrier_wait(void)
{
	struct barrier barrier = { PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER };
	nng_aio *markers[TASK_THREADS];

	if (!NEEDS_BARRIER)
		return;
	barrier.deadline = get_deadline();
	for (size_t i = 0; i < TASK_THREADS; i++) {
		MUST(nng_aio_alloc(&markers[i], arrive, &barrier) == 0 &&
		    nng_aio_begin(markers[i]));
		nng_aio_finish(markers[i], 0);
	}
	for (size_t i = 0; i < TASK_THREADS; i++) {
		nng_aio_wait(markers[i]);
		nng_aio_free(markers[i]);
	}
}

static void
wait_for(sem_t *event)
{
	const struct timespec deadline = get_deadline();

	while (sem_clockwait(event, CLOCK_MONOTONIC, &deadline) != 0 && errno == EINTR)
		;
}

static void
pause_unref(struct reaper_pause *pause)
{
	if (atomic_fetch_sub(&pause->n_refs, 1) == 1)
		mem_free(pause);
}

/* Runs on the reaper, which cancels an operation before it frees it. */
static void
on_reaped(nng_aio *aio, void *data, int error)
{
	struct reaper_pause *pause = data;

	sem_post(&pause->paused);
	wait_for(&pause->resumed);
	pause_unref(pause);
	for (int i = 0; i < LAYERS; i++)
		task_barrier_wait();
	nng_aio_finish(aio, error);
}

struct reaper_pause *
reaper_pause(void)
{
	struct reaper_pause *pause;
	nng_aio *aio;

	if (!NEEDS_BARRIER)
		return NULL;
	pause = mem_alloc(sizeof(*pause));
	atomic_init(&pause->n_refs, 2);
	MUST(sem_init(&pause->paused, 0, 0) == 0 && sem_init(&pause->resumed, 0, 0) == 0);
	MUST(nng_aio_alloc(&aio, NULL, NULL) == 0 && nng_aio_begin(aio));
	nng_aio_defer(aio, on_reaped, pause);
	nng_aio_reap(aio);
	wait_for(&pause->paused);
	return pause;
}

void
reaper_resume(struct reaper_pause *pause)
{
	if (pause == NULL)
		return;
	sem_post(&pause->resumed);
	pause_unref(pause);
}
