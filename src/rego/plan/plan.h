/* The planner: lowers compiled modules to IR.
 *
 * A policy is planned once, with one function per rule tree node that has
 * rules. A partial rule gets a second function that evaluates a single key. A
 * query is one more function that calls those. A finished plan is immutable, so
 * threads may plan queries against it concurrently. */
#pragma once

#include "rego/compile/compile.h"
#include "rego/plan/ir.h"

struct plan {
	struct arena *arena;
	const struct compiled *compiled;
	struct ir_program program;
	const struct rule_node **tree; /* The source node of each program node. */
	/* The interned names that follow a variable in head refs. Calls pass
	 * these instances, because memoization compares arguments by identity. */
	struct value names;
};

/* Plans a policy. `ret` borrows `compiled` and allocates in its arena. Returns
 * ERR_SYNTAX and appends to `errors` if a rule exceeds the IR's limits or
 * misuses a compiler-internal name. */
[[nodiscard]] enum err plan_init(struct plan *ret, const struct compiled *compiled,
    struct rego_errors *errors);

/* Plans a query in `arena`. Its result rows hold the expression values followed
 * by the variable values. `plan` must outlive the result. Fails like
 * plan_init(). */
[[nodiscard]] enum err plan_query(const struct plan *plan, struct arena *arena,
    const struct compiled_query *query, struct ir_func **ret, struct rego_errors *errors);

/* Appends a ref up to its first variable, in OPA's format: a.b["c d"][1]. The
 * head is printed as a name. `n_before` is the number of parts already printed. */
void plan_print_path(const struct ast_list *ref, size_t n_before, struct buf *out);
