/* Detects drift between a target's observed and desired replica counts, and series of resets. */
#include "agent/actuator/drift.h"

/* A conflict ends after this many of its usual gaps without a reset. Argo CD triples its delay
 * from one reset to the next. */
enum { CONFLICT_QUIET_GAPS = 3 };

void
drift_reset(struct drift *drift, bool converged, int64_t now_ns)
{
	drift->min_distance = UINT64_MAX;
	drift->since_ns = now_ns;
	drift->converged = converged;
}

bool
drift_observe(struct drift *drift, uint64_t observed, uint64_t desired, int64_t now_ns)
{
	uint64_t distance = observed > desired ? observed - desired : desired - observed;
	bool first = distance == 0 && !drift->converged;
	bool has_drifted = drift->min_distance == 0 && distance != 0;
	/* In a fight, the grace period is the time from one correction to the next. */
	bool follows_reset = drift->resets.n != 0 &&
	    now_ns - drift->resets.at_ns < DRIFT_GRACE_S * NS_PER_S;

	if (has_drifted || distance < drift->min_distance) {
		drift->min_distance = distance;
		drift->since_ns = has_drifted && follows_reset ? drift->resets.at_ns : now_ns;
	}
	drift->converged |= distance == 0;
	return first;
}

bool
drift_is_observed(const struct drift *drift)
{
	return drift->min_distance != 0 && drift->min_distance != UINT64_MAX;
}

bool
drift_needs_correction(const struct drift *drift, int64_t progress_s, int64_t now_ns)
{
	int64_t wait_s = drift->converged ? MIN(progress_s, (int64_t)DRIFT_GRACE_S) : progress_s;

	return drift_is_observed(drift) && now_ns - drift->since_ns >= wait_s * NS_PER_S;
}

void
drift_record_reset(struct drift *drift, uint64_t size, int64_t now_ns)
{
	struct drift_resets *resets = &drift->resets;

	resets->gap_ns = now_ns - resets->at_ns;
	resets->n = resets->gap_ns <= DRIFT_SERIES_GAP_S * NS_PER_S ? resets->n + 1 : 1;
	resets->size = size;
	resets->at_ns = now_ns;
}

bool
drift_is_conflict(const struct drift *drift, int64_t now_ns)
{
	const struct drift_resets *resets = &drift->resets;
	int64_t quiet_ns = MIN(CONFLICT_QUIET_GAPS * MAX(resets->gap_ns, DRIFT_GRACE_S * NS_PER_S),
	    DRIFT_SERIES_GAP_S * NS_PER_S);

	return resets->n >= DRIFT_CONFLICT_RESETS && now_ns - resets->at_ns < quiet_ns;
}
