/* Register-based bytecode, which vm/bytecode_interp.c runs instead of the IR.
 *
 * A function is a flat array of instructions. Each instruction that can fail
 * holds a jump to the end of its block:
 *
 *   rule data.t.over
 *     block
 *       input ("cpu") -> L1                 0 field -> 3
 *       call_builtin gt (L1, 0.85) -> L2    1 bound -> 3
 *       not_false L2
 *       return true                         2 return
 *     return L0                             3 end
 *
 * Optimizations:
 * - Common builtins are intrinsics. They handle small operands inline and leave
 *   the rest, including all errors, to the builtin.
 * - A test of a result is fused with the instruction that computes it.
 * - Products that are only rounded or compared use floating point, with an
 *   exact fallback (float_fastpath.c).
 * - Dead code is eliminated (peephole.c).
 * - Short rules with few callers are inlined (inline.c).
 * - Key lookups use inline caches.
 * - Long input paths and data paths that are read repeatedly are memoized.
 * - Rule indexing skips rules that cannot match (rule_index.h).
 * - Rules and short functions run in the caller's dispatch loop. Short
 *   functions are then not memoized.
 * - Constant regular expressions are precompiled.
 * - Fuel is charged per call and per loop iteration.
 *
 * The registers are the IR's locals, followed by loop states. The IR
 * interpreter can therefore run any statement in the same frame (PLAIN), which
 * it does for rare statements, and can rerun a function to report a conflict.
 *
 * Traced policies have no bytecode, because trace events follow the IR.
 * Bytecode is also bypassed while `with` replaces functions, because intrinsics
 * would ignore the mocks. */
#pragma once

#include "rego/plan/ir.h"

struct code_index;

enum code_op {
#define X(name, text) CODE_##name,
#include "rego/bytecode/opcode.def"
#undef X
};

/* The orderings for which a COMPARE holds, as a bit mask. */
enum code_order { CODE_LESS = 1, CODE_SAME = 2, CODE_MORE = 4 };
/* Encodes the range of value tags for which a TYPE holds. */
#define CODE_TYPES(first, last) ((first) << 4 | (last))

enum {
	CODE_NO_SLOT = -1,
	CODE_LOOP_LOCALS = 3, /* Locals for the state of a loop. */
	CODE_CALL_LOCALS = 2, /* Locals for the caller's saved state. */
	CODE_LISTS_LOCALS = 12, /* Locals for the candidate lists of an index. */
	CODE_KEY_CACHE_SIZE = 1024, /* Inline cache entries for key positions. */
	CODE_STATEMENTS = 8, /* Statements per unit of fuel. */
	CODE_FEW = 16, /* Elements that cost no fuel to search. */
	CODE_SHORT_MAX = 32, /* Instructions in a short function. */
	CODE_INLINE_DEPTH = 3, /* Maximum depth of inlined rules. */
	CODE_STEPS_MAX = 255, /* Fuel per call or loop iteration. */
};

struct code_instr {
	uint8_t op; /* enum code_op */
	/* An enum code_order, value_arith or value_rounding. EXTREME: maximum.
	 * AFFIX: suffix. Loops: the key is used. */
	uint8_t mode;
	bool test; /* A false result also fails. */
	/* The fuel of a TURN, or the numerator factors of a product. */
	uint8_t count;
	/* Byte offsets. Locals count from the first local, constants are
	 * negative and count from the end of the constants, and jumps are
	 * relative. */
	int32_t target, a, b;
	int32_t fail;
	/* The inline cache index is `a` for INPUT and CHOOSE, and `n` for
	 * FIELD, DOT and GET. */
	/* A path's memoization slot, a loop's state local, or the relative jump
	 * of a skipping instruction. */
	int32_t n;
	const struct ir_stmt *stmt;
};
_Static_assert(sizeof(struct code_instr) == 32, "two instructions must fit in a cache line");

/* Converts an instruction's byte offset to an IR operand. */
static inline ir_operand
code_operand(int32_t bytes)
{
	return bytes / (int32_t)sizeof(struct value);
}

/* Returns true if the instruction jumps by `n` on success. */
static inline bool
code_skips(const struct code_instr *in)
{
	return in->op == CODE_PLAIN || (in->op >= CODE_EXTREME_OF && in->op <= CODE_NEAR_COMPARE);
}

/* Returns the index that the instruction at `at` jumps to on failure. */
static inline uint32_t
code_fails_to(const struct code_instr *in, uint32_t at)
{
	return at + (uint32_t)(in->fail / (int32_t)sizeof(*in));
}

struct code {
	const struct code_instr *instrs;
	uint32_t n, n_locals, n_constants;
	uint8_t steps; /* Fuel per call. */
	bool is_short; /* Re-evaluating it is cheaper than memoizing it. */
	/* Points past the last constant: operand -1 is constants[-1]. */
	const struct value *constants;
	const struct code_index *index; /* The rule index, or NULL. */
	const struct ir_func *rule; /* Set if the query only evaluates this rule. */
	/* The variant with short rules inlined, or this code. It may run only
	 * if no rules are replaced, repeated evaluation is unobservable, and
	 * CODE_INLINE_DEPTH more calls are allowed. Its extra constants follow
	 * the function's own. */
	const struct code *inlined;
};

/* Returns true if the code is short and has no loops or calls. */
bool code_is_short(const struct code *code);
/* Generates bytecode in `arena` for all functions of a program that are not cold. */
void code_generate(struct ir_program *program, struct arena *arena);
/* Generates bytecode for a query, unless it only evaluates a cold rule. */
void code_generate_query(struct ir_func *query, struct arena *arena);
/* Frees the program's precompiled regular expressions, which are not in the arena. */
void code_free(struct ir_program *program);

/* Appends the disassembly of a function, annotated with source lines. */
void code_print(const struct ir_func *func, struct buf *out);
