/* Admin commands for the public keys that verify bundle signatures. */
#include "controller/handlers/internal.h"

static void
run_key_put(struct request *request)
{
	propose_in_known_region(request, STATE_ADD_SIGNING_KEY);
}

static void
run_key_delete(struct request *request)
{
	propose_with_default_region(request, STATE_DELETE_SIGNING_KEY);
}

static void
run_key_list(struct request *request)
{
	list_table(request, STATE_TABLE_KEY, NULL);
}

const struct rpc_command signing_key_commands[] = {
	{ "signing-key add", ROW_ADMIN, SCOPE_REGION, ROUTE_LEADER, run_key_put,
	    create_args_specs },
	{ "signing-key delete", ROW_ADMIN, SCOPE_REGION, ROUTE_LEADER, run_key_delete, NULL },
	{ "signing-key list", ROW_VIEWER, SCOPE_REGION, ROUTE_READ, run_key_list, list_args_specs },
	{ NULL },
};
