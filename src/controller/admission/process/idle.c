/* Keeps a few idle processes, the oldest first. */
#include "controller/admission/process/idle.h"

#include <pthread.h>

enum { IDLE_MAX = 8, IDLE_S = 2 };

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* Protects the next two. */
static struct dry_run_process idle[IDLE_MAX];
static size_t n_idle;

static struct dry_run_process
remove_at(size_t i)
{
	const struct dry_run_process process = idle[i];

	n_idle--;
	memmove(&idle[i], &idle[i + 1], (n_idle - i) * sizeof(*idle));
	return process;
}

enum sandbox_result
dry_run_process_end(struct dry_run_process *process)
{
	struct buf ignored = { 0 };
	enum sandbox_result end = sandbox_wait(&process->sandbox, &ignored);

	buf_fini(&ignored);
	return end;
}

bool
idle_process_take(const char *owner, struct dry_run_process *ret)
{
	bool is_found = false;

	pthread_mutex_lock(&mutex);
	for (size_t i = n_idle; !is_found && i-- > 0;) {
		is_found = strcmp(idle[i].owner, owner) == 0;
		if (is_found)
			*ret = remove_at(i);
	}
	pthread_mutex_unlock(&mutex);
	return is_found;
}

void
idle_process_put(const struct dry_run_process *process)
{
	struct dry_run_process oldest = { 0 };

	pthread_mutex_lock(&mutex);
	if (n_idle == IDLE_MAX)
		oldest = remove_at(0);
	idle[n_idle] = *process;
	idle[n_idle++].idle_since_ns = clock_mono_ns();
	pthread_mutex_unlock(&mutex);
	if (oldest.n_jobs != 0)
		(void)dry_run_process_end(&oldest);
}

/* Returns true if the oldest has waited too long, and takes it unless `ret` is NULL. */
static bool
take_expired(struct dry_run_process *ret)
{
	bool is_due;

	pthread_mutex_lock(&mutex);
	is_due = n_idle != 0 && clock_mono_ns() - idle[0].idle_since_ns > IDLE_S * NS_PER_S;
	if (is_due && ret != NULL)
		*ret = remove_at(0);
	pthread_mutex_unlock(&mutex);
	return is_due;
}

bool
idle_processes_are_due(void)
{
	return take_expired(NULL);
}

void
idle_processes_expire(void)
{
	struct dry_run_process process;

	while (take_expired(&process))
		(void)dry_run_process_end(&process);
}
