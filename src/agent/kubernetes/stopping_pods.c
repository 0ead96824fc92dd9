/* Counts the terminating pods of a workload. Its status and its pods arrive through separate
 * watches, so either may be ahead. The selector may also match pods of another owner. */
#include "agent/kubernetes/stopping_pods.h"

static uint64_t
excess(uint64_t n, uint64_t limit)
{
	return n > limit ? n - limit : 0;
}

void
departures_update(struct departures *departures, uint64_t existing, int64_t now_ns)
{
	if (now_ns - departures->last_ns >= DEPARTURES_S * NS_PER_S)
		departures->n = 0;
	if (existing < departures->existing) {
		departures->n += departures->existing - existing;
		departures->last_ns = now_ns;
	}
	departures->existing = existing;
}

uint64_t
stopping_pods_count(const struct status_counts *status, const struct pod_summary *pods)
{
	uint64_t active = (uint64_t)pods->total, stopping = (uint64_t)pods->stopping;
	/* These pods have left the status, but the cache has not received their deletion yet.
	 * Without a departure, a surplus of active pods is new or belongs to another owner. */
	uint64_t unseen = MIN(excess(active, status->existing), status->departed);
	/* If the status exceeds the active pods, it includes terminating ones. */
	uint64_t included = status->omits_terminating ? 0 : excess(status->existing, active);

	return excess(stopping, included) + unseen;
}

uint64_t
stopping_pods_lost(const struct status_counts *status, const struct pod_summary *pods)
{
	uint64_t running = (uint64_t)(pods->total + pods->stopping);

	if (status->omits_terminating)
		return 0;
	/* Within the requested count, a lost pod is an unready replica that will be replaced. */
	return MIN((uint64_t)pods->overdue,
	    excess(status->existing, MAX(running, status->requested)));
}
