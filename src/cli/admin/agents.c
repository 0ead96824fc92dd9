/* regent agent: list registered agents with their liveness, and unregister them. */
#include "cli/admin/resource.h"

static enum exit_code
run_agent_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "AGENT", "agent", false },
		{ "REGION", "region", false },
		{ "PROGRAM", "program", false },
		{ "REVISION", "revision", false },
		{ "SYNCED", "heard.revision", false },
		{ "LEASES", "leases", false },
		{ "LAST_SEEN_MS", "heard.silent_ms", false },
		{ "DUPLICATE_ID", "heard.twin", false },
		{ "REJECTED", "heard.refused", false },
		{ "HOOKS_FAILED", "heard.hooks_failed", false },
		{ "CLOCK_SKEW_S", "heard.skew_s", false },
		{ NULL, NULL, false },
	};

	return resource_list(call, "agent list", columns);
}

static enum exit_code
run_agent_delete(const struct call *call)
{
	return resource_call_and_print(call, "agent delete", (struct wire_field[]){
	    { "agent", value_string_c(call->args[0]) },
	    { NULL, VALUE_UNDEF } });
}

RESOURCE_COMMAND(agent_list, "agent list", "", 0, "List agents", resource_list_table);
RESOURCE_COMMAND(agent_delete, "agent delete", "AGENT", 1,
    "Unregister an agent; a running agent registers again", resource_change_table);
