/* Creates the agent registry, and tracks the clock skew of agents. */
#include "controller/agents/registry.h"

#include "controller/agents/registry_internal.h"

enum { OFFSETS_MIN = 3 }; /* equal offsets that delayed messages do not explain */

/* An agent with a skewed clock. */
struct skewed {
	char *agent;
	int64_t skew_s;
};

void
clock_skew_set(struct agent_registry *registry, struct str agent, int64_t skew_s)
{
	struct skewed *skewed = map_get(&registry->skews, agent);

	if (skew_s != 0 && skewed == NULL) {
		skewed = mem_zalloc(sizeof(*skewed));
		skewed->agent = mem_memdup0(agent.p, agent.len);
		IGNORE_RESULT(map_put(&registry->skews, str_from(skewed->agent, agent.len),
		    skewed));
		log_warn("agent clock is skewed, shifting its buckets: agent=" STR_FMT
			 " skew_s=%lld direction=%s",
		    STR_ARG(agent), (long long)(skew_s < 0 ? -skew_s : skew_s),
		    skew_s < 0 ? "behind" : "ahead");
	}
	if (skewed == NULL)
		return;
	skewed->skew_s = skew_s;
	if (skew_s != 0)
		return;
	log_info("agent clock is in sync again: agent=" STR_FMT, STR_ARG(agent));
	IGNORE_RESULT(map_delete(&registry->skews, agent));
	mem_free(skewed->agent);
	mem_free(skewed);
}

void
clock_skew_expire(struct agent_registry *registry, struct window_store *store)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&registry->skews, &i)) != NULL)
		if (window_store_skew(store, e->key) == 0)
			clock_skew_set(registry, e->key, 0);
}

int64_t
clock_skew_get(const struct agent_registry *registry, struct str agent)
{
	const struct skewed *skewed = map_get(&registry->skews, agent);
	const struct agent_liveness *liveness = liveness_find(registry, agent);

	/* The windows estimate the skew only from metrics, which an idle agent lacks. */
	if (liveness != NULL && liveness->n_offsets >= OFFSETS_MIN &&
	    (liveness->offset_s > WINDOW_SKEW_MAX_S || liveness->offset_s < -WINDOW_SKEW_MAX_S) &&
	    skewed == NULL)
		return liveness->offset_s;
	return skewed == NULL ? 0 : skewed->skew_s;
}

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
}

void
agent_registry_free(struct agent_registry *registry)
{
	struct map_entry *entry;

	agent_registry_expire(registry, INT64_MAX);
	for (size_t i = 0; (entry = map_next(&registry->skews, &i)) != NULL;)
		clock_skew_set(registry, entry->key, 0);
	map_fini(&registry->liveness);
	map_fini(&registry->skews);
	map_fini(&registry->actuations);
	map_fini(&registry->breakers);
	map_fini(&registry->conflicts);
	mem_free(registry);
}
