/* Drift detection: decides when a target that differs from its applied replica
 * count must be scaled again.
 *
 * Reconciliation is level-triggered, so a change by a deployment, an operator
 * or a crash is reverted. A target that is still converging gets `progress_deadline`
 * for each step toward the desired count. A target that had converged and then
 * drifted is corrected after DRIFT_GRACE_S, or `progress_deadline` if that is shorter.
 *
 * A *reset* is a change of a size that Regent had reached. Corrections never back off, because
 * each delay costs capacity. Repeated resets are reported as a conflict instead.
 *
 * The functions do no I/O. Times are nanoseconds of any monotonic clock. */
#pragma once

#include "base/base.h"

enum {
	DRIFT_GRACE_S = 15, /* Longer than the replacement of one replica takes. */
	DRIFT_CONFLICT_RESETS = 3, /* One or two may be a person's, or a deployment's. */
	/* Resets within this time of each other have one cause. It is twice the interval of ten
	 * minutes at which GitOps tools are commonly run. */
	DRIFT_SERIES_GAP_S = 1200,
};

struct drift_resets { /* The current series of resets. */
	unsigned n;
	uint64_t size; /* That the latest one set. */
	int64_t at_ns, gap_ns; /* When Regent reacted to it, and the time since the one before. */
};

struct drift { /* State since the last scale run. */
	uint64_t min_distance; /* Closest approach to the desired count. */
	int64_t since_ns; /* When `min_distance` last changed. */
	bool converged; /* The desired count has been reached. */
	struct drift_resets resets; /* They outlast the run. */
};

/* Restarts tracking after a successful run. Pass `converged` if the platform has the
 * count at once, or if the run is old or was another agent's. */
void drift_reset(struct drift *drift, bool converged, int64_t now_ns);
/* Records an observed count. Returns true when it first equals `desired`. */
bool drift_observe(struct drift *drift, uint64_t observed, uint64_t desired, int64_t now_ns);
/* Returns true if an observation since the last run differs from the desired count. */
bool drift_is_observed(const struct drift *drift);
/* Returns true if the target must be scaled again. */
bool drift_needs_correction(const struct drift *drift, int64_t progress_s, int64_t now_ns);
/* Records that Regent has reacted to a reset to `size`. */
void drift_record_reset(struct drift *drift, uint64_t size, int64_t now_ns);
/* Returns true while something keeps resetting the size. */
bool drift_is_conflict(const struct drift *drift, int64_t now_ns);
