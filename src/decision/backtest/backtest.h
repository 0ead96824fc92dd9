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
 *   backtest_add_circuits, backtest_edit, backtest_set_bystander
 *   backtest_add_history  history rows in time order
 *   backtest_begin_layers the two catalogs; or backtest_begin, with two policies
 *   backtest_add_metrics  metric blocks in time order; evaluates the ticks
 *   backtest_end
 *   backtest_judge        for a rollout
 *
 * The module does no I/O, reads no clock and is not thread-safe. `regent
 * policy replay`, the plan of a change and the leader's rollout analysis use it. */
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
	X(short_minutes, "minutes below the baseline's proposal, or limited by a budget")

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

struct backtest_episode { /* Consecutive ticks that count as `short_minutes`. */
	int64_t from_s, length_s;
};

struct backtest_series { /* A recorded or modeled replica count over time. */
	bool is_absent; /* The target does not exist on this side. */
	struct backtest_stats stats;
	struct backtest_episode longest;
	uint32_t replicas, previous; /* At this tick and at the previous one. */
	int direction; /* Of the last change. */
	double *points; /* BACKTEST_POINTS entries; NAN = unknown. */
	/* The remaining fields are internal to the model. */
	struct backtest_episode episode; /* The current one. */
	struct row_target row;
	struct driver driver;
	struct forecaster *forecaster; /* NULL before the first tick. */
	uint32_t proposed; /* Within the bounds; 0 without a proposal. */
	uint32_t wanted; /* It is short below this count, whatever the baseline proposes. */
	struct budget_claim claim;
	struct row_allowance allowance;
};

struct backtest_policies { /* Those of one namespace. NULL stands for no bundle. */
	const struct policy *baseline, *candidate;
};

enum backtest_mode {
	BACKTEST_EVALUATED,
	BACKTEST_UNAFFECTED, /* It has its recorded size on both sides. */
	BACKTEST_DORMANT, /* Likewise, until it is found to share a budget with another mode. */
	BACKTEST_CLAIMING, /* It claims its recorded size from its budgets. */
};

struct backtest_target {
	struct str key;
	bool is_bystander; /* The change can affect it only through a budget. */
	struct backtest_series recorded, baseline, candidate;
	uint64_t n_divergences; /* Of the candidate from the baseline. */
	double divergent_minutes; /* Total time of divergence. */
	struct backtest_divergence first, last;
	/* The remaining fields are internal. */
	enum backtest_mode mode;
	bool is_hidden; /* The result must not name it. */
	bool is_edited;
	struct backtest_policies policies;
	struct backtest_divergence pending; /* At this tick, until the budgets are divided. */
	/* For omissions.c. */
	const char *unrecorded; /* Why the candidate's spec cannot be replayed, or NULL. */
	const char *failure; /* The first one that only the candidate had, or NULL. */
	uint64_t seen_metrics; /* A bit for each entry of the candidate's `metrics`. */
	bool needs_metrics, has_metrics;
	bool decided; /* A recorded decision set the initial count. */
	uint32_t observed; /* Observed replicas; UINT32_MAX = unknown. */
	struct value queried;
	struct arena *query_arena; /* Owns `queried`; NULL until first use. */
};

struct backtest_openings { /* The times that a circuit would have denied calls. */
	uint64_t count;
	int64_t total_s;
	bool is_open; /* At the latest tick. */
};

struct backtest_circuit {
	struct str key;
	struct backtest_openings baseline, candidate;
	int64_t first_s; /* The first tick at which only one side denies calls, or 0. */
	/* The remaining fields are internal. */
	struct value rows[2]; /* By enum difference_side; undefined where it does not exist. */
	struct backtest_policies policies;
	bool is_edited, has_traffic;
	const char *failure; /* As for a target. */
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
	bool divides_budgets; /* Each side divides its own. */
	/* If not 0, the decisions of each side for bystanders. Further ones claim their recorded
	 * size without being evaluated. */
	uint64_t bystander_decisions;
	/* If not 0, the backtest is that of a change. It evaluates only the objects whose spec or
	 * policy differs, and begins as late as this many decisions of each side require. A side is
	 * then short below its own proposal, because a change may restate what a target needs. */
	uint64_t change_decisions;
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
 * state rows. A row without a spec stands for an object that only backtest_edit() creates.
 * Returns ERR_LIMIT above BACKTEST_TARGETS_MAX. */
[[nodiscard]] enum err backtest_new(const struct backtest_options *options, struct value targets,
    struct backtest **ret, struct diag *diag);

/* Frees a backtest; the argument may be NULL. */
void backtest_free(struct backtest *backtest);
/* Adds circuits, borrowed like the targets. Each is evaluated as if it were
 * closed, because the outcome of rejected calls is unknown. Returns ERR_LIMIT
 * above BACKTEST_TARGETS_MAX. */
[[nodiscard]] enum err backtest_add_circuits(struct backtest *backtest, struct value circuits,
    struct diag *diag);
/* Gives an object that has been added another row on the candidate's side, which is borrowed. A row
 * without a spec deletes it there. */
void backtest_edit(struct backtest *backtest, enum row_object kind, struct value row);
/* Lets a target take part only if it shares a budget with one that is no bystander. The result
 * then lists it if its size differs, unless it `is_hidden`. */
void backtest_set_bystander(struct backtest *backtest, struct str key, bool is_hidden);
/* Adds a history row: a decision or a checkpoint. Deleted targets are ignored.
 * Returns ERR_LIMIT if the change log is full. */
[[nodiscard]] enum err backtest_add_history(struct backtest *backtest, struct value row,
    struct diag *diag);

/* The bundles and documents on both sides. */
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

/* Returns false if further metrics cannot matter: the time is up, or the change affects nothing. */
bool backtest_wants_input(struct backtest *backtest);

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
