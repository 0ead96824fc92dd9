/* Lowers `with` modifiers to a scope around one expression:
 *
 *   with input.a as x {
 *       the expression
 *       restore { the rest of the body }
 *   }
 *
 * The replacement values are computed first, in the outer scope. */
#include <assert.h>

#include "rego/plan/internal.h"

/* Resolves the replacement of a function: a function, a builtin or a value. */
static void
plan_mock(struct planner *p, const struct ast_term *value, struct ir_with_target *target)
{
	const struct ir_func *func = ref_func(p, value);
	bool root = value->kind == TERM_REF && !term_has_unbound(p, value);
	struct str name;

	if (func != NULL && func->kind == IR_FUNCTION) {
		target->by_func = func;
		return;
	}
	if ((value->kind == TERM_VAR || value->kind == TERM_REF) && !root &&
	    term_dotted(p, value, &name)) {
		target->by_builtin = builtin_find_in(&p->plan->compiled->custom_builtins, name);
		if (target->by_builtin != NULL)
			return;
	}
	target->value = plan_term(p, value);
}

/* Stores the string keys of a target below `input` or `data`. Returns false if
 * it has other parts, which is a run-time error, as in OPA. */
static bool
plan_path(struct planner *p, const struct ast_term *ref, struct ir_with_target *target)
{
	size_t n = ref->kind == TERM_REF ? ref->list.n - 1 : 0;
	struct value *path = arena_array(p->arena, n, sizeof(*path));

	for (size_t i = 0; i < n; i++) {
		const struct ast_term *part = ref->list.items[i + 1];

		if (part->kind != TERM_SCALAR || part->scalar.tag != VALUE_STRING)
			return false;
		path[i] = part->scalar;
	}
	target->path = path;
	target->n_path = (uint32_t)n;
	return true;
}

static void
plan_target(struct planner *p, const struct ast_with *with, struct ir_with_target *target,
    bool *ret_bad_path)
{
	const struct ast_term *ref = with->target;
	const struct ast_term *head = ref->kind == TERM_REF ? ref->list.items[0] : ref;
	const struct ir_func *func = ref_func(p, ref);
	struct str name;

	assert(head->kind == TERM_VAR);
	target->node = -1;
	if (func != NULL && func->kind == IR_FUNCTION) {
		target->kind = IR_WITH_MOCK;
		target->func = func;
		plan_mock(p, with->value, target);
		return;
	}
	if (str_eq_c(head->var, "input") || str_eq_c(head->var, "data")) {
		target->kind = str_eq_c(head->var, "input") ? IR_WITH_INPUT : IR_WITH_DATA;
		if (target->kind == IR_WITH_DATA)
			target->node = ref_node(p, ref);
		if (!plan_path(p, ref, target))
			*ret_bad_path = true;
		target->value = plan_term(p, with->value);
		return;
	}
	target->kind = IR_WITH_MOCK;
	if (term_dotted(p, ref, &name))
		target->builtin = builtin_find_in(&p->plan->compiled->custom_builtins, name);
	if (target->builtin == NULL)
		planner_fail(p, "with target is neither a function nor a document");
	else
		plan_mock(p, with->value, target);
}

void
with_open(struct planner *p, const struct ast_expr *expr)
{
	struct ir_with_target *targets = arena_zalloc(p->arena, expr->n_with * sizeof(*targets));
	struct ir_with *with = arena_zalloc(p->arena, sizeof(*with));

	for (size_t i = 0; i < expr->n_with; i++)
		plan_target(p, &expr->with[i], &targets[i], &with->bad_path);
	with->targets = targets;
	with->n = (uint32_t)expr->n_with;
	emit(p, IR_WITH)->with = with;
	open_block(p);
}

void
with_restore(struct planner *p)
{
	emit(p, IR_RESTORE);
	open_block(p);
}
