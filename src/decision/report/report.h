/* The comparison of Regent with another autoscaler, for targets in observe mode.
 *
 *   sample, at each tick        target/observe_sample.c
 *   model of both workloads     comparison.c
 *   rollup of an interval       rollup.c
 *   summary of a period         summary.c
 *
 * Nothing does I/O or reads a clock. An object belongs to one thread at a time. */
#pragma once

#include "decision/driver/service.h"
#include "decision/pipeline/pipeline.h"

/* Rollups */

enum { ROLLUP_REASON_MAX = 200 }; /* Bytes; a longer reason is cut. */

/* The numbers of a rollup. Their order is a stored format: add new ones at the end. */
enum rollup_field {
	ROLLUP_COVERED_S, /* Time for which both sizes are known. */
	ROLLUP_ACTUAL, /* Replica-seconds. */
	ROLLUP_REGENT,
	ROLLUP_NEEDED,
	ROLLUP_ASSESSED_S, /* Time for which the needed capacity is also known. */
	ROLLUP_ACTUAL_BELOW_S, /* Time with fewer ready replicas than needed. */
	ROLLUP_REGENT_BELOW_S,
	ROLLUP_REGENT_LIMITED_S, /* Time in which a guard held Regent below its proposal. */
	ROLLUP_UNCOUNTED, /* Replica-seconds that Regent left out, but that are no saving. */
	/* The first tick with the largest difference. */
	ROLLUP_PEAK_S, /* Since the start of the interval. */
	ROLLUP_PEAK_ACTUAL,
	ROLLUP_PEAK_REGENT,
	ROLLUP_PEAK_NEEDED, /* Plus one; 0 = unknown. */
	ROLLUP_STARTUP_S, /* The measured start-up time plus one; 0 = unknown. */
	ROLLUP_GOAL, /* An enum observe_goal. */
	ROLLUP_FIELDS,
};
enum { ROLLUP_SUMS = ROLLUP_PEAK_S }; /* The leading fields, which add up over time. */

struct rollup { /* One target in one interval. */
	int64_t from_s, to_s; /* Unix time. */
	struct str key;
	struct str reason; /* For Regent's size at the peak, or for an uncovered interval. */
	int64_t n[ROLLUP_FIELDS];
};

/* Appends `rollup` to a record. All rollups of a record must have the same interval. */
void rollup_encode(const struct rollup *rollup, struct buf *record);

/* Receives a rollup that borrows from its record. */
typedef void rollup_fn(void *data, const struct rollup *rollup);

/* Calls `fn` for each rollup of a record. Returns false at the first malformed one. */
bool rollup_decode(struct str record, rollup_fn *fn, void *data);

/* Comparing one target */

enum {
	STARTUP_ASSUMED_S = 60, /* Until a start has been measured. */
	STARTUP_MAX_S = 900, /* A slower start is a failure, not a measurement. */
};

struct report_comparison { /* All zeros is a target without samples. */
	struct rollup rollup; /* The open interval. */
	char reason[ROLLUP_REASON_MAX];
	int64_t sampled_s; /* The last covered tick; 0 = none. */
	struct replica_set actual, ready, regent;
	uint32_t ordered; /* The real scale-out that is being timed; 0 = none. */
	int64_t ordered_s;
	double need; /* The last estimate from averages per replica. */
};

/* Starts an empty interval at `from_s`. The key and the model are kept. */
void report_comparison_begin(struct report_comparison *comparison, int64_t from_s);

/* Frees the past sizes. */
void report_comparison_fini(struct report_comparison *comparison);

/* Adds the `period_s` seconds that end at `tick_s` to the open interval. */
void report_comparison_add(struct report_comparison *comparison,
    const struct observe_sample *sample, int64_t tick_s, int64_t period_s);

/* Summarizing a period */

enum {
	REPORT_TARGETS_MAX = 20000, /* More targets in one report are an error. */
	REPORT_ROWS_MAX = 8000, /* Further targets count only in the totals. */
	REPORT_CHARTS_MAX = 20, /* Targets that get a time series. */
	REPORT_DIFFERENCES_MAX = 10,
	REPORT_POINTS = 168, /* Per time series: hourly for a week. */
};

struct report_query {
	int64_t from_s, to_s; /* Unix time. */
	/* Returns true if the report includes the target. NULL includes all. */
	bool (*includes)(void *data, struct str key);
	void *data;
};

struct report;

/* Creates an empty report. Free it with report_free(). */
struct report *report_new(const struct report_query *query);

/* Frees a report. */
void report_free(struct report *report);

/* Adds a record of rollups. Records must come oldest first. Time that an earlier one
 * has covered, as after a leader change, is not counted again. */
void report_add(struct report *report, struct str record);

/* Builds the document of `regent report --json` in `arena`. Call it once. Returns
 * ERR_LIMIT for too many targets. */
[[nodiscard]] enum err report_finish(struct report *report, struct arena *arena, struct value *ret,
    struct diag *diag);
