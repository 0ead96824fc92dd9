/* regent region: list regions and delete empty ones. */
#include "cli/admin/resource.h"

static enum exit_code
run_region_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "REGION", "region", false },
		{ "REVISION", "revision", false },
		{ NULL, NULL, false },
	};

	return resource_list(call, "region list", columns);
}

static enum exit_code
run_region_delete(const struct call *call)
{
	return resource_call_and_print(call, "region delete", (struct wire_field[]){
	    { "region", value_string_c(call->args[0]) },
	    { NULL, VALUE_UNDEF } });
}

RESOURCE_COMMAND(region_list, "region list", "", 0, "List regions", resource_read_table);
RESOURCE_COMMAND(region_delete, "region delete", "REGION", 1,
    "Delete an empty region", resource_change_table);
