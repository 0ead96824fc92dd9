/* The fast path that evaluates a leaf rule (bytecode/leaf_rule.h) without the VM. It
 * is inline, because one more call would add 10% to the time. */
#pragma once

#include "rego/bytecode/leaf_rule.h"
#include "rego/vm/internal.h"

/* An upper bound on the bytes that a leaf rule allocates, and on the size of
 * its values. */
enum { LEAF_MEMORY = 1 << 20 };

/* Runs a leaf rule on filled slots, allocating in `arena`. Returns false if it
 * bails out. */
struct leaf_run {
	const char *bases[LEAF_BASES];
	const struct leaf_instr *instrs;
	struct arena *arena;
	struct value locals[LEAF_LOCALS];
};

/* Runs a leaf rule from instruction `in`. Returns false if it bails out. */
bool leaf_run_from(struct leaf_run *r, const struct leaf_instr *in, struct value *ret);

/* Fills the input slots from `input` and runs a leaf rule. Returns false if it
 * bails out. */
bool leaf_run_without_slots(const struct leaf *leaf, struct value input, struct arena *arena,
    struct value *ret);

static ALWAYS_INLINE bool
leaf_run(const struct leaf *leaf, const struct value *slots, struct arena *arena, struct value *ret)
{
	struct leaf_run r;

	r.bases[LEAF_CONSTANT] = (const char *)leaf->constants;
	r.bases[LEAF_SLOT] = (const char *)slots;
	r.bases[LEAF_LOCAL] = (const char *)r.locals;
	r.instrs = leaf->instrs;
	r.arena = arena;
	return leaf_run_from(&r, r.instrs, ret);
}

/* Returns true if no limit or option requires the VM. Subtracting 1 turns a
 * limit of 0, the default, into the maximum. */
static inline bool
leaf_is_allowed(const struct rego_eval *eval, const struct arena *arena)
{
	return LIKELY(!eval->plain) && LIKELY(eval->nondet_used == NULL) &&
	    LIKELY(eval->limits.depth - 1 >= CODE_INLINE_DEPTH) &&
	    LIKELY(eval->limits.memory - 1 >= arena->bytes + LEAF_MEMORY) &&
	    LIKELY(!vm_is_cancelled(eval));
}

/* Evaluates a leaf rule with the result of vm_run_value(). Returns false if the
 * caller must use that function instead. */
static ALWAYS_INLINE bool
leaf_eval(const struct leaf *leaf, const struct rego_eval *eval, struct arena *arena,
    struct value *ret)
{
	if (!leaf_is_allowed(eval, arena) ||
	    !(LIKELY(eval->slots != NULL) ? leaf_run(leaf, eval->slots, arena, ret) :
					    leaf_run_without_slots(leaf, eval->input, arena, ret)))
		return false;
	if (eval->fuel_used != NULL) /* Charge one slice, as the VM would. */
		*eval->fuel_used += MIN(vm_fuel_limit(eval), (uint64_t)VM_SLICE);
	return true;
}
