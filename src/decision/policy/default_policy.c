/* Compiles the built-in scaling policy once per process, and selects it for
 * regions without a scaling policy of their own. */
#include "decision/policy/internal.h"

#include <pthread.h>

static struct pipeline_policy *default_policy;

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

	MUST(pipeline_policy_new(&bundle, &default_policy, &errors, NULL) == OK);
	arena_free(errors.arena);
}

const struct pipeline_policy *
pipeline_default_policy(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	MUST(pthread_once(&once, compile_default_policy) == 0);
	return default_policy;
}

const struct pipeline_policy *
pipeline_scaling_policy(const struct pipeline_active *active)
{
	if (active->policy == NULL ? active->version != 0 : active->policy->has_scaling)
		return active->policy;
	return pipeline_default_policy();
}
