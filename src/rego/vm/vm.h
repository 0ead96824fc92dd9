/* The evaluators: of a planned policy the fast one (fast.c) runs the byte code,
 * the plain one (exec.c) all that has none, statement by statement.
 *
 * The plain one is the oracle that the other is tested against, so it prefers
 * the plain way. What both never do: recurse without a limit, loop without
 * spending fuel, allocate without looking at the budget. */
#pragma once

#include "rego/plan/ir.h"
#include "rego/vm/eval.h"

/* A row of results: the operands of the query's IR_RESULT. */
struct vm_row {
	const struct value *values;
	size_t n;
};

struct vm_rows {
	VEC(struct vm_row) list; /* in the arena */
};

/* Evaluations of the program, which outlives it. */
struct rego_batch *batch_new(const struct ir_program *program);
/* The data does, too. */
struct rego_steady *steady_new(const struct ir_program *program,
    struct value data);

/* Runs `query`, which was planned against `program`. Everything is allocated
 * in `arena`, whose budget is set from the limits. ERR_EVAL, ERR_LIMIT or
 * ERR_CANCELLED, with one error added. */
MUST_CHECK enum err vm_run(const struct ir_program *program,
    const struct ir_func *query, const struct rego_eval *eval,
    struct arena *arena, struct vm_rows *ret, struct rego_errors *errors);
/* The same of a query of which only one value is wanted: the first of its first
 * row, undefined where it has none. */
MUST_CHECK enum err vm_run_value(const struct ir_program *program,
    const struct ir_func *query, const struct rego_eval *eval,
    struct arena *arena, struct value *ret, struct rego_errors *errors);
