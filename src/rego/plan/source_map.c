/* Source maps: locates the variables in an expression's text, so that a
 * traceback can show their values. */
#include "rego/plan/internal.h"
#include "rego/syntax/visit.h"

struct map_builder {
	struct planner *p;
	const struct ast_loc *loc;
	const struct ast_every *every; /* The expression if it is an `every`, or NULL. */
	int32_t key, member; /* The locals of the `every` variables. */
	VEC(struct ir_span) spans;
};

static bool
is_var(const struct ast_term *term, struct str name)
{
	return term != NULL && term->kind == TERM_VAR && str_eq(term->var, name);
}

static bool
find_operand(const struct map_builder *s, struct str var, ir_operand *ret)
{
	if (s->every != NULL && is_var(s->every->key, var))
		*ret = s->key;
	else if (s->every != NULL && is_var(s->every->value, var))
		*ret = s->member;
	else
		return var_get(s->p, var, ret);
	return true;
}

/* Locates a term within the expression's text. Returns false for a term that
 * comes from elsewhere. */
static bool
find_span(const struct map_builder *s, const struct ast_loc *term, struct ir_span *ret)
{
	const struct ast_loc *loc = s->loc;
	size_t start = term->offset - loc->offset;

	if (term->text.len == 0 || term->file == NULL || loc->file == NULL ||
	    strcmp(term->file, loc->file) != 0 || term->offset < loc->offset ||
	    start > loc->text.len || term->text.len > loc->text.len - start ||
	    memcmp(loc->text.p + start, term->text.p, term->text.len) != 0)
		return false;
	ret->start = (uint32_t)start;
	ret->end = (uint32_t)(start + term->text.len);
	return true;
}

static void
add_var(struct map_builder *s, const struct ast_term *term, bool is_output)
{
	struct ir_span span = { .is_output = is_output };
	size_t i = s->spans.n;

	if (!find_span(s, term->loc, &span) ||
	    (!find_operand(s, term->var, &span.operand) && !is_output))
		return;
	avec_push(s->p->arena, &s->spans, span);
	for (; i > 0 && s->spans.items[i - 1].start > span.start; i--)
		s->spans.items[i] = s->spans.items[i - 1];
	s->spans.items[i] = span;
}

/* Adds the variables of a term, except in comprehensions, which are separate
 * queries. Term nesting bounds the recursion. */
static void
add_term(struct map_builder *s, const struct ast_term *term)
{
	switch (term->kind) {
	case TERM_VAR:
		add_var(s, term, false);
		break;
	case TERM_ARRAY:
	case TERM_SET:
		for (size_t i = 0; i < term->list.n; i++)
			add_term(s, term->list.items[i]);
		break;
	case TERM_REF: /* The head is substituted in `x[_]`, but not in `x.y`. */
	case TERM_CALL:
		for (size_t i = term->kind == TERM_CALL || term_is_ground(term); i < term->list.n;
		    i++)
			add_term(s, term->list.items[i]);
		break;
	case TERM_OBJECT:
		for (size_t i = 0; i < term->object.n; i++) {
			add_term(s, term->object.pairs[i].key);
			add_term(s, term->object.pairs[i].val);
		}
		break;
	default:
		break;
	}
}

static void
add_call(struct map_builder *s, const struct ast_list *call)
{
	const struct ast_term *last = call->items[call->n - 1];
	ir_operand known;

	for (size_t i = 1; i < call->n; i++)
		add_term(s, call->items[i]);
	if (call->n > 1 && last->kind == TERM_VAR && s->loc->file != NULL &&
	    s->loc->file[0] != '\0' && ref_func(s->p, call->items[0]) != NULL &&
	    !find_operand(s, last->var, &known))
		add_var(s, last, true);
}

/* The nesting of `every` bounds the recursion. */
static void
add_expr(struct map_builder *s, const struct ast_expr *expr)
{
	switch (expr->kind) {
	case EXPR_TERM:
		add_term(s, expr->term);
		break;
	case EXPR_CALL:
		add_call(s, &expr->call);
		break;
	case EXPR_EVERY:
		add_term(s, expr->every->domain);
		for (size_t i = 0; i < expr->every->body.n; i++)
			add_expr(s, expr->every->body.exprs[i]);
		break;
	default:
		break;
	}
	for (size_t i = 0; i < expr->n_with; i++)
		add_term(s, expr->with[i].value);
}

struct ir_source_map
source_map_expr(struct planner *p, const struct ast_expr *expr, int32_t key, int32_t member)
{
	struct map_builder s = { .p = p, .loc = expr->loc, .key = key, .member = member };

	if (expr->kind == EXPR_EVERY)
		s.every = expr->every;
	add_expr(&s, expr);
	return (struct ir_source_map){ expr->loc, s.spans.items, (uint32_t)s.spans.n };
}

struct ir_source_map
source_map_term(struct planner *p, const struct ast_term *term)
{
	struct map_builder s = { .p = p, .loc = term->loc };

	add_term(&s, term);
	return (struct ir_source_map){ term->loc, s.spans.items, (uint32_t)s.spans.n };
}
