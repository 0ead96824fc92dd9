/* The replicas of both versions of a rollout over the last two days, for display. Not
 * thread-safe. */
#pragma once

#include "api/row/row.h"

enum { TIMELINE_PERIODS_MAX = 48 }; /* Periods merge up to an hour; then the oldest is dropped. */

struct timeline_period { /* Sums over ticks of targets. */
	uint64_t from_s, to_s;
	uint64_t ticks, targets, differ;
	uint64_t current, candidate; /* Replicas. */
};

struct rollout_timeline { /* Zero-initialize. */
	struct timeline_period periods[TIMELINE_PERIODS_MAX];
	size_t n;
};

/* Adds the sums of the tick at `tick.from_s`. */
void rollout_timeline_add(struct rollout_timeline *log, struct timeline_period tick);

/* Returns row_rollout_comparison.periods, allocated in `arena`. */
struct value rollout_timeline_value(struct rollout_timeline *log, struct arena *arena);

/* Replaces the contents with the well-formed entries of `periods`. */
void rollout_timeline_load(struct rollout_timeline *log, struct value periods);
