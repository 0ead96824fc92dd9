/* Admin commands for RBAC role bindings and the audit log. */
#include "controller/handlers/internal.h"
#include "storage/state/args.h"

static void
propose_grant(struct request *request)
{
	propose_in_known_region(request, STATE_GRANT);
}

static void
propose_revoke(struct request *request)
{
	propose_args(request, STATE_REVOKE);
}

/* Older members cannot apply a binding that has a namespace or an OIDC name. */
static void
change_role(struct request *request, void (*propose)(struct request *request))
{
	struct args_common args;

	args_common_read(request->args, &args);
	if (args.namespace.p != NULL || state_principal_is_oidc(args.principal))
		require_member_format(request, STATE_ENTRY_SECURITY, propose);
	else
		propose(request);
}

static void
run_role_grant(struct request *request)
{
	change_role(request, propose_grant);
}

static void
run_role_revoke(struct request *request)
{
	change_role(request, propose_revoke);
}

static void
run_role_list(struct request *request)
{
	list_table(request, STATE_TABLE_GRANT, NULL);
}

static void
run_audit_list(struct request *request)
{
	list_table(request, STATE_TABLE_AUDIT, NULL);
}

const struct rpc_command role_commands[] = {
	{ "role grant", ROW_ADMIN, SCOPE_NAMESPACE, ROUTE_LEADER,
	    run_role_grant, create_args_specs },
	{ "role revoke", ROW_ADMIN, SCOPE_NAMESPACE, ROUTE_LEADER,
	    run_role_revoke, NULL },
	{ "role list", ROW_VIEWER, SCOPE_LIST, ROUTE_READ,
	    run_role_list, list_args_specs },
	{ "audit list", ROW_VIEWER, SCOPE_LIST, ROUTE_READ,
	    run_audit_list, list_args_specs },
	{ NULL },
};
