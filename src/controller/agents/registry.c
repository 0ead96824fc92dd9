/* Creates the agent registry, and expires its records. */
#include "controller/agents/registry.h"

#include "controller/agents/registry_internal.h"

struct agent_registry *
agent_registry_new(const struct runtime *rt)
{
	struct agent_registry *registry = mem_zalloc(sizeof(*registry));

	registry->rt = rt;
	return registry;
}

void
agent_registry_expire(struct agent_registry *registry, int64_t now_ns)
{
	liveness_expire(registry, now_ns);
	actuation_status_expire(registry, now_ns);
	local_breakers_expire(registry, now_ns);
	agent_conflicts_expire(registry, now_ns);
	pod_cpu_expire(registry, now_ns);
}

void
agent_registry_free(struct agent_registry *registry)
{
	agent_registry_expire(registry, INT64_MAX);
	map_fini(&registry->liveness);
	map_fini(&registry->actuations);
	map_fini(&registry->breakers);
	map_fini(&registry->conflicts);
	map_fini(&registry->pod_cpu);
	mem_free(registry);
}
