/* One process a seed. It writes its result into memory that it shares with
 * the parent, and exits; a sanitizer's verdict is its exit status. */
#include "play.h"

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
	/* Of processor time: far more than any history needs, even under a
	 * sanitizer. It ends a core that is in an endless loop. */
	SEED_SECONDS_MAX = 120,
};

struct player {
	pid_t pid; /* 0 = idle */
	uint64_t seed;
};

struct slot { /* shared with the child of a job */
	bool ended;
	struct sim_result result;
};

static volatile sig_atomic_t stopped;

void
play_stop(int signal_number)
{
	UNUSED(signal_number);
	stopped = 1;
}

static _Noreturn void
child(const struct play *play, uint64_t seed, struct slot *slot)
{
	struct rlimit limit = { SEED_SECONDS_MAX, SEED_SECONDS_MAX };
	struct rlimit no_core = { 0, 0 };
	struct sim_options options = play->options;
	char dir[128];

	/* With a rule off a crash is what is looked for. */
	IGNORE_RESULT(setrlimit(RLIMIT_CORE, &no_core));
	IGNORE_RESULT(setrlimit(RLIMIT_CPU, &limit));
	snprintf(dir, sizeof(dir), "%s/%" PRIu64, play->options.dir, seed);
	options.dir = dir;
	sim_run(seed, &options, &slot->result);
	slot->ended = true;
	exit(0);
}

static bool
start(const struct play *play, struct player *job, uint64_t seed,
    struct slot *slot)
{
	memset(slot, 0, sizeof(*slot));
	fflush(stdout);
	job->seed = seed;
	job->pid = fork();
	if (job->pid == 0)
		child(play, seed, slot);
	return job->pid > 0;
}

/* What a child that is gone leaves. */
static void
ended(struct play *play, const struct player *job, int status, struct slot *slot)
{
	struct sim_result *result = &slot->result;

	if (WIFSIGNALED(status)) {
		result->failed = true;
		snprintf(result->why, sizeof(result->why), "the process was "
		    "ended by a signal: %s", strsignal(WTERMSIG(status)));
	} else if (!slot->ended || WEXITSTATUS(status) != 0) {
		result->failed = true;
		snprintf(result->why, sizeof(result->why),
		    "the process ended with status %d", WEXITSTATUS(status));
	}
	for (unsigned i = 0; i < SIM__COUNTS; i++)
		play->counts[i] += result->counts[i];
	for (unsigned i = 0; i < GUARD__COUNT; i++)
		play->struck[i] += result->struck[i];
	if (play->options.verbose)
		printf("digest of seed %" PRIu64 ": %016" PRIx64 "\n",
		    job->seed, result->digest);
	if (!result->failed) {
		play->n_passed++;
		return;
	}
	if (!play->until_found)
		printf("FAILED seed %" PRIu64 ": %s\n", job->seed, result->why);
	if (play->n_failed++ != 0 && job->seed > play->found)
		return;
	play->found = job->seed;
	memcpy(play->why, result->why, sizeof(play->why));
}

/* Waits for one of the jobs; the number of those still running. */
static unsigned
reap(struct play *play, struct player *jobs, struct slot *slots)
{
	int status;
	unsigned n = 0;
	pid_t pid = waitpid(-1, &status, 0);

	for (unsigned i = 0; i < play->jobs; i++) {
		if (pid > 0 && jobs[i].pid == pid) {
			ended(play, &jobs[i], status, &slots[i]);
			jobs[i].pid = 0;
		}
		n += jobs[i].pid != 0;
	}
	return n;
}

static bool
play_seeds(struct play *play, struct slot *slots)
{
	struct player jobs[JOBS_MAX] = { { 0 } };
	uint64_t next = 0;
	unsigned n = 0;
	bool ok = true;

	for (;;) {
		bool more = ok && !stopped && next < play->n &&
		    (!play->until_found || play->n_failed == 0);

		for (unsigned i = 0; more && i < play->jobs; i++) {
			if (jobs[i].pid != 0)
				continue;
			ok = start(play, &jobs[i], play->first + next++,
			    &slots[i]);
			if (!ok)
				break;
			more = next < play->n;
			n++;
		}
		if (n == 0)
			break;
		n = reap(play, jobs, slots);
	}
	if (!ok)
		fprintf(stderr, "sim: fork: %s\n", strerror(errno));
	return ok && !stopped;
}

bool
play(struct play *play)
{
	char dir[64];
	size_t size;
	struct slot *slots;
	bool ok;

	play->jobs = MIN(MAX(play->jobs, 1), JOBS_MAX);
	size = play->jobs * sizeof(*slots);
	slots = mmap(NULL, size, PROT_READ | PROT_WRITE,
	    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (slots == MAP_FAILED) {
		fprintf(stderr, "sim: mmap: %s\n", strerror(errno));
		return false;
	}
	snprintf(dir, sizeof(dir), "%s/regent-sim-XXXXXX",
	    access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
	ok = mkdtemp(dir) != NULL;
	if (ok) {
		play->options.dir = dir;
		ok = play_seeds(play, slots);
		IGNORE_RESULT(file_remove_tree(dir, NULL));
		play->options.dir = NULL;
	} else {
		fprintf(stderr, "sim: %s: %s\n", dir, strerror(errno));
	}
	IGNORE_RESULT(munmap(slots, size));
	return ok;
}
