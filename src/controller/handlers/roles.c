/* Admin commands for RBAC role bindings and the audit log. */
#include "controller/handlers/internal.h"

static void
run_role_grant(struct request *request)
{
	propose_in_known_region(request, STATE_GRANT_ROLE);
}

static void
run_role_revoke(struct request *request)
{
	propose_args(request, STATE_REVOKE_ROLE);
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
	{ "role grant", ROW_ADMIN, SCOPE_NAMESPACE, ROUTE_LEADER, run_role_grant,
	    create_args_specs },
	{ "role revoke", ROW_ADMIN, SCOPE_NAMESPACE, ROUTE_LEADER, run_role_revoke, NULL },
	{ "role list", ROW_VIEWER, SCOPE_LIST, ROUTE_READ, run_role_list, list_args_specs },
	{ "audit list", ROW_VIEWER, SCOPE_LIST, ROUTE_READ, run_audit_list, list_args_specs },
	{ NULL },
};
