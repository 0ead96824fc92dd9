/* Byte code that is not finished yet, and what makes it better. */
#pragma once

#include "rego/bytecode/bytecode.h"

/* Where an instruction goes on is the number of another one here, not a distance: its
 * `fail`, and its `n` where it skips. */
struct draft {
	VEC(struct code_instr) instrs; /* heap */
	uint32_t n_args, n_locals;
	struct code_index *index; /* whose places are such numbers, or NULL */
};

/* An instruction of finished code as one of a draft. */
struct code_instr draft_instr(const struct code *code, uint32_t at);
/* Leaves out what does nothing or is never reached, and goes where jumps lead at
 * once. Gives `code` the result, in `arena`. */
void draft_finish(struct draft *draft, struct arena *arena, struct code *code);

/* The constants, so that an operand counts back from their end. */
const struct value *code_turn(struct arena *arena,
    const struct value *constants, size_t n);

/* -- splice.c -------------------------------------------------------------- */

/* Gives those functions that call short rules a second code, with these in it. */
void splice_all(struct ir_program *program, struct arena *arena);

/* -- reads.c --------------------------------------------------------------- */

/* By local, on the heap: how often one value of it is read at most. More than 1 where
 * that cannot be told. */
uint32_t *reads_count(const struct ir_func *func);

/* -- product.c ------------------------------------------------------------- */

enum { PRODUCT_FACTORS_MAX = 8 };

/* Statements that multiply and divide, the last of which rounds or compares the result:
 * `ceil(a * b / c)`. Between them stand only such that read. */
struct product {
	uint32_t n_stmts;
	enum code_op op; /* CODE_NEAR_ROUND or CODE_NEAR_COMPARE */
	uint8_t how;
	/* First those that multiply, then those that divide. What is compared with the
	 * product divides it. */
	ir_operand factors[PRODUCT_FACTORS_MAX];
	unsigned n, n_above;
};

/* Does one begin with the first of these statements? `reads`: of each local. */
bool product_find(const struct ir_stmt *stmts, uint32_t n,
    const uint32_t *reads, struct product *ret);
bool product_reads(const struct ir_stmt *stmt);

/* -- direct.c -------------------------------------------------------------- */

/* A builtin that is an instruction. */
struct direct {
	const char *name;
	enum code_op op;
	uint8_t how;
};

/* Capabilities may name builtins that this engine does not have, or not with these
 * operands: those are not known by their names. */
bool direct_knows(const struct builtin *builtin);
/* NULL where the statement calls none of these. */
const struct direct *direct_of(const struct ir_stmt *stmt);
