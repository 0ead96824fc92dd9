/* Follows the agent's targets, starts their sources, and collects the results.
 *
 * Calls go one way: from here to the sources, and from those to poll_queue.c and
 * polled_target.c. */
#include <limits.h>

#include "agent/polled_metrics/ingress_scraper.h"
#include "agent/polled_metrics/ingress_target.h"
#include "agent/polled_metrics/internal.h"
#include "api/row/scaling_spec.h"
#include "api/row/summary.h"
#include "base/region_key.h"
#include "net/http/client.h"

enum { REPORT_BYTES = 256 << 10 };

static const struct poll_kind kinds[METRIC_FROM__COUNT] = {
#define SOURCE(id, reader, shape, label, ...) { __VA_ARGS__ },
#include "api/row/metric_sources.def"
};

/* Sources */

static char *
text_copy(struct str text)
{
	return mem_memdup0(text.len == 0 ? "" : text.p, text.len);
}

static void
source_add(struct polled_target *target, struct arena *arena, const struct metric_entry *entry)
{
	struct str name = metric_entry_name(arena, entry);
	struct source *source = &target->sources[target->n_sources];
	bool per_pod = metric_traits[entry->from].shape == METRIC_SHAPE_PER_POD;
	bool is_plugin_cpu = entry->from == METRIC_FROM_RESOURCE && !target->has_workload;
	enum metric_from from = is_plugin_cpu ? METRIC_FROM_PLUGIN : entry->from;

	for (size_t i = 0; i < target->n_sources; i++)
		if (str_eq_c(name, target->sources[i].name))
			return;
	target->n_sources++;
	if (target->namespace->n_sources[from]++ == 0)
		target->namespace->poll.metrics->queues[from].n_namespaces++;
	*source = (struct source){ .poll = { target->namespace->poll.metrics, from },
		.target = target,
		.name = text_copy(name),
		.is_plugin_cpu = is_plugin_cpu,
		.added_ns = clock_mono_ns(),
		.only_counts_calls = metric_entry_only_counts_calls(entry),
		.counts_jobs = entry->from == METRIC_FROM_SCRAPE && entry->running,
		.per_replica = value_to_double(entry->per_replica),
		.needs_pods = per_pod || value_defined(entry->value),
		.container = text_copy(entry->container),
		.metric = text_copy(k8s_string(entry->source, "metric")),
		.selector = text_copy(k8s_string(entry->source, "selector")),
		.api_version = text_copy(wire_str_or(entry->source, "api_version", STR("v1"))),
		.kind = text_copy(k8s_string(entry->source, "kind")),
		.object = text_copy(k8s_string(entry->source, "name")),
		.path = text_copy(wire_str_or(entry->source, "path", STR("/metrics"))),
		.port = (unsigned)k8s_u64(entry->source, "port") };
	source->query = (struct resource_query){ str_eq_c(entry->resource, "cpu") ? POD_CPU :
										    POD_MEMORY,
		source->container, .needs_requests = !value_defined(entry->average) };
}

static void
source_fini(struct source *source)
{
	char *texts[] = { source->name, source->container, source->metric, source->selector,
		source->api_version, source->kind, source->object, source->path, source->error };

	if (--source->target->namespace->n_sources[source->poll.from] == 0)
		source->poll.metrics->queues[source->poll.from].n_namespaces--;
	pod_scraper_free(source->scraper);
	plugin_read_cancel(plugin_poll_batcher(source), &source->plugin_read);
	poll_reset(&source->poll);
	for (size_t i = 0; i < ARRAY_LEN(texts); i++)
		mem_free(texts[i]);
}

/* Targets */

/* Returns the `metrics` of a target's spec as an array. */
static struct value
spec_metrics(const struct polled_metrics *metrics, struct str key)
{
	struct value list =
	    state_cache_target(agent_state_cache(metrics->state), key)->spec.metrics;

	return list.tag == VALUE_ARRAY ? list : value_array(NULL, 0);
}

/* Another dialect gives other totals, so a scrape then needs new baselines. Another plugin or
 * resource has another CPU. A histogram takes over the ended calls from the ingress. */
static uint64_t
sources_hash(const struct polled_metrics *metrics, struct str key)
{
	const struct row_target_spec *spec =
	    &state_cache_target(agent_state_cache(metrics->state), key)->spec;

	return value_hash(spec_metrics(metrics, key)) ^
	    (value_defined(spec->dialect) ? value_hash(spec->dialect) : 0) ^
	    (scaling_spec_has_ingress(spec) ?
		    value_hash(spec->ingress_backends) + (spec->histogram.len != 0) :
		    0) ^
	    (spec->actuator.plugin.len != 0 ? value_hash(spec->actuator.raw) : 0);
}

static struct polled_namespace *
namespace_get(struct polled_metrics *metrics, struct str name)
{
	struct polled_namespace *namespace = map_get(&metrics->namespaces, name);

	if (namespace == NULL) {
		namespace = mem_zalloc(sizeof(*namespace));
		namespace->poll = (struct poll){ metrics, METRIC_FROM_RESOURCE };
		namespace->name = text_copy(name);
		map_put(&metrics->namespaces, str_from_c(namespace->name), namespace);
	}
	return namespace;
}

/* Returns true if the actuator polls this entry of a target that Kubernetes does not run. */
static bool
is_polled_from_plugin(const struct row_target *row, const struct metric_entry *entry)
{
	return metric_traits[entry->from].reader == METRIC_READER_ACTUATOR ||
	    (row->spec.actuator.plugin.len != 0 && str_eq_c(entry->resource, "cpu") &&
		entry->container.len == 0);
}

/* Every workload gets cpu_avg and memory_avg, since any policy may read them. */
static void
target_add(struct polled_metrics *metrics, struct str key, const struct row_target *row)
{
	struct value list = spec_metrics(metrics, key);
	struct polled_target *target = mem_zalloc(sizeof(*target) +
	    (list.len + POD_RESOURCES) * sizeof(*target->sources));
	struct arena *arena = arena_new();
	struct metric_entry entry, goal = scaling_spec_surge_goal(&row->spec);

	target->key = text_copy(key);
	target->has_workload = polled_workload(metrics, key) != NULL;
	target->has_cpu_goal = metric_entry_is_cpu_goal(&goal) &&
	    (target->has_workload || goal.container.len == 0);
	target->cpu_container = text_copy(goal.container);
	target->spec_hash = sources_hash(metrics, key);
	target->namespace = namespace_get(metrics, region_key_namespace(key));
	LIST_INSERT_HEAD(&target->namespace->targets, target, link);
	map_put(&metrics->targets, str_from_c(target->key), target);
	for (uint32_t i = 0; i < list.len; i++) {
		metric_entry_read(list.items[i], &entry);
		if (target->has_workload ? metric_is_sampled(entry.from) :
					   is_polled_from_plugin(row, &entry))
			source_add(target, arena, &entry);
	}
	for (unsigned i = 0; target->has_workload && i < POD_RESOURCES; i++)
		source_add(target, arena,
		    &(struct metric_entry){ .from = METRIC_FROM_RESOURCE,
			.resource = str_from_c(pod_resource_name(i)) });
	if (target->has_workload && scaling_spec_has_ingress(&row->spec)) {
		target->ingress = ingress_target_new(target);
		ingress_scraper_invalidate(metrics->ingress);
	}
	arena_free(arena);
}

static void
target_remove(struct polled_metrics *metrics, struct polled_target *target)
{
	struct polled_namespace *namespace = target->namespace;

	for (size_t i = 0; i < target->n_sources; i++)
		source_fini(&target->sources[i]);
	plugin_counters_free(target->counters);
	if (target->ingress != NULL)
		ingress_scraper_invalidate(metrics->ingress);
	ingress_target_free(target->ingress);
	if (target->unsent)
		TAILQ_REMOVE(&metrics->unsent, target, unsent_link);
	LIST_REMOVE(target, link);
	map_delete(&metrics->targets, str_from_c(target->key));
	mem_free(target->cpu_container);
	mem_free(target->key);
	mem_free(target);
	if (!LIST_EMPTY(&namespace->targets))
		return;
	poll_reset(&namespace->poll);
	map_delete(&metrics->namespaces, str_from_c(namespace->name));
	mem_free(namespace->name);
	mem_free(namespace);
}

static bool
has_polled_sources(const struct polled_metrics *metrics, struct str key,
    const struct row_target *row)
{
	struct metric_entry entry;

	if (!str_eq_c(row_target_lease(row).agent, metrics->runtime->config->id) ||
	    row_is_summary(row->raw))
		return false;
	for (uint32_t i = 0; metric_entry_at(row->spec.metrics, i, &entry); i++)
		if (is_polled_from_plugin(row, &entry))
			return true;
	return polled_workload(metrics, key) != NULL;
}

static void
targets_sync(struct polled_metrics *metrics)
{
	const struct state_cache *cache = agent_state_cache(metrics->state);
	const struct row_target *row;
	struct map_entry *entry;
	struct str key;

	for (size_t i = 0; (entry = map_next(&metrics->targets, &i)) != NULL;) {
		struct polled_target *target = entry->data;

		row = state_cache_target(cache, entry->key);
		if (!has_polled_sources(metrics, entry->key, row) ||
		    target->has_workload != (polled_workload(metrics, entry->key) != NULL) ||
		    target->spec_hash != sources_hash(metrics, entry->key))
			target_remove(metrics, target);
	}
	if (state_cache_is_summary(cache))
		return; /* This agent scales nothing. */
	for (size_t i = 0; state_cache_next_target(cache, &i, &key, &row);)
		if (has_polled_sources(metrics, key, row) && !map_has(&metrics->targets, key))
			target_add(metrics, key, row);
	metrics->synced = true;
}

void
polled_metrics_refresh(struct polled_metrics *metrics)
{
	metrics->synced = false;
}

/* Runs just after the start of each second. */
static void
on_timer(void *data)
{
	enum { MARGIN_MS = 50 };
	struct polled_metrics *metrics = data;
	int64_t now_ns = clock_mono_ns();
	struct map_entry *entry;

	/* A Kubernetes workload can appear or vanish without a change of the state. */
	if (!metrics->synced || metrics->kubernetes != NULL)
		targets_sync(metrics);
	for (size_t i = 0; (entry = map_next(&metrics->targets, &i)) != NULL;) {
		struct polled_target *target = entry->data;

		if (target->has_workload)
			poll_enqueue_if_due(&target->namespace->poll, target->namespace, now_ns);
		else if (target->has_cpu_goal)
			plugin_counters_poll(target);
		if (target->ingress != NULL)
			ingress_target_count_calls(target->ingress);
		for (size_t k = 0; k < target->n_sources; k++) {
			pod_scraper_count_calls(target->sources[k].scraper);
			if (target->sources[k].poll.from != METRIC_FROM_RESOURCE)
				poll_enqueue_if_due(&target->sources[k].poll, target->namespace,
				    now_ns);
		}
	}
	for (unsigned from = 0; from < METRIC_FROM__COUNT; from++)
		poll_queue_run(metrics, from);
	if (metrics->ingress != NULL)
		ingress_scraper_poll(metrics->ingress);
	uv_update_time(metrics->runtime->loop);
	net_timer_start(metrics->timer,
	    (uint64_t)(1000 + MARGIN_MS - clock_wall_ns() / NS_PER_MS % 1000), 0);
}

/* Scrapes a target's running jobs ahead of their schedule, because a scale-in waits for them. */
static void
scrape_jobs_now(void *owner, struct str key)
{
	struct polled_metrics *metrics = owner;
	struct polled_target *target = map_get(&metrics->targets, key);

	for (size_t i = 0; target != NULL && i < target->n_sources; i++)
		if (target->sources[i].counts_jobs)
			poll_enqueue_if_due(&target->sources[i].poll, target->namespace, INT64_MAX);
	poll_queue_run(metrics, METRIC_FROM_SCRAPE);
}

struct polled_metrics *
polled_metrics_new(const struct agent_runtime *runtime, struct agent_state *state,
    struct agent_kubernetes *kubernetes, struct plugins *plugins)
{
	struct polled_metrics *metrics = mem_alloc(sizeof(*metrics));

	*metrics = (struct polled_metrics){ runtime, state, kubernetes, plugins,
		.plugin_batcher = plugin_batcher_new(runtime, "metrics", "queries",
		    plugin_poll_on_result),
		.cpu_batcher = plugin_batcher_new(runtime, "cpu", "resources",
		    plugin_poll_on_result),
		.counters_batcher = plugin_batcher_new(runtime, "cpu_counters", "resources",
		    plugin_counters_on_result),
		.cpu_arena = arena_new(),
		.http = kubernetes == NULL ? NULL : http_client_new(runtime->loop),
		.timer = net_timer_new(runtime->loop, on_timer, metrics) };
	TAILQ_INIT(&metrics->unsent);
	for (unsigned from = 0; from < METRIC_FROM__COUNT; from++) {
		metrics->queues[from].kind = kinds[from];
		fair_queue_init(&metrics->queues[from].turns);
	}
	if (kubernetes != NULL) {
		metrics->ingress = ingress_scraper_new(metrics);
		workloads_set_scraper(agent_kubernetes_workloads(kubernetes),
		    (struct workloads_scraper){ scrape_jobs_now, metrics });
	}
	net_timer_start(metrics->timer, 0, 0);
	return metrics;
}

void
polled_metrics_free(struct polled_metrics *metrics)
{
	struct map_entry *entry;

	if (metrics == NULL)
		return;
	for (size_t i = 0; (entry = map_next(&metrics->targets, &i)) != NULL;)
		target_remove(metrics, entry->data);
	ingress_scraper_free(metrics->ingress);
	plugin_batcher_free(metrics->plugin_batcher);
	plugin_batcher_free(metrics->cpu_batcher);
	plugin_batcher_free(metrics->counters_batcher);
	map_fini(&metrics->targets);
	map_fini(&metrics->namespaces);
	for (unsigned from = 0; from < METRIC_FROM__COUNT; from++)
		fair_queue_fini(&metrics->queues[from].turns);
	arena_free(metrics->cpu_arena);
	http_client_free(metrics->http);
	net_timer_free(metrics->timer);
	mem_free(metrics);
}

/* Results */

static struct value
sample_encode(const struct source *source, struct arena *arena)
{
	enum metric_from from = source->is_plugin_cpu ? METRIC_FROM_RESOURCE : source->poll.from;

#define AMOUNT(name, ...) \
	{ #name, source->sample.name == 0 ? VALUE_UNDEF : wire_u64(arena, source->sample.name) },
	return OBJECT(arena, SAMPLE_AMOUNTS(AMOUNT){ "source", value_int(from) },
	    { "age_s",
		value_int((int64_t)source->sample.age_s +
		    (clock_mono_ns() - source->read_ns) / NS_PER_S) },
	    { "delay_s", wire_u64(arena, source->sample.delay_s) },
	    { "error", wire_text_c(source->error) });
#undef AMOUNT
}

struct value
polled_metrics_collect(struct polled_metrics *metrics, struct arena *arena)
{
	VEC(struct value_pair) pairs = { 0 };
	struct polled_target *target;
	struct buf bytes = { 0 };

	while (bytes.len < REPORT_BYTES && (target = TAILQ_FIRST(&metrics->unsent)) != NULL) {
		struct value_pair pair = { value_string_c(target->key),
			value_object_from(NULL, 0) };

		TAILQ_REMOVE(&metrics->unsent, target, unsent_link);
		target->unsent = false;
		for (size_t i = 0; i < target->n_sources; i++) {
			const struct source *source = &target->sources[i];
			bool wanted = !source->only_counts_calls || source->error != NULL ||
			    source->sample.missing != 0;

			if (source->read_ns != 0 && wanted)
				pair.val = value_object_with(arena, pair.val,
				    value_string_c(source->name), sample_encode(source, arena));
		}
		if (ingress_target_error(target->ingress) != NULL)
			pair.val = value_object_with(arena, pair.val,
			    value_string_c(SAMPLE_INGRESS),
			    OBJECT(arena,
				{ "error",
				    value_string_c(ingress_target_error(target->ingress)) }));
		avec_push(arena, &pairs, pair);
		value_to_msgpack(pair.key, &bytes);
		value_to_msgpack(pair.val, &bytes);
	}
	buf_fini(&bytes);
	return pairs.n == 0 ? VALUE_UNDEF : value_object_from(pairs.items, pairs.n);
}
