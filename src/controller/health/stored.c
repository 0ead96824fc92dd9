/* Health checks of the stored bundles and specs, from the results of the test monitor. */
#include "controller/admission/stored_tests.h"
#include "controller/health/internal.h"

static void
add_for_bundle(struct health_scan *scan, struct scope scope, const char *what,
    struct problem problem)
{
	const char *name = scope_text(scan->arena, scope);

	problem.region = scope.region;
	problem.scope = scope.namespace.len == 0 ? STR("") : str_from_c(name);
	problem.instance = str_from_c(arena_printf(scan->arena, "%s of %s", what, name));
	problem_add(scan, &problem);
}

static void
check_bundle(struct health_scan *scan, const struct test_failure *failure)
{
	const char *bundle = arena_printf(scan->arena, "Bundle version %llu of %s",
	    (unsigned long long)failure->version, scope_describe(scan->arena, failure->scope));

	if (failure->text != NULL)
		add_for_bundle(scan, failure->scope, "tests",
		    (struct problem){ .type = PROBLEM_POLICY_FAILING,
			.label = "tests",
			.summary = arena_printf(scan->arena,
			    "%s fails its tests with the current documents", bundle),
			.cause = failure->text,
			.remedy =
			    "Its rules still apply. Push a bundle that fits the documents, or ask "
			    "the author of the changed document to roll it back.",
			.command = "regent help policies" });
	if (failure->refusal != NULL)
		add_for_bundle(scan, failure->scope, "bundle",
		    (struct problem){ .type = PROBLEM_DEFINITION_OUTDATED,
			.summary = arena_printf(scan->arena, "%s would be refused today", bundle),
			.cause = failure->refusal,
			.remedy = "It stays active. Correct it, and push it again.",
			.command = "regent help upgrades" });
	if (failure->clashes != NULL)
		add_for_bundle(scan, failure->scope, "packages",
		    (struct problem){ .type = PROBLEM_POLICY_FAILING,
			.label = "packages",
			.summary = arena_printf(scan->arena, "%s defines packages that * has too",
			    bundle),
			.cause = arena_printf(scan->arena,
			    "Both define %s. A request must pass both, and both masks apply. Where "
			    "other results differ, that of * counts.",
			    failure->clashes),
			.remedy = "Move the region's rules to the bundle of *, or rename a package "
				  "if nothing depends on its name. Until then, a push of the "
				  "region's bundle is refused.",
			.command = "regent help layers" });
}

static void
check_spec(struct health_scan *scan, const struct refused_spec *spec)
{
	const char *name = strrchr(arena_strndup(scan->arena, spec->key.p, spec->key.len), '/') + 1;

	problem_add(scan,
	    &(struct problem){ .type = PROBLEM_DEFINITION_OUTDATED,
		.key = spec->key,
		.summary = arena_printf(scan->arena,
		    spec->keeps_size ? "%s keeps its size, because its spec has a retired limit" :
				       "The spec of %s would be refused today",
		    name),
		.cause = spec->error,
		.remedy = spec->keeps_size ?
		    "Replace the limit, and then apply the spec without it. Until then, only an "
		    "override adds replicas." :
		    "It keeps working. Correct it, and apply it again.",
		.command = "regent help upgrades" });
}

void
health_check_stored(struct health_scan *scan)
{
	const struct test_monitor *monitor = scan->sources->test_monitor;
	const struct refused_specs *specs = test_monitor_refused_specs(monitor);
	struct test_failure failure;

	for (size_t at = 0; test_monitor_next_failure(monitor, &at, &failure);)
		check_bundle(scan, &failure);
	for (size_t i = 0; i < specs->list.n; i++)
		check_spec(scan, &specs->list.items[i]);
}
