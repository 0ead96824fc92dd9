/* Finds autoscaled workloads whose selectors match some of the same pods. */
#include "agent/kubernetes/shared_pods.h"

#include "agent/kubernetes/pods.h"

/* Adds the entry's pods to `owners`, by UID. If another workload has one of them, it enters
 * each one's key in `partners` under that of the other. */
static void
claim_pods(struct workload_entry *entry, struct arena *arena, struct map *owners,
    struct map *partners)
{
	const struct workload *state = &entry->public;
	struct pod_list pods;

	if (!state->observed || (!entry->enforce && state->autoscaler[0] == '\0') ||
	    entry->reference == NULL ||
	    pod_cache_select(entry->workloads->pods, arena, state->namespace, state->selector,
		&pods, NULL) != OK)
		return;
	for (size_t i = 0; i < pods.n; i++) {
		struct workload_entry *other = pods.items[i]->uid[0] == '\0' ?
		    NULL :
		    map_put(owners, str_from_c(pods.items[i]->uid), entry);

		if (other == NULL || strcmp(other->reference, entry->reference) == 0)
			continue;
		(void)map_put(partners, str_from_c(state->key), other);
		(void)map_put(partners, str_from_c(other->public.key), entry);
	}
}

/* Workloads that select the same pods would each scale for the load of both. */
void
workloads_check_shared_pods(struct workloads *workloads, int64_t max_age_ms)
{
	struct map owners = { 0 }, partners = { 0 };
	struct arena *arena;
	struct map_entry *e;

	if (clock_mono_ns() - workloads->shared_pods_checked_ns < max_age_ms * NS_PER_MS)
		return;
	workloads->shared_pods_checked_ns = clock_mono_ns();
	arena = arena_new();
	for (size_t i = 0; (e = map_next(&workloads->entries, &i)) != NULL; arena_reset(arena))
		claim_pods(e->data, arena, &owners, &partners);
	for (size_t i = 0; (e = map_next(&workloads->entries, &i)) != NULL;) {
		const struct workload_entry *partner = map_get(&partners, e->key);
		struct workload_entry *entry = e->data;

		entry->dirty |= partner != NULL || entry->shares_pods_with != NULL;
		mem_free(entry->shares_pods_with);
		entry->shares_pods_with = partner == NULL ? NULL : mem_strdup(partner->public.key);
	}
	map_fini(&owners);
	map_fini(&partners);
	arena_free(arena);
}
