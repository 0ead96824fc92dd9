/* Validation of object keys, document paths, and target and circuit specs
 * (spec.def). */
#include <stdio.h>

#include "api/row/call_settings.h"
#include "api/row/scaling_spec.h"
#include "storage/state/internal.h"

/* Names */

enum err
state_name_check(struct str name, const char *label, bool star,
    struct diag *diag)
{
	if (star && str_eq_c(name, "*"))
		return OK;
	return name_check(NAME_ID, name, label, diag);
}

enum err
state_path_check(struct str path, struct diag *diag)
{
	struct str rest = path;
	size_t n = 0;

	if (path.len > STATE_DATA_PATH_MAX)
		return err_set(diag, ERR_INVAL,
		    "a path of %zu bytes is too long; the limit is %d", path.len,
		    STATE_DATA_PATH_MAX);
	for (;;) {
		ptrdiff_t slash = str_find(rest, STR("/"), 0);
		struct str part = slash < 0 ? rest :
		    str_from(rest.p, (size_t)slash);
		enum err e = state_name_check(part, "path segment", false,
		    diag);

		if (e != OK)
			return e;
		if (++n > STATE_DATA_PARTS_MAX)
			return err_set(diag, ERR_INVAL,
			    "a path has at most %d parts",
			    STATE_DATA_PARTS_MAX);
		if (slash < 0)
			return OK;
		rest = str_from(rest.p + slash + 1,
		    rest.len - (size_t)slash - 1);
	}
}

/* Parses a key. With `star`, every part except the name may be "*". */
static enum err
key_parse(struct str text, bool star, struct state_key *ret_key,
    struct diag *diag)
{
	static const char *const labels[4] = { "region", "namespace", "kind",
		"name" };
	struct state_key key;
	struct str *parts[4] = { &key.region, &key.space, &key.kind,
		&key.name };
	const struct str whole = text;

	if (text.len >= STATE_KEY_TEXT_MAX)
		return err_set(diag, ERR_INVAL,
		    "a key of %zu bytes is too long: each of its parts has at most %d",
		    text.len, NAME_ID_BYTES);
	for (int i = 0; i < 4; i++) {
		const char *slash = text.len == 0 ? NULL :
		    memchr(text.p, '/', text.len);
		size_t len = slash == NULL ? text.len :
		    (size_t)(slash - text.p);
		enum err e;

		if ((slash == NULL) != (i == 3))
			return err_set(diag, ERR_INVAL, "\"" STR_FMT "\": a "
			    "key has four parts, REGION/NAMESPACE/KIND/NAME",
			    STR_ARG(whole));
		*parts[i] = str_from(text.p, len);
		e = state_name_check(*parts[i], labels[i], star && i < 3, diag);
		if (e != OK)
			return e;
		if (slash != NULL)
			text = str_from(slash + 1, text.len - len - 1);
	}
	*ret_key = key;
	return OK;
}

enum err
state_key_parse(struct str text, struct state_key *ret_key, struct diag *diag)
{
	return key_parse(text, false, ret_key, diag);
}

enum err
state_pattern_parse(struct str text, struct state_key *ret_key,
    struct diag *diag)
{
	return key_parse(text, true, ret_key, diag);
}

enum err
state_object_key(struct str text, enum row_object kind,
    struct state_key *ret_key, struct diag *diag)
{
	struct state_key key;
	enum err e = state_key_parse(text, &key, diag);

	if (e != OK)
		return e;
	if (str_eq_c(key.kind, "circuit") != (kind == ROW_CIRCUIT))
		return err_set(diag, ERR_INVAL, kind == ROW_CIRCUIT ?
		    "\"" STR_FMT "\": the key of a circuit is "
		    "REGION/NAMESPACE/circuit/NAME" :
		    "\"" STR_FMT "\": a target cannot be of kind circuit",
		    STR_ARG(text));
	*ret_key = key;
	return OK;
}

/* Specs */

enum spec_kind { SPEC_TARGET, SPEC_CIRCUIT };
enum spec_type {
	SPEC_INT,
	SPEC_TEXT,
	SPEC_CHOICE,
	SPEC_NAME,
	SPEC_TEXTS,
	SPEC_KEYS,
	SPEC_LABELS,
	SPEC_QUERIES,
	SPEC_GAUGES,
	SPEC_ACTUATOR,
	SPEC_GROUP,
	SPEC_MAP,
	SPEC_METRICS,
	SPEC_SLO,
	SPEC_PARAMETERS,
	SPEC_PAUSED,
	SPEC_CALL,
};

static const struct spec_row {
	enum spec_kind kind;
	const char *name;
	enum spec_type type;
	int64_t min, max;
	const char *choices; /* allowed values, separated by | */
} spec_rows[] = {
#define SPEC(kind, name, type, min, max, label) \
	{ SPEC_##kind, name, SPEC_##type, min, max, NULL },
#define CHOICE(kind, name, words, label) \
	{ SPEC_##kind, name, SPEC_CHOICE, 0, 0, words },
#include "storage/state/spec.def"
};

enum {
	/* must equal METRIC_GAUGE_NAME_MAX, which this layer cannot include */
	GAUGE_NAME_MAX = 64,
};
enum { NEAR_MAX = 2 }; /* largest edit distance for a suggestion */

static const struct spec_row *
spec_find(enum spec_kind kind, struct str name)
{
	for (size_t i = 0; i < ARRAY_LEN(spec_rows); i++)
		if (spec_rows[i].kind == kind &&
		    str_eq_c(name, spec_rows[i].name))
			return &spec_rows[i];
	return NULL;
}

/* Reports an unknown field and suggests a known one that is similar or a prefix
 * of it, as in min_replicas. */
static enum err
unknown_field(enum spec_kind kind, struct str name, struct diag *diag)
{
	const char *near = NULL;
	unsigned best = NEAR_MAX + 1;

	for (size_t i = 0; i < ARRAY_LEN(spec_rows); i++) {
		struct str known = str_from_c(spec_rows[i].name);
		unsigned d = str_starts_with(name, known) ||
		    (spec_rows[i].type == SPEC_CALL && str_starts_with(known, name)) ?
		    NEAR_MAX : str_distance(name, known);

		if (spec_rows[i].kind == kind && d < best) {
			best = d;
			near = spec_rows[i].name;
		}
	}
	if (name.len > STATE_NAME_MAX)
		name.len = STATE_NAME_MAX;
	if (near != NULL)
		return err_set(diag, ERR_INVAL,
		    "unknown field \"" STR_FMT "\": did you mean \"%s\"?",
		    STR_ARG(name), near);
	return err_set(diag, ERR_INVAL, "unknown field \"" STR_FMT "\"; guard "
	    "and breaker settings belong under \"settings\"",
	    STR_ARG(name));
}

static enum err
check_texts(const struct spec_row *row, struct value v, struct diag *diag)
{
	if (v.tag != VALUE_ARRAY)
		return err_set(diag, ERR_INVAL, "%s: expected a list of strings",
		    row->name);
	if ((int64_t)v.len > row->max)
		return err_set(diag, ERR_INVAL, "%s: at most %lld are allowed",
		    row->name, (long long)row->max);
	for (uint32_t i = 0; i < v.len; i++)
		if (v.items[i].tag != VALUE_STRING)
			return err_set(diag, ERR_INVAL,
			    "%s: item %u is %s, expected a string", row->name,
			    (unsigned)i + 1, value_type_name(v.items[i]));
	return OK;
}

static enum err
check_labels(const struct spec_row *row, struct value v, struct diag *diag)
{
	if (v.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL,
		    "%s: expected a map of strings", row->name);
	if ((int64_t)v.len > row->max)
		return err_set(diag, ERR_INVAL, "%s: at most %lld are allowed",
		    row->name, (long long)row->max);
	for (uint32_t i = 0; i < v.len; i++)
		if (v.pairs[i].key.tag != VALUE_STRING ||
		    v.pairs[i].val.tag != VALUE_STRING)
			return err_set(diag, ERR_INVAL,
			    "%s: names and values must be text", row->name);
	return OK;
}

static enum err
check_queries(const struct spec_row *row, struct value v, struct diag *diag)
{
	enum err e = check_labels(row, v, diag);

	for (uint32_t i = 0; e == OK && i < v.len; i++) {
		struct str query = value_str(v.pairs[i].val);

		e = state_name_check(value_str(v.pairs[i].key),
		    "name of a query", false, diag);
		if (e == OK && (query.len == 0 || query.len > SPEC_QUERY_MAX))
			e = err_set(diag, ERR_INVAL,
			    "%s: a query has 1 to %d bytes", row->name,
			    SPEC_QUERY_MAX);
	}
	return e;
}

static enum err
check_gauges(const struct spec_row *row, struct value v, struct diag *diag)
{
	enum err e = check_labels(row, v, diag);

	for (uint32_t i = 0; e == OK && i < v.len; i++) {
		struct str name = value_str(v.pairs[i].key);
		struct str merge = value_str(v.pairs[i].val);

		e = state_name_check(name, "name of a gauge", false, diag);
		if (e == OK && name.len > GAUGE_NAME_MAX)
			e = err_set(diag, ERR_INVAL,
			    "%s: a name has at most %d bytes", row->name,
			    GAUGE_NAME_MAX);
		if (e == OK && metric_name_is_builtin(name))
			e = err_set(diag, ERR_INVAL, "%s: " STR_FMT " is a "
			    "built-in metric", row->name, STR_ARG(name));
		if (e == OK && !str_eq_c(merge, "sum") &&
		    !str_eq_c(merge, "max") && !str_eq_c(merge, "last"))
			e = err_set(diag, ERR_INVAL, "%s: " STR_FMT ": "
			    "expected \"sum\", \"max\" or \"last\"",
			    row->name, STR_ARG(name));
	}
	return e;
}

#define ACTUATOR(FIELD) \
	FIELD(agent, STR, OPTIONAL, "agent id") \
	FIELD(labels, MAP, OPTIONAL, "label selector") \
	FIELD(plugin, NAME, OPTIONAL, "name of one of the agent's plugins") \
	FIELD(resource, STR, OPTIONAL, "what the plugin scales")
WIRE_STRUCT(actuator, ACTUATOR)

static enum err
check_actuator(const struct spec_row *row, struct value v, struct diag *diag)
{
	static const struct wire_spec fields[] = { ACTUATOR(WIRE_SPEC) };
	struct actuator actuator;
	struct value labels;
	enum err e = wire_check(v, fields, ARRAY_LEN(fields), row->name, diag);

	if (e != OK)
		return e;
	actuator_read(v, &actuator);
	if ((actuator.plugin.p != NULL) != (actuator.resource.p != NULL))
		return err_set(diag, ERR_INVAL, "%s: specify both plugin and resource, or neither",
		    row->name);
	if (actuator.resource.p != NULL)
		e = name_check(NAME_TEXT, actuator.resource, "resource of the actuator", diag);
	if (e != OK)
		return e;
	labels = actuator.labels;
	if ((actuator.agent.p != NULL) == value_defined(labels))
		return err_set(diag, ERR_INVAL,
		    "%s: specify either agent or labels", row->name);
	if (value_defined(labels) && labels.len == 0)
		return err_set(diag, ERR_INVAL, "%s: at least one label is "
		    "required",
		    row->name);
	if (value_defined(labels))
		return check_labels(row, labels, diag);
	return state_name_check(actuator.agent, "agent of the actuator", false,
	    diag);
}

#define GROUP(FIELD) \
	FIELD(name, STR, REQUIRED, "name of the group") \
	FIELD(max, U64, REQUIRED, "maximum of the group") \
	FIELD(weight, U64, OPTIONAL, "units per replica") \
	FIELD(priority, I64, OPTIONAL, "priority within the group")

static enum err
check_group(const struct spec_row *row, struct value v, struct diag *diag)
{
	static const struct wire_spec fields[] = { GROUP(WIRE_SPEC) };
	enum err e = wire_check(v, fields, ARRAY_LEN(fields), row->name, diag);
	struct row_group group;

	if (e != OK)
		return e;
	row_group_read(v, &group);
	if (group.max < 1 || group.max > INT32_MAX)
		return err_set(diag, ERR_INVAL, "%s: max is not between 1 and %d",
		    row->name, INT32_MAX);
	if (group.weight < 1 || group.weight > ROW_GROUP_WEIGHT_MAX)
		return err_set(diag, ERR_INVAL, "%s: weight is not between 1 and %d",
		    row->name, ROW_GROUP_WEIGHT_MAX);
	return state_name_check(group.name, "name of the group", false, diag);
}

static enum err
check_field(const struct spec_row *row, struct value v, struct diag *diag)
{
	switch (row->type) {
	case SPEC_INT:
		if (v.tag != VALUE_INT)
			return err_set(diag, ERR_INVAL,
			    "%s: expected an integer, got %s", row->name,
			    value_type_name(v));
		if (v.i < row->min || v.i > row->max)
			return err_set(diag, ERR_INVAL,
			    "%s: %lld is not between %lld and %lld", row->name,
			    (long long)v.i, (long long)row->min,
			    (long long)row->max);
		return OK;
	case SPEC_TEXT:
	case SPEC_CHOICE:
		if (v.tag != VALUE_STRING)
			return err_set(diag, ERR_INVAL, "%s: expected a "
			    "string, got %s", row->name, value_type_name(v));
		return row->choices == NULL ? OK :
		    spec_check_choice(row->choices, v, row->name, diag);
	case SPEC_NAME:
		return v.tag == VALUE_STRING ? state_name_check(value_str(v),
		    row->name, false, diag) : err_set(diag, ERR_INVAL,
		    "%s: expected a string, got %s", row->name, value_type_name(v));
	case SPEC_TEXTS:
	case SPEC_KEYS:
		return check_texts(row, v, diag);
	case SPEC_LABELS:
		return check_labels(row, v, diag);
	case SPEC_QUERIES:
		return check_queries(row, v, diag);
	case SPEC_GAUGES:
		return check_gauges(row, v, diag);
	case SPEC_GROUP:
		return check_group(row, v, diag);
	case SPEC_ACTUATOR:
		return check_actuator(row, v, diag);
	case SPEC_MAP:
		return v.tag == VALUE_OBJECT ? OK : err_set(diag, ERR_INVAL,
		    "%s: expected a map, got %s", row->name, value_type_name(v));
	case SPEC_CALL:
		return call_settings_check_field("", value_string_c(row->name), v, NULL, diag);
	case SPEC_METRICS:
	case SPEC_SLO:
	case SPEC_PAUSED:
	case SPEC_PARAMETERS: /* scaling_spec_check() validates the contents. */
		return v.tag != VALUE_NULL ? OK : err_set(diag, ERR_INVAL,
		    "%s: expected a value, got null", row->name);
	}
	return OK;
}

static enum err
check_spec(enum spec_kind kind, struct value spec, struct diag *diag)
{
	if (spec.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL,
		    "expected a map of fields, got %s", value_type_name(spec));
	for (uint32_t i = 0; i < spec.len; i++) {
		struct value name = spec.pairs[i].key;
		const struct spec_row *row;
		enum err e;

		if (name.tag != VALUE_STRING)
			return err_set(diag, ERR_INVAL,
			    "field names must be strings, got %s",
			    value_type_name(name));
		row = spec_find(kind, value_str(name));
		if (row == NULL)
			return unknown_field(kind, value_str(name), diag);
		e = check_field(row, spec.pairs[i].val, diag);
		if (e != OK)
			return e;
	}
	return OK;
}

/* Fields that are validated against each other. */
#define TARGET_FIELDS(FIELD) \
	FIELD(min, I64, REQUIRED, "minimum replicas") \
	FIELD(max, I64, REQUIRED, "maximum replicas") \
	FIELD(replicas, ANY, OPTIONAL, "replica count before the first decision") \
	FIELD(depends_on, LIST, OPTIONAL, "keys of circuits")
WIRE_STRUCT(target_fields, TARGET_FIELDS)
#define CIRCUIT_FIELDS(FIELD) \
	FIELD(service, STR, REQUIRED, "protected service") \
	FIELD(scope, STR, OPTIONAL, "fleet, zone or agent") \
	FIELD(each, STR, OPTIONAL, "instance")
WIRE_STRUCT(circuit_fields, CIRCUIT_FIELDS)

static enum err
check_depends(struct value keys, struct diag *diag)
{
	for (uint32_t i = 0; value_defined(keys) && i < keys.len; i++) {
		struct diag cause = { 0 };
		struct state_key key;
		enum err e = state_object_key(value_str(keys.items[i]),
		    ROW_CIRCUIT, &key, &cause);

		if (e != OK)
			return err_set(diag, e, "depends_on: %s", cause.text);
	}
	return OK;
}

/* A group never reduces a target below its minimum, so that must fit. */
static enum err
check_min_fits_group(struct value raw, struct diag *diag)
{
	struct row_target_spec spec;

	row_target_spec_read(raw, &spec);
	if (!spec.group.known || spec.min * spec.group.weight <= spec.group.max)
		return OK;
	return err_set(diag, ERR_INVAL,
	    "group: min (%llu) times weight (%llu) is above the group's max (%llu)",
	    (unsigned long long)spec.min, (unsigned long long)spec.group.weight,
	    (unsigned long long)spec.group.max);
}

enum err
state_check_target(struct value spec, struct diag *diag)
{
	static const struct wire_spec fields[] = { TARGET_FIELDS(WIRE_SPEC) };
	struct target_fields parsed;
	int64_t replicas;
	enum err e = check_spec(SPEC_TARGET, spec, diag);

	if (e == OK)
		e = wire_check_types(spec, fields, ARRAY_LEN(fields), NULL,
		    diag);
	if (e == OK)
		e = scaling_spec_check(spec, diag);
	if (e == OK)
		e = check_min_fits_group(spec, diag);
	target_fields_read(spec, &parsed);
	if (e != OK)
		return e;
	if (parsed.min > parsed.max)
		return err_set(diag, ERR_INVAL,
		    "min (%lld) is above max (%lld)", (long long)parsed.min,
		    (long long)parsed.max);
	replicas = parsed.replicas.tag == VALUE_INT ? parsed.replicas.i :
						      parsed.min;
	if (replicas < parsed.min || replicas > parsed.max)
		return err_set(diag, ERR_INVAL,
		    "replicas: %lld is not between min (%lld) and max (%lld)",
		    (long long)replicas, (long long)parsed.min,
		    (long long)parsed.max);
	return check_depends(parsed.depends_on, diag);
}

enum err
state_check_circuit(struct value spec, struct diag *diag)
{
	static const struct wire_spec fields[] = { CIRCUIT_FIELDS(WIRE_SPEC) };
	struct circuit_fields parsed;
	enum err e = check_spec(SPEC_CIRCUIT, spec, diag);

	if (e == OK)
		e = wire_check_types(spec, fields, ARRAY_LEN(fields), NULL,
		    diag);
	circuit_fields_read(spec, &parsed);
	if (e == OK && parsed.each.p != NULL && parsed.scope.p != NULL &&
	    !str_eq_c(parsed.scope, "fleet"))
		e = err_set(diag, ERR_INVAL,
		    "each: per-instance breakers require scope fleet");
	return e;
}

/* Actuator selection. The CLI uses it too, so it must not depend on the store. */

bool
state_lease_eligible(const struct row_agent *agent, struct str key,
    const struct row_actuator *actuator, bool namespace_assigned)
{
	struct state_key parts;

	return row_labels_match(actuator->labels, agent->labels) &&
	    state_key_parse(key, &parts, NULL) == OK && str_eq(agent->region, parts.region) &&
	    row_agent_actuates(agent->actuates, key, namespace_assigned);
}
