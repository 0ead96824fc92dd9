/* Recursive descent parser for GraphQL queries and the syntax that they share
 * with schemas. GQL_DEPTH_MAX limits nesting, and parsing stops at the first
 * error. */
#include "rego/graphql/graphql.h"

enum { TOKEN_WORK = 64 };

/* -- tokens ---------------------------------------------------------------- */

static void fail(struct gql_parser *p, struct gql_token at, const char *fmt, ...) PRINTF_LIKE(3, 4);

static void
fail(struct gql_parser *p, struct gql_token at, const char *fmt, ...)
{
	struct buf text = { 0 };
	va_list ap;

	if (!p->failed) {
		va_start(ap, fmt);
		buf_vprintf(&text, fmt, ap);
		va_end(ap);
		(void)builtin_fail(p->ctx, "%s in GraphQL string at location %u:%u",
		    buf_cstr(&text), at.row, at.col);
		buf_fini(&text);
	}
	p->failed = true;
}

struct gql_token
gql_peek(struct gql_parser *p)
{
	struct list comments = { 0 };
	struct record group;

	if (p->failed || p->halted)
		return (struct gql_token){ .kind = GQL_INVALID };
	while (!p->peeked) {
		if (!builtin_charge_steps(p->ctx, TOKEN_WORK) || arena_over(p->ctx->arena)) {
			p->halted = true;
			return (struct gql_token){ .kind = GQL_INVALID };
		}
		p->token = gql_read(&p->lexer);
		p->peeked = p->token.kind != GQL_COMMENT;
		if (!p->peeked && record_new(p->ctx, 1, &group)) {
			record_set(&group, "Value", value_string(p->token.text));
			list_add(p->ctx, &comments, record_value(&group));
		}
	}
	if (comments.n > 0 && record_new(p->ctx, 1, &group)) {
		record_set(&group, "List", list_value(&comments));
		p->comment = record_value(&group);
	}
	return p->token;
}

struct gql_token
gql_next(struct gql_parser *p)
{
	p->prev = gql_peek(p);
	p->peeked = false;
	p->comment = VALUE_NIL;
	return p->prev;
}

bool
gql_skip(struct gql_parser *p, enum gql_kind kind)
{
	if (gql_peek(p).kind != kind)
		return false;
	gql_next(p);
	return true;
}

bool
gql_at_word(struct gql_parser *p, const char *word)
{
	struct gql_token token = gql_peek(p);

	return token.kind == GQL_NAME && str_eq_c(token.text, word);
}

/* Describes a token for an error message, with its text if it has one. */
static struct value
describe_token(struct gql_parser *p, struct gql_token token)
{
	struct value ret = value_string_c(gql_kind_text(token.kind));
	struct sink sink;

	if (token.text.len == 0)
		return ret;
	sink_init(&sink, p->ctx);
	sink_c(&sink, gql_kind_text(token.kind));
	sink_byte(&sink, ' ');
	sink_quote(&sink, token.text);
	(void)sink_end(&sink, &ret);
	return ret;
}

void
gql_unexpected(struct gql_parser *p, struct gql_token token)
{
	fail(p, token, "Unexpected " STR_FMT, STR_ARG(value_str(describe_token(p, token))));
}

struct value
gql_expect(struct gql_parser *p, enum gql_kind kind)
{
	struct gql_token token = gql_peek(p);
	struct value comment = p->comment;

	if (token.kind == kind)
		gql_next(p);
	else
		fail(p, token, "Expected %s, found %s", gql_kind_text(kind),
		    gql_kind_text(token.kind));
	return comment;
}

struct value
gql_expect_word(struct gql_parser *p, const char *word)
{
	struct value comment;

	if (!gql_at_word(p, word))
		fail(p, gql_peek(p), "Expected \"%s\", found " STR_FMT, word,
		    STR_ARG(value_str(describe_token(p, gql_peek(p)))));
	comment = p->comment;
	gql_next(p);
	return comment;
}

/* -- nodes ----------------------------------------------------------------- */

struct record
gql_node(struct gql_parser *p, size_t max)
{
	struct gql_token token = gql_peek(p);
	struct value *position = arena_array(p->ctx->arena, 2, sizeof(*position));
	struct record node = { arena_array(p->ctx->arena, max + 1, sizeof(*node.pairs)), 0,
		max + 1 };

	position[0] = value_int(token.row);
	position[1] = value_int(token.col);
	record_set(&node, "Position", value_array(position, 2));
	return node;
}

void
gql_set(struct record *node, const char *name, struct value v)
{
	if (value_defined(v) && v.tag != VALUE_NULL && (!value_is_collection(v) || v.len > 0))
		record_set(node, name, v);
}

/* Enters a nesting level. The caller decrements p->depth. */
static bool
enter(struct gql_parser *p)
{
	if (p->depth == GQL_DEPTH_MAX)
		fail(p, gql_peek(p), "exceeded maximum nesting depth of %d", GQL_DEPTH_MAX);
	p->depth++;
	return !p->failed && !p->halted;
}

struct value
gql_parse_list(struct gql_parser *p, enum gql_kind from, enum gql_kind to,
    struct value (*read)(struct gql_parser *), struct value *ret_comment)
{
	struct list list = { 0 };

	if (!gql_skip(p, from))
		return VALUE_NIL;
	while (gql_peek(p).kind != to && !p->failed && !p->halted)
		list_add(p->ctx, &list, read(p));
	if (list.n == 0)
		fail(p, gql_peek(p), "expected at least one definition, found %s",
		    gql_kind_text(gql_peek(p).kind));
	if (ret_comment != NULL)
		*ret_comment = p->comment;
	gql_next(p);
	return list_value(&list);
}

struct value
gql_name(struct gql_parser *p)
{
	struct gql_token token = gql_peek(p);

	(void)gql_expect(p, GQL_NAME);
	return value_string(token.text);
}

struct value
gql_operation_kind(struct gql_parser *p)
{
	static const char *const kinds[] = { "query", "mutation", "subscription" };
	struct gql_token token = gql_next(p);

	for (size_t i = 0; i < ARRAY_LEN(kinds); i++)
		if (str_eq_c(token.text, kinds[i]))
			return value_string(token.text);
	gql_unexpected(p, token);
	return value_string_c("");
}

struct gql_description
gql_description(struct gql_parser *p)
{
	struct gql_token token = gql_peek(p);
	struct gql_description ret = { value_string_c(""), VALUE_NIL, false };

	if (token.kind != GQL_STRING && token.kind != GQL_BLOCK)
		return ret;
	ret = (struct gql_description){ value_string(token.text), p->comment, true };
	gql_next(p);
	return ret;
}

/* Joins the comments before and after a description. */
static struct value
join_comments(struct gql_parser *p, struct value before, struct value after)
{
	struct list all = { 0 };
	struct record group;

	if (before.tag == VALUE_NULL || after.tag == VALUE_NULL)
		return before.tag == VALUE_NULL ? after : before;
	for (unsigned k = 0; k < 2; k++) {
		struct value list = gql_get(k == 0 ? before : after, "List");

		for (uint32_t i = 0; i < list.len; i++)
			list_add(p->ctx, &all, list.items[i]);
	}
	if (!record_new(p->ctx, 1, &group))
		return VALUE_NIL;
	record_set(&group, "List", list_value(&all));
	return record_value(&group);
}

/* -- types and values ------------------------------------------------------ */

struct value
gql_type(struct gql_parser *p)
{
	struct record type;

	if (gql_skip(p, GQL_BRACKET_L)) {
		if (!enter(p))
			return VALUE_NIL;
		type = gql_node(p, 3);
		record_set(&type, "NamedType", value_string_c(""));
		gql_set(&type, "Elem", gql_type(p));
		(void)gql_expect(p, GQL_BRACKET_R);
		p->depth--;
	} else {
		type = gql_node(p, 3);
		record_set(&type, "NamedType", gql_name(p));
	}
	record_set(&type, "NonNull", value_bool(gql_skip(p, GQL_BANG)));
	return record_value(&type);
}

/* Parses the elements of a list or the fields of an object. */
static struct value
read_children(struct gql_parser *p, bool constant)
{
	bool object = gql_peek(p).kind == GQL_BRACE_L;
	enum gql_kind end = object ? GQL_BRACE_R : GQL_BRACKET_R;
	struct list list = { 0 };

	if (!enter(p))
		return VALUE_NIL;
	gql_next(p);
	while (gql_peek(p).kind != end && !p->failed && !p->halted) {
		struct record child = gql_node(p, 3);

		record_set(&child, "Name", value_string_c(""));
		if (object) {
			gql_set(&child, "Comment", p->comment);
			record_set(&child, "Name", gql_name(p));
			(void)gql_expect(p, GQL_COLON);
		}
		gql_set(&child, "Value", gql_value(p, constant));
		list_add(p->ctx, &list, record_value(&child));
	}
	gql_next(p);
	p->depth--;
	return list_value(&list);
}

/* gqlparser's ValueKind numbers; a variable is 0. */
enum { VALUE_ENUM = 7, VALUE_LIST, VALUE_OF_FIELDS };

static int
value_kind(struct gql_token token)
{
	if (token.kind != GQL_NAME)
		return token.kind == GQL_INT ? 1 :
		    token.kind == GQL_FLOAT  ? 2 :
		    token.kind == GQL_STRING ? 3 :
					       4;
	return str_eq_c(token.text, "true") || str_eq_c(token.text, "false") ? 5 :
	    str_eq_c(token.text, "null")				     ? 6 :
									       VALUE_ENUM;
}

struct value
gql_value(struct gql_parser *p, bool constant)
{
	struct gql_token token = gql_peek(p);
	struct record value = gql_node(p, 5);

	record_set(&value, "ExpectedTypeHasDefault", value_bool(false));
	record_set(&value, "Raw", value_string(token.text));
	if (token.kind == GQL_BRACE_L || token.kind == GQL_BRACKET_L) {
		gql_set(&value, "Comment", p->comment);
		record_set(&value, "Kind",
		    value_int(token.kind == GQL_BRACE_L ? VALUE_OF_FIELDS : VALUE_LIST));
		gql_set(&value, "Children", read_children(p, constant));
	} else if (token.kind == GQL_DOLLAR && !constant) {
		gql_next(p);
		record_set(&value, "Kind", value_int(0));
		record_set(&value, "Raw", gql_name(p));
	} else if (token.kind >= GQL_NAME && token.kind <= GQL_BLOCK) {
		gql_next(p);
		record_set(&value, "Kind", value_int(value_kind(token)));
	} else {
		gql_unexpected(p, token);
		return VALUE_NIL;
	}
	return record_value(&value);
}

static struct value
read_any_argument(struct gql_parser *p, bool constant)
{
	struct record argument = gql_node(p, 3);

	gql_set(&argument, "Comment", p->comment);
	record_set(&argument, "Name", gql_name(p));
	(void)gql_expect(p, GQL_COLON);
	gql_set(&argument, "Value", gql_value(p, constant));
	return record_value(&argument);
}

static struct value
read_argument(struct gql_parser *p)
{
	return read_any_argument(p, false);
}

static struct value
read_constant(struct gql_parser *p)
{
	return read_any_argument(p, true);
}

struct value
gql_directives(struct gql_parser *p, bool constant)
{
	struct list list = { 0 };

	while (gql_skip(p, GQL_AT)) {
		struct record directive = gql_node(p, 3);

		record_set(&directive, "Location", value_string_c(""));
		record_set(&directive, "Name", gql_name(p));
		gql_set(&directive, "Arguments",
		    gql_parse_list(p, GQL_PAREN_L, GQL_PAREN_R,
			constant ? read_constant : read_argument, NULL));
		list_add(p->ctx, &list, record_value(&directive));
	}
	return list_value(&list);
}

/* -- queries --------------------------------------------------------------- */

static struct value read_selection(struct gql_parser *p);

static struct value
read_selections(struct gql_parser *p)
{
	struct value ret = VALUE_NIL;

	if (gql_peek(p).kind != GQL_BRACE_L)
		fail(p, gql_peek(p), "Expected {, found %s", gql_kind_text(gql_peek(p).kind));
	if (enter(p))
		ret = gql_parse_list(p, GQL_BRACE_L, GQL_BRACE_R, read_selection, NULL);
	p->depth--;
	return ret;
}

static struct value
read_fragment_name(struct gql_parser *p)
{
	if (!gql_at_word(p, "on"))
		return gql_name(p);
	gql_unexpected(p, gql_peek(p));
	return value_string_c("");
}

static struct value
read_spread(struct gql_parser *p)
{
	struct value comment = gql_expect(p, GQL_SPREAD);
	struct record node = gql_node(p, 4);

	gql_set(&node, "Comment", comment);
	if (gql_peek(p).kind == GQL_NAME && !gql_at_word(p, "on")) {
		record_set(&node, "Name", read_fragment_name(p));
		gql_set(&node, "Directives", gql_directives(p, false));
		return record_value(&node);
	}
	record_set(&node, "TypeCondition", value_string_c(""));
	if (gql_at_word(p, "on")) {
		gql_next(p);
		record_set(&node, "TypeCondition", gql_name(p));
	}
	gql_set(&node, "Directives", gql_directives(p, false));
	gql_set(&node, "SelectionSet", read_selections(p));
	return record_value(&node);
}

static struct value
read_selection(struct gql_parser *p)
{
	struct record field;
	struct value name;

	if (gql_peek(p).kind == GQL_SPREAD)
		return read_spread(p);
	field = gql_node(p, 6);
	gql_set(&field, "Comment", p->comment);
	name = gql_name(p);
	record_set(&field, "Alias", name);
	if (gql_skip(p, GQL_COLON))
		name = gql_name(p);
	record_set(&field, "Name", name);
	gql_set(&field, "Arguments",
	    gql_parse_list(p, GQL_PAREN_L, GQL_PAREN_R, read_argument, NULL));
	gql_set(&field, "Directives", gql_directives(p, false));
	if (gql_peek(p).kind == GQL_BRACE_L)
		gql_set(&field, "SelectionSet", read_selections(p));
	return record_value(&field);
}

static struct value
read_variable(struct gql_parser *p)
{
	struct gql_description text = gql_description(p);
	struct record node = gql_node(p, 7);

	gql_set(&node, "Comment", join_comments(p, text.comment, p->comment));
	record_set(&node, "Description", text.text);
	record_set(&node, "Used", value_bool(false));
	(void)gql_expect(p, GQL_DOLLAR);
	record_set(&node, "Variable", gql_name(p));
	(void)gql_expect(p, GQL_COLON);
	gql_set(&node, "Type", gql_type(p));
	if (gql_skip(p, GQL_EQUALS))
		gql_set(&node, "DefaultValue", gql_value(p, true));
	gql_set(&node, "Directives", gql_directives(p, false));
	return record_value(&node);
}

static struct value
read_operation(struct gql_parser *p, struct gql_description text)
{
	bool shorthand = gql_peek(p).kind == GQL_BRACE_L;
	struct record node;

	if (shorthand && text.present)
		gql_unexpected(p, p->prev);
	node = gql_node(p, 7);
	record_set(&node, "Description", text.text);
	record_set(&node, "Operation", value_string_c("query"));
	record_set(&node, "Name", value_string_c(""));
	if (!shorthand) {
		gql_set(&node, "Comment", join_comments(p, text.comment, p->comment));
		record_set(&node, "Operation", gql_operation_kind(p));
		if (gql_peek(p).kind == GQL_NAME)
			record_set(&node, "Name", gql_name(p));
		gql_set(&node, "VariableDefinitions",
		    gql_parse_list(p, GQL_PAREN_L, GQL_PAREN_R, read_variable, NULL));
		gql_set(&node, "Directives", gql_directives(p, false));
	}
	gql_set(&node, "SelectionSet", read_selections(p));
	return record_value(&node);
}

static struct value
read_fragment(struct gql_parser *p, struct gql_description text)
{
	struct record node = gql_node(p, 7);

	gql_set(&node, "Comment", join_comments(p, text.comment, p->comment));
	record_set(&node, "Description", text.text);
	gql_next(p);
	record_set(&node, "Name", read_fragment_name(p));
	gql_set(&node, "VariableDefinition",
	    gql_parse_list(p, GQL_PAREN_L, GQL_PAREN_R, read_variable, NULL));
	(void)gql_expect_word(p, "on");
	record_set(&node, "TypeCondition", gql_name(p));
	gql_set(&node, "Directives", gql_directives(p, false));
	gql_set(&node, "SelectionSet", read_selections(p));
	return record_value(&node);
}

enum builtin_status
gql_parse_query(struct builtin_ctx *ctx, struct str text, struct value *ret)
{
	struct gql_parser p = {
		.ctx = ctx, .comment = VALUE_NIL, .lexer = { .ctx = ctx, .in = text, .row = 1 }
	};
	struct list operations = { 0 }, fragments = { 0 };
	struct record document = gql_node(&p, 2);

	while (gql_peek(&p).kind != GQL_EOF && !p.failed && !p.halted) {
		struct gql_description description = gql_description(&p);

		if (gql_peek(&p).kind == GQL_BRACE_L || gql_at_word(&p, "query") ||
		    gql_at_word(&p, "mutation") || gql_at_word(&p, "subscription"))
			list_add(ctx, &operations, read_operation(&p, description));
		else if (gql_at_word(&p, "fragment"))
			list_add(ctx, &fragments, read_fragment(&p, description));
		else
			gql_unexpected(&p, gql_peek(&p));
	}
	gql_set(&document, "Operations", list_value(&operations));
	gql_set(&document, "Fragments", list_value(&fragments));
	*ret = record_value(&document);
	return p.halted ? BUILTIN_HALT : p.failed ? BUILTIN_ERROR : BUILTIN_OK;
}
