/* Admission control for proposals, which keeps regions from affecting each other. */
#include "controller/replica/admission.h"

#include "storage/state/args.h"

/* Only an ID that two regions use needs the newer entry format, so other clusters can
 * still be downgraded. If both first registrations are in flight together, the later
 * one replaces the earlier, whose agent then registers again. */
static enum err
mark_shared_id(const struct replica *replica, struct state_command *command,
    struct arena *arena, struct diag *diag)
{
	struct args_common args;
	struct state_view *view;
	bool shared;
	enum err e = replica_open_view(replica, &view, diag);

	if (e != OK)
		return e;
	args_common_read(command->args, &args);
	shared = state_agent_id_is_shared(view, args.region, args.agent, arena);
	state_view_close(view);
	if (!shared && !value_defined(args.shared_id))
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
admission_check(const struct replica *replica, struct state_command *command,
    struct arena *arena, struct diag *diag)
{
	if (command->kind == STATE_REGISTER_AGENT || command->kind == STATE_PUT_TOKEN)
		return mark_shared_id(replica, command, arena, diag);
	return OK;
}
