/* How a query is answered by a straight rule (code/straight.h). It stands here, since to
 * call a function more would take a tenth of the time. */
#pragma once

#include "rego/bytecode/leaf.h"
#include "rego/vm/internal.h"

/* Bytes that are more than any straight rule takes; no value that it has is too much for such
 * a limit either. */
enum { STRAIGHT_MEMORY = 1 << 20 };

struct straight_run {
	const char *bases[STRAIGHT_BASES];
	const struct straight_instr *instrs;
	struct arena *arena;
	struct value locals[STRAIGHT_LOCALS];
};

/* Both are false where the rule gives up. */
bool straight_run_from(struct straight_run *r, const struct straight_instr *in,
    struct value *ret);
bool straight_run_without_slots(const struct straight *straight, struct value input,
    struct arena *arena, struct value *ret);

static ALWAYS_INLINE bool
straight_run(const struct straight *straight, const struct value *slots,
    struct arena *arena, struct value *ret)
{
	struct straight_run r;

	r.bases[STRAIGHT_CONSTANT] = (const char *)straight->constants;
	r.bases[STRAIGHT_SLOT] = (const char *)slots;
	r.bases[STRAIGHT_LOCAL] = (const char *)r.locals;
	r.instrs = straight->instrs;
	r.arena = arena;
	return straight_run_from(&r, r.instrs, ret);
}

/* Would an evaluation have no limit in its way, and nothing else to tell? Limits that are 0
 * become the largest numbers here. */
static inline bool
straight_may_run(const struct rego_eval *eval, const struct arena *arena)
{
	return LIKELY(!eval->plain) && LIKELY(eval->nondet_used == NULL) &&
	    LIKELY(eval->limits.depth - 1 >= CODE_SPLICE_DEPTH) &&
	    LIKELY(eval->limits.memory - 1 >= arena->bytes + STRAIGHT_MEMORY) &&
	    LIKELY(!vm_is_cancelled(eval));
}

/* The value of the rule, as vm_run_value() has it of a query for that. False where that has
 * to be asked instead. */
static ALWAYS_INLINE bool
straight_answer(const struct straight *straight, const struct rego_eval *eval,
    struct arena *arena, struct value *ret)
{
	if (!straight_may_run(eval, arena) ||
	    !(LIKELY(eval->slots != NULL) ?
		    straight_run(straight, eval->slots, arena, ret) :
		    straight_run_without_slots(straight, eval->input, arena, ret)))
		return false;
	if (eval->fuel_used != NULL) /* as of any that ends within its first slice */
		*eval->fuel_used += MIN(vm_fuel_limit(eval), (uint64_t)VM_SLICE);
	return true;
}
