/* Chooses between the region's two feeds. nng filters at the subscriber, so an agent avoids
 * the decisions for other agents' targets only by dialing the summary feed. */
#include "agent/sync/internal.h"

struct value
agent_labels(const struct agent_config *config, struct arena *arena)
{
	const struct config_list *labels = &config->labels;
	struct value_pair *pairs = arena_array(arena, labels->n, sizeof(*pairs));

	for (size_t i = 0; i < labels->n; i++) {
		const char *text = labels->items[i];
		const char *equals = strchr(text, '=');

		pairs[i] = (struct value_pair){
			value_string(str_from(text, (size_t)(equals - text))),
			value_string_c(equals + 1)
		};
	}
	return labels->n == 0 ? VALUE_UNDEF : value_object_from(pairs, labels->n);
}

/* A candidate of an election counts too. It must not have to change feeds when it wins,
 * because it renews no lease meanwhile. */
bool
feed_needs_decisions(const struct agent_config *config, const struct state_cache *cache)
{
	struct arena *arena = arena_new();
	struct value labels = agent_labels(config, arena);
	const struct row_target *row;
	bool needed = config->kubernetes;
	struct str key;

	for (size_t i = 0; !needed && state_cache_next_target(cache, &i, &key, &row);)
		needed = str_eq_c(row_target_lease(row).agent, config->id) ||
		    row_labels_match(row->spec.actuator.labels, labels);
	arena_free(arena);
	return needed;
}
