/* The json.verify_schema and json.match_schema builtins. */
#include "rego/schema/internal.h"

/* Converts a schema or document operand. A string is parsed as JSON. */
static enum builtin_status
load(struct builtin_ctx *ctx, struct value v, struct value *ret)
{
	enum err e;

	switch (v.tag) {
	case VALUE_STRING:
		if (!arena_room(ctx->arena, (size_t)v.len * 16))
			return builtin_memory_exceeded(ctx);
		if (!builtin_charge_steps(ctx, v.len))
			return BUILTIN_HALT;
		e = value_from_json(ctx->arena, value_str(v), &json_limits_default, ret,
		    &ctx->diag);
		return e == OK || e == ERR_LIMIT ? builtin_status_from_err(ctx, e) :
						   builtin_fail(ctx, "invalid JSON string");
	case VALUE_OBJECT:
	case VALUE_ARRAY:
		if (!builtin_charge_value(ctx, v))
			return builtin_memory_exceeded(ctx);
		*ret = value_to_json_value(ctx->arena, v);
		return BUILTIN_OK;
	default:
		return builtin_fail(ctx, "wrong type, expected string or object");
	}
}

static enum builtin_status
read_schema(struct builtin_ctx *ctx, struct value v, const struct schema **ret)
{
	struct schema_reader reader = { .ctx = ctx };
	struct value document;
	enum builtin_status status;

	status = load(ctx, v, &document);
	if (status != BUILTIN_OK)
		return status;
	if (!schema_read(&reader, document, ret))
		status = reader.status;
	schema_reader_fini(&reader);
	return status;
}

static enum builtin_status
make_result(struct builtin_ctx *ctx, bool ok, struct value detail, struct value *ret)
{
	struct value *items = builtin_items(ctx, 2);

	if (items == NULL)
		return BUILTIN_HALT;
	items[0] = value_bool(ok);
	items[1] = detail;
	*ret = value_array(items, 2);
	return BUILTIN_OK;
}

enum builtin_status
builtin_json_verify_schema(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	const struct schema *schema;
	enum builtin_status status;

	status = read_schema(ctx, args[0], &schema);
	if (status == BUILTIN_OK)
		return make_result(ctx, true, VALUE_NIL, ret);
	if (status == BUILTIN_HALT)
		return status;
	return make_result(ctx, false,
	    value_string_c(arena_printf(ctx->arena, "jsonschema: %s", ctx->diag.text)), ret);
}

enum builtin_status
builtin_json_match_schema(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	const struct schema *schema;
	struct value document, errors;
	enum builtin_status status;

	status = load(ctx, args[0], &document);
	if (status == BUILTIN_OK)
		status = read_schema(ctx, args[1], &schema);
	if (status == BUILTIN_OK)
		status = schema_check(ctx, schema, document, &errors);
	if (status != BUILTIN_OK)
		return status;
	return make_result(ctx, errors.len == 0, errors, ret);
}
