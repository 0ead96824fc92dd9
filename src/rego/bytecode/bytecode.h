/* The byte code: what the fast evaluator (vm/fast.c) runs instead of the IR.
 *
 * A function is one array of instructions. There are no blocks in it: each
 * instruction that can fail knows where its block ends, and goes on there.
 *
 *	rule data.t.over
 *	  block
 *	    input ("cpu") -> L1			0 field -> 3
 *	    call_builtin gt (L1, 0.85) -> L2	1 bound -> 3
 *	    not_false L2
 *	    return true				2 return
 *	  return L0				3 end
 *
 * What makes it fast, besides that:
 *
 *	- The commonest builtins are instructions, which do what is small at
 *	  once, and leave all else to the builtin: so errors are its own.
 *	- A result that only has to be true is tested where it is made.
 *	- A product that is only rounded or compared is computed in doubles, and
 *	  exactly only where these leave a doubt: see product.c.
 *	- What can never hold or be reached is left out: see draft.c.
 *	- Short rules that few ask for stand in the code of these: see splice.c.
 *	- Paths of the input have slots, into which its reader has put what they lead to:
 *	  see value/projection.h. Where none has, keys are first looked for where they stood.
 *	- A long path of the input, or one of data, that is read more than once is
 *	  remembered beside the results of rules, and looked up once in an evaluation.
 *	- Of many rules that ask for different values of one document, only those
 *	  begin that may hold: see index.h.
 *	- A rule runs in the same loop as who calls it, and so does a function that
 *	  is brief; what it came to is not remembered then.
 *	- A rule with neither loops nor calls needs no evaluation around it: see straight.h.
 *	- Regular expressions that stand in the policy are compiled with it.
 *	- Steps are counted in calls and turns of loops, for all that these do.
 *
 * Registers are the locals of the IR in the same frame, with the states of loops
 * behind them. So the plain evaluator can run any statement in the midst of a
 * function (PLAIN), which it does with all that are rare, and begin a function
 * again to tell of a conflict.
 *
 * Traced policies have no code, since what is told follows the IR. Nor is it
 * used where `with` replaces functions: an instruction would not notice. */
#pragma once

#include "rego/plan/ir.h"

struct code_index;

enum code_op {
#define X(name, text) CODE_##name,
#include "rego/bytecode/opcode.def"
#undef X
};

/* How a COMPARE holds: bits for less, equal, greater. */
enum code_order { CODE_LESS = 1, CODE_SAME = 2, CODE_MORE = 4 };
/* How a TYPE holds: for tags from one to another. */
#define CODE_TYPES(first, last) ((first) << 4 | (last))

enum {
	CODE_NO_SLOT = -1,
	CODE_LOOP_LOCALS = 3, /* that the state of a loop takes */
	CODE_CALL_LOCALS = 2, /* that a rule's caller takes */
	CODE_LISTS_LOCALS = 12, /* that the choice of rules takes */
	CODE_PLACES = 1024, /* of keys */
	CODE_STATEMENTS = 8, /* that are one step */
	CODE_FEW = 16, /* elements of a collection that costs next to nothing */
	CODE_BRIEF = 32, /* instructions of a function */
	CODE_SPLICE_DEPTH = 3, /* of rules in rules in a function */
	CODE_STEPS_MAX = 255, /* of a call, or a turn of a loop */
};

struct code_instr {
	uint8_t op; /* enum code_op */
	uint8_t how; /* enum code_order, value_arith, value_rounding; of
		      * EXTREME, AFFIX: the last, not the first; of loops: is
		      * the key wanted? */
	bool test; /* false fails, too */
	/* Steps of a TURN; factors of a product that multiply; the slot of a path of the
	 * input. */
	uint8_t count;
	/* In bytes: of locals from the first one; of constants, which are below
	 * zero, from behind the last one; to another instruction from here. */
	int32_t target, a, b;
	int32_t fail;
	/* Where a key was found the last time is known by a number: `a` of INPUT and
	 * CHOOSE, `n` of FIELD, DOT and GET. */
	int32_t n; /* where a path is remembered; the local of a loop's state; of one that
		    * skips: which of the next instructions follows it */
	const struct ir_stmt *stmt;
};
_Static_assert(sizeof(struct code_instr) == 32, "two in a line of the cache");

/* One of an instruction, which counts bytes, as the IR has it. */
static inline ir_operand
code_operand(int32_t bytes)
{
	return bytes / (int32_t)sizeof(struct value);
}

/* Does it go on at `n` where all is well? */
static inline bool
code_skips(const struct code_instr *in)
{
	return in->op == CODE_PLAIN ||
	    (in->op >= CODE_EXTREME_OF && in->op <= CODE_NEAR_COMPARE);
}

/* The number of the instruction where the one at `at` goes on if it fails. */
static inline uint32_t
code_fails_to(const struct code_instr *in, uint32_t at)
{
	return at + (uint32_t)(in->fail / (int32_t)sizeof(*in));
}

struct code {
	const struct code_instr *instrs;
	uint32_t n, n_locals, n_constants;
	uint8_t steps; /* of a call */
	bool brief; /* to evaluate it again is no more than to remember it */
	/* Behind the last one: operand -1 is constants[-1]. */
	const struct value *constants;
	const struct code_index *index; /* of its rules, or NULL */
	const struct ir_func *rule; /* of a query that asks for no more */
	/* The same with short rules in it, or this one. It may run where nothing replaces
	 * rules, nobody sees how often they are evaluated, and CODE_SPLICE_DEPTH more
	 * calls are allowed. The function has its constants behind its own. */
	const struct code *spliced;
};

/* Is it short, with neither loops nor calls? */
bool code_is_brief(const struct code *code);
/* Gives all functions of a program their code, which lives in `arena`. */
void code_make(struct ir_program *program, struct arena *arena);
/* The same for a query against it. What is `seldom`, or asks only for that, gets none. */
void code_make_query(struct ir_func *query, struct arena *arena);
/* Frees what a program has outside of the arena. */
void code_free(struct ir_program *program);

/* Appends the code of a function, with the source beside it. */
void code_print(const struct ir_func *func, struct buf *out);
