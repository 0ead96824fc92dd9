/* Validates the values in a GraphQL query: literals must have the expected
 * type, and variables must be defined and compatible. */
#include "rego/graphql/graphql.h"

#define NAME(v) STR_ARG(value_str(v))

/* gqlparser's ValueKind numbers. */
enum { VARIABLE, INT, FLOAT, STRING, BLOCK, BOOLEAN, NULL_VALUE, ENUM, LIST, OBJECT };

static int64_t
value_kind(struct value v)
{
	struct value kind = gql_get(v, "Kind");

	return kind.tag == VALUE_INT ? kind.i : -1;
}

/* Appends a value in query syntax. */
static void
print_value(struct value v, struct buf *out)
{
	struct value raw = gql_get(v, "Raw"), children = gql_get(v, "Children");
	int64_t kind = value_kind(v);

	if (kind == STRING || kind == BLOCK)
		value_to_rego(raw, out);
	else if (kind < LIST)
		buf_printf(out, "%s" STR_FMT, kind == VARIABLE ? "$" : "", NAME(raw));
	if (kind < LIST)
		return;
	buf_add_byte(out, kind == LIST ? '[' : '{');
	for (uint32_t i = 0; children.tag == VALUE_ARRAY && i < children.len; i++) {
		if (i > 0)
			buf_add_byte(out, ',');
		if (kind == OBJECT)
			buf_printf(out, STR_FMT ":", NAME(gql_get(children.items[i], "Name")));
		print_value(gql_get(children.items[i], "Value"), out);
	}
	buf_add_byte(out, kind == LIST ? ']' : '}');
}

static const char *
value_text(struct gql_check *c, struct value v)
{
	struct buf out = { 0 };

	print_value(v, &out);
	return buf_move(c->ctx->arena, &out).p;
}

/* -- variables ------------------------------------------------------------- */

/* Returns the variable's index in the current operation, or -1. */
static int64_t
find_variable(const struct gql_check *c, struct value v)
{
	const struct value *node = map_get(&c->declared, value_str(gql_get(v, "Raw")));

	return node == NULL ? -1 : node - c->variables.items;
}

static void
check_variable(struct gql_check *c, struct value v, struct gql_expected_type wanted)
{
	int64_t at = find_variable(c, v);
	struct value operation = gql_get(c->operation, "Name"), type, node;

	if (c->operation.tag != VALUE_OBJECT)
		return;
	if (at < 0) {
		if (gql_is(operation, ""))
			gql_error(c, v, "Variable \"%s\" is not defined.", value_text(c, v));
		else
			gql_error(c, v,
			    "Variable \"%s\" is not defined by operation \"" STR_FMT "\".",
			    value_text(c, v), NAME(operation));
		return;
	}
	node = c->variables.items[at];
	type = gql_get(node, "Type");
	if (wanted.type.tag == VALUE_OBJECT &&
	    !gql_types_compatible(type, wanted.type,
		gql_is_required(wanted.type) && !gql_has_default(node) && !wanted.has_default))
		gql_error(c, v,
		    "Variable \"%s\" of type \"" STR_FMT
		    "\" used in position expecting type \"" STR_FMT "\".",
		    value_text(c, v), NAME(gql_type_text(c->ctx, type)),
		    NAME(gql_type_text(c->ctx, wanted.type)));
}

/* -- types ----------------------------------------------------------------- */

static void
report_type_mismatch(struct gql_check *c, struct value v, struct gql_expected_type wanted)
{
	static const struct {
		const char *type, *text;
	} known[] = {
		{ "Int", "Int cannot represent non-integer value" },
		{ "String", "String cannot represent a non string value" },
		{ "Boolean", "Boolean cannot represent a non boolean value" },
		{ "Float", "Float cannot represent non numeric value" },
		{ "ID", "ID cannot represent a non-string and non-integer value" },
	};
	struct value type = gql_type_text(c->ctx, wanted.type);
	bool list = gql_get(wanted.type, "Elem").tag == VALUE_OBJECT;

	for (size_t i = 0; i < ARRAY_LEN(known); i++)
		if (!list && gql_is(wanted.named_type->name, known[i].type)) {
			gql_error(c, v, "%s: %s", known[i].text, value_text(c, v));
			return;
		}
	if (gql_kind_in(wanted.named_type, "E"))
		gql_error(c, v, "Enum \"" STR_FMT "\" cannot represent non-enum value: %s.",
		    NAME(type), value_text(c, v));
	else
		gql_error(c, v, "Expected value of type \"" STR_FMT "\", found %s.", NAME(type),
		    value_text(c, v));
}

/* Checks a @oneOf input object, which takes exactly one field. */
static void
check_one_of(struct gql_check *c, struct value v, const struct gql_type *named_type)
{
	struct value children = gql_get(v, "Children"), only, type;
	int64_t at;

	if (children.tag != VALUE_ARRAY || children.len != 1) {
		gql_error(c, v, "OneOf Input Object \"" STR_FMT "\" must specify exactly one key.",
		    NAME(named_type->name));
		return;
	}
	only = gql_get(children.items[0], "Value");
	if (value_kind(only) == NULL_VALUE)
		gql_error(c, v, "Field \"" STR_FMT "." STR_FMT "\" must be non-null.",
		    NAME(named_type->name), NAME(gql_get(named_type->fields.items[0], "Name")));
	at = value_kind(only) == VARIABLE ? find_variable(c, only) : -1;
	type = at < 0 ? VALUE_NIL : gql_get(c->variables.items[at], "Type");
	if (at >= 0 && !gql_is_required(type))
		gql_error(c, only,
		    "Variable \"%s\" is of type \"" STR_FMT
		    "\" but must be non-nullable to be used for OneOf Input Object \"" STR_FMT
		    "\".",
		    value_text(c, only), NAME(gql_type_text(c->ctx, type)), NAME(named_type->name));
}

static void
check_object(struct gql_check *c, struct value v, const struct gql_type *named_type)
{
	struct value children = gql_get(v, "Children");
	struct value fields = list_value(&named_type->fields);

	for (uint32_t i = 0; fields.tag == VALUE_ARRAY && i < fields.len; i++) {
		struct value type = gql_get(fields.items[i], "Type");
		struct value name = gql_get(fields.items[i], "Name");

		if (gql_is_required(type) && gql_find_by_name(c->ctx, children, name) == NULL &&
		    gql_get(fields.items[i], "DefaultValue").tag == VALUE_NULL)
			gql_error(c, v,
			    "Field \"" STR_FMT "." STR_FMT "\" of required type \"" STR_FMT
			    "\" was not provided.",
			    NAME(named_type->name), NAME(name), NAME(gql_type_text(c->ctx, type)));
	}
	if (gql_find_by_name(c->ctx, list_value(&named_type->directives),
		value_string_c("oneOf")) != NULL)
		check_one_of(c, v, named_type);
	for (uint32_t i = 0; children.tag == VALUE_ARRAY && i < children.len; i++) {
		struct value name = gql_get(children.items[i], "Name");

		if (gql_find_by_name(c->ctx, fields, name) == NULL)
			gql_error(c, children.items[i],
			    "Field \"" STR_FMT "\" is not defined by type \"" STR_FMT "\".",
			    NAME(name), NAME(named_type->name));
	}
}

static bool
is_one_of(const struct gql_type *named_type, const char *a, const char *b, const char *c)
{
	return gql_is(named_type->name, a) || gql_is(named_type->name, b) ||
	    gql_is(named_type->name, c);
}

/* Returns true for an integer that does not fit in 64 bits. */
static bool
is_too_long(struct gql_check *c, struct value v)
{
	struct value n;
	int64_t ignored;

	return value_kind(v) == INT &&
	    (value_number_parse(c->ctx->arena, value_str(gql_get(v, "Raw")), &n, NULL) != OK ||
		!value_to_int64(n, &ignored));
}

static void
check_type(struct gql_check *c, struct value v, struct gql_expected_type wanted)
{
	const struct gql_type *named_type = wanted.named_type;
	int64_t kind = value_kind(v);
	struct value raw = gql_get(v, "Raw");
	bool ok = true;

	if (kind == NULL_VALUE && gql_is_required(wanted.type))
		gql_error(c, v, "Expected value of type \"" STR_FMT "\", found %s.",
		    NAME(gql_type_text(c->ctx, wanted.type)), value_text(c, v));
	if (gql_kind_in(named_type, "S") && !is_one_of(named_type, "Int", "Float", "String") &&
	    !is_one_of(named_type, "Boolean", "ID", "ID"))
		return; /* a custom scalar accepts any literal */
	if (is_too_long(c, v))
		report_type_mismatch(c, v, wanted);
	if (kind == LIST)
		ok = gql_get(wanted.type, "Elem").tag == VALUE_OBJECT;
	else if (kind == INT)
		ok = is_one_of(named_type, "Int", "Float", "ID");
	else if (kind == FLOAT)
		ok = gql_is(named_type->name, "Float");
	else if (kind == STRING || kind == BLOCK)
		ok = is_one_of(named_type, "String", "ID", "ID");
	else if (kind == BOOLEAN)
		ok = gql_is(named_type->name, "Boolean");
	else if (kind == OBJECT)
		check_object(c, v, named_type);
	else if (kind == ENUM && gql_kind_in(named_type, "E")) {
		if (gql_find_by_name(c->ctx, list_value(&named_type->values), raw) == NULL)
			gql_error(c, v,
			    "Value \"" STR_FMT "\" does not exist in \"" STR_FMT "\" enum.",
			    NAME(raw), NAME(gql_type_text(c->ctx, wanted.type)));
	} else if (kind == ENUM) {
		ok = false;
	}
	if (!ok)
		report_type_mismatch(c, v, wanted);
}

/* GQL_DEPTH_MAX bounds the recursion. */
void
gql_check_value(struct gql_check *c, struct value v, struct gql_expected_type wanted)
{
	struct value children = gql_get(v, "Children");
	int64_t kind = value_kind(v),
		at = kind == VARIABLE && c->used != NULL ? find_variable(c, v) : -1;

	if (at >= 0)
		c->used[at] = true;
	if (!builtin_charge_steps(c->ctx, 64))
		c->halted = true;
	for (uint32_t i = 0; children.tag == VALUE_ARRAY && i < children.len && !c->halted; i++) {
		struct gql_expected_type inner = { .type = VALUE_NIL };
		const struct value *field;

		if (kind == LIST && gql_get(wanted.type, "Elem").tag == VALUE_OBJECT) {
			inner.type = gql_get(wanted.type, "Elem");
			inner.named_type = wanted.named_type;
		} else if (kind == OBJECT && wanted.named_type != NULL) {
			field = gql_find_by_name(c->ctx, list_value(&wanted.named_type->fields),
			    gql_get(children.items[i], "Name"));
			if (field != NULL) {
				inner.type = gql_get(*field, "Type");
				inner.named_type = gql_type_find(c->schema,
				    gql_type_name(inner.type));
				inner.has_default = gql_has_default(*field);
			}
		}
		gql_check_value(c, gql_get(children.items[i], "Value"), inner);
	}
	for (uint32_t i = 0; kind == OBJECT && children.tag == VALUE_ARRAY && i < children.len;
	    i++) {
		struct value name = gql_get(children.items[i], "Name");

		if (gql_find_by_name(c->ctx, children, name) != &children.items[i])
			gql_error(c, children.items[i],
			    "There can be only one input field named \"" STR_FMT "\".", NAME(name));
	}
	if (wanted.named_type != NULL && wanted.type.tag == VALUE_OBJECT && kind != VARIABLE)
		check_type(c, v, wanted);
	if (kind == VARIABLE)
		check_variable(c, v, wanted);
}
