/* How long the parts of a command's work took. */
#pragma once

#include "rego/rego.h"
#include "rego/tool/report.h"

struct lap {
	const char *name; /* "rego_query_eval" */
	int64_t ns;
};

struct stopwatch_tally {
	const char *name; /* "server_query_cache_hit" */
	uint64_t n;
};

struct instruments;

/* Starts zeroed but for its arena. */
struct stopwatch {
	struct arena *arena;
	VEC(struct lap) laps;
	VEC(struct stopwatch_tally) tallies;
	struct instruments *instruments; /* NULL = no operations are measured */
	int64_t since;
	bool only_query; /* there are no modules */
	bool many; /* laps are of several runs */
};

void stopwatch_start(struct stopwatch *watch);
/* What was done since the last lap, or the start. */
void stopwatch_lap(struct stopwatch *watch, const char *name);
/* What was done meanwhile, and is part of a lap. */
void stopwatch_part(struct stopwatch *watch, const char *name, int64_t ns);
/* How often something happened. */
void stopwatch_count(struct stopwatch *watch, const char *name, uint64_t n);
/* Lets the evaluation measure its operations, as far as they are those of OPA's
 * `instrument`. It is then done without byte code, and takes longer. */
void stopwatch_instrument(struct stopwatch *watch, struct rego_eval *eval);
/* For struct rego_watch. */
void stopwatch_done(void *watch, enum rego_phase phase);
/* Takes the laps of another run, which did the same. */
void stopwatch_add_run(struct stopwatch *watch, const struct stopwatch *run);
/* "metrics": a table and a JSON object, sorted; of several runs
 * "aggregated_metrics", how the times of the laps are distributed. */
struct report_part stopwatch_report(struct stopwatch *watch,
    struct arena *arena);
