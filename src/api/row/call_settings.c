/* Table-driven parsing, layering and normalization of call settings. */
#include "api/row/call_settings.h"

#include <math.h>
#include <stddef.h>

#include "base/typo_suggest.h"

enum {
	TYPO_DISTANCE_MAX = 3,
	NAME_SHOWN_MAX = 40,
	CUSTOM_DEPTH_MAX = 8,
	NUMBER_SCALE = 1000000, /* Six decimal places bound the length of the JSON. */
};

const char *const retry_condition_names[] = { "connect_failure", "error", "timeout",
	"gateway_error", "5xx", "overload", NULL };

const struct call_field call_fields[] = {
#define CALL_SETTING(name, type, min, max, help) \
	{ "", #name, #name, help, CALL_FIELD_##type, min, max, 0, \
		offsetof(struct call_settings, name) },
#define CALL_OPTION(group, name, type, min, max, fallback, help) \
	{ #group, #name, #group "." #name, help, CALL_FIELD_##type, min, max, fallback, \
		offsetof(struct call_settings, group.name) },
#include "api/row/call_settings.def"
	{ .group = "" },
};

#define MEMBER(type, settings, field) \
	(*(type *)((uintptr_t)(settings) + (field)->offset))

static bool
is_option(const struct call_field *f)
{
	return f->group[0] != '\0';
}

/* Parsing */

/* Returns the field, or NULL after filling `diag`. */
static const struct call_field *
find_field(const char *group, struct value key, struct diag *diag)
{
	struct str name = key.tag == VALUE_STRING ? value_str(key) : STR("");
	const char *near = NULL;
	unsigned best = TYPO_DISTANCE_MAX + 1;

	for (const struct call_field *f = call_fields; f->name != NULL; f++)
		if (strcmp(f->group, group) == 0 && str_eq_c(name, f->name))
			return f;
	if (key.tag != VALUE_STRING || str_eq_c(name, "true")) {
		err_set(diag, ERR_INVAL, "the name of a call setting must be a string; "
		    "in YAML, write \"on\" in quotes");
		return NULL;
	}
	while (name.len > NAME_SHOWN_MAX ||
	    (name.len != 0 && name.len < key.len && (name.p[name.len] & 0xc0) == 0x80))
		name.len--;
	for (const struct call_field *f = call_fields; f->name != NULL; f++) {
		unsigned distance = str_distance(name, str_from_c(f->name));

		if (distance < best && distance * 2 < strlen(f->name)) {
			best = distance;
			near = f->path;
		}
	}
	err_set(diag, ERR_INVAL, "unknown call setting \"%s%s" STR_FMT "\": %s%s%s", group,
	    group[0] == '\0' ? "" : ".", STR_ARG(name),
	    near == NULL ? "" : "did you mean \"", near == NULL ? "" : near,
	    near != NULL ? "\"?" : group[0] != '\0' ? "see `regent help retries`" :
	    "application-defined values belong under \"custom\"");
	return NULL;
}

static enum err
wrong_type(const struct call_field *f, const char *expected, struct value v,
    struct diag *diag)
{
	return err_set(diag, ERR_INVAL, "%s: expected %s, got %s (%s)", f->path, expected,
	    value_type_name(v), f->description);
}

static void
store_scalar(struct call_settings *s, const struct call_field *f, double number)
{
	if (f->type == CALL_FIELD_NUMBER)
		MEMBER(double, s, f) = number;
	else if (f->type == CALL_FIELD_FLAG)
		MEMBER(bool, s, f) = number != 0;
	else
		MEMBER(uint32_t, s, f) = (uint32_t)number;
}

static enum err
set_number(struct call_settings *s, const struct call_field *f, struct value v,
    struct diag *diag)
{
	double scale = f->type == CALL_FIELD_NUMBER ? NUMBER_SCALE : 1;
	double exact = value_to_double(v), number = round(fabs(exact) * scale) / scale;

	if (!value_is_number(v))
		return wrong_type(f, "a number", v, diag);
	if (exact < 0 || number < f->min || number > f->max)
		return err_set(diag, ERR_INVAL, "%s: %.10g is not between %.0f and %.0f",
		    f->path, exact, f->min, f->max);
	store_scalar(s, f, number);
	return OK;
}

static enum err
set_conditions(struct call_settings *s, const struct call_field *f, struct value v,
    struct diag *diag)
{
	uint32_t bits = 0;

	if (v.tag != VALUE_ARRAY && v.tag != VALUE_SET)
		return wrong_type(f, "a list of conditions", v, diag);
	for (uint32_t i = 0; i < v.len; i++) {
		const char *const *name = retry_condition_names;
		struct nearest nearest;

		if (v.items[i].tag != VALUE_STRING)
			return wrong_type(f, "the name of a condition", v.items[i], diag);
		nearest_init(&nearest, value_str(v.items[i]));
		for (; *name != NULL && !str_eq_c(nearest.name, *name); name++)
			nearest_try(&nearest, str_from_c(*name));
		if (*name == NULL)
			return nearest_fail(&nearest, "retry condition", diag);
		bits |= 1u << (name - retry_condition_names);
	}
	MEMBER(uint32_t, s, f) = bits;
	return OK;
}

static enum err
set_map(struct call_settings *s, const struct call_field *f, struct value v,
    struct diag *diag)
{
	struct buf json = { 0 };
	/* Shared children can make a small value too large to print. */
	bool fits = (double)value_total_size(v) <= 2 * f->max &&
	    value_depth(v) <= CUSTOM_DEPTH_MAX;

	if (v.tag != VALUE_OBJECT)
		return wrong_type(f, "a map", v, diag);
	if (fits) {
		value_to_json(v, JSON_COMPACT, &json);
		fits = (double)json.len <= f->max;
		buf_fini(&json);
	}
	if (!fits)
		return err_set(diag, ERR_INVAL, "%s: too large to deliver; the limit is "
		    "%.0f bytes of JSON and %d levels", f->path, f->max, CUSTOM_DEPTH_MAX);
	MEMBER(struct value, s, f) = v;
	return OK;
}

/* Turns a group on with its defaults, unless a lower layer has done so. */
static void
enable_group(struct call_settings *s, const struct call_field *group)
{
	if (MEMBER(bool, s, group))
		return;
	MEMBER(bool, s, group) = true;
	for (const struct call_field *f = group + 1; is_option(f); f++)
		store_scalar(s, f, MAX(f->fallback, 0.0));
}

static enum err set_fields(struct call_settings *s, const char *group, struct value map,
    struct diag *diag);

static enum err
set_group(struct call_settings *s, const struct call_field *group, struct value v,
    struct diag *diag)
{
	const struct call_field *first = group + 1;
	enum err e;

	enable_group(s, group);
	if (value_is_number(v))
		return set_number(s, first, v, diag);
	if (v.tag != VALUE_OBJECT)
		return wrong_type(group, "a number or a map", v, diag);
	e = set_fields(s, group->name, v, diag);
	if (e != OK)
		return e;
	if (first->fallback < 0 && value_object_find(v, first->name) == NULL)
		return err_set(diag, ERR_INVAL, "%s is required", first->path);
	if (s->retries.backoff_ms <= s->retries.max_backoff_ms)
		return OK;
	/* The bound that was written overrides the one that was inherited. */
	if (value_object_find(v, "max_backoff_ms") == NULL)
		s->retries.max_backoff_ms = s->retries.backoff_ms;
	else if (value_object_find(v, "backoff_ms") == NULL)
		s->retries.backoff_ms = s->retries.max_backoff_ms;
	else
		return err_set(diag, ERR_INVAL, "retries.max_backoff_ms is below backoff_ms");
	return OK;
}

static enum err
set_field(struct call_settings *s, const struct call_field *f, struct value v,
    struct diag *diag)
{
	switch (f->type) {
	case CALL_FIELD_GROUP:
		return set_group(s, f, v, diag);
	case CALL_FIELD_CONDITIONS:
		return set_conditions(s, f, v, diag);
	case CALL_FIELD_MAP:
		return set_map(s, f, v, diag);
	case CALL_FIELD_FLAG:
		store_scalar(s, f, v.tag == VALUE_TRUE);
		return value_is_bool(v) ? OK : wrong_type(f, "true or false", v, diag);
	case CALL_FIELD_INTEGER:
	case CALL_FIELD_NUMBER:
		break;
	}
	return set_number(s, f, v, diag);
}

/* Sets each valid field of `map`, and returns the first error. */
static enum err
set_fields(struct call_settings *s, const char *group, struct value map, struct diag *diag)
{
	enum err e = OK;

	for (uint32_t i = 0; map.tag == VALUE_OBJECT && i < map.len; i++) {
		const struct call_field *f = find_field(group, map.pairs[i].key, diag);
		struct call_settings next = *s;

		if (f != NULL && set_field(&next, f, map.pairs[i].val, diag) == OK) {
			*s = next;
		} else {
			e = ERR_INVAL;
			diag = NULL;
		}
	}
	return e;
}

/* Retries without a budget would multiply the load on a failing service. */
static void
add_default_budget(struct call_settings *s)
{
	if (s->retries.is_set)
		enable_group(s, find_field("", value_string_c("retry_budget"), NULL));
}

enum err
call_settings_parse(struct value v, struct call_settings *ret, struct diag *diag)
{
	struct call_settings s = { 0 };
	enum err e = set_fields(&s, "", v, diag);

	if (value_defined(v) && v.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL, "expected a map of call settings, got %s",
		    value_type_name(v));
	add_default_budget(&s);
	if (e == OK)
		*ret = s;
	return e;
}

enum err
call_settings_check_field(const char *group, struct value name, struct value v,
    const struct call_field **ret_field, struct diag *diag)
{
	const struct call_field *f = find_field(group, name, diag);
	struct call_settings scratch = { 0 };

	if (f == NULL || (value_defined(v) && set_field(&scratch, f, v, diag) != OK))
		return ERR_INVAL;
	if (ret_field != NULL)
		*ret_field = f;
	return OK;
}

/* Normalized form */

static struct value
conditions_value(struct arena *arena, uint32_t bits)
{
	struct value *names = arena_array(arena, ARRAY_LEN(retry_condition_names),
	    sizeof(*names));
	size_t n = 0;

	for (unsigned i = 0; retry_condition_names[i] != NULL; i++)
		if ((bits & 1u << i) != 0)
			names[n++] = value_string_c(retry_condition_names[i]);
	return value_array(names, n);
}

static struct value
group_value(struct arena *arena, const struct call_settings *s, const char *group)
{
	struct value_pair *pairs = arena_array(arena, ARRAY_LEN(call_fields), sizeof(*pairs));
	size_t n = 0;

	for (const struct call_field *f = call_fields; f->name != NULL; f++) {
		struct value v = VALUE_UNDEF;

		if (strcmp(f->group, group) != 0)
			continue;
		switch (f->type) {
		case CALL_FIELD_INTEGER:
			if (is_option(f) || MEMBER(uint32_t, s, f) != 0)
				v = value_int(MEMBER(uint32_t, s, f));
			break;
		case CALL_FIELD_NUMBER:
			v = value_number_from_double(arena, MEMBER(double, s, f));
			break;
		case CALL_FIELD_FLAG:
			v = value_bool(MEMBER(bool, s, f));
			break;
		case CALL_FIELD_CONDITIONS:
			v = conditions_value(arena, MEMBER(uint32_t, s, f));
			break;
		case CALL_FIELD_MAP:
			v = MEMBER(struct value, s, f);
			break;
		case CALL_FIELD_GROUP:
			if (MEMBER(bool, s, f))
				v = group_value(arena, s, f->name);
			break;
		}
		if (value_defined(v))
			pairs[n++] = (struct value_pair){ value_string_c(f->name), v };
	}
	return n == 0 ? VALUE_UNDEF : value_object_from(pairs, n);
}

struct value
call_settings_value(struct arena *arena, const struct call_settings *settings)
{
	return group_value(arena, settings, "");
}

/* Layers */

static const struct value *
spec_field(struct value spec, const struct call_field *f)
{
	return is_option(f) ? NULL : value_object_find(spec, f->name);
}

bool
call_settings_in_spec(struct value spec)
{
	for (const struct call_field *f = call_fields; f->name != NULL; f++)
		if (spec_field(spec, f) != NULL)
			return true;
	return false;
}

struct value
call_settings_merge(struct arena *arena, struct value spec, struct value from_policy,
    struct diag *diag)
{
	struct value_pair pairs[ARRAY_LEN(call_fields)];
	struct call_settings s = { 0 };
	size_t n = 0;

	for (const struct call_field *f = call_fields; f->name != NULL; f++) {
		const struct value *v = spec_field(spec, f);

		if (v != NULL)
			pairs[n++] = (struct value_pair){ value_string_c(f->name), *v };
	}
	if (n == 0 && !value_defined(from_policy))
		return VALUE_UNDEF;
	if (set_fields(&s, "", value_object_from(pairs, n), diag) != OK)
		diag = NULL;
	IGNORE_RESULT(set_fields(&s, "", from_policy, diag));
	add_default_budget(&s);
	return call_settings_value(arena, &s);
}
