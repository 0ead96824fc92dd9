/* The set of tracked workloads. Events only mark entries as dirty, and a timer updates
 * them and notifies the subscribers, so a burst of events causes one notification. */
#include "agent/kubernetes/internal.h"
#include "agent/kubernetes/pods.h"

enum {
	POLL_MS = 1000, /* Polling reads caches, not the API server. */
	SHARED_PODS_MS = 5000, /* That check visits every pod, and a write repeats it. */
};

static void
on_flush(void *data)
{
	struct workloads *workloads = data;
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&workloads->entries, &i)) != NULL;) {
		struct workload_entry *entry = e->data;

		if (!entry->dirty)
			continue;
		entry->dirty = false;
		if (!workload_state_update(entry))
			continue;
		for (size_t k = 0; k < workloads->subscribers.n; k++)
			workloads->subscribers.items[k].fn(workloads->subscribers.items[k].owner,
			    &entry->public);
	}
}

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
	    pod_cache_select(agent_kubernetes_pods(entry->workloads->kubernetes), arena,
		state->namespace, state->selector, &pods, NULL) != OK)
		return;
	for (size_t i = 0; i < pods.n; i++) {
		struct workload_entry *other = pods.items[i]->uid[0] == '\0' ?
		    NULL :
		    map_put(owners, str_from_c(pods.items[i]->uid), entry);

		if (other == NULL || strcmp(other->reference, entry->reference) == 0)
			continue;
		IGNORE_RESULT(map_put(partners, str_from_c(state->key), other));
		IGNORE_RESULT(map_put(partners, str_from_c(other->public.key), entry));
	}
}

/* Workloads that select the same pods would each scale for the load of both. That cannot
 * happen while no target reads pods, so the check does not start their informer. */
void
workloads_check_shared_pods(struct workloads *workloads, int64_t max_age_ms)
{
	struct map owners = { 0 }, partners = { 0 };
	struct arena *arena;
	struct map_entry *e;

	if (!pod_cache_is_started(agent_kubernetes_pods(workloads->kubernetes)) ||
	    clock_mono_ns() - workloads->shared_pods_checked_ns < max_age_ms * NS_PER_MS)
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

static void
on_poll(void *data)
{
	struct workloads *workloads = data;
	struct map_entry *e;

	workloads_check_shared_pods(workloads, SHARED_PODS_MS);
	for (size_t i = 0; (e = map_next(&workloads->entries, &i)) != NULL;) {
		struct workload_entry *entry = e->data;

		entry->dirty |= entry->polled;
	}
	on_flush(workloads);
}

void
workload_invalidate(struct workload_entry *entry)
{
	if (!entry->dirty)
		net_timer_start(entry->workloads->flush_timer, 0, 0);
	entry->dirty = true;
}

void
workloads_invalidate(struct workloads *workloads, const char *reference)
{
	struct workload_entry *entry;
	struct map_entry *e;

	if (reference == NULL) {
		for (size_t i = 0; (e = map_next(&workloads->entries, &i)) != NULL;)
			workload_invalidate(e->data);
		return;
	}
	for (entry = map_get(&workloads->by_reference, str_from_c(reference)); entry != NULL;
	     entry = entry->next_alias)
		workload_invalidate(entry);
}

const struct workload *
workloads_track(struct workloads *workloads, struct str key, bool enforce, bool may_wake)
{
	struct workload_entry *entry = map_get(&workloads->entries, key);

	if (entry == NULL) {
		entry = mem_zalloc(sizeof(*entry));
		entry->workloads = workloads;
		workload_state_init(&entry->public, key);
		IGNORE_RESULT(map_put(&workloads->entries, str_from(entry->public.key, key.len),
		    entry));
	} else if (entry->enforce == enforce && entry->may_wake == may_wake) {
		return &entry->public;
	}
	entry->enforce = enforce;
	entry->may_wake = may_wake;
	entry->parked |= may_wake;
	if (entry->reference != NULL)
		workloads_invalidate(workloads, entry->reference);
	else
		workload_invalidate(entry);
	return &entry->public;
}

void
workloads_untrack(struct workloads *workloads, struct str key)
{
	struct workload_entry *entry = map_delete(&workloads->entries, key);

	if (entry == NULL)
		return;
	scale_fini(entry);
	resource_watch_release(entry);
	workload_state_fini(&entry->public);
	mem_free(entry->shares_pods_with);
	mem_free(entry);
}

const struct workload *
workloads_get(const struct workloads *workloads, struct str key)
{
	const struct workload_entry *entry = map_get(&workloads->entries, key);

	return entry == NULL ? NULL : &entry->public;
}

void
workloads_subscribe(struct workloads *workloads, workloads_fn *fn, void *owner)
{
	const struct workloads_subscriber subscriber = { fn, owner };

	vec_push(&workloads->subscribers, subscriber);
}

void
workloads_unsubscribe(struct workloads *workloads, void *owner)
{
	size_t n = 0;

	for (size_t i = 0; i < workloads->subscribers.n; i++)
		if (workloads->subscribers.items[i].owner != owner)
			workloads->subscribers.items[n++] = workloads->subscribers.items[i];
	workloads->subscribers.n = n;
}

void
workloads_set_scraper(struct workloads *workloads, struct workloads_scraper scraper)
{
	workloads->scraper = scraper;
}

struct workloads *
workloads_new(const struct agent_kubernetes *kubernetes)
{
	uv_loop_t *loop = k8s_client_loop(agent_kubernetes_client(kubernetes));
	struct workloads *workloads = mem_zalloc(sizeof(*workloads));

	workloads->kubernetes = kubernetes;
	workloads->autoscalers = autoscalers_new(workloads);
	workloads->flush_timer = net_timer_new(loop, on_flush, workloads);
	workloads->poll_timer = net_timer_new(loop, on_poll, workloads);
	net_timer_start(workloads->poll_timer, POLL_MS, POLL_MS);
	return workloads;
}

void
workloads_free(struct workloads *workloads)
{
	autoscalers_free(workloads->autoscalers);
	create_failures_fini(&workloads->create_failures);
	net_timer_free(workloads->flush_timer);
	net_timer_free(workloads->poll_timer);
	map_fini(&workloads->entries);
	map_fini(&workloads->by_reference);
	map_fini(&workloads->watches);
	vec_fini(&workloads->subscribers);
	mem_free(workloads);
}
