/* Backtesting: computes what a baseline and a candidate policy would have decided
 * for some objects.
 *
 * Both receive the recorded metrics, tick by tick, through the production
 * pipeline. Each has its own guard state and replica counts, and its decisions
 * take effect immediately. Metrics that are inverse to the size, such as CPU
 * utilization, are rescaled to its counts. The model's errors are the same for
 * both, so equal policies give equal results. The calls are made in this order:
 *
 *   backtest_new          current targets, with their bounds and settings
 *   backtest_add_history  history rows in time order
 *   backtest_begin_layers the two catalogs; or backtest_begin, with two policies
 *   backtest_add_metrics  metric blocks in time order; evaluates the ticks
 *   backtest_end
 *   backtest_judge        for a rollout
 *
 * The module does no I/O, reads no clock and is not thread-safe. `regent
 * policy replay` and the leader's rollout analysis use it. */
#pragma once

#include "decision/driver/driver.h"
#include "decision/policy/policy_cache.h"

enum {
	BACKTEST_TARGETS_MAX = 20000, /* The same limit applies to circuits. */
	BACKTEST_POINTS = 430, /* Points of a timeline chart. */
	BACKTEST_REASON_MAX = 240, /* Bytes. */
	BACKTEST_WARMUP_S = 3600, /* History and metrics start this much earlier. */
};

/* X(name, description): statistics of one target, or of all targets. */
#define BACKTEST_STATS(X) \
	X(replica_hours, "desired replicas multiplied by hours") \
	X(changes, "changes of the replica count") \
	X(reversals, "changes that reverse the previous direction") \
	X(short_minutes, "minutes below the baseline's proposal")

struct backtest_stats {
#define X(name, description) double name;
	BACKTEST_STATS(X)
#undef X
};

struct backtest_divergence { /* A tick at which the two counts diverge. */
	int64_t tick_ns; /* 0 = no divergence. */
	uint32_t baseline, candidate;
	char reason[BACKTEST_REASON_MAX]; /* The candidate's trace. */
};

struct backtest_series { /* A recorded or modeled replica count over time. */
	struct backtest_stats stats;
	uint32_t replicas, previous; /* At this tick and at the previous one. */
	int direction; /* Of the last change. */
	double *points; /* BACKTEST_POINTS entries; NAN = unknown. */
	/* The remaining fields are internal to the model. */
	struct driver driver;
	struct forecaster *forecaster; /* NULL before the first tick. */
};

struct backtest_policies { /* Those of one namespace. NULL stands for no bundle. */
	const struct policy *baseline, *candidate;
};

struct backtest_target {
	struct str key;
	struct backtest_series recorded, baseline, candidate;
	uint64_t n_divergences; /* Of the candidate from the baseline. */
	double divergent_minutes; /* Total time of divergence. */
	struct backtest_divergence first, last;
	/* The remaining fields are internal. */
	struct row_target row;
	struct backtest_policies policies;
	bool decided; /* A recorded decision set the initial count. */
	uint32_t observed; /* Observed replicas; UINT32_MAX = unknown. */
	struct value queried;
	struct arena *query_arena; /* Owns `queried`; NULL until first use. */
};

/* Coverage of the recorded metrics, and circuit totals. */
struct backtest_coverage {
	int64_t from_s, to_s; /* The replayed range; 0 = nothing. */
	uint64_t covered_s; /* Seconds of that range with metrics. */
	int64_t gap_s, gap_from_s; /* The longest gap. */
	/* Recorded openings (including load shedding), and the openings that
	 * each policy would have decided from the calls admitted at the time. */
	uint64_t opened, baseline_opens, would_open;
};

struct backtest_options {
	int64_t from_s, to_s;
	unsigned period_s; /* Tick interval; equals the width of the metric blocks. */
	/* Called before each tick and each decision. If it returns false,
	 * evaluation stops. NULL means no time limit. */
	bool (*should_continue)(void);
	/* For backtest_judge(). */
	struct row_rollout_rules rules; /* Only the limits are used. */
	bool sampled; /* The region has more objects. */
};

struct backtest_verdict {
	enum row_verdict verdict; /* Inconclusive without history. */
	const char *reason; /* One line; NULL if it passed. */
	struct row_rollout_comparison comparison;
};

struct backtest;

/* Creates a backtest, which the caller frees. It borrows `targets`, an array of
 * state rows. Returns ERR_LIMIT above BACKTEST_TARGETS_MAX. */
[[nodiscard]] enum err backtest_new(const struct backtest_options *options, struct value targets,
    struct backtest **ret, struct diag *diag);

/* Frees a backtest; the argument may be NULL. */
void backtest_free(struct backtest *backtest);
/* Adds circuits, borrowed like the targets. Each is evaluated as if it were
 * closed, because the outcome of rejected calls is unknown. Returns ERR_LIMIT
 * above BACKTEST_TARGETS_MAX. */
[[nodiscard]] enum err backtest_add_circuits(struct backtest *backtest, struct value circuits,
    struct diag *diag);
/* Adds a history row: a decision or a checkpoint. Deleted targets are ignored.
 * Returns ERR_LIMIT if the change log is full. */
[[nodiscard]] enum err backtest_add_history(struct backtest *backtest, struct value row,
    struct diag *diag);
/* Returns true if `key` is a target for which no decision has been added yet. */
bool backtest_lacks_decision(const struct backtest *backtest, struct str key);

/* The bundles and documents on both sides. Usually they differ only in the bundle of `scope`. */
struct backtest_layers {
	struct scope scope; /* backtest_judge() applies the `deny` rules of its baseline. */
	const struct catalog *baseline, *candidate;
	struct blob_reader reader;
};

/* Compiles both policies for the namespace of each object. It borrows nothing. Add the circuits
 * first. */
void backtest_begin_layers(struct backtest *backtest, const struct backtest_layers *layers);
/* Gives all objects the same two policies, which are borrowed. A NULL baseline is the built-in
 * policy. */
void backtest_begin(struct backtest *backtest, const struct policy *baseline,
    const struct policy *candidate);
/* Ingests complete metric blocks and evaluates the ticks before them. Returns
 * ERR_CORRUPT for a truncated or unexpected block. */
[[nodiscard]] enum err backtest_add_metrics(struct backtest *backtest, struct str records,
    struct diag *diag);

/* Returns false once `should_continue` has, which makes the result partial. */
bool backtest_has_time(struct backtest *backtest);

/* Evaluates the remaining ticks. */
void backtest_end(struct backtest *backtest);

/* Judges a finished backtest by the limits in its options and the baseline's `deny` rule.
 * The result is allocated in `arena`. */
void backtest_judge(const struct backtest *backtest, const struct row_rollout *rollout,
    struct arena *arena, struct backtest_verdict *ret);

/* Returns the results per target, which the backtest owns. */
const struct backtest_target *backtest_get_targets(const struct backtest *backtest, size_t *ret_n);

/* Returns the replayed time range, its gaps, and the counts of circuit openings. */
struct backtest_coverage backtest_get_coverage(const struct backtest *backtest);
