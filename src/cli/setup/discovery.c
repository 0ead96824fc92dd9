/* One query lists the candidate metrics by service. Further queries measure each service. */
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
static const char *const service_labels[] = { "namespace", "job", "app_kubernetes_io_name",
	"app", "application", "service_name", "service" };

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
	struct value labels;
	struct str histogram, counter;
	int score;
	const struct status_label *histogram_status, *counter_status;
};

/* Queries */

static void
on_reply(void *owner, const struct http_reply *reply)
{
	struct session *s = owner;

	s->reply = (struct http_reply){ .e = reply->e, .status = reply->status,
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
		return err_set(diag, ERR_IO, "HTTP status %u: pass credentials with "
		    "--prometheus-headers", s->reply.status);
	return promql_read(s->reply.status, s->reply.body, ret, reason) != PROMQL_FAILED ? OK :
	    err_set(diag, ERR_IO, "%s", reason);
}

static enum err
list_series(struct session *s, struct value *ret, struct diag *diag)
{
	struct buf text = { 0 };
	double unused;
	enum err e;

	buf_add_c(&text, "count by (__name__");
	for (size_t i = 0; i < ARRAY_LEN(service_labels); i++)
		buf_printf(&text, ",%s", service_labels[i]);
	for (const struct status_label *l = request_status_labels; l->name != NULL; l++)
		buf_printf(&text, ",%s", l->name);
	buf_add_c(&text, ") ({__name__=~\"" HISTOGRAMS "|" COUNTERS "\",__name__!~\"" IGNORED
	    "\",le=~\"[+]Inf|\"})");
	e = query(s, buf_cstr(&text), &unused, diag);
	buf_fini(&text);
	if (e == OK)
		e = value_from_json(s->arena, s->reply.body, &json_limits_default, ret, diag);
	if (e == OK)
		*ret = show_value_at(*ret, "data.result");
	return e;
}

/* Choosing each service's metrics */

static const char *
get_label(struct arena *arena, struct value labels, const char *name)
{
	struct value value = show_value_at(labels, name);

	return value.tag != VALUE_STRING || value.len == 0 ? NULL :
	    arena_strndup(arena, value.text, value.len);
}

static const char *
service_matchers(struct arena *arena, struct value labels)
{
	struct buf text = { 0 };
	const char *matchers;

	for (size_t i = 0; i < ARRAY_LEN(service_labels); i++) {
		const char *value = get_label(arena, labels, service_labels[i]);

		if (value == NULL)
			continue;
		buf_printf(&text, "%s%s=", text.len == 0 ? "" : ",", service_labels[i]);
		value_to_json(value_string_c(value), JSON_COMPACT, &text);
	}
	matchers = arena_strdup(arena, buf_cstr(&text));
	buf_fini(&text);
	return matchers;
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

static enum err
measure(struct session *s, const struct candidate *c, struct service *ret, struct diag *diag)
{
	struct arena *arena = s->arena;
	struct request_histogram h = { c->histogram, str_from_c(c->matchers), STR("4m") };
	const char *series = arena_printf(arena, STR_FMT "_count{%s}", STR_ARG(h.name),
	    c->matchers);
	const char *p99 = request_histogram_p99(arena, &h);
	/* The median keeps a recent overload out of the proposed SLO. */
	enum err e = query(s, arena_printf(arena, "quantile_over_time(0.5, (%s > 0)[1h:1m]) or %s",
	    p99, p99), &ret->p99_ms, diag);

	if (e == OK)
		e = query(s, arena_printf(arena, "count(count by (instance) (%s))", series),
		    &ret->instances, diag);
	if (e == OK)
		e = choose_range(s, series, &h.range, diag);
	if (e == OK)
		e = query(s, request_histogram_rate(arena, &h), &ret->rate, diag);
	for (size_t i = ARRAY_LEN(service_labels); ret->name == NULL && i-- > 0;)
		ret->name = get_label(arena, c->labels, service_labels[i]);
	ret->space = get_label(arena, c->labels, "namespace");
	ret->histogram = arena_printf(arena, STR_FMT "{%s}%s", STR_ARG(h.name), c->matchers,
	    str_eq_c(h.range, "1m") ? "" : arena_printf(arena, "[" STR_FMT "]", STR_ARG(h.range)));
	ret->has_errors = c->histogram_status != NULL || c->counter_status != NULL;
	h.name = c->counter;
	if (ret->has_errors && c->histogram_status == NULL)
		ret->error_query = request_histogram_errors(arena, &h, "", c->counter_status);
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
			*c = (struct candidate){ .matchers = matchers, .labels = labels };
			map_put(&known, str_from_c(matchers), c);
			avec_push(s->arena, &all, c);
		}
		consider(s->arena, c, name, labels);
	}
	map_fini(&known);
	if (all.n != 0)
		qsort(all.items, all.n, sizeof(*all.items), by_matchers);
	for (size_t i = 0; e == OK && i < all.n; i++) {
		const struct candidate *c = all.items[i];

		if (c->histogram.len == 0)
			continue;
		if (ret->n == DISCOVERY_SERVICES_MAX || c->histogram.len +
		    strlen(c->matchers) + strlen("{}[4m]") > REQUEST_HISTOGRAM_MAX)
			ret->omitted++;
		else
			e = measure(s, c, &ret->items[ret->n++], diag);
	}
	return e;
}

enum err
discover_services(struct arena *arena, const struct discovery_source *source,
    struct services *ret, struct diag *diag)
{
	struct session s = { .arena = arena, .url = source->url };
	const char *headers[HTTP_HEADERS_MAX + 1] = { NULL };
	struct http_trust trust = { 0 };
	struct buf header_text = { 0 };
	enum err e = http_header_file_read(source->headers, &header_text, headers, diag);

	memset(ret, 0, sizeof(*ret));
	http_trust_find(&trust, source->pki);
	s.request = (struct http_call_options){ .reply_max = RESPONSE_BYTES_MAX,
		.timeout_ms = QUERY_TIMEOUT_MS, .headers = headers, .ca_file = trust.ca,
		.certificate = trust.certificate, .key = trust.key, .fn = on_reply, .owner = &s };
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
