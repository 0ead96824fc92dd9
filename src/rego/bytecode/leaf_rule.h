/* Leaf rules: rules that only read the input, compare, compute and build a
 * result, without loops or calls. After inlining, most small policies are one
 * leaf rule.
 *
 * Setting up the VM takes as long as running such a rule, which cannot run
 * long, recurse or be affected by `with`. A query for a leaf rule therefore
 * runs a more compact code without the VM. In that code, input slots
 * (value/projection.h) and constants are operands like locals:
 *
 *   0 field -> 3 input ("cpu") -> L1    0 above  -> 2 input.cpu 0.85
 *   1 bound -> 3 gt (L1, 0.85)          1 return -> 2 true
 *   2 return true                       2 end
 *   3 end
 *
 * Invariants:
 * 1. All jumps go forward.
 * 2. It raises no errors. Before an operation that could raise one or cost
 *    fuel, it bails out, and the bytecode restarts the rule. The discarded work
 *    is unobservable.
 * 3. An instruction with an undefined operand fails.
 *
 * leaf_rule.c compiles a leaf rule, leaf_opt.c optimizes it, and vm/leaf_interp.c
 * runs it. */
#pragma once

#include "rego/bytecode/bytecode.h"

enum leaf_op {
#define X(NAME, name, reads, text) LEAF_##NAME,
#include "rego/bytecode/leaf_opcode.def"
#undef X
};

enum {
	LEAF_CODE_MAX = 256, /* Bounds the instructions and the constants of the bytecode. */
	LEAF_LOCALS = 64, /* Fits a 64-bit liveness mask. */
	LEAF_ARGS_MAX = 2 * CODE_FEW,
	LEAF_VALUE_SIZE_MAX = 4096, /* The largest value size. */
	LEAF_PLACES = 20, /* Decimal places: 0 to 19. */
};

enum leaf_base {
	LEAF_CONSTANT,
	LEAF_SLOT,
	LEAF_LOCAL,
	LEAF_BASES,
};

/* The location of a constant, input slot or local. */
struct leaf_operand {
	uint16_t base; /* enum leaf_base */
	uint16_t at; /* The byte offset from the base. */
};

struct leaf_instr {
	uint8_t op; /* enum leaf_op */
	uint8_t mode; /* As in struct code_instr. */
	uint8_t n_args; /* Operands, or strings of a TEXT. */
	union {
		uint8_t n_above; /* The numerator factors of a product. */
		uint8_t total_size; /* A collection's size if its operands are small. */
	};
	uint16_t target; /* The byte offset of a local. */
	uint16_t fail; /* An instruction index. */
	struct leaf_operand a, b;
	const struct leaf_operand *args;
	union {
		/* For ABOVE and BELOW, indexed by decimal places: the smallest scaled
		 * integer that is above the constant `b`, or not below it. */
		const int64_t *least;
		const struct value *keys; /* The keys of an OBJECT or the strings of a TEXT. */
	};
};
_Static_assert(sizeof(struct leaf_instr) == 32, "two instructions must fit in a cache line");

struct leaf {
	const struct leaf_instr *instrs;
	const struct value *constants;
	const struct ir_program *program;
	const uint8_t *slots; /* The slots that it reads, parents first. */
	uint32_t n, n_slots;
};

/* Compiles a rule to its immutable leaf form in `arena`. Returns NULL if it is
 * not a leaf rule. */
const struct leaf *leaf_compile(const struct ir_program *program, const struct ir_func *rule,
    struct arena *arena);

static inline struct leaf_operand
leaf_operand(enum leaf_base base, size_t number)
{
	return (struct leaf_operand){ (uint16_t)base, (uint16_t)(number * sizeof(struct value)) };
}

/* Converts a byte offset to a value index. */
static inline unsigned
leaf_operand_index(uint16_t at)
{
	return at / (unsigned)sizeof(struct value);
}

/* leaf_opt.c */

/* Returns the operands that an instruction reads, possibly stored in `pair`. */
const struct leaf_operand *leaf_reads(const struct leaf_instr *in, struct leaf_operand pair[2],
    unsigned *ret_n);
/* Returns true if execution can continue with the next instruction. */
static inline bool
leaf_falls_through(const struct leaf_instr *in)
{
	return in->op > LEAF_MOVE;
}
/* Returns true if execution can continue at `fail`. */
static inline bool
leaf_jumps(const struct leaf_instr *in)
{
	return in->op != LEAF_END && in->op != LEAF_GIVE_UP;
}
/* Returns true if the instruction writes its target. */
static inline bool
leaf_writes(const struct leaf_instr *in)
{
	return in->op == LEAF_MOVE || in->op >= LEAF_ARITH;
}
/* Optimizes `n` instructions that end with END, and stores the result in `leaf`. */
void leaf_optimize(struct leaf_instr *instrs, uint32_t n, struct arena *arena, struct leaf *leaf);

/* disassemble.c */

/* Appends the disassembly of a leaf rule. */
void leaf_print(const struct leaf *leaf, struct buf *out);
