/* Lowers expressions to IR: calls, negation and `every`. */
#include <assert.h>

#include "rego/plan/internal.h"

static void
plan_expr_term(struct planner *p, const struct ast_term *term)
{
	struct value v;

	if (!term_constant(p, term, &v))
		emit_a(p, IR_NOT_FALSE, plan_term(p, term));
	else if (v.tag == VALUE_FALSE)
		emit_fail(p);
}

/* Calls */

/* A resolved operator. Either `func` or `builtin` is set. */
struct operator {
	const struct ir_func *func;
	const struct builtin *builtin;
	unsigned arity;
};

static bool
find_operator(struct planner *p, const struct ast_term *term, struct operator *ret)
{
	struct operator found = { 0 };
	struct str name;

	found.func = ref_func(p, term);
	if (found.func != NULL) {
		found.arity = found.func->n_args;
		*ret = found;
		return true;
	}
	if (term_dotted(p, term, &name)) {
		found.builtin = builtin_find_in(&p->plan->compiled->custom_builtins, name);
		if (found.builtin != NULL) {
			found.arity = found.builtin->arity;
			*ret = found;
			return true;
		}
		planner_fail(p, "undefined function " STR_FMT, STR_ARG(name));
		return false;
	}
	planner_fail(p, "illegal call");
	return false;
}

static bool
is_void(const struct operator *operator)
{
	return operator->builtin != NULL && (operator->builtin->flags & BUILTIN_VOID) != 0;
}

/* Emits a call. `args` excludes the output operand. */
static ir_operand
plan_operator(struct planner *p, const struct operator *operator, struct ast_term *const *args,
    size_t n)
{
	ir_operand operands[IR_ARGS_MAX];
	struct ir_stmt *stmt;
	int32_t target;

	if (n > (operator->func != NULL ? (size_t)IR_ARGS_MAX : (size_t)BUILTIN_ARGS_MAX)) {
		planner_fail(p, "call has too many arguments");
		return 0;
	}
	for (size_t i = 0; i < n; i++)
		operands[i] = plan_term(p, args[i]);
	if (n == 1 && operator->builtin != NULL && strcmp(operator->builtin->name, "trace") == 0)
		trace_note(p, operands[0]);
	target = new_local(p);
	if (operator->func != NULL) {
		stmt = emit(p, IR_CALL);
		stmt->func = operator->func;
	} else {
		stmt = emit(p, IR_CALL_BUILTIN);
		stmt->builtin = operator->builtin;
	}
	stmt->target = target;
	emit_args(p, stmt, operands, n);
	return target;
}

/* Iterates over the results of a relation such as `walk`, matching each against
 * the output. */
static void
plan_relation(struct planner *p, ir_operand results, const struct ast_term *output)
{
	int32_t key = new_local(p), member = new_local(p);
	struct ir_stmt *stmt = emit_a(p, IR_SCAN, results);

	stmt->target = key;
	stmt->b = member;
	open_block(p);
	if (output != NULL)
		plan_match(p, member, output);
}

static bool
is_operator(const struct ast_term *operator, const char *name)
{
	if (operator->kind == TERM_REF && operator->list.n == 1)
		operator = operator->list.items[0];
	return operator->kind == TERM_VAR && str_eq_c(operator->var, name);
}

static void
plan_call(struct planner *p, const struct ast_list *call)
{
	struct ast_term *const *args = call->items + 1;
	size_t n = call->n - 1;
	struct operator operator;
	bool output;
	ir_operand result;

	if (n == 2 && is_operator(call->items[0], "eq")) {
		plan_unify(p, args[0], args[1]);
		return;
	}
	if (!find_operator(p, call->items[0], &operator))
		return;
	if (is_void(&operator)) {
		plan_operator(p, &operator, args, n);
		return;
	}
	output = n == operator.arity + 1;
	if (n != operator.arity && !output) {
		planner_fail(p, "call has %zu arguments, not %u", n, operator.arity);
		return;
	}
	result = plan_operator(p, &operator, args, operator.arity);
	if (operator.builtin != NULL && (operator.builtin->flags & BUILTIN_RELATION) != 0)
		plan_relation(p, result, output ? args[n - 1] : NULL);
	else if (output)
		plan_match(p, result, args[n - 1]);
	else
		emit_a(p, IR_NOT_FALSE, result);
}

ir_operand
plan_call_term(struct planner *p, const struct ast_term *call)
{
	struct operator operator;

	if (!find_operator(p, call->list.items[0], &operator))
		return 0;
	return plan_operator(p, &operator, call->list.items + 1, call->list.n - 1);
}

/* Negation and `every` */

/* Emits a `not` and opens its block. The `not` fails if execution reaches the
 * matching not_end(). */
static struct scope
not_begin(struct planner *p)
{
	struct scope scope = scope_begin(p);

	emit(p, IR_NOT);
	open_block(p);
	return scope;
}

static void
not_end(struct planner *p, struct scope scope)
{
	if (!p->failed)
		emit_break(p, &scope, 1);
	scope_end(p, scope);
}

/* Lowers `every k, v in d { body }` to: d is a collection, and not (some k, v
 * in d and not body). */
static void
plan_every(struct planner *p, const struct ast_every *every)
{
	ir_operand domain = plan_term(p, every->domain);
	int32_t key, member;
	struct scope outer, inner;
	struct ir_stmt *stmt;

	emit_a(p, IR_IS_COLLECTION, domain);
	outer = not_begin(p);
	key = new_local(p);
	member = new_local(p);
	stmt = emit_a(p, IR_SCAN, domain);
	stmt->target = key;
	stmt->b = member;
	open_block(p);
	if (every->key != NULL)
		plan_match(p, key, every->key);
	plan_match(p, member, every->value);
	inner = not_begin(p);
	plan_body(p, &every->body);
	not_end(p, inner);
	not_end(p, outer);
}

/* Lowers `every` to a loop that emits trace events for each iteration. */
static void
plan_traced_every(struct planner *p, const struct ast_expr *expr)
{
	const struct ast_every *every = expr->every;
	ir_operand domain = plan_term(p, every->domain);
	struct scope scope;
	int32_t key, member;

	key = new_local(p);
	member = new_local(p);
	scope = scope_begin(p);
	trace_every(p, expr, domain, key, member);
	if (every->key != NULL)
		plan_match(p, key, every->key);
	plan_match(p, member, every->value);
	trace_body_begin(p, &every->body);
	plan_body(p, &every->body);
	trace_body_exit(p, &every->body, true);
	if (!p->failed)
		emit_break(p, &scope, 1);
	scope_end(p, scope);
}

/* Lowers an expression, ignoring its `with` modifiers and its negation. */
static void
plan_plain(struct planner *p, const struct ast_expr *expr)
{
	struct scope scope;

	switch (expr->kind) {
	case EXPR_TERM:
		plan_expr_term(p, expr->term);
		break;
	case EXPR_CALL:
		plan_call(p, &expr->call);
		break;
	case EXPR_EVERY:
		if (is_traced(p))
			plan_traced_every(p, expr);
		else
			plan_every(p, expr->every);
		break;
	case EXPR_NOT_BODY:
		scope = not_begin(p);
		trace_body_begin(p, &expr->body);
		plan_body(p, &expr->body);
		trace_body_exit(p, &expr->body, false);
		not_end(p, scope);
		break;
	case EXPR_SOME: /* A declaration emits no code. */
		break;
	case EXPR_AND: /* The compiler has rewritten these as EXPR_NOT_BODY. */
	case EXPR_OR:
		planner_fail(p, "internal error: `and` or `or` in a compiled body");
		break;
	}
}

static void
plan_negated(struct planner *p, const struct ast_expr *expr)
{
	struct ast_expr *inner = arena_memdup(is_traced(p) ? p->arena : p->scratch, expr,
	    sizeof(*expr));
	struct ast_body body = { .exprs = &inner, .n = 1 };
	struct scope scope = not_begin(p);
	unsigned position = p->position;

	inner->negated = false;
	inner->n_with = 0;
	p->position = 0;
	trace_body_begin(p, &body);
	trace_expr_begin(p, inner);
	plan_plain(p, expr);
	trace_expr_next(p, inner);
	trace_body_exit(p, &body, false);
	not_end(p, scope);
	p->position = position;
}

void
plan_expr(struct planner *p, const struct ast_expr *expr)
{
	const struct ast_loc *loc = p->loc;

	if (p->failed)
		return;
	p->loc = expr->loc;
	trace_expr_begin(p, expr);
	if (expr->n_with > 0)
		with_open(p, expr);
	if (expr->negated)
		plan_negated(p, expr);
	else
		plan_plain(p, expr);
	if (expr->n_with > 0)
		with_restore(p);
	trace_expr_next(p, expr);
	p->loc = loc;
}

void
plan_body(struct planner *p, const struct ast_body *body)
{
	const struct ast_body *outer = p->body;
	unsigned position = p->position;

	p->body = body;
	for (size_t i = 0; i < body->n; i++) {
		p->position = (unsigned)i;
		plan_expr(p, body->exprs[i]);
	}
	p->position = position;
	p->body = outer;
}
