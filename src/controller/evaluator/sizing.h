/* Compares a target's size with its load: its utilization, and oscillation detection.
 *
 * A cycle is a scale-in, a scale-out and the next scale-in. It counts only if the policy chose
 * all three, and if the load never rose by more than SIZING_RISE_PERCENT in between. A target
 * that follows a changing load therefore has none. */
#pragma once

#include "decision/pipeline/pipeline.h"

enum {
	SIZING_RISE_PERCENT = 10, /* the default tolerance, within which the size should stay */
	SIZING_CYCLES = 3, /* the most recent ones that are remembered */
};

struct target_load { /* A figure that is unknown is negative. */
	double calls; /* per second */
	double replicas; /* that the load would use fully, by the spec's concurrency or goals */
};

struct sizing { /* all zeros is empty */
	struct target_load load; /* at the latest tick */
	double utilization; /* `load.replicas` over the replicas that exist; negative if unknown */
	bool is_by_goal; /* A goal gives both figures, and not the concurrency. */
	bool has_other_load; /* A metric has no goal, or a goal has no metric. */
	int64_t scaled_in_s; /* Unix time of the latest scale-in, or 0 */

	enum { CYCLE_NONE, CYCLE_SCALED_IN, CYCLE_SCALED_OUT } phase;
	struct target_load cycle_load; /* at the scale-in that began the current cycle */
	uint32_t cycle_size; /* after that scale-in */
	int64_t cycles_s[SIZING_CYCLES]; /* Unix times at which cycles ended, newest first */
	uint32_t low, high; /* the sizes at which the latest cycle turned */
	uint64_t spec_hash; /* as in struct target_summary; a change discards the cycles */
	uint64_t activation; /* likewise */
};

/* Adds the result of a target's tick at the Unix time `tick_s`. */
void sizing_update(struct sizing *sizing, const struct tick_result *result, int64_t tick_s);
