/* The graphql.* builtins. Queries and schemas may be source strings or AST objects. */
#include "rego/graphql/graphql.h"

/* The parsed operands. */
struct documents {
	struct value query, schema;
};

/* Parses a string with `read`, or normalizes an AST object with `normalize`. */
static enum builtin_status
load_document(struct builtin_ctx *ctx, struct value v,
    enum builtin_status (*read)(struct builtin_ctx *, struct str, struct value *),
    bool (*normalize)(struct builtin_ctx *, struct value, struct value *), struct value *ret)
{
	if (v.tag == VALUE_STRING)
		return read(ctx, value_str(v), ret);
	if (!builtin_charge_value(ctx, v))
		return builtin_memory_exceeded(ctx);
	return normalize(ctx, value_to_json_value(ctx->arena, v), ret) ? BUILTIN_OK : BUILTIN_ERROR;
}

/* Validates a schema and, unless `query` is NULL, a query against it. `*ret` is
 * complete on success. */
static enum builtin_status
verify(struct builtin_ctx *ctx, const struct value *query, struct value schema,
    struct documents *ret)
{
	struct gql_schema built = { .ctx = ctx };
	enum builtin_status status = BUILTIN_OK;

	if (query != NULL)
		status = load_document(ctx, *query, gql_parse_query, gql_normalize_query,
		    &ret->query);
	if (status == BUILTIN_OK)
		status = load_document(ctx, schema, gql_parse_schema, gql_normalize_schema,
		    &ret->schema);
	if (status == BUILTIN_OK)
		status = gql_schema_build(&built, ret->schema);
	if (status == BUILTIN_OK && query != NULL)
		status = gql_check(&built, ret->query, query->tag == VALUE_STRING);
	gql_schema_fini(&built);
	return status;
}

static bool
is_document(struct value v)
{
	return v.tag == VALUE_STRING || v.tag == VALUE_OBJECT;
}

enum builtin_status
builtin_graphql_is_valid(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct documents read;
	enum builtin_status status = BUILTIN_ERROR;

	if (is_document(args[0]) && is_document(args[1]))
		status = verify(ctx, &args[0], args[1], &read);
	return status == BUILTIN_HALT ? status : builtin_bool(status == BUILTIN_OK, ret);
}

enum builtin_status
builtin_graphql_schema_is_valid(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	struct documents read;
	enum builtin_status status = BUILTIN_ERROR;

	if (is_document(args[0]))
		status = verify(ctx, NULL, args[0], &read);
	return status == BUILTIN_HALT ? status : builtin_bool(status == BUILTIN_OK, ret);
}

enum builtin_status
builtin_graphql_parse(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value *pair = builtin_items(ctx, 2);
	struct documents read;
	enum builtin_status status;

	if (pair == NULL)
		return BUILTIN_HALT;
	for (unsigned i = 0; i < 2; i++)
		if (!is_document(args[i]))
			return builtin_operand_fail(ctx, i, "one of {string, object}", args[i]);
	status = verify(ctx, &args[0], args[1], &read);
	if (status != BUILTIN_OK)
		return status;
	pair[0] = gql_strip_positions(ctx, read.query);
	pair[1] = gql_strip_positions(ctx, read.schema);
	*ret = value_array(pair, 2);
	return BUILTIN_OK;
}

enum builtin_status
builtin_graphql_parse_and_verify(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	struct value *items = builtin_items(ctx, 3), pair;
	enum builtin_status status;

	if (items == NULL)
		return BUILTIN_HALT;
	status = builtin_graphql_parse(ctx, args, &pair);
	if (status == BUILTIN_HALT)
		return status;
	items[0] = value_bool(status == BUILTIN_OK);
	for (unsigned i = 0; i < 2; i++)
		items[1 + i] = status == BUILTIN_OK ? pair.items[i] : value_object_from(NULL, 0);
	*ret = value_array(items, 3);
	return BUILTIN_OK;
}

enum builtin_status
builtin_graphql_parse_query(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value document;
	enum builtin_status status = gql_parse_query(ctx, value_str(args[0]), &document);

	if (status == BUILTIN_OK)
		*ret = gql_strip_positions(ctx, document);
	return status;
}

enum builtin_status
builtin_graphql_parse_schema(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value document;
	enum builtin_status status = gql_parse_schema(ctx, value_str(args[0]), &document);

	if (status == BUILTIN_OK)
		*ret = gql_strip_positions(ctx, document);
	return status;
}
