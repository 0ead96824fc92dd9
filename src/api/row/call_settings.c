/* Table-driven parsing, layering and normalization of call settings. */
#include "api/row/call_settings.h"

#include <math.h>
#include <stddef.h>
#include <stdio.h>

#include "base/typo_suggest.h"
#include "value/duration.h"

enum {
	TEXT_SHOWN_MAX = 40,
	CUSTOM_DEPTH_MAX = 8,
	NUMBER_SCALE = 1000000, /* Six decimal places bound the length of the JSON. */
};

const char *const retry_condition_names[] = { "connect_failure", "error", "timeout",
	"gateway_error", "5xx", "overload", NULL };

/* A field's name in the normalized form and in struct call_settings, by type. */
#define KEY_DURATION(name) name##_ms
#define KEY_INTEGER(name) name
#define KEY_NUMBER(name) name
#define KEY_FLAG(name) name
#define KEY_CONDITIONS(name) name
#define KEY_MAP(name) name
#define KEY_GROUP(name) name
#define KEY_TEXT(key) #key
#define FIELD(group, name, path, help, key, ...) \
	{ group, name, path, help, KEY_TEXT(key), __VA_ARGS__ },

const struct call_field call_fields[] = {
#define CALL_SETTING(name, type, min, max, help) \
	FIELD("", #name, #name, help, KEY_##type(name), CALL_FIELD_##type, min, max, 0, \
	    offsetof(struct call_settings, KEY_##type(name)))
#define CALL_OPTION(group, name, type, min, max, fallback, help) \
	FIELD(#group, #name, #group "." #name, help, KEY_##type(name), CALL_FIELD_##type, min, \
	    max, fallback, offsetof(struct call_settings, group.KEY_##type(name)))
#include "api/row/call_settings.def"
	{ .group = "" },
};

#define MEMBER(type, settings, field) (*(type *)((uintptr_t)(settings) + (field)->offset))

static bool
is_option(const struct call_field *f)
{
	return f->group[0] != '\0';
}

static const char *
name_in(const struct call_field *f, enum call_form form)
{
	return form == CALL_WRITTEN ? f->name : f->key;
}

const struct call_field *
call_field_find(const char *path)
{
	for (const struct call_field *f = call_fields; f->name != NULL; f++)
		if (strcmp(f->path, path) == 0)
			return f;
	return NULL;
}

/* Parsing */

/* Returns the start of a text for an error message, with whole UTF-8 characters. */
static struct str
shown(struct str text)
{
	size_t len = MIN(text.len, (size_t)TEXT_SHOWN_MAX);

	while (len != 0 && len < text.len && (text.p[len] & 0xc0) == 0x80)
		len--;
	return str_from(text.p, len);
}

/* Returns the field, or NULL after filling `diag`. */
static const struct call_field *
find_field(const char *group, struct value key, enum call_form form, struct diag *diag)
{
	struct str name = key.tag == VALUE_STRING ? value_str(key) : STR("");
	char path[2 * TEXT_SHOWN_MAX]; /* The name of a group is shorter than the shown text. */
	struct nearest nearest;

	for (const struct call_field *f = call_fields; f->name != NULL; f++)
		if (strcmp(f->group, group) == 0 && str_eq_c(name, name_in(f, form)))
			return f;
	if (key.tag != VALUE_STRING || str_eq_c(name, "true")) {
		err_set(diag, ERR_INVAL,
		    "the name of a call setting must be a string; in YAML, write \"on\" in quotes");
		return NULL;
	}
	snprintf(path, sizeof(path), "%s%s" STR_FMT, group, group[0] == '\0' ? "" : ".",
	    STR_ARG(shown(name)));
	nearest_init(&nearest, str_from_c(path));
	for (const struct call_field *f = call_fields; f->name != NULL; f++)
		if (strcmp(f->path, group) != 0)
			nearest_try(&nearest, str_from_c(f->path));
	err_set(diag, ERR_INVAL, "unknown call setting \"%s\"; did you mean \"" STR_FMT "\"? %s",
	    path, STR_ARG(nearest.best),
	    group[0] != '\0' ? "See `regent help retries`" :
			       "Application-defined values belong under \"custom\"");
	return NULL;
}

static enum err
wrong_type(const struct call_field *f, const char *expected, struct value v, struct diag *diag)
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
set_number(struct call_settings *s, const struct call_field *f, struct value v, struct diag *diag)
{
	double scale = f->type == CALL_FIELD_NUMBER ? NUMBER_SCALE : 1;
	double exact = value_to_double(v), number = round(fabs(exact) * scale) / scale;

	if (!value_is_number(v))
		return wrong_type(f, "a number", v, diag);
	if (exact < 0 || number < f->min || number > f->max)
		return err_set(diag, ERR_INVAL, "%s: %.10g is not between %.0f and %.0f", f->path,
		    exact, f->min, f->max);
	store_scalar(s, f, number);
	return OK;
}

static enum err
set_duration(struct call_settings *s, const struct call_field *f, struct value v, struct diag *diag)
{
	int64_t ns;
	enum err e;

	/* A policy may have computed the text, so the message shows it. */
	if (v.tag == VALUE_STRING && duration_read_ns(v, "", 0, INT64_MAX, &ns, NULL) != OK)
		return err_set(diag, ERR_INVAL,
		    "%s: expected a duration such as 500ms or 2s, got \"" STR_FMT "\"", f->path,
		    STR_ARG(shown(value_str(v))));
	e = duration_read_ns(v, f->path, (int64_t)f->min * NS_PER_MS, (int64_t)f->max * NS_PER_MS,
	    &ns, diag);
	if (e == OK)
		store_scalar(s, f, round((double)ns / NS_PER_MS));
	return e;
}

static enum err
set_conditions(struct call_settings *s, const struct call_field *f, struct value v,
    enum call_form form, struct diag *diag)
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
		if (*name != NULL)
			bits |= 1u << (name - retry_condition_names);
		else if (form == CALL_WRITTEN)
			return nearest_fail(&nearest, "retry condition", diag);
	}
	MEMBER(uint32_t, s, f) = bits;
	return OK;
}

static enum err
set_map(struct call_settings *s, const struct call_field *f, struct value v, struct diag *diag)
{
	struct buf json = { 0 };
	/* Shared children can make a small value too large to print. */
	bool fits = (double)value_total_size(v) <= 2 * f->max && value_depth(v) <= CUSTOM_DEPTH_MAX;

	if (v.tag != VALUE_OBJECT)
		return wrong_type(f, "a map", v, diag);
	if (fits) {
		value_to_json(v, JSON_COMPACT, &json);
		fits = (double)json.len <= f->max;
		buf_fini(&json);
	}
	if (!fits)
		return err_set(diag, ERR_INVAL,
		    "%s: too large to deliver; the limit is %.0f bytes of JSON and %d levels",
		    f->path, f->max, CUSTOM_DEPTH_MAX);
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
    enum call_form form, struct diag *diag);

static bool
has_option(struct value group, const char *path, enum call_form form)
{
	return value_object_find(group, name_in(call_field_find(path), form)) != NULL;
}

static enum err
set_group(struct call_settings *s, const struct call_field *group, struct value v,
    enum call_form form, struct diag *diag)
{
	const struct call_field *first = group + 1;
	enum err e;

	enable_group(s, group);
	if (value_is_number(v))
		return set_number(s, first, v, diag);
	if (v.tag != VALUE_OBJECT)
		return wrong_type(group, "a number or a map", v, diag);
	e = set_fields(s, group->name, v, form, diag);
	if (e != OK)
		return e;
	if (first->fallback < 0 && !has_option(v, first->path, form))
		return err_set(diag, ERR_INVAL, "%s is required", first->path);
	if (s->retries.backoff_ms <= s->retries.max_backoff_ms)
		return OK;
	/* The bound that was written overrides the one that was inherited. */
	if (!has_option(v, "retries.max_backoff", form))
		s->retries.max_backoff_ms = s->retries.backoff_ms;
	else if (!has_option(v, "retries.backoff", form))
		s->retries.backoff_ms = s->retries.max_backoff_ms;
	else
		return err_set(diag, ERR_INVAL, "retries.max_backoff is below backoff");
	return OK;
}

static enum err
set_field(struct call_settings *s, const struct call_field *f, struct value v, enum call_form form,
    struct diag *diag)
{
	switch (f->type) {
	case CALL_FIELD_GROUP:
		return set_group(s, f, v, form, diag);
	case CALL_FIELD_DURATION:
		return form == CALL_WRITTEN ? set_duration(s, f, v, diag) :
					      set_number(s, f, v, diag);
	case CALL_FIELD_CONDITIONS:
		return set_conditions(s, f, v, form, diag);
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

/* Sets each valid field of `map`, and returns the first error. A later version may have written
 * the normalized form, so an unknown name is no error there. */
static enum err
set_fields(struct call_settings *s, const char *group, struct value map, enum call_form form,
    struct diag *diag)
{
	enum err e = OK;

	for (uint32_t i = 0; map.tag == VALUE_OBJECT && i < map.len; i++) {
		const struct call_field *f = find_field(group, map.pairs[i].key, form, diag);
		struct call_settings next = *s;

		if (f != NULL && set_field(&next, f, map.pairs[i].val, form, diag) == OK) {
			*s = next;
		} else if (f != NULL || form == CALL_WRITTEN) {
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
		enable_group(s, call_field_find("retry_budget"));
}

enum err
call_settings_parse(struct value v, struct call_settings *ret, struct diag *diag)
{
	struct call_settings s = { 0 };
	enum err e = set_fields(&s, "", v, CALL_WRITTEN, diag);

	if (value_defined(v) && v.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL, "expected a map of call settings, got %s",
		    value_type_name(v));
	add_default_budget(&s);
	if (e == OK)
		*ret = s;
	return e;
}

void
call_settings_read(struct value normalized, struct call_settings *settings)
{
	(void)set_fields(settings, "", normalized, CALL_NORMALIZED, NULL);
	add_default_budget(settings);
}

enum err
call_settings_check_field(const char *group, struct value name, struct value v,
    const struct call_field **ret_field, struct diag *diag)
{
	const struct call_field *f = find_field(group, name, CALL_WRITTEN, diag);
	struct call_settings scratch = { 0 };

	if (f == NULL || (value_defined(v) && set_field(&scratch, f, v, CALL_WRITTEN, diag) != OK))
		return ERR_INVAL;
	if (ret_field != NULL)
		*ret_field = f;
	return OK;
}

/* Encoding */

static struct value
conditions_value(struct arena *arena, uint32_t bits)
{
	struct value *names = arena_array(arena, ARRAY_LEN(retry_condition_names), sizeof(*names));
	size_t n = 0;

	for (unsigned i = 0; retry_condition_names[i] != NULL; i++)
		if ((bits & 1u << i) != 0)
			names[n++] = value_string_c(retry_condition_names[i]);
	return value_array(names, n);
}

static struct value
group_value(struct arena *arena, const struct call_settings *s, const char *group,
    enum call_form form)
{
	struct value_pair *pairs = arena_array(arena, ARRAY_LEN(call_fields), sizeof(*pairs));
	size_t n = 0;

	for (const struct call_field *f = call_fields; f->name != NULL; f++) {
		struct value v = VALUE_UNDEF;

		if (strcmp(f->group, group) != 0)
			continue;
		switch (f->type) {
		case CALL_FIELD_INTEGER:
		case CALL_FIELD_DURATION:
			if (is_option(f) || MEMBER(uint32_t, s, f) != 0)
				v = f->type == CALL_FIELD_DURATION && form == CALL_WRITTEN ?
				    duration_value(arena, MEMBER(uint32_t, s, f) * NS_PER_MS) :
				    value_int(MEMBER(uint32_t, s, f));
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
				v = group_value(arena, s, f->name, form);
			break;
		}
		if (value_defined(v))
			pairs[n++] = (struct value_pair){ value_string_c(name_in(f, form)), v };
	}
	return n == 0 ? VALUE_UNDEF : value_object_from(pairs, n);
}

struct value
call_settings_value(struct arena *arena, const struct call_settings *settings, enum call_form form)
{
	return group_value(arena, settings, "", form);
}

/* Layers */

static const struct value *
spec_field(struct value spec, const struct call_field *f)
{
	return is_option(f) ? NULL : value_object_find(spec, f->name);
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
	if (set_fields(&s, "", value_object_from(pairs, n), CALL_WRITTEN, diag) != OK)
		diag = NULL;
	(void)set_fields(&s, "", from_policy, CALL_WRITTEN, diag);
	add_default_budget(&s);
	return call_settings_value(arena, &s, CALL_NORMALIZED);
}
