/* Runs the unit tests of the policy library with Regent's engine. Every rule
 * whose name starts with test_ must be true. */
#include <stdio.h>
#include <stdlib.h>

#include "decision/pipeline/pipeline.h"

static bool
is_true(struct rego_policy *policy, const struct bundle *bundle, const struct rego_host *host,
    const char *path)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct rego_eval eval = { .data = bundle->data, .host = host };
	struct rego_query *query = NULL;
	struct rego_options options = { 0 };
	struct value v = VALUE_UNDEF;
	struct buf text = { 0 };
	bool ok;

	ok = rego_prepare(policy, str_from_c(path), &options, &query, &errors) == OK &&
	    rego_eval_value(query, &eval, arena, &v, &errors) == OK && v.tag == VALUE_TRUE;
	if (!ok) {
		rego_errors_format(&errors, &text);
		printf("FAIL: %s %s\n", path, buf_cstr(&text));
		buf_fini(&text);
	}
	rego_query_free(query);
	arena_free(arena);
	return ok;
}

static int
run_tests(struct rego_policy *policy, const struct bundle *bundle, const struct rego_host *host)
{
	size_t i, n = 0, failed = 0;
	struct rego_rule_info rule;

	for (i = 0; i < rego_policy_n_rules(policy); i++) {
		rule = rego_policy_rule(policy, i);
		if (strncmp(rule.name, "test_", 5) != 0)
			continue;
		n++;
		failed += !is_true(policy, bundle, host, rule.path);
	}
	printf("%zu tests, %zu failed\n", n, failed);
	return n == 0 || failed > 0;
}

int
main(void)
{
	const char *srcdir = getenv("srcdir");
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct rego_options options = { .host = true };
	struct pipeline_tester *tester = NULL;
	struct rego_policy *policy = NULL;
	struct diag diag = { 0 };
	struct buf text = { 0 };
	struct bundle bundle;
	int status = 1;

	if (bundle_read_path(arena,
		arena_printf(arena, "%s/policies", srcdir == NULL ? "." : srcdir), &bundle,
		&diag) != OK) {
		printf("%s: %s\n", diag.file, diag.text);
	} else if (rego_compile(bundle.sources, bundle.n_sources, &options, &policy, &errors) !=
		OK ||
	    pipeline_tester_new(policy, bundle.scaling, bundle.circuit, &tester, &errors) != OK) {
		rego_errors_format(&errors, &text);
		printf("%s\n", buf_cstr(&text));
	} else {
		status = run_tests(policy, &bundle, pipeline_tester_host(tester));
	}
	pipeline_tester_free(tester);
	rego_policy_unref(policy);
	buf_fini(&text);
	arena_free(arena);
	return status;
}
