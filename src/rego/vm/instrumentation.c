/* Instrumentation: times builtin calls and document reads, and counts rule
 * cache hits. */
#include "rego/vm/internal.h"

static int
exec_timed(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt, enum rego_op op)
{
	struct rego_meter *meter = vm->eval->meter;
	int64_t since = meter->now_ns();
	int status = vm_exec_one(vm, frame, stmt);

	meter->record(meter, op, meter->now_ns() - since);
	return status;
}

static void
count_rule(struct vm *vm, const struct ir_func *func)
{
	const struct ir_func *rule = func->kind == IR_KEYED ? func->whole : func;

	if (vm_cached_rule(vm, rule) != NULL)
		vm->eval->meter->cache_hits++;
	else
		vm->eval->meter->cache_misses++;
}

int
meter_exec_one(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	if (stmt->op == IR_CALL_BUILTIN)
		return exec_timed(vm, frame, stmt, REGO_OP_BUILTIN_CALL);
	if (stmt->op == IR_INPUT || stmt->op == IR_DATA)
		return exec_timed(vm, frame, stmt, REGO_OP_RESOLVE);
	if (stmt->op == IR_CALL && stmt->func->kind != IR_FUNCTION)
		count_rule(vm, stmt->func);
	return vm_exec_one(vm, frame, stmt);
}
