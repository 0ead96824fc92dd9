/* Parses the logical operators `and` and `or` (future.keywords.and,
 * future.keywords.or), and braces or parentheses after `not`.
 *
 * An operand is one expression, a parenthesized group, or a braced body; only a
 * braced body may declare variables. `not` binds tighter than `and`, which
 * binds tighter than `or`. A `with` applies to the whole expression.
 *
 * A brace or parenthesis can start either an operand or a term. The parser
 * tries an operand first and backtracks if that fails. */
#include "rego/builtin/builtin.h"
#include "rego/syntax/parser.h"
#include "rego/syntax/visit.h"

bool
parser_has_logic(const struct parser *p)
{
	return (p->lexer.keywords & (LEX_AND | LEX_OR)) != 0;
}

bool
parser_at_logic(const struct parser *p)
{
	return p->tok.kind == TOKEN_LOGICAL_AND || p->tok.kind == TOKEN_LOGICAL_OR;
}

/* Moves the start of an operand's location past its `not`. */
static void
skip_not(struct parser *p, struct ast_expr *expr)
{
	struct ast_loc loc = *expr->loc;
	size_t i = sizeof("not") - 1;

	if (!expr->negated || !str_starts_with(loc.text, STR("not")))
		return;
	while (i < loc.text.len && (loc.text.p[i] == ' ' || loc.text.p[i] == '\t'))
		i++;
	loc.col += (unsigned)i;
	loc.offset += i;
	loc.text = str_from(loc.text.p + i, loc.text.len - i);
	expr->loc = loc_new(p, loc);
}

static struct logic_operand
make_operand(struct parser *p, struct ast_expr *expr)
{
	struct logic_operand operand = { .loc = *expr->loc };

	operand.part.body.exprs = arena_memdup(p->arena, &expr, sizeof(expr));
	operand.part.body.n = 1;
	return operand;
}

static struct ast_expr *
make_negation(struct parser *p, const struct ast_operand *part, struct ast_loc loc)
{
	struct ast_expr *expr = expr_new(p, EXPR_NOT_BODY,
	    parser_span(p, loc, loc.offset, p->last_end));

	expr->body = part->body;
	expr->explicit_body = part->braces;
	return expr;
}

/* -- errors --------------------------------------------------------------- */

static void
error_with_on_operand(struct parser *p, const struct ast_loc *loc)
{
	const char *operator = token_text(p->tok.kind);

	parser_error(p, loc,
	    "`with` modifier is not allowed on operand of `%s` (hint: Wrap the operand in `(...)` "
	    "or `{...}` to scope, or move `with` after the `%s` expression to apply it to the "
	    "whole expression)",
	    operator, operator);
}

static void
error_value_in_braces(struct parser *p, const struct ast_loc *loc, struct str text,
    const char *operator)
{
	parser_error(p, loc,
	    "operand of `%s` cannot begin with `{` unless the braces hold a body (hint: wrap the "
	    "operand to keep the value: `(" STR_FMT ") %s ...`)",
	    operator, STR_ARG(text), operator);
}

/* Returns the type name of the braced value that `term` starts with. */
static const char *
value_name(const struct ast_term *term)
{
	while (term->kind == TERM_CALL && term->list.n == 3 && term->loc->text.len > 0 &&
	    term->loc->text.p[0] == '{')
		term = term->list.items[1];
	return term_kind_name(term);
}

/* Rejects an operand that only calls void builtins such as print(), because it
 * can never fail. */
static void
check_not_void(struct parser *p, const struct ast_body *body, enum token operator)
{
	const char *name = NULL;

	for (size_t i = 0; i < body->n; i++) {
		const struct ast_expr *expr = body->exprs[i];
		const struct builtin *builtin = NULL;
		const struct ast_term *called;

		if (expr->kind == EXPR_CALL && !expr->negated) {
			called = expr->call.items[0];
			if (called->list.n == 1 && called->list.items[0]->kind == TERM_VAR)
				builtin = builtin_find(called->list.items[0]->var);
		}
		if (builtin == NULL || (builtin->flags & BUILTIN_VOID) == 0)
			return;
		name = builtin->name;
	}
	parser_error(p, body->exprs[0]->loc,
	    "operand of `%s` cannot consist only of calls to `%s` (hint: `%s` produces no value "
	    "and always succeeds, so the operand can never fail; move it out of the operand, or "
	    "add an expression that can fail)",
	    token_text(operator), name, name);
}

/* Returns true for `{a | b}`, which parses as a body with a union but may be
 * meant as a comprehension. Parentheses or a call by name remove the ambiguity. */
static bool
is_ambiguous(const struct ast_body *body)
{
	const struct ast_expr *expr = body->exprs[0];

	return expr->kind == EXPR_CALL && str_eq_c(expr->call.items[0]->loc->text, "|") &&
	    expr->loc->text.len > 0 && expr->loc->text.p[0] != '(';
}

static void
error_ambiguous(struct parser *p, const struct ast_loc *loc, const struct ast_body *body,
    const char *prefix)
{
	const char *from = p->text.p + loc->offset;
	struct str braces = str_from(from, p->last_end - loc->offset);
	struct str each = body->exprs[0]->loc->text;
	struct str before = str_from(from, (size_t)(each.p - from));
	struct str after = str_from(each.p + each.len, braces.len - before.len - each.len);

	parser_error(p, loc,
	    "ambiguous `{ ... | ... }` operand: read as a body holding a set-union expression, not "
	    "as a comprehension (hint: write `%s(" STR_FMT
	    ")` for the comprehension, or `%s" STR_FMT "(" STR_FMT ")" STR_FMT
	    "` for the set union)",
	    prefix, STR_ARG(braces), prefix, STR_ARG(before), STR_ARG(each), STR_ARG(after));
}

/* -- braces --------------------------------------------------------------- */

/* Handles braces at `mark` that failed to parse as a body. Reports a specific
 * error if they hold a value, and otherwise keeps the original errors. */
static void
error_not_a_body(struct parser *p, const struct parser_mark *mark, enum token operator,
    bool negated)
{
	struct parser_mark failed = parser_mark(p);
	size_t n = failed.n_errors - MIN(mark->n_errors, failed.n_errors);
	struct rego_error *saved = n == 0 ?
	    NULL :
	    arena_memdup(p->arena, p->errors.list.items + mark->n_errors, n * sizeof(*saved));
	struct ast_loc loc;
	struct ast_term *term;
	struct str text;

	if (p->exhausted)
		return;
	parser_backtrack(p, mark);
	loc = parser_loc(p);
	term = parse_infix(p);
	if (term == NULL && !p->exhausted) {
		parser_backtrack(p, &failed);
		if (n > 0)
			memcpy(p->errors.list.items + mark->n_errors, saved, n * sizeof(*saved));
		return;
	}
	if (term == NULL)
		return;
	text = str_from(p->text.p + loc.offset, p->last_end - loc.offset);
	if (negated)
		parser_error(p, &loc,
		    "`{...}` in an operand position must contain expression(s), got: %s (hint: "
		    "write `not (" STR_FMT ")` to negate the value, or `not {" STR_FMT
		    "}` for a body holding it)",
		    value_name(term), STR_ARG(text), STR_ARG(text));
	else
		error_value_in_braces(p, &loc, text, token_text(operator));
}

/* Returns true if a ref operand (`.` or `[`) follows. */
static bool
parser_at_ref_operand(const struct parser *p)
{
	return p->tok.kind == TOKEN_LBRACK || p->tok.kind == TOKEN_DOT;
}

/* Parses `{ body }` as an operand of `operator` or `not`. With TOKEN_EOF as the
 * operator it reports no error about values, because the caller tries a value
 * next. */
static bool
parse_braces(struct parser *p, enum token operator, bool negated, struct logic_operand *ret)
{
	struct parser_mark mark = parser_mark(p);
	bool empty;

	*ret = (struct logic_operand){ .part.braces = true, .loc = parser_loc(p) };
	parser_scan(p);
	empty = p->tok.kind == TOKEN_RBRACE;
	if (!parse_body(p, TOKEN_RBRACE, &ret->part.body)) {
		if (!empty && (negated || operator != TOKEN_EOF))
			error_not_a_body(p, &mark, operator, negated);
		return false;
	}
	parser_scan(p);
	if (negated && parser_at_ref_operand(p))
		return true; /* the caller reparses it as a ref */
	if (!is_ambiguous(&ret->part.body))
		return true;
	error_ambiguous(p, &ret->loc, &ret->part.body, negated ? "not " : "");
	return !negated;
}

struct ast_expr *
parse_not_braces(struct parser *p, struct ast_loc loc, enum logic_group *found)
{
	struct parser_mark mark = parser_mark(p);
	struct logic_operand operand;

	*found = GROUP_INVALID;
	if (!parse_braces(p, TOKEN_NOT, true, &operand))
		return NULL;
	if (parser_at_ref_operand(p)) {
		parser_backtrack(p, &mark);
		*found = GROUP_ABSENT;
		return NULL;
	}
	*found = GROUP_PARSED;
	return make_negation(p, &operand.part, loc);
}

/* -- chains of operands --------------------------------------------------- */

static bool parse_operand(struct parser *p, enum token operator, struct logic_operand *ret);

/* Joins `io` with all following operands that are separated by `operator`. */
static bool
parse_joined(struct parser *p, enum token operator, struct logic_operand *io)
{
	VEC(struct ast_operand) parts = { 0 };
	struct logic_operand next;
	struct ast_expr *expr;

	io->part.end = p->last_end;
	avec_push(p->arena, &parts, io->part);
	while (p->tok.kind == operator) {
		parser_scan(p);
		if (!parse_operand(p, operator, &next))
			return false;
		if (operator == TOKEN_LOGICAL_OR && p->tok.kind == TOKEN_LOGICAL_AND &&
		    !parse_joined(p, TOKEN_LOGICAL_AND, &next))
			return false;
		if (parts.n == 1)
			check_not_void(p, &io->part.body, operator);
		check_not_void(p, &next.part.body, operator);
		next.part.end = p->last_end;
		avec_push(p->arena, &parts, next.part);
	}
	expr = expr_new(p, operator == TOKEN_LOGICAL_OR ? EXPR_OR : EXPR_AND,
	    parser_span(p, io->loc, io->loc.offset, p->last_end));
	expr->logic = (struct ast_logic){ parts.items, parts.n };
	*io = make_operand(p, expr);
	return true;
}

static bool
parse_chain(struct parser *p, struct logic_operand *io)
{
	if (p->tok.kind == TOKEN_LOGICAL_AND && !parse_joined(p, TOKEN_LOGICAL_AND, io))
		return false;
	return p->tok.kind != TOKEN_LOGICAL_OR || parse_joined(p, TOKEN_LOGICAL_OR, io);
}

/* Parses the rest of the expression that starts with `operand` at `loc`. */
static struct ast_expr *
parse_whole(struct parser *p, struct ast_loc loc, struct logic_operand *operand)
{
	struct ast_expr *expr;

	if (!parse_chain(p, operand))
		return NULL;
	expr = operand->part.body.exprs[0];
	if (p->tok.kind == TOKEN_WITH && !parse_with(p, expr))
		return NULL;
	expr->loc = loc_new(p, parser_span(p, loc, loc.offset, p->last_end));
	return expr;
}

static bool
is_empty_object(const struct ast_expr *expr)
{
	return expr->kind == EXPR_TERM && expr->term->kind == TERM_OBJECT &&
	    expr->term->object.n == 0;
}

struct ast_expr *
parse_logic(struct parser *p, struct ast_expr *first)
{
	struct ast_loc loc = *first->loc;
	struct logic_operand operand;
	bool negated = first->negated;

	skip_not(p, first);
	operand = make_operand(p, first);
	if (first->n_with > 0) {
		error_with_on_operand(p, &first->with[0].loc);
		return NULL;
	}
	if (negated || first->loc->text.p[0] != '{')
		return parse_whole(p, loc, &operand);
	if (is_empty_object(first))
		parser_error(p, first->loc, "found empty body");
	else
		error_value_in_braces(p, first->loc, first->loc->text, token_text(p->tok.kind));
	return NULL;
}

/* -- groups --------------------------------------------------------------- */

static enum logic_group
close_group(struct parser *p)
{
	struct ast_loc loc = parser_loc(p);

	if (p->tok.kind != TOKEN_RPAREN) {
		parser_error(p, &loc, "expected ) to close parenthesized group");
		return GROUP_INVALID;
	}
	parser_scan(p);
	return GROUP_PARSED;
}

/* Handles `({ ... })`, which must be a term. `mark` is at the opening parenthesis. */
static enum logic_group
parens_around_braces(struct parser *p, const struct parser_mark *mark, const char *prefix,
    const struct logic_operand *operand)
{
	struct str text = str_from(p->text.p + operand->loc.offset,
	    p->last_end - operand->loc.offset);
	struct ast_loc loc;
	struct ast_term *term;

	parser_backtrack(p, mark);
	loc = parser_loc(p);
	parser_scan(p);
	term = parse_term(p);
	parser_backtrack(p, mark);
	if (term != NULL || p->exhausted)
		return GROUP_ABSENT;
	parser_error(p, &loc,
	    "`(...)` in an operand position cannot contain a body (hint: drop the parens to keep "
	    "the body: `%s" STR_FMT "`)",
	    prefix, STR_ARG(text));
	return GROUP_INVALID;
}

/* Parses the rest of `(operand with x as y)`. */
static enum logic_group
parse_group_with(struct parser *p, bool is_operand, struct ast_expr *expr)
{
	struct ast_loc loc = parser_loc(p);

	if (!parse_with(p, expr))
		return GROUP_INVALID;
	if (parser_at_logic(p)) {
		error_with_on_operand(p, &loc);
		return GROUP_INVALID;
	}
	if (close_group(p) == GROUP_INVALID)
		return GROUP_INVALID;
	return is_operand || parser_at_logic(p) ? GROUP_PARSED : GROUP_ABSENT;
}

/* Parses the rest of a group after its first operand. */
static enum logic_group
parse_group_rest(struct parser *p, bool is_operand, const char *prefix,
    const struct parser_mark *mark, struct logic_operand *io)
{
	struct ast_expr *expr = io->part.body.exprs[0];

	if (parser_at_logic(p))
		return parse_whole(p, io->loc, io) == NULL ? GROUP_INVALID : close_group(p);
	if (io->part.braces)
		return parens_around_braces(p, mark, prefix, io);
	if (p->tok.kind == TOKEN_WITH)
		return parse_group_with(p, is_operand, expr);
	if (ast_is_logic(expr) || expr->negated || expr->kind == EXPR_NOT_BODY)
		return close_group(p);
	return GROUP_ABSENT;
}

enum logic_group
parse_logic_group(struct parser *p, bool is_operand, const char *prefix, struct logic_operand *ret)
{
	struct parser_mark mark = parser_mark(p);
	struct ast_loc loc = parser_loc(p);
	enum logic_group found = GROUP_ABSENT;

	if (!parser_enter(p))
		return GROUP_INVALID;
	parser_scan(p);
	if (p->tok.kind == TOKEN_RPAREN && is_operand) {
		parser_error(p, &loc, "empty parenthesized group");
		found = GROUP_INVALID;
	} else if (p->tok.kind != TOKEN_RPAREN && parse_operand(p, TOKEN_EOF, ret)) {
		found = parse_group_rest(p, is_operand, prefix, &mark, ret);
	}
	parser_leave(p);
	if (found == GROUP_ABSENT)
		parser_backtrack(p, &mark);
	else if (found == GROUP_PARSED)
		ret->loc = parser_span(p, loc, loc.offset, p->last_end);
	return found;
}

struct ast_expr *
parse_not_group(struct parser *p, struct ast_loc loc, enum logic_group *found)
{
	struct logic_operand group;

	*found = parse_logic_group(p, true, "not ", &group);
	return *found == GROUP_PARSED ? make_negation(p, &group.part, loc) : NULL;
}

/* -- operands ------------------------------------------------------------- */

/* Parses the operand of the `not` at `loc`. */
static struct ast_expr *
parse_negated(struct parser *p, struct ast_loc loc)
{
	enum logic_group found = GROUP_ABSENT;
	struct logic_operand operand;
	struct ast_expr *expr = NULL;

	if (p->not_keyword && p->tok.kind == TOKEN_LBRACE)
		expr = parse_not_braces(p, loc, &found);
	else if (p->not_keyword && p->tok.kind == TOKEN_LPAREN)
		expr = parse_not_group(p, loc, &found);
	if (found != GROUP_ABSENT)
		return expr;
	expr = parse_single(p);
	if (expr == NULL)
		return NULL;
	if (p->not_keyword) {
		operand = make_operand(p, expr);
		return make_negation(p, &operand.part, loc);
	}
	expr->negated = true;
	expr->loc = loc_new(p, parser_span(p, loc, loc.offset, p->last_end));
	skip_not(p, expr);
	return expr;
}

static bool
parse_operand(struct parser *p, enum token operator, struct logic_operand *ret)
{
	struct ast_loc loc = parser_loc(p);
	enum logic_group found;
	struct ast_expr *expr;
	bool is_not;

	if (p->tok.kind == TOKEN_LBRACE)
		return parse_braces(p, operator, false, ret);
	is_not = p->tok.kind == TOKEN_NOT && !parse_keyword_as_ref(p);
	if (is_not) {
		parser_scan(p);
		expr = parse_negated(p, loc);
	} else {
		found = p->tok.kind == TOKEN_LPAREN && parser_has_logic(p) ?
		    parse_logic_group(p, true, "", ret) :
		    GROUP_ABSENT;
		if (found != GROUP_ABSENT)
			return found == GROUP_PARSED;
		expr = parse_single(p);
		if (expr != NULL)
			expr->loc = loc_new(p, parser_span(p, loc, loc.offset, p->last_end));
	}
	if (expr == NULL)
		return false;
	*ret = make_operand(p, expr);
	return true;
}

struct ast_expr *
parse_logic_first(struct parser *p, bool *ret_found)
{
	struct parser_mark mark = parser_mark(p);
	struct logic_operand operand;
	enum logic_group found = GROUP_ABSENT;

	if (p->tok.kind == TOKEN_LPAREN) {
		found = parse_logic_group(p, false, "", &operand);
	} else if (p->tok.kind == TOKEN_LBRACE) {
		if (parse_braces(p, TOKEN_EOF, false, &operand) && parser_at_logic(p))
			found = p->errors.list.n == mark.n_errors ? GROUP_PARSED : GROUP_INVALID;
		if (found == GROUP_ABSENT)
			parser_backtrack(p, &mark);
	}
	*ret_found = found != GROUP_ABSENT;
	return found == GROUP_PARSED ? parse_whole(p, operand.loc, &operand) : NULL;
}
