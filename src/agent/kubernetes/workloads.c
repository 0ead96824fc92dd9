/* The set of tracked workloads. Events only mark entries as dirty, and a timer updates
 * them and notifies the subscribers, so a burst of events causes one notification. */
#include "agent/kubernetes/workloads.h"

#include <assert.h>

#include "agent/kubernetes/autoscalers.h"
#include "agent/kubernetes/create_failures.h"
#include "agent/kubernetes/deletion_cost.h"
#include "agent/kubernetes/internal.h"
#include "agent/kubernetes/invalidation.h"
#include "agent/kubernetes/resource_watch.h"
#include "agent/kubernetes/scale.h"
#include "agent/kubernetes/shared_pods.h"
#include "agent/kubernetes/workload_state.h"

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

static void
on_poll(void *data)
{
	struct workloads *workloads = data;
	struct map_entry *e;

	workloads_check_shared_pods(workloads, SHARED_PODS_MS);
	for (size_t i = 0; (e = map_next(&workloads->entries, &i)) != NULL;) {
		struct workload_entry *entry = e->data;

		/* A pod that is replaced at once may leave the workload's status unchanged. */
		entry->dirty |= entry->polled ||
		    pod_cache_has_terminating(workloads->pods, entry->public.namespace);
	}
	on_flush(workloads);
}

const struct workload *
workloads_track(struct workloads *workloads, struct str key, bool enforce, bool may_wake)
{
	struct workload_entry *entry = map_get(&workloads->entries, key);

	if (entry == NULL) {
		entry = mem_zalloc(sizeof(*entry));
		entry->workloads = workloads;
		workload_state_init(&entry->public, key);
		(void)map_put(&workloads->entries, str_from(entry->public.key, key.len), entry);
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
	deletion_costs_fini(&entry->costs);
	resource_watch_release(entry);
	workload_state_fini(&entry->public);
	mem_free(entry->shares_pods_with);
	mem_free(entry);
}

enum err
workloads_scale(struct workloads *workloads, struct str key, const struct workload_write *write,
    struct diag *diag)
{
	/* A sample of the pods needs longer than this to become a decision. */
	enum { SHARED_PODS_AGE_MAX_MS = 500 };
	struct workload_entry *entry = map_get(&workloads->entries, key);

	assert(entry != NULL && entry->public.writable && entry->write_call == NULL);
	workloads_check_shared_pods(workloads, SHARED_PODS_AGE_MAX_MS);
	if (entry->shares_pods_with != NULL)
		return err_set(diag, ERR_CONFLICT,
		    "the workload of %s selects some of the same pods", entry->shares_pods_with);
	scale_init_write(entry, write);
	return deletion_costs_prepare(entry) ? OK : scale_send_patch(entry, diag);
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
workloads_new(struct k8s_client *client, struct k8s_discovery *discovery, struct pod_cache *pods,
    const char *namespaces)
{
	uv_loop_t *loop = k8s_client_loop(client);
	struct workloads *workloads = mem_zalloc(sizeof(*workloads));

	workloads->client = client;
	workloads->discovery = discovery;
	workloads->pods = pods;
	workloads->namespaces = namespaces;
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
