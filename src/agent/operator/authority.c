/* Determines whether this process may write, which only one agent of a failover group does. */
#include "agent/operator/authority.h"

bool
operator_was_paused(const struct kube_operator *op)
{
	return clock_boot_ns() - op->passed_ns > WIRE_LEASE_GIVE_UP_MS * NS_PER_MS &&
	    !connectivity_owns_id(op->connectivity);
}

/* An agent stays active while it has no leader, so that one agent reports the outage. */
bool
operator_owns_statuses(const struct kube_operator *op)
{
	return op->group == NULL ?
	    !connectivity_id_is_taken(op->connectivity) :
	    !op->on_standby && connectivity_is_active(op->connectivity) && !operator_was_paused(op);
}

bool
operator_may_write(const struct kube_operator *op)
{
	return op->authorized && operator_owns_statuses(op) && agent_sync_is_current(op->sync) &&
	    connectivity_has_leader(op->connectivity) && connectivity_owns_id(op->connectivity);
}
