/* Detects drift between a target's observed and desired replica counts, and
 * computes the exponential backoff for corrections and retries. */
#include "agent/actuator/drift.h"

#include "base/backoff.h"

int64_t
drift_backoff_ms(unsigned runs)
{
	return (int64_t)backoff_delay(DRIFT_BACKOFF_MIN_MS, DRIFT_BACKOFF_MAX_MS, runs);
}

void
drift_reset(struct drift *drift, bool converged, int64_t now_ns)
{
	drift->min_distance = UINT64_MAX;
	drift->since_ns = now_ns;
	drift->converged = converged;
}

bool
drift_observe(struct drift *drift, uint64_t observed, uint64_t desired, int64_t progress_s,
    int64_t now_ns)
{
	uint64_t distance = observed > desired ? observed - desired : desired - observed;
	bool first = distance == 0 && !drift->converged;

	/* The target has just drifted, or has come closer. */
	if (drift->min_distance == 0 ? distance != 0 : distance < drift->min_distance) {
		drift->min_distance = distance;
		drift->since_ns = now_ns;
	}
	if (distance != 0)
		return false;
	drift->converged = true;
	if (now_ns - drift->since_ns >= progress_s * NS_PER_S)
		drift->corrections = 0; /* The count is stable, so no other scaler competes. */
	return first;
}

bool
drift_needs_correction(const struct drift *drift, int64_t progress_s, int64_t now_ns)
{
	int64_t wait_ns = NS_PER_S *
	    (drift->converged ? MIN(progress_s, (int64_t)DRIFT_GRACE_S) : progress_s);

	if (drift->min_distance == 0 || drift->min_distance == UINT64_MAX)
		return false;
	if (drift->corrections != 0)
		wait_ns += drift_backoff_ms(drift->corrections - 1) * NS_PER_MS;
	return now_ns - drift->since_ns >= wait_ns;
}
