/* Compiles the built-in scaling policy once per process, and selects it for
 * objects whose bundles have no scaling policy. */
#include "decision/policy/internal.h"

#include <pthread.h>

static struct policy *default_policy;

static void
compile_default_policy(void)
{
	const struct bundle bundle = { .sources = &rego_default_policy,
		.n_sources = 1,
		.n_policies = 1,
		.data = value_object_from(NULL, 0),
		.scaling = "data." REGO_DEFAULT_POLICY_PACKAGE,
		.circuit = "data.circuit_breaker" };
	struct rego_errors errors = { .arena = arena_new() };

	MUST(policy_new(&bundle, &default_policy, &errors, NULL) == OK);
	arena_free(errors.arena);
}

const struct policy *
policy_default(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	MUST(pthread_once(&once, compile_default_policy) == 0);
	return default_policy;
}

const struct policy *
policy_for_scaling(const struct policy_active *active)
{
	if (policy_scaling_layer(active->policy) != NULL)
		return active->policy;
	return policy_default();
}
