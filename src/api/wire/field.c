/* Typed accessors for the fields of object values, and schema validation
 * against a field table. */
#include "api/wire/wire.h"

#include "base/name_validation.h"
#include "base/typo_suggest.h"

static const char *const type_names[] = {
	[WIRE_FIELD_STR] = "text",
	[WIRE_FIELD_NAME] = "a valid name (letters, digits, '-', '_' and '.')",
	[WIRE_FIELD_U64] = "a non-negative integer",
	[WIRE_FIELD_I64] = "an integer",
	[WIRE_FIELD_BOOL] = "true or false",
	[WIRE_FIELD_LIST] = "a list",
	[WIRE_FIELD_MAP] = "a map",
	[WIRE_FIELD_ANY] = "anything",
};

static bool
is_of_type(struct value v, enum wire_field_type type)
{
	uint64_t u;

	switch (type) {
	case WIRE_FIELD_STR:
		return v.tag == VALUE_STRING;
	case WIRE_FIELD_NAME:
		return v.tag == VALUE_STRING && name_is_valid(NAME_ID, value_str(v));
	case WIRE_FIELD_U64:
		return value_to_u64(v, &u);
	case WIRE_FIELD_I64:
		return v.tag == VALUE_INT;
	case WIRE_FIELD_BOOL:
		return value_is_bool(v);
	case WIRE_FIELD_LIST:
		return v.tag == VALUE_ARRAY;
	case WIRE_FIELD_MAP:
		return v.tag == VALUE_OBJECT;
	case WIRE_FIELD_ANY:
		return value_defined(v);
	}
	return false;
}

struct value
wire_get(struct value object, const char *name)
{
	const struct value *v = NULL;

	if (object.tag == VALUE_OBJECT)
		v = value_object_get_c(object, name);
	return v == NULL ? VALUE_UNDEF : *v;
}

static bool
is_absent(struct value v)
{
	return v.tag == VALUE_UNDEFINED || v.tag == VALUE_NULL;
}

/* Validation */

static const struct wire_spec *
spec_find(const struct wire_spec specs[], size_t n, struct value key)
{
	if (key.tag != VALUE_STRING)
		return NULL;
	for (size_t i = 0; i < n; i++)
		if (str_eq_c(value_str(key), specs[i].name))
			return &specs[i];
	return NULL;
}

enum err
wire_check_types(struct value object, const struct wire_spec specs[], size_t n_specs,
    const char *context, struct diag *diag)
{
	const char *colon = context == NULL ? "" : ": ";

	if (context == NULL)
		context = "";
	for (size_t i = 0; i < n_specs; i++) {
		struct value v = wire_get(object, specs[i].name);

		if (!is_absent(v) && !is_of_type(v, specs[i].type))
			return err_set(diag, ERR_INVAL, "%s%sfield \"%s\" is not %s", context,
			    colon, specs[i].name, type_names[specs[i].type]);
		if (specs[i].need == WIRE_FIELD_REQUIRED &&
		    (v.tag == VALUE_UNDEFINED ||
			(v.tag == VALUE_NULL && specs[i].type != WIRE_FIELD_ANY)))
			return err_set(diag, ERR_INVAL, "%s%sfield \"%s\" is missing", context,
			    colon, specs[i].name);
	}
	return OK;
}

static enum err
unknown_field(struct str name, const struct wire_spec specs[], size_t n_specs, const char *context,
    struct diag *diag)
{
	struct nearest nearest;

	nearest_init(&nearest, name);
	for (size_t i = 0; i < n_specs; i++)
		nearest_try(&nearest, str_from_c(specs[i].name));
	name.len = MIN(name.len, (size_t)WIRE_TEXT_MAX / 4);
	if (n_specs == 0)
		return err_set(diag, ERR_INVAL, "%s: unknown field \"" STR_FMT "\"", context,
		    STR_ARG(name));
	return err_set(diag, ERR_INVAL,
	    "%s: unknown field \"" STR_FMT "\"; did you mean \"" STR_FMT "\"?", context,
	    STR_ARG(name), STR_ARG(nearest.best));
}

enum err
wire_check(struct value object, const struct wire_spec specs[], size_t n_specs, const char *context,
    struct diag *diag)
{
	if (object.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL, "%s: expected a map, got %s", context,
		    value_type_name(object));
	for (uint32_t i = 0; i < object.len; i++) {
		struct value key = object.pairs[i].key;

		if (spec_find(specs, n_specs, key) != NULL)
			continue;
		if (key.tag != VALUE_STRING)
			return err_set(diag, ERR_INVAL, "%s: field names must be strings, got %s",
			    context, value_type_name(key));
		return unknown_field(value_str(key), specs, n_specs, context, diag);
	}
	return wire_check_types(object, specs, n_specs, context, diag);
}

/* Accessors */

static enum err
get_typed(struct value object, const char *name, enum wire_field_type type, struct value *ret,
    struct diag *diag)
{
	struct value v = wire_get(object, name);

	if (is_absent(v))
		return err_set(diag, ERR_INVAL, "field \"%s\" is missing", name);
	if (!is_of_type(v, type))
		return err_set(diag, ERR_INVAL, "field \"%s\" is not %s", name, type_names[type]);
	*ret = v;
	return OK;
}

enum err
wire_get_str(struct value object, const char *name, struct str *ret, struct diag *diag)
{
	struct value v;
	enum err e = get_typed(object, name, WIRE_FIELD_STR, &v, diag);

	if (e == OK)
		*ret = value_str(v);
	return e;
}

enum err
wire_get_u64(struct value object, const char *name, uint64_t *ret, struct diag *diag)
{
	struct value v;
	enum err e = get_typed(object, name, WIRE_FIELD_U64, &v, diag);

	if (e == OK)
		(void)value_to_u64(v, ret);
	return e;
}

struct str
wire_str_or(struct value object, const char *name, struct str fallback)
{
	struct value v = wire_get(object, name);

	return v.tag == VALUE_STRING ? value_str(v) : fallback;
}

uint64_t
wire_u64_or(struct value object, const char *name, uint64_t fallback)
{
	uint64_t u;

	return value_to_u64(wire_get(object, name), &u) ? u : fallback;
}

int64_t
wire_i64_or(struct value object, const char *name, int64_t fallback)
{
	struct value v = wire_get(object, name);

	return v.tag == VALUE_INT ? v.i : fallback;
}

bool
wire_bool_or(struct value object, const char *name, bool fallback)
{
	struct value v = wire_get(object, name);

	return value_is_bool(v) ? v.tag == VALUE_TRUE : fallback;
}

/* Constructors */

struct value
wire_object(struct arena *arena, const struct wire_field fields[])
{
	struct value_pair *pairs;
	size_t n = 0, n_fields = 0;

	while (fields[n_fields].name != NULL)
		n_fields++;
	pairs = arena_array(arena, n_fields, sizeof(*pairs));
	for (size_t i = 0; i < n_fields; i++)
		if (value_defined(fields[i].value))
			pairs[n++] = (struct value_pair){ value_string_c(fields[i].name),
				fields[i].value };
	return value_object_from(pairs, n);
}

struct value
wire_select_fields(struct arena *arena, struct value object, const char *const names[], size_t n)
{
	struct value_pair *pairs = arena_array(arena, n, sizeof(*pairs));
	size_t k = 0;

	for (size_t i = 0; i < n; i++) {
		struct value v = wire_get(object, names[i]);

		if (value_defined(v))
			pairs[k++] = (struct value_pair){ value_string_c(names[i]), v };
	}
	return value_object_from(pairs, k);
}

struct value
wire_u64(struct arena *arena, uint64_t u)
{
	return value_number_from_u64(arena, u);
}
