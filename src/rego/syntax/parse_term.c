/* Parses terms, collection literals and comprehensions.
 *
 * `{a | b}` could be a comprehension or a set that contains a union; the
 * comprehension takes precedence. The parser therefore reads a collection's
 * first term alone, decides from the next token, and otherwise continues the
 * infix expression from that term. */
#include "rego/syntax/parser.h"

struct pair_vec {
	struct ast_pair *items;
	size_t n, cap;
};

/* -- collections ---------------------------------------------------------- */

bool
parse_term_list(struct parser *p, enum token end, struct term_vec *terms)
{
	struct ast_term *term;

	while (p->tok.kind != end) {
		term = parse_infix_in_list(p);
		if (term == NULL)
			return false;
		avec_push(p->arena, terms, term);
		if (p->tok.kind == end)
			return true;
		if (p->tok.kind != TOKEN_COMMA) {
			parser_illegal(p, "expected \"%s\" or \"%s\"", token_text(TOKEN_COMMA),
			    token_text(end));
			return false;
		}
		parser_scan(p);
	}
	return true;
}

struct ast_term *
list_term(struct parser *p, enum ast_term_kind kind, const struct term_vec *terms)
{
	struct ast_term *term = ast_new_term(p->arena, kind);

	term->list = term_vec_list(terms);
	return term;
}

static struct ast_term *
parse_list_rest(struct parser *p, enum ast_term_kind kind, enum token end, struct ast_term *first)
{
	struct term_vec terms = { 0 };

	if (first != NULL) {
		avec_push(p->arena, &terms, first);
		if (p->tok.kind == TOKEN_COMMA) {
			parser_scan(p);
		} else if (p->tok.kind != end) {
			parser_illegal(p,
			    kind == TERM_SET ? "non-terminated set" : "expected \",\" or \"]\"");
			return NULL;
		}
	}
	if (!parse_term_list(p, end, &terms))
		return NULL;
	return list_term(p, kind, &terms);
}

/* Parses the rest of a comprehension, starting at its '|'. */
static struct ast_term *
parse_comprehension(struct parser *p, enum ast_term_kind kind, enum token end, struct ast_term *key,
    struct ast_term *head)
{
	struct ast_term *term;
	struct ast_body body;

	parser_scan(p);
	if (!parse_body(p, end, &body))
		return NULL;
	term = ast_new_term(p->arena, kind);
	term->comp = arena_zalloc(p->arena, sizeof(*term->comp));
	term->comp->key = key;
	term->comp->term = head;
	term->comp->body = body;
	return term;
}

/* Parses the rest of an array or set whose first term, `head`, starts at `mark`. */
static struct ast_term *
parse_list_from(struct parser *p, enum ast_term_kind kind, enum token end, struct ast_term *head,
    bool allow_comprehension, const struct parser_mark *mark)
{
	struct ast_term *term;

	if (p->tok.kind == TOKEN_OR && allow_comprehension) {
		term = parse_comprehension(p, kind == TERM_SET ? TERM_SET_COMP : TERM_ARRAY_COMP,
		    end, NULL, head);
		if (term != NULL || p->tok.kind != TOKEN_COMMA)
			return term;
		parser_backtrack(p, mark);
		return parse_list_rest(p, kind, end, NULL);
	}
	head = parse_in(p, head, false, mark->tok.offset);
	if (head == NULL)
		return NULL;
	return parse_list_rest(p, kind, end, head);
}

static struct ast_term *
parse_array(struct parser *p)
{
	bool allow_comprehension = true;
	struct parser_mark mark;
	struct ast_term *head;

	parser_scan(p);
	if (p->tok.kind == TOKEN_RBRACK)
		return list_term(p, TERM_ARRAY, &(struct term_vec){ 0 });
	if (p->tok.kind == TOKEN_COMMA) {
		allow_comprehension = false;
		parser_scan(p);
	}
	mark = parser_mark(p);
	head = parse_term(p);
	if (head == NULL)
		return NULL;
	return parse_list_from(p, TERM_ARRAY, TOKEN_RBRACK, head, allow_comprehension, &mark);
}

/* Parses the pairs after the first comma, up to '}'. */
static bool
parse_pairs(struct parser *p, struct pair_vec *pairs)
{
	struct ast_pair pair;

	while (p->tok.kind != TOKEN_RBRACE) {
		pair.key = parse_infix_in_list(p);
		if (pair.key == NULL)
			return false;
		if (p->tok.kind != TOKEN_COLON) {
			parser_illegal(p, "expected \":\"");
			return false;
		}
		parser_scan(p);
		pair.val = parse_infix_in_list(p);
		if (pair.val == NULL)
			return false;
		avec_push(p->arena, pairs, pair);
		if (p->tok.kind == TOKEN_RBRACE)
			return true;
		if (p->tok.kind != TOKEN_COMMA) {
			parser_illegal(p, "expected \",\" or \"}\"");
			return false;
		}
		parser_scan(p);
	}
	return true;
}

/* Parses the rest of an object, starting at the ':' after its first key. */
static struct ast_term *
parse_object(struct parser *p, struct ast_term *key, bool allow_comprehension)
{
	struct ast_pair first = { .key = key };
	struct pair_vec pairs = { 0 };
	struct ast_term *object;
	struct parser_mark mark;

	parser_scan(p);
	mark = parser_mark(p);
	first.val = parse_term(p);
	if (first.val == NULL)
		return NULL;
	if (p->tok.kind == TOKEN_OR && allow_comprehension) {
		object = parse_comprehension(p, TERM_OBJECT_COMP, TOKEN_RBRACE, key, first.val);
		if (object != NULL || p->exhausted)
			return object;
		parser_backtrack(p, &mark);
		first.val = NULL;
	}
	first.val = parse_in(p, first.val, false, mark.tok.offset);
	if (first.val == NULL)
		return NULL;
	avec_push(p->arena, &pairs, first);
	if (p->tok.kind == TOKEN_COMMA) {
		parser_scan(p);
		if (!parse_pairs(p, &pairs))
			return NULL;
	} else if (p->tok.kind != TOKEN_RBRACE) {
		parser_illegal(p, "non-terminated object");
		return NULL;
	}
	object = ast_new_term(p->arena, TERM_OBJECT);
	object->object.pairs = pairs.items;
	object->object.n = pairs.n;
	return object;
}

static struct ast_term *
parse_set_or_object(struct parser *p)
{
	bool allow_comprehension = true;
	struct parser_mark mark;
	struct ast_term *head;

	parser_scan(p);
	if (p->tok.kind == TOKEN_RBRACE)
		return ast_new_term(p->arena, TERM_OBJECT);
	if (p->tok.kind == TOKEN_COMMA) {
		allow_comprehension = false;
		parser_scan(p);
	}
	mark = parser_mark(p);
	head = parse_term(p);
	if (head == NULL)
		return NULL;
	if (p->tok.kind == TOKEN_COLON)
		return parse_object(p, head, allow_comprehension);
	if (p->tok.kind == TOKEN_OR && allow_comprehension)
		return parse_list_from(p, TERM_SET, TOKEN_RBRACE, head, true, &mark);
	head = parse_in(p, head, false, mark.tok.offset);
	if (head == NULL)
		return NULL;
	if (p->tok.kind == TOKEN_COLON)
		return parse_object(p, head, allow_comprehension);
	return parse_list_rest(p, TERM_SET, TOKEN_RBRACE, head);
}

/* -- terms ---------------------------------------------------------------- */

static struct ast_term *
parse_constant(struct parser *p, struct value value)
{
	struct ast_term *term = term_new(p, TERM_SCALAR, parser_loc(p));

	term->scalar = value;
	return term;
}

static struct ast_term *
parse_group(struct parser *p)
{
	size_t offset = p->tok.offset;
	struct ast_term *term;
	struct ast_loc loc;

	parser_scan(p);
	term = parse_infix(p);
	if (term == NULL)
		return NULL;
	if (p->tok.kind != TOKEN_RPAREN) {
		loc = parser_loc(p);
		parser_error(p, &loc, "non-terminated expression");
		return NULL;
	}
	term->loc = loc_new(p, parser_span(p, *term->loc, offset, p->tok.end));
	return term;
}

/* Parses the collection or group at the current bracket and leaves the closing
 * bracket as the current token. */
static struct ast_term *
parse_bracketed(struct parser *p)
{
	struct ast_loc loc = parser_loc(p);
	size_t offset = p->tok.offset;
	struct ast_term *term;

	if (p->tok.kind == TOKEN_LPAREN)
		return parse_group(p);
	term = p->tok.kind == TOKEN_LBRACK ? parse_array(p) : parse_set_or_object(p);
	if (term != NULL)
		term->loc = loc_new(p, parser_span(p, loc, offset, p->tok.end));
	return term;
}

static struct ast_term *
parse_primary(struct parser *p)
{
	switch (p->tok.kind) {
	case TOKEN_NULL:
		return parse_constant(p, VALUE_NIL);
	case TOKEN_TRUE:
	case TOKEN_FALSE:
		return parse_constant(p, value_bool(p->tok.kind == TOKEN_TRUE));
	case TOKEN_SUB:
	case TOKEN_DOT:
	case TOKEN_NUMBER:
		return parse_number(p);
	case TOKEN_STRING:
		return parse_string(p);
	case TOKEN_TEMPLATE_PART:
	case TOKEN_TEMPLATE_END:
	case TOKEN_RAW_TEMPLATE_PART:
	case TOKEN_RAW_TEMPLATE_END:
		return parse_template(p);
	case TOKEN_IDENT:
	case TOKEN_CONTAINS:
		return parse_var(p);
	case TOKEN_LOGICAL_AND:
	case TOKEN_LOGICAL_OR:
		/* A call of the set builtin and() or or(), which implement `&` and `|`. */
		if (p->tok.end < p->text.len && p->text.p[p->tok.end] == '(')
			return parse_var(p);
		parser_illegal_token(p);
		return NULL;
	case TOKEN_LBRACK:
	case TOKEN_LBRACE:
	case TOKEN_LPAREN:
		return parse_bracketed(p);
	default:
		parser_illegal_token(p);
		return NULL;
	}
}

/* Parses a call or ref operands that follow a term without a space. */
static struct ast_term *
parse_term_rest(struct parser *p, struct ast_term *head)
{
	size_t offset = p->tok.offset;
	struct ast_term *ref;

	if (head->kind == TERM_VAR)
		offset = head->loc->offset;
	parser_scan(p);
	if (!p->tok.space_before &&
	    (p->tok.kind == TOKEN_LPAREN || p->tok.kind == TOKEN_DOT ||
		p->tok.kind == TOKEN_LBRACK))
		return parse_ref(p, head, offset);
	if (!term_is_root(head))
		return head;
	ref = term_new(p, TERM_REF, *head->loc);
	ref->list.items = arena_memdup(p->arena, &head, sizeof(head));
	ref->list.n = 1;
	return ref;
}

/* Parses `-x`, where x is not a number literal, as 0 - x. */
static struct ast_term *
parse_unary_minus(struct parser *p)
{
	struct ast_loc loc = parser_loc(p);
	struct ast_term *zero, *operator, *term;

	operator = operator_term(p, "minus", NULL);
	parser_scan(p);
	term = parse_term_rest(p, parse_var(p));
	if (term == NULL)
		return NULL;
	zero = term_new(p, TERM_SCALAR, loc);
	zero->scalar = value_int(0);
	return call_term(p, loc, loc.offset, (struct ast_term *[]){ operator, zero, term }, 3);
}

static bool
at_unary_minus(struct parser *p)
{
	struct parser_mark mark;
	bool matches;

	if (p->tok.kind != TOKEN_SUB)
		return false;
	mark = parser_mark(p);
	parser_scan(p);
	matches = p->tok.kind == TOKEN_IDENT || p->tok.kind == TOKEN_CONTAINS;
	parser_backtrack(p, &mark);
	return matches;
}

struct ast_term *
parse_term(struct parser *p)
{
	struct ast_term *term;

	if (!parser_enter(p))
		return NULL;
	if (at_unary_minus(p)) {
		term = parse_unary_minus(p);
	} else {
		term = parse_primary(p);
		if (term != NULL)
			term = parse_term_rest(p, term);
	}
	parser_leave(p);
	return term;
}
