/* One query lists the candidate metrics by service, and one the upstreams of each kind of proxy.
 * Further queries measure each service.
 *
 * A proxy's metrics are preferred to the service's own. They include the time in a socket
 * backlog and the calls that time out there, and overload does not delay their scrapes. */
#include "cli/setup/discovery.h"

#include <stdlib.h>

#include "api/row/request_histogram.h"
#include "base/redact.h"
#include "cli/client/client.h"
#include "metrics/promql/promql.h"
#include "net/http/header_file.h"

enum { RESPONSE_BYTES_MAX = 16 << 20, QUERY_TIMEOUT_MS = 30000 };

#define HISTOGRAMS ".*(request|http|rpc|response|latency|duration).*_bucket"
#define COUNTERS ".*(requests?|responses?|server_handled)(_count)?_total"
/* Infrastructure, outgoing calls, and histograms of anything but a request's duration. */
#define IGNORED \
	"(prometheus|promhttp|alertmanager|grafana|regent|apiserver|etcd|kubelet|workqueue|" \
	"scheduler|go|jvm|nodejs|process|db)_.*|(.*_)?((http)?client|sizes?|bytes|length|gc)_.*"

/* The labels that identify a service. The last one that a series has is its name. */
static const char *const service_labels[] = { "namespace", "job", "app_kubernetes_io_name", "app",
	"application", "service_name", "service" };

/* The metrics that a proxy has for each upstream service. */
struct proxy {
	const char *title;
	const char *name_label, *space_label; /* The latter may be NULL. */
	const char *matchers; /* Further ones, with a trailing comma. */
	const char *histogram; /* NULL if it has none. */
	const char *counter; /* Of all responses; NULL if the histogram counts them. */
	struct status_label status; /* Of the counter. */
};

/* The first proxy that knows a service is used. */
static const struct proxy proxies[] = {
	{ "Istio", "destination_canonical_service", "destination_workload_namespace",
	    "reporter=\"destination\",", "istio_request_duration_milliseconds", NULL, { 0 } },
	{ "ingress-nginx", "service", "namespace", "",
	    "nginx_ingress_controller_request_duration_seconds", NULL, { 0 } },
	{ "Traefik", "service", NULL, "", "traefik_service_request_duration_seconds", NULL, { 0 } },
	/* Envoy's histogram omits the calls that time out. */
	{ "Envoy", "envoy_cluster_name", NULL, "", "envoy_cluster_upstream_rq_time",
	    "envoy_cluster_upstream_rq_xx", { "envoy_response_code_class", "5" } },
	{ "HAProxy", "proxy", NULL, "", NULL, "haproxy_backend_http_responses_total",
	    { "code", "5xx" } },
};

struct session {
	struct arena *arena;
	const char *url;
	uv_loop_t loop;
	struct http_client *client;
	struct http_call_options request;
	struct http_reply reply; /* the latest, copied into the arena */
	bool done;
};

/* The metrics of one service. */
struct candidate {
	const char *matchers;
	const char *name, *space; /* `space` is NULL without that label. */
	struct str histogram, counter;
	int score;
	const struct status_label *histogram_status, *counter_status;
	const struct proxy *proxy; /* NULL if none knows the service. */
	const char *proxy_matchers;
	bool is_duplicate; /* These are a proxy's series about another candidate. */
};

struct candidates {
	struct candidate **items;
	size_t n;
};

/* Queries */

static void
on_reply(void *owner, const struct http_reply *reply)
{
	struct session *s = owner;

	s->reply = (struct http_reply){ .e = reply->e,
		.status = reply->status,
		.text = arena_strdup(s->arena, reply->text),
		.body = value_str(value_copy(s->arena, value_string(reply->body))) };
	s->done = true;
}

/* Runs a query. `*ret` is its value, or 0 if it has none or several. */
static enum err
query(struct session *s, const char *text, double *ret, struct diag *diag)
{
	char reason[PROMQL_REASON_MAX];
	struct buf url = { 0 };
	enum err e;

	*ret = 0;
	s->done = false;
	promql_url(s->url, str_from_c(text), clock_wall_ns(), &url);
	s->request.url = buf_cstr(&url);
	e = http_call(s->client, &s->request, NULL, diag);
	buf_fini(&url);
	while (e == OK && !s->done)
		uv_run(&s->loop, UV_RUN_ONCE);
	if (e != OK)
		return e;
	if (s->reply.e != OK)
		return err_set(diag, ERR_IO, "%s", s->reply.text);
	if (s->reply.status == 401 || s->reply.status == 403)
		return err_set(diag, ERR_IO,
		    "HTTP status %u: pass credentials with --prometheus-headers", s->reply.status);
	return promql_read(s->reply.status, s->reply.body, ret, reason) != PROMQL_FAILED ?
	    OK :
	    err_set(diag, ERR_IO, "%s", reason);
}

/* Runs a query, and returns the array of its series. */
static enum err
query_series(struct session *s, const char *text, struct value *ret, struct diag *diag)
{
	double unused;
	enum err e = query(s, text, &unused, diag);

	if (e == OK)
		e = value_from_json(s->arena, s->reply.body, &json_limits_default, ret, diag);
	if (e == OK)
		*ret = show_value_at(*ret, "data.result");
	return e;
}

static enum err
list_series(struct session *s, struct value *ret, struct diag *diag)
{
	struct buf text = { 0 };
	enum err e;

	buf_add_c(&text, "count by (__name__");
	for (size_t i = 0; i < ARRAY_LEN(service_labels); i++)
		buf_printf(&text, ",%s", service_labels[i]);
	for (const struct status_label *l = request_status_labels; l->name != NULL; l++)
		buf_printf(&text, ",%s", l->name);
	buf_add_c(&text,
	    ") ({__name__=~\"" HISTOGRAMS "|" COUNTERS "\",__name__!~\"" IGNORED
	    "\",le=~\"[+]Inf|\"})");
	e = query_series(s, buf_cstr(&text), ret, diag);
	buf_fini(&text);
	return e;
}

/* Choosing each service's metrics */

static const char *
get_label(struct arena *arena, struct value labels, const char *name)
{
	struct value value = show_value_at(labels, name);

	return value.tag != VALUE_STRING || value.len == 0 ?
	    NULL :
	    arena_strndup(arena, value.text, value.len);
}

static void
add_matcher(struct buf *text, const char *name, const char *value)
{
	buf_printf(text, "%s%s=", text->len == 0 || text->data[text->len - 1] == ',' ? "" : ",",
	    name);
	value_to_json(value_string_c(value), JSON_COMPACT, text);
}

static const char *
service_matchers(struct arena *arena, struct value labels)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(service_labels); i++) {
		const char *value = get_label(arena, labels, service_labels[i]);

		if (value != NULL)
			add_matcher(&text, service_labels[i], value);
	}
	return buf_move(arena, &text).p;
}

/* Prefers the histogram with the most request-related words in its name. */
static void
consider(struct arena *arena, struct candidate *c, const char *name, struct value labels)
{
	static const struct {
		const char *word;
		int score;
	} words[] = { { "http", 4 }, { "rpc", 4 }, { "server", 4 }, { "request", 4 },
		{ "response", 1 }, { "api", 1 }, { "handl", 1 }, { "latency", 1 } };
	const struct status_label *status = request_status_labels;
	struct str text = str_from_c(name);
	int score;

	while (status->name != NULL && get_label(arena, labels, status->name) == NULL)
		status++;
	if (!str_ends_with(text, STR("_bucket"))) {
		if (status->name != NULL && (c->counter.len == 0 || text.len < c->counter.len)) {
			c->counter = text;
			c->counter_status = status;
		}
		return;
	}
	text.len -= strlen("_bucket");
	score = status->name != NULL ? 2 : 0;
	for (size_t i = 0; i < ARRAY_LEN(words); i++)
		score += strstr(name, words[i].word) != NULL ? words[i].score : 0;
	if (score == 0)
		return; /* It times something else, such as a backup. */
	score += strstr(name, "seconds") != NULL ? 4 : 0;
	if (score > c->score || (score == c->score && text.len < c->histogram.len)) {
		c->score = score;
		c->histogram = text;
		c->histogram_status = status->name == NULL ? NULL : status;
	}
}

/* Finding each service's proxy */

/* Adds a matcher for a label of the proxy, and returns its value or NULL. Prometheus prepends
 * "exported_" to a label that the scrape target also has. */
static const char *
match_label(struct arena *arena, struct value labels, const char *name, struct buf *matchers)
{
	const char *exported, *value;

	if (name == NULL)
		return NULL;
	exported = arena_printf(arena, "exported_%s", name);
	if (get_label(arena, labels, exported) != NULL)
		name = exported;
	value = get_label(arena, labels, name);
	if (value != NULL)
		add_matcher(matchers, name, value);
	return value;
}

/* Compares names without Traefik's provider, as in "checkout@docker". */
static bool
is_upstream(const struct candidate *c, const char *name, const char *space)
{
	struct str upstream = str_from(name, strcspn(name, "@"));

	return str_eq(str_from(c->name, strcspn(c->name, "@")), upstream) &&
	    (space == NULL || c->space == NULL || strcmp(space, c->space) == 0);
}

/* Assigns an upstream to the service of its name, unless several have that name. The proxy's
 * own series can look like such a service, and count only if there is no other. */
static void
assign_upstream(struct arena *arena, const struct proxy *proxy, struct value labels,
    struct candidates all)
{
	struct candidate *owner = NULL, *mirror = NULL;
	struct buf text = { 0 };
	const char *name, *space;
	size_t owners = 0;

	buf_add_c(&text, proxy->matchers);
	space = match_label(arena, labels, proxy->space_label, &text);
	name = match_label(arena, labels, proxy->name_label, &text);
	for (size_t i = 0; name != NULL && i < all.n; i++) {
		struct candidate *c = all.items[i];

		if (c->histogram.len == 0 || !is_upstream(c, name, space))
			continue;
		if (request_histogram_is_proxy(c->histogram)) {
			mirror = c;
		} else {
			owner = c;
			owners++;
		}
	}
	if (owners == 1 && mirror != NULL)
		mirror->is_duplicate = true;
	if (owners == 0 && space != NULL)
		owner = mirror;
	if (owners <= 1 && owner != NULL && owner->proxy == NULL) {
		owner->proxy = proxy;
		owner->proxy_matchers = arena_strdup(arena, buf_cstr(&text));
	}
	buf_fini(&text);
}

static enum err
find_upstreams(struct session *s, const struct proxy *proxy, struct candidates all,
    struct diag *diag)
{
	const char *name = proxy->name_label;
	const char *space = proxy->space_label != NULL ? proxy->space_label : name;
	struct value series = VALUE_UNDEF;
	/* An upstream that has never had a call is not the way to the service. */
	enum err e = query_series(s,
	    arena_printf(s->arena, "count by (%s,exported_%s,%s,exported_%s) (%s%s{%s} > 0)", name,
		name, space, space, proxy->histogram != NULL ? proxy->histogram : proxy->counter,
		proxy->histogram != NULL ? "_count" : "", proxy->matchers),
	    &series, diag);

	for (uint32_t i = 0; e == OK && series.tag == VALUE_ARRAY && i < series.len; i++)
		assign_upstream(s->arena, proxy, show_value_at(series.items[i], "metric"), all);
	return e;
}

/* Measuring a service */

/* A rate needs several samples, so the range grows with the scrape interval. */
static enum err
choose_range(struct session *s, const char *series, struct str *ret, struct diag *diag)
{
	double per_minute, in_five = 0;
	enum err e = query(s, arena_printf(s->arena, "max(count_over_time(%s[1m]))", series),
	    &per_minute, diag);

	if (e == OK && per_minute < 3)
		e = query(s, arena_printf(s->arena, "max(count_over_time(%s[5m]))", series),
		    &in_five, diag);
	*ret = in_five <= per_minute ? STR("1m") : per_minute == 2 ? STR("2m") : STR("4m");
	return e;
}

/* Takes the rate and the errors from a counter of the proxy. */
static enum err
use_proxy_counter(struct session *s, const struct candidate *c, struct service *ret,
    struct diag *diag)
{
	struct request_histogram h = { .name = str_from_c(c->proxy->counter),
		.matchers = str_from_c(c->proxy_matchers) };
	enum err e = choose_range(s,
	    arena_printf(s->arena, "%s{%s}", c->proxy->counter, c->proxy_matchers), &h.range, diag);

	ret->rate_query = request_histogram_rate(s->arena, &h, "");
	ret->error_query = request_histogram_errors(s->arena, &h, "", &c->proxy->status);
	return e;
}

static enum err
measure(struct session *s, const struct candidate *c, struct service *ret, struct diag *diag)
{
	struct arena *arena = s->arena;
	struct request_histogram h = { c->histogram, str_from_c(c->matchers), STR("4m") };
	enum err e = query(s,
	    arena_printf(arena, "count(count by (instance) (" STR_FMT "_count{%s}))",
		STR_ARG(h.name), c->matchers),
	    &ret->instances, diag);
	const char *p99;

	if (c->proxy != NULL && c->proxy->histogram != NULL) {
		h.name = str_from_c(c->proxy->histogram);
		h.matchers = str_from_c(c->proxy_matchers);
	}
	p99 = request_histogram_p99(arena, &h);
	/* The median keeps a recent overload out of the proposed SLO. */
	if (e == OK)
		e = query(s,
		    arena_printf(arena, "quantile_over_time(0.5, (%s > 0)[1h:1m]) or %s", p99, p99),
		    &ret->p99_ms, diag);
	if (e == OK)
		e = choose_range(s,
		    arena_printf(arena, STR_FMT "_count{" STR_FMT "}", STR_ARG(h.name),
			STR_ARG(h.matchers)),
		    &h.range, diag);
	if (e == OK)
		e = query(s, request_histogram_rate(arena, &h, "_count"), &ret->rate, diag);
	ret->name = c->name;
	ret->space = c->space;
	ret->proxy = c->proxy != NULL ? c->proxy->title : NULL;
	ret->histogram = arena_printf(arena, STR_FMT "{" STR_FMT "}%s", STR_ARG(h.name),
	    STR_ARG(h.matchers),
	    str_eq_c(h.range, "1m") ? "" : arena_printf(arena, "[" STR_FMT "]", STR_ARG(h.range)));
	ret->has_errors = c->proxy != NULL || c->histogram_status != NULL ||
	    c->counter_status != NULL;
	h.name = c->counter;
	if (c->proxy == NULL && ret->has_errors && c->histogram_status == NULL)
		ret->error_query = request_histogram_errors(arena, &h, "", c->counter_status);
	if (e == OK && c->proxy != NULL && c->proxy->counter != NULL)
		e = use_proxy_counter(s, c, ret, diag);
	return e;
}

/* Finding job queues */

static int
by_queue_matchers(const void *a, const void *b)
{
	return strcmp(((const struct job_queue *)a)->matchers,
	    ((const struct job_queue *)b)->matchers);
}

static void
add_queue(struct arena *arena, const struct queue_exporter *exporter, struct value labels,
    struct services *ret)
{
	struct job_queue queue = { .exporter = exporter,
		.name = get_label(arena, labels, exporter->name_label),
		.space = get_label(arena, labels, "namespace") };
	struct buf text = { 0 };

	if (queue.name == NULL)
		return; /* RabbitMQ sums over all queues by default. */
	IGNORE_RESULT(match_label(arena, labels, "namespace", &text));
	IGNORE_RESULT(match_label(arena, labels, "job", &text));
	IGNORE_RESULT(match_label(arena, labels, exporter->scope_label, &text));
	queue.broker_matchers = arena_strdup(arena, buf_cstr(&text));
	add_matcher(&text, exporter->name_label, queue.name);
	queue.matchers = arena_strdup(arena, buf_cstr(&text));
	if (ret->n_queues == DISCOVERY_SERVICES_MAX || text.len > QUEUE_MATCHERS_MAX)
		ret->omitted++;
	else
		ret->queues[ret->n_queues++] = queue;
	buf_fini(&text);
}

static enum err
find_queues(struct session *s, const struct queue_exporter *exporter, struct services *ret,
    struct diag *diag)
{
	struct value series = VALUE_UNDEF;
	size_t first = ret->n_queues;
	enum err e = query_series(s,
	    arena_printf(s->arena, "count by (namespace,job,%s,%s) (%s)", exporter->name_label,
		exporter->scope_label != NULL ? exporter->scope_label : "job", exporter->metric),
	    &series, diag);

	for (uint32_t i = 0; e == OK && series.tag == VALUE_ARRAY && i < series.len; i++)
		add_queue(s->arena, exporter, show_value_at(series.items[i], "metric"), ret);
	qsort(ret->queues + first, ret->n_queues - first, sizeof(*ret->queues), by_queue_matchers);
	return e;
}

static int
by_matchers(const void *a, const void *b)
{
	return strcmp((*(struct candidate *const *)a)->matchers,
	    (*(struct candidate *const *)b)->matchers);
}

static enum err
discover(struct session *s, struct services *ret, struct diag *diag)
{
	VEC(struct candidate *) all = { 0 };
	struct value series = VALUE_UNDEF;
	struct map known = { 0 };
	enum err e = list_series(s, &series, diag);

	for (uint32_t i = 0; series.tag == VALUE_ARRAY && i < series.len; i++) {
		struct value labels = show_value_at(series.items[i], "metric");
		const char *name = get_label(s->arena, labels, "__name__");
		const char *matchers = service_matchers(s->arena, labels);
		struct candidate *c = map_get(&known, str_from_c(matchers));

		if (name == NULL || matchers[0] == '\0')
			continue;
		if (c == NULL) {
			c = arena_zalloc(s->arena, sizeof(*c));
			c->matchers = matchers;
			c->space = get_label(s->arena, labels, "namespace");
			for (size_t k = ARRAY_LEN(service_labels); c->name == NULL && k-- > 0;)
				c->name = get_label(s->arena, labels, service_labels[k]);
			map_put(&known, str_from_c(matchers), c);
			avec_push(s->arena, &all, c);
		}
		consider(s->arena, c, name, labels);
	}
	map_fini(&known);
	if (all.n != 0)
		qsort(all.items, all.n, sizeof(*all.items), by_matchers);
	for (size_t i = 0; e == OK && i < ARRAY_LEN(proxies); i++)
		e = find_upstreams(s, &proxies[i], (struct candidates){ all.items, all.n }, diag);
	for (size_t i = 0; e == OK && i < all.n; i++) {
		const struct candidate *c = all.items[i];

		if (c->histogram.len == 0 || c->is_duplicate)
			continue;
		if (ret->n == DISCOVERY_SERVICES_MAX ||
		    c->histogram.len + strlen(c->matchers) + strlen("{}[4m]") >
			REQUEST_HISTOGRAM_MAX)
			ret->omitted++;
		else
			e = measure(s, c, &ret->items[ret->n++], diag);
	}
	for (const struct queue_exporter *x = queue_exporters; e == OK && x->title != NULL; x++)
		e = find_queues(s, x, ret, diag);
	return e;
}

enum err
discover_services(struct arena *arena, const struct discovery_source *source, struct services *ret,
    struct diag *diag)
{
	struct session s = { .arena = arena, .url = source->url };
	const char *headers[HTTP_HEADERS_MAX + 1] = { NULL };
	struct http_trust trust = { 0 };
	struct buf header_text = { 0 };
	enum err e = http_header_file_read(source->headers, &header_text, headers, diag);

	memset(ret, 0, sizeof(*ret));
	http_trust_find(&trust, source->pki);
	s.request = (struct http_call_options){ .reply_max = RESPONSE_BYTES_MAX,
		.timeout_ms = QUERY_TIMEOUT_MS,
		.headers = headers,
		.ca_file = trust.ca,
		.certificate = trust.certificate,
		.key = trust.key,
		.fn = on_reply,
		.owner = &s };
	MUST(uv_loop_init(&s.loop) == 0);
	s.client = http_client_new(&s.loop);
	if (e == OK)
		e = discover(&s, ret, diag);
	http_client_free(s.client);
	uv_run(&s.loop, UV_RUN_DEFAULT);
	uv_loop_close(&s.loop);
	http_trust_fini(&trust);
	buf_fini(&header_text);
	redact_urls(diag->text);
	return e;
}
