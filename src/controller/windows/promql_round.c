/* Collects the queries of a round from the targets' specs, and deduplicates them. */
#include "controller/windows/promql_round.h"

#include <math.h>

#include "api/row/request_histogram.h"
#include "base/fair_share.h"
#include "base/region_key.h"
#include "base/resource_limits.h"

/* Returns the region's queue for `server`. The scan visits the regions in turn. */
static struct region_queue *
get_or_add_queue(struct round *round, struct str region, const struct prometheus_server *server)
{
	struct region_queue *queue;

	for (size_t i = round->queues.n; i-- > 0 && str_eq(round->queues.items[i]->region, region);)
		if (round->queues.items[i]->server == server)
			return round->queues.items[i];
	queue = arena_zalloc(round->arena, sizeof(*queue));
	queue->region = region;
	queue->server = server;
	fair_queue_init(&queue->turns);
	queue->url = arena_strndup(round->arena, server->url.p, server->url.len);
	IGNORE_RESULT(http_service_read(server->description, PROMETHEUS_SERVICE_FLAGS, round->arena,
	    &queue->access, &queue->failure));
	avec_push(round->arena, &round->queues, queue);
	return queue;
}

/* Makes the scan's current namespace that of the queue. */
static void
enter_namespace(struct round *round, struct region_queue *queue)
{
	if (queue->group != NULL && queue->group->namespace == vec_last(&round->namespaces))
		return;
	queue->group = arena_zalloc(round->arena, sizeof(*queue->group));
	queue->group->namespace = vec_last(&round->namespaces);
	map_fini(&queue->by_text);
}

void
round_enqueue(struct query *query)
{
	fair_queue_push(&query->queue->turns, query->group->namespace->scope, &query->turn);
	query->queue->n_unsent++;
}

/* Adds a copy of `fields`. Returns NULL if the namespace has filled its share of the queue. */
static struct query *
query_add(struct round *round, const struct query *fields)
{
	struct region_queue *queue = fields->queue;
	struct query_group *group = fields->group;
	struct query *query;

	if (group->n_queries >= fair_share(LIMIT_REGION_QUERIES,
				    queue->queries.n - group->n_queries, FAIR_ANY_NUMBER)) {
		queue->limited = group;
		return NULL;
	}
	query = arena_zalloc(round->arena, sizeof(*query));
	*query = (struct query){ .round = round,
		.text = fields->text,
		.at_ns = round->tick_ns,
		.probe = fields->probe,
		.is_probe = fields->is_probe,
		.has_range = fields->has_range,
		.queue = queue,
		.group = group,
		.times = { NAN, NAN, NAN },
		.outcome = PROMQL_FAILED,
		.error = "not sent in time: there are too many or too slow queries" };
	avec_push(round->arena, &queue->queries, query);
	if (query->has_range)
		avec_push(round->arena, &query->probe->dependents, query);
	else
		round_enqueue(query);
	group->n_queries++;
	group->n_open++;
	group->namespace->n_open++;
	return query;
}

/* Like query_add() for the scan's current namespace, but reuses a query with the same text. */
static struct query *
query_share(struct round *round, struct query fields)
{
	struct query *query = map_get(&fields.queue->by_text, fields.text);

	if (query != NULL && query->probe == fields.probe)
		return query;
	fields.group = fields.queue->group;
	query = query_add(round, &fields);
	if (query != NULL)
		IGNORE_RESULT(map_put(&fields.queue->by_text, fields.text, query));
	return query;
}

/* Adds a query, and the time probe for the selectors in `timed`. */
static struct query *
query_add_with_probe(struct round *round, struct region_queue *queue, struct str text,
    struct str timed, bool includes_ended)
{
	struct promql_selectors selectors;
	struct query *probe = NULL;
	const char *probe_text;

	promql_selectors_find(round->arena, timed, false, &selectors);
	probe_text = promql_sample_time_query(round->arena, &selectors, includes_ended);
	if (probe_text != NULL) {
		probe = query_share(round,
		    (struct query){
			.queue = queue, .text = str_from_c(probe_text), .is_probe = true });
		if (probe == NULL)
			return NULL;
	}
	return query_share(round,
	    (struct query){ .queue = queue,
		.text = text,
		.probe = probe,
		.has_range = probe != NULL && selectors.has_range });
}

/* The queries of a histogram must describe one moment, so they share the probe of its rate.
 *
 * Ended series count as old ones only for a query of the user's own, unless their end is expected:
 * the target is at zero, or `if_empty` says what it means. A histogram's rate is empty at once. */
static void
binding_add(struct round *round, struct str key, struct str name, struct str text,
    struct metric_entry entry, struct str histogram_rate, bool is_at_zero)
{
	struct binding binding = { key, name, value_copy(round->arena, entry.if_empty), NULL,
		"not sent: the namespace has too many queries for the server" };
	const struct prometheus_server *server;
	struct region_queue *queue;
	struct diag diag = { 0 };
	bool is_own = entry.query.len != 0;

	if (prometheus_servers_find(round->servers, entry.server, key, &server, &diag) != OK) {
		binding.error = arena_strdup(round->arena, diag.text);
	} else {
		queue = get_or_add_queue(round, region_key_region(key), server);
		enter_namespace(round, queue);
		binding.query = query_add_with_probe(round, queue, text,
		    is_own ? text : histogram_rate,
		    is_own && !is_at_zero && !value_defined(entry.if_empty));
	}
	avec_push(round->arena, &round->bindings, binding);
}

static void
add_lookback_queries(struct round *round)
{
	for (size_t i = 0; i < round->bindings.n; i++) {
		struct query *query = round->bindings.items[i].query;

		if (!binding_is_rate(&round->bindings.items[i]) || query->before != NULL)
			continue;
		query->before = query_add(round, query);
		if (query->before != NULL)
			query->before->at_ns -= BEFORE_S * NS_PER_S;
	}
}

/* The scan visits the namespaces in turn. */
static void
namespace_add(struct round *round, struct str scope)
{
	struct round_namespace *namespace;

	if (round->namespaces.n != 0 && str_eq(vec_last(&round->namespaces)->scope, scope))
		return;
	namespace = arena_zalloc(round->arena, sizeof(*namespace));
	namespace->scope = value_str(value_copy(round->arena, value_string(scope)));
	avec_push(round->arena, &round->namespaces, namespace);
}

static bool
counts_running_jobs(const struct row_target_spec *spec)
{
	struct metric_entry entry = { 0 };

	for (uint32_t i = 0;
	     spec->metrics.tag == VALUE_ARRAY && i < spec->metrics.len && !entry.running; i++)
		metric_entry_read(spec->metrics.items[i], &entry);
	return entry.running;
}

static void
add_target_queries(void *data, struct value row, struct arena *arena)
{
	struct round *round = data;
	struct row_target target;
	struct request_histogram h;
	struct value all;
	struct str key, histogram_rate = STR("");

	row_target_read(row, &target);
	namespace_add(round, region_key_scope(target.key));
	all = scaling_spec_queries(arena, &target.spec);
	if (!value_defined(all))
		return;
	key = value_str(value_copy(round->arena, value_string(target.key)));
	if (request_histogram_parse(target.spec.histogram, &h, NULL) == OK) {
		bool sums_replicas = !request_histogram_is_proxy(h.name) &&
		    scaling_spec_entry(&target.spec, STR(TICK_QUERY_RATE)).from ==
			METRIC_FROM_AGENTS;

		histogram_rate = str_from_c(request_histogram_rate(arena, &h, "_count"));
		if (sums_replicas && !round->is_idle_poll)
			all = value_object_with(arena, all, value_string_c(TICK_QUERY_COVERED),
			    value_string_c(request_histogram_covered(arena, &h)));
	}
	all = value_copy(round->arena, all);
	if (!round->is_idle_poll && target.spec.mode != ROW_OBSERVE &&
	    counts_running_jobs(&target.spec))
		avec_push(round->arena, &round->workers, key);
	for (uint32_t i = 0; i < all.len; i++)
		binding_add(round, key, value_str(all.pairs[i].key), value_str(all.pairs[i].val),
		    scaling_spec_entry(&target.spec, value_str(all.pairs[i].key)), histogram_rate,
		    target.desired == 0);
}

static void
add_idle_queries(struct round *round, struct state_view *view)
{
	struct arena *arena = arena_new();
	struct row_target target;
	struct value row;

	for (size_t i = 0; i < round->workers.n; i++) {
		arena_reset(arena);
		if (state_get(view, STATE_TABLE_TARGET, round->workers.items[i], arena, &row,
			NULL) != OK)
			continue;
		row_target_read(row, &target);
		if (pipeline_can_wake(&target))
			add_target_queries(round, row, arena);
	}
	arena_free(arena);
}

void
round_collect(struct round *round, struct state_view *view)
{
	struct diag diag = { 0 };

	if (round->is_idle_poll)
		add_idle_queries(round, view);
	else
		IGNORE_RESULT(table_scan(view, STATE_TABLE_TARGET, add_target_queries, round,
		    &diag));
	add_lookback_queries(round);
}

void
round_collect_target(struct round *round, struct value row)
{
	add_target_queries(round, row, round->arena);
	add_lookback_queries(round);
}
