/* Health checks of the controllers. */
#include "controller/health/internal.h"

enum { MEMBER_TIMEOUT_MS = 5000 }; /* silence until a member counts as down */

static bool
is_unreachable(const struct cluster_member *member)
{
	return !member->connected || member->contact_ms < 0 ||
	    member->contact_ms > MEMBER_TIMEOUT_MS;
}

size_t
count_unreachable_members(const struct cluster_status *status)
{
	size_t unreachable = 0;

	for (size_t i = 1; i < status->n_members; i++)
		unreachable += is_unreachable(&status->members[i]);
	return unreachable;
}

void
health_check_members(struct health_scan *scan)
{
	const struct cluster_status *status = &scan->cluster;

	health_check_history(scan);
	if (!scan->is_leader && (status->leader_id == 0 ||
	    !replica_is_healthy(scan->sources->replica)))
		problem_add(scan, &(struct problem){ .type = PROBLEM_NO_LEADER,
		    .summary = "The cluster has no leader",
		    .cause = "Decisions and changes are suspended.",
		    .remedy = "Start or reconnect a majority of the controllers.",
		    .command = "regent cluster status" });
	for (size_t i = 1; i < status->n_members; i++) {
		const struct cluster_member *m = &status->members[i];

		if (!is_unreachable(m))
			continue;
		problem_add(scan, &(struct problem){ .type = PROBLEM_MEMBER_DOWN,
		    .member = m->id,
		    .summary = arena_printf(scan->arena, "Controller %llu is down",
			(unsigned long long)m->id),
		    .cause = arena_printf(scan->arena, "%zu of %zu controllers are up.",
			status->n_members - count_unreachable_members(status), status->n_members),
		    .remedy = "Start it, or check the network between the controllers.",
		    .command = "regent cluster status" });
	}
}
