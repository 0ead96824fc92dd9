/* Runs the PromQL queries of all targets before a scaling tick, as instant
 * queries at the tick's nominal time.
 *
 * One round runs at a time. Circuit ticks do not wait for it, and a namespace's targets
 * wait only for their own queries, at most ROUND_MS; a query that is unanswered by then has no
 * result. A new leader that catches up on a tick queries the same time and gets
 * the same results. Identical queries are deduplicated. The request rate is
 * also queried for BEFORE_S earlier, so the cooldown guard needs no stored
 * state.
 *
 * Each region has one queue per server, and a free slot goes to the queue with the fewest
 * queries in flight (max-min fairness), and within it to such a namespace. Namespaces share
 * no queries, because a shared one could wait behind those of a slow namespace. Credentials
 * are read once per round. */
#include "controller/windows/promql_queries.h"

#include <stdio.h>

#include "base/fair_queue.h"
#include "base/fair_share.h"
#include "base/redact.h"
#include "base/region_key.h"
#include "base/resource_limits.h"
#include "controller/replica/eval_inputs.h"
#include "controller/runtime/region_limits.h"
#include "metrics/promql/diagnosis.h"
#include "metrics/promql/promql.h"

enum {
	ROUND_MS = 3000,
	QUERY_TIMEOUT_MS = 2500, /* timeout of one query */
	RESPONSE_BYTES_MAX = 256 << 10, /* of one response */
	BEFORE_S = 60, /* lookback for a drop in traffic */
	DIAGNOSIS_MS = 2000, /* into a trial, after which it sends no further query */
	TRIALS_MAX = 4, /* rounds of prometheus_try() at a time */
	IDLE_POLL_MS = 2000, /* leaves 3 s to start a worker within 5 s of its first job */
	IDLE_PAUSE_FACTOR = 4, /* times a poll's duration, so polls take at most 20% of the time */
};

struct round_namespace { /* one that has targets */
	struct str scope; /* REGION/NAMESPACE */
	size_t n_open; /* unanswered queries, for all servers */
};

struct query_group { /* the queries of one namespace in a region_queue */
	struct round_namespace *namespace;
	size_t n_queries, n_open;
};

struct region_queue {
	struct str region;
	const struct prometheus_server *server;
	const char *url;
	struct prometheus_credentials credentials;
	struct diag failure; /* of reading the credentials */
	VEC(struct query *) queries; /* lookback queries come last */
	struct fair_queue turns; /* unanswered queries, with a lane per namespace */
	struct query_group *group; /* the namespace that the scan is in */
	struct map by_text; /* PromQL text -> struct query of `group` */
	const struct query_group *limited; /* one that exceeds its share of LIMIT_REGION_QUERIES */
	size_t n_sent, n_waiting;
};

struct query {
	struct round *round;
	struct region_queue *queue;
	struct query_group *group;
	struct fair_item turn;
	struct str text;
	int64_t at_ns;
	struct query *before; /* the query BEFORE_S earlier, or NULL */
	const char *error; /* why it has no result; NULL if it succeeded */
	enum promql_result outcome;
	double number;
	struct http_call *call; /* NULL unless in flight */
	struct promql_diagnosis *diagnosis; /* of an empty result in a trial, or NULL */
};

struct binding { /* binds a query to one metric of one target */
	struct str key, name;
	struct value if_empty;
	struct query *query;
	const char *error; /* why `query` is NULL */
};

struct round {
	struct prometheus *prometheus;
	int64_t tick_ns;
	struct arena *arena;
	const struct prometheus_servers *servers; /* a copy, because of reloads */
	VEC(struct region_queue *) queues;
	VEC(struct binding) bindings; /* sorted by target key */
	VEC(struct round_namespace *) namespaces;
	VEC(struct str) workers; /* keys of the targets that count running jobs */
	bool is_idle_poll; /* it queries only those of `workers` that are at zero */
	size_t n_released; /* complete namespaces at the last prometheus_release() */
	size_t n_waiting;
	struct net_timer *deadline; /* NULL unless queries are running */
	int64_t deadline_ns; /* monotonic */
	bool done;
	prometheus_tried_fn *on_tried; /* NULL in the round of a tick */
	void *arg;
	struct state_key scope; /* of the target of a trial */
	LIST_ENTRY(round) link; /* among the trials */
};

struct prometheus {
	const struct runtime *rt;
	struct replica *replica;
	struct round *round; /* NULL before the first round */
	LIST_HEAD(, round) trials;
	struct round *previous; /* supplies the latest results while `round` runs */
	bool warned; /* the previous round logged a warning */
	struct round *idle_poll; /* NULL unless it runs, or has results to take */
	int64_t idle_poll_ns; /* earliest start of the next one; monotonic */
	int64_t idle_started_ns; /* of the last one; monotonic */
};

/* Collecting the queries, on a worker */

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
	IGNORE_RESULT(prometheus_credentials_read(server, round->arena, &queue->credentials,
	    &queue->failure));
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

/* Adds a query. Returns NULL if the namespace has filled its share of the queue. */
static struct query *
query_add(struct round *round, struct region_queue *queue, struct query_group *group,
    struct str text, int64_t at_ns)
{
	struct query *query;

	if (group->n_queries >= fair_share(LIMIT_REGION_QUERIES,
				    queue->queries.n - group->n_queries, FAIR_ANY_NUMBER)) {
		queue->limited = group;
		return NULL;
	}
	query = arena_zalloc(round->arena, sizeof(*query));
	*query = (struct query){ .round = round,
		.text = text,
		.at_ns = at_ns,
		.queue = queue,
		.group = group,
		.outcome = PROMQL_FAILED,
		.error = "not sent in time: there are too many or too slow queries" };
	avec_push(round->arena, &queue->queries, query);
	fair_queue_push(&queue->turns, group->namespace->scope, &query->turn);
	group->n_queries++;
	group->n_open++;
	group->namespace->n_open++;
	return query;
}

static void
binding_add(struct round *round, struct str key, struct str name, struct str text,
    struct metric_entry entry)
{
	struct binding binding = { key, name, value_copy(round->arena, entry.if_empty), NULL,
		"not sent: the namespace has too many queries for the server" };
	const struct prometheus_server *server;
	struct region_queue *queue;
	struct diag diag = { 0 };

	if (prometheus_servers_find(round->servers, entry.server, key, &server, &diag) != OK) {
		binding.error = arena_strdup(round->arena, diag.text);
	} else {
		queue = get_or_add_queue(round, region_key_region(key), server);
		enter_namespace(round, queue);
		binding.query = map_get(&queue->by_text, text);
		if (binding.query == NULL &&
		    (binding.query = query_add(round, queue, queue->group, text, round->tick_ns)) !=
			NULL)
			IGNORE_RESULT(map_put(&queue->by_text, text, binding.query));
	}
	avec_push(round->arena, &round->bindings, binding);
}

static bool
is_rate(const struct binding *binding)
{
	return binding->query != NULL && str_eq_c(binding->name, TICK_QUERY_RATE);
}

static void
add_lookback_queries(struct round *round)
{
	for (size_t i = 0; i < round->bindings.n; i++) {
		struct query *query = round->bindings.items[i].query;

		if (is_rate(&round->bindings.items[i]) && query->before == NULL)
			query->before = query_add(round, query->queue, query->group, query->text,
			    query->at_ns - BEFORE_S * NS_PER_S);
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
	struct value all;
	struct str key;

	row_target_read(row, &target);
	namespace_add(round, region_key_scope(target.key));
	all = scaling_spec_queries(arena, &target.spec);
	if (!value_defined(all))
		return;
	key = value_str(value_copy(round->arena, value_string(target.key)));
	all = value_copy(round->arena, all);
	if (!round->is_idle_poll && target.spec.mode != ROW_OBSERVE &&
	    counts_running_jobs(&target.spec))
		avec_push(round->arena, &round->workers, key);
	for (uint32_t i = 0; i < all.len; i++)
		binding_add(round, key, value_str(all.pairs[i].key), value_str(all.pairs[i].val),
		    scaling_spec_entry(&target.spec, value_str(all.pairs[i].key)));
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

static void
round_list(void *data)
{
	struct round *round = data;
	struct state_view *view;
	struct diag diag = { 0 };

	if (replica_open_view(round->prometheus->replica, &view, &diag) == OK) {
		if (round->is_idle_poll)
			add_idle_queries(round, view);
		else
			IGNORE_RESULT(table_scan(view, STATE_TABLE_TARGET, add_target_queries,
			    round, &diag));
		state_view_close(view);
	}
	add_lookback_queries(round);
}

/* Sending the queries, on the event loop */

/* Returns the namespace that has filled the queue, or else that has kept queries from being
 * sent. A namespace whose queries were skipped may have been left little by that one. */
static struct str
heaviest_namespace(const struct region_queue *queue)
{
	const struct query_group *heaviest = queue->group;

	for (size_t i = 0; i < queue->queries.n; i++) {
		const struct query_group *group = queue->queries.items[i]->group;

		if (queue->limited != NULL ? group->n_queries > heaviest->n_queries :
					     group->n_open > heaviest->n_open)
			heaviest = group;
	}
	return heaviest->namespace->scope;
}

/* Cancels the unanswered queries. Returns true if any query failed or was skipped. */
static bool
queue_end(struct prometheus *prometheus, const struct region_queue *queue)
{
	const char *error = queue->failure.text;
	size_t n_failed = 0;

	for (size_t i = 0; i < queue->queries.n; i++) {
		struct query *query = queue->queries.items[i];

		if (query->call != NULL)
			http_call_cancel(query->call);
		query->call = NULL;
		if (query->outcome == PROMQL_FAILED && error[0] == '\0')
			error = query->error;
		n_failed += query->outcome == PROMQL_FAILED;
		metric_add(prometheus->rt->metrics, METRIC_QUERIES,
		    promql_result_name(query->outcome), NULL, 1);
	}
	if (queue->limited != NULL || queue->n_sent < queue->queries.n)
		region_limit_record(prometheus->rt, heaviest_namespace(queue), LIMIT_ID_QUERIES);
	if (n_failed != 0 && !prometheus->warned)
		log_warn("Prometheus queries failed: failed=%zu total=%zu region=" STR_FMT
			 " server=" STR_FMT " error=%s",
		    n_failed, queue->queries.n, STR_ARG(queue->region),
		    STR_ARG(queue->server->name), error);
	if (queue->limited != NULL && !prometheus->warned)
		log_warn("too many Prometheus queries, skipping the rest: max=%zu region=" STR_FMT
			 " namespace=" STR_FMT,
		    queue->limited->n_queries, STR_ARG(queue->region),
		    STR_ARG(region_key_name(queue->limited->namespace->scope)));
	return n_failed != 0 || queue->limited != NULL;
}

static void trial_end(struct round *round);

static void
round_end(struct round *round)
{
	bool failed = false;

	if (round->on_tried != NULL) {
		trial_end(round);
		return;
	}
	round->done = true;
	if (round->is_idle_poll) {
		struct prometheus *prometheus = round->prometheus;
		int64_t now_ns = clock_mono_ns();

		prometheus->idle_poll_ns = MAX(prometheus->idle_poll_ns,
		    now_ns + IDLE_PAUSE_FACTOR * (now_ns - prometheus->idle_started_ns));
		return; /* The ticks report failures. */
	}
	net_timer_free(round->deadline);
	round->deadline = NULL;
	for (size_t i = 0; i < round->queues.n; i++)
		failed |= queue_end(round->prometheus, round->queues.items[i]);
	round->prometheus->warned = failed;
}

static void
on_round_timeout(void *data)
{
	round_end(data);
}

static void round_send(struct round *round);
static bool send_text(struct query *query, struct str text);

static void
read_result(struct query *query, const struct http_reply *reply)
{
	char error[PROMQL_REASON_MAX] = "";

	if (reply->e != OK)
		snprintf(error, sizeof(error), "%s", reply->text);
	else if (reply->status == 401 || reply->status == 403) /* The body may quote them. */
		snprintf(error, sizeof(error), "the server refused the credentials: HTTP status %u",
		    reply->status);
	else
		query->outcome = promql_read(reply->status, reply->body, &query->number, error);
	IGNORE_RESULT(redact_urls(error));
	utf8_sanitize(error);
	query->error = error[0] == '\0' ? NULL : arena_strdup(query->round->arena, error);
	if (query->error != NULL)
		log_debug("Prometheus query failed: query=" STR_FMT " error=%s",
		    STR_ARG(query->text), error);
	if (query->round->on_tried != NULL && query->outcome == PROMQL_NOTHING &&
	    query->at_ns == query->round->tick_ns)
		query->diagnosis = promql_diagnosis_new(query->round->arena, query->text);
}

/* A diagnosis gets several responses for one query. */
static void
query_close(struct query *query)
{
	if (query->turn.lane == NULL)
		return;
	fair_queue_remove(&query->queue->turns, &query->turn);
	query->group->n_open--;
	query->group->namespace->n_open--;
}

static void
on_response(void *owner, const struct http_reply *reply)
{
	struct query *query = owner;
	struct round *round = query->round;
	const char *next;

	query->call = NULL;
	round->n_waiting--;
	query->queue->n_waiting--;
	query_close(query);
	if (query->diagnosis == NULL)
		read_result(query, reply);
	else
		promql_diagnosis_read(query->diagnosis, reply->e == OK ? reply->body : STR(""));
	if (query->diagnosis != NULL && !round->prometheus->rt->stopping &&
	    clock_wall_ns() - round->tick_ns < DIAGNOSIS_MS * NS_PER_MS &&
	    (next = promql_diagnosis_query(query->diagnosis)) != NULL)
		IGNORE_RESULT(send_text(query, str_from_c(next)));
	round_send(round);
}

/* Returns the queue that may send a query now, or NULL. */
static struct region_queue *
next_queue(const struct round *round)
{
	struct region_queue *best = NULL;

	for (size_t i = 0; i < round->queues.n; i++) {
		struct region_queue *queue = round->queues.items[i];

		if (queue->n_sent < queue->queries.n &&
		    (round->n_waiting < LIMIT_CONCURRENT_QUERIES || queue->n_waiting == 0) &&
		    (best == NULL || queue->n_waiting < best->n_waiting))
			best = queue;
	}
	return best;
}

/* Returns true if the request has started. */
static bool
send_text(struct query *query, struct str text)
{
	struct region_queue *queue = query->queue;
	struct http_call_options request = { .reply_max = RESPONSE_BYTES_MAX,
		.timeout_ms = QUERY_TIMEOUT_MS,
		.headers = queue->credentials.headers,
		.ca_file = queue->credentials.ca,
		.key = queue->credentials.key,
		.certificate = queue->credentials.certificate,
		.fn = on_response,
		.owner = query };
	struct buf url = { 0 };
	bool sent;

	promql_url(queue->url, text, query->at_ns, &url);
	request.url = buf_cstr(&url);
	/* Some proxies allow only GET, so only a long query is posted as a form. */
	if (url.len > HTTP_URL_MAX) {
		char *form = strrchr(url.data, '?');

		*form = '\0';
		request.body = str_from_c(form + 1);
	}
	sent = http_call(query->round->prometheus->rt->http, &request, &query->call, NULL) == OK;
	query->round->n_waiting += sent;
	queue->n_waiting += sent;
	buf_fini(&url);
	return sent;
}

static void
send_next(struct region_queue *queue)
{
	struct query *query = CONTAINER_OF(fair_queue_start(&queue->turns, SIZE_MAX), struct query,
	    turn);

	queue->n_sent++;
	if (queue->failure.code != OK)
		query->error = "the controller cannot read the server's credentials";
	else if (send_text(query, query->text))
		query->error = "no response in time";
	else
		query->error = "cannot start the request";
	if (query->call == NULL)
		query_close(query);
}

/* Returns true for a poll whose results would be too old to use. */
static bool
is_outdated(const struct round *round)
{
	return round->is_idle_poll &&
	    clock_mono_ns() - round->prometheus->idle_started_ns > ROUND_MS * NS_PER_MS;
}

static void
round_send(struct round *round)
{
	struct region_queue *queue;

	while (!round->prometheus->rt->stopping && !is_outdated(round) &&
	    (queue = next_queue(round)) != NULL)
		send_next(queue);
	if (round->n_waiting == 0 && !round->done)
		round_end(round);
}

/* With an interval below ROUND_MS, one slow query would put the ticks of all targets further
 * and further behind. A tick that is a whole round late therefore waits only half an interval. */
static uint64_t
round_timeout_ms(const struct round *round)
{
	int64_t late_ns = clock_wall_ns() - round->tick_ns - TICK_LATE_S * NS_PER_S;

	return late_ns < ROUND_MS * NS_PER_MS ?
	    ROUND_MS :
	    MIN(round->prometheus->rt->config->scale_ms / 2, (uint64_t)ROUND_MS);
}

static void
set_deadline(struct round *round, uint64_t ms)
{
	round->deadline_ns = clock_mono_ns() + (int64_t)ms * NS_PER_MS;
	net_timer_start(round->deadline, ms, 0);
}

static void
round_listed(void *data)
{
	struct round *round = data;

	if (round->prometheus->rt->stopping || round->queues.n == 0) {
		round->done = true;
		return;
	}
	if (!round->is_idle_poll) {
		round->deadline = net_timer_new(round->prometheus->rt->loop, on_round_timeout,
		    round);
		set_deadline(round, round_timeout_ms(round));
	}
	round_send(round);
}

static void
round_free(struct round *round)
{
	if (round == NULL)
		return;
	for (size_t i = 0; i < round->queues.n; i++) {
		struct region_queue *queue = round->queues.items[i];

		for (size_t k = 0; k < queue->queries.n; k++)
			fair_queue_remove(&queue->turns, &queue->queries.items[k]->turn);
		fair_queue_fini(&queue->turns);
		map_fini(&queue->by_text);
	}
	arena_free(round->arena);
	mem_free(round);
}

static struct round *
round_new(struct prometheus *prometheus, int64_t tick_ns)
{
	struct round *round = mem_zalloc(sizeof(*round));

	round->prometheus = prometheus;
	round->tick_ns = tick_ns;
	round->arena = arena_new();
	round->servers = prometheus_servers_copy(round->arena, &prometheus->rt->config->prometheus);
	return round;
}

static void
round_start(struct prometheus *prometheus, int64_t tick_ns)
{
	struct round *round = round_new(prometheus, tick_ns);

	round_free(prometheus->previous);
	prometheus->previous = prometheus->round;
	prometheus->round = round;
	if (net_pool_submit(prometheus->rt->pool, round_list, round_listed, round) != OK)
		round->done = true; /* the pool is full: the tick gets no results */
}

/* Results */

#define NO_SERVER "no Prometheus server is configured: set the controllers' prometheus-url"

bool
prometheus_poll(struct prometheus *prometheus, int64_t tick_ns)
{
	if (prometheus->rt->config->prometheus.n == 0)
		return true;
	if (prometheus->round != NULL && !prometheus->round->done)
		return false;
	if (prometheus->round != NULL && prometheus->round->tick_ns == tick_ns)
		return true;
	round_start(prometheus, tick_ns);
	return prometheus->round->done;
}

bool
prometheus_release(struct prometheus *prometheus, int64_t tick_ns)
{
	struct round *round = prometheus->round;
	uint64_t wait_ms = prometheus->rt->config->scale_ms / 2;
	size_t n = 0;

	if (round == NULL || round->deadline == NULL || round->tick_ns != tick_ns)
		return false;
	for (size_t i = 0; i < round->namespaces.n; i++)
		n += round->namespaces.items[i]->n_open == 0;
	if (n == round->n_released)
		return false;
	round->n_released = n;
	/* The remaining queries must not delay the next tick of the released namespaces. */
	if (round->deadline_ns - clock_mono_ns() > (int64_t)wait_ms * NS_PER_MS)
		set_deadline(round, wait_ms);
	return true;
}

struct value
prometheus_waiting(const struct prometheus *prometheus, struct arena *arena)
{
	const struct round *round = prometheus->round;
	VEC(struct value_pair) pairs = { 0 };

	if (round == NULL || round->deadline == NULL || prometheus->rt->config->prometheus.n == 0)
		return VALUE_UNDEF;
	for (size_t i = 0; i < round->namespaces.n; i++)
		if (round->namespaces.items[i]->n_open != 0)
			avec_push(arena, &pairs,
			    ((struct value_pair){ value_string(round->namespaces.items[i]->scope),
				value_bool(true) }));
	return value_copy(arena, value_object_from(pairs.items, pairs.n));
}

static struct value
result_value(const struct binding *binding, const struct query *query, struct arena *arena)
{
	const char *error = query == NULL ? binding->error : query->error;

	if (error != NULL)
		return value_string_c(error);
	if (query->outcome == PROMQL_NUMBER)
		return value_number_from_double(arena, query->number);
	if (value_defined(binding->if_empty))
		return binding->if_empty;
	if (query->diagnosis == NULL || query->diagnosis->finding == NULL)
		return VALUE_NIL;
	return OBJECT(arena, { "reason", value_string_c(query->diagnosis->finding) });
}

/* Returns {name: result} for the bindings [from, to) of one target. */
static struct value
target_results(const struct round *round, size_t from, size_t to, struct arena *arena)
{
	/* The request rate has a second, earlier value. */
	struct value_pair *pairs = arena_array(arena, 2 * (to - from), sizeof(*pairs));
	size_t n = 0;

	for (size_t i = from; i < to; i++) {
		const struct binding *binding = &round->bindings.items[i];

		pairs[n++] = (struct value_pair){ value_string(binding->name),
			result_value(binding, binding->query, arena) };
		if (is_rate(binding))
			pairs[n++] = (struct value_pair){ value_string_c(TICK_QUERY_RATE_BEFORE),
				result_value(binding, binding->query->before, arena) };
	}
	return value_object_from(pairs, n);
}

/* Returns the results of all targets, by key. */
static struct value
all_results(const struct round *round, struct arena *arena)
{
	struct value_pair *pairs;
	size_t from, to, n = 0;

	if (round->bindings.n == 0)
		return VALUE_UNDEF;
	pairs = arena_array(arena, round->bindings.n, sizeof(*pairs));
	for (from = 0; from < round->bindings.n; from = to) {
		struct str key = round->bindings.items[from].key;

		for (to = from + 1;
		     to < round->bindings.n && str_eq(round->bindings.items[to].key, key); to++)
			;
		pairs[n++] = (struct value_pair){ value_string(key),
			target_results(round, from, to, arena) };
	}
	return value_copy(arena, value_object_from(pairs, n));
}

struct value
prometheus_results(struct prometheus *prometheus, int64_t tick_ns, struct arena *arena)
{
	const struct round *round = prometheus->round;

	if (prometheus->rt->config->prometheus.n == 0)
		return value_string_c(NO_SERVER);
	if (round == NULL || (!round->done && round->n_released == 0) || round->tick_ns != tick_ns)
		return VALUE_UNDEF;
	return all_results(round, arena);
}

static const struct round *
latest_round(const struct prometheus *prometheus)
{
	return prometheus->round != NULL && prometheus->round->done ? prometheus->round :
								      prometheus->previous;
}

int64_t
prometheus_latest_ns(const struct prometheus *prometheus)
{
	return latest_round(prometheus) == NULL ? 0 : latest_round(prometheus)->tick_ns;
}

bool
prometheus_latest(struct prometheus *prometheus, struct arena *arena, struct value *ret)
{
	const struct round *round = latest_round(prometheus);

	*ret = VALUE_UNDEF;
	if (prometheus->rt->config->prometheus.n == 0) {
		*ret = value_string_c(NO_SERVER);
		return true;
	}
	if (round == NULL || !cluster_is_leader(replica_cluster(prometheus->replica)))
		return false;
	*ret = all_results(round, arena);
	return true;
}

/* Polling the targets at zero between two ticks. Nothing waits for such a round, so it needs
 * no deadline. */

static bool
has_activity(struct value results)
{
	for (uint32_t i = 0; i < results.len; i++)
		if (value_is_number(results.pairs[i].val) &&
		    value_to_double(results.pairs[i].val) > 0)
			return true;
	return false;
}

/* Returns the results of the targets that have one above 0. */
static struct value
active_results(const struct round *round, struct arena *arena)
{
	struct value all = all_results(round, arena);
	VEC(struct value_pair) pairs = { 0 };

	if (value_defined(all) && !is_outdated(round))
		for (uint32_t i = 0; i < all.len; i++)
			if (has_activity(all.pairs[i].val))
				avec_push(arena, &pairs, all.pairs[i]);
	return value_object_from(pairs.items, pairs.n);
}

static void
idle_poll_start(struct prometheus *prometheus, const struct round *latest)
{
	struct round *round = round_new(prometheus, clock_wall_ns());

	prometheus->idle_poll = round;
	prometheus->idle_started_ns = clock_mono_ns();
	prometheus->idle_poll_ns = prometheus->idle_started_ns + IDLE_POLL_MS * NS_PER_MS;
	round->is_idle_poll = true;
	for (size_t i = 0; i < latest->workers.n; i++)
		avec_push(round->arena, &round->workers,
		    value_str(value_copy(round->arena, value_string(latest->workers.items[i]))));
	if (net_pool_submit(prometheus->rt->pool, round_list, round_listed, round) != OK)
		round->done = true;
}

static void
idle_poll_drop(struct prometheus *prometheus)
{
	round_free(prometheus->idle_poll);
	prometheus->idle_poll = NULL;
}

bool
prometheus_poll_idle(struct prometheus *prometheus)
{
	const struct round *latest = latest_round(prometheus);
	struct round *round = prometheus->idle_poll;

	if (round != NULL && !round->done)
		return false;
	if (round != NULL && active_results(round, round->arena).len != 0)
		return true;
	idle_poll_drop(prometheus);
	if (latest != NULL && latest->workers.n != 0 && prometheus->rt->config->prometheus.n != 0 &&
	    clock_mono_ns() >= prometheus->idle_poll_ns)
		idle_poll_start(prometheus, latest);
	return false;
}

struct value
prometheus_take_idle(struct prometheus *prometheus, struct arena *arena)
{
	struct value results;

	if (prometheus->idle_poll == NULL || !prometheus->idle_poll->done)
		return value_object_from(NULL, 0);
	results = active_results(prometheus->idle_poll, arena);
	idle_poll_drop(prometheus);
	return results;
}

static void
trial_end(struct round *round)
{
	LIST_REMOVE(round, link);
	round->on_tried(round->arg, target_results(round, 0, round->bindings.n, round->arena));
	round_free(round);
}

/* Returns true if a further trial is within the shares of its region and namespace. */
static bool
trial_fits(const struct prometheus *prometheus, struct state_key scope)
{
	uint64_t all = 0, region = 0, own = 0, share;
	const struct round *round;

	LIST_FOREACH (round, &prometheus->trials, link) {
		bool same_region = str_eq(round->scope.region, scope.region);

		all++;
		region += same_region;
		own += same_region && str_eq(round->scope.space, scope.space);
	}
	share = fair_share(TRIALS_MAX, all - region, TRIALS_MAX);
	return all < TRIALS_MAX && region < share && own < fair_share(share, region - own, share);
}

/* The round needs no deadline, because all queries of one target are sent at once. */
enum err
prometheus_try(struct prometheus *prometheus, struct str key, struct value spec,
    prometheus_tried_fn *done, void *arg)
{
	struct round *round;

	if (!trial_fits(prometheus, state_path_scope(key)))
		return ERR_BUSY;
	round = round_new(prometheus, clock_wall_ns());
	round->scope = state_path_scope(value_str(value_copy(round->arena, value_string(key))));
	LIST_INSERT_HEAD(&prometheus->trials, round, link);
	round->on_tried = done;
	round->arg = arg;
	add_target_queries(round,
	    OBJECT(round->arena, { "key", value_string(key) }, { "spec", spec }), round->arena);
	add_lookback_queries(round);
	round_send(round);
	return OK;
}

void
prometheus_stop(struct prometheus *prometheus)
{
	struct round *round = prometheus->round;

	if (round == NULL || round->deadline == NULL)
		return;
	net_timer_free(round->deadline);
	round->deadline = NULL;
}

struct prometheus *
prometheus_new(const struct runtime *rt, struct replica *replica)
{
	struct prometheus *prometheus = mem_zalloc(sizeof(*prometheus));

	prometheus->rt = rt;
	prometheus->replica = replica;
	return prometheus;
}
