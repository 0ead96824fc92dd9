/* Copy propagation for residual bodies: `x = input.user; x > 3` becomes
 * `input.user > 3`.
 *
 * The equation also requires the term to be defined, so at least one use of the
 * variable must be strict: an operand of an expression that is not negated, not
 * under a `with` and not inside a closure. */
#include "rego/partial/internal.h"

enum {
	FUEL_PER_PAIR = 8, /* The pass examines every pair of expressions. */
	COPIED_NODES_MAX = 16, /* Nodes of a term with several uses. */
	/* Nodes of a term with one use, so that the result stays parseable. */
	MOVED_NODES_MAX = 100,
};

/* The uses of a variable in a body. */
struct var_uses {
	struct str var;
	const struct ast_term *term; /* Its replacement. */
	size_t all, strict; /* Strict uses require it to be defined. */
	bool fixed; /* Some use cannot be replaced. */
	bool replace;
	struct partial *partial;
};

/* Splices a ref into the head of another: `a.b` for `x` in `x.c`. */
static void
join(struct var_uses *p, struct ast_list *ref)
{
	const struct ast_list *replacement = &p->term->list;
	struct ast_list joined = { .n = replacement->n + ref->n - 1 };

	joined.items = arena_array(p->partial->arena, joined.n, sizeof(*joined.items));
	for (size_t i = 0; i < replacement->n; i++)
		joined.items[i] = replacement->items[i];
	for (size_t i = 1; i < ref->n; i++)
		joined.items[replacement->n + i - 1] = ref->items[i];
	*ref = joined;
}

/* Returns true if joining changes a lookup: in a `data` path, the number 2 also
 * matches the key "2". */
static bool
changes_lookup(const struct partial *p, const struct ast_term *ref, const struct ast_list *keys)
{
	for (size_t i = 0; ast_is_var(ref->list.items[0], "data") && i < keys->n; i++)
		if (keys->items[i]->kind == TERM_SCALAR ?
			partial_key_is_numeric(keys->items[i]->scalar) :
			partial_is_exact(p))
			return true;
	return false;
}

static bool
visit_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct var_uses *p = visitor->ctx;

	if (term->kind == TERM_REF && term->list.items[0]->kind == TERM_VAR &&
	    str_eq(term->list.items[0]->var, p->var)) {
		struct ast_list rest = { term->list.items + 1, term->list.n - 1 };

		p->all++;
		p->fixed |= p->term->kind != TERM_REF || changes_lookup(p->partial, p->term, &rest);
		ast_walk_list(visitor, &rest);
		if (p->replace)
			join(p, &term->list);
		return true;
	}
	if (term->kind != TERM_VAR || !str_eq(term->var, p->var))
		return false;
	p->all++;
	if (p->replace)
		*term = *ast_copy_term(p->partial->arena, p->term);
	return true;
}

/* Returns true if the term is undefined whenever the variable is. */
static bool
is_strict_use(const struct ast_term *term, struct str var)
{
	bool found = false;

	if (term->kind == TERM_VAR)
		return str_eq(term->var, var);
	if (term->kind == TERM_REF || term->kind == TERM_ARRAY || term->kind == TERM_CALL)
		for (size_t i = 0; i < term->list.n && !found; i++)
			found = is_strict_use(term->list.items[i], var);
	return found;
}

/* A use under a `with`, at any depth, cannot be replaced, because the term may
 * have another value there. */
static bool
visit_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct var_uses *p = visitor->ctx;
	size_t before = p->all;

	if (expr->n_with == 0)
		return false;
	ast_walk_expr_terms(visitor, expr);
	ast_walk_withs(visitor, expr);
	p->fixed |= p->all > before;
	return true;
}

static void
count_uses(struct var_uses *p, struct ast_expr *expr)
{
	struct ast_visitor visitor = {
		.term = visit_term, .expr = visit_expr, .ctx = p, .no_constants = true
	};
	size_t before = p->all;

	ast_walk_expr(&visitor, expr);
	if (p->all == before || expr->negated || expr->n_with > 0)
		return;
	if (expr->kind == EXPR_TERM) {
		p->strict += is_strict_use(expr->term, p->var);
	} else if (expr->kind == EXPR_CALL) {
		const struct ast_term *last = expr->call.items[expr->call.n - 1];

		for (size_t i = 1; i < expr->call.n; i++)
			p->strict += is_strict_use(expr->call.items[i], p->var);
		/* The variable may be the call's output. */
		if (!partial_is_eq(expr) && last->kind == TERM_VAR && str_eq(last->var, p->var) &&
		    partial_has_output(p->partial, expr))
			p->fixed = true;
	}
}

static bool
has_wildcard(struct arena *arena, struct ast_term *term)
{
	struct var_set vars = { 0 };

	vars_collect_term(arena, &vars, 0, term);
	VAR_SET_EACH (e, &vars)
		if (var_is_wildcard(e->var))
			return true;
	return false;
}

/* Returns the term that the expression binds to `*ret_var`, or NULL. */
static struct ast_term *
bound_term(struct partial *p, const struct ast_expr *expr, size_t side, struct ast_term **ret_var)
{
	const struct ast_list *call = &expr->call;
	struct ast_term *term;

	if (expr->kind != EXPR_CALL || expr->negated || expr->n_with > 0)
		return NULL;
	if (partial_is_eq(expr)) {
		*ret_var = call->items[side];
		return call->items[3 - side];
	}
	if (side != 2 || !partial_has_output(p, expr))
		return NULL;
	*ret_var = call->items[call->n - 1];
	term = ast_new_term(p->arena, TERM_CALL);
	term->list = (struct ast_list){ call->items, call->n - 1 };
	return term;
}

static bool
shares_any(struct arena *arena, const struct ast_expr *expr, const struct var_set *vars)
{
	struct var_set own = { 0 };

	vars_collect_expr(arena, &own, VARS_SKIP_CALL_HEAD, expr);
	VAR_SET_EACH (e, &own) {
		if (var_set_has(vars, e->var))
			return true;
	}
	return false;
}

/* Returns true if the body stays safe when the term moves from `at` to `to`.
 * `inner` holds the term's variables; those bound before both positions are
 * removed from it. */
static bool
stays_safe(struct partial *p, const struct ast_body *body, size_t at, size_t to,
    struct var_set *inner)
{
	struct var_set bound = { 0 };

	if (inner->n_live == 0)
		return true;
	vars_collect_body(p->scratch, &bound, VARS_SAFETY,
	    &(struct ast_body){ body->exprs, MIN(at, to) });
	VAR_SET_EACH (e, inner) {
		if (var_set_has(&bound, e->var))
			var_set_remove(inner, e->var);
	}
	for (size_t i = at + 1; i <= to && inner->n_live > 0; i++)
		if (shares_any(p->scratch, body->exprs[i], inner))
			return false;
	return to > at || inner->n_live == 0;
}

static bool
try_side(struct partial *p, struct ast_body *body, size_t at, size_t side,
    const struct var_set *kept, const struct var_set *given)
{
	struct ast_term *var;
	struct ast_term *term = bound_term(p, body->exprs[at], side, &var);
	struct var_uses uses = { .partial = p, .term = term };
	struct var_set inner = { 0 };
	size_t first = 0; /* The index of the first use. */

	if (term == NULL || var->kind != TERM_VAR ||
	    (term->kind != TERM_SCALAR && term->kind != TERM_VAR && term->kind != TERM_REF &&
		term->kind != TERM_CALL) ||
	    var_is_root(var->var) || var_set_has(kept, var->var))
		return false;
	arena_reset(p->scratch);
	vars_collect_term(p->scratch, &inner, VARS_SKIP_CALL_HEAD, term);
	if (var_set_has(&inner, var->var))
		return false;
	uses.var = var->var;
	for (size_t i = 0; i < body->n; i++) {
		if (i != at)
			count_uses(&uses, body->exprs[i]);
		first += uses.all == 0;
	}
	if (uses.fixed || uses.strict == 0 ||
	    partial_size(term) > (uses.all > 1 ? COPIED_NODES_MAX : MOVED_NODES_MAX))
		return false;
	/* Moving the term up would turn an iteration into a lookup, which converts
	 * numeric keys. */
	if (first < at && partial_is_exact(p))
		return false;
	if (uses.all > 1 && (term->kind == TERM_CALL || has_wildcard(p->scratch, term)))
		return false;
	/* The variables of a closure must be bound before it. */
	if (uses.all > uses.strict && !term_is_ground(term))
		return false;
	VAR_SET_EACH (e, &inner) {
		if (var_is_root(e->var) || var_set_has(given, e->var))
			var_set_remove(&inner, e->var);
	}
	if (!stays_safe(p, body, at, first, &inner))
		return false;
	uses.replace = true;
	for (size_t i = 0; i < body->n; i++)
		if (i != at)
			count_uses(&uses, body->exprs[i]);
	return true;
}

void
partial_propagate_copies(struct partial *p, struct ast_body *body, const struct var_set *kept,
    const struct var_set *given)
{
	uint64_t cost = (uint64_t)body->n * body->n * FUEL_PER_PAIR;
	size_t before;

	/* The pass is optional, so it must leave fuel for the required work. */
	do {
		before = body->n;
		if (cost > p->eval.limits.fuel / 2 || !partial_spend(p, cost))
			return;
		for (size_t i = 0; i < body->n; i++) {
			if (!try_side(p, body, i, 1, kept, given) &&
			    !try_side(p, body, i, 2, kept, given))
				continue;
			body->n--;
			memmove(&body->exprs[i], &body->exprs[i + 1],
			    (body->n - i) * sizeof(*body->exprs));
			i--;
		}
	} while (body->n < before);
}
