/* Generates the JSON Schema (draft 7) of target and circuit specs from spec.def, the
 * table that controllers validate against. Constraints between fields, such as
 * min <= max, cannot be expressed and are left out. */
#include <assert.h>

#include "cli/manual/topics.h"
#include "api/row/call_settings.h"
#include "api/row/metric_entry.h"
#include "decision/pipeline/pipeline.h"
#include "value/duration.h"

/* The pattern must match NAME_ID in base/name_kinds.def. */
#define NAME_PATTERN "\"pattern\": \"^[-A-Za-z0-9_.]{1,63}$\""
#define MAP_OF "\"type\": \"object\", \"additionalProperties\": "

#define STRING_UP_TO(bytes) "\"type\": \"string\", \"minLength\": 1, \"maxLength\": " #bytes
#define QUERY "{" STRING_UP_TO(4096) "}"
static_assert(SPEC_QUERY_MAX == 4096 && SPEC_TEXT_MAX == 1024 &&
    SPEC_UTILIZATION_MAX == 10000, "the schema states these limits");

enum type {
	INT, TEXT, NAME, TEXTS, KEYS, LABELS, QUERIES, GAUGES, ACTUATOR, GROUP, MAP,
	METRICS, SLO, PARAMETERS, PAUSED, CALL
};

/* Schema text for each field type: the part before the upper limit, the keyword of
 * that limit, and the closing text. */
static const struct {
	const char *text, *max_keyword, *end;
} types[] = {
	[INT] = { "\"type\": \"integer\"", "maximum", "" },
	[TEXT] = { "\"type\": \"string\"", NULL, "" },
	[NAME] = { "\"type\": \"string\", " NAME_PATTERN, NULL, "" },
	[KEYS] = { "\"type\": \"array\", \"items\": {\"type\": \"string\", "
	    "\"pattern\": \"^([-A-Za-z0-9_.]{1,63}/){2}circuit/[-A-Za-z0-9_.]"
	    "{1,63}$\"}", "maxItems", "" },
	[TEXTS] = { "\"type\": \"array\", \"items\": {\"type\": \"string\"}",
	    "maxItems", "" },
	[LABELS] = { MAP_OF "{\"type\": \"string\"}", "maxProperties", "" },
	[QUERIES] = { MAP_OF QUERY ", \"propertyNames\": {" NAME_PATTERN "}",
	    "maxProperties", "" },
	[GAUGES] = { MAP_OF "{\"enum\": [\"sum\", \"max\", \"last\"]}, "
	    "\"propertyNames\": {" NAME_PATTERN ", \"not\": {\"enum\": ["
#define METRIC(name) "\"" name "\", "
#include "api/row/builtin_metrics.def"
	    "\"\"]}}", "maxProperties", "" },
	[ACTUATOR] = { MAP_OF "false, \"oneOf\": [{\"required\": [\"agent\"]}, {\"required\": "
	    "[\"labels\"]}], \"anyOf\": [{\"required\": [\"plugin\", \"resource\"]}, "
	    "{\"maxProperties\": 1}], \"properties\": {\"plugin\": {\"type\": \"string\", "
	    NAME_PATTERN "}, \"resource\": {" STRING_UP_TO(512) "}, \"agent\": {\"type\": "
	    "\"string\", " NAME_PATTERN "}, \"labels\": {" MAP_OF "{\"type\": "
	    "\"string\"}, \"minProperties\": 1", "maxProperties", "}}" },
	[GROUP] = { MAP_OF "false, \"required\": [\"name\", \"max\"], "
	    "\"properties\": {\"name\": {\"type\": \"string\", " NAME_PATTERN "}, "
	    "\"max\": {\"type\": \"integer\", \"minimum\": 1, \"maximum\": "
	    "2147483647}, \"weight\": {\"type\": \"integer\", \"minimum\": 1, "
	    "\"maximum\": 1000000}, \"priority\": {\"type\": \"integer\"}}", NULL, "" },
	[MAP] = { "\"type\": \"object\", \"additionalProperties\": false",
	    NULL, "" },
	[PAUSED] = { "\"type\": [\"boolean\", \"object\"], \"additionalProperties\": false, "
	    "\"required\": [\"replicas\"], \"properties\": {\"replicas\": {\"description\": "
	    "\"size to hold, which may be outside min and max\", \"type\": \"integer\", "
	    "\"minimum\": 0, \"maximum\": 100000}}", NULL, "" },
	[METRICS] = { "\"type\": \"array\"", "maxItems", "" },
	[SLO] = { MAP_OF "false, \"required\": [\"p99_latency\"], "
	    "\"properties\": {\"p99_latency\": {\"type\": \"string\", "
	    "\"pattern\": \"^([0-9.]+(ns|us|ms|s|m|h))+$\"}, \"budget\": "
	    "{\"type\": [\"string\", \"number\"], \"pattern\": \"^[0-9.]+%$\", "
	    "\"minimum\": 0.0001, \"maximum\": 0.5}}", NULL, "" },
	[PARAMETERS] = { "\"type\": \"object\"", NULL, "" },
};

static const struct field {
	const char *kind, *name, *description;
	enum type type;
	int64_t min, max;
	const char *choices; /* allowed values, separated by | */
} fields[] = {
#define SPEC(kind, name, type, min, max, description) \
	{ #kind, name, description, type, min, max, NULL },
#define CHOICE(kind, name, choices, description) { #kind, name, description, TEXT, 0, 0, choices },
#include "storage/state/spec.def"
};

/* Appends the properties of a spec's `settings`. */
static void
add_settings(struct arena *arena, enum row_object kind, struct buf *out)
{
	buf_add_c(out, ", \"properties\": ");
	value_to_json(value_get(settings_schema(arena, setting_table(kind)),
	    value_string_c("properties")), JSON_COMPACT, out);
}

static void
add_choices(const char *choices, struct buf *out)
{
	buf_add_c(out, ", \"enum\": [\"");
	for (; *choices != '\0'; choices++)
		if (*choices == '|')
			buf_add_c(out, "\", \"");
		else
			buf_add_byte(out, *choices);
	buf_add_c(out, "\"]");
}

/* Entries of `metrics` */

static const char *const metric_types[] = {
	[METRIC_FIELD_NAME] = "\"type\": \"string\", " NAME_PATTERN,
	[METRIC_FIELD_TEXT] = STRING_UP_TO(1024),
	[METRIC_FIELD_QUERY] = STRING_UP_TO(4096),
	[METRIC_FIELD_CHOICE] = "\"type\": \"string\"",
	[METRIC_FIELD_PORT] = "\"type\": \"integer\", \"minimum\": 1, \"maximum\": 65535",
	[METRIC_FIELD_PERCENT] = "\"type\": \"number\", \"minimum\": 1, \"maximum\": 10000",
	[METRIC_FIELD_POSITIVE] = "\"type\": \"number\", \"exclusiveMinimum\": 0",
	[METRIC_FIELD_AMOUNT] = "\"type\": \"number\", \"minimum\": 0",
	[METRIC_FIELD_DURATION] = STRING_UP_TO(32),
	[METRIC_FIELD_BOOLEAN] = "\"type\": \"boolean\"",
	[METRIC_FIELD_MAP] = MAP_OF "false",
};

/* Returns the separator for the next item of the list or map that `out` ends in. */
static const char *
separator(const struct buf *out)
{
	return strchr("[{", out->data[out->len - 1]) != NULL ? "" : ", ";
}

static void
add_metric_properties(const char *parent, struct buf *out)
{
	const struct metric_field *f;

	buf_add_c(out, ", \"properties\": {");
	for (f = metric_fields; f->name != NULL; f++) {
		if (strcmp(f->parent, parent) != 0)
			continue;
		buf_printf(out, "%s\"%s\": {%s, \"description\": ", separator(out), f->name,
		    metric_types[f->type]);
		value_to_json(value_string_c(f->description), JSON_COMPACT, out);
		if (f->choices != NULL)
			add_choices(f->choices, out);
		if (f->type == METRIC_FIELD_MAP)
			add_metric_properties(f->name, out);
		buf_add_c(out, "}");
	}
	buf_add_c(out, "}");
	if (parent[0] == '\0')
		return;
	buf_add_c(out, ", \"required\": [");
	for (f = metric_fields; f->name != NULL; f++)
		if (strcmp(f->parent, parent) == 0 && f->role == METRIC_ROLE_REQUIRED)
			buf_printf(out, "%s\"%s\"", separator(out), f->name);
	buf_add_c(out, "]");
}

/* Appends the fields that one source requires and excludes. It states no types, so
 * that Kubernetes accepts the schema as structural. */
static void
add_metric_form(unsigned source_bit, struct buf *out)
{
	const struct metric_field *f;

	buf_printf(out, "%s{\"required\": [", separator(out));
	for (f = metric_fields; f->name != NULL; f++)
		if ((f->sources & source_bit) != 0 &&
		    (f->role == METRIC_ROLE_REQUIRED || f->role == METRIC_ROLE_SOURCE))
			buf_printf(out, "%s\"%s\"", separator(out), f->name);
	buf_add_c(out, "], \"oneOf\": [");
	for (f = metric_fields; f->name != NULL; f++)
		if ((f->sources & source_bit) != 0 && f->role == METRIC_ROLE_TARGET)
			buf_printf(out, "%s{\"required\": [\"%s\"]}", separator(out), f->name);
	if (source_bit == 1u << METRIC_FROM_SCRAPE) /* It may only supply the calls. */
		buf_add_c(out, ", {\"allOf\": [{\"properties\": {\"name\": {\"enum\": "
		    "[\"request_rate\"]}}}], \"not\": {\"required\": [\"per_replica\"]}}");
	buf_add_c(out, "], \"not\": {\"anyOf\": [");
	for (f = metric_fields; f->name != NULL; f++)
		if (f->sources != 0 && (f->sources & source_bit) == 0)
			buf_printf(out, "%s{\"required\": [\"%s\"]}", separator(out), f->name);
	buf_add_c(out, "]}}");
}

static void
add_metric_items(struct buf *out)
{
	buf_add_c(out, ", \"items\": {" MAP_OF "false");
	add_metric_properties("", out);
	buf_add_c(out, ", \"oneOf\": [");
	for (unsigned from = 0; from < METRIC_FROM__COUNT; from++)
		add_metric_form(1u << from, out);
	buf_add_c(out, "]}");
}

/* Call settings */

/* A schema cannot state the range of a duration, so its description does. */
static void
add_call_duration(const struct call_field *f, struct buf *out)
{
	buf_printf(out, "\"%s\": {\"description\": \"%s; at most %s\", "
	    "\"pattern\": \"" DURATION_PATTERN "\", \"type\": ", f->name, f->description,
	    DURATION_TEXT((int64_t)f->max * NS_PER_MS));
	buf_add_c(out, f->min > 0 ? "\"string\"" :
	    "[\"string\", \"integer\"], \"minimum\": 0, \"maximum\": 0");
	if (f->group[0] != '\0')
		buf_printf(out, ", \"default\": \"%s\"",
		    DURATION_TEXT((int64_t)f->fallback * NS_PER_MS));
	buf_add_c(out, "}");
}

static void
add_call_field(const struct call_field *f, struct buf *out)
{
	static const char *const call_types[] = {
		[CALL_FIELD_INTEGER] = "\"number\"", /* Fractions are rounded. */
		[CALL_FIELD_NUMBER] = "\"number\"",
		[CALL_FIELD_FLAG] = "\"boolean\"",
		[CALL_FIELD_CONDITIONS] = "\"array\"",
		[CALL_FIELD_MAP] = "\"object\"",
		[CALL_FIELD_GROUP] = "[\"object\", \"number\"]",
	};
	const struct call_field *number = f->type == CALL_FIELD_GROUP ? f + 1 : f;

	if (f->type == CALL_FIELD_DURATION) {
		add_call_duration(f, out);
		return;
	}
	buf_printf(out, "\"%s\": {\"description\": \"%s\", \"type\": %s", f->name,
	    f->description, call_types[f->type]);
	if (number->type == CALL_FIELD_INTEGER || number->type == CALL_FIELD_NUMBER)
		buf_printf(out, ", \"minimum\": %.0f, \"maximum\": %.0f", number->min,
		    number->max);
	if (f->type == CALL_FIELD_FLAG)
		buf_printf(out, ", \"default\": %s", f->fallback != 0 ? "true" : "false");
	else if (f->group[0] != '\0' && f->type != CALL_FIELD_CONDITIONS && f->fallback >= 0)
		buf_printf(out, ", \"default\": %g", f->fallback);
	if (f->type == CALL_FIELD_CONDITIONS) {
		buf_add_c(out, ", \"default\": [");
		for (unsigned i = 0; retry_condition_names[i] != NULL; i++)
			if (((unsigned)f->fallback >> i & 1) != 0)
				buf_printf(out, "%s\"%s\"", separator(out),
				    retry_condition_names[i]);
		buf_add_c(out, "], \"items\": {\"type\": \"string\", \"enum\": [");
		for (const char *const *name = retry_condition_names; *name != NULL; name++)
			buf_printf(out, "%s\"%s\"", separator(out), *name);
		buf_add_c(out, "]}");
	}
	if (f->type == CALL_FIELD_GROUP) {
		if (number->fallback < 0)
			buf_printf(out, ", \"required\": [\"%s\"]", number->name);
		buf_add_c(out, ", \"additionalProperties\": false, \"properties\": {");
		for (f++; f->group[0] != '\0'; f++) {
			buf_add_c(out, separator(out));
			add_call_field(f, out);
		}
		buf_add_c(out, "}");
	}
	buf_add_c(out, "}");
}

/* Specs */

static void
add_field(struct arena *arena, const struct field *field, bool with_settings,
    struct buf *out)
{
	bool circuit = strcmp(field->kind, "CIRCUIT") == 0;

	if (field->type == CALL) {
		add_call_field(call_field_find(field->name), out);
		return;
	}
	buf_printf(out, "\"%s\": {\"description\": ", field->name);
	value_to_json(value_string_c(field->description), JSON_COMPACT, out);
	buf_printf(out, ", %s", types[field->type].text);
	if (field->type == INT)
		buf_printf(out, ", \"minimum\": %lld", (long long)field->min);
	if (types[field->type].max_keyword != NULL)
		buf_printf(out, ", \"%s\": %lld", types[field->type].max_keyword,
		    (long long)field->max);
	if (field->choices != NULL)
		add_choices(field->choices, out);
	if (field->type == METRICS)
		add_metric_items(out);
	if (field->type == MAP && with_settings)
		add_settings(arena, circuit ? ROW_CIRCUIT : ROW_TARGET, out);
	buf_printf(out, "%s}", types[field->type].end);
}

struct value
spec_schema(struct arena *arena, struct str kind, bool with_settings)
{
	bool circuit = str_eq_c(kind, "circuit");
	struct value schema;
	struct buf text = { 0 };
	size_t n = 0;

	if (!circuit && !str_eq_c(kind, "target"))
		return VALUE_UNDEF;
	buf_printf(&text, "{\"$schema\": \"http://json-schema.org/draft-07/"
	    "schema#\", \"title\": \"Regent " STR_FMT " spec\", "
	    "\"type\": \"object\", \"additionalProperties\": false, "
	    "\"required\": [%s], \"properties\": {", STR_ARG(kind),
	    circuit ? "\"service\"" : "\"min\", \"max\"");
	for (size_t i = 0; i < ARRAY_LEN(fields); i++)
		if (circuit == (strcmp(fields[i].kind, "CIRCUIT") == 0)) {
			buf_add_c(&text, n++ == 0 ? "" : ", ");
			add_field(arena, &fields[i], with_settings, &text);
		}
	buf_add_c(&text, "}}");
	MUST(value_from_json(arena, buf_str(&text), NULL, &schema, NULL) == OK);
	buf_fini(&text);
	return schema;
}
