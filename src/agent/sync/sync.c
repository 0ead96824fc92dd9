/* Construction and shutdown of the component that synchronizes with the controllers. */
#include "agent/sync/internal.h"

struct agent_sync *
agent_sync_open(const struct agent_runtime *runtime, struct agent_state *state,
    struct breakers *breakers, struct actuator *actuator, agent_sync_fn *on_change, void *arg)
{
	struct agent_sync *sync = mem_zalloc(sizeof(*sync));

	sync->runtime = runtime;
	sync->state = state;
	sync->cache = agent_state_cache(state);
	sync->bundles = agent_state_bundles(state);
	sync->connectivity = agent_state_connectivity(state);
	sync->buckets = agent_state_buckets(state);
	sync->inputs = agent_state_inputs(state);
	sync->breakers = breakers;
	sync->actuator = actuator;
	sync->on_change = on_change;
	sync->on_change_arg = arg;
	check_in_open(sync);
	certificate_renewal_open(sync);
	subscription_open(sync);
	reporter_open(sync);
	waker_open(sync);
	bundle_cache_set_fetcher(sync->bundles, subscription_fetch_chunk, sync);
	return sync;
}

void
agent_sync_on_pod_cpu(struct agent_sync *sync, agent_pod_cpu_fn *fn)
{
	sync->on_pod_cpu = fn;
}

void
agent_sync_close(struct agent_sync *sync)
{
	if (sync == NULL)
		return;
	bundle_cache_set_fetcher(sync->bundles, NULL, NULL);
	subscription_close(sync);
	waker_close(sync);
	reporter_close(sync);
	certificate_renewal_close(sync);
	check_in_close(sync);
	mem_free(sync);
}

void
agent_sync_reconnect(struct agent_sync *sync)
{
	subscription_redial(sync);
	reporter_dial(sync);
}
