/* Explains why a rule has its value, in terms of its source conditions instead
 * of a trace.
 *
 * A body is a conjunction in the compiler's order. The first failing condition
 * follows the longest prefix that has a solution, and that solution provides
 * the values to show. Each probe is an ordinary query on the VM, so there is no
 * second evaluator that could disagree. The plan is only read, so explanations
 * may run concurrently. */
#pragma once

#include "rego/plan/plan.h"
#include "rego/vm/eval.h"

enum {
	EXPLAIN_LINES_MAX = 20, /* Lines per explanation. */
	EXPLAIN_DEPTH_MAX = 5, /* Depth of nested rule explanations. */
	EXPLAIN_STEPS_MAX = 4, /* Steps from a variable back to a rule. */
	EXPLAIN_RULES_MAX = 8, /* Rules shown per path. */
	EXPLAIN_CONDITIONS_MAX = 6, /* Conditions shown for a body that holds. */
	EXPLAIN_VALUES_MAX = 3, /* Values shown per term. */
	EXPLAIN_VALUE_BYTES_MAX = 48, /* Bytes shown per value. */
	EXPLAIN_TEXT_MAX = 72, /* Bytes of source shown. */
	EXPLAIN_NEAR_FUEL = 1000000, /* Fuel for the search for a misspelled field. */
};

/* Appends the explanation of a query as newline-terminated lines. If the query
 * is a single ref, it explains that rule or package. All probes share the
 * limits of `eval`, and a final line reports if they were reached. */
void explain_query(const struct plan *plan, const struct compiled_query *query,
    const struct rego_eval *eval, struct buf *out);

/* Implements rego_explain_comparisons(). */
size_t explain_comparisons(const struct plan *plan, const struct compiled_query *query,
    const struct rego_eval *eval, struct rego_comparison *ret, size_t max);

/* Appends a hint and returns true if the query reads a missing input field and
 * the input has a field with a similar name. */
bool explain_near_miss(const struct plan *plan, const struct compiled_query *query,
    const struct rego_eval *eval, struct buf *out);
