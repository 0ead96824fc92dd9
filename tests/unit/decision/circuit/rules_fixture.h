/* Compiles a bundle of several Rego files for a test. */
#pragma once

#include "decision/policy/policy.h"
#include "unit/harness.h"

/* Returns the policy of `n` files, which are named 0.rego, 1.rego and so on. The caller frees
 * it. */
static inline struct policy *
policy_of_files(struct arena *arena, const char *const *texts, size_t n)
{
	struct rego_source *sources = arena_array(arena, n, sizeof(*sources));
	const struct bundle bundle = { .sources = sources,
		.n_sources = n,
		.n_policies = n,
		.data = value_object_from(NULL, 0),
		.scaling = "data.scaling",
		.circuit = "data.circuit_breaker" };
	struct rego_errors errors = { .arena = arena };
	struct policy *policy = NULL;
	struct buf text = { 0 };

	for (size_t i = 0; i < n; i++)
		sources[i] = (struct rego_source){ .file = arena_printf(arena, "%zu.rego", i),
			.text = str_from_c(texts[i]),
			.version = REGO_V1 };
	if (policy_new(&bundle, &policy, &errors, NULL) != OK) {
		rego_errors_format(&errors, &text);
		fail_msg("%s", buf_cstr(&text));
	}
	return policy;
}
