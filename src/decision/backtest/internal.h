/* The state that the replay and its verdict share. */
#pragma once

#include "decision/backtest/backtest.h"
#include "decision/backtest/change_log.h"

struct backtest_circuit {
	struct str key;
	struct value raw, closed; /* The current row, and a copy in the closed state. */
	bool baseline_open, candidate_open; /* At the latest tick. */
	bool differed; /* At any tick. */
	/* An episode lasts while either version opens. */
	struct backtest_episode {
		bool baseline, candidate; /* This version opened. */
		bool unhealthy; /* Calls failed, were slow or were rejected. */
		int64_t from_s, seconds;
		int64_t failing_s; /* Time in which a large share of the calls failed. */
	} episode, worst;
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
	char external[SHA256_HEX_SIZE];
	struct window_store *windows;
	struct pipeline_tick tick;
	const struct pipeline_policy *baseline, *candidate;
	struct row_rollout_comparison compared;
	int64_t next_s; /* Time of the next tick. */
	int64_t from_point, to_point; /* Timeline points that this tick covers. */
	int64_t metrics_end_s; /* End of the newest metric block; 0 = none yet. */
	bool timed_out;
	bool has_metrics; /* Any object had some. */
	struct backtest_coverage coverage;
};

/* Compares the versions' results for a target at the current tick. */
void backtest_compare_target(struct backtest *c, struct backtest_target *target,
    const struct pipeline_version_result *baseline,
    const struct pipeline_version_result *candidate);
/* Compares the versions' results for a circuit at the current tick. */
void backtest_compare_circuit(struct backtest *c, struct backtest_circuit *circuit,
    const struct pipeline_result *baseline, const struct pipeline_result *candidate);
