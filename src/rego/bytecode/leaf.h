/* Straight rules: those that only read the input, compare, compute and put a result
 * together, with neither loops nor calls. Most small policies are one, once short rules are
 * spliced in.
 *
 * To set up an evaluation takes as long as such a rule itself, and it needs none of that: it
 * cannot run for long, go deep, or have anything replaced. So a query that asks for one is
 * answered without, by a shorter form of its byte code, in which slots of the input
 * (value/projection.h) and constants are operands like locals:
 *
 *	0 field -> 3 input ("cpu") -> L1	0 above  -> 2 input.cpu 0.85
 *	1 bound -> 3 gt (L1, 0.85)		1 return -> 2 true
 *	2 return true				2 end
 *	3 end
 *
 *	1. It goes forward only.
 *	2. It has no errors. Before what might be one, or might be large enough to be paid
 *	   for, it gives up, and the byte code begins anew: nobody sees what was done in vain.
 *	3. Nothing is done with an operand that is undefined: the instruction fails.
 *
 * straight.c makes one, straight_trim.c shortens it, and vm/straight.c runs it; as C
 * (emit_straight.c) it has the quick ways only, and leaves the rest to that. */
#pragma once

#include "rego/bytecode/bytecode.h"

enum straight_op {
#define X(NAME, name, reads, text) STRAIGHT_##NAME,
#include "rego/bytecode/leaf.def"
#undef X
};

enum {
	STRAIGHT_CODE_MAX = 256, /* instructions of the byte code, and its constants */
	STRAIGHT_LOCALS = 64, /* a bit for each */
	STRAIGHT_ARGS_MAX = 2 * CODE_FEW,
	STRAIGHT_BULK_MAX = 4096, /* of a value */
	STRAIGHT_PLACES = 20, /* behind the point of a number: none, and up to 19 */
};

enum straight_base {
	STRAIGHT_CONSTANT,
	STRAIGHT_SLOT,
	STRAIGHT_LOCAL,
	STRAIGHT_BASES,
};

struct straight_operand {
	uint16_t base; /* enum straight_base */
	uint16_t at; /* bytes from there */
};

struct straight_instr {
	uint8_t op; /* enum straight_op */
	uint8_t how; /* as in the byte code */
	uint8_t n_args; /* or texts */
	union {
		uint8_t n_above; /* factors of a product that multiply */
		uint8_t bulk; /* of a collection, where its operands are short */
	};
	uint16_t target; /* a local, in bytes */
	uint16_t fail; /* the number of an instruction */
	struct straight_operand a, b;
	const struct straight_operand *args;
	union {
		/* Of ABOVE and BELOW, by the places that a number has: its least units that are
		 * above the constant `b`, or not below. */
		const int64_t *least;
		const struct value *keys; /* of an OBJECT; the texts of a TEXT */
	};
};
_Static_assert(sizeof(struct straight_instr) == 32, "two in a line of the cache");

struct straight {
	const struct straight_instr *instrs;
	const struct value *constants;
	const struct ir_program *program;
	const uint8_t *slots; /* that it reads, each behind the one above it */
	uint32_t n, n_slots, n_constants;
	const uint64_t *live; /* by instruction: the locals that are read from there on */
};

/* The straight form of a rule, in `arena`; NULL where it has none. */
const struct straight *straight_make(const struct ir_program *program,
    const struct ir_func *rule, struct arena *arena);

static inline struct straight_operand
straight_operand(enum straight_base base, size_t number)
{
	return (struct straight_operand){ (uint16_t)base,
		(uint16_t)(number * sizeof(struct value)) };
}

static inline unsigned
straight_number(uint16_t at)
{
	return at / (unsigned)sizeof(struct value);
}

/* -- straight_trim.c ------------------------------------------------------- */

/* The operands that an instruction reads; `pair` may be their room. */
const struct straight_operand *straight_reads(const struct straight_instr *in,
    struct straight_operand pair[2], unsigned *ret_n);
/* May the next one follow it? */
static inline bool
straight_goes_on(const struct straight_instr *in)
{
	return in->op > STRAIGHT_MOVE;
}
/* May the one at its `fail`? */
static inline bool
straight_jumps(const struct straight_instr *in)
{
	return in->op != STRAIGHT_END && in->op != STRAIGHT_GIVE_UP;
}
/* Does it give its target a value? */
static inline bool
straight_writes(const struct straight_instr *in)
{
	return in->op == STRAIGHT_MOVE || in->op >= STRAIGHT_ARITH;
}
/* Shortens `n` instructions, the last of which is an END, and gives `straight` what is
 * left of them. */
void straight_trim(struct straight_instr *instrs, uint32_t n, struct arena *arena,
    struct straight *straight);

/* -- print.c --------------------------------------------------------------- */

/* Appends it as text. */
void straight_print(const struct straight *straight, struct buf *out);
