/* Parses template strings (string interpolation): $"text {expression} text" and
 * the backtick form.
 *
 * The lexer returns the text one segment at a time. After each '{' the parser
 * reads an expression and then resumes the lexer in template mode. */
#include "rego/syntax/parser.h"

static bool
at_template_end(const struct parser *p)
{
	return p->tok.kind == TOKEN_TEMPLATE_END || p->tok.kind == TOKEN_RAW_TEMPLATE_END;
}

/* Unescapes `\{`, the only escape in a raw template. */
static struct str
unescape_braces(struct parser *p, struct str inner)
{
	char *out = arena_alloc(p->arena, inner.len + 1);
	size_t n = 0;

	for (size_t i = 0; i < inner.len; i++) {
		if (inner.p[i] == '\\' && i + 1 < inner.len && inner.p[i + 1] == '{')
			continue;
		out[n++] = inner.p[i];
	}
	return utf8_to_valid(p->arena, str_from(out, n));
}

/* Extracts the text of the current token, whose first `open` bytes are the
 * opening delimiter. */
static bool
template_text(struct parser *p, bool raw, size_t open, struct str *ret)
{
	struct str lit = p->tok.lit;
	struct str inner = str_from(lit.p + open, lit.len - open - 1);
	struct ast_loc loc = parser_loc(p);

	if (raw) {
		*ret = unescape_braces(p, inner);
		return true;
	}
	if (parse_escapes(p, inner, true, ret))
		return true;
	if (open > 0) /* omit the '$' */
		lit = str_from(lit.p + 1, lit.len - 1);
	parser_error(p, &loc, "illegal template-string part: " STR_FMT, STR_ARG(lit));
	return false;
}

/* Returns the error description of an expression that yields no value,
 * otherwise NULL. */
static const char *
valueless_expr_name(const struct ast_expr *expr)
{
	const struct ast_term *operator;

	if (expr->negated)
		return "negation ('not')";
	if (expr->kind == EXPR_EVERY)
		return "'every'";
	if (expr->kind == EXPR_SOME)
		return "'some'";
	if (expr->kind != EXPR_CALL || expr->call.n != 3)
		return NULL;
	operator = expr->call.items[0];
	if (operator->list.n != 1 || operator->list.items[0]->kind != TERM_VAR)
		return NULL;
	if (str_eq_c(operator->list.items[0]->var, "eq"))
		return "unification ('=')";
	if (str_eq_c(operator->list.items[0]->var, "assign"))
		return "assignment (':=')";
	return NULL;
}

/* Parses an embedded expression and leaves its '}' as the current token. */
static struct ast_expr *
template_expr(struct parser *p)
{
	struct ast_expr *expr;
	struct ast_loc loc;
	const char *invalid;
	size_t n, n_errors;

	n = p->comments.n;
	parser_scan(p);
	loc = parser_loc(p);
	if (p->tok.kind == TOKEN_RBRACE) {
		parser_error(p, &loc, "empty template-string expression");
		return NULL;
	}
	n_errors = p->errors.list.n;
	expr = parse_literal(p);
	loc = parser_loc(p);
	if (expr == NULL) {
		if (p->errors.list.n == n_errors)
			parser_error(p, &loc, "invalid template-string expression");
		return NULL;
	}
	invalid = valueless_expr_name(expr);
	if (invalid != NULL) {
		parser_error(p, expr->loc, "unexpected %s in template-string expression", invalid);
		return NULL;
	}
	if (p->tok.kind != TOKEN_RBRACE) {
		parser_error(p, &loc, "expected } to end template string expression");
		return NULL;
	}
	expr->commented = p->comments.n > n;
	return expr;
}

static struct ast_term *
parse_parts(struct parser *p)
{
	bool raw = p->tok.kind == TOKEN_RAW_TEMPLATE_PART || p->tok.kind == TOKEN_RAW_TEMPLATE_END;
	struct ast_term *term = term_new(p, TERM_TEMPLATE, parser_loc(p));
	VEC(struct ast_expr *) parts = { 0 };
	size_t open = 2;
	struct ast_expr *expr;
	struct ast_loc loc;
	struct str text;

	if (!parser_has_feature(p, FEATURE_TEMPLATES)) {
		parser_error(p, term->loc,
		    "template strings are not supported by current capabilities");
		return NULL;
	}
	for (;; open = 0) {
		loc = parser_loc(p);
		if (p->tok.kind == TOKEN_ILLEGAL) {
			parser_error(p, &loc, "expected template-string part");
			return NULL;
		}
		if (!template_text(p, raw, open, &text))
			return NULL;
		if (text.len > 0) {
			if (text.p[0] == '\n') /* OPA's scanner is already past the newline */
				loc.row++, loc.col = 0;
			expr = expr_new(p, EXPR_TERM, loc);
			expr->term = term_string(p, text, loc);
			avec_push(p->arena, &parts, expr);
		}
		if (at_template_end(p))
			break;
		expr = template_expr(p);
		if (expr == NULL)
			return NULL;
		avec_push(p->arena, &parts, expr);
		parser_scan_template(p, raw);
	}
	term->is_raw = raw;
	term->parts = (struct ast_body){ parts.items, parts.n };
	term->loc = loc_new(p, parser_span(p, *term->loc, term->loc->offset, p->tok.end));
	return term;
}

struct ast_term *
parse_template(struct parser *p)
{
	size_t n_errors = p->errors.list.n;
	struct ast_term *term = parse_parts(p);

	if (term == NULL && p->errors.list.n > n_errors) {
		p->errors.list.n = n_errors + 1;
		p->template_failed = true;
	}
	return term;
}
