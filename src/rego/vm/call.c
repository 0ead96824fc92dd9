/* Calls of rules, functions, builtins and their `with` mocks, with stack frames
 * and memoization. */
#include <assert.h>

#include "rego/vm/internal.h"

/* Function results are memoized in a direct-mapped cache, keyed by the identity
 * of the arguments. Identity never confuses different values and is cheap for
 * large ones. A colliding call overwrites the entry. */
enum { CALLS_ARGS_MAX = 4, CALLS_FIRST = 32, CALLS_MAX = 4096 };

struct call_entry {
	const struct ir_func *func; /* NULL if the entry is free. */
	const struct with_scope *scope;
	struct value result;
	struct value args[CALLS_ARGS_MAX];
};

struct call_memo {
	struct call_entry *entries;
	size_t n; /* A power of two. */
	size_t stored;
};

/* Frames */

static bool
grow_stack(struct vm *vm, uint32_t n)
{
	size_t locals = MAX(n, (uint32_t)VM_STACK_CHUNK);
	size_t bytes = locals * sizeof(struct value);
	struct stack_chunk *chunk;

	if (!vm_reserve(vm, vm->chunk_bytes + bytes))
		return false;
	chunk = mem_alloc(sizeof(*chunk) + bytes);
	chunk->below = vm->chunks;
	chunk->end = chunk->locals + locals;
	vm->chunks = chunk;
	vm->chunk_bytes += bytes;
	vm->stack_at = chunk->locals;
	vm->stack_end = chunk->end;
	return true;
}

/* Frees the chunks added since the given stack state, and restores it. */
static void
shrink_stack(struct vm *vm, struct stack_chunk *chunks, struct value *at, struct value *end)
{
	while (vm->chunks != chunks) {
		struct stack_chunk *below = vm->chunks->below;

		vm->chunk_bytes -= (size_t)(vm->chunks->end - vm->chunks->locals) *
		    sizeof(struct value);
		mem_free(vm->chunks);
		vm->chunks = below;
	}
	vm->stack_at = at;
	vm->stack_end = end;
}

static size_t
c_stack_used(const struct vm *vm)
{
	const char *here = (const char *)__builtin_frame_address(0);

	return here < vm->c_stack ? (size_t)(vm->c_stack - here) : (size_t)(here - vm->c_stack);
}

static bool
check_depth(struct vm *vm, const struct ir_func *func)
{
	if (vm->depth <= vm->depth_limit && c_stack_used(vm) < VM_C_STACK_MAX)
		return true;
	return vm_fail_limit(vm, "evaluation stopped: %u calls deep at %s", vm->depth, func->name);
}

void
frame_reset(struct frame *frame, const struct value *args)
{
	const struct ir_func *func = frame->func;

	memset(frame->locals + func->n_args, 0,
	    (func->n_locals - func->n_args) * sizeof(struct value));
	for (uint32_t i = 0; args != NULL && i < func->n_args; i++)
		frame->locals[i] = args[i];
}

static int
enter_ir(struct vm *vm, struct frame *frame, const struct value *args)
{
	const struct ir_func *func = frame->func;
	int status;

	frame_reset(frame, args);
	if (func->index != NULL)
		trace_index(vm, frame, args);
	status = vm_exec(vm, frame, func->body);
	if (frame->held)
		trace_leave(vm);
	return status;
}

bool
vm_enter(struct vm *vm, const struct ir_func *func, const struct value *args, struct value *ret)
{
	struct stack_chunk *chunks = vm->chunks;
	struct value *at = vm->stack_at, *end = vm->stack_end;
	const struct code *code = vm->use_bytecode && vm->scope->mocks == NULL ? func->code : NULL;
	struct frame frame = {
		.constants = func->constants,
		.func = func,
	};
	uint32_t n_locals;
	int status;

	vm->depth++;
	if (code != NULL && vm_may_inline(vm))
		code = code->inlined;
	n_locals = code != NULL ? code->n_locals : func->n_locals;
	if (!check_depth(vm, func) || !vm_steps(vm, code != NULL ? code->steps : 1))
		return false;
	if (n_locals > (size_t)(end - at) && !grow_stack(vm, n_locals))
		return false;
	frame.locals = vm->stack_at;
	vm->stack_at += n_locals;
	if (code != NULL) {
		for (uint32_t i = 0; i < func->n_args; i++)
			frame.locals[i] = args[i];
		status = vm_exec_bytecode(vm, &frame, code);
	} else {
		status = enter_ir(vm, &frame, args);
	}
	if (status == VM_HALT && vm->conflict == &frame)
		conflicts_list(vm, &frame);
	shrink_stack(vm, chunks, at, end);
	vm->depth--;
	*ret = status == VM_RETURN ? frame.result : VALUE_UNDEF;
	return status != VM_HALT;
}

/* Rules */

/* Returns the value with which `with` replaced a rule. */
static struct value
replaced(struct vm *vm, const struct ir_func *func)
{
	return doc_at(vm, func->node).base;
}

bool
vm_rule(struct vm *vm, const struct ir_func *func, struct value *ret)
{
	const struct value *known;

	if (vm->scope->shadows != NULL && with_scope_overrides(vm, func->node)) {
		*ret = replaced(vm, func);
		return true;
	}
	known = vm_cached_rule(vm, func);
	if (known != NULL) {
		if (func->index != NULL && vm->eval->trace != NULL)
			trace_index(vm, &(struct frame){ .func = func }, NULL);
		*ret = *known;
		return true;
	}
	if (!vm_enter(vm, func, NULL, ret))
		return false;
	memo_put(vm, func->id, *ret);
	if (func->index != NULL && func->kind == IR_PARTIAL)
		trace_value(vm, func, *ret);
	return true;
}

/* Functions */

static size_t
calls_slot(const struct call_memo *calls, const struct with_scope *scope,
    const struct ir_func *func, const struct value *args)
{
	uint64_t hash = func->id ^ ((uint64_t)(uintptr_t)scope << 7);

	for (uint32_t i = 0; i < func->n_args; i++)
		hash = (hash ^ (uint64_t)args[i].i ^ args[i].tag) * UINT64_C(0x9e3779b97f4a7c15);
	return (size_t)(hash >> 40) & (calls->n - 1);
}

static struct call_entry *
calls_entry(struct vm *vm, const struct ir_func *func, const struct value *args)
{
	struct call_memo *calls = vm->calls;

	if (calls == NULL)
		calls = vm->calls = arena_zalloc(vm->arena, sizeof(*calls));
	if (calls->stored >= calls->n && calls->n < CALLS_MAX) {
		calls->n = calls->n == 0 ? CALLS_FIRST : calls->n * 4;
		calls->stored = 0;
		calls->entries = arena_array(vm->arena, calls->n, sizeof(*calls->entries));
		for (size_t i = 0; i < calls->n; i++)
			calls->entries[i].func = NULL;
	}
	return &calls->entries[calls_slot(calls, vm->scope, func, args)];
}

static bool
calls_hit(const struct call_entry *entry, const struct with_scope *scope,
    const struct ir_func *func, const struct value *args)
{
	if (entry->func != func || entry->scope != scope)
		return false;
	for (uint32_t i = 0; i < func->n_args; i++)
		if (!value_is_identical(entry->args[i], args[i]))
			return false;
	return true;
}

/* Returns true if the whole partial rule is memoized or replaced. */
static bool
is_known(struct vm *vm, const struct ir_func *func)
{
	return (vm->scope->shadows != NULL && with_scope_overrides(vm, func->node)) ||
	    vm_cached_rule(vm, func) != NULL;
}

bool
vm_call_function(struct vm *vm, const struct ir_func *func, const struct value *args,
    struct value *ret)
{
	struct call_entry *entry;

	if (func->kind == IR_KEYED && is_known(vm, func->whole))
		return vm_rule(vm, func->whole, ret);
	if (func->kind != IR_FUNCTION && func->kind != IR_KEYED)
		return vm_rule(vm, func, ret);
	if (func->index != NULL && func->kind == IR_FUNCTION)
		return trace_call(vm, func, args, ret);
	if (func->n_args > CALLS_ARGS_MAX)
		return vm_enter(vm, func, args, ret);
	entry = calls_entry(vm, func, args);
	if (calls_hit(entry, vm->scope, func, args)) {
		*ret = entry->result;
		return true;
	}
	if (!vm_enter(vm, func, args, ret))
		return false;
	/* The call may have grown the table. */
	entry = calls_entry(vm, func, args);
	entry->func = func;
	entry->scope = vm->scope;
	entry->result = *ret;
	for (uint32_t i = 0; i < func->n_args; i++)
		entry->args[i] = args[i];
	vm->calls->stored++;
	return true;
}

bool
vm_rule_at_key(struct vm *vm, const struct ir_func *func, struct value key, struct value *ret)
{
	struct value args[1 + IR_NAMES_MAX] = { key };

	for (size_t i = 1; i < ARRAY_LEN(args); i++)
		args[i] = VALUE_NIL;
	return vm_call_function(vm, func->keyed, args, ret);
}

/* Builtins */

static enum rego_code
builtin_code(enum builtin_status status)
{
	return status == BUILTIN_TYPE_ERROR ? REGO_EVAL_TYPE : REGO_EVAL_BUILTIN;
}

static bool
builtin_error(struct vm *vm, const struct builtin *builtin, enum builtin_status status,
    const struct ast_loc *loc)
{
	if (status == BUILTIN_HALT && vm->ctx.diag.code == ERR_LIMIT)
		return vm_fail_limit(vm, "%s: %s", builtin->name, vm->ctx.diag.text);
	return vm_fail(vm, builtin_code(status), loc, "%s: %s", builtin->name, vm->ctx.diag.text);
}

/* Charges fuel for long string and number operands, on behalf of all builtins. */
static bool
charge_long_operands(struct vm *vm, const struct builtin *builtin, const struct value *args)
{
	uint64_t steps = 0;

	for (unsigned i = 0; i < builtin->arity; i++)
		if (args[i].tag == VALUE_STRING || args[i].tag == VALUE_NUM)
			steps += args[i].len / VM_TEXT_FREE;
	return steps == 0 || vm->ctx.spend(&vm->ctx, steps);
}

bool
vm_run_builtin(struct vm *vm, const struct builtin *builtin, const struct value *args,
    const struct ast_loc *loc, struct value *ret)
{
	bool nondet = (builtin->flags & BUILTIN_NONDET) != 0;
	struct builtin_ctx *ctx = vm->ctx.arena != NULL ? &vm->ctx : vm_ctx(vm);
	enum builtin_status status;

	if (nondet && nondet_find(vm, builtin, args, ret)) {
		nondet_record(vm, builtin, args, *ret);
		return true;
	}
	*ret = VALUE_UNDEF;
	if (!charge_long_operands(vm, builtin, args))
		return false;
	if (builtin->flags & BUILTIN_HOST)
		ctx->data = with_scope_data(vm);
	ctx->custom = builtin->custom;
	status = builtin->fn == NULL ? BUILTIN_UNIMPLEMENTED : builtin->fn(ctx, args, ret);
	/* A builtin that ran out of fuel need not report it. */
	if (vm->failure != OK)
		return false;
	if (arena_over(vm->arena))
		return vm_refuel(vm);
	if (status > BUILTIN_UNDEFINED && join_suppress_error(vm)) {
		*ret = VALUE_UNDEF;
		return true;
	}
	switch (status) {
	case BUILTIN_OK:
		if (!vm_check_value(vm, *ret))
			return false;
		if (nondet)
			nondet_record(vm, builtin, args, *ret);
		return true;
	case BUILTIN_UNDEFINED:
		*ret = VALUE_UNDEF;
		return true;
	case BUILTIN_TYPE_ERROR:
	case BUILTIN_ERROR:
		if (vm->eval->strict_errors)
			return builtin_error(vm, builtin, status, loc);
		if (vm->eval->builtin_errors != NULL) {
			rego_error_add(vm->eval->builtin_errors, builtin_code(status), loc,
			    "%s: %s", builtin->name, vm->ctx.diag.text);
			traceback_attach(vm, vm->eval->builtin_errors);
		}
		*ret = VALUE_UNDEF;
		return true;
	case BUILTIN_HALT:
		return builtin_error(vm, builtin, status, loc);
	case BUILTIN_UNIMPLEMENTED:
		return vm_fail(vm, REGO_EVAL_INTERNAL, loc, "unsupported built-in: %s",
		    builtin->name);
	}
	return true;
}

/* Mocks */

/* Calls the replacement of a function. Mocks are disabled inside it, so that it
 * can call the original. */
static bool
call_mock(struct vm *vm, const struct mock *mock, const struct value *args,
    const struct ast_loc *loc, struct value *ret)
{
	const struct ir_with_target *target = mock->target;
	struct with_scope *scope = vm->scope;
	bool ok;

	if (target->by_builtin != NULL)
		return vm_run_builtin(vm, target->by_builtin, args, loc, ret);
	if (target->by_func == NULL) {
		*ret = mock->value;
		return true;
	}
	vm->scope = with_scope_without_mocks(vm, scope);
	ok = vm_call_function(vm, target->by_func, args, ret);
	vm->scope = scope;
	return ok;
}

static inline bool
call_with(struct vm *vm, const struct frame *frame, const struct ir_stmt *stmt, struct value *args,
    struct value *ret)
{
	const struct mock *mock;

	for (unsigned i = 0; i < stmt->n_args; i++)
		args[i] = frame_get(frame, stmt->args[i]);
	if (vm->scope->mocks != NULL) {
		mock = with_scope_find_mock(vm->scope, stmt->func, NULL);
		if (mock != NULL)
			return call_mock(vm, mock, args, stmt->loc, ret);
	}
	return vm_call_function(vm, stmt->func, args, ret);
}

static __attribute__((noinline)) bool
call_with_many(struct vm *vm, const struct frame *frame, const struct ir_stmt *stmt,
    struct value *ret)
{
	struct value args[IR_ARGS_MAX];

	assert(stmt->n_args <= IR_ARGS_MAX);
	return call_with(vm, frame, stmt, args, ret);
}

/* Calls nest deeply, so the common case keeps its C stack frame small. */
bool
vm_call(struct vm *vm, const struct frame *frame, const struct ir_stmt *stmt, struct value *ret)
{
	struct value args[CALLS_ARGS_MAX];

	if (stmt->n_args > CALLS_ARGS_MAX)
		return call_with_many(vm, frame, stmt, ret);
	return call_with(vm, frame, stmt, args, ret);
}

bool
vm_call_builtin(struct vm *vm, const struct frame *frame, const struct ir_stmt *stmt,
    struct value *ret)
{
	struct value args[BUILTIN_ARGS_MAX];
	const struct mock *mock;

	assert(stmt->n_args <= BUILTIN_ARGS_MAX);
	for (unsigned i = 0; i < stmt->n_args; i++)
		args[i] = frame_get(frame, stmt->args[i]);
	if (vm->scope->mocks != NULL) {
		mock = with_scope_find_mock(vm->scope, NULL, stmt->builtin);
		if (mock != NULL)
			return call_mock(vm, mock, args, stmt->loc, ret);
	}
	if (stmt->is_joined)
		return join_source(vm, stmt, args, ret);
	return vm_run_builtin(vm, stmt->builtin, args, stmt->loc, ret);
}
