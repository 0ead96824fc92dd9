/* Runs seeds in parallel, each in its own process. A seed that crashes, leaks
 * memory or exceeds its CPU limit counts as failed. */
#pragma once

#include "sim.h"

struct runner {
	struct sim_options options; /* runner_run() creates `dir`. */
	uint64_t first, n; /* first seed and number of seeds */
	unsigned jobs; /* maximum number of parallel processes */
	bool stop_on_failure; /* start no more seeds after a failure */
	/* Results. */
	uint64_t n_passed, n_failed;
	uint64_t failed_seed; /* the lowest failing seed, if any */
	char failure[SIM_MESSAGE_MAX]; /* failure message of that seed */
	uint64_t counts[SIM__COUNTS], rule_triggers[GUARD__COUNT];
};

/* Runs the seeds and fills in the results. Returns false if interrupted or on a
 * system error, which it prints to stderr. */
[[nodiscard]] bool runner_run(struct runner *runner);
/* Signal handler that stops the runner from starting more seeds. */
void runner_stop(int signal_number);
