/* Drift detection: decides when a target that differs from its applied replica
 * count must be scaled again.
 *
 * Reconciliation is level-triggered, so a change by a deployment, an operator
 * or a crash is reverted. A target that is still converging gets `progress_deadline`
 * for each step toward the desired count. A target that had converged and then
 * drifted is corrected after DRIFT_GRACE_S, or `progress_deadline` if that is shorter.
 * Corrections that do not help back off exponentially.
 *
 * The functions do no I/O. Times are nanoseconds of any monotonic clock. */
#pragma once

#include "base/base.h"

enum {
	DRIFT_GRACE_S = 15, /* Longer than the replacement of one replica takes. */
	DRIFT_BACKOFF_MIN_MS = 1000,
	DRIFT_BACKOFF_MAX_MS = 60000,
};

struct drift { /* State since the last scale run. */
	uint64_t min_distance; /* Closest approach to the desired count. */
	int64_t since_ns; /* When `min_distance` last changed. */
	bool converged; /* The desired count has been reached. */
	unsigned corrections; /* Corrections since the count was last stable. */
};

/* Restarts tracking after a successful run. Pass `converged` if the run is old
 * or was another agent's. */
void drift_reset(struct drift *drift, bool converged, int64_t now_ns);
/* Records an observed count. Returns true when it first equals `desired`. */
bool drift_observe(struct drift *drift, uint64_t observed, uint64_t desired, int64_t progress_s,
    int64_t now_ns);
/* Returns true if the target must be scaled again. */
bool drift_needs_correction(const struct drift *drift, int64_t progress_s, int64_t now_ns);
/* Returns the backoff in milliseconds after `runs` unsuccessful runs. */
int64_t drift_backoff_ms(unsigned runs);
