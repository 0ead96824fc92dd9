#include "agent/actuator/drift.h"

int64_t
level_retry_ms(unsigned runs)
{
	return MIN((int64_t)LEVEL_RETRY_FIRST_MS << MIN(runs,
	    (unsigned)LEVEL_RETRY_DOUBLINGS), (int64_t)LEVEL_RETRY_LAST_MS);
}

void
level_begin(struct level *level, bool settled, int64_t now_ns)
{
	level->nearest = UINT64_MAX;
	level->since_ns = now_ns;
	level->settled = settled;
}

bool
level_see(struct level *level, uint64_t observed, uint64_t wanted,
    int64_t progress_s, int64_t now_ns)
{
	uint64_t away = observed > wanted ? observed - wanted :
	    wanted - observed;
	bool first = away == 0 && !level->settled;

	/* It moved away just now, or came nearer. */
	if (level->nearest == 0 ? away != 0 : away < level->nearest) {
		level->nearest = away;
		level->since_ns = now_ns;
	}
	if (away != 0)
		return false;
	level->settled = true;
	if (now_ns - level->since_ns >= progress_s * NS_PER_S)
		level->again = 0; /* nobody fights for another number */
	return first;
}

bool
level_is_lost(const struct level *level, int64_t progress_s, int64_t now_ns)
{
	int64_t wait_ns = NS_PER_S * (level->settled ?
	    MIN(progress_s, (int64_t)LEVEL_AWAY_S) : progress_s);

	if (level->nearest == 0 || level->nearest == UINT64_MAX)
		return false;
	if (level->again != 0)
		wait_ns += level_retry_ms(level->again - 1) * NS_PER_MS;
	return now_ns - level->since_ns >= wait_ns;
}
