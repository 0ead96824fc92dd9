/* Internal interface of the bytecode optimization passes. */
#pragma once

#include "rego/bytecode/bytecode.h"

/* Unfinished bytecode. Jump targets (`fail`, and `n` of a skipping instruction)
 * are absolute indexes instead of offsets. */
struct draft {
	VEC(struct code_instr) instrs; /* On the heap. */
	uint32_t n_args, n_locals;
	struct code_index *index; /* Its offsets are draft indexes; may be NULL. */
};

/* Returns an instruction of finished code in draft form. */
struct code_instr draft_instr(const struct code *code, uint32_t at);
/* Runs the peephole optimizer on a draft and stores the result in `code`,
 * allocated in `arena`. */
void draft_finish(struct draft *draft, struct arena *arena, struct code *code);

/* Copies the constants in reverse order and returns their end, so that a
 * negative operand indexes them directly. */
const struct value *code_reverse_constants(struct arena *arena, const struct value *constants,
    size_t n);

/* inline.c */

/* Gives each function that calls short rules a second code with those rules inlined. */
void inline_rules_all(struct ir_program *program, struct arena *arena);

/* use_counts.c */

/* Returns, per local, the maximum number of reads of one value, or more than 1
 * if it is unknown. The caller frees the array with mem_free(). */
uint32_t *use_counts_compute(const struct ir_func *func);

/* float_fastpath.c */

enum { PRODUCT_FACTORS_MAX = 8 };

/* A run of multiplications, divisions and reads that ends with a rounding or a
 * comparison, such as `ceil(a * b / c)`. */
struct product {
	uint32_t n_stmts;
	enum code_op op; /* CODE_NEAR_ROUND or CODE_NEAR_COMPARE. */
	uint8_t mode;
	/* The numerator's factors, then the denominator's. The right side of a
	 * comparison is part of the denominator. */
	ir_operand factors[PRODUCT_FACTORS_MAX];
	unsigned n, n_above;
};

/* Returns true and fills `ret` if a product starts at the first statement.
 * `reads` holds the use counts of the locals. */
bool product_find(const struct ir_stmt *stmts, uint32_t n, const uint32_t *reads,
    struct product *ret);

/* Returns true if the statement only reads a document or a member. */
bool product_stmt_is_read(const struct ir_stmt *stmt);

/* intrinsics.c */

/* A builtin that has its own instruction. */
struct intrinsic {
	const char *name;
	enum code_op op;
	uint8_t mode;
};

/* Returns true if the builtin is the engine's standard implementation. Custom
 * builtins and capabilities can reuse a name with another meaning. */
bool intrinsic_is_standard(const struct builtin *builtin);
/* Returns the intrinsic that a statement calls, or NULL. */
const struct intrinsic *intrinsic_find(const struct ir_stmt *stmt);
