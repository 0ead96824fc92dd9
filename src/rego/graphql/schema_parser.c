/* Parses the GraphQL schema definition language (SDL): type, schema and
 * directive definitions and their extensions. */
#include "rego/graphql/graphql.h"

/* -- parts of definitions -------------------------------------------------- */

/* Parses a description. The comment before it is kept only if the description
 * is not empty. */
static void
read_description(struct gql_parser *p, struct record *node)
{
	struct gql_description text = gql_description(p);
	struct gql_token token = gql_peek(p); /* also collects the comment after it */
	struct value *position = arena_array(p->ctx->arena, 2, sizeof(*position));

	record_set(node, "Description", text.text);
	if (text.text.len > 0)
		gql_set(node, "BeforeDescriptionComment", text.comment);
	gql_set(node, "AfterDescriptionComment", p->comment);
	position[0] = value_int(token.row);
	position[1] = value_int(token.col);
	record_set(node, "Position", value_array(position, 2));
}

/* Parses an argument or input field: a name, a type and an optional default. */
static struct value
read_input(struct gql_parser *p)
{
	struct record node = gql_node(p, 7);

	read_description(p, &node);
	record_set(&node, "Name", gql_name(p));
	(void)gql_expect(p, GQL_COLON);
	gql_set(&node, "Type", gql_type(p));
	if (gql_skip(p, GQL_EQUALS))
		gql_set(&node, "DefaultValue", gql_value(p, true));
	gql_set(&node, "Directives", gql_directives(p, true));
	return record_value(&node);
}

static struct value
read_arguments(struct gql_parser *p)
{
	return gql_parse_list(p, GQL_PAREN_L, GQL_PAREN_R, read_input, NULL);
}

static struct value
read_field(struct gql_parser *p)
{
	struct record node = gql_node(p, 7);

	read_description(p, &node);
	record_set(&node, "Name", gql_name(p));
	gql_set(&node, "Arguments", read_arguments(p));
	(void)gql_expect(p, GQL_COLON);
	gql_set(&node, "Type", gql_type(p));
	gql_set(&node, "Directives", gql_directives(p, true));
	return record_value(&node);
}

static struct value
read_enum_value(struct gql_parser *p)
{
	struct record node = gql_node(p, 5);

	read_description(p, &node);
	record_set(&node, "Name", gql_name(p));
	gql_set(&node, "Directives", gql_directives(p, true));
	return record_value(&node);
}

/* Parses names separated by `separator`, which may also precede the first. */
static struct value
read_names(struct gql_parser *p, enum gql_kind separator, struct value (*read)(struct gql_parser *))
{
	struct list list = { 0 };

	gql_skip(p, separator);
	do
		list_add(p->ctx, &list, read(p));
	while (gql_skip(p, separator));
	return list_value(&list);
}

/* -- definitions ----------------------------------------------------------- */

static const struct definition {
	const char *word, *kind;
	const char *body; /* the AST field for the braced part */
	struct value (*read)(struct gql_parser *);
	bool implements;
} definitions[] = {
	{ "scalar", "SCALAR", NULL, NULL, false },
	{ "type", "OBJECT", "Fields", read_field, true },
	{ "interface", "INTERFACE", "Fields", read_field, true },
	{ "union", "UNION", NULL, NULL, false },
	{ "enum", "ENUM", "EnumValues", read_enum_value, false },
	{ "input", "INPUT_OBJECT", "Fields", read_input, false },
};

static const struct definition *
find_definition(struct gql_parser *p)
{
	for (size_t i = 0; i < ARRAY_LEN(definitions); i++)
		if (gql_at_word(p, definitions[i].word))
			return &definitions[i];
	return NULL;
}

/* Fails if an extension adds nothing. */
static void
require_additions(struct gql_parser *p, const struct record *node, size_t before)
{
	if (node->n == before)
		gql_unexpected(p, gql_peek(p));
}

/* Parses a type definition. `extended` is the comment before "extend", or
 * undefined if it is not an extension. */
static struct value
read_definition(struct gql_parser *p, const struct definition *kind, struct gql_description text,
    struct value extended)
{
	struct value comment = gql_expect_word(p, kind->word), end = VALUE_NIL;
	struct record node = gql_node(p, 12);
	size_t before;

	record_set(&node, "BuiltIn", value_bool(false));
	record_set(&node, "Kind", value_string_c(kind->kind));
	record_set(&node, "Description", text.text);
	gql_set(&node, "BeforeDescriptionComment", text.comment);
	gql_set(&node, "AfterDescriptionComment", value_defined(extended) ? extended : comment);
	record_set(&node, "Name", gql_name(p));
	before = node.n;
	if (kind->implements && gql_at_word(p, "implements")) {
		gql_next(p);
		gql_set(&node, "Interfaces", read_names(p, GQL_AMP, gql_name));
	}
	gql_set(&node, "Directives", gql_directives(p, true));
	if (kind->body != NULL)
		gql_set(&node, kind->body,
		    gql_parse_list(p, GQL_BRACE_L, GQL_BRACE_R, kind->read, &end));
	else if (strcmp(kind->word, "union") == 0 && gql_skip(p, GQL_EQUALS))
		gql_set(&node, "Types", read_names(p, GQL_PIPE, gql_name));
	if (value_defined(extended))
		require_additions(p, &node, before);
	gql_set(&node, "EndOfDefinitionComment", end);
	return record_value(&node);
}

static struct value
read_root(struct gql_parser *p)
{
	struct record node = gql_node(p, 3);

	gql_set(&node, "Comment", p->comment);
	record_set(&node, "Operation", gql_operation_kind(p));
	(void)gql_expect(p, GQL_COLON);
	record_set(&node, "Type", gql_name(p));
	return record_value(&node);
}

static struct value
read_schema(struct gql_parser *p, struct gql_description text, struct value extended)
{
	struct value comment = gql_expect_word(p, "schema"), end = VALUE_NIL;
	struct record node = gql_node(p, 6);
	size_t before;

	record_set(&node, "Description", text.text);
	gql_set(&node, "BeforeDescriptionComment", text.comment);
	gql_set(&node, "AfterDescriptionComment", value_defined(extended) ? extended : comment);
	before = node.n;
	gql_set(&node, "Directives", gql_directives(p, true));
	gql_set(&node, "OperationTypes",
	    gql_parse_list(p, GQL_BRACE_L, GQL_BRACE_R, read_root, &end));
	if (value_defined(extended))
		require_additions(p, &node, before);
	gql_set(&node, "EndOfDefinitionComment", end);
	return record_value(&node);
}

static struct value
read_location(struct gql_parser *p)
{
	static const char *const locations[] = { "QUERY", "MUTATION", "SUBSCRIPTION", "FIELD",
		"FRAGMENT_DEFINITION", "FRAGMENT_SPREAD", "INLINE_FRAGMENT", "VARIABLE_DEFINITION",
		"SCHEMA", "SCALAR", "OBJECT", "FIELD_DEFINITION", "ARGUMENT_DEFINITION",
		"INTERFACE", "UNION", "ENUM", "ENUM_VALUE", "INPUT_OBJECT",
		"INPUT_FIELD_DEFINITION", "DIRECTIVE_DEFINITION" };
	struct gql_token token = gql_peek(p);
	struct value name = gql_name(p);

	for (size_t i = 0; i < ARRAY_LEN(locations); i++)
		if (gql_is(name, locations[i]))
			return name;
	gql_unexpected(p, token);
	return name;
}

static struct value
read_directive(struct gql_parser *p, struct gql_description text, struct value extended)
{
	struct value comment = gql_expect_word(p, "directive");
	struct record node;
	size_t before;

	(void)gql_expect(p, GQL_AT);
	node = gql_node(p, 8);
	record_set(&node, "Description", text.text);
	gql_set(&node, "BeforeDescriptionComment", text.comment);
	gql_set(&node, "AfterDescriptionComment", value_defined(extended) ? extended : comment);
	record_set(&node, "Name", gql_name(p));
	record_set(&node, "IsRepeatable", value_bool(false));
	before = node.n;
	if (!value_defined(extended))
		gql_set(&node, "Arguments", read_arguments(p));
	gql_set(&node, "Directives", gql_directives(p, true));
	if (value_defined(extended)) {
		require_additions(p, &node, before);
		return record_value(&node);
	}
	if (gql_at_word(p, "repeatable")) {
		gql_next(p);
		record_set(&node, "IsRepeatable", value_bool(true));
	}
	(void)gql_expect_word(p, "on");
	gql_set(&node, "Locations", read_names(p, GQL_PIPE, read_location));
	return record_value(&node);
}

/* -- documents ------------------------------------------------------------- */

/* The document's fields for definitions and for extensions. */
enum { TYPES, SCHEMAS, DIRECTIVES, LISTS };
static const char *const lists[2][LISTS] = {
	{ "Definitions", "Schema", "Directives" },
	{ "Extensions", "SchemaExtension", "DirectiveExtensions" },
};

static void
read_any(struct gql_parser *p, struct list all[2][LISTS])
{
	struct gql_description text = gql_description(p);
	struct value extended = VALUE_UNDEF;
	const struct definition *kind;
	bool is_extension = gql_at_word(p, "extend");

	if (is_extension) {
		if (text.text.len > 0)
			gql_unexpected(p, p->prev);
		extended = gql_expect_word(p, "extend");
		text = (struct gql_description){ value_string_c(""), VALUE_NIL, false };
	}
	kind = find_definition(p);
	if (kind != NULL)
		list_add(p->ctx, &all[is_extension][TYPES],
		    read_definition(p, kind, text, extended));
	else if (gql_at_word(p, "schema"))
		list_add(p->ctx, &all[is_extension][SCHEMAS], read_schema(p, text, extended));
	else if (gql_at_word(p, "directive"))
		list_add(p->ctx, &all[is_extension][DIRECTIVES], read_directive(p, text, extended));
	else
		gql_unexpected(p, gql_peek(p));
}

enum builtin_status
gql_parse_schema(struct builtin_ctx *ctx, struct str text, struct value *ret)
{
	struct gql_parser p = {
		.ctx = ctx, .comment = VALUE_NIL, .lexer = { .ctx = ctx, .in = text, .row = 1 }
	};
	struct record document = gql_node(&p, 2 * LISTS + 1);
	struct list all[2][LISTS] = { 0 };

	while (gql_peek(&p).kind != GQL_EOF && !p.failed && !p.halted)
		read_any(&p, all);
	for (size_t i = 0; i < 2 * (size_t)LISTS; i++)
		gql_set(&document, lists[i / LISTS][i % LISTS],
		    list_value(&all[i / LISTS][i % LISTS]));
	gql_set(&document, "Comment", p.comment);
	*ret = record_value(&document);
	return p.halted ? BUILTIN_HALT : p.failed ? BUILTIN_ERROR : BUILTIN_OK;
}
