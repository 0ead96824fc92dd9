/* Converts GraphQL ASTs at the policy boundary: normalizes those from a policy
 * by adding default fields, and strips positions from those returned to it. */
#include "rego/graphql/graphql.h"

enum node {
	QUERY,
	OPERATION,
	FRAGMENT,
	VARIABLE,
	FIELD,
	ARGUMENT,
	VALUE,
	CHILD,
	TYPE,
	DIRECTIVE,
	SCHEMA,
	ROOTS,
	ROOT,
	DEFINITION,
	MEMBER,
	INPUT,
	ENUM_VALUE,
	DIRECTIVE_DEFINITION,
	COMMENTS,
	COMMENT
};

/* An AST field. `kind` is t (string), f (flag), i (integer), s (strings), n
 * (node) or l (list of nodes). T is a string that is always reset to its
 * default. */
struct field {
	const char *name;
	char kind;
	enum node node;
};

enum { FIELDS_MAX = 12 };
static const struct field nodes[][FIELDS_MAX] = {
	[QUERY] = { { "Operations", 'l', OPERATION }, { "Fragments", 'l', FRAGMENT },
	    { "Comment", 'n', COMMENTS } },
	[OPERATION] = { { "Description", 'T', 0 }, { "Operation", 't', 0 }, { "Name", 't', 0 },
	    { "VariableDefinitions", 'l', VARIABLE }, { "Directives", 'l', DIRECTIVE },
	    { "SelectionSet", 'l', FIELD } },
	[FRAGMENT] = { { "Description", 'T', 0 }, { "Name", 't', 0 },
	    { "VariableDefinition", 'l', VARIABLE }, { "TypeCondition", 't', 0 },
	    { "Directives", 'l', DIRECTIVE }, { "SelectionSet", 'l', FIELD } },
	[VARIABLE] = { { "Description", 't', 0 }, { "Variable", 't', 0 }, { "Type", 'n', TYPE },
	    { "DefaultValue", 'n', VALUE }, { "Directives", 'l', DIRECTIVE },
	    { "Comment", 'n', COMMENTS }, { "Used", 'f', 0 } },
	[FIELD] = { { "Alias", 't', 0 }, { "Name", 't', 0 }, { "Arguments", 'l', ARGUMENT },
	    { "Directives", 'l', DIRECTIVE }, { "SelectionSet", 'l', FIELD } },
	[ARGUMENT] = { { "Name", 't', 0 }, { "Value", 'n', VALUE }, { "Comment", 'n', COMMENTS } },
	[VALUE] = { { "Raw", 't', 0 }, { "Children", 'l', CHILD }, { "Kind", 'i', 0 },
	    { "Comment", 'n', COMMENTS }, { "ExpectedTypeHasDefault", 'f', 0 } },
	[CHILD] = { { "Name", 't', 0 }, { "Value", 'n', VALUE }, { "Comment", 'n', COMMENTS } },
	[TYPE] = { { "NamedType", 't', 0 }, { "Elem", 'n', TYPE }, { "NonNull", 'f', 0 } },
	[DIRECTIVE] = { { "Name", 't', 0 }, { "Arguments", 'l', ARGUMENT },
	    { "Location", 't', 0 } },
	[SCHEMA] = { { "Schema", 'l', ROOTS }, { "SchemaExtension", 'l', ROOTS },
	    { "Directives", 'l', DIRECTIVE_DEFINITION },
	    { "DirectiveExtensions", 'l', DIRECTIVE_DEFINITION },
	    { "Definitions", 'l', DEFINITION }, { "Extensions", 'l', DEFINITION },
	    { "Comment", 'n', COMMENTS } },
	[ROOTS] = { { "Description", 't', 0 }, { "Directives", 'l', DIRECTIVE },
	    { "OperationTypes", 'l', ROOT }, { "BeforeDescriptionComment", 'n', COMMENTS },
	    { "AfterDescriptionComment", 'n', COMMENTS },
	    { "EndOfDefinitionComment", 'n', COMMENTS } },
	[ROOT] = { { "Operation", 't', 0 }, { "Type", 't', 0 }, { "Comment", 'n', COMMENTS } },
	[DEFINITION] = { { "Kind", 't', 0 }, { "Description", 't', 0 }, { "Name", 't', 0 },
	    { "Directives", 'l', DIRECTIVE }, { "Interfaces", 's', 0 }, { "Fields", 'l', MEMBER },
	    { "Types", 's', 0 }, { "EnumValues", 'l', ENUM_VALUE }, { "BuiltIn", 'f', 0 },
	    { "BeforeDescriptionComment", 'n', COMMENTS },
	    { "AfterDescriptionComment", 'n', COMMENTS },
	    { "EndOfDefinitionComment", 'n', COMMENTS } },
	[MEMBER] = { { "Description", 't', 0 }, { "Name", 't', 0 }, { "Arguments", 'l', INPUT },
	    { "DefaultValue", 'n', VALUE }, { "Type", 'n', TYPE }, { "Directives", 'l', DIRECTIVE },
	    { "BeforeDescriptionComment", 'n', COMMENTS },
	    { "AfterDescriptionComment", 'n', COMMENTS } },
	[INPUT] = { { "Description", 't', 0 }, { "Name", 't', 0 }, { "DefaultValue", 'n', VALUE },
	    { "Type", 'n', TYPE }, { "Directives", 'l', DIRECTIVE },
	    { "BeforeDescriptionComment", 'n', COMMENTS },
	    { "AfterDescriptionComment", 'n', COMMENTS } },
	[ENUM_VALUE] = { { "Description", 't', 0 }, { "Name", 't', 0 },
	    { "Directives", 'l', DIRECTIVE }, { "BeforeDescriptionComment", 'n', COMMENTS },
	    { "AfterDescriptionComment", 'n', COMMENTS } },
	[DIRECTIVE_DEFINITION] = { { "Description", 't', 0 }, { "Name", 't', 0 },
	    { "Arguments", 'l', INPUT }, { "Directives", 'l', DIRECTIVE }, { "Locations", 's', 0 },
	    { "IsRepeatable", 'f', 0 }, { "BeforeDescriptionComment", 'n', COMMENTS },
	    { "AfterDescriptionComment", 'n', COMMENTS } },
	[COMMENTS] = { { "List", 'l', COMMENT } },
	[COMMENT] = { { "Value", 't', 0 } },
};

static bool normalize(struct builtin_ctx *ctx, enum node node, struct value v, struct value *ret);

static bool
normalize_list(struct builtin_ctx *ctx, const struct field *field, struct value v,
    struct value *ret)
{
	struct list list = { 0 };
	struct value item;

	for (uint32_t i = 0; v.tag == VALUE_ARRAY && i < v.len; i++) {
		item = v.items[i];
		if (field->kind == 's' ? item.tag != VALUE_STRING :
					 !normalize(ctx, field->node, item, &item))
			return false;
		list_add(ctx, &list, item);
	}
	*ret = list_value(&list);
	return v.tag == VALUE_ARRAY || v.tag == VALUE_NULL;
}

static bool
normalize_field(struct builtin_ctx *ctx, const struct field *field, struct value v,
    struct value *ret)
{
	bool none = v.tag == VALUE_NULL;

	*ret = v;
	switch (field->kind) {
	case 't':
	case 'T':
		if (none || field->kind == 'T')
			*ret = value_string_c("");
		return ret->tag == VALUE_STRING;
	case 'f':
		if (none)
			*ret = value_bool(false);
		return value_is_bool(*ret);
	case 'i':
		if (none)
			*ret = value_int(0);
		return ret->tag == VALUE_INT;
	case 'n':
		return none || normalize(ctx, field->node, v, ret);
	default:
		return normalize_list(ctx, field, v, ret);
	}
}

/* The callers check the value's depth, which bounds the recursion. */
static bool
normalize(struct builtin_ctx *ctx, enum node node, struct value v, struct value *ret)
{
	struct record record;

	if (v.tag != VALUE_OBJECT || !record_new(ctx, FIELDS_MAX, &record))
		return false;
	for (size_t i = 0; i < FIELDS_MAX && nodes[node][i].name != NULL; i++) {
		const struct field *field = &nodes[node][i];
		struct value part;

		if (!normalize_field(ctx, field, gql_get(v, field->name), &part))
			return false;
		gql_set(&record, field->name, part);
	}
	*ret = record_value(&record);
	return true;
}

static bool
normalize_document(struct builtin_ctx *ctx, enum node node, struct value v, struct value *ret)
{
	if (value_depth(v) <= 4 * GQL_DEPTH_MAX && normalize(ctx, node, v, ret))
		return true;
	(void)builtin_fail(ctx, "json: the object is not a GraphQL document");
	return false;
}

bool
gql_normalize_query(struct builtin_ctx *ctx, struct value v, struct value *ret)
{
	return normalize_document(ctx, QUERY, v, ret);
}

bool
gql_normalize_schema(struct builtin_ctx *ctx, struct value v, struct value *ret)
{
	return normalize_document(ctx, SCHEMA, v, ret);
}

/* GQL_DEPTH_MAX bounds the recursion. */
struct value
gql_strip_positions(struct builtin_ctx *ctx, struct value v)
{
	struct value_pair *pairs;
	struct value *items;
	size_t n = 0;

	if (v.tag == VALUE_ARRAY) {
		items = arena_array(ctx->arena, v.len, sizeof(*items));
		for (uint32_t i = 0; i < v.len; i++)
			items[i] = gql_strip_positions(ctx, v.items[i]);
		return value_array(items, v.len);
	}
	if (v.tag != VALUE_OBJECT)
		return v;
	pairs = arena_array(ctx->arena, v.len, sizeof(*pairs));
	for (uint32_t i = 0; i < v.len; i++) {
		if (gql_is(v.pairs[i].key, "Position"))
			continue;
		pairs[n].key = v.pairs[i].key;
		pairs[n++].val = gql_strip_positions(ctx, v.pairs[i].val);
	}
	return value_object_sorted(pairs, n);
}
