/* Parses expressions and bodies, including `some`, `every`, `not` and `with`. */
#include "rego/syntax/parser.h"

/* -- with ----------------------------------------------------------------- */

static bool
parse_one_with(struct parser *p, struct ast_with *with)
{
	struct ast_loc loc = parser_loc(p);
	size_t offset = p->tok.offset;

	parser_scan(p);
	if (p->tok.kind != TOKEN_IDENT) {
		parser_illegal(p, "expected ident");
		return false;
	}
	with->target = parse_term(p);
	if (with->target == NULL)
		return false;
	if (with->target->kind != TERM_REF && with->target->kind != TERM_VAR)
		parser_illegal(p, "expected with target path");
	if (p->tok.kind != TOKEN_AS) {
		parser_illegal(p, "expected as keyword");
		return false;
	}
	parser_scan(p);
	with->value = parse_infix(p);
	if (with->value == NULL)
		return false;
	with->loc = parser_span(p, loc, offset, p->last_end);
	return true;
}

bool
parse_with(struct parser *p, struct ast_expr *expr)
{
	VEC(struct ast_with) withs = { 0 };
	struct ast_with with;

	while (p->tok.kind == TOKEN_WITH) {
		if (!parse_one_with(p, &with))
			return false;
		avec_push(p->arena, &withs, with);
	}
	expr->with = withs.items;
	expr->n_with = withs.n;
	return true;
}

/* Returns the operand count if `term` calls internal.member_2 or member_3,
 * otherwise 0. */
static size_t
member_operands(const struct ast_term *term)
{
	const struct ast_term *op;

	if (term->kind != TERM_CALL)
		return 0;
	op = term->list.items[0];
	if (op->list.n != 2 || op->list.items[1]->kind != TERM_SCALAR ||
	    op->list.items[0]->kind != TERM_VAR || !str_eq_c(op->list.items[0]->var, "internal"))
		return 0;
	return term->list.n - 1;
}

/* -- hints about missing keyword imports -- */

/* An example expression for each keyword. */
static const struct {
	const char *word, *like;
} hint_words[] = {
	{ "in", "x in xs" },
	{ "and", "x and y" },
	{ "or", "x or y" },
};

static void
hint_import(struct parser *p, const char *word, const char *like)
{
	p->hint = arena_printf(p->arena, "`import future.keywords.%s` for `%s` expressions", word,
	    like);
}

static void
enable_all_keywords(struct parser *p)
{
	p->lexer.keywords = LEX_ALL | LEX_AND | LEX_OR;
}

/* Returns true if the text after the current token would parse as `x in xs`
 * with `in` enabled. Consumes nothing. */
static bool
would_be_in(struct parser *p)
{
	struct parser_mark mark = parser_mark(p);
	struct ast_term *term;

	enable_all_keywords(p);
	parser_scan(p);
	term = parse_infix(p);
	parser_backtrack(p, &mark);
	return term != NULL && member_operands(term) > 0;
}

/* Sets an import hint if the unexpected token after an expression is a keyword
 * that was not imported. */
static void
hint_missing_keyword(struct parser *p)
{
	if (p->hint != NULL)
		return;
	for (size_t i = 0; i < ARRAY_LEN(hint_words); i++)
		if (p->tok.kind == TOKEN_IDENT && str_eq_c(p->tok.lit, hint_words[i].word))
			hint_import(p, hint_words[i].word, hint_words[i].like);
	if (p->tok.kind == TOKEN_COMMA && would_be_in(p))
		hint_import(p, "in", "x in xs");
}

static struct ast_expr *parse_every(struct parser *p);

/* Sets an import hint if `every` was parsed as a variable although the text
 * from `mark` on is a valid `every` expression. */
static void
hint_every(struct parser *p, const struct ast_expr *expr, const struct parser_mark *mark)
{
	struct parser_mark here = parser_mark(p);
	bool matches;

	if (p->version != REGO_V0 || expr->kind != EXPR_TERM || expr->term->kind != TERM_VAR ||
	    !str_eq_c(expr->term->var, "every"))
		return;
	parser_backtrack(p, mark);
	enable_all_keywords(p);
	matches = parse_every(p) != NULL;
	parser_backtrack(p, &here);
	if (matches)
		hint_import(p, "every", "every x in xs { ... }");
}

/* -- some and every ------------------------------------------------------- */

static struct ast_expr *
parse_some_in(struct parser *p, struct ast_term *call)
{
	struct ast_expr *expr;

	if (member_operands(call) == 0) {
		parser_illegal(p, "expected `x in xs` or `x, y in xs` expression");
		return NULL;
	}
	expr = ast_new_expr(p->arena, EXPR_SOME);
	expr->symbols.items = arena_memdup(p->arena, &call, sizeof(call));
	expr->symbols.n = 1;
	return parse_with(p, expr) ? expr : NULL;
}

/* Parses `some`. The caller sets the location. */
static struct ast_expr *
parse_some(struct parser *p)
{
	VEC(struct ast_term *) symbols = { 0 };
	struct parser_mark mark = parser_mark(p);
	struct ast_expr *expr;
	struct ast_term *term;

	parser_scan(p);
	term = parse_infix(p);
	if (term != NULL && term->kind == TERM_CALL)
		return parse_some_in(p, term);
	parser_backtrack(p, &mark);
	if (p->version == REGO_V0 && would_be_in(p))
		hint_import(p, "in", "some x in xs");
	do {
		parser_scan(p);
		if (p->tok.kind != TOKEN_IDENT) {
			parser_illegal(p, "expected var");
			return NULL;
		}
		avec_push(p->arena, &symbols, parse_var(p));
		parser_scan(p);
	} while (p->tok.kind == TOKEN_COMMA);
	expr = ast_new_expr(p->arena, EXPR_SOME);
	expr->symbols.items = symbols.items;
	expr->symbols.n = symbols.n;
	return expr;
}

static struct ast_expr *
parse_every(struct parser *p)
{
	struct ast_expr *expr = expr_new(p, EXPR_EVERY, parser_loc(p));
	struct ast_every *every = arena_zalloc(p->arena, sizeof(*every));
	struct ast_term *call;
	size_t n;

	expr->every = every;
	parser_scan(p);
	call = parse_infix(p);
	if (call == NULL)
		return NULL;
	n = member_operands(call);
	if (n == 0) {
		parser_illegal(p, "expected `x[, y] in xs { ... }` expression");
		return NULL;
	}
	every->key = n == 3 ? call->list.items[1] : NULL;
	every->value = call->list.items[n - 1];
	every->domain = call->list.items[n];
	if (every->key != NULL && every->key->kind != TERM_VAR) {
		parser_illegal(p, "expected key to be a variable");
		return NULL;
	}
	if (every->value->kind != TERM_VAR) {
		parser_illegal(p, "expected value to be a variable");
		return NULL;
	}
	if (p->tok.kind != TOKEN_LBRACE) {
		parser_illegal(p, "missing body");
		return NULL;
	}
	parser_scan(p);
	if (!parse_body(p, TOKEN_RBRACE, &every->body))
		return NULL;
	parser_scan(p);
	return parse_with(p, expr) ? expr : NULL;
}

/* -- plain expressions ---------------------------------------------------- */

/* Creates an expression with the term's location. */
static struct ast_expr *
expr_at(struct parser *p, enum ast_expr_kind kind, const struct ast_term *term)
{
	struct ast_expr *expr = ast_new_expr(p->arena, kind);

	expr->loc = term->loc;
	return expr;
}

static struct ast_expr *
expr_from_term(struct parser *p, struct ast_term *term)
{
	struct ast_expr *expr;

	if (term->kind == TERM_CALL) {
		expr = expr_at(p, EXPR_CALL, term);
		expr->call = term->list;
		p->spare = term;
	} else {
		expr = expr_at(p, EXPR_TERM, term);
		expr->term = term;
	}
	return expr;
}

static struct ast_expr *
parse_assignment(struct parser *p, struct ast_term *lhs)
{
	struct ast_term *op = operator_term(p, token_text(p->tok.kind), NULL);
	struct ast_term *rhs;
	struct ast_expr *expr;

	parser_scan(p);
	rhs = parse_infix(p);
	if (rhs == NULL)
		return NULL;
	expr = expr_at(p, EXPR_CALL, lhs);
	expr->call.items = arena_memdup(p->arena, (struct ast_term *[]){ op, lhs, rhs },
	    3 * sizeof(op));
	expr->call.n = 3;
	return expr;
}

/* Negates an expression. With future.keywords.not, the expression becomes a
 * body of its own and its `with` modifiers move to the negation. */
static struct ast_expr *
negate(struct parser *p, struct ast_expr *inner)
{
	struct ast_expr *expr;

	if (!p->not_keyword) {
		inner->negated = true;
		return inner;
	}
	expr = expr_new(p, EXPR_NOT_BODY, *inner->loc);
	expr->with = inner->with;
	expr->n_with = inner->n_with;
	inner->with = NULL;
	inner->n_with = 0;
	expr->body.exprs = arena_memdup(p->arena, &inner, sizeof(inner));
	expr->body.n = 1;
	return expr;
}

struct ast_expr *
parse_single(struct parser *p)
{
	struct ast_term *lhs = parse_infix(p);

	if (lhs == NULL)
		return NULL;
	if (p->tok.kind == TOKEN_ASSIGN || p->tok.kind == TOKEN_UNIFY)
		return parse_assignment(p, lhs);
	return expr_from_term(p, lhs);
}

static struct ast_expr *
parse_plain(struct parser *p, bool negated)
{
	struct parser_mark mark = parser_mark(p);
	struct ast_expr *expr = parse_single(p);

	if (expr == NULL || !parse_with(p, expr))
		return NULL;
	hint_every(p, expr, &mark);
	return negated ? negate(p, expr) : expr;
}

/* Parses the part of a literal after an optional `not`. */
static struct ast_expr *
parse_literal_rest(struct parser *p, bool negated, struct ast_loc loc)
{
	enum logic_group found = GROUP_ABSENT;
	struct ast_expr *expr = NULL;

	if (negated && p->not_keyword && p->tok.kind == TOKEN_LBRACE)
		expr = parse_not_braces(p, loc, &found);
	else if (negated && p->not_keyword && p->tok.kind == TOKEN_LPAREN)
		expr = parse_not_group(p, loc, &found);
	if (found == GROUP_PARSED && !parser_at_logic(p) && !parse_with(p, expr))
		return NULL;
	if (found != GROUP_ABSENT)
		return expr;
	if (p->tok.kind == TOKEN_SOME || p->tok.kind == TOKEN_EVERY) {
		if (negated) {
			parser_illegal(p, "illegal negation of '%s'", token_text(p->tok.kind));
			return NULL;
		}
		return p->tok.kind == TOKEN_SOME ? parse_some(p) : parse_every(p);
	}
	return parse_plain(p, negated);
}

static struct ast_expr *
parse_simple_literal(struct parser *p)
{
	struct ast_loc loc = parser_loc(p);
	size_t offset = p->tok.offset;
	struct ast_expr *expr;
	bool negated = false;

	if (!parse_keyword_as_ref(p) && p->tok.kind == TOKEN_NOT) {
		negated = true;
		parser_scan(p);
	}
	expr = parse_literal_rest(p, negated, loc);
	if (expr == NULL)
		return NULL;
	expr->loc = loc_new(p, parser_span(p, loc, offset, p->last_end));
	if (expr->kind == EXPR_NOT_BODY && !expr->explicit_body)
		expr->body.exprs[0]->loc = expr->loc;
	return expr;
}

struct ast_expr *
parse_literal(struct parser *p)
{
	struct ast_expr *expr = NULL;
	bool found = false;

	if (!parser_enter(p))
		return NULL;
	if (parser_has_logic(p))
		expr = parse_logic_first(p, &found);
	if (!found) {
		expr = parse_simple_literal(p);
		if (expr != NULL && parser_at_logic(p) && expr->kind != EXPR_SOME &&
		    expr->kind != EXPR_EVERY)
			expr = parse_logic(p, expr);
	}
	parser_leave(p);
	return expr;
}

/* -- bodies --------------------------------------------------------------- */

bool
parse_exprs(struct parser *p, bool single, enum token end, struct ast_body *ret)
{
	VEC(struct ast_expr *) exprs = { 0 };
	struct ast_expr *expr;
	struct ast_loc loc;

	if (p->tok.kind == end) {
		loc = parser_loc(p);
		parser_error(p, &loc, "found empty body");
		return false;
	}
	for (;;) {
		expr = parse_literal(p);
		if (expr == NULL)
			return false;
		expr->index = (unsigned)exprs.n;
		avec_push(p->arena, &exprs, expr);
		if (p->tok.kind == TOKEN_SEMICOLON) {
			parser_scan(p);
			continue;
		}
		if (p->tok.kind == end || single)
			break;
		if (!p->tok.newline_before) {
			if (p->errors.list.n == 0)
				hint_missing_keyword(p);
			if (p->errors.list.n == 0)
				parser_illegal(p, "expected \\n or ; or %s", token_text(end));
			return false;
		}
	}
	ret->exprs = exprs.items;
	ret->n = exprs.n;
	return true;
}

bool
parse_body(struct parser *p, enum token end, struct ast_body *ret)
{
	bool ok;

	if (!parser_enter(p))
		return false;
	ok = parse_exprs(p, false, end, ret);
	parser_leave(p);
	return ok;
}
