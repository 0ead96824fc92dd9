#include "agent/actuator/drift.h"

int64_t
drift_backoff_ms(unsigned runs)
{
	return MIN((int64_t)DRIFT_BACKOFF_MIN_MS << MIN(runs,
	    (unsigned)DRIFT_BACKOFF_DOUBLINGS), (int64_t)DRIFT_BACKOFF_MAX_MS);
}

void
drift_reset(struct drift *level, bool settled, int64_t now_ns)
{
	level->min_distance = UINT64_MAX;
	level->since_ns = now_ns;
	level->converged = settled;
}

bool
drift_observe(struct drift *level, uint64_t observed, uint64_t wanted,
    int64_t progress_s, int64_t now_ns)
{
	uint64_t away = observed > wanted ? observed - wanted :
	    wanted - observed;
	bool first = away == 0 && !level->converged;

	/* It moved away just now, or came nearer. */
	if (level->min_distance == 0 ? away != 0 : away < level->min_distance) {
		level->min_distance = away;
		level->since_ns = now_ns;
	}
	if (away != 0)
		return false;
	level->converged = true;
	if (now_ns - level->since_ns >= progress_s * NS_PER_S)
		level->corrections = 0; /* nobody fights for another number */
	return first;
}

bool
drift_needs_correction(const struct drift *level, int64_t progress_s,
    int64_t now_ns)
{
	int64_t wait_ns = NS_PER_S * (level->converged ?
	    MIN(progress_s, (int64_t)DRIFT_GRACE_S) : progress_s);

	if (level->min_distance == 0 || level->min_distance == UINT64_MAX)
		return false;
	if (level->corrections != 0)
		wait_ns += drift_backoff_ms(level->corrections - 1) * NS_PER_MS;
	return now_ns - level->since_ns >= wait_ns;
}
