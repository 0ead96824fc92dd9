/* Parks a thread in a callback that waits. The wait is bounded, and the callback then goes
 * to the end of the queue, so one that depends on another cannot deadlock. */
#include "net/sp/task_parking.h"

#include <nng/nng.h>
#include <pthread.h>
#include <time.h>
#include <unistd.h>

#include "base/base.h"

enum {
	THREADS_PER_CPU = 2, /* This and the maximum are those of nng 1.5. */
	THREADS_MAX = 16,
	PARK_S = 1, /* An idle daemon wakes each thread this often. */
	SUSPEND_MS = 1000,
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t suspended = PTHREAD_COND_INITIALIZER;
static int64_t suspended_until_ns; /* monotonic */
static nng_aio *markers[THREADS_MAX - 1];

static void
park(void *data)
{
	nng_aio **marker = data;
	struct timespec until;
	int64_t left_ns;

	MUST(clock_gettime(CLOCK_MONOTONIC, &until) == 0);
	until.tv_sec += PARK_S;
	pthread_mutex_lock(&mutex);
	if (suspended_until_ns <= clock_mono_ns())
		(void)pthread_cond_clockwait(&suspended, &mutex, CLOCK_MONOTONIC, &until);
	left_ns = MAX(suspended_until_ns - clock_mono_ns(), 0);
	pthread_mutex_unlock(&mutex);
	nng_sleep_aio((nng_duration)(left_ns / NS_PER_MS + 1), *marker);
}

void
task_parking_start(void)
{
	long n_threads = NNG_MINOR_VERSION != 5 ?
	    0 :
	    MIN(THREADS_PER_CPU * sysconf(_SC_NPROCESSORS_ONLN), (long)THREADS_MAX);

	for (long i = 0; i < n_threads - 1; i++) {
		MUST(nng_aio_alloc(&markers[i], park, &markers[i]) == 0);
		nng_sleep_aio(1, markers[i]);
	}
}

void
task_parking_suspend(void)
{
	pthread_mutex_lock(&mutex);
	suspended_until_ns = clock_mono_ns() + SUSPEND_MS * NS_PER_MS;
	pthread_cond_broadcast(&suspended);
	pthread_mutex_unlock(&mutex);
}
