/* The two modes of regent policy simulate: scenarios (simulate.c) and a load trace
 * (simulate_trace.c). */
#pragma once

#include "cli/core/command.h"
#include "decision/sim/sim.h"

enum simulate_output { SIMULATE_TEXT, SIMULATE_HTML, SIMULATE_JSON /* from --json */ };

struct simulate_trace_options {
	const char *file, *budget;
	int64_t startup_ns, latency_ns, warm_up_ns;
	struct option_list compare;
};

struct simulate_options {
	const char *with, *target, *fail_if;
	struct option_list only, ignore;
	uint64_t seed;
	unsigned output; /* An enum simulate_output. */
	bool json, v0;
	struct simulate_trace_options trace;
};

/* Returns the output format that --output or --json selects. */
static inline enum simulate_output
simulate_output(const struct simulate_options *options)
{
	return options->json ? SIMULATE_JSON : (enum simulate_output)options->output;
}

/* Runs the trace of --trace under `policy` and the baselines of --compare, and
 * prints the results. */
enum exit_code simulate_trace(const struct call *call, const struct policy *policy);
