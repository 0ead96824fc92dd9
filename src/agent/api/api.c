/* Construction and shutdown of the agent's policy API component. */
#include "agent/api/internal.h"

enum err
agent_api_open(const struct agent_runtime *runtime, const struct agent_state *state,
    struct breakers *breakers, struct agent_api **ret, struct diag *diag)
{
	struct agent_api *api = mem_zalloc(sizeof(*api));
	enum err e;

	api->runtime = runtime;
	api->cache = agent_state_cache(state);
	api->bundles = agent_state_bundles(state);
	api->breakers = breakers;
	api->field_warning.log = daemon_log_warning;
	api->shares = input_status_share_observer(agent_state_inputs(state));
	request_policy_open(api);
	e = agent_opa_open(api, diag);
	if (e == OK)
		*ret = api;
	else
		agent_api_close(api);
	return e;
}

void
agent_api_close(struct agent_api *api)
{
	if (api == NULL)
		return;
	request_policy_close(api);
	agent_opa_close(api);
	mem_free(api);
}
