/* Follows the agent's targets, and schedules the polls of their sources in one queue
 * per kind. Namespaces take turns, and none gets all slots of a kind that others use too.
 *
 * Polls fall on the same wall-clock grid as the controllers' ticks, which are evaluated
 * two seconds late. A tick therefore sees a sample that was read just before it. */
#include <limits.h>

#include "agent/polled_metrics/ingress_scraper.h"
#include "agent/polled_metrics/ingress_target.h"
#include "agent/polled_metrics/internal.h"
#include "api/row/scaling_spec.h"
#include "api/row/summary.h"
#include "base/fair_share.h"
#include "base/region_key.h"
#include "net/http/client.h"

enum {
	INTERVAL_S = 5,
	INTERVAL_MAX_S = 15, /* The HPA's sync period. */
	REPORT_BYTES = 256 << 10,
};

static const struct {
	void (*start)(struct poll *poll);
	unsigned concurrency;
	size_t cost_per_s; /* Polling slows down to stay below this rate. */
} kinds[METRIC_FROM__COUNT] = {
#define SOURCE(id, reader, shape, label, ...) { __VA_ARGS__ },
#include "api/row/metric_sources.def"
};

/* Polls */

static void
queue_run(struct polled_metrics *metrics, enum metric_from from)
{
	struct poll_queue *queue = &metrics->queues[from];
	size_t share = fair_share(kinds[from].concurrency, 0, MAX(queue->n_namespaces, (size_t)1));
	struct fair_item *turn;

	if (queue->starting)
		return;
	queue->starting = true;
	while (queue->running < kinds[from].concurrency &&
	    (turn = fair_queue_start(&queue->turns, share)) != NULL) {
		struct poll *poll = CONTAINER_OF(turn, struct poll, turn);

		queue->running++;
		poll->started_ns = clock_mono_ns();
		poll->arena = arena_new();
		kinds[from].start(poll);
	}
	queue->starting = false;
}

static void
poll_enqueue_if_due(struct poll *poll, const struct polled_namespace *namespace, int64_t now_ns)
{
	if (now_ns >= poll->due_ns)
		fair_queue_push(&poll->metrics->queues[poll->from].turns,
		    str_from_c(namespace->name), &poll->turn);
}

static void
poll_reset(struct poll *poll)
{
	struct poll_queue *queue = &poll->metrics->queues[poll->from];

	queue->running -= poll->turn.running;
	fair_queue_remove(&queue->turns, &poll->turn);
	queue->cost -= poll->cost;
	k8s_call_cancel(poll->call);
	map_fini(&poll->readings);
	arena_free(poll->arena);
	*poll = (struct poll){ poll->metrics, poll->from };
}

static int64_t
interval_ns(const struct polled_metrics *metrics, enum metric_from from)
{
	uint64_t step_s = MIN(MAX(metrics->runtime->config->observe_ms / 1000, 1), INTERVAL_S);
	uint64_t steps = 1 + metrics->queues[from].cost / (kinds[from].cost_per_s * step_s);

	return (int64_t)MIN(steps * step_s, INTERVAL_MAX_S) * NS_PER_S;
}

void
poll_finish(struct poll *poll, enum err e, size_t cost)
{
	int64_t now_ns = clock_mono_ns(), period_ns = poll->min_interval_ns;
	/* A source that fails slowly must leave its slot to the others most of the time. */
	int64_t pause_ns = e == OK ?
	    0 :
	    3 * MIN(now_ns - poll->started_ns, POLL_TIMEOUT_MS * NS_PER_MS);

	poll->call = NULL;
	poll_reset(poll);
	poll->cost = cost;
	poll->metrics->queues[poll->from].cost += cost;
	period_ns = e == ERR_BUSY ? NS_PER_S :
				    MAX(period_ns, interval_ns(poll->metrics, poll->from));
	poll->due_ns = now_ns + pause_ns + period_ns - (clock_wall_ns() + pause_ns) % period_ns;
	queue_run(poll->metrics, poll->from);
}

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

char *
sample_error_new(const char *text)
{
	char *error = mem_memdup0(text, strnlen(text, SAMPLE_ERROR_MAX));

	utf8_sanitize(error);
	return error;
}

void
polled_target_mark_unsent(struct polled_target *target)
{
	if (!target->unsent)
		TAILQ_INSERT_TAIL(&target->namespace->poll.metrics->unsent, target, unsent_link);
	target->unsent = true;
}

void
source_set(struct source *source, enum err e, const struct wire_sample *sample,
    const struct diag *diag)
{
	if (e == ERR_BUSY)
		return;
	mem_free(source->error);
	source->error = e == OK ? NULL : sample_error_new(diag->text);
	source->sample = e == OK ? *sample : (struct wire_sample){ 0 };
	/* A slow source does not excuse the time after this read. */
	source->sample.delay_s = MIN(source->sample.delay_s, source->sample.age_s);
	source->read_ns = clock_mono_ns();
	polled_target_mark_unsent(source->target);
}

/* Targets */

/* Returns the Kubernetes workload of a target, or NULL unless it is observed. */
static const struct workload *
workload_get(const struct polled_metrics *metrics, struct str key)
{
	const struct workload *workload = metrics->kubernetes == NULL ?
	    NULL :
	    workloads_get(agent_kubernetes_workloads(metrics->kubernetes), key);

	return workload != NULL && workload->observed ? workload : NULL;
}

enum err
polled_target_pods(const struct polled_target *target, struct arena *arena, struct pod_list *ret,
    struct diag *diag)
{
	const struct polled_metrics *metrics = target->namespace->poll.metrics;
	const struct workload *workload = workload_get(metrics, str_from_c(target->key));

	if (workload == NULL)
		return err_set(diag, ERR_NOTFOUND, "the workload cannot be read");
	return pod_cache_select(agent_kubernetes_pods(metrics->kubernetes), arena,
	    workload->namespace, workload->selector, ret, diag);
}

static const struct row_target *
get_row(const struct polled_target *target)
{
	return state_cache_target(agent_state_cache(target->namespace->poll.metrics->state),
	    str_from_c(target->key));
}

const struct row_target_spec *
polled_target_spec(const struct polled_target *target)
{
	return &get_row(target)->spec;
}

double
polled_target_slo_ms(const struct polled_target *target)
{
	double slo_ms, budget;

	return scaling_spec_slo(polled_target_spec(target), &slo_ms, &budget) ? slo_ms : 0;
}

bool
polled_target_report(const struct polled_target *target, const char *endpoint,
    const struct metric_update *update)
{
	const struct agent_state *state = target->namespace->poll.metrics->state;
	struct buckets *buckets = agent_state_buckets(state);
	int64_t now_s = clock_wall_ns() / NS_PER_S;
	struct buf text = { 0 };
	struct str key;
	bool fits;

	/* The lease may have moved. Queued buckets would later be added to the new holder's. */
	if (get_row(target)->lease.known && !connectivity_owns_id(agent_state_connectivity(state)))
		return true;
	buf_printf(&text, "%s\n%s", target->key, endpoint);
	key = buf_str(&text);
	if (update->counts_calls)
		buckets_mark_counted(buckets, key, true, now_s);
	if (update->lost_s != 0)
		buckets_mark_lost(buckets, key, update->lost_s, now_s);
	if (update->overflow_index != 0)
		buckets_mark_overflow(buckets, key, update->overflow_index, now_s);
	fits = buckets_add_sums(buckets, key, &update->sums, update->latency, update->n_latency,
	    now_s);
	buckets_add_arrivals(buckets, key, &update->arrivals, now_s);
	if (update->counts_calls)
		buckets_set_source(buckets, key, MEASURE_CALLS, METRIC_SOURCE_SCRAPE);
	if (update->n_latency != 0)
		buckets_set_source(buckets, key, MEASURE_LATENCY, METRIC_SOURCE_SCRAPE);
	buf_fini(&text);
	return fits;
}

size_t
polled_target_ordered(const struct polled_target *target)
{
	const struct polled_metrics *metrics = target->namespace->poll.metrics;
	struct str key = str_from_c(target->key);
	const struct workload *workload = workload_get(metrics, key);
	const struct row_target *row = get_row(target);

	if (workload != NULL)
		return (size_t)workload->requested;
	return row->spec.mode == ROW_OBSERVE ? 0 : (size_t)row->desired;
}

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
	struct metric_entry entry;

	target->key = text_copy(key);
	target->has_workload = workload_get(metrics, key) != NULL;
	target->spec_hash = sources_hash(metrics, key);
	target->namespace = namespace_get(metrics, region_key_namespace(key));
	LIST_INSERT_HEAD(&target->namespace->targets, target, link);
	map_put(&metrics->targets, str_from_c(target->key), target);
	for (uint32_t i = 0; i < list.len; i++) {
		metric_entry_read(list.items[i], &entry);
		target->has_cpu_goal |= metric_entry_is_cpu_goal(&entry);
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
	return workload_get(metrics, key) != NULL;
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
		    target->has_workload != (workload_get(metrics, entry->key) != NULL) ||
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
		queue_run(metrics, from);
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
	queue_run(metrics, METRIC_FROM_SCRAPE);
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
	for (unsigned from = 0; from < METRIC_FROM__COUNT; from++)
		fair_queue_init(&metrics->queues[from].turns);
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
