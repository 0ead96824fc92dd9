/* Why a rule has its value: in terms of the conditions that are written, not of
 * statements that ran.
 *
 * A body is a conjunction whose order the compiler has fixed. So the first
 * condition that fails is the one behind the longest part of the body that has
 * a solution, and what is true in that solution are the values to show. Each
 * question is a query of its own, planned and run like any other: there is no
 * second evaluator here that could disagree with the first one. */
#pragma once

#include "rego/plan/plan.h"
#include "rego/vm/eval.h"

enum {
	WHY_LINES_MAX = 20, /* of one explanation */
	WHY_DEPTH_MAX = 5, /* rules that explain each other */
	WHY_STEPS_MAX = 4, /* from a variable back to a rule */
	WHY_RULES_MAX = 8, /* rules of one path that are shown */
	WHY_CONDITIONS_MAX = 6, /* of a body that holds */
	WHY_VALUES_MAX = 3, /* of one term, where there are several */
	WHY_VALUE_BYTES_MAX = 48, /* of one value */
	WHY_TEXT_MAX = 72, /* bytes of source */
	WHY_NEAR_FUEL = 1000000, /* steps that looking for a name may take */
};

/* Appends the explanation of a query, lines with a newline each: of a rule or a
 * package where the query is one ref to it, else of the query itself. Limits of
 * `eval` hold for all of it together; what they end is said in a line. */
void why_query(const struct plan *plan, const struct compiled_query *query,
    const struct rego_eval *eval, struct buf *out);

/* Is a field of the input behind it that is not there while one is that has
 * nearly the same name? Then appends which. */
bool why_near(const struct plan *plan, const struct compiled_query *query,
    const struct rego_eval *eval, struct buf *out);
