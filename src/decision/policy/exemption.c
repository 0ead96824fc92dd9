/* Evaluates the composable rule `exempt` for one request. */
#include "decision/policy/internal.h"

/* Evaluates the package's other rules for circuits, only to add their failure to `results`. */
static bool
other_rules_fail(const struct policy *policy, struct rule_request request,
    const struct rule_origin *package, struct arena *arena, struct rule_results *results)
{
	request.package = package;
	request.kinds = ~RULE_BIT(RULE_EXEMPT);
	rules_evaluate(&policy->rule_set, &request, arena, results);
	return rule_results_has_failed(results, package);
}

enum err
policy_find_exemption(const struct policy *policy, enum scope_level least_level,
    const struct rego_eval *eval, struct arena *arena, const char **ret_reason, struct diag *diag)
{
	struct rule_request request = { .object = RULE_FOR_CIRCUITS,
		.kinds = RULE_BIT(RULE_EXEMPT),
		.least_level = least_level,
		.eval = *eval };
	struct rule_results results = { 0 };
	const struct rule_failure *failure;
	const char *reason = NULL;

	if ((policy_rule_set(policy)->kinds & request.kinds) != 0) {
		request.scratch = arena_new();
		rules_evaluate(&policy->rule_set, &request, arena, &results);
	}
	/* The first reason in alphabetical order does not depend on the names of the files. */
	for (size_t i = 0, n = results.matches.n; i < n; i++) {
		struct rule_match match = results.matches.items[i];

		if ((reason == NULL || strcmp(match.reason, reason) < 0) &&
		    !other_rules_fail(policy, request, &match.origin, arena, &results))
			reason = match.reason;
	}
	arena_free(request.scratch);
	if (reason != NULL || results.failures.n == 0) {
		*ret_reason = reason;
		return OK;
	}
	failure = &results.failures.items[0];
	return err_set(diag, failure->error, ORIGIN_FMT ": %s", ORIGIN_ARG(failure->origin),
	    failure->text);
}
