/* Admission control for proposals, which keeps regions from affecting each other. */
#include "controller/replica/admission.h"

#include "storage/state/args.h"

/* Only an ID that two regions use needs the newer entry format, so other clusters can
 * still be downgraded. */
static enum err
mark_shared_id(const struct replica *replica, const struct region_quota *quota,
    struct state_view *view, struct state_command *command, struct arena *arena,
    struct diag *diag)
{
	struct args_common args;

	args_common_read(command->args, &args);
	if (!state_agent_id_is_shared(view, args.region, args.agent, arena) &&
	    !region_quota_id_is_reserved(quota, args.region, args.agent) &&
	    !value_defined(args.shared_id))
		return OK;
	if (!replica_members_support(replica, STATE_ENTRY_SECURITY))
		return err_set(diag, ERR_REFUSED, "another region uses the agent ID "
		    STR_FMT ": choose another ID, or upgrade all controllers",
		    STR_ARG(args.agent));
	command->args = value_object_with(arena, command->args,
	    value_string_c("shared_id"), value_bool(true));
	return OK;
}

enum err
proposal_admit(const struct replica *replica, struct region_quota *quota,
    struct state_command *command, struct arena *arena,
    struct quota_reservation *reservation, struct diag *diag)
{
	uint64_t capacity = replica_quota(replica);
	struct state_view *view;
	enum err e;

	/* Decisions have no quota, and a follower's proposal fails anyway. */
	if (command->kind == STATE_DECIDE || !cluster_is_leader(replica_cluster(replica)))
		return OK;
	if (state_command_format(command) >= STATE_ENTRY_KUBERNETES &&
	    !replica_members_support(replica, state_command_format(command)))
		return err_set(diag, ERR_REFUSED, "a member runs an older version that does "
		    "not support this request: upgrade all controllers first");
	e = replica_open_view(replica, &view, diag);
	if (e != OK)
		return e;
	e = region_quota_check(quota, view, command, capacity, arena, reservation, diag);
	if (e == OK &&
	    (command->kind == STATE_REGISTER_AGENT || command->kind == STATE_PUT_TOKEN))
		e = mark_shared_id(replica, quota, view, command, arena, diag);
	state_view_close(view);
	return e;
}
