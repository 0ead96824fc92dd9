/* Admin commands that list and poll data documents, and choose among their stored
 * versions. The bundle service handles the commands that create or read a version. */
#include "controller/handlers/internal.h"

static void
run_data_list(struct request *request)
{
	list_table(request, STATE_TABLE_DATA, NULL);
}

static void
run_data_rollback(struct request *request)
{
	propose_with_default_region(request, STATE_ROLLBACK_DATA);
}

static void
run_data_approve(struct request *request)
{
	propose_with_default_region(request, STATE_APPROVE_DATA);
}

static void
run_data_reject(struct request *request)
{
	propose_with_default_region(request, STATE_REJECT_DATA);
}

static void
run_data_source_set(struct request *request)
{
	propose_source(request, STATE_SET_DATA_SOURCE);
}

const struct rpc_command data_commands[] = {
	{ "data source set", ROW_AUTHOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_data_source_set,
	    create_args_specs },
	{ "data list", ROW_VIEWER, SCOPE_REGION, ROUTE_READ, run_data_list, list_args_specs },
	{ "data rollback", ROW_OPERATOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_data_rollback, NULL },
	{ "data approve", ROW_AUTHOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_data_approve, NULL },
	{ "data reject", ROW_AUTHOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_data_reject, NULL },
	{ NULL },
};
