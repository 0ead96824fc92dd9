/* regent circuit: create, list, show and delete circuit breakers, and set or
 * remove their overrides. */
#include "cli/admin/resource.h"

static const struct option override_table[] = { CLIENT_OPTIONS, OPTIONS_OVERRIDE, { 0 } };

static enum exit_code
run_circuit_put(const struct call *call)
{
	return resource_put(call, "circuit put");
}

static enum exit_code
run_circuit_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "CIRCUIT", "key", false },
		{ "STATE", "state", false },
		{ "ADMITTED%", "share", false },
		{ "COMPUTED", "computed_state", false },
		{ "MODE", "mode", false },
		{ "SINCE", "since", true },
		{ "OPENS", "opens", false },
		{ "REVISION", "revision", false },
		/* The reason dates from the last decision; `explain` shows the current
		 * one. */
		{ "LAST_DECISION", "decided.time", true },
		{ "REASON", "reason", false },
		{ NULL, NULL, false },
	};

	return resource_list(call, "circuit list", columns);
}

static enum exit_code
run_circuit_show(const struct call *call)
{
	return resource_call_for_key(call, "circuit show");
}

static enum exit_code
run_circuit_delete(const struct call *call)
{
	return resource_call_for_key(call, "circuit delete");
}

static enum exit_code
run_circuit_override(const struct call *call)
{
	return resource_override(call, ROW_CIRCUIT, value_string_c(call->args[call->n_args - 1]));
}

static enum exit_code
run_circuit_release(const struct call *call)
{
	return resource_override(call, ROW_CIRCUIT, VALUE_UNDEF);
}

#define run_explain_circuit resource_explain

RESOURCE_COMMAND_ABOUT(circuit_put, "circuit put", "KEY FILE", 2,
    "Create or replace a circuit from YAML or JSON", resource_put_table,
    "KEY is REGION/NAMESPACE/circuit/NAME. An edit is held if it would open the circuit, set a "
    "timeout or concurrency limit that its calls exceed, or make an outage worse with more retries "
    "or a removed limit. A new circuit is held only if recent calls under its key exceed its "
    "limits. " HELD_SPEC_ABOUT);
RESOURCE_COMMAND(circuit_list, "circuit list", "", 0, "List circuits", resource_list_table);
RESOURCE_COMMAND(circuit_show, "circuit show", "KEY", 1, "Show a circuit", resource_read_table);
RESOURCE_COMMAND(circuit_delete, "circuit delete", "KEY", 1, "Delete a circuit",
    resource_delete_table);
RESOURCE_STOP_COMMAND(circuit_override, "circuit override", "[KEY] open|closed", 2,
    "Force a circuit open or closed; --all closed is the emergency stop", override_table,
    "An open circuit rejects all calls, and a closed one allows them. To end the override, run "
    "regent circuit release. " STOP_START_ABOUT "Regent rejects no call.");
RESOURCE_STOP_COMMAND(circuit_release, "circuit release", "[KEY]", 1,
    "End an override or an emergency stop", resource_release_table, STOP_END_ABOUT);
RESOURCE_COMMAND(explain_circuit, "explain circuit", "KEY", 1,
    "Explain why a circuit is open or closed", resource_explain_table);
