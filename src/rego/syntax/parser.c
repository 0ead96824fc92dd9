/* Parser core: token scanning, backtracking, resource limits, error reporting
 * and node constructors. */
#include "rego/syntax/parser.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>

#include "rego/syntax/visit.h"

unsigned
parser_keywords(enum rego_version version)
{
	if (version == REGO_V0)
		return 0;
	return version == REGO_V1 ? LEX_ALL : LEX_ALL | LEX_AND | LEX_OR;
}

void
parser_init(struct parser *p, struct parser_depths *chained, struct arena *arena, const char *file,
    struct str text, enum rego_version version)
{
	*p = (struct parser){ .arena = arena, .file = file, .text = text, .version = version };
	p->errors.arena = arena;
	p->errors.limit = p->errors.parse_limit = SIZE_MAX;
	p->statement_errors = p->errors;
	p->steps_left = (uint64_t)text.len * PARSE_STEPS_PER_BYTE + 10000;
	p->not_keyword = version == REGO_V2;
	p->chained = chained->at;
	p->chained[0] = 0;
	lexer_init(&p->lexer, text, parser_keywords(version));
	parser_scan(p);
}

bool
parser_has_feature(const struct parser *p, enum feature feature)
{
	if (p->features == NULL) /* v0 has no template strings by default */
		return feature != FEATURE_TEMPLATES || p->version != REGO_V0;
	return features_have(p->features, feature, p->version == REGO_V2);
}

static void
parser_on_comment(void *arg, const struct lex_token *token)
{
	struct parser *p = arg;
	struct ast_comment comment = { .loc = { .file = p->file,
					   .row = token->row,
					   .col = token->col,
					   .offset = token->offset,
					   .text = token->lit } };
	size_t n = p->comments.n;

	/* After backtracking, the lexer reports a comment again. */
	if (p->speculating || (n != 0 && p->comments.items[n - 1].loc.offset >= token->offset))
		return;
	comment.text = str_from(token->lit.p + 1, token->lit.len - 1);
	while (comment.text.len > 0 && comment.text.p[comment.text.len - 1] == '\r')
		comment.text.len--;
	vec_push(&p->comments, comment);
}

static void
report_lexer_errors(struct parser *p)
{
	struct ast_loc loc = parser_loc(p);

	for (size_t i = 0; i < ARRAY_LEN(p->tok.earlier_errors); i++)
		if (p->tok.earlier_errors[i] != NULL)
			parser_error(p, &loc, "%s", p->tok.earlier_errors[i]);
	parser_error(p, &loc, "%s", p->tok.error);
}

/* Charges the new current token to the step budget and reports its lexer errors. */
static void
parser_on_token(struct parser *p)
{
	if (p->steps_left > 0)
		p->steps_left--;
	if (p->tok.kind == TOKEN_ILLEGAL && p->tok.error != NULL)
		report_lexer_errors(p);
}

void
parser_scan(struct parser *p)
{
	p->last_end = p->tok.end;
	lexer_next(&p->lexer, &p->tok, parser_on_comment, p);
	parser_on_token(p);
}

void
parser_scan_template(struct parser *p, bool raw)
{
	p->last_end = p->tok.end;
	lexer_next_template(&p->lexer, raw, &p->tok);
	parser_on_token(p);
}

void
parser_backtrack(struct parser *p, const struct parser_mark *mark)
{
	p->lexer = mark->lexer;
	p->tok = mark->tok;
	p->last_end = mark->last_end;
	p->wildcards = mark->wildcards;
	p->hint = mark->hint;
	p->template_failed = mark->template_failed;
	p->chained[p->depth] = mark->chained;
	if (!p->exhausted)
		p->errors.list.n = mark->n_errors;
}

bool
parser_try(struct parser *p, bool (*reads)(struct parser *p))
{
	const struct parser before = *p;
	unsigned chained = p->chained[p->depth];
	uint64_t steps_left;
	bool matched;

	assert(!p->speculating);
	p->speculating = true;
	p->arena = p->scratch_arena;
	p->errors = (struct rego_errors){
		.arena = p->scratch_arena, .limit = SIZE_MAX, .parse_limit = SIZE_MAX
	};
	p->last_loc = NULL;
	matched = reads(p) || p->exhausted;
	steps_left = matched ? before.steps_left : p->steps_left;
	*p = before;
	p->steps_left = steps_left;
	p->chained[p->depth] = chained;
	arena_reset(p->scratch_arena);
	return matched;
}

void
parser_exhaust(struct parser *p)
{
	struct ast_loc loc = parser_loc(p);

	if (p->exhausted)
		return;
	if (p->depth >= PARSE_DEPTH_MAX)
		parser_error(p, &loc, "max parsing recursion depth exceeded");
	else
		parser_error(p, &loc,
		    "too many ambiguous expressions to parse: use parentheses around set unions");
	p->exhausted = true;
}

bool
parser_chain(struct parser *p)
{
	struct ast_loc loc = parser_loc(p);

	if (p->chained[p->depth]++ < PARSE_CHAINED_MAX)
		return true;
	parser_error(p, &loc, "max parsing recursion depth exceeded");
	p->exhausted = true;
	return false;
}

void
parser_error(struct parser *p, const struct ast_loc *loc, const char *fmt, ...)
{
	va_list ap;
	char text[512];

	if (p->template_failed)
		p->hint = NULL;
	if (p->exhausted || p->template_failed)
		return;
	if (p->speculating) { /* the message would be discarded */
		avec_push(p->scratch_arena, &p->errors.list, (struct rego_error){ 0 });
		p->hint = NULL;
		return;
	}
	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	if (p->hint != NULL)
		rego_error_add(&p->errors, REGO_PARSE, loc, "%s (hint: %s)", text, p->hint);
	else
		rego_error_add(&p->errors, REGO_PARSE, loc, "%s", text);
	p->hint = NULL;
	rego_error_set_source_line(&p->errors, p->text, loc->offset);
}

void
parser_statement_error(struct parser *p, const struct ast_loc *loc, const char *fmt, ...)
{
	va_list ap;
	char text[512];

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	rego_error_add(&p->statement_errors, REGO_PARSE, loc, "%s", text);
}

void
parser_illegal_token(struct parser *p)
{
	struct ast_loc loc = parser_loc(p);

	if (p->tok.kind == TOKEN_ILLEGAL)
		parser_error(p, &loc, "illegal token");
	else
		parser_error(p, &loc, "unexpected %s %s", token_text(p->tok.kind),
		    token_is_keyword(p->tok.kind) ? "keyword" : "token");
}

void
parser_illegal(struct parser *p, const char *fmt, ...)
{
	struct ast_loc loc = parser_loc(p);
	char note[256];
	va_list ap;

	if (p->tok.kind == TOKEN_ILLEGAL || p->speculating) {
		parser_error(p, &loc, "illegal token");
		return;
	}
	va_start(ap, fmt);
	(void)vsnprintf(note, sizeof(note), fmt, ap);
	va_end(ap);
	parser_error(p, &loc, "unexpected %s %s: %s", token_text(p->tok.kind),
	    token_is_keyword(p->tok.kind) ? "keyword" : "token", note);
}

struct ast_term *
term_true(struct parser *p, struct ast_loc loc)
{
	struct ast_term *term = term_new(p, TERM_SCALAR, loc);

	term->scalar = value_bool(true);
	return term;
}

struct ast_term *
parse_var(struct parser *p)
{
	struct str name = p->tok.lit;

	if (str_eq_c(name, "_"))
		name = ast_numbered_name(p->arena, STR("$"), p->wildcards++, STR(""));
	return term_var(p, name, parser_loc(p));
}

struct ast_expr *
expr_new(struct parser *p, enum ast_expr_kind kind, struct ast_loc loc)
{
	struct ast_expr *expr = ast_new_expr(p->arena, kind);

	expr->loc = loc_new(p, loc);
	return expr;
}

struct ast_body
body_true(struct parser *p, struct ast_loc loc)
{
	struct ast_expr *expr = expr_new(p, EXPR_TERM, loc);
	struct ast_body body = { .n = 1 };

	expr->term = term_true(p, loc);
	expr->generated = true;
	body.exprs = arena_memdup(p->arena, &expr, sizeof(expr));
	return body;
}

const char *
term_kind_name(const struct ast_term *term)
{
	switch (term->kind) {
	case TERM_SCALAR:
		return value_type_name(term->scalar);
	case TERM_VAR:
		return "var";
	case TERM_REF:
		return "ref";
	case TERM_ARRAY:
		return "array";
	case TERM_SET:
		return "set";
	case TERM_OBJECT:
		return "object";
	case TERM_ARRAY_COMP:
		return "arraycomprehension";
	case TERM_SET_COMP:
		return "setcomprehension";
	case TERM_OBJECT_COMP:
		return "objectcomprehension";
	case TERM_CALL:
		return "call";
	case TERM_TEMPLATE:
		return "templatestring";
	}
	return "term";
}

bool
term_is_ground(const struct ast_term *term)
{
	size_t i;

	switch (term->kind) {
	case TERM_VAR:
	case TERM_TEMPLATE:
		return false;
	case TERM_REF:
	case TERM_ARRAY:
	case TERM_SET:
	case TERM_CALL:
		/* The head variable of a ref does not count. */
		for (i = term->kind == TERM_REF; i < term->list.n; i++)
			if (!term_is_ground(term->list.items[i]))
				return false;
		return true;
	case TERM_OBJECT:
		for (i = 0; i < term->object.n; i++)
			if (!term_is_ground(term->object.pairs[i].key) ||
			    !term_is_ground(term->object.pairs[i].val))
				return false;
		return true;
	default:
		return true;
	}
}
