/* Tests the responses to Kubernetes and KEDA, and the parsing of their target
 * references. */
#include "unit/controller/json_helpers.h"

#include "controller/server/external_metrics.h"
#include "controller/server/keda.h"

#define KEY "\"key\":\"eu/shop/deployment/checkout\""
#define DECIDED KEY ",\"tick\":5,\"desired\":12"

static void
expect_response(http_bridge_done_fn *respond, enum err code, const char *input, const char *row,
    unsigned status, const char *text)
{
	struct arena *arena = arena_new();
	struct http_response response;

	http_response_init(&response);
	respond(NULL, code, input, row == NULL ? VALUE_UNDEF : json(arena, "%s", row), &response);
	if (response.status != status || strstr(buf_cstr(&response.body), text) == NULL)
		fail_msg("%u %s, not %u %s", response.status, buf_cstr(&response.body), status,
		    text);
	json(arena, "%s", buf_cstr(&response.body));
	buf_fini(&response.body);
	arena_free(arena);
}

TEST(response_has_exactly_one_item)
{
	expect_response(desired_respond_keda, OK, "", "{" DECIDED "}", 200, "{\"desired\":12}\n");
	expect_response(desired_respond_kubernetes, OK, "", "{" DECIDED "}", 200,
	    "\"metadata\":{},\"items\":[{\"metricName\":"
	    "\"regent_desired_replicas\",\"metricLabels\":{},\"timestamp\":\"");
	expect_response(desired_respond_kubernetes, OK, "", "{" DECIDED "}", 200,
	    "Z\",\"value\":\"12\"}]}\n");
	expect_response(desired_respond_keda, OK, "",
	    "{" DECIDED ",\"status\":{\"failure\":"
	    "\"undefined\"}}",
	    200, "{\"desired\":12}");
}

/* The response must be an error, not 0 or a stale count. */
TEST(missing_decision_is_an_error)
{
	static const char *const rows[] = {
		"{" KEY ",\"desired\":2}",
		"{" DECIDED ",\"status\":{\"failure\":\"no_policy\"}}",
		"{" DECIDED ",\"status\":{\"failure\":\"error\"}}",
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		expect_response(desired_respond_keda, OK, "", rows[i], 503, "{\"error\":\"");
		expect_response(desired_respond_kubernetes, OK, "", rows[i], 503,
		    "\"message\":\"no policy decision for eu/shop/deployment/checkout: ");
	}
	expect_response(desired_respond_kubernetes, OK, "",
	    "{" DECIDED ",\"spec\":{\"mode\":"
	    "\"observe\"}}",
	    409, "is in mode observe");
}

TEST(override_is_returned_without_a_policy)
{
	expect_response(desired_respond_keda, OK, "",
	    "{" KEY ",\"desired\":6,\"override\":{"
	    "\"kind\":\"set\",\"replicas\":6,\"user\":\"ann\"},\"status\":{"
	    "\"failure\":\"no_policy\"}}",
	    200, "{\"desired\":6}");
}

TEST(errors_map_to_http_statuses)
{
	expect_response(desired_respond_kubernetes, ERR_NOTFOUND, "no \"x\"", NULL, 404,
	    "{\"kind\":\"Status\",\"apiVersion\":\"v1\",\"metadata\":{},"
	    "\"status\":\"Failure\",\"message\":\"no \\\"x\\\"\",\"reason\":"
	    "\"NotFound\",\"code\":404}");
	expect_response(desired_respond_kubernetes, ERR_NOLEADER, "x", NULL, 503,
	    "regent cluster status");
	expect_response(desired_respond_keda, ERR_TIMEOUT, "x", NULL, 503, "no quorum");
	expect_response(desired_respond_kubernetes, ERR_DENIED, "x", NULL, 403, "\"Forbidden\"");
	expect_response(desired_respond_keda, ERR_IO, "x", NULL, 503, "x");
}

static void
expect_pattern(struct arena *arena, const char *selector, const char *pattern)
{
	struct state_key got = { .space = STR("shop") };
	struct diag diag = { 0 };

	if (desired_selector(str_from_c(selector), &got, &diag) != OK ||
	    strcmp(desired_pattern(arena, &got), pattern) != 0)
		fail_msg("%s: %s %s", selector, desired_pattern(arena, &got), diag.text);
}

static void
expect_invalid(const char *selector, const char *text)
{
	struct state_key got = { .space = STR("shop") };
	struct diag diag = { 0 };

	assert_int_equal(desired_selector(str_from_c(selector), &got, &diag), ERR_INVAL);
	assert_non_null(strstr(diag.text, text));
}

TEST(selector_becomes_a_pattern)
{
	struct arena *arena = arena_new();

	expect_pattern(arena, "region=eu,target=checkout", "eu/shop/*/checkout");
	expect_pattern(arena, "kind=job,target==a", "*/shop/job/a");
	expect_invalid("", "needs the label target");
	expect_invalid("region=eu", "needs the label target");
	expect_invalid("target in (a,b)", "supports the matchLabels region");
	expect_invalid("target!=a", "supports the matchLabels region");
	expect_invalid("region=a,region=a,region=a,region=a,region=a,region=a,"
		       "region=a,region=a,target=a",
	    "more than 8");
	assert_string_equal(desired_path(arena, "a"), "*/*/*/a");
	assert_string_equal(desired_path(arena, "s/d/a"), "*/s/d/a");
	assert_string_equal(desired_path(arena, "eu/s/d/a"), "eu/s/d/a");
	arena_free(arena);
}

/* Uses a message captured from KEDA, and its prefix without metadata. */
TEST(scaled_object_ref_becomes_a_pattern)
{
	static const char input[] = "\n\bcheckout\x12\x04shop\x1a\r\n\x06target"
				    "\x12\x03web\x1a\f\n\x06region\x12\x02"
				    "eu";
	struct arena *arena = arena_new();
	struct state_key key;
	struct diag diag = { 0 };

	assert_int_equal(keda_parse_ref(str_from(input, sizeof(input) - 1), &key, &diag), OK);
	assert_string_equal(desired_pattern(arena, &key), "eu/shop/*/web");
	assert_int_equal(keda_parse_ref(str_from(input, 16), &key, &diag), OK);
	assert_string_equal(desired_pattern(arena, &key), "*/shop/*/checkout");
	assert_int_equal(keda_parse_ref(str_from(input, 15), &key, &diag), ERR_INVAL);
	assert_int_equal(keda_parse_ref(STR(""), &key, &diag), ERR_INVAL);
	arena_free(arena);
}
