/* Prometheus' HTTP API, as much of it as instant queries need. */
#include "metrics/promql/promql.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "value/value.h"

enum {
	ANSWER_DEPTH_MAX = 16,
	NUMBER_MAX = 64, /* bytes of a sample's text */
};

const char *
promql_answer_name(enum promql_answer answer)
{
	static const char *const names[] = {
		[PROMQL_NUMBER] = "number",
		[PROMQL_NOTHING] = "nothing",
		[PROMQL_MANY] = "many",
		[PROMQL_FAILED] = "failed",
	};

	return names[answer];
}

/* -- the question ----------------------------------------------------------- */

static bool
is_unreserved(char c)
{
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
	    (c >= '0' && c <= '9') || strchr("-_.~", c) != NULL;
}

void
promql_url(const char *base, struct str query, int64_t time_ns, struct buf *out)
{
	int64_t ms = time_ns / NS_PER_MS;

	buf_printf(out, "%s/api/v1/query?query=", base);
	for (size_t i = 0; i < query.len; i++) {
		if (query.p[i] != '\0' && is_unreserved(query.p[i]))
			buf_add_byte(out, query.p[i]);
		else
			buf_printf(out, "%%%02X", (unsigned char)query.p[i]);
	}
	buf_printf(out, "&time=%lld.%03d", (long long)(ms / 1000),
	    (int)(ms % 1000));
}

/* -- the answer ------------------------------------------------------------- */

static struct value
at(struct value object, const char *name)
{
	const struct value *v = object.tag == VALUE_OBJECT ?
	    value_object_get_c(object, name) : NULL;

	return v == NULL ? VALUE_UNDEF : *v;
}

static bool
is_text(struct value v, const char *text)
{
	return v.tag == VALUE_STRING && str_eq_c(value_str(v), text);
}

/* [time, "text"]: numbers come as text, so that NaN and Inf have one. */
static enum promql_answer
read_sample(struct value sample, double *ret, char why[PROMQL_WHY_MAX])
{
	char text[NUMBER_MAX], *end;
	struct str s;
	double number;

	if (sample.tag != VALUE_ARRAY || sample.len != 2 ||
	    sample.items[1].tag != VALUE_STRING)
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
	IGNORE_RESULT(snprintf(why, PROMQL_WHY_MAX, "a sample is no number"));
	return PROMQL_FAILED;
}

static enum promql_answer
read_data(struct value data, double *ret, char why[PROMQL_WHY_MAX])
{
	struct value type = at(data, "resultType");
	struct value result = at(data, "result");

	if (is_text(type, "scalar"))
		return read_sample(result, ret, why);
	if (!is_text(type, "vector") || result.tag != VALUE_ARRAY) {
		IGNORE_RESULT(snprintf(why, PROMQL_WHY_MAX,
		    "the query gives neither a vector nor a scalar"));
		return PROMQL_FAILED;
	}
	if (result.len == 0)
		return PROMQL_NOTHING;
	if (result.len == 1)
		return read_sample(at(result.items[0], "value"), ret, why);
	IGNORE_RESULT(snprintf(why, PROMQL_WHY_MAX,
	    "the query gives %u series: aggregate them, as with sum()",
	    (unsigned)result.len));
	return PROMQL_MANY;
}

enum promql_answer
promql_read(unsigned status, struct str body, double *ret,
    char why[PROMQL_WHY_MAX])
{
	const struct json_limits limits = { .bytes = body.len,
		.depth = ANSWER_DEPTH_MAX };
	enum promql_answer answer = PROMQL_FAILED;
	struct arena *arena = arena_new();
	struct value all, error;

	why[0] = '\0';
	if (value_from_json(arena, body, &limits, &all, NULL) != OK)
		all = VALUE_UNDEF;
	error = at(all, "error");
	if (is_text(at(all, "status"), "success"))
		answer = read_data(at(all, "data"), ret, why);
	else if (error.tag == VALUE_STRING)
		IGNORE_RESULT(snprintf(why, PROMQL_WHY_MAX, STR_FMT,
		    (int)MIN(value_str(error).len, (size_t)PROMQL_WHY_MAX),
		    value_str(error).p));
	if (answer == PROMQL_FAILED && why[0] == '\0')
		IGNORE_RESULT(snprintf(why, PROMQL_WHY_MAX,
		    "no answer of a Prometheus server, but status %u", status));
	utf8_mend(why);
	arena_free(arena);
	return answer;
}
