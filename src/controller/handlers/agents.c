/* Admin commands for agents: list, register, delete and join tokens. */
#include "controller/handlers/internal.h"

#define AGENT_DELETE_ARGS(FIELD) \
	FIELD(agent, STR, OPTIONAL, "agent ID") \
	FIELD(note, STR, OPTIONAL, "reason, for the audit log")
RPC_ARGS(agent_delete_args, AGENT_DELETE_ARGS)

/* Adds this member's liveness data and lease count to an agent's row. */
static struct value
agent_view(struct request *request, struct value row)
{
	struct row_agent agent;
	struct value liveness;
	uint64_t leases;

	row_agent_read(row, &agent);
	liveness = agent_registry_describe(get_handlers(request)->registry,
	    request->arena, AGENT_KEY(agent.region, agent.agent));
	leases = lease_service_count(get_handlers(request)->leases,
	    AGENT_KEY(agent.region, agent.agent));
	if (leases != 0)
		row = value_object_with(request->arena, row,
		    value_string_c("leases"), wire_u64(request->arena, leases));
	return !value_defined(liveness) ? row : value_object_with(request->arena,
	    row, value_string_c("liveness"), liveness);
}

static void
run_agent_list(struct request *request)
{
	list_table(request, STATE_TABLE_AGENT, agent_view);
}

/* Puts the agent ID into the note, because the audit row that the command
 * writes must stay identical to that of older members. */
static void
propose_delete(struct request *request)
{
	const struct agent_delete_args args = get_agent_delete_args(request);
	const char *note = arena_printf(request->arena, STR_FMT "%s" STR_FMT,
	    STR_ARG(args.agent), args.note.len == 0 ? "" : ": ",
	    STR_ARG(args.note));

	if (request->routing.region.p != NULL &&
	    !replica_members_support(request->replica, STATE_ENTRY_SECURITY)) {
		request_fail(request, ERR_REFUSED, "a member runs an older version that "
		    "identifies agents by ID alone: omit the region, or upgrade it");
		return;
	}
	request_propose(request, STATE_DELETE_AGENT, value_object_with(
	    request->arena, request->args, value_string_c("note"),
	    value_string_c(note)));
}

static void
run_agent_delete(struct request *request)
{
	if (get_handlers(request)->rt->pki == NULL) {
		propose_delete(request);
		return;
	}
	request->args = value_object_with(request->arena, request->args,
	    value_string_c("revoke"), value_bool(true));
	require_member_format(request, STATE_ENTRY_SECURITY, propose_delete);
}

static void
run_agent_register(struct request *request)
{
	propose_args(request, STATE_REGISTER_AGENT);
}

static void
create_token(struct request *request)
{
	enrollment_create_token(get_handlers(request)->enrollment, request);
}

static void
run_agent_token(struct request *request)
{
	require_member_support(request, STATE_PUT_TOKEN, create_token);
}

const struct rpc_command agent_commands[] = {
	{ "agent list", ROW_VIEWER, SCOPE_LIST, ROUTE_READ,
	    run_agent_list, list_args_specs },
	{ "agent token", ROW_ADMIN, SCOPE_REGION, ROUTE_LEADER,
	    run_agent_token, NULL },
	{ "agent delete", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER,
	    run_agent_delete, agent_delete_args_specs },
	{ "agent register", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER,
	    run_agent_register, NULL },
	{ NULL },
};
