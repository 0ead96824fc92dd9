/* Construction and shutdown of the component that synchronizes with the controllers. */
#include "agent/sync/internal.h"

enum err
agent_sync_open(const struct agent_runtime *runtime,
    const struct agent_state *state, struct breakers *breakers,
    struct actuator *actuator, agent_sync_fn *on_change, void *arg,
    struct agent_sync **ret, struct diag *diag)
{
	struct agent_sync *sync = mem_zalloc(sizeof(*sync));
	enum err e;

	sync->runtime = runtime;
	sync->cache = agent_state_cache(state);
	sync->bundles = agent_state_bundles(state);
	sync->connectivity = agent_state_connectivity(state);
	sync->buckets = agent_state_buckets(state);
	sync->breakers = breakers;
	sync->actuator = actuator;
	sync->on_change = on_change;
	sync->on_change_arg = arg;
	e = subscription_open(sync, diag);
	if (e == OK)
		e = reporter_open(sync, diag);
	if (e != OK) {
		agent_sync_close(sync);
		return e;
	}
	bundle_cache_set_fetcher(sync->bundles, subscription_fetch_chunk, sync);
	*ret = sync;
	return OK;
}

void
agent_sync_close(struct agent_sync *sync)
{
	if (sync == NULL)
		return;
	bundle_cache_set_fetcher(sync->bundles, NULL, NULL);
	subscription_close(sync);
	reporter_close(sync);
	mem_free(sync);
}

void
agent_sync_reconnect(struct agent_sync *sync)
{
	subscription_redial(sync);
	reporter_dial(sync);
}
