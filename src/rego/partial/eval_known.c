/* Evaluates fully known expressions as subqueries on the VM, and turns their
 * solutions into branches. */
#include "rego/partial/internal.h"
#include "rego/syntax/print.h"

bool
partial_is_large(struct value v)
{
	struct buf text = { 0 };
	size_t len;

	if (value_total_size(v) > PARTIAL_VALUE_MAX)
		return true;
	value_to_rego(v, &text);
	len = text.len;
	buf_fini(&text);
	return len > PARTIAL_VALUE_MAX;
}

/* Runs an expression and returns its solutions as the values of `outputs`.
 * Returns false if they are unavailable. */
static bool
run(struct partial *p, struct arena *arena, struct ast_expr *expr, const struct var_set *outputs,
    struct vm_rows *ret)
{
	struct rego_errors ignored = { .arena = arena };
	struct compiled_query query = { .body = { &expr, 1 } };
	struct ir_func *func;
	uint64_t used = 0;
	enum err e;

	if (!partial_spend(p, PARTIAL_SUBQUERY_FUEL))
		return false;
	query.vars = arena_zalloc(arena, outputs->n * sizeof(*query.vars));
	VAR_SET_EACH (o, outputs)
		query.vars[query.n_vars++].var = o->var;
	if (plan_query(p->plan, arena, &query, &func, &ignored) != OK)
		return false;
	p->eval.fuel_used = &used;
	e = vm_run(&p->plan->program, func, &p->eval, arena, ret,
	    p->errors != NULL ? p->errors : &ignored);
	if (e != OK && p->errors != NULL)
		p->stopped = e;
	if (!partial_spend(p, used) || e != OK)
		return false;
	for (size_t i = 0; i < ret->list.n; i++)
		for (size_t k = 0; k < outputs->n; k++) {
			struct value v = ret->list.items[i].values[k];

			if (!value_defined(v) || (p->only_small && partial_is_large(v)))
				return false;
		}
	return true;
}

bool
partial_eval_ref(struct partial *p, struct ast_term *ref, struct value *ret)
{
	struct ast_term *var = partial_var(p, STR("__constant__"));
	const char *text = print_term_to_arena(p->arena, ref);
	struct value *known = map_get(&p->constants, str_from_c(text));
	struct var_set outputs = { 0 };
	struct vm_rows rows = { 0 };

	if (known == NULL) {
		(void)var_set_add(p->arena, &outputs, var->var);
		if (!run(p, p->arena, partial_equation(p, NULL, var, ref), &outputs, &rows))
			return false;
		known = arena_alloc(p->arena, sizeof(*known));
		*known = rows.list.n == 0 ? VALUE_UNDEF : rows.list.items[0].values[0];
		(void)map_put(&p->constants, str_from_c(text), known);
	}
	if (p->only_small && value_defined(*known) && partial_is_large(*known))
		return false;
	*ret = *known;
	return true;
}

/* Evaluates `true`, `1 = 2` and similar without the VM. Most branches end in these. */
static bool
compare_constants(struct partial *p, const struct ast_expr *expr, struct partial_branches *ret)
{
	struct partial_side side;

	if (expr->n_with > 0 || !partial_side(expr, 0, &side) || side.term->kind != TERM_SCALAR ||
	    value_is_collection(side.term->scalar) ||
	    (side.other != NULL && side.other->kind != TERM_SCALAR))
		return false;
	if (expr->negated !=
	    (side.other == NULL ? side.term->scalar.tag != VALUE_FALSE :
				  value_eq(side.term->scalar, side.other->scalar)))
		(void)partial_add_branch(p, ret, 0);
	return true;
}

/* Evaluates the common form `x = data.a.b` through the cache. */
static bool
eval_document(struct partial *p, const struct ast_expr *expr, struct partial_branches *ret)
{
	struct partial_side side;
	struct value v;

	for (size_t i = 0; !expr->negated && expr->n_with == 0 && partial_side(expr, i, &side);
	    i++) {
		const struct ast_list *ref = &side.term->list;

		if (side.term->kind != TERM_REF || ref->items[0]->kind != TERM_VAR ||
		    !term_is_ground(side.term) || !partial_eval_ref(p, side.term, &v))
			continue;
		if (value_defined(v))
			partial_add(partial_add_branch(p, ret, 1),
			    partial_replace_side(p, &side, partial_constant(p, v)));
		return true;
	}
	return false;
}

/* Output variables */

struct var_search {
	struct str var;
	bool found;
};

static bool
find_var(struct ast_visitor *visitor, struct ast_term *term)
{
	struct var_search *m = visitor->ctx;

	m->found |= term->kind == TERM_VAR && str_eq(term->var, m->var);
	return m->found;
}

static bool
is_used_later(struct partial *p, struct str var, const struct partial_goal *goals,
    const struct ast_head *head)
{
	struct var_search m = { var, false };
	struct ast_visitor visitor = { .term = find_var, .ctx = &m, .no_constants = true };

	for (; goals != NULL && !m.found && partial_spend(p, 1); goals = goals->next)
		ast_walk_expr(&visitor, (struct ast_expr *)goals->expr);
	if (head != NULL)
		ast_walk_head(&visitor, (struct ast_head *)head);
	return m.found;
}

/* Drops solutions that differ only in unused variables. They are compared as
 * text, because builtins can distinguish 1 from 1.0. */
static void
drop_duplicates(struct partial *p, struct vm_rows *rows, size_t n_outputs)
{
	struct value *all = arena_array(p->subquery_arena, rows->list.n, sizeof(*all));
	struct var_set seen = { 0 };
	size_t n = 0;

	for (size_t i = 0; i < rows->list.n; i++)
		all[i] = value_array(rows->list.items[i].values, n_outputs);
	if (value_set_from(all, rows->list.n).len == rows->list.n)
		return;
	for (size_t i = 0; i < rows->list.n; i++) {
		struct value row = value_array(rows->list.items[i].values, n_outputs);

		if (!partial_spend(p, value_total_size(row)))
			break;
		(void)var_set_add(p->subquery_arena, &seen,
		    str_from_c(print_term_to_arena(p->subquery_arena,
			&(struct ast_term){ .kind = TERM_SCALAR, .scalar = row })));
		if (seen.n > n)
			rows->list.items[n++] = rows->list.items[i];
	}
	rows->list.n = n;
}

bool
partial_eval_known(struct partial *p, struct ast_expr *expr, const struct partial_goal *goals,
    const struct ast_head *head, struct partial_branches *ret)
{
	struct var_set vars = { 0 }, outputs = { 0 };
	/* Evaluate in a temporary arena, unless a trace refers to the values. */
	struct arena *arena = p->eval.trace != NULL ? p->arena : p->subquery_arena;
	struct vm_rows rows = { 0 };

	if (compare_constants(p, expr, ret) || eval_document(p, expr, ret))
		return true;
	if (!expr->negated && (expr->kind == EXPR_TERM || expr->kind == EXPR_CALL))
		vars_collect_expr(p->arena, &vars, VARS_SAFETY, expr);
	VAR_SET_EACH (e, &vars) {
		if (partial_is_free(p, e->var) && !var_is_wildcard(e->var) &&
		    is_used_later(p, e->var, goals, head))
			(void)var_set_add(p->arena, &outputs, e->var);
	}
	arena_reset(p->subquery_arena);
	if (!run(p, arena, expr, &outputs, &rows))
		return false;
	if (rows.list.n > 1)
		drop_duplicates(p, &rows, outputs.n);
	if (rows.list.n > ret->max)
		return false;
	for (size_t i = 0; i < rows.list.n; i++) {
		struct ast_body *branch = partial_add_branch(p, ret, outputs.n);

		VAR_SET_EACH (o, &outputs) {
			struct value v = rows.list.items[i].values[branch->n];

			if (!partial_spend(p, value_total_size(v)))
				return false;
			partial_add(branch,
			    partial_equation(p, expr, partial_var(p, o->var),
				partial_constant(p, value_copy(p->arena, v))));
		}
	}
	return true;
}
