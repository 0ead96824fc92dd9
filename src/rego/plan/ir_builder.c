/* IR builder: emits statements and manages the blocks, locals, constants and
 * variable bindings of the function being planned. */
#include <assert.h>
#include <stdarg.h>
#include <stdio.h>

#include "rego/plan/internal.h"

void
planner_init(struct planner *p, const struct plan *plan, struct arena *arena,
    struct rego_errors *errors)
{
	*p = (struct planner){
		.plan = plan, .arena = arena, .scratch = arena_new(), .errors = errors
	};
}

void
planner_fini(struct planner *p)
{
	arena_free(p->scratch);
	vec_fini(&p->constants);
	vec_fini(&p->bound);
	for (size_t i = 0; i < p->open.n; i++)
		vec_fini(&p->open.items[i].stmts);
	vec_fini(&p->open);
}

void
planner_fail(struct planner *p, const char *fmt, ...)
{
	char text[DIAG_TEXT_MAX];
	va_list ap;

	if (p->failed)
		return;
	p->failed = true;
	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	rego_error_add(p->errors, REGO_COMPILE, p->loc, "%s", text);
}

static struct open_block *
innermost(struct planner *p)
{
	return &p->open.items[p->nest - 1];
}

static struct ir_block *
block_begin(struct planner *p)
{
	struct ir_block *block = arena_zalloc(p->arena, sizeof(*block));

	if (p->nest++ == p->open.n)
		vec_push(&p->open, (struct open_block){ 0 });
	innermost(p)->block = block;
	return block;
}

static void
mark_hot_funcs(struct planner *p, const struct ir_block *block)
{
	for (uint32_t i = 0; i < block->n; i++) {
		const struct ir_stmt *stmt = &block->stmts[i];

		if (stmt->op == IR_CALL)
			p->plan->program.funcs[stmt->func->id]->cold = false;
		else if (stmt->op == IR_SCAN && p->func->kind != IR_KEYED)
			p->func->cold = false;
	}
}

static void
block_end(struct planner *p)
{
	struct open_block *open = innermost(p);

	open->block->n = (uint32_t)open->stmts.n;
	open->block->stmts = arena_memdup(p->arena, open->stmts.items,
	    open->stmts.n * sizeof(*open->stmts.items));
	if (p->plan->compiled->options.tests && p->func->kind != IR_QUERY)
		mark_hot_funcs(p, open->block);
	open->stmts.n = 0;
	p->nest--;
}

void
func_begin(struct planner *p, struct ir_func *func)
{
	p->func = func;
	p->constants.n = 0;
	assert(p->nest == 0);
	func->body = block_begin(p);
	p->loc = func->loc;
	p->n_locals = func->n_locals = func->n_args;
	assert(p->bound.n == 0);
}

void
func_end(struct planner *p)
{
	scope_end(p, (struct scope){ 0 });
	p->func->constants = arena_memdup(p->arena, p->constants.items,
	    p->constants.n * sizeof(*p->constants.items));
	p->func->n_constants = (uint32_t)p->constants.n;
	plan_joins(p, p->func->body);
	p->vars = (struct var_set){ 0 };
	arena_reset(p->scratch);
}

int32_t
new_local(struct planner *p)
{
	if (p->n_locals >= IR_LOCALS_MAX) {
		planner_fail(p, "rule is too large: more than %d locals", IR_LOCALS_MAX);
		return 0;
	}
	p->n_locals++;
	p->func->n_locals = MAX(p->func->n_locals, p->n_locals);
	return (int32_t)p->n_locals - 1;
}

ir_operand
new_constant(struct planner *p, struct value v)
{
	vec_push(&p->constants, v);
	return ~(ir_operand)(p->constants.n - 1);
}

struct ir_stmt *
emit(struct planner *p, enum ir_op op)
{
	struct open_block *open = innermost(p);

	vec_push(&open->stmts, ((struct ir_stmt){ .op = (uint8_t)op, .loc = p->loc }));
	return &vec_last(&open->stmts);
}

struct ir_stmt *
emit_a(struct planner *p, enum ir_op op, ir_operand a)
{
	struct ir_stmt *stmt = emit(p, op);

	stmt->a = a;
	return stmt;
}

int32_t
emit_to(struct planner *p, enum ir_op op, ir_operand a, ir_operand b)
{
	int32_t target = new_local(p);
	struct ir_stmt *stmt = emit(p, op);

	stmt->a = a;
	stmt->b = b;
	stmt->target = target;
	return target;
}

void
emit_args(struct planner *p, struct ir_stmt *stmt, const ir_operand *args, size_t n)
{
	if (n > UINT16_MAX) {
		planner_fail(p, "term is too large: more than %d elements", UINT16_MAX);
		return;
	}
	stmt->n_args = (uint16_t)n;
	stmt->args = arena_memdup(p->arena, args, n * sizeof(*args));
}

void
emit_fail(struct planner *p)
{
	emit(p, IR_BREAK)->n = 0;
}

void
emit_break(struct planner *p, const struct scope *outer, unsigned extra)
{
	assert(p->nest >= outer->nest);
	emit(p, IR_BREAK)->n = p->nest - outer->nest - 1 + extra;
}

void
open_block(struct planner *p)
{
	struct ir_stmt *stmt = &vec_last(&innermost(p)->stmts);

	if (p->nest >= (is_traced(p) ? IR_TRACE_NEST_MAX : IR_NEST_MAX)) {
		planner_fail(p, "more than %d nested iterations", IR_NEST_MAX);
		return;
	}
	stmt->block = block_begin(p);
}

struct scope
scope_begin(struct planner *p)
{
	return (struct scope){ p->nest, p->bound.n, p->n_locals };
}

void
scope_end(struct planner *p, struct scope scope)
{
	while (p->bound.n > scope.n_bound)
		var_set_remove(&p->vars, vec_pop(&p->bound).name);
	while (p->nest > scope.nest)
		block_end(p);
	p->n_locals = scope.n_locals;
}

bool
var_get(struct planner *p, struct str name, ir_operand *ret)
{
	const struct var_entry *e = var_set_get(&p->vars, name);

	if (e == NULL)
		return false;
	*ret = p->bound.items[e->number].operand;
	return true;
}

void
var_bind(struct planner *p, struct str name, ir_operand operand)
{
	var_set_add(p->scratch, &p->vars, name)->number = p->bound.n;
	vec_push(&p->bound, ((struct binding){ name, operand }));
}

ir_operand
var_unbound(struct planner *p, struct str name)
{
	ir_operand placeholder = new_constant(p, VALUE_NIL);

	emit_fail(p);
	var_bind(p, name, placeholder);
	return placeholder;
}
