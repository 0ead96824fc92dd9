/* Encodes and decodes Rego types in OPA's JSON format, as used in capabilities
 * files and error details. */
#include "rego/types/types.h"

static void
add_list(const struct type_list *list, struct buf *out)
{
	for (size_t i = 0; i < list->n; i++) {
		buf_add_byte(out, i == 0 ? '[' : ',');
		type_to_json(list->items[i], out);
	}
	buf_add_byte(out, ']');
}

static void
add_array(const struct type *t, struct buf *out)
{
	if (t->array.rest != NULL) {
		buf_add_c(out, "\"dynamic\":");
		type_to_json(t->array.rest, out);
		buf_add_byte(out, ',');
	}
	if (t->array.list.n > 0) {
		buf_add_c(out, "\"static\":");
		add_list(&t->array.list, out);
		buf_add_byte(out, ',');
	}
	buf_add_c(out, "\"type\":\"array\"");
}

static void
add_object(const struct type *t, struct buf *out)
{
	if (t->object.open) {
		buf_add_c(out, "\"dynamic\":{\"key\":");
		type_to_json(t->object.key, out);
		buf_add_c(out, ",\"value\":");
		type_to_json(t->object.val, out);
		buf_add_c(out, "},");
	}
	for (size_t i = 0; i < t->object.n; i++) {
		buf_add_c(out, i == 0 ? "\"static\":[{\"key\":" : ",{\"key\":");
		value_to_json(t->object.props[i].key, JSON_COMPACT, out);
		buf_add_c(out, ",\"value\":");
		type_to_json(t->object.props[i].type, out);
		buf_add_byte(out, '}');
	}
	buf_add_c(out, t->object.n > 0 ? "]," : "");
	buf_add_c(out, "\"type\":\"object\"");
}

static void
add_arg(const struct type_arg *arg, struct buf *out)
{
	struct buf type = { 0 };

	type_to_json(arg->type, &type);
	if (arg->name.len == 0) {
		buf_add_str(out, buf_str(&type));
	} else {
		buf_add_c(out, "{\"name\":");
		value_to_json(value_string(arg->name), JSON_COMPACT, out);
		buf_add_byte(out, ',');
		buf_add(out, type.data + 1, type.len - 1);
	}
	buf_fini(&type);
}

static void
add_args(const struct type *t, bool named, bool with_result, struct buf *out)
{
	size_t n = t->function.n;

	with_result &= t->function.result.type != NULL;
	for (size_t i = 0; i < n + with_result; i++) {
		struct type_arg arg = i < n ? t->function.args[i] : t->function.result;

		if (!named)
			arg.name.len = 0;
		buf_add_c(out, i == 0 ? "\"args\":[" : ",");
		add_arg(&arg, out);
	}
	if (n + with_result > 0)
		buf_add_byte(out, ']');
}

static void
add_function(const struct type *t, struct buf *out)
{
	add_args(t, false, false, out);
	if (t->function.n > 0)
		buf_add_byte(out, ',');
	if (t->function.result.type != NULL) {
		buf_add_c(out, "\"result\":");
		type_to_json(t->function.result.type, out);
		buf_add_byte(out, ',');
	}
	buf_add_c(out, "\"type\":\"function\"");
	if (t->function.variadic != NULL) {
		buf_add_c(out, ",\"variadic\":");
		type_to_json(t->function.variadic, out);
	}
}

void
type_to_json(const struct type *t, struct buf *out)
{
	static const char *const names[] = { "null", "boolean", "number", "string" };

	if (t == NULL) {
		buf_add_c(out, "null");
		return;
	}
	buf_add_byte(out, '{');
	switch (t->kind) {
	case TYPE_NULL:
	case TYPE_BOOLEAN:
	case TYPE_NUMBER:
	case TYPE_STRING:
		buf_printf(out, "\"type\":\"%s\"", names[t->kind]);
		break;
	case TYPE_ARRAY:
		add_array(t, out);
		break;
	case TYPE_OBJECT:
		add_object(t, out);
		break;
	case TYPE_SET:
		if (t->of != NULL) {
			buf_add_c(out, "\"of\":");
			type_to_json(t->of, out);
			buf_add_byte(out, ',');
		}
		buf_add_c(out, "\"type\":\"set\"");
		break;
	case TYPE_UNION:
		if (t->members.n > 0) {
			buf_add_c(out, "\"of\":");
			add_list(&t->members, out);
			buf_add_byte(out, ',');
		}
		buf_add_c(out, "\"type\":\"any\"");
		break;
	case TYPE_FUNCTION:
		add_function(t, out);
		break;
	case TYPE_RECURSIVE:
		buf_add_c(out, "\"name\":");
		value_to_json(value_string(t->recursive.name), JSON_COMPACT, out);
		break;
	}
	buf_add_byte(out, '}');
}

void
type_match_to_json(const struct type *left, const struct type *right, struct buf *out)
{
	buf_add_c(out, "{\"a\":");
	type_to_json(left, out);
	buf_add_c(out, ",\"b\":");
	type_to_json(right, out);
	buf_add_byte(out, '}');
}

void
type_call_to_json(const struct type *const *have, size_t n, const struct type *function,
    bool with_result, struct buf *out)
{
	const struct type_list list = { have, n };

	buf_add_c(out, "{\"have\":");
	if (n > 0)
		add_list(&list, out);
	else
		buf_add_c(out, "[]");
	buf_add_c(out, ",\"want\":{");
	add_args(function, true, with_result, out);
	if (function->function.variadic != NULL) {
		buf_add_c(out, ",\"variadic\":");
		type_to_json(function->function.variadic, out);
	}
	buf_add_c(out, "}}");
}

/* -- reading -------------------------------------------------------------- */

struct json_reader {
	struct arena *arena;
	struct diag *diag;
	unsigned depth;
};

[[nodiscard]] static enum err read_type(struct json_reader *r, struct value v,
    const struct type **ret);

[[nodiscard]] static enum err
invalid_type(const struct json_reader *r, const char *reason)
{
	return err_set(r->diag, ERR_SYNTAX, "invalid type declaration: %s", reason);
}

/* Decodes the type in field `name`. Leaves `*ret` unchanged if the field is
 * absent or null. */
[[nodiscard]] static enum err
read_field(struct json_reader *r, struct value v, const char *name, const struct type **ret)
{
	const struct value *field = value_object_get_c(v, name);

	return field == NULL || field->tag == VALUE_NULL ? OK : read_type(r, *field, ret);
}

[[nodiscard]] static enum err
read_list(struct json_reader *r, struct value v, const char *name, struct type_list *ret)
{
	const struct value *field = value_object_get_c(v, name);
	const struct type **items;
	enum err e = OK;

	*ret = (struct type_list){ NULL, 0 };
	if (field == NULL || field->tag == VALUE_NULL)
		return OK;
	if (field->tag != VALUE_ARRAY)
		return invalid_type(r, "expected an array of types");
	items = arena_array(r->arena, field->len, sizeof(*items));
	for (size_t i = 0; i < field->len && e == OK; i++)
		e = read_type(r, field->items[i], &items[i]);
	*ret = (struct type_list){ items, field->len };
	return e;
}

[[nodiscard]] static enum err
read_props(struct json_reader *r, struct value list, struct type_prop **ret)
{
	struct type_prop *props = arena_array(r->arena, list.len, sizeof(*props));
	enum err e = OK;

	for (size_t i = 0; i < list.len && e == OK; i++) {
		const struct value *key = value_object_get_c(list.items[i], "key");

		if (key == NULL)
			return invalid_type(r, "a property has no key");
		props[i] = (struct type_prop){ *key, NULL };
		e = read_field(r, list.items[i], "value", &props[i].type);
		if (e == OK && props[i].type == NULL)
			return invalid_type(r, "a property has no value");
	}
	*ret = props;
	return e;
}

[[nodiscard]] static enum err
read_object(struct json_reader *r, struct value v, const struct type **ret)
{
	const struct value *fixed = value_object_get_c(v, "static");
	const struct value *rest = value_object_get_c(v, "dynamic");
	const struct type *key = NULL, *val = NULL;
	struct type_prop *props = NULL;
	size_t n = 0;
	enum err e = OK;

	if (fixed != NULL && fixed->tag == VALUE_ARRAY) {
		n = fixed->len;
		e = read_props(r, *fixed, &props);
	}
	if (e == OK && rest != NULL)
		e = read_field(r, *rest, "key", &key);
	if (e == OK && rest != NULL)
		e = read_field(r, *rest, "value", &val);
	if (e == OK && (key == NULL) != (val == NULL))
		e = invalid_type(r, "\"dynamic\" needs both a key and a value type");
	if (e == OK)
		*ret = key == NULL ? type_object(r->arena, props, n) :
				     type_object_open(r->arena, props, n, key, val);
	return e;
}

[[nodiscard]] static enum err
read_function(struct json_reader *r, struct value v, const struct type **ret)
{
	struct type_arg *args, result = { 0 };
	const struct type *variadic = NULL;
	struct type *function;
	struct type_list list;
	enum err e = read_list(r, v, "args", &list);

	if (e == OK)
		e = read_field(r, v, "result", &result.type);
	if (e == OK)
		e = read_field(r, v, "variadic", &variadic);
	if (e != OK)
		return e;
	args = arena_array(r->arena, list.n, sizeof(*args));
	for (size_t i = 0; i < list.n; i++)
		args[i] = (struct type_arg){ .type = list.items[i] };
	function = (struct type *)type_function(r->arena, args, list.n, result);
	function->function.variadic = variadic;
	*ret = function;
	return OK;
}

[[nodiscard]] static enum err
read_union(struct json_reader *r, struct value v, const struct type **ret)
{
	const struct type *all = NULL;
	struct type_list list;
	enum err e = read_list(r, v, "of", &list);

	for (size_t i = 0; i < list.n && e == OK; i++)
		all = type_or(r->arena, all, list.items[i]);
	*ret = list.n == 0 ? &type_any : list.n == 1 ? type_union(r->arena, list.items, 1) : all;
	return e;
}

[[nodiscard]] static enum err
read_named(struct json_reader *r, struct str name, struct value v, const struct type **ret)
{
	static const struct {
		const char *name;
		const struct type *type;
	} simple[] = { { "null", &type_null }, { "boolean", &type_boolean },
		{ "number", &type_number }, { "string", &type_string } };
	const struct type *part = NULL;
	struct type_list list = { NULL, 0 };
	enum err e;

	for (size_t i = 0; i < ARRAY_LEN(simple); i++)
		if (str_eq_c(name, simple[i].name))
			return *ret = simple[i].type, OK;
	if (str_eq_c(name, "any"))
		return read_union(r, v, ret);
	if (str_eq_c(name, "object"))
		return read_object(r, v, ret);
	if (str_eq_c(name, "function"))
		return read_function(r, v, ret);
	if (str_eq_c(name, "set")) {
		e = read_field(r, v, "of", &part);
		if (e == OK)
			*ret = type_set(r->arena, part);
		return e;
	}
	if (!str_eq_c(name, "array"))
		return invalid_type(r, "unknown type name");
	e = read_list(r, v, "static", &list);
	if (e == OK)
		e = read_field(r, v, "dynamic", &part);
	if (e == OK)
		*ret = type_array(r->arena, list.items, list.n, part);
	return e;
}

/* TYPE_DEPTH_MAX bounds the recursion. */
[[nodiscard]] static enum err
read_type(struct json_reader *r, struct value v, const struct type **ret)
{
	const struct value *name = value_object_get_c(v, "type");
	enum err e;

	if (name == NULL || name->tag != VALUE_STRING)
		return invalid_type(r, "missing \"type\" field");
	if (r->depth == TYPE_DEPTH_MAX)
		return err_set(r->diag, ERR_LIMIT, "type is nested more than %d levels deep",
		    TYPE_DEPTH_MAX);
	r->depth++;
	e = read_named(r, value_str(*name), v, ret);
	r->depth--;
	return e;
}

enum err
type_from_json(struct arena *arena, struct value v, const struct type **ret, struct diag *diag)
{
	struct json_reader r = { .arena = arena, .diag = diag };

	return read_type(&r, v, ret);
}
