/* The static check of a bundle, which `policy check`, every push and the simulator share.
 *
 *   trip contains "many errors" if input.metrics.error_rate > 10
 *
 * This compiles, but can never hold. The check refuses what is provably wrong, and warns of what
 * is only probably wrong. docs/reference/input.md has examples of both. */
#pragma once

#include "opa/bundle/bundle.h"

struct policy_check {
	/* The policies may be meant for another program, so they need no entry point. */
	bool may_be_foreign;
	bool is_for_namespace; /* The bundle may have no entry point, so no hint suggests one. */
	/* An object whose keys are the custom metrics of the region; undefined if unknown. */
	struct value custom_metrics;
	/* These receive the findings, which borrow nothing. `warnings` may be NULL. */
	struct rego_errors *errors, *warnings;
};

/* Checks `rego`, which was compiled from the policies and the tests of `bundle`. Only the entry
 * points and the data of `bundle` are read. Returns ERR_REFUSED if it finds an error. */
[[nodiscard]] enum err policy_check_compiled(const struct rego_policy *rego,
    const struct bundle *bundle, const struct policy_check *check);

/* Compiles `bundle`, and checks its manifest and its rules. Returns ERR_SYNTAX or ERR_REFUSED. */
[[nodiscard]] enum err policy_check_sources(const struct bundle *bundle,
    const struct policy_check *check);
