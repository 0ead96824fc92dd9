/* Computes the output variables of an expression, which are those that it
 * binds. The safety check uses them. */
#include "rego/compile/internal.h"
#include "rego/compile/unify_safety.h"

bool
ref_is_safe(struct arena *arena, struct ast_term *ref, const struct var_set *safe)
{
	struct ast_term *head = ref->list.items[0];
	struct var_set vars = { 0 };

	if (head->kind == TERM_VAR)
		return var_set_has(safe, head->var);
	vars_collect_term(arena, &vars, VARS_SAFETY, head);
	return var_set_is_subset(&vars, safe);
}

struct outputs {
	struct arena *arena;
	const struct var_set *safe;
	struct var_set *ret;
};

/* A ref with a safe head binds its other variables by iteration. */
static bool
output_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct outputs *o = visitor->ctx;

	if (ast_is_comp(term) || term->kind == TERM_TEMPLATE)
		return true;
	if (term->kind != TERM_REF)
		return false;
	if (!ref_is_safe(o->arena, term, o->safe))
		return true;
	vars_collect_term(o->arena, o->ret, VARS_SKIP_REF_HEAD, term);
	return false;
}

static void
term_output_vars(struct arena *arena, struct ast_expr *expr, const struct var_set *safe,
    struct var_set *ret)
{
	struct outputs o = { arena, safe, ret };
	struct ast_visitor visitor = { .term = output_term, .ctx = &o, .no_constants = true };

	if (expr->kind == EXPR_EVERY)
		ast_walk_term(&visitor, expr->every->domain);
	else
		ast_walk_expr(&visitor, expr);
}

/* Returns true if the equality binds only a variable on its left to a known
 * value, without iteration. This is the common case. */
static bool
binds_only_left(const struct ast_expr *expr, const struct var_set *safe)
{
	const struct ast_term *right = expr->call.items[2];

	if (expr->call.items[1]->kind != TERM_VAR || expr->n_with > 0)
		return false;
	if (right->kind != TERM_REF)
		return ast_is_constant(right) || ast_is_comp(right);
	return ground_prefix(&right->list) == right->list.n &&
	    right->list.items[0]->kind == TERM_VAR &&
	    !term_eq(right->list.items[0], expr->call.items[1]) &&
	    var_set_has(safe, right->list.items[0]->var);
}

static void
eq_output_vars(struct compiler *c, struct ast_expr *expr, const struct var_set *safe,
    struct var_set *ret)
{
	struct arena *passing = c->temp;
	struct var_set own = { 0 }, basis = { 0 }, left = { 0 }, unified = { 0 };

	if (binds_only_left(expr, safe)) {
		if (!var_set_has(safe, expr->call.items[1]->var))
			(void)var_set_add(c->scratch, ret, expr->call.items[1]->var);
		return;
	}
	/* The safe set can be large, so copy only this expression's variables. */
	vars_collect_list(passing, &own, VARS_SKIP_CLOSURES, &expr->call, 1);
	VAR_SET_EACH (e, &own) {
		if (var_set_has(safe, e->var))
			(void)var_set_add(passing, &basis, e->var);
	}
	term_output_vars(passing, expr, safe, &basis);
	/* The variables that `:=` binds cannot make its right side safe. */
	if (expr->from_assignment) {
		vars_collect_term(passing, &left, 0, expr->call.items[1]);
		VAR_SET_EACH (e, &left)
			var_set_remove(&basis, e->var);
	}
	unify_outputs(passing, &basis, expr->call.items[1], expr->call.items[2], &unified);
	var_set_add_all(passing, &basis, &unified);
	VAR_SET_EACH (e, &basis) {
		if (!var_set_has(safe, e->var))
			(void)var_set_add(c->scratch, ret, e->var);
	}
	arena_reset(passing);
}

/* Operands beyond a call's arity are outputs once its inputs are safe. */
static void
call_output_vars(struct compiler *c, struct ast_expr *expr, const struct var_set *safe,
    struct var_set *ret)
{
	const unsigned skip = VARS_SKIP_CLOSURES | VARS_SKIP_SETS | VARS_SKIP_OBJECT_KEYS |
	    VARS_SKIP_REF_HEAD;
	int arity = compile_arity(c, expr->call.items[0]);
	struct var_set outputs = { 0 }, inputs = { 0 };
	struct ast_list operands = expr->call;

	if (arity < 0)
		return;
	term_output_vars(c->scratch, expr, safe, &outputs);
	if ((size_t)arity + 1 < operands.n) {
		operands.n = (size_t)arity + 1;
		vars_collect_list(c->scratch, &inputs, skip, &operands, 1);
		VAR_SET_EACH (e, &inputs) {
			if (!var_set_has(&outputs, e->var) && !var_set_has(safe, e->var))
				return;
		}
		vars_collect_list(c->scratch, &outputs, skip, &expr->call, (size_t)arity + 1);
	}
	var_set_add_all(c->scratch, ret, &outputs);
}

void
expr_output_vars(struct compiler *c, struct ast_expr *expr, const struct var_set *safe,
    struct var_set *ret)
{
	if (expr->negated || expr->kind == EXPR_NOT_BODY)
		return;
	for (size_t i = 0; i < expr->n_with; i++) {
		struct var_set vars = { 0 };

		vars_collect_with(c->scratch, &vars, VARS_SAFETY, &expr->with[i]);
		if (!var_set_is_subset(&vars, safe))
			return;
	}
	if (expr_is_eq(expr))
		eq_output_vars(c, expr, safe, ret);
	else if (expr->kind == EXPR_CALL)
		call_output_vars(c, expr, safe, ret);
	else
		term_output_vars(c->scratch, expr, safe, ret);
}
