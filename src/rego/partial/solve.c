/* All ways through a body, depth first.
 *
 * An expression is taken with what its variables are bound to. It binds one more, or
 * other bodies take its place, of which one must hold, or it is kept. The first of those
 * bodies is gone at once; the others wait as choices, with how far the trail and what
 * was kept went then. So there is no recursion over solutions, and nothing is copied to
 * go back.
 *
 * 1. A variable is bound to constants and open variables only, which are defined: so
 *    the equation need not be kept.
 * 2. What is kept has no bound variable, and those that were free are open afterwards.
 *    So nothing that comes later changes it. */
#include "rego/partial/internal.h"
#include "rego/syntax/print.h"

struct choice {
	const struct partial_goal *goals;
	size_t n_trail, n_kept;
};

struct search {
	struct partial *p;
	const struct ast_head *head; /* or NULL */
	struct var_set fixed; /* variables that others know, */
	struct var_set given; /* and those of them that others bind */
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
	if (p->eval.cancel != NULL &&
	    atomic_load_explicit(p->eval.cancel, memory_order_relaxed))
		stop(p, ERR_CANCELLED, REGO_EVAL_CANCEL,
		    "caller cancelled query execution");
	else if (*fuel <= steps ||
	    arena_bytes(p->arena) - p->bytes_before > PARTIAL_BYTES_MAX)
		stop(p, ERR_LIMIT, REGO_EVAL_INTERNAL, "partial evaluation "
		    "takes too many steps or too much memory: make less unknown, "
		    "or disable the inlining of some rules");
	else
		*fuel -= steps;
	return p->stopped == OK;
}

/* -- ways ------------------------------------------------------------------------- */

bool
partial_ways_fit(struct partial *p, const struct partial_ways *ways, size_t n)
{
	p->crowded |= n > ways->max && p->nested == 0;
	return n <= ways->max;
}

struct ast_body *
partial_way(struct partial *p, struct partial_ways *ways, size_t n)
{
	const struct ast_body body = {
		arena_array(p->arena, n, sizeof(*body.exprs)), 0 };

	avec_push(p->arena, &ways->list, body);
	return &vec_last(&ways->list);
}

static void
choose_later(struct search *s, const struct ast_body *body, bool settled)
{
	struct partial *p = s->p;
	struct partial_goal *goals = arena_array(p->arena, body->n, sizeof(*goals));
	struct choice choice = { s->goals, p->trail.n, p->kept.n };

	for (size_t i = body->n; i-- > 0; choice.goals = &goals[i])
		goals[i] = (struct partial_goal){ body->exprs[i], settled,
			choice.goals };
	avec_push(p->arena, &s->choices, choice);
}

/* -- one expression ----------------------------------------------------------------- */

static bool
binds(struct partial *p, const struct ast_expr *expr)
{
	struct partial_side side;

	if (expr->negated || expr->n_with > 0)
		return false;
	for (size_t i = 0; partial_side(expr, i, &side); i++) {
		struct value v;

		if (side.other == NULL || side.term->kind != TERM_VAR ||
		    !partial_is_free(p, side.term->var) ||
		    !partial_is_plain(side.other) || partial_has_free(p, side.other))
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

/* The name behind `internal.` of what it calls, or none. */
static struct str
internal_name(const struct ast_expr *expr)
{
	const struct ast_list *name = expr->kind == EXPR_CALL ?
	    &expr->call.items[0]->list : NULL;

	return name != NULL && name->n == 2 && !expr->negated &&
	    ast_is_var(name->items[0], "internal") ?
	    value_str(name->items[1]->scalar) : STR("");
}

static bool
find_ways(struct search *s, struct ast_expr *expr, struct partial_ways *ret)
{
	struct partial *p = s->p;
	bool reads;

	if (p->errors != NULL && str_eq_c(internal_name(expr), "print"))
		return partial_way(p, ret, 0) != NULL;
	if (partial_is_known(p, expr, &reads)) {
		bool answered = partial_ask(p, expr, s->goals, s->head, ret);

		p->folded |= answered && reads;
		return answered;
	}
	if (expr->n_with > 0)
		return false;
	if (expr->negated || expr->kind == EXPR_NOT_BODY)
		return partial_not(p, expr, ret);
	if (expr->kind == EXPR_EVERY)
		return partial_every(p, expr, ret);
	if (expr->kind == EXPR_CALL && !partial_is_eq(expr))
		return partial_is_ill_typed(p, expr) || partial_inline_call(p, expr, ret);
	return partial_apart(p, expr, ret);
}

/* Questions tell of themselves. */
static void
tell_kept(struct partial *p, const struct ast_expr *expr)
{
	struct buf text = { 0 };

	print_expr(expr, &text);
	p->eval.trace->event(p->eval.trace->ctx, &(struct trace_event){
	    .op = TRACE_SAVE, .node = TRACE_NODE_EXPR, .expr = expr, .loc = expr->loc,
	    .text = str_from(arena_strndup(p->arena, text.data, text.len), text.len),
	    .index = expr->index, .message = "" });
	buf_fini(&text);
}

static void
keep(struct partial *p, struct ast_expr *expr)
{
	struct var_set vars = { 0 };

	vars_of_expr(p->arena, &vars, VARS_SAFETY, expr);
	partial_open(p, &vars);
	avec_push(p->arena, &p->kept, expr);
}

/* Takes the next goal. False where the way ends there, or goes on as choices. */
static bool
take(struct search *s)
{
	struct partial *p = s->p;
	const struct partial_goal *goal = s->goals;
	struct ast_expr *expr = partial_plug(p, goal->expr);
	struct partial_ways ways = { .max = s->max - s->choices.n - s->cases.n };

	s->goals = goal->next;
	if (!goal->settled && binds(p, expr))
		return true;
	if (goal->settled || !find_ways(s, expr, &ways)) {
		if (!goal->settled && p->eval.trace != NULL)
			tell_kept(p, expr);
		keep(p, expr);
		return true;
	}
	for (size_t i = ways.list.n; i-- > 0;)
		choose_later(s, &ways.list.items[i], ways.settled);
	return false;
}

/* -- the end of a way ----------------------------------------------------------------- */

/* What the head gives is one more expression meanwhile: `p := x` with
 * `x = input.y + 1` becomes `p := input.y + 1`. The body has room for it. */
static void
tidy_with_head(struct search *s, struct partial_case *one)
{
	struct ast_term **given = one->head.value != NULL ? &one->head.value :
							    &one->head.key;

	*given = partial_plug_term(s->p, *given);
	partial_add(&one->body, partial_holds(s->p, NULL, *given));
	partial_tidy(s->p, &one->body, &s->fixed, &s->given);
	one->body.n--;
}

/* `in` can be written with no third operand: its result stands before `=`. */
static bool
mend_membership(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct partial *p = visitor->ctx;
	struct ast_term *call;

	if (!str_starts_with(internal_name(expr), STR("member_")) ||
	    !partial_has_output(p, expr))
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
	const struct ast_body kept = { p->kept.items + s->first_kept,
		p->kept.n - s->first_kept };
	struct ast_body copy = ast_copy_body(p->arena, &kept);
	struct partial_case one = { .body.exprs = arena_array(p->arena,
	    kept.n + s->fixed.n + 1, sizeof(*kept.exprs)) };

	partial_add_all(&one.body, &copy);
	VAR_SET_EACH(e, &s->fixed) {
		struct ast_term *var;

		if (partial_is_free(p, e->var) || partial_is_open(p, e->var))
			continue;
		var = partial_var(p, e->var);
		partial_add(&one.body, partial_equation(p, NULL, var,
		    partial_plug_term(p, var)));
	}
	if (s->head != NULL) {
		one.head = *s->head;
		tidy_with_head(s, &one);
	} else {
		partial_tidy(p, &one.body, &s->fixed, &s->given);
	}
	ast_walk_body(&(struct ast_visitor){ .expr = mend_membership, .ctx = p },
	    &one.body);
	avec_push(p->arena, &s->cases, one);
}

/* -- all of them ------------------------------------------------------------------------ */

static void
find_fixed(struct search *s, const struct ast_body *body)
{
	struct partial *p = s->p;
	struct var_set all = { 0 };

	if (s->head != NULL) {
		vars_of_list(p->arena, &s->fixed, 0, &s->head->args, 0);
		partial_open(p, &s->fixed);
		s->given = var_set_copy(p->arena, &s->fixed);
		vars_of_list(p->arena, &s->fixed, 0, &s->head->ref->list, 1);
		return;
	}
	for (size_t i = 0; i < body->n; i++)
		vars_of_expr(p->arena, &all, VARS_SKIP_CALL_HEAD,
		    partial_plug(p, body->exprs[i]));
	VAR_SET_EACH(e, &all) {
		if (partial_is_open(p, e->var))
			(void)var_set_add(p->arena, &s->fixed, e->var);
	}
	s->given = s->fixed;
}

struct partial_cases
partial_solve(struct partial *p, const struct ast_head *head,
    const struct ast_body *body, size_t max)
{
	struct search s = { .p = p, .head = head, .first_kept = p->kept.n,
		.max = max };
	size_t n_trail = p->trail.n;

	find_fixed(&s, body);
	choose_later(&s, body, false);
	while (s.choices.n > 0 && p->stopped == OK) {
		struct choice choice = vec_pop(&s.choices);
		bool goes_on = true;

		partial_unbind(p, choice.n_trail);
		p->kept.n = choice.n_kept;
		s.goals = choice.goals;
		while (goes_on && s.goals != NULL)
			goes_on = partial_spend(p, PARTIAL_STEP_FUEL) && take(&s);
		if (goes_on && partial_spend(p, PARTIAL_STEP_FUEL))
			finish(&s);
	}
	partial_unbind(p, n_trail);
	p->kept.n = s.first_kept;
	return s.cases;
}
