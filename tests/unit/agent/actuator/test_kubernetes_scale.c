/* What the API server of Kubernetes is asked, and what is made of its answers. The
 * answers are those of a kube-apiserver 1.37. */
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

/* "METHOD PATH PATCH" of the next request. */
static void
asks(const struct workload *workload, const char *expected)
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
answers(struct workload *workload, unsigned status, const char *body,
    enum workload_step next)
{
	struct diag why = { 0 };

	assert_int_equal(workload_handle_response(workload, status,
			     str_from_c(body), &why),
	    next);
	assert_int_equal(why.text[0] != '\0', next == WORKLOAD_FAILED);
}

static void
fails(struct workload *workload, unsigned status, const char *body,
    const char *expected)
{
	struct diag why = { 0 };

	assert_int_equal(workload_handle_response(workload, status,
			     str_from_c(body), &why),
	    WORKLOAD_FAILED);
	assert_string_equal(why.text, expected);
}

static void
a_size_is_patched_if_it_is_what_was_read(void **state)
{
	struct workload workload = begin(WORKLOAD_SET, 5);

	UNUSED(state);
	asks(&workload, "GET " SCALE);
	answers(&workload, 200, "{\"kind\":\"Scale\",\"spec\":{\"replicas\":8},"
	    "\"status\":{\"replicas\":7}}", WORKLOAD_CONTINUE);
	asks(&workload, PATCH " [{\"op\":\"test\",\"path\":\"/spec/replicas\","
	    "\"value\":8},{\"op\":\"add\",\"path\":\"/spec/replicas\","
	    "\"value\":5}]");
	answers(&workload, 200, "{}", WORKLOAD_DONE);
}

static void
a_size_of_none_is_left_out_by_the_server(void **state)
{
	struct workload workload = begin(WORKLOAD_SET, 5);

	UNUSED(state);
	answers(&workload, 200, "{\"spec\":{}}", WORKLOAD_CONTINUE);
	asks(&workload, PATCH " [{\"op\":\"test\",\"path\":\"/spec/replicas\","
	    "\"value\":null},{\"op\":\"add\",\"path\":\"/spec/replicas\","
	    "\"value\":5}]");
}

static void
what_stands_is_not_written(void **state)
{
	struct workload workload = begin(WORKLOAD_SET, 8);

	UNUSED(state);
	answers(&workload, 200, "{\"spec\":{\"replicas\":8}}", WORKLOAD_DONE);
}

static void
what_may_pass_is_read_again_once(void **state)
{
	static const unsigned passing[] = { 409, 422, 500, 503 };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(passing); i++) {
		struct workload workload = begin(WORKLOAD_SET, 5);

		answers(&workload, 200, "{\"spec\":{\"replicas\":8}}",
		    WORKLOAD_CONTINUE);
		answers(&workload, passing[i], "", WORKLOAD_CONTINUE);
		asks(&workload, "GET " SCALE);
		answers(&workload, 200, "{\"spec\":{\"replicas\":9}}",
		    WORKLOAD_CONTINUE);
		answers(&workload, passing[i], "", WORKLOAD_FAILED);
	}
}

static void
a_missing_rule_is_named(void **state)
{
	struct workload workload = begin(WORKLOAD_DRY_RUN, 0);

	UNUSED(state);
	answers(&workload, 200, "{\"spec\":{\"replicas\":8}}", WORKLOAD_CONTINUE);
	asks(&workload, PATCH "&dryRun=All [{\"op\":\"test\",\"path\":"
	    "\"/spec/replicas\",\"value\":8},{\"op\":\"add\",\"path\":"
	    "\"/spec/replicas\",\"value\":8}]");
	fails(&workload, 403, "{\"status\":\"Failure\",\"message\":\"no\"}",
	    "the API server answers 403 to patch deployments/scale: in the "
	    "namespace shop a role of this agent's service account needs the "
	    "rule {apiGroups: [apps], resources: [deployments/scale], verbs: "
	    "[patch]}: no");
	workload = begin(WORKLOAD_OBSERVE, 0);
	fails(&workload, 404, "<html>", "the API server answers 404 to get "
	    "deployments");
}

static void
ready_replicas_are_observed(void **state)
{
	struct workload workload = begin(WORKLOAD_OBSERVE, 0);

	UNUSED(state);
	asks(&workload, "GET /apis/apps/v1/namespaces/shop/deployments/"
	    "checkout");
	answers(&workload, 200, "{\"spec\":{\"replicas\":8},\"status\":"
	    "{\"replicas\":7,\"readyReplicas\":6}}", WORKLOAD_DONE);
	assert_int_equal(workload.replicas, 7);
	assert_int_equal(workload.ready, 6);
	answers(&workload, 200, "{\"spec\":{\"replicas\":8},\"status\":{}}",
	    WORKLOAD_DONE);
	assert_int_equal(workload.replicas, 0);
}

static void
an_answer_about_something_else_is_none(void **state)
{
	static const char *const others[] = { "", "[]", "{}", "{\"spec\":3}",
		"{\"spec\":{\"replicas\":-1}}", "{\"spec\":{\"replicas\":\"8\"}}",
		"{\"spec\":{\"replicas\":8},\"status\":\"Failure\"}" };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(others); i++) {
		struct workload workload = begin(WORKLOAD_SET, 5);

		answers(&workload, 200, others[i], WORKLOAD_FAILED);
	}
}

static void
only_workloads_have_keys(void **state)
{
	static const char *const others[] = { "eu/shop/service/web", "eu/shop",
		"", "eu//deployment/web", "eu/shop/deployment/",
		"eu/shop/deployment/..", "eu/shop/deployment/a/b",
		"eu/shop/deployment/a?b", "eu/Shop/deployment/web" };
	struct workload workload;
	struct diag diag;

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(others); i++)
		assert_int_equal(workload_init(&workload, WORKLOAD_SET,
		    str_from_c(others[i]), 1, &diag), ERR_INVAL);
	assert_int_equal(workload_init(&workload, WORKLOAD_SET,
	    STR("eu/shop/statefulset/db-1.x"), 1, &diag), OK);
	assert_string_equal(workload.resource, "statefulsets");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_size_is_patched_if_it_is_what_was_read),
		cmocka_unit_test(a_size_of_none_is_left_out_by_the_server),
		cmocka_unit_test(what_stands_is_not_written),
		cmocka_unit_test(what_may_pass_is_read_again_once),
		cmocka_unit_test(a_missing_rule_is_named),
		cmocka_unit_test(ready_replicas_are_observed),
		cmocka_unit_test(an_answer_about_something_else_is_none),
		cmocka_unit_test(only_workloads_have_keys),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
