/* Table-driven validation of an entry of a target's `metrics`. */
#include "api/row/metric_entry.h"

#include <math.h>
#include <stdio.h>

#include "api/wire/wire.h"
#include "base/clock.h"
#include "base/name_validation.h"

enum { LOCATION_SIZE = 96 }; /* Holds a text such as "metrics[0]: object: name". */

const struct metric_traits metric_traits[METRIC_FROM__COUNT] = {
#define SOURCE(id, reader, shape, label, hpa_reason, ...) \
	{ METRIC_READER_##reader, METRIC_SHAPE_##shape, label, hpa_reason },
#include "api/row/metric_sources.def"
};

enum {
	TOTALS = 0 /* Bit set of the sources that have one value for the whole target. */
#define SOURCE(id, reader, shape, ...) \
	| (METRIC_SHAPE_##shape == METRIC_SHAPE_TOTAL) << METRIC_FROM_##id
#include "api/row/metric_sources.def"
};

const struct metric_field metric_fields[] = {
#define FIELD(parent, name, type, role, sources, choices, description) \
	{ parent, name, METRIC_FIELD_##type, METRIC_ROLE_##role, sources, choices, description },
#include "api/row/metric_fields.def"
	{ NULL },
};

bool
metric_is_sampled(enum metric_from from)
{
	return metric_traits[from].reader == METRIC_READER_KUBERNETES ||
	    metric_traits[from].reader == METRIC_READER_ACTUATOR;
}

/* Returns the field that selects the entry's source, or NULL. */
static const struct metric_field *
source_field(struct value entry)
{
	for (const struct metric_field *f = metric_fields; f->name != NULL; f++)
		if (f->role == METRIC_ROLE_SOURCE && value_defined(wire_get(entry, f->name)))
			return f;
	return NULL;
}

/* Returns the seconds of a valid duration, and otherwise 0. */
static int64_t
parse_duration_s(struct value v)
{
	int64_t s;

	return v.tag == VALUE_STRING && clock_parse_duration_in(value_str(v), "s", &s) && s > 0 &&
	    s <= SPEC_DRAIN_MAX_S ? s : 0;
}

void
metric_entry_read(struct value from, struct metric_entry *ret)
{
	const struct metric_field *source = source_field(from);

	ret->source = source == NULL ? VALUE_UNDEF : wire_get(from, source->name);
	ret->from = METRIC_FROM_AGENTS;
	while (source != NULL && source->sources != 1u << ret->from)
		ret->from++;
#define READ(name, type) WIRE_READ(name, type, OPTIONAL, "")
	READ(name, STR)
	READ(resource, STR)
	READ(container, STR)
	READ(query, STR)
	READ(server, STR)
	READ(utilization, ANY)
	READ(average, ANY)
	READ(per_replica, ANY)
	READ(value, ANY)
	READ(if_empty, ANY)
	READ(activation, ANY)
	READ(forecast, BOOL)
	READ(running, BOOL)
#undef READ
	ret->drain_s = parse_duration_s(wire_get(from, "drain"));
}

bool
metric_entry_has_target(const struct metric_entry *entry)
{
	return value_defined(entry->utilization) || value_defined(entry->average) ||
	    value_defined(entry->per_replica) || value_defined(entry->value);
}

struct str
metric_entry_name(struct arena *arena, const struct metric_entry *entry)
{
	struct str container = entry->container.len == 0 ? STR("") : entry->container;

	if (entry->from != METRIC_FROM_RESOURCE)
		return entry->name;
	return str_from_c(arena_printf(arena, STR_FMT "_%s%s" STR_FMT,
	    STR_ARG(entry->resource), value_defined(entry->average) ? "usage" : "avg",
	    container.len == 0 ? "" : ".", STR_ARG(container)));
}

enum err
spec_check_choice(const char *choices, struct value v, const char *at, struct diag *diag)
{
	struct buf expected = { 0 };
	enum err e = OK;

	for (const char *choice = choices; choice != NULL;) {
		size_t len = strcspn(choice, "|");
		bool last = choice[len] == '\0';

		if (v.tag == VALUE_STRING && str_eq(value_str(v), str_from(choice, len)))
			goto out;
		buf_printf(&expected, "%s\"%.*s\"", expected.len == 0 ? "" :
		    last ? " or " : ", ", (int)len, choice);
		choice = last ? NULL : choice + len + 1;
	}
	e = err_set(diag, ERR_INVAL, "%s: expected %s", at, buf_cstr(&expected));
out:
	buf_fini(&expected);
	return e;
}

static enum err check_map(struct value map, const char *parent, const char *at,
    struct diag *diag);

static enum err
check_value(const struct metric_field *field, struct value v, const char *at,
    struct diag *diag)
{
	double number = value_is_number(v) && isfinite(value_to_double(v)) ?
	    value_to_double(v) : -1;
	unsigned text_max = field->type == METRIC_FIELD_QUERY ? SPEC_QUERY_MAX : SPEC_TEXT_MAX;
	struct diag cause = { 0 };

	if (v.tag == VALUE_NULL)
		return err_set(diag, ERR_INVAL, "%s has no value", at);
	switch (field->type) {
	case METRIC_FIELD_NAME:
		if (v.tag != VALUE_STRING)
			return err_set(diag, ERR_INVAL, "%s: expected a string", at);
		return name_check(NAME_ID, value_str(v), "name", &cause) == OK ? OK :
		    err_set(diag, ERR_INVAL, "%s: %s", at, cause.text);
	case METRIC_FIELD_TEXT:
	case METRIC_FIELD_QUERY:
		return v.tag == VALUE_STRING && v.len > 0 && v.len <= text_max ? OK :
		    err_set(diag, ERR_INVAL, "%s: expected a string of 1 to %u bytes", at,
		    text_max);
	case METRIC_FIELD_CHOICE:
		return spec_check_choice(field->choices, v, at, diag);
	case METRIC_FIELD_PORT:
		return v.tag == VALUE_INT && v.i >= 1 && v.i <= UINT16_MAX ? OK :
		    err_set(diag, ERR_INVAL, "%s: expected a port from 1 to 65535", at);
	case METRIC_FIELD_PERCENT:
		return number >= 1 && number <= SPEC_UTILIZATION_MAX ? OK :
		    err_set(diag, ERR_INVAL, "%s: expected a percentage from 1 to %d, "
		    "such as 70", at, SPEC_UTILIZATION_MAX);
	case METRIC_FIELD_POSITIVE:
		return number > 0 ? OK :
		    err_set(diag, ERR_INVAL, "%s: expected a number above 0", at);
	case METRIC_FIELD_AMOUNT:
		return number >= 0 ? OK :
		    err_set(diag, ERR_INVAL, "%s: expected a number of at least 0", at);
	case METRIC_FIELD_DURATION:
		return parse_duration_s(v) != 0 ? OK : err_set(diag, ERR_INVAL,
		    "%s: expected a duration from 1s to 24h with a unit, such as 5m", at);
	case METRIC_FIELD_BOOLEAN:
		return value_is_bool(v) ? OK :
		    err_set(diag, ERR_INVAL, "%s: expected true or false", at);
	case METRIC_FIELD_MAP:
		return check_map(v, field->name, at, diag);
	}
	return OK;
}

/* Validates the fields below `parent`. The table bounds the recursion. */
static enum err
check_map(struct value map, const char *parent, const char *at, struct diag *diag)
{
	struct wire_spec known[ARRAY_LEN(metric_fields)];
	const struct metric_field *f;
	size_t n = 0;
	enum err e;

	for (f = metric_fields; f->name != NULL; f++)
		if (strcmp(f->parent, parent) == 0)
			known[n++] = (struct wire_spec){ f->name, WIRE_FIELD_ANY,
				f->role == METRIC_ROLE_REQUIRED && f->sources == 0 ?
				WIRE_FIELD_REQUIRED : WIRE_FIELD_OPTIONAL, f->description };
	e = wire_check(map, known, n, at, diag);
	for (f = metric_fields; e == OK && f->name != NULL; f++) {
		struct value v = value_get(map, value_string_c(f->name));
		char location[LOCATION_SIZE];

		if (strcmp(f->parent, parent) != 0 || !value_defined(v))
			continue;
		snprintf(location, sizeof(location), "%.60s: %.30s", at, f->name);
		e = check_value(f, v, location, diag);
	}
	return e;
}

/* Checks that the entry's fields suit its source. */
static enum err
check_combination(struct value entry, const char *at, struct diag *diag)
{
	const struct metric_field *source = source_field(entry);
	unsigned from = source == NULL ? 1u << METRIC_FROM_AGENTS : source->sources;
	const char *subject = source == NULL ? "a named metric" : source->name;
	bool scrapes_calls = from == 1u << METRIC_FROM_SCRAPE &&
	    str_eq_c(wire_str_or(entry, "name", STR("")), "request_rate");
	struct buf targets = { 0 };
	unsigned n_allowed = 0, n_given = 0;
	enum err e = OK;

	for (const struct metric_field *f = metric_fields; e == OK && f->name != NULL; f++) {
		bool given = f->sources != 0 && value_defined(wire_get(entry, f->name));
		bool allowed = (f->sources & from) != 0;

		if (f->role == METRIC_ROLE_REQUIRED && given != allowed) {
			e = err_set(diag, ERR_INVAL, "%s: specify either resource or %s", at,
			    f->name);
		} else if (given && !allowed) {
			e = err_set(diag, ERR_INVAL, "%s: %s cannot be used with %s%s; see "
			    "`regent help target`", at, f->name, subject,
			    source == NULL ? " that has no source" : "");
		} else if (f->role == METRIC_ROLE_TARGET && allowed) {
			buf_printf(&targets, "%s%s", n_allowed++ == 0 ? "" : " or ", f->name);
			n_given += given;
		}
	}
	if (e == OK && scrapes_calls && value_defined(wire_get(entry, "average")))
		e = err_set(diag, ERR_INVAL, "%s: request_rate is a total; use per_replica", at);
	if (e == OK && n_given != 1 && !scrapes_calls)
		e = err_set(diag, ERR_INVAL, "%s: %s takes %s%s", at, subject,
		    n_allowed > 1 ? "either " : "", buf_cstr(&targets));
	buf_fini(&targets);
	return e;
}

enum err
metric_entry_check(struct value entry, const char *at, struct diag *diag)
{
	enum err e = check_map(entry, "", at, diag);

	return e != OK ? e : check_combination(entry, at, diag);
}
