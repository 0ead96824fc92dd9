/* Derives PromQL queries from the selector of a request duration histogram. */
#include "api/row/request_histogram.h"

#include <ctype.h>

#include "base/clock.h"

/* nginx, Traefik and Caddy record 499 for a call whose client has given up. */
#define HTTP_FAILED "5..|499"

const struct status_label request_status_labels[] = {
	{ "code", HTTP_FAILED },
	{ "status", HTTP_FAILED },
	{ "status_code", HTTP_FAILED },
	{ "statusCode", HTTP_FAILED },
	{ "http_status", HTTP_FAILED },
	{ "response_code", HTTP_FAILED },
	{ "http_status_code", HTTP_FAILED },
	{ "http_response_status_code", HTTP_FAILED },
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
	return h->name.len != 0 && clock_parse_duration_in(h->range, "s", &h->range_s) &&
	    h->range_s > 0;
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

struct unit {
	const char *suffix;
	const char *to_ms; /* The PromQL that converts it to milliseconds. */
	double per_ms;
};

/* Returns the unit that ends the name, or else seconds. */
static const struct unit *
find_unit(struct str name)
{
	static const struct unit units[] = {
		{ "_seconds", " * 1000", 1e-3 }, { "_milliseconds", "", 1 }, { "_millis", "", 1 },
		{ "_ms", "", 1 }, { "_microseconds", " / 1e3", 1e3 }, { "_micros", " / 1e3", 1e3 },
		{ "_us", " / 1e3", 1e3 }, { "_nanoseconds", " / 1e6", 1e6 },
		{ "_nanos", " / 1e6", 1e6 }, { "_ns", " / 1e6", 1e6 },
		{ "_rq_time", "", 1 }, /* Envoy */
	};

	for (size_t i = 0; i < ARRAY_LEN(units); i++)
		if (str_ends_with(name, str_from_c(units[i].suffix)))
			return &units[i];
	return &units[0];
}

const char *
request_histogram_p99(struct arena *arena, const struct request_histogram *h)
{
	return arena_printf(arena, "histogram_quantile(0.99, sum by (le) (%s))%s",
	    rate_of(arena, h, "_bucket", ""), find_unit(h->name)->to_ms);
}

const char *
request_histogram_mean(struct arena *arena, const struct request_histogram *h)
{
	struct buf successful = { 0 };
	const char *query;

	for (const struct status_label *l = request_status_labels; l->name != NULL; l++)
		buf_printf(&successful, "%s!~\"%s\",", l->name, l->errors);
	query = arena_printf(arena, "sum(%s) / sum(%s)%s",
	    rate_of(arena, h, "_sum", buf_cstr(&successful)),
	    rate_of(arena, h, "_count", buf_cstr(&successful)), find_unit(h->name)->to_ms);
	buf_fini(&successful);
	return query;
}

/* Appends alternatives of a regular expression for the decimals that are at least `number`, and
 * have as many digits before the point. Each ends with `suffix`. For 0.25 and no suffix, they
 * match 1 to 9.99, 0.3 to 0.99, and 0.25 to 0.299. */
static void
add_at_least(struct buf *regex, const char *number, const char *suffix)
{
	int whole = (int)strcspn(number, "."), len = (int)strcspn(number, "e");

	while (len > whole && strchr("0.", number[len - 1]) != NULL)
		len--;
	for (int i = 0; i < len; i++) {
		int lowest = number[i] + (i < len - 1); /* Only the last digit may be equal. */

		if (i == whole || lowest > '9')
			continue;
		if (i < whole)
			buf_printf(regex, "|%.*s[%c-9][0-9]{%d}([.][0-9]*)?%s", i, number, lowest,
			    whole - 1 - i, suffix);
		else
			buf_printf(regex, "|%.*s[.]%.*s[%c-9][0-9]*%s", whole, number,
			    i - whole - 1, number + whole + 1, lowest, suffix);
	}
}

/* PromQL cannot compare a label with a number, so a regular expression selects the buckets from
 * the limit on. They are cumulative, and the smallest count is that of the lowest one. */
const char *
request_histogram_slow(struct arena *arena, const struct request_histogram *h, double limit_ms)
{
	double limit = limit_ms * find_unit(h->name)->per_ms;
	const char *plain = arena_printf(arena, "%.6f", limit), *query;
	const char *scientific = arena_printf(arena, "%.9e", limit);
	int whole = (int)strcspn(plain, ".");
	struct buf le = { 0 };

	buf_printf(&le, "le=~\"[+]Inf|[0-9]{%d,}([.][0-9]*)?", whole + 1);
	add_at_least(&le, plain, "");
	/* Go writes a bound from a million on as 1e+06, which matters for nanoseconds. */
	if (limit >= 1e5) {
		add_at_least(&le, scientific, arena_printf(arena, "e[+]%02d", whole - 1));
		buf_printf(&le, "|.*e[+]%02d", whole);
	}
	buf_add_c(&le, "\",");
	query = arena_printf(arena, "clamp_min(1 - min(sum by (le) (%s)) / sum(%s), 0)",
	    rate_of(arena, h, "_bucket", buf_cstr(&le)),
	    rate_of(arena, h, "_bucket", "le=\"+Inf\","));
	buf_fini(&le);
	return query;
}

/* Each bucket becomes a histogram of its own, whose highest quantile is the boundary. */
const char *
request_histogram_bounds(struct arena *arena, const struct request_histogram *h)
{
	const char *buckets = arena_printf(arena,
	    "label_replace(count by (le) (" STR_FMT "_bucket{le!='+Inf'," STR_FMT
	    "}), 'boundary', '$1', 'le', '(.*)')",
	    STR_ARG(h->name), STR_ARG(h->matchers));

	/* The addend makes up for binary fractions. */
	return arena_printf(arena,
	    "floor(histogram_quantile(1, %s or label_replace(%s, 'le', '+Inf', 'le', '.*'))"
	    "%s + 1e-6)",
	    buckets, buckets, find_unit(h->name)->to_ms);
}

static const char *
count_series(struct arena *arena, const struct request_histogram *h)
{
	return arena_printf(arena, STR_FMT "_count{" STR_FMT "}", STR_ARG(h->name),
	    STR_ARG(h->matchers));
}

const char *
request_histogram_answered(struct arena *arena, const struct request_histogram *h)
{
	return arena_printf(arena, "count(count by (job, instance) (%s))", count_series(arena, h));
}

/* Returns the instances that were being scraped at `offset`. The series of a scraper that has died
 * stay visible for five minutes, so they also need a recent sample. A rate requires two samples
 * in its range, and two thirds of the range leave room for jitter. */
static const char *
scraped_instances(struct arena *arena, const struct request_histogram *h, const char *offset)
{
	const char *series = count_series(arena, h);

	return arena_printf(arena,
	    "count by (job, instance) (%s%s and count_over_time(%s[%llds]%s))", series, offset,
	    series, (long long)(h->range_s - h->range_s / 3), offset);
}

/* A counter bridges failed scrapes, so only the two ends of the range matter. */
const char *
request_histogram_covered(struct arena *arena, const struct request_histogram *h)
{
	return arena_printf(arena, "count(%s and %s) or vector(0)", scraped_instances(arena, h, ""),
	    scraped_instances(arena, h,
		arena_printf(arena, " offset " STR_FMT, STR_ARG(h->range))));
}

/* A failed scrape has no series of the histogram, so the instances are those of the last hour.
 * A scrape that fails within half a second was refused, which no queue explains. */
const char *
request_histogram_timed_out(struct arena *arena, const struct request_histogram *h)
{
	return arena_printf(arena,
	    "sum((scrape_duration_seconds > bool 0.5) * (1 - up) and on (job, instance) "
	    "last_over_time(%s[1h]))",
	    count_series(arena, h));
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
