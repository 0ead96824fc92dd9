/* Admin commands that list, delete and poll data documents. The bundle service
 * handles put and show. */
#include "controller/handlers/internal.h"

static void
run_data_list(struct request *request)
{
	list_table(request, STATE_TABLE_DATA, NULL);
}

static void
run_data_delete(struct request *request)
{
	propose_with_default_region(request, STATE_DELETE_DATA);
}

static void
propose_source(struct request *request)
{
	propose_with_default_region(request, STATE_PULL_DATA);
}

static void
run_data_pull(struct request *request)
{
	check_source(request, STATE_PULL_DATA, propose_source);
}

const struct rpc_command data_commands[] = {
	{ "data pull", ROW_AUTHOR, SCOPE_REGION, ROUTE_LEADER,
	    run_data_pull, create_args_specs },
	{ "data list", ROW_VIEWER, SCOPE_REGION, ROUTE_READ,
	    run_data_list, list_args_specs },
	{ "data delete", ROW_AUTHOR, SCOPE_REGION, ROUTE_LEADER,
	    run_data_delete, NULL },
	{ NULL },
};
