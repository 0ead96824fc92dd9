/* Client side of the Prometheus HTTP API, limited to instant queries. */
#include "metrics/promql/promql.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/redact.h"
#include "value/value.h"

enum {
	RESPONSE_DEPTH_MAX = 16,
	NUMBER_MAX = 64, /* Bytes of a sample value. */
};

const char *
promql_result_name(enum promql_result outcome)
{
	static const char *const names[] = {
		[PROMQL_NUMBER] = "number",
		[PROMQL_NOTHING] = "empty",
		[PROMQL_MANY] = "multiple",
		[PROMQL_FAILED] = "failed",
	};

	return names[outcome];
}

/* -- Requests -- */

void
promql_url(const char *base, struct str query, int64_t time_ns, struct buf *out)
{
	int64_t ms = time_ns / NS_PER_MS;

	buf_printf(out, "%s/api/v1/query?query=", base);
	buf_add_percent_encoded(out, query, "-_.~");
	buf_printf(out, "&time=%lld.%03d", (long long)(ms / 1000), (int)(ms % 1000));
}

/* -- Responses -- */

static struct value
get_field(struct value object, const char *name)
{
	const struct value *v = object.tag == VALUE_OBJECT ? value_object_get_c(object, name) :
							     NULL;

	return v == NULL ? VALUE_UNDEF : *v;
}

static bool
is_text(struct value v, const char *text)
{
	return v.tag == VALUE_STRING && str_eq_c(value_str(v), text);
}

/* Parses [time, "value"]. The value is a string so that it can be NaN or Inf. */
static enum promql_result
read_sample(struct value sample, double *ret, char reason[PROMQL_REASON_MAX])
{
	char text[NUMBER_MAX], *end;
	struct str s;
	double number;

	if (sample.tag != VALUE_ARRAY || sample.len != 2 || sample.items[1].tag != VALUE_STRING)
		goto bad;
	s = value_str(sample.items[1]);
	if (s.len == 0 || s.len >= sizeof(text))
		goto bad;
	memcpy(text, s.p, s.len);
	text[s.len] = '\0';
	number = strtod(text, &end);
	if (*end != '\0')
		goto bad;
	if (!isfinite(number))
		return PROMQL_NOTHING;
	*ret = number;
	return PROMQL_NUMBER;
bad:
	IGNORE_RESULT(snprintf(reason, PROMQL_REASON_MAX, "the sample value is not a number"));
	return PROMQL_FAILED;
}

static enum promql_result
read_data(struct value data, double *ret, char reason[PROMQL_REASON_MAX])
{
	struct value type = get_field(data, "resultType");
	struct value result = get_field(data, "result");

	if (is_text(type, "scalar"))
		return read_sample(result, ret, reason);
	if (!is_text(type, "vector") || result.tag != VALUE_ARRAY) {
		IGNORE_RESULT(snprintf(reason, PROMQL_REASON_MAX,
		    "the query returned neither a vector nor a scalar"));
		return PROMQL_FAILED;
	}
	if (result.len == 0)
		return PROMQL_NOTHING;
	if (result.len == 1)
		return read_sample(get_field(result.items[0], "value"), ret, reason);
	IGNORE_RESULT(snprintf(reason, PROMQL_REASON_MAX,
	    "the query returned %u series: aggregate them, for example with sum()",
	    (unsigned)result.len));
	return PROMQL_MANY;
}

/* Returns true if some of the server's stores did not answer, so that a sum is too
 * low. Thanos, Mimir and remote read report that in a warning, and VictoriaMetrics in
 * isPartial. Warnings about the query itself start with "PromQL". */
static bool
is_partial(struct value response)
{
	struct value warnings = get_field(response, "warnings");

	for (uint32_t i = 0; warnings.tag == VALUE_ARRAY && i < warnings.len; i++)
		if (warnings.items[i].tag == VALUE_STRING &&
		    !str_starts_with(value_str(warnings.items[i]), STR("PromQL ")))
			return true;
	return get_field(response, "isPartial").tag == VALUE_TRUE;
}

enum promql_result
promql_read(unsigned status, struct str body, double *ret, char reason[PROMQL_REASON_MAX])
{
	const struct json_limits limits = { .bytes = body.len, .depth = RESPONSE_DEPTH_MAX };
	enum promql_result outcome = PROMQL_FAILED;
	struct arena *arena = arena_new();
	struct value response, error;

	reason[0] = '\0';
	if (value_from_json(arena, body, &limits, &response, NULL) != OK)
		response = VALUE_UNDEF;
	error = get_field(response, "error");
	if (is_partial(response))
		IGNORE_RESULT(snprintf(reason, PROMQL_REASON_MAX,
		    "the response is partial: see the server's warnings"));
	else if (is_text(get_field(response, "status"), "success"))
		outcome = read_data(get_field(response, "data"), ret, reason);
	else if (error.tag == VALUE_STRING)
		IGNORE_RESULT(snprintf(reason, PROMQL_REASON_MAX, STR_FMT,
		    (int)MIN(value_str(error).len, (size_t)PROMQL_REASON_MAX), value_str(error).p));
	if (outcome == PROMQL_FAILED && reason[0] == '\0')
		IGNORE_RESULT(snprintf(reason, PROMQL_REASON_MAX,
		    "not a Prometheus response: HTTP status %u", status));
	utf8_sanitize(reason);
	arena_free(arena);
	return outcome;
}

/* Returns the array of a response's series, or undefined. */
static struct value
read_series(struct arena *arena, struct str body)
{
	const struct json_limits limits = { .bytes = body.len, .depth = RESPONSE_DEPTH_MAX };
	struct value response;

	if (value_from_json(arena, body, &limits, &response, NULL) != OK || is_partial(response))
		return VALUE_UNDEF;
	return get_field(get_field(response, "data"), "result");
}

struct promql_times
promql_read_times(struct str body)
{
	struct promql_times times = { NAN, NAN, NAN };
	struct arena *arena = arena_new();
	struct value all = read_series(arena, body);
	char reason[PROMQL_REASON_MAX];
	double time;

	for (uint32_t i = 0; all.tag == VALUE_ARRAY && i < all.len; i++) {
		struct value labels = get_field(all.items[i], "metric");

		if (read_sample(get_field(all.items[i], "value"), &time, reason) != PROMQL_NUMBER)
			continue;
		times.newest = fmax(times.newest, time);
		if (value_defined(get_field(labels, "complete")))
			times.complete = fmin(times.complete, time);
		if (value_defined(get_field(labels, "gauge")))
			times.oldest_gauge = fmin(times.oldest_gauge, time);
	}
	arena_free(arena);
	return times;
}

static const char *
get_label(struct arena *arena, struct value series, const char *name)
{
	struct value label = get_field(get_field(series, "metric"), name);
	struct str text = label.tag == VALUE_STRING ? value_str(label) : STR("(none)");
	char *copy = arena_strndup(arena, text.p, MIN(text.len, (size_t)PROMQL_REASON_MAX));

	IGNORE_RESULT(redact_urls(copy));
	utf8_sanitize(copy);
	copy[strcspn(copy, "\r\n")] = '\0';
	return copy;
}

const char *
promql_read_instances(struct arena *arena, struct str body)
{
	struct arena *scratch = arena_new();
	struct value all = read_series(scratch, body);
	const char *text = all.tag == VALUE_ARRAY ? "" : NULL;

	for (uint32_t i = 0; text != NULL && i < all.len && i <= PROMQL_INSTANCES_MAX; i++)
		text = i == PROMQL_INSTANCES_MAX ?
		    arena_printf(arena, "%s and others", text) :
		    arena_printf(arena, "%s%sjob %s at %s", text, i == 0 ? "" : ", ",
			get_label(scratch, all.items[i], "job"),
			get_label(scratch, all.items[i], "instance"));
	arena_free(scratch);
	return text;
}
