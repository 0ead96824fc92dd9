/* Parses references (a.b[c]) and function calls. */
#include "rego/syntax/parser.h"
#include "rego/syntax/visit.h"

bool
parser_at_ref_keyword(const struct parser *p)
{
	return token_is_keyword(p->tok.kind) && parser_has_feature(p, FEATURE_KEYWORDS_IN_REFS);
}

/* Parses a call's arguments, from '(' through ')'. */
static struct ast_term *
parse_call(struct parser *p, struct ast_term *operator, size_t offset)
{
	struct term_vec terms = { 0 };
	struct ast_term *call;
	size_t end;

	if (!parser_enter(p))
		return NULL;
	parser_scan(p);
	avec_push(p->arena, &terms, operator);
	if (!parse_term_list(p, TOKEN_RPAREN, &terms)) {
		parser_leave(p);
		return NULL;
	}
	end = p->tok.end;
	parser_scan(p);
	parser_leave(p);
	if (terms.n == 1 && operator->list.n == 1 && ast_is_var(operator->list.items[0], "set"))
		call = term_new(p, TERM_SET, *operator->loc);
	else
		call = list_term(p, TERM_CALL, &terms);
	call->loc = loc_new(p, parser_span(p, *operator->loc, offset, end));
	return call;
}

static struct ast_term *
ref_term(struct parser *p, const struct term_vec *parts, size_t offset, size_t end)
{
	struct ast_term *ref = term_new(p, TERM_REF,
	    parser_span(p, *parts->items[0]->loc, offset, end));

	ref->list = term_vec_list(parts);
	return ref;
}

/* Scans the token after a dot, which must follow immediately. Otherwise the
 * white space becomes the current token and the function returns false. A
 * comment is skipped up to its newline. */
static bool
scan_after_dot(struct parser *p)
{
	struct lex_token dot = p->tok;
	size_t at = dot.end;
	bool newline;

	while (at < p->text.len && p->text.p[dot.end] == '#' && p->text.p[at] != '\n')
		at++;
	if (at == p->text.len || strchr(" \t\r\n", p->text.p[at]) == NULL) {
		parser_scan(p);
		return true;
	}
	newline = p->text.p[at] == '\n';
	p->tok = (struct lex_token){ .kind = TOKEN_SPACE,
		.offset = at,
		.end = at + 1,
		.row = newline ? dot.row + 1 : dot.row,
		.col = newline ? 0 : dot.col + 1,
		.newline_before = newline,
		.lit = str_from(p->text.p + at, 1) };
	return false;
}

/* Parses one ref operand: `.name` or `[term]`. */
static bool
parse_ref_part(struct parser *p, struct term_vec *parts)
{
	struct ast_term *term;

	if (p->tok.kind == TOKEN_DOT) {
		if (!scan_after_dot(p) ||
		    (p->tok.kind != TOKEN_IDENT && !parser_at_ref_keyword(p))) {
			parser_illegal(p, "expected identifier");
			return false;
		}
		term = term_string(p, p->tok.lit, parser_loc(p));
	} else {
		parser_scan(p);
		term = parse_infix(p);
		if (term == NULL)
			return false;
		if (p->tok.kind != TOKEN_RBRACK) {
			parser_illegal(p, "expected [");
			return false;
		}
	}
	avec_push(p->arena, parts, term);
	parser_scan(p);
	return true;
}

struct ast_term *
parse_ref(struct parser *p, struct ast_term *head, size_t offset)
{
	struct ast_term *term = NULL;
	struct term_vec parts = { 0 };

	if (!parser_enter(p))
		return NULL;
	if (head->kind == TERM_SCALAR || head->kind == TERM_TEMPLATE)
		parser_error(p, head->loc, "illegal ref (head cannot be %s)", term_kind_name(head));
	/* Most refs have two parts. */
	parts.cap = 2;
	parts.items = arena_array(p->arena, parts.cap, sizeof(*parts.items));
	parts.items[parts.n++] = head;
	do {
		if (p->tok.kind == TOKEN_LPAREN) {
			term = ref_term(p, &parts, offset, p->last_end);
			term = parse_call(p, term, offset);
			if (term != NULL && !p->tok.space_before &&
			    (p->tok.kind == TOKEN_DOT || p->tok.kind == TOKEN_LBRACK))
				term = parse_ref(p, term, offset);
			goto out;
		}
		if (!parse_ref_part(p, &parts))
			goto out;
	} while (!p->tok.space_before &&
	    (p->tok.kind == TOKEN_DOT || p->tok.kind == TOKEN_LBRACK ||
		p->tok.kind == TOKEN_LPAREN));
	term = ref_term(p, &parts, offset, p->last_end);
out:
	parser_leave(p);
	return term;
}

bool
parse_keyword_as_ref(struct parser *p)
{
	struct parser_mark mark;
	bool is_ref;

	if (!parser_at_ref_keyword(p))
		return false;
	mark = parser_mark(p);
	parser_scan(p);
	is_ref = !p->tok.space_before && (p->tok.kind == TOKEN_DOT || p->tok.kind == TOKEN_LBRACK);
	parser_backtrack(p, &mark);
	if (is_ref)
		p->tok.kind = TOKEN_IDENT;
	return is_ref;
}
