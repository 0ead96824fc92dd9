/* Forks one process per seed. The child writes its result to shared memory and
 * exits, and its exit status carries any sanitizer failure. */
#include "seed_runner.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
	JOBS_MAX = 64,
	/* CPU limit that ends infinite loops. It is far above what a seed
	 * needs, even with a sanitizer. */
	SEED_SECONDS_MAX = 120,
};

struct worker {
	pid_t pid; /* 0 = idle */
	uint64_t seed;
};

struct slot { /* shared with the worker process */
	bool finished;
	struct sim_result result;
};

static volatile sig_atomic_t stopped;

void
runner_stop(int signal_number)
{
	UNUSED(signal_number);
	stopped = 1;
}

static _Noreturn void
run_child(const struct runner *runner, uint64_t seed, struct slot *slot)
{
	struct rlimit limit = { SEED_SECONDS_MAX, SEED_SECONDS_MAX };
	struct rlimit no_core = { 0, 0 };
	struct sim_options options = runner->options;
	char dir[128];

	/* With a rule disabled, crashes are expected, so core dumps are turned off. */
	(void)setrlimit(RLIMIT_CORE, &no_core);
	(void)setrlimit(RLIMIT_CPU, &limit);
	snprintf(dir, sizeof(dir), "%s/%" PRIu64, runner->options.dir, seed);
	options.dir = dir;
	sim_run(seed, &options, &slot->result);
	slot->finished = true;
	exit(0);
}

static bool
start_worker(const struct runner *runner, struct worker *job, uint64_t seed, struct slot *slot)
{
	memset(slot, 0, sizeof(*slot));
	fflush(stdout);
	job->seed = seed;
	job->pid = fork();
	if (job->pid == 0)
		run_child(runner, seed, slot);
	return job->pid > 0;
}

/* Collects the result of a child that has exited. */
static void
collect_result(struct runner *runner, const struct worker *job, int status, struct slot *slot)
{
	struct sim_result *result = &slot->result;

	if (WIFSIGNALED(status)) {
		result->failed = true;
		snprintf(result->failure, sizeof(result->failure),
		    "the process was killed by a signal: %s", strsignal(WTERMSIG(status)));
	} else if (!slot->finished || WEXITSTATUS(status) != 0) {
		result->failed = true;
		snprintf(result->failure, sizeof(result->failure),
		    "the process exited with status %d", WEXITSTATUS(status));
	}
	for (unsigned i = 0; i < SIM__COUNTS; i++)
		runner->counts[i] += result->counts[i];
	for (unsigned i = 0; i < GUARD__COUNT; i++)
		runner->rule_triggers[i] += result->rule_triggers[i];
	if (runner->options.verbose)
		printf("digest of seed %" PRIu64 ": %016" PRIx64 "\n", job->seed, result->digest);
	if (!result->failed) {
		runner->n_passed++;
		return;
	}
	if (!runner->stop_on_failure)
		printf("FAILED seed %" PRIu64 ": %s\n", job->seed, result->failure);
	if (runner->n_failed++ != 0 && job->seed > runner->failed_seed)
		return;
	runner->failed_seed = job->seed;
	memcpy(runner->failure, result->failure, sizeof(runner->failure));
}

/* Waits for one child and returns the number still running. */
static unsigned
reap(struct runner *runner, struct worker *jobs, struct slot *slots)
{
	int status;
	unsigned n = 0;
	pid_t pid = waitpid(-1, &status, 0);

	for (unsigned i = 0; i < runner->jobs; i++) {
		if (pid > 0 && jobs[i].pid == pid) {
			collect_result(runner, &jobs[i], status, &slots[i]);
			jobs[i].pid = 0;
		}
		n += jobs[i].pid != 0;
	}
	return n;
}

static bool
run_seeds(struct runner *runner, struct slot *slots)
{
	struct worker jobs[JOBS_MAX] = { { 0 } };
	uint64_t next = 0;
	unsigned n = 0;
	bool ok = true;

	for (;;) {
		bool more = ok && !stopped && next < runner->n &&
		    (!runner->stop_on_failure || runner->n_failed == 0);

		for (unsigned i = 0; more && i < runner->jobs; i++) {
			if (jobs[i].pid != 0)
				continue;
			ok = start_worker(runner, &jobs[i], runner->first + next++, &slots[i]);
			if (!ok)
				break;
			more = next < runner->n;
			n++;
		}
		if (n == 0)
			break;
		n = reap(runner, jobs, slots);
	}
	if (!ok)
		fprintf(stderr, "sim: cannot fork: %s\n", strerror(errno));
	return ok && !stopped;
}

bool
runner_run(struct runner *runner)
{
	char dir[64];
	size_t size;
	struct slot *slots;
	bool ok;

	runner->jobs = MIN(MAX(runner->jobs, 1), JOBS_MAX);
	size = runner->jobs * sizeof(*slots);
	slots = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (slots == MAP_FAILED) {
		fprintf(stderr, "sim: cannot map shared memory: %s\n", strerror(errno));
		return false;
	}
	snprintf(dir, sizeof(dir), "%s/regent-sim-XXXXXX",
	    access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
	ok = mkdtemp(dir) != NULL;
	if (ok) {
		runner->options.dir = dir;
		ok = run_seeds(runner, slots);
		(void)file_remove_tree(dir, NULL);
		runner->options.dir = NULL;
	} else {
		fprintf(stderr, "sim: cannot create %s: %s\n", dir, strerror(errno));
	}
	(void)munmap(slots, size);
	return ok;
}
