/* Timers, counters and histograms for the phases of an evaluation (`--metrics`,
 * `--instrument`), with OPA's metric names. Names are borrowed. */
#pragma once

#include "rego/rego.h"
#include "rego/tool/result_format.h"

struct lap {
	const char *name; /* "rego_query_eval" */
	int64_t ns;
};

struct stopwatch_counter {
	const char *name; /* "server_query_cache_hit" */
	uint64_t n;
};

struct instruments;

/* Zero-initialize it and set `arena`. */
struct stopwatch {
	struct arena *arena;
	VEC(struct lap) laps;
	VEC(struct stopwatch_counter) counters;
	struct instruments *instruments; /* NULL unless operations are instrumented */
	int64_t since_ns;
	bool only_query; /* omit the module phases, because there are no modules */
	bool aggregated; /* the laps come from several runs */
};

/* Starts the next lap now. */
void stopwatch_start(struct stopwatch *watch);
/* Records the time since the previous lap, or the start, under `name`. */
void stopwatch_lap(struct stopwatch *watch, const char *name);
/* Records a duration that the caller measured, without ending the current lap. */
void stopwatch_record(struct stopwatch *watch, const char *name, int64_t ns);
/* Records a counter. */
void stopwatch_count(struct stopwatch *watch, const char *name, uint64_t n);
/* Makes `eval` time the operations that OPA's `instrument` option reports. The
 * evaluation then uses the slower IR interpreter instead of bytecode. */
void stopwatch_instrument(struct stopwatch *watch, struct rego_eval *eval);
/* Records a compiler phase as a lap. This is the callback for struct rego_watch. */
void stopwatch_done(void *watch, enum rego_phase phase);
/* Adds the laps of another run of the same query. */
void stopwatch_add_run(struct stopwatch *watch, const struct stopwatch *run);
/* Builds the "metrics" report part, sorted by name. After several runs it is
 * "aggregated_metrics", with the distribution of each timer. */
struct report_part stopwatch_report(struct stopwatch *watch, struct arena *arena);
