/* The IR interpreter: a tree-walking reference evaluator. It recurses into
 * nested blocks, whose depth the planner limits. */
#include <assert.h>

#include "rego/vm/internal.h"

/* Propagates the status of one loop iteration, and charges a step. */
#define CHECK_ITERATION(status) \
	do { \
		if ((status) != 0) \
			return (status) > 0 && (status) < VM_RETURN ? (status) - 1 : (status); \
		if (!vm_step(vm)) \
			return VM_HALT; \
	} while (0)

void
scan_element(struct frame *frame, const struct ir_stmt *stmt, struct value source, uint32_t i)
{
	struct value *key = &frame->locals[stmt->target];
	struct value *member = &frame->locals[stmt->b];

	if (source.tag == VALUE_OBJECT) {
		*key = source.pairs[i].key;
		*member = source.pairs[i].val;
		return;
	}
	*key = source.tag == VALUE_ARRAY ? value_int(i) : source.items[i];
	*member = source.items[i];
}

/* Runs a scan. Returns VM_NEXT after the last element, or the status of an
 * early exit. */
static int
exec_scan(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	struct value source = frame_get(frame, stmt->a);
	struct scan scan = { 0 };
	uint32_t i = 0;
	int status;

	if (!value_is_collection(source))
		return VM_NEXT;
	if (stmt->join != NULL && source.len >= VM_JOIN_MIN) {
		if (!join_begin(vm, frame, stmt, source, &scan))
			return VM_HALT;
		if (scan.entries != NULL)
			i = join_next(&scan);
	}
	while (i < source.len) {
		scan_element(frame, stmt, source, i);
		status = vm_exec(vm, frame, stmt->block);
		CHECK_ITERATION(status);
		i = scan.entries != NULL ? join_next(&scan) : i + 1;
	}
	return VM_NEXT;
}

static struct cursor
get_cursor(const struct frame *frame, ir_operand pair)
{
	return (struct cursor){
		.base = frame->locals[pair],
		.node = (int32_t)frame->locals[pair + 1].i,
	};
}

static void
set_cursor(struct frame *frame, ir_operand pair, struct cursor at)
{
	frame->locals[pair] = at.base;
	frame->locals[pair + 1] = value_int(at.node);
}

/* Returns key `i` of a collection. */
static struct value
base_key(struct value base, uint32_t i)
{
	switch (base.tag) {
	case VALUE_ARRAY:
		return value_int(i);
	case VALUE_OBJECT:
		return base.pairs[i].key;
	case VALUE_SET:
		return base.items[i];
	default:
		return VALUE_UNDEF;
	}
}

/* Runs the block of a document scan for one key. */
static int
exec_doc_key(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt, struct cursor at,
    struct value key)
{
	struct cursor below;

	if (!doc_dot(vm, at, key, &below))
		return VM_HALT;
	if (cursor_is_nothing(below))
		return 0;
	frame->locals[stmt->target] = key;
	set_cursor(frame, stmt->b, below);
	return vm_exec(vm, frame, stmt->block);
}

/* Iterates over the keys of the base document, then those that only rules define. */
static int
exec_doc_scan(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	struct cursor at = get_cursor(frame, stmt->a);
	const struct ir_node *node;
	struct value base;
	uint32_t n_base;
	int status;

	if (!doc_force(vm, &at))
		return VM_HALT;
	base = doc_visible(vm, at);
	n_base = value_is_collection(base) ? base.len : 0;
	for (uint32_t i = 0; i < n_base; i++) {
		status = exec_doc_key(vm, frame, stmt, at, base_key(base, i));
		CHECK_ITERATION(status);
	}
	if (at.node < 0)
		return VM_NEXT;
	node = &vm->program->nodes[at.node];
	for (uint32_t i = 0; i < node->n_children; i++) {
		struct value key = vm->program->nodes[node->children[i]].key;

		if (value_defined(value_get(base, key)))
			continue;
		status = exec_doc_key(vm, frame, stmt, at, key);
		CHECK_ITERATION(status);
	}
	return VM_NEXT;
}

static int
exec_with(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	struct with_scope *outer = vm->scope;
	int status;

	if (stmt->with->bad_path &&
	    !vm_fail(vm, REGO_EVAL_CONFLICT, stmt->loc, "bad document path"))
		return VM_HALT;
	vm->scope = with_scope_enter(vm, frame, stmt->with);
	status = vm_exec(vm, frame, stmt->block);
	vm->scope = outer;
	return status;
}

static int
exec_restore(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	struct with_scope *inner = vm->scope;
	int status;

	assert(inner->parent != NULL);
	vm->scope = inner->parent;
	status = vm_exec(vm, frame, stmt->block);
	vm->scope = inner;
	return status;
}

/* Keeps only the first value of a query, but checks the size of all values in
 * the row. */
static bool
keep_value(struct vm *vm, const struct frame *frame, const struct ir_stmt *stmt)
{
	if (!value_defined(vm->value) && stmt->n_args > 0)
		vm->value = frame_get(frame, stmt->args[0]);
	for (unsigned i = 0; i < stmt->n_args; i++)
		if (!vm_check_result(vm, frame_get(frame, stmt->args[i])))
			return false;
	return true;
}

bool
vm_add_row(struct vm *vm, const struct frame *frame, const struct ir_stmt *stmt)
{
	struct value *values;

	if (vm->rows == NULL)
		return keep_value(vm, frame, stmt);
	if (!vm_reserve(vm,
		stmt->n_args * sizeof(*values) + vm->rows->list.n * sizeof(struct vm_row)))
		return false;
	values = arena_array(vm->arena, stmt->n_args, sizeof(*values));
	for (unsigned i = 0; i < stmt->n_args; i++) {
		values[i] = frame_get(frame, stmt->args[i]);
		if (!vm_check_result(vm, values[i]))
			return false;
	}
	avec_push(vm->arena, &vm->rows->list, ((struct vm_row){ values, stmt->n_args }));
	return true;
}

static bool
assign_once(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt, struct value v)
{
	struct value *target = &frame->locals[stmt->target];

	if (frame->conflicts != NULL && !stmt->forwards_result)
		conflicts_add(frame->conflicts, stmt->loc, v);
	if (!value_defined(*target)) {
		*target = v;
		return true;
	}
	if (frame->conflicts != NULL || value_eq(*target, v))
		return true;
	vm->conflict = frame;
	vm->conflicting = v;
	return vm_fail(vm, REGO_EVAL_CONFLICT, stmt->loc,
	    frame->func->kind == IR_FUNCTION ?
		"function %s produced conflicting values for the same inputs" :
		"rule %s produced conflicting values",
	    frame->func->name);
}

#define GET(x) frame_get(frame, x)
#define FAIL return 0
#define CHECK(ok) \
	do { \
		if (!(ok)) \
			return VM_HALT; \
	} while (0)
#define DEFINED(v) \
	do { \
		if (!value_defined(v)) \
			FAIL; \
	} while (0)
/* Propagates the status of a nested block. */
#define PROPAGATE_STATUS(status) \
	do { \
		if ((status) != 0) \
			return (status) > 0 && (status) < VM_RETURN ? (status) - 1 : (status); \
	} while (0)

int /* tidy: dispatch loop */
vm_exec_one(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	struct value *locals = frame->locals;
	struct value v = VALUE_UNDEF;
	struct cursor at;
	int status;

	switch ((enum ir_op)stmt->op) {
	case IR_BLOCK:
		status = vm_exec(vm, frame, stmt->block);
		PROPAGATE_STATUS(status);
		break;
	case IR_BREAK:
		return (int)stmt->n;
	case IR_NOT:
		status = vm_exec(vm, frame, stmt->block);
		if (status == 1)
			FAIL;
		PROPAGATE_STATUS(status);
		break;
	case IR_SCAN:
		status = exec_scan(vm, frame, stmt);
		return status;
	case IR_KEYS:
		CHECK(join_keys(vm, frame, stmt));
		break;
	case IR_WITH:
		status = exec_with(vm, frame, stmt);
		PROPAGATE_STATUS(status);
		break;
	case IR_RESTORE:
		status = exec_restore(vm, frame, stmt);
		PROPAGATE_STATUS(status);
		break;
	case IR_TRACE:
		status = vm_trace(vm, frame, stmt);
		if (status == 1 && stmt->mark->kind == IR_MARK_EVERY)
			FAIL;
		PROPAGATE_STATUS(status);
		break;
	case IR_RETURN:
		v = GET(stmt->a);
		DEFINED(v);
		frame->result = v;
		return VM_RETURN;
	case IR_RESULT:
		CHECK(vm_add_row(vm, frame, stmt));
		break;
	case IR_CALL:
		CHECK(vm_call(vm, frame, stmt, &v));
		DEFINED(v);
		locals[stmt->target] = v;
		break;
	case IR_CALL_BUILTIN:
		CHECK(vm_call_builtin(vm, frame, stmt, &v));
		if (stmt->builtin->flags & BUILTIN_VOID)
			break;
		DEFINED(v);
		locals[stmt->target] = v;
		break;
	case IR_INPUT:
		v = vm->scope->input;
		for (unsigned k = 0; k < stmt->n_args; k++)
			v = value_get(v, GET(stmt->args[k]));
		DEFINED(v);
		locals[stmt->target] = v;
		break;
	case IR_DATA:
		v = vm->scope->data;
		for (unsigned k = 0; k < stmt->n_args; k++)
			v = doc_base_dot(vm, v, GET(stmt->args[k]));
		DEFINED(v);
		locals[stmt->target] = v;
		break;
	case IR_DOT:
		v = value_get(GET(stmt->a), GET(stmt->b));
		DEFINED(v);
		locals[stmt->target] = v;
		break;
	case IR_DATA_DOT:
		v = doc_base_dot(vm, GET(stmt->a), GET(stmt->b));
		DEFINED(v);
		locals[stmt->target] = v;
		break;
	case IR_DOC:
		set_cursor(frame, stmt->target, doc_at(vm, stmt->node));
		break;
	case IR_DOC_DOT:
		CHECK(doc_dot(vm, get_cursor(frame, stmt->a), GET(stmt->b), &at));
		if (cursor_is_nothing(at))
			FAIL;
		set_cursor(frame, stmt->target, at);
		break;
	case IR_DOC_SCAN:
		status = exec_doc_scan(vm, frame, stmt);
		return status;
	case IR_DOC_VALUE:
		CHECK(doc_extent(vm, get_cursor(frame, stmt->a), &v));
		DEFINED(v);
		locals[stmt->target] = v;
		break;
	case IR_EQUAL:
		CHECK(vm_charge_compare(vm, GET(stmt->a), GET(stmt->b)));
		if (!value_eq(GET(stmt->a), GET(stmt->b)))
			FAIL;
		break;
	case IR_IS_NAME:
		if (GET(stmt->a).tag != VALUE_NULL && !value_eq(GET(stmt->a), GET(stmt->b)))
			FAIL;
		break;
	case IR_NOT_FALSE:
		if (GET(stmt->a).tag == VALUE_FALSE)
			FAIL;
		break;
	case IR_IS_DEFINED:
		DEFINED(GET(stmt->a));
		break;
	case IR_IS_UNDEFINED:
		if (value_defined(GET(stmt->a)))
			FAIL;
		break;
	case IR_IS_COLLECTION:
		if (!value_is_collection(GET(stmt->a)))
			FAIL;
		break;
	case IR_IS_ARRAY_OF:
		v = GET(stmt->a);
		if (v.tag != VALUE_ARRAY || v.len != stmt->n)
			FAIL;
		break;
	case IR_IS_OBJECT_OF:
		v = GET(stmt->a);
		if (v.tag != VALUE_OBJECT || v.len != stmt->n)
			FAIL;
		break;
	case IR_RESET:
		locals[stmt->target] = VALUE_UNDEF;
		break;
	case IR_ASSIGN:
		locals[stmt->target] = GET(stmt->a);
		break;
	case IR_ASSIGN_ONCE:
		CHECK(assign_once(vm, frame, stmt, GET(stmt->a)));
		break;
	case IR_MAKE_ARRAY:
	case IR_MAKE_SET:
	case IR_MAKE_OBJECT:
		CHECK(build_literal(vm, frame, stmt, &locals[stmt->target]));
		break;
	case IR_BEGIN_ARRAY:
	case IR_BEGIN_SET:
	case IR_BEGIN_OBJECT:
	case IR_BEGIN_TREE:
		CHECK(build_begin(vm, (enum ir_op)stmt->op, &locals[stmt->target]));
		break;
	case IR_APPEND:
		CHECK(build_append(vm, locals[stmt->target], GET(stmt->a)));
		break;
	case IR_INSERT:
		CHECK(build_insert(vm, locals[stmt->target], GET(stmt->a), GET(stmt->b),
		    stmt->loc));
		break;
	case IR_INSERT_PATH:
	case IR_INSERT_SET:
		CHECK(build_insert_path(vm, frame, stmt));
		break;
	case IR_FINISH:
		CHECK(build_finish(vm, GET(stmt->a), stmt->loc, &locals[stmt->target]));
		break;
	}
	return VM_NEXT;
}

int
vm_exec(struct vm *vm, struct frame *frame, const struct ir_block *block)
{
	for (uint32_t i = 0; i < block->n; i++) {
		int status;

		CHECK(vm_step(vm));
		status = vm->eval->meter == NULL ? vm_exec_one(vm, frame, &block->stmts[i]) :
						   meter_exec_one(vm, frame, &block->stmts[i]);
		if (status != VM_NEXT)
			return status;
	}
	return 0;
}
