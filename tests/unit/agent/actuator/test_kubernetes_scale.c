/* Tests the requests for the Kubernetes scale subresource and the handling of
 * responses, which were recorded from kube-apiserver 1.37. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/actuator/kubernetes_scale.h"

#define SCALE "/apis/apps/v1/namespaces/shop/deployments/checkout/scale"
#define PATCH "PATCH " SCALE "?fieldManager=regent-agent"

static struct workload
begin(enum workload_job job, uint64_t desired)
{
	struct workload workload;
	struct diag diag = { 0 };

	assert_int_equal(workload_init(&workload, job,
	    STR("eu/shop/deployment/checkout"), desired, &diag), OK);
	return workload;
}

/* Asserts that the next request is "METHOD PATH BODY". */
static void
assert_request(const struct workload *workload, const char *expected)
{
	struct buf text = { 0 }, path = { 0 }, patch = { 0 };

	buf_add_c(&text, workload_next_request(workload, &path, &patch));
	buf_printf(&text, " %s", buf_cstr(&path));
	if (patch.len != 0)
		buf_printf(&text, " %s", buf_cstr(&patch));
	assert_string_equal(buf_cstr(&text), expected);
	buf_fini(&text);
	buf_fini(&path);
	buf_fini(&patch);
}

static void
assert_step(struct workload *workload, unsigned status, const char *body,
    enum workload_step next)
{
	struct diag diag = { 0 };

	assert_int_equal(workload_handle_response(workload, status,
			     str_from_c(body), &diag),
	    next);
	assert_int_equal(diag.text[0] != '\0', next == WORKLOAD_FAILED);
}

static void
assert_failure(struct workload *workload, unsigned status, const char *body,
    const char *expected)
{
	struct diag diag = { 0 };

	assert_int_equal(workload_handle_response(workload, status,
			     str_from_c(body), &diag),
	    WORKLOAD_FAILED);
	assert_string_equal(diag.text, expected);
}

static void
patch_tests_the_size_that_was_read(void **state)
{
	struct workload workload = begin(WORKLOAD_SET, 5);

	UNUSED(state);
	assert_request(&workload, "GET " SCALE);
	assert_step(&workload, 200, "{\"kind\":\"Scale\",\"spec\":{\"replicas\":8},"
	    "\"status\":{\"replicas\":7}}", WORKLOAD_CONTINUE);
	assert_request(&workload,
	    PATCH " [{\"op\":\"test\",\"path\":\"/spec/replicas\","
		  "\"value\":8},{\"op\":\"add\",\"path\":\"/spec/replicas\","
		  "\"value\":5}]");
	assert_step(&workload, 200, "{}", WORKLOAD_DONE);
}

static void
omitted_size_is_tested_as_null(void **state)
{
	struct workload workload = begin(WORKLOAD_SET, 5);

	UNUSED(state);
	assert_step(&workload, 200, "{\"spec\":{}}", WORKLOAD_CONTINUE);
	assert_request(&workload,
	    PATCH " [{\"op\":\"test\",\"path\":\"/spec/replicas\","
		  "\"value\":null},{\"op\":\"add\",\"path\":\"/spec/replicas\","
		  "\"value\":5}]");
}

static void
unchanged_size_is_not_patched(void **state)
{
	struct workload workload = begin(WORKLOAD_SET, 8);

	UNUSED(state);
	assert_step(&workload, 200, "{\"spec\":{\"replicas\":8}}", WORKLOAD_DONE);
}

static void
transient_error_restarts_once(void **state)
{
	static const unsigned transient[] = { 409, 422, 500, 503 };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(transient); i++) {
		struct workload workload = begin(WORKLOAD_SET, 5);

		assert_step(&workload, 200, "{\"spec\":{\"replicas\":8}}",
		    WORKLOAD_CONTINUE);
		assert_step(&workload, transient[i], "", WORKLOAD_CONTINUE);
		assert_request(&workload, "GET " SCALE);
		assert_step(&workload, 200, "{\"spec\":{\"replicas\":9}}",
		    WORKLOAD_CONTINUE);
		assert_step(&workload, transient[i], "", WORKLOAD_FAILED);
	}
}

static void
a_missing_rule_is_named(void **state)
{
	struct workload workload = begin(WORKLOAD_DRY_RUN, 0);

	UNUSED(state);
	assert_step(&workload, 200, "{\"spec\":{\"replicas\":8}}",
	    WORKLOAD_CONTINUE);
	assert_request(&workload, PATCH "&dryRun=All [{\"op\":\"test\",\"path\":"
	    "\"/spec/replicas\",\"value\":8},{\"op\":\"add\",\"path\":"
	    "\"/spec/replicas\",\"value\":8}]");
	assert_failure(&workload, 403,
	    "{\"status\":\"Failure\",\"message\":\"no\"}",
	    "the API server returned 403 for patch deployments/scale: in "
	    "namespace shop, grant the agent's service account the RBAC rule "
	    "{apiGroups: [apps], resources: [deployments/scale], verbs: "
	    "[patch]}: no");
	workload = begin(WORKLOAD_OBSERVE, 0);
	assert_failure(&workload, 404, "<html>",
	    "the API server returned 404 for get "
	    "deployments");
}

static void
ready_replicas_are_observed(void **state)
{
	struct workload workload = begin(WORKLOAD_OBSERVE, 0);

	UNUSED(state);
	assert_request(&workload, "GET /apis/apps/v1/namespaces/shop/deployments/"
	    "checkout");
	assert_step(&workload, 200, "{\"spec\":{\"replicas\":8},\"status\":"
	    "{\"replicas\":7,\"readyReplicas\":6}}", WORKLOAD_DONE);
	assert_int_equal(workload.replicas, 7);
	assert_int_equal(workload.ready, 6);
	assert_step(&workload, 200, "{\"spec\":{\"replicas\":8},\"status\":{}}",
	    WORKLOAD_DONE);
	assert_int_equal(workload.replicas, 0);
}

static void
unexpected_response_fails(void **state)
{
	static const char *const invalid[] = { "", "[]", "{}", "{\"spec\":3}",
		"{\"spec\":{\"replicas\":-1}}", "{\"spec\":{\"replicas\":\"8\"}}",
		"{\"spec\":{\"replicas\":8},\"status\":\"Failure\"}" };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(invalid); i++) {
		struct workload workload = begin(WORKLOAD_SET, 5);

		assert_step(&workload, 200, invalid[i], WORKLOAD_FAILED);
	}
}

static void
invalid_workload_key_is_rejected(void **state)
{
	static const char *const invalid[] = { "eu/shop/service/web", "eu/shop",
		"", "eu//deployment/web", "eu/shop/deployment/",
		"eu/shop/deployment/..", "eu/shop/deployment/a/b",
		"eu/shop/deployment/a?b", "eu/Shop/deployment/web" };
	struct workload workload;
	struct diag diag;

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(invalid); i++)
		assert_int_equal(workload_init(&workload, WORKLOAD_SET,
		    str_from_c(invalid[i]), 1, &diag), ERR_INVAL);
	assert_int_equal(workload_init(&workload, WORKLOAD_SET,
	    STR("eu/shop/statefulset/db-1.x"), 1, &diag), OK);
	assert_string_equal(workload.resource, "statefulsets");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(patch_tests_the_size_that_was_read),
		cmocka_unit_test(omitted_size_is_tested_as_null),
		cmocka_unit_test(unchanged_size_is_not_patched),
		cmocka_unit_test(transient_error_restarts_once),
		cmocka_unit_test(a_missing_rule_is_named),
		cmocka_unit_test(ready_replicas_are_observed),
		cmocka_unit_test(unexpected_response_fails),
		cmocka_unit_test(invalid_workload_key_is_rejected),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
