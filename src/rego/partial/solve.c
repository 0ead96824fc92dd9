/* The search of partial evaluation: depth-first backtracking over a body, with
 * choice points and a trail as in Prolog.
 *
 * Each expression is taken with the current bindings substituted. It binds a
 * variable, expands to a disjunction of bodies, or is kept in the residual.
 * Alternatives wait as choice points that record the lengths of the trail and
 * of the residual, so backtracking needs neither recursion nor copying.
 *
 * Invariants:
 * 1. Variables are bound only to constants and deferred variables. Those are
 *    always defined, so the equation can be dropped.
 * 2. A kept expression has no bound variables, and its free variables become
 *    deferred, so later steps never change it. */
#include "rego/partial/internal.h"
#include "rego/syntax/print.h"

struct choice {
	const struct partial_goal *goals;
	size_t n_trail, n_kept;
};

struct search {
	struct partial *p;
	const struct ast_head *head; /* May be NULL. */
	struct var_set fixed; /* Variables that are visible outside the body. */
	struct var_set given; /* Those of them that are bound outside. */
	size_t first_kept;
	size_t max;
	const struct partial_goal *goals;
	VEC(struct choice) choices;
	struct partial_cases cases;
};

static void
stop(struct partial *p, enum err e, enum rego_code code, const char *text)
{
	p->stopped = e;
	if (p->errors != NULL)
		rego_error_add(p->errors, code, NULL, "%s", text);
}

bool
partial_spend(struct partial *p, uint64_t steps)
{
	uint64_t *fuel = &p->eval.limits.fuel;

	if (p->stopped != OK)
		return false;
	if (p->eval.cancel != NULL && atomic_load_explicit(p->eval.cancel, memory_order_relaxed))
		stop(p, ERR_CANCELLED, REGO_EVAL_CANCEL, "caller cancelled query execution");
	else if (*fuel <= steps || arena_bytes(p->arena) - p->bytes_before > PARTIAL_BYTES_MAX)
		stop(p, ERR_LIMIT, REGO_EVAL_INTERNAL,
		    "partial evaluation exceeded its step or memory limit: use fewer unknowns, or "
		    "disable inlining for some rules");
	else
		*fuel -= steps;
	return p->stopped == OK;
}

/* Branches */

struct ast_body *
partial_add_branch(struct partial *p, struct partial_branches *branches, size_t n)
{
	const struct ast_body body = { arena_array(p->arena, n, sizeof(*body.exprs)), 0 };

	avec_push(p->arena, &branches->list, body);
	return &vec_last(&branches->list);
}

static void
push_choice(struct search *s, const struct ast_body *body, bool is_residual)
{
	struct partial *p = s->p;
	struct partial_goal *goals = arena_array(p->arena, body->n, sizeof(*goals));
	struct choice choice = { s->goals, p->trail.n, p->kept.n };

	for (size_t i = body->n; i-- > 0; choice.goals = &goals[i])
		goals[i] = (struct partial_goal){ body->exprs[i], is_residual, choice.goals };
	avec_push(p->arena, &s->choices, choice);
}

/* Single expressions */

static bool
try_bind(struct partial *p, const struct ast_expr *expr)
{
	struct partial_side side;

	if (expr->negated || expr->n_with > 0)
		return false;
	for (size_t i = 0; partial_side(expr, i, &side); i++) {
		struct value v;

		if (side.other == NULL || side.term->kind != TERM_VAR ||
		    !partial_is_free(p, side.term->var) || !partial_is_plain(side.other) ||
		    partial_has_free(p, side.other))
			continue;
		if (partial_value(p, side.other, &v))
			side.other = partial_constant(p, v);
		else if (partial_size(side.other) > PARTIAL_BOUND_MAX)
			return false;
		partial_bind(p, side.term->var, side.other);
		return true;
	}
	return false;
}

/* Returns NAME if the expression calls internal.NAME, or else "". */
static struct str
internal_name(const struct ast_expr *expr)
{
	const struct ast_list *name = expr->kind == EXPR_CALL ? &expr->call.items[0]->list : NULL;

	return name != NULL && name->n == 2 && !expr->negated &&
		ast_is_var(name->items[0], "internal") ?
	    value_str(name->items[1]->scalar) :
	    STR("");
}

static bool
expand_expr(struct search *s, struct ast_expr *expr, struct partial_branches *ret)
{
	struct partial *p = s->p;
	bool reads;

	if (p->errors != NULL && str_eq_c(internal_name(expr), "print"))
		return partial_add_branch(p, ret, 0) != NULL;
	if (partial_is_known(p, expr, &reads)) {
		bool evaluated = partial_eval_known(p, expr, s->goals, s->head, ret);

		p->folded |= evaluated && reads;
		return evaluated;
	}
	if (expr->n_with > 0)
		return false;
	if (expr->negated || expr->kind == EXPR_NOT_BODY)
		return partial_not(p, expr, ret);
	if (expr->kind == EXPR_EVERY)
		return partial_every(p, expr, ret);
	if (expr->kind == EXPR_CALL && !partial_is_eq(expr))
		return partial_is_ill_typed(p, expr) || partial_inline_call(p, expr, ret);
	return partial_decompose(p, expr, ret);
}

/* Emits the Save trace event. Subqueries emit their own events. */
static void
trace_save(struct partial *p, const struct ast_expr *expr)
{
	struct buf text = { 0 };

	print_expr(expr, &text);
	p->eval.trace->event(p->eval.trace->ctx,
	    &(struct trace_event){ .op = TRACE_SAVE,
		.node = TRACE_NODE_EXPR,
		.expr = expr,
		.loc = expr->loc,
		.text = str_from(arena_strndup(p->arena, text.data, text.len), text.len),
		.index = expr->index,
		.message = "" });
	buf_fini(&text);
}

static void
keep(struct partial *p, struct ast_expr *expr)
{
	struct var_set vars = { 0 };

	vars_collect_expr(p->arena, &vars, VARS_SAFETY, expr);
	partial_defer(p, &vars);
	p->may_conflict |= partial_is_exact(p) && partial_may_conflict(p, expr);
	avec_push(p->arena, &p->kept, expr);
}

/* Processes the next goal. Returns false if the branch fails or continues as
 * choice points. */
static bool
process_goal(struct search *s)
{
	struct partial *p = s->p;
	const struct partial_goal *goal = s->goals;
	struct ast_expr *expr = partial_plug(p, goal->expr);
	struct partial_branches branches = { .max = s->max - s->choices.n - s->cases.n };

	s->goals = goal->next;
	if (!goal->is_residual && try_bind(p, expr))
		return true;
	if (goal->is_residual || !expand_expr(s, expr, &branches)) {
		if (!goal->is_residual && p->eval.trace != NULL)
			trace_save(p, expr);
		keep(p, expr);
		return true;
	}
	for (size_t i = branches.list.n; i-- > 0;)
		push_choice(s, &branches.list.items[i], branches.is_residual);
	return false;
}

/* Finishing a branch */

/* Runs copy propagation with the head's value as a temporary last expression,
 * for which the body has room: `p := x` with `x = input.y + 1` becomes `p :=
 * input.y + 1`. */
static void
propagate_with_head(struct search *s, struct partial_case *one)
{
	struct ast_term **given = one->head.value != NULL ? &one->head.value : &one->head.key;

	*given = partial_plug_term(s->p, *given);
	partial_add(&one->body, partial_term_expr(s->p, NULL, *given));
	partial_propagate_copies(s->p, &one->body, &s->fixed, &s->given);
	one->body.n--;
}

/* Rewrites `in` with an output operand as an equation, since the syntax has no
 * such operand. */
static bool
rewrite_membership(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct partial *p = visitor->ctx;
	struct ast_term *call;

	if (!str_starts_with(internal_name(expr), STR("member_")) || !partial_has_output(p, expr))
		return false;
	call = ast_new_term(p->arena, TERM_CALL);
	call->list = (struct ast_list){ expr->call.items, expr->call.n - 1 };
	expr->call = partial_equation(p, expr, expr->call.items[call->list.n], call)->call;
	return false;
}

static void
finish(struct search *s)
{
	struct partial *p = s->p;
	const struct ast_body kept = { p->kept.items + s->first_kept, p->kept.n - s->first_kept };
	struct ast_body copy = ast_copy_body(p->arena, &kept);
	struct partial_case one = { .body.exprs = arena_array(p->arena, kept.n + s->fixed.n + 1,
					sizeof(*kept.exprs)) };

	partial_add_all(&one.body, &copy);
	VAR_SET_EACH (e, &s->fixed) {
		struct ast_term *var;

		if (partial_is_free(p, e->var) || partial_is_deferred(p, e->var))
			continue;
		var = partial_var(p, e->var);
		partial_add(&one.body, partial_equation(p, NULL, var, partial_plug_term(p, var)));
	}
	if (s->head != NULL) {
		one.head = *s->head;
		propagate_with_head(s, &one);
	} else {
		partial_propagate_copies(p, &one.body, &s->fixed, &s->given);
	}
	ast_walk_body(&(struct ast_visitor){ .expr = rewrite_membership, .ctx = p }, &one.body);
	avec_push(p->arena, &s->cases, one);
}

/* The search loop */

static void
find_fixed(struct search *s, const struct ast_body *body)
{
	struct partial *p = s->p;
	struct var_set all = { 0 };

	if (s->head != NULL) {
		vars_collect_list(p->arena, &s->fixed, 0, &s->head->args, 0);
		partial_defer(p, &s->fixed);
		s->given = var_set_copy(p->arena, &s->fixed);
		vars_collect_list(p->arena, &s->fixed, 0, &s->head->ref->list, 1);
		return;
	}
	for (size_t i = 0; i < body->n; i++)
		vars_collect_expr(p->arena, &all, VARS_SKIP_CALL_HEAD,
		    partial_plug(p, body->exprs[i]));
	VAR_SET_EACH (e, &all) {
		if (partial_is_deferred(p, e->var))
			(void)var_set_add(p->arena, &s->fixed, e->var);
	}
	s->given = s->fixed;
}

struct partial_cases
partial_solve(struct partial *p, const struct ast_head *head, const struct ast_body *body,
    size_t max)
{
	struct search s = { .p = p, .head = head, .first_kept = p->kept.n, .max = max };
	size_t n_trail = p->trail.n;

	find_fixed(&s, body);
	push_choice(&s, body, false);
	while (s.choices.n > 0 && p->stopped == OK) {
		struct choice choice = vec_pop(&s.choices);
		bool alive = true;

		partial_unbind(p, choice.n_trail);
		p->kept.n = choice.n_kept;
		s.goals = choice.goals;
		while (alive && s.goals != NULL)
			alive = partial_spend(p, PARTIAL_STEP_FUEL) && process_goal(&s);
		if (alive && partial_spend(p, PARTIAL_STEP_FUEL))
			finish(&s);
	}
	partial_unbind(p, n_trail);
	p->kept.n = s.first_kept;
	return s.cases;
}
