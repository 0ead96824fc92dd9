/* Derives PromQL queries from the selector of a request duration histogram. */
#include "api/row/request_histogram.h"

#include <ctype.h>

#include "base/clock.h"

const struct status_label request_status_labels[] = {
	{ "code", "5.." },
	{ "status", "5.." },
	{ "status_code", "5.." },
	{ "statusCode", "5.." },
	{ "http_status", "5.." },
	{ "response_code", "5.." },
	{ "http_status_code", "5.." },
	{ "http_response_status_code", "5.." },
	{ "grpc_code", "Unknown|DeadlineExceeded|Internal|Unavailable|DataLoss" },
	{ NULL, NULL },
};

static bool
cut_suffix(struct str *text, struct str suffix)
{
	if (!str_ends_with(*text, suffix))
		return false;
	text->len -= suffix.len;
	return true;
}

static bool
parse(struct str text, struct request_histogram *h)
{
	size_t n = 0;
	int64_t range_s;

	*h = (struct request_histogram){ .matchers = STR(""), .range = STR("1m") };
	if (cut_suffix(&text, STR("]"))) {
		const char *bracket = memrchr(text.p, '[', text.len);

		if (bracket == NULL)
			return false;
		h->range = str_from(bracket + 1, (size_t)(text.p + text.len - bracket) - 1);
		text.len = (size_t)(bracket - text.p);
	}
	while (n < text.len &&
	    (isalnum((unsigned char)text.p[n]) || text.p[n] == '_' || text.p[n] == ':'))
		n++;
	h->name = str_from(text.p, n);
	if (!cut_suffix(&h->name, STR("_bucket")))
		cut_suffix(&h->name, STR("_count"));
	if (n < text.len) {
		if (text.p[n] != '{' || !cut_suffix(&text, STR("}")))
			return false;
		h->matchers = str_from(text.p + n + 1, text.len - n - 1);
	}
	return h->name.len != 0 && clock_parse_duration_in(h->range, "s", &range_s) && range_s > 0;
}

enum err
request_histogram_parse(struct str selector, struct request_histogram *ret, struct diag *diag)
{
	if (selector.len != 0 && selector.len <= REQUEST_HISTOGRAM_MAX && parse(selector, ret))
		return OK;
	return err_set(diag, ERR_INVAL,
	    "expected a selector of up to %d bytes, such as "
	    "http_request_duration_seconds{job=\"checkout\"}, with an optional range such as [2m]",
	    REQUEST_HISTOGRAM_MAX);
}

/* `matcher` comes first, because PromQL allows a trailing comma but no leading one. */
static const char *
rate_of(struct arena *arena, const struct request_histogram *h, const char *suffix,
    const char *matcher)
{
	return arena_printf(arena, "rate(" STR_FMT "%s{%s" STR_FMT "}[" STR_FMT "])",
	    STR_ARG(h->name), suffix, matcher, STR_ARG(h->matchers), STR_ARG(h->range));
}

/* After the last exporter has died, rate() fades out over its range, like a falling load.
 * An instant selector is empty from the first failed scrape on. */
const char *
request_histogram_rate(struct arena *arena, const struct request_histogram *h, const char *suffix)
{
	return arena_printf(arena, "sum(%s) and count(" STR_FMT "%s{" STR_FMT "})",
	    rate_of(arena, h, suffix, ""), STR_ARG(h->name), suffix, STR_ARG(h->matchers));
}

/* A series of errors exists only after the first error, so its absence means 0. Without
 * any series, the divisor keeps the result empty. */
static const char *
error_ratio(struct arena *arena, const char *errors, const char *all)
{
	return arena_printf(arena, "(sum(%s) or vector(0)) / sum(%s)", errors, all);
}

const char *
request_histogram_errors(struct arena *arena, const struct request_histogram *h, const char *suffix,
    const struct status_label *only)
{
	struct buf errors = { 0 };
	const char *query;

	for (const struct status_label *l = only != NULL ? only : request_status_labels;
	     only != NULL ? l == only : l->name != NULL; l++)
		buf_printf(&errors, "%s%s", errors.len == 0 ? "" : " or ",
		    rate_of(arena, h, suffix,
			arena_printf(arena, "%s=~\"%s\",", l->name, l->errors)));
	query = error_ratio(arena, buf_cstr(&errors), rate_of(arena, h, suffix, ""));
	buf_fini(&errors);
	return query;
}

/* Returns the PromQL that converts to milliseconds from the unit that ends the name. */
static const char *
to_milliseconds(struct str name)
{
	static const struct {
		const char *suffix, *conversion;
	} units[] = {
		{ "_seconds", " * 1000" }, { "_milliseconds", "" }, { "_millis", "" },
		{ "_ms", "" }, { "_microseconds", " / 1e3" }, { "_micros", " / 1e3" },
		{ "_us", " / 1e3" }, { "_nanoseconds", " / 1e6" }, { "_nanos", " / 1e6" },
		{ "_ns", " / 1e6" }, { "_rq_time", "" }, /* Envoy */
	};

	for (size_t i = 0; i < ARRAY_LEN(units); i++)
		if (str_ends_with(name, str_from_c(units[i].suffix)))
			return units[i].conversion;
	return units[0].conversion;
}

const char *
request_histogram_p99(struct arena *arena, const struct request_histogram *h)
{
	return arena_printf(arena, "histogram_quantile(0.99, sum by (le) (%s))%s",
	    rate_of(arena, h, "_bucket", ""), to_milliseconds(h->name));
}

const char *
request_histogram_mean(struct arena *arena, const struct request_histogram *h)
{
	return arena_printf(arena, "sum(%s) / sum(%s)%s", rate_of(arena, h, "_sum", ""),
	    rate_of(arena, h, "_count", ""), to_milliseconds(h->name));
}

/* A failed scrape has no series of the histogram, so the instances are those of the last half
 * hour. One that fails at once has been stopped, and would dilute the mean. */
const char *
request_histogram_scrape_duration(struct arena *arena, const struct request_histogram *h)
{
	return arena_printf(arena,
	    "avg((scrape_duration_seconds > 0.5 or scrape_duration_seconds and up == 1) and on "
	    "(job, instance) last_over_time(" STR_FMT "_count{" STR_FMT "}[30m])) * 1000",
	    STR_ARG(h->name), STR_ARG(h->matchers));
}

bool
request_histogram_is_proxy(struct str name)
{
	static const char *const prefixes[] = { "envoy_", "istio_", "nginx_", "traefik_", "caddy_",
		"haproxy_", "kong_", "response_latency_ms" /* Linkerd */ };

	for (size_t i = 0; name.len != 0 && i < ARRAY_LEN(prefixes); i++)
		if (str_starts_with(name, str_from_c(prefixes[i])))
			return true;
	return false;
}
