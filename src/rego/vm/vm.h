/* The Rego virtual machine. The bytecode interpreter runs functions that have
 * bytecode, and the IR interpreter runs all others.
 *
 * The IR interpreter is the test oracle for the bytecode interpreter, so it
 * favors simplicity. Both keep three invariants: recursion is bounded, every
 * loop consumes fuel, and every allocation is checked against the budget.
 * Evaluations may run concurrently on one program, each with its own arena. */
#pragma once

#include "rego/plan/ir.h"
#include "rego/vm/eval.h"

/* A result row: the operands of the query's IR_RESULT. */
struct vm_row {
	const struct value *values;
	size_t n;
};

struct vm_rows {
	VEC(struct vm_row) list; /* In the arena. */
};

/* Creates a batch cache for a program, which must outlive it. */
struct rego_batch *batch_new(const struct ir_program *program);
/* Precomputes the input-independent rules. The program and the data must
 * outlive the result. */
struct rego_precomputed *precomputed_new(const struct ir_program *program, struct value data);

/* Runs `query`, which was planned against `program`. Allocates in `arena` and
 * sets its budget from the limits. Returns ERR_EVAL, ERR_LIMIT or ERR_CANCELLED
 * and appends one error on failure. */
[[nodiscard]] enum err vm_run(const struct ir_program *program, const struct ir_func *query,
    const struct rego_eval *eval, struct arena *arena, struct vm_rows *ret,
    struct rego_errors *errors);
/* Runs a query like vm_run(), but returns only the first value of its first
 * row, or VALUE_UNDEF. */
[[nodiscard]] enum err vm_run_value(const struct ir_program *program, const struct ir_func *query,
    const struct rego_eval *eval, struct arena *arena, struct value *ret,
    struct rego_errors *errors);
