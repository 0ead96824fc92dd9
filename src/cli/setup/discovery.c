/* Joins what is known about each service by its name: a plugin's resource, the scrape job with its
 * own histograms, a proxy's upstream, and the sizes of its pools. Further queries measure it.
 *
 * A proxy's metrics are preferred to the service's own. They include the time in a socket
 * backlog and the calls that time out there, and overload does not delay their scrapes. */
#include "cli/setup/discovery.h"

#include <stdlib.h>

#include "api/row/request_histogram.h"
#include "api/row/scaling_spec.h"
#include "base/redact.h"
#include "cli/client/client.h"
#include "cli/setup/service_names.h"
#include "metrics/promql/promql.h"
#include "net/http/client.h"

enum { RESPONSE_BYTES_MAX = 16 << 20, QUERY_TIMEOUT_MS = 30000 };
enum {
	SLO_MARGIN = 2, /* A proposed SLO is this many times today's latency. */
	SLO_MIN_MS = 100, /* A garbage collection could violate a lower one. */
	SLO_MAX_MS = 600000,
};

#define HISTOGRAMS ".*(request|http|rpc|response|latency|duration).*_bucket"
#define COUNTERS ".*(requests?|responses?|server_handled)(_count)?_total"
/* Infrastructure, the proxies below, outgoing calls, and anything but a request's duration. */
#define IGNORED \
	"(prometheus|promhttp|alertmanager|grafana|regent|apiserver|etcd|kubelet|workqueue|" \
	"traefik|istio|envoy|haproxy|nginx_ingress|kong|coredns|" \
	"scheduler|go|jvm|nodejs|process|db)_.*|(.*_)?((http)?client|sizes?|bytes|length|gc)_.*"

/* The labels that identify a service. The last one that a series has is its name. */
static const char *const service_labels[] = { "namespace", "job", "app_kubernetes_io_name", "app",
	"application", "compose_service", "service_name", "service" };

/* The metrics that a proxy has for each upstream service. */
struct proxy {
	const char *title;
	const char *name_label, *space_label; /* The latter may be NULL. */
	const char *matchers; /* Further ones, with a trailing comma. */
	const char *histogram; /* NULL if it has none. */
	const char *counter; /* Of all responses; NULL if the histogram counts them. */
	struct status_label status; /* Of the counter. */
	bool lists_dependencies; /* An upstream that nothing else knows may be a third party. */
};

/* The first proxy that knows a service is used. */
static const struct proxy proxies[] = {
	{ "Istio", "destination_canonical_service", "destination_workload_namespace",
	    "reporter=\"destination\",", "istio_request_duration_milliseconds", NULL, { 0 },
	    false },
	{ "ingress-nginx", "service", "namespace", "",
	    "nginx_ingress_controller_request_duration_seconds", NULL, { 0 }, false },
	{ "Traefik", "service", NULL, "", "traefik_service_request_duration_seconds", NULL, { 0 },
	    false },
	{ "Kong", "service", NULL, "", "kong_request_latency_ms", "kong_http_requests_total",
	    { "code", "5..|499" }, false },
	/* Envoy's histogram omits the calls that time out. */
	{ "Envoy", "envoy_cluster_name", NULL, "", "envoy_cluster_upstream_rq_time",
	    "envoy_cluster_upstream_rq_xx", { "envoy_response_code_class", "5" }, true },
	{ "HAProxy", "proxy", NULL, "", NULL, "haproxy_backend_http_responses_total",
	    { "code", "5xx" }, false },
};

/* The gauges that show a limit on the concurrent calls of a replica. 0 and -1 mean no limit. */
static const struct pool {
	const char *metric;
	const char *aggregation; /* Over the series of one replica. */
} pools[] = {
	{ "tomcat_threads_config_max_threads", "max" }, /* Micrometer; per connector */
	{ "tomcat_threadpool_maxthreads", "max" }, /* the JMX exporter */
	{ "jetty_threads_config_max", "max" },
	{ "puma_max_threads", "sum" }, /* per worker process */
	{ "phpfpm_pm_max_children_config", "max" },
	{ "hikaricp_connections_max", "min" }, /* per database */
	{ "jdbc_connections_max", "min" },
	{ "go_sql_max_open_connections", "min" },
};

struct histogram {
	struct request_histogram selector;
	bool has_status;
	unsigned n_buckets, slo_ms; /* Set by propose_slo(). */
};

/* The metrics that a service exports itself. */
struct job {
	struct value labels;
	const char *matchers;
	VEC(struct histogram) histograms; /* Those whose names have the highest score. */
	int score;
	struct str counter;
	const struct status_label *counter_status;
};

/* A service, and the sources of its metrics. */
struct candidate {
	struct service service;
	const struct job *job; /* NULL if the service exports no histogram. */
	const struct proxy *proxy; /* NULL if none knows the service. */
	const char *proxy_matchers;
	unsigned proxy_rank; /* Of the upstream's name. */
};

struct session {
	struct arena *arena;
	const char *url;
	uv_loop_t loop;
	struct http_client *client;
	struct http_call_options request;
	struct http_reply reply; /* the latest, copied into the arena */
	bool done;
	const char *space; /* the project's namespace */
	VEC(struct candidate) candidates;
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
		    "HTTP status %u: pass credentials with --prometheus 'URL headers=FILE'",
		    s->reply.status);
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

/* Returns the value of one series of a result. */
static double
series_value(struct arena *arena, struct value series)
{
	struct value sample = show_value_at(series, "value");

	if (sample.tag != VALUE_ARRAY || sample.len != 2 || sample.items[1].tag != VALUE_STRING)
		return 0;
	return strtod(arena_strndup(arena, sample.items[1].text, sample.items[1].len), NULL);
}

static const char *
service_label_list(struct arena *arena)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(service_labels); i++)
		buf_printf(&text, "%s%s", i == 0 ? "" : ",", service_labels[i]);
	return buf_move(arena, &text).p;
}

static enum err
list_series(struct session *s, struct value *ret, struct diag *diag)
{
	struct buf text = { 0 };
	enum err e;

	buf_printf(&text, "count by (__name__,%s", service_label_list(s->arena));
	for (const struct status_label *l = request_status_labels; l->name != NULL; l++)
		buf_printf(&text, ",%s", l->name);
	buf_add_c(&text,
	    ") ({__name__=~\"" HISTOGRAMS "|" COUNTERS "\",__name__!~\"" IGNORED
	    "\",le=~\"[+]Inf|\"})");
	e = query_series(s, buf_cstr(&text), ret, diag);
	buf_fini(&text);
	return e;
}

/* Labels */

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

/* Joining by name */

struct match {
	struct candidate *candidate; /* NULL if none matches, or several match equally well. */
	unsigned rank; /* 0 if none matches. */
};

enum match_by { BY_NAME, BY_JOB_LABEL };

static unsigned
rank_name(const struct session *s, const struct candidate *c, enum match_by by, const char *name,
    const char *space)
{
	const struct plugin_proposal *resource = c->service.resource;
	struct service_name own = { c->service.name, s->space, false };
	bool fits_space = true;
	unsigned rank;

	if (resource != NULL) {
		own.scope = resource->scope;
		fits_space = space == NULL || strcmp(space, own.scope) == 0 ||
		    strcmp(space, s->space) == 0;
	} else if (c->service.space != NULL) {
		own.scope = c->service.space;
		fits_space = space == NULL || strcmp(space, own.scope) == 0;
	} else {
		own.is_scope_assumed = c->job != NULL;
	}
	if (by == BY_JOB_LABEL)
		own.name = c->job != NULL ? get_label(s->arena, c->job->labels, "job") : NULL;
	if (own.name == NULL || !fits_space)
		return 0;
	rank = service_name_match(own, name);
	for (size_t i = 0; resource != NULL && i < resource->aliases.n; i++) {
		own.name = resource->aliases.items[i];
		rank = MAX(rank, service_name_match(own, name));
	}
	return rank;
}

/* Finds the service that `name` stands for. `space` may be NULL. */
static struct match
match_name(struct session *s, enum match_by by, const char *name, const char *space)
{
	struct match best = { 0 };

	for (size_t i = 0; i < s->candidates.n; i++) {
		unsigned rank = rank_name(s, &s->candidates.items[i], by, name, space);

		if (rank > best.rank)
			best = (struct match){ &s->candidates.items[i], rank };
		else if (rank == best.rank)
			best.candidate = NULL;
	}
	return best;
}

/* Returns the service that exports a series, or NULL. */
static struct candidate *
match_series(struct session *s, struct value labels)
{
	const char *matchers = service_matchers(s->arena, labels);
	struct match match = { 0 };

	for (size_t i = 0; i < s->candidates.n; i++) {
		struct candidate *c = &s->candidates.items[i];

		if (c->job != NULL && strcmp(c->job->matchers, matchers) == 0)
			return c;
	}
	/* The first label is the namespace. */
	for (size_t i = ARRAY_LEN(service_labels) - 1; i > 0 && match.rank == 0; i--) {
		const char *name = get_label(s->arena, labels, service_labels[i]);

		if (name != NULL)
			match = match_name(s, BY_NAME, name,
			    get_label(s->arena, labels, "namespace"));
	}
	return match.candidate;
}

/* Adds a service. The result is valid until the next call. */
static struct candidate *
add_candidate(struct session *s, const char *name, const char *space)
{
	avec_push(s->arena, &s->candidates,
	    ((struct candidate){ .service = { .name = name, .space = space } }));
	return &vec_last(&s->candidates);
}

/* Finding each service's own metrics */

/* Keeps the histograms with the most request-related words in their names. */
static void
add_job_metric(struct arena *arena, struct job *job, const char *name, struct value labels)
{
	static const struct {
		const char *word;
		int score;
	} words[] = { { "http", 4 }, { "rpc", 4 }, { "server", 4 }, { "request", 4 },
		{ "response", 1 }, { "api", 1 }, { "handl", 1 }, { "latency", 1 } };
	const struct status_label *status = request_status_labels;
	struct str text = str_from_c(name);
	int score = 0;

	while (status->name != NULL && get_label(arena, labels, status->name) == NULL)
		status++;
	if (!str_ends_with(text, STR("_bucket"))) {
		if (status->name != NULL &&
		    (job->counter.len == 0 || text.len < job->counter.len)) {
			job->counter = text;
			job->counter_status = status;
		}
		return;
	}
	text.len -= strlen("_bucket");
	for (size_t i = 0; i < ARRAY_LEN(words); i++)
		score += strstr(name, words[i].word) != NULL ? words[i].score : 0;
	if (score == 0 && status->name == NULL)
		return; /* It times something else, such as a backup. */
	score += strstr(name, "seconds") != NULL ? 4 : 0;
	if (score < job->score)
		return;
	if (score > job->score)
		job->histograms.n = 0;
	job->score = score;
	for (size_t i = 0; i < job->histograms.n; i++)
		if (str_eq(job->histograms.items[i].selector.name, text))
			return;
	avec_push(arena, &job->histograms,
	    ((struct histogram){ .selector = { text, str_from_c(job->matchers), STR("4m") },
		.has_status = status->name != NULL }));
}

static void
assign_job(struct session *s, const struct job *job)
{
	struct candidate *c = match_series(s, job->labels);
	const char *name = NULL;

	for (size_t i = ARRAY_LEN(service_labels); name == NULL && i-- > 0;)
		name = get_label(s->arena, job->labels, service_labels[i]);
	if (c == NULL || c->job != NULL)
		c = add_candidate(s, name, get_label(s->arena, job->labels, "namespace"));
	c->job = job;
}

static int
by_matchers(const void *a, const void *b)
{
	return strcmp((*(struct job *const *)a)->matchers, (*(struct job *const *)b)->matchers);
}

static enum err
find_jobs(struct session *s, struct diag *diag)
{
	VEC(struct job *) jobs = { 0 };
	struct value series = VALUE_UNDEF;
	struct map known = { 0 };
	enum err e = list_series(s, &series, diag);

	for (uint32_t i = 0; series.tag == VALUE_ARRAY && i < series.len; i++) {
		struct value labels = show_value_at(series.items[i], "metric");
		const char *name = get_label(s->arena, labels, "__name__");
		const char *matchers = service_matchers(s->arena, labels);
		struct job *job = map_get(&known, str_from_c(matchers));

		if (name == NULL || matchers[0] == '\0')
			continue;
		if (job == NULL) {
			job = arena_alloc(s->arena, sizeof(*job));
			*job = (struct job){ .labels = labels, .matchers = matchers };
			map_put(&known, str_from_c(matchers), job);
			avec_push(s->arena, &jobs, job);
		}
		add_job_metric(s->arena, job, name, labels);
	}
	map_fini(&known);
	if (jobs.n != 0)
		qsort(jobs.items, jobs.n, sizeof(*jobs.items), by_matchers);
	for (size_t i = 0; i < jobs.n; i++)
		if (jobs.items[i]->histograms.n != 0)
			assign_job(s, jobs.items[i]);
	return e;
}

/* Lowers the concurrency of each service that has this kind of pool to the pool's size. */
static enum err
find_pools(struct session *s, const struct pool *pool, struct diag *diag)
{
	const char *labels = service_label_list(s->arena);
	struct value series = VALUE_UNDEF;
	enum err e = query_series(s,
	    arena_printf(s->arena, "min by (%s) (%s by (instance,%s) (%s > 0))", labels,
		pool->aggregation, labels, pool->metric),
	    &series, diag);

	for (uint32_t i = 0; series.tag == VALUE_ARRAY && i < series.len; i++) {
		struct candidate *c = match_series(s, show_value_at(series.items[i], "metric"));
		double size = series_value(s->arena, series.items[i]);

		if (c != NULL && size >= 1 && size <= SPEC_CONCURRENCY_MAX &&
		    (c->service.concurrency == 0 || size < c->service.concurrency)) {
			c->service.concurrency = (unsigned)size;
			c->service.pool_metric = pool->metric;
		}
	}
	return e;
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

/* Assigns an upstream to its service, or adds a service that only the proxy knows. */
static void
assign_upstream(struct session *s, const struct proxy *proxy, struct value labels)
{
	struct buf text = { 0 };
	const char *name, *space, *matchers;
	struct candidate *c;
	struct match match;

	buf_add_c(&text, proxy->matchers);
	space = match_label(s->arena, labels, proxy->space_label, &text);
	name = match_label(s->arena, labels, proxy->name_label, &text);
	matchers = buf_move(s->arena, &text).p;
	if (name == NULL || str_ends_with(str_from_c(name), STR("@internal")))
		return; /* Traefik's dashboard is api@internal. */
	match = match_name(s, BY_NAME, name, space);
	if (match.rank == 0)
		match = match_name(s, BY_JOB_LABEL, name, space);
	c = match.candidate;
	/* Two upstreams of one proxy, such as web and web-backend, do not name each other. */
	if (c != NULL && c->proxy == proxy && c->job == NULL && c->service.resource == NULL)
		match.rank = 0;
	if (match.rank == 0 && !proxy->lists_dependencies)
		c = add_candidate(s, service_name_of_upstream(s->arena, name, s->space), space);
	if (c != NULL && (c->proxy == NULL || (c->proxy == proxy && match.rank > c->proxy_rank))) {
		c->proxy = proxy;
		c->proxy_matchers = matchers;
		c->proxy_rank = match.rank;
	}
}

static enum err
find_upstreams(struct session *s, const struct proxy *proxy, struct diag *diag)
{
	const char *name = proxy->name_label;
	const char *space = proxy->space_label != NULL ? proxy->space_label : name;
	struct value series = VALUE_UNDEF;
	/* Among equally good names, the upstream with the most calls is the way to the service. */
	enum err e = query_series(s,
	    arena_printf(s->arena,
		"sort_desc(sum by (%s,exported_%s,%s,exported_%s) (%s%s{%s} > 0))", name, name,
		space, space, proxy->histogram != NULL ? proxy->histogram : proxy->counter,
		proxy->histogram != NULL ? "_count" : "", proxy->matchers),
	    &series, diag);

	for (uint32_t i = 0; e == OK && series.tag == VALUE_ARRAY && i < series.len; i++)
		assign_upstream(s, proxy, show_value_at(series.items[i], "metric"));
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

/* Queries an hour's median, which keeps a recent overload out of the SLO. A service that is under
 * a minute old has only its current latency. */
static enum err
query_usual(struct session *s, const char *latency, double *ret, struct diag *diag)
{
	enum err e = query(s,
	    arena_printf(s->arena, "quantile_over_time(0.5, ((%s) > 0)[1h:1m])", latency), ret,
	    diag);

	return e == OK && *ret == 0 ? query(s, latency, ret, diag) : e;
}

/* Proposes the first boundary with a margin over the p99. Wide buckets exaggerate the p99, so
 * the last resort is one that 99% of the calls meet, with a margin over their mean. The highest
 * boundary is left out, because the reported p99 could never exceed it. */
static enum err
propose_slo(struct session *s, struct histogram *h, struct diag *diag)
{
	struct arena *arena = s->arena;
	struct value boundaries = VALUE_UNDEF;
	double p99_ms, mean_ms = 0, wanted_ms;
	enum err e = query_usual(s, request_histogram_p99(arena, &h->selector), &p99_ms, diag);

	if (e == OK)
		e = query_usual(s, request_histogram_mean(arena, &h->selector), &mean_ms, diag);
	if (e == OK)
		e = query_series(s,
		    arena_printf(arena, "sort(%s)", request_histogram_bounds(arena, &h->selector)),
		    &boundaries, diag);
	h->n_buckets = boundaries.tag == VALUE_ARRAY ? boundaries.len : 0;
	wanted_ms = p99_ms > 0 ? MAX(SLO_MARGIN * p99_ms, (double)SLO_MIN_MS) :
				 DISCOVERY_IDLE_SLO_MS;
	for (uint32_t i = 0; i + 1 < h->n_buckets && h->slo_ms < wanted_ms; i++) {
		double ms = series_value(arena, boundaries.items[i]);

		if (ms >= 1 && ms >= p99_ms && ms >= SLO_MARGIN * mean_ms && ms <= SLO_MAX_MS)
			h->slo_ms = (unsigned)ms;
	}
	return e;
}

static bool
is_better(const struct histogram *a, const struct histogram *b)
{
	if ((a->slo_ms != 0) != (b->slo_ms != 0))
		return a->slo_ms != 0;
	if (a->has_status != b->has_status)
		return a->has_status;
	if (a->n_buckets != b->n_buckets)
		return a->n_buckets > b->n_buckets;
	return a->selector.name.len < b->selector.name.len;
}

static bool
has_proxy_histogram(const struct candidate *c)
{
	return c->proxy != NULL && c->proxy->histogram != NULL;
}

/* Chooses the proxy's histogram. If only one of the service's own can measure an SLO, chooses
 * that, and removes the proxy from `c`. */
static enum err
choose_histogram(struct session *s, struct candidate *c, struct histogram *ret, struct diag *diag)
{
	struct histogram own = { 0 }, proxied = { 0 };
	enum err e = OK;

	if (has_proxy_histogram(c)) {
		proxied.selector = (struct request_histogram){ str_from_c(c->proxy->histogram),
			str_from_c(c->proxy_matchers), STR("4m") };
		e = propose_slo(s, &proxied, diag);
	}
	for (size_t i = 0;
	     e == OK && proxied.slo_ms == 0 && c->job != NULL && i < c->job->histograms.n; i++) {
		struct histogram h = c->job->histograms.items[i];

		e = propose_slo(s, &h, diag);
		if (i == 0 || is_better(&h, &own))
			own = h;
	}
	if (has_proxy_histogram(c) && own.slo_ms != 0)
		c->proxy = NULL;
	*ret = has_proxy_histogram(c) ? proxied : own;
	return e;
}

/* Completes `c->service`. */
static enum err
measure(struct session *s, struct candidate *c, struct diag *diag)
{
	struct arena *arena = s->arena;
	struct service *service = &c->service;
	struct histogram chosen;
	enum err e = choose_histogram(s, c, &chosen, diag);
	struct request_histogram h = chosen.selector;

	if (e == OK && c->job != NULL)
		e = query(s,
		    arena_printf(arena, "count(count by (instance) (" STR_FMT "_count{%s}))",
			STR_ARG(c->job->histograms.items[0].selector.name), c->job->matchers),
		    &service->instances, diag);
	if (e == OK)
		e = choose_range(s,
		    arena_printf(arena, STR_FMT "_count{" STR_FMT "}", STR_ARG(h.name),
			STR_ARG(h.matchers)),
		    &h.range, diag);
	if (e == OK)
		e = query(s, request_histogram_rate(arena, &h, "_count"), &service->rate, diag);
	service->slo_ms = chosen.slo_ms;
	service->proxy = c->proxy != NULL ? c->proxy->title : NULL;
	service->histogram = arena_printf(arena, STR_FMT "{" STR_FMT "}%s", STR_ARG(h.name),
	    STR_ARG(h.matchers),
	    str_eq_c(h.range, "1m") ? "" : arena_printf(arena, "[" STR_FMT "]", STR_ARG(h.range)));
	service->has_errors = c->proxy != NULL || chosen.has_status;
	if (!service->has_errors && c->job->counter_status != NULL) {
		h.name = c->job->counter;
		service->error_query = request_histogram_errors(arena, &h, "",
		    c->job->counter_status);
		service->has_errors = true;
	}
	if (e == OK && c->proxy != NULL && c->proxy->counter != NULL)
		e = use_proxy_counter(s, c, service, diag);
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

static enum err
discover(struct session *s, struct services *ret, struct diag *diag)
{
	enum err e = find_jobs(s, diag);

	for (size_t i = 0; e == OK && i < ARRAY_LEN(proxies); i++)
		e = find_upstreams(s, &proxies[i], diag);
	for (size_t i = 0; e == OK && i < ARRAY_LEN(pools); i++)
		e = find_pools(s, &pools[i], diag);
	for (size_t i = 0; e == OK && i < s->candidates.n; i++) {
		struct candidate *c = &s->candidates.items[i];
		bool fits = ret->n < DISCOVERY_SERVICES_MAX &&
		    (c->job == NULL || strlen(c->job->matchers) < REQUEST_HISTOGRAM_MAX) &&
		    (c->proxy == NULL || strlen(c->proxy_matchers) < REQUEST_HISTOGRAM_MAX);

		if (c->job == NULL && !has_proxy_histogram(c))
			continue;
		if (fits)
			e = measure(s, c, diag);
		if (fits && strlen(c->service.histogram) <= REQUEST_HISTOGRAM_MAX)
			ret->items[ret->n++] = c->service;
		else
			ret->omitted++;
	}
	for (const struct queue_exporter *x = queue_exporters; e == OK && x->title != NULL; x++)
		e = find_queues(s, x, ret, diag);
	return e;
}

enum err
discover_services(struct arena *arena, const struct discovery_source *source,
    struct plugin_proposals *resources, struct services *ret, struct diag *diag)
{
	struct session s = { .arena = arena, .url = source->url, .space = resources->space };
	struct http_access access;
	enum err e = http_service_read(str_from_c(source->description), HTTP_SERVICE_DIRECT, arena,
	    &access, diag);

	memset(ret, 0, sizeof(*ret));
	for (size_t i = 0; i < resources->n; i++)
		add_candidate(&s, resources->items[i].name, NULL)->service.resource =
		    &resources->items[i];
	s.request = (struct http_call_options){ .reply_max = RESPONSE_BYTES_MAX,
		.timeout_ms = QUERY_TIMEOUT_MS,
		.access = &access,
		.fn = on_reply,
		.owner = &s };
	MUST(uv_loop_init(&s.loop) == 0);
	s.client = http_client_new(&s.loop);
	if (e == OK)
		e = discover(&s, ret, diag);
	http_client_free(s.client);
	uv_run(&s.loop, UV_RUN_DEFAULT);
	uv_loop_close(&s.loop);
	redact_urls(diag->text);
	return e;
}
