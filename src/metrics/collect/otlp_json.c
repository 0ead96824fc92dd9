/* Transcodes OTLP/JSON to Protocol Buffers, so that one decoder serves both.
 * 64-bit integers may be JSON numbers or strings. */
#include <math.h>
#include <stdlib.h>

#include "base/protobuf.h"
#include "metrics/collect/otlp.h"
#include "api/wire/wire.h"
#include "value/json_count.h"

enum {
	DEPTH_MAX = 32, /* JSON nesting. */
	ELEMENTS_MAX = 750000, /* JSON values and keys. */
	NUMBER_TEXT_MAX = 24, /* Bytes. */
};

enum type { TEXT, NUMBER, SIGNED, FIXED, DOUBLE, MESSAGE };

struct field {
	const char *name;
	unsigned number;
	enum type type;
	const struct field *inner; /* The fields of a MESSAGE. */
	bool is_packed; /* A packed repeated field. */
};

static const struct field any[] = {
	{ "stringValue", 1, TEXT },
	{ "boolValue", 2, NUMBER },
	{ "intValue", 3, NUMBER },
	{ "doubleValue", 4, DOUBLE },
	{ 0 },
};
static const struct field attribute[] = {
	{ "key", 1, TEXT },
	{ "value", 2, MESSAGE, any },
	{ 0 },
};
static const struct field number_point[] = {
	{ "startTimeUnixNano", 2, FIXED },
	{ "timeUnixNano", 3, FIXED },
	{ "asDouble", 4, DOUBLE },
	{ "asInt", 6, FIXED },
	{ "attributes", 7, MESSAGE, attribute },
	{ "flags", 8, NUMBER },
	{ 0 },
};
static const struct field histogram_point[] = {
	{ "startTimeUnixNano", 2, FIXED },
	{ "timeUnixNano", 3, FIXED },
	{ "count", 4, FIXED },
	{ "sum", 5, DOUBLE },
	{ "bucketCounts", 6, FIXED, .is_packed = true },
	{ "explicitBounds", 7, DOUBLE, .is_packed = true },
	{ "attributes", 9, MESSAGE, attribute },
	{ "flags", 10, NUMBER },
	{ 0 },
};
static const struct field exponential_buckets[] = {
	{ "offset", 1, SIGNED },
	{ "bucketCounts", 2, NUMBER, .is_packed = true },
	{ 0 },
};
static const struct field exponential_point[] = {
	{ "attributes", 1, MESSAGE, attribute },
	{ "startTimeUnixNano", 2, FIXED },
	{ "timeUnixNano", 3, FIXED },
	{ "count", 4, FIXED },
	{ "sum", 5, DOUBLE },
	{ "scale", 6, SIGNED },
	{ "zeroCount", 7, FIXED },
	{ "positive", 8, MESSAGE, exponential_buckets },
	{ "negative", 9, MESSAGE, exponential_buckets },
	{ "flags", 10, NUMBER },
	{ "zeroThreshold", 14, DOUBLE },
	{ 0 },
};
static const struct field summary_point[] = {
	{ "startTimeUnixNano", 2, FIXED },
	{ "timeUnixNano", 3, FIXED },
	{ "count", 4, FIXED },
	{ "sum", 5, DOUBLE },
	{ "attributes", 7, MESSAGE, attribute },
	{ "flags", 8, NUMBER },
	{ 0 },
};
#define POINTS(kind) \
	static const struct field kind[] = { \
		{ "dataPoints", 1, MESSAGE, kind##_point }, \
		{ "aggregationTemporality", 2, NUMBER }, \
		{ "isMonotonic", 3, NUMBER }, \
		{ 0 }, \
	}
POINTS(number);
POINTS(histogram);
POINTS(exponential);
POINTS(summary);
static const struct field metric[] = {
	{ "name", 1, TEXT },
	{ "unit", 3, TEXT },
	{ "gauge", 5, MESSAGE, number },
	{ "sum", 7, MESSAGE, number },
	{ "histogram", 9, MESSAGE, histogram },
	{ "exponentialHistogram", 10, MESSAGE, exponential },
	{ "summary", 11, MESSAGE, summary },
	{ 0 },
};
static const struct field scope[] = {
	{ "name", 1, TEXT },
	{ "version", 2, TEXT },
	{ 0 },
};
static const struct field scope_metrics[] = {
	{ "scope", 1, MESSAGE, scope },
	{ "metrics", 2, MESSAGE, metric },
	{ 0 },
};
static const struct field resource[] = {
	{ "attributes", 1, MESSAGE, attribute },
	{ 0 },
};
static const struct field resource_metrics[] = {
	{ "resource", 1, MESSAGE, resource },
	{ "scopeMetrics", 2, MESSAGE, scope_metrics },
	{ 0 },
};
static const struct field request[] = {
	{ "resourceMetrics", 1, MESSAGE, resource_metrics },
	{ 0 },
};

/* Returns an integer's two's complement bits. */
static uint64_t
integer_bits(struct value v)
{
	char text[NUMBER_TEXT_MAX + 1] = "";
	int64_t n = 0;

	if (v.tag == VALUE_STRING && v.len <= NUMBER_TEXT_MAX) {
		memcpy(text, v.text, v.len);
		return text[0] == '-' ? (uint64_t)strtoll(text, NULL, 10) :
					strtoull(text, NULL, 10);
	}
	if (v.tag == VALUE_TRUE)
		return 1;
	return value_to_int64(v, &n) ? (uint64_t)n : 0;
}

static uint64_t
double_bits(struct value v)
{
	double d = value_to_double(v);
	uint64_t bits;

	/* Non-finite values are the strings "NaN", "Infinity" and "-Infinity". */
	if (v.tag == VALUE_STRING)
		d = str_eq_c(value_str(v), "Infinity")	? INFINITY :
		    str_eq_c(value_str(v), "-Infinity") ? -INFINITY :
							  NAN;
	memcpy(&bits, &d, sizeof(bits));
	return bits;
}

static void
add_number(const struct field *field, struct value v, struct buf *out)
{
	uint64_t n = field->type == DOUBLE ? double_bits(v) : integer_bits(v);

	if (field->type == DOUBLE || field->type == FIXED)
		proto_add_fixed64(out, n);
	else
		proto_add_number(out,
		    field->type == SIGNED ? n << 1 ^ (uint64_t)((int64_t)n >> 63) : n);
}

static void add_message(const struct field *fields, struct value v, struct buf *out);

static void
add_field(const struct field *field, struct value v, struct buf *out)
{
	struct buf inner = { 0 };
	uint32_t i;

	if (field->type == MESSAGE) {
		add_message(field->inner, v, &inner);
	} else if (field->is_packed) {
		for (i = 0; v.tag == VALUE_ARRAY && i < v.len; i++)
			add_number(field, v.items[i], &inner);
	} else if (field->type == TEXT) {
		if (v.tag == VALUE_STRING)
			buf_add_str(&inner, value_str(v));
	} else {
		proto_add_number(out,
		    field->type == DOUBLE || field->type == FIXED ? PROTO_FIXED64(field->number) :
								    PROTO_NUMBER(field->number));
		add_number(field, v, out);
		return;
	}
	proto_add_bytes(out, field->number, buf_str(&inner));
	buf_fini(&inner);
}

/* The recursion is bounded by the depth of the field tables. */
static void
add_message(const struct field *fields, struct value v, struct buf *out)
{
	const struct field *field;
	uint32_t i;

	for (field = fields; field->name != NULL; field++) {
		struct value part = v.tag == VALUE_OBJECT ? wire_get(v, field->name) : VALUE_UNDEF;

		if (!value_defined(part) || part.tag == VALUE_NULL)
			continue;
		if (part.tag != VALUE_ARRAY || field->is_packed)
			add_field(field, part, out);
		else
			for (i = 0; i < part.len; i++)
				add_field(field, part.items[i], out);
	}
}

enum err
otlp_from_json(struct str json, struct buf *ret, struct diag *diag)
{
	const struct json_limits limits = { json.len, DEPTH_MAX, true };
	struct arena *arena = arena_new();
	struct value v = VALUE_NIL;
	enum err e = json_count(json).elements > ELEMENTS_MAX ?
	    err_set(diag, ERR_LIMIT,
		"more than %d JSON elements in one request: send smaller batches", ELEMENTS_MAX) :
	    value_from_json(arena, json, &limits, &v, diag);

	if (e == OK && v.tag != VALUE_OBJECT)
		e = err_set(diag, ERR_SYNTAX, "not an object");
	if (e == OK)
		add_message(request, v, ret);
	arena_free(arena);
	return e;
}
