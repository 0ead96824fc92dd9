/* The part of an explanation that describes composable rules. */
#pragma once

#include "decision/pipeline/pipeline.h"

/* Returns {matches, failures, omitted} in `arena`, or undefined if `results` is empty. The winner
 * comes first, and then the overruled rules. Without `has_effects`, the results come from a new
 * evaluation of a stored input, and their effects are left out. It borrows from `results`. */
struct value explain_rule_results(struct arena *arena, const struct rule_results *results,
    bool has_effects);

/* Explains the conditions of the rule at `path`, in `arena`. Returns undefined if it is invalid. */
struct value explain_conditions_at(struct arena *arena, struct rego_policy *rego,
    const struct rego_eval *eval, const char *path);

/* Returns {path: text} in `arena`, with the conditions of the rules of `policy` that `request`
 * selects. If they are too many, it prefers those in `results`. */
struct value explain_rule_conditions(struct arena *arena, const struct policy *policy,
    const struct rule_request *request, const struct rule_results *results);
