/* Backtesting: computes what a candidate policy would have decided for a
 * region.
 *
 * The candidate receives the recorded metrics, tick by tick, through the
 * production pipeline. It has its own guard state and its own replica counts,
 * and its decisions take effect immediately. Metrics that are inverse to the
 * size, such as CPU utilization, are rescaled to its counts. The calls are made
 * in this order:
 *
 *   backtest_new          current targets, with their bounds and settings
 *   backtest_add_history  history rows in time order
 *   backtest_begin        the candidate policy
 *   backtest_set_shadow   optionally, a second policy to compare with it
 *   backtest_add_metrics  metric blocks in time order; evaluates the ticks
 *   backtest_end
 *
 * The module does no I/O, reads no clock and is not thread-safe. `regent
 * replay` and the leader's rollout analysis use it. */
#pragma once

#include "decision/pipeline/pipeline.h"

enum {
	CANDIDATE_TARGETS_MAX = 20000, /* The same limit applies to circuits. */
	CANDIDATE_POINTS = 430, /* Points of a timeline chart. */
	CANDIDATE_REASON_MAX = 240, /* Bytes. */
	CANDIDATE_BEFORE_S =
	    3600, /* History and metrics start this much earlier. */
};

/* X(name, description): statistics of one target, or of all targets. */
#define CANDIDATE_FIGURES(X) \
	X(replica_hours, "desired replicas multiplied by hours") \
	X(changes, "changes of the replica count") \
	X(reversals, "changes that reverse the previous direction") \
	X(short_minutes, "minutes below the recorded policy's proposal")

struct candidate_figures {
#define X(name, what) double name;
	CANDIDATE_FIGURES(X)
#undef X
};

struct candidate_difference { /* A tick at which the two counts diverge. */
	int64_t tick_ns; /* 0 = no divergence. */
	uint32_t was, would;
	char reason[CANDIDATE_REASON_MAX]; /* The candidate's trace. */
};

struct candidate_course { /* The recorded or the candidate's replica count over time. */
	struct candidate_figures figures;
	uint32_t number, before; /* At this tick and at the previous one. */
	int direction; /* Of the last change. */
	double *points; /* BACKTEST_POINTS entries; NAN = unknown. */
};

struct candidate_target {
	struct str key;
	struct candidate_course was, would;
	uint64_t
	    others; /* Number of divergences from the recorded count. */
	double other_minutes; /* Total time of divergence. */
	struct candidate_difference first, last;
	/* The remaining fields are internal. */
	struct row_target row;
	bool
	    decided; /* A recorded decision set the initial count. */
	uint32_t needed; /* The recorded policy's last proposal. */
	uint32_t there; /* Observed replicas; UINT32_MAX = unknown. */
	struct value queried, state;
	struct arena *monitored; /* Owns `queried`; NULL until first use. */
	struct pipeline_beside beside;
	/* Proposals of the two policies, summed over all ticks. */
	uint64_t now, then;
	struct arena *arenas[2]; /* Own `state` alternately. */
};

/* Coverage of the recorded metrics, and circuit totals. */
/* Returns the coverage of the replayed range. */
struct candidate_known {
	int64_t from_s, to_s; /* The replayed range; 0 = nothing. */
	uint64_t known_s; /* Seconds of that range with metrics. */
	int64_t gap_s, gap_from_s; /* The longest gap. */
	/* Recorded openings (including load shedding), and the openings that
	 * the candidate would have decided from the calls admitted at the time. */
	uint64_t opened, would_open;
};

struct candidate_options {
	int64_t from_s, to_s;
	unsigned period_s; /* Tick interval; equals the width of the metric blocks. */
	/* Called before each tick and each decision. If it returns false,
	 * evaluation stops. NULL means no time limit. */
	bool (*go_on)(void);
};

struct candidate;

/* Creates a backtest, which the caller frees. It borrows `targets`, an array of
 * state rows. Returns ERR_LIMIT above BACKTEST_TARGETS_MAX. */
MUST_CHECK enum err candidate_new(const struct candidate_options *options,
    struct value targets, struct candidate **ret, struct diag *diag);

/* Frees a backtest; the argument may be NULL. */
void candidate_free(struct candidate *backtest);
/* Adds circuits, borrowed like the targets. Each is evaluated as if it were
 * closed, because the outcome of rejected calls is unknown. Returns ERR_LIMIT
 * above BACKTEST_TARGETS_MAX. */
MUST_CHECK enum err candidate_circuits(struct candidate *backtest,
    struct value circuits, struct diag *diag);
/* Adds a history row: a decision or a checkpoint. Deleted targets are ignored.
 * Returns ERR_LIMIT if the change log is full. */
MUST_CHECK enum err candidate_take(struct candidate *backtest,
    struct value row, struct diag *diag);
/* Returns true if `key` is a target for which no decision has been added yet. */
bool candidate_lacks(const struct candidate *backtest, struct str key);
/* Returns the digest of the external documents at the last checkpoint, or "". */
const char *candidate_external(const struct candidate *backtest);

/* Sets the candidate policy, which is borrowed. */
void candidate_begin(struct candidate *backtest,
    const struct pipeline_policy *policy);
/* Sets a second, borrowed policy. It receives the same input at each tick, only
 * for comparison. */
void candidate_beside(struct candidate *backtest,
    const struct pipeline_policy *policy);
/* Returns the comparison of the two policies, with the most divergent targets
 * as examples. Values are allocated in `arena`. */
struct row_rollout_comparison candidate_compared(const struct candidate *backtest,
    struct arena *arena);
/* Ingests complete metric blocks and evaluates the ticks before them. Returns
 * ERR_CORRUPT for a truncated or unexpected block. */
MUST_CHECK enum err candidate_signals(struct candidate *backtest,
    struct str records, struct diag *diag);

/* Evaluates the remaining ticks. */
void candidate_end(struct candidate *backtest);

/* Returns the results per target, which the backtest owns. */
const struct candidate_target *
candidate_targets(const struct candidate *backtest, size_t *ret_n);
struct candidate_known candidate_known(const struct candidate *backtest);
