/* The state that the replay and its verdict share. */
#pragma once

#include "decision/backtest/backtest.h"
#include "decision/backtest/change_log.h"
#include "decision/rollout/comparison.h"

struct backtest_circuit {
	struct str key;
	struct value raw;
	struct backtest_policies policies;
	bool baseline_open, candidate_open; /* At the latest tick. */
};

struct backtest {
	struct backtest_options options;
	struct arena *arena; /* Lives as long as the backtest. */
	struct arena *tick_arena; /* Reset for each object. */
	struct backtest_target *targets;
	size_t n_targets;
	VEC(struct backtest_circuit) circuits;
	struct map targets_by_key; /* Maps keys to entries of `targets`. */
	struct change_log changes;
	struct window_store *windows;
	struct tick tick;
	const struct policy *baseline; /* That of the whole scope, for the verdict. */
	VEC(struct policy *) compiled; /* The policies that the backtest owns. */
	struct comparison *comparison;
	uint64_t seconds; /* Replayed so far. */
	int64_t next_s; /* Time of the next tick. */
	int64_t from_point, to_point; /* Timeline points that this tick covers. */
	int64_t metrics_end_s; /* End of the newest metric block; 0 = none yet. */
	bool timed_out;
	bool has_metrics; /* Any object had some. */
	struct backtest_coverage coverage;
};

/* Returns the points of a timeline in `arena`, all of them unknown. */
double *backtest_points_new(struct arena *arena);
