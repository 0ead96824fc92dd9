/* What the scalers of others are told of a target. */
#include "unit/controller/common.h"

#include "controller/server/external_metrics.h"
#include "controller/server/keda.h"

#define KEY "\"key\":\"eu/shop/deployment/checkout\""
#define DECIDED KEY ",\"tick\":5,\"desired\":12"

static void
tells(http_bridge_done_fn *tell, enum err code, const char *said,
    const char *row, unsigned status, const char *text)
{
	struct arena *arena = arena_new();
	struct http_answer answer;

	http_answer_init(&answer);
	tell(NULL, code, said, row == NULL ? VALUE_UNDEF : json(arena, "%s",
	    row), &answer);
	if (answer.status != status ||
	    strstr(buf_cstr(&answer.body), text) == NULL)
		fail_msg("%u %s, not %u %s", answer.status,
		    buf_cstr(&answer.body), status, text);
	json(arena, "%s", buf_cstr(&answer.body));
	buf_fini(&answer.body);
	arena_free(arena);
}

static void
there_is_one_item_with_the_number(void **state)
{
	UNUSED(state);
	tells(desired_tell_keda, OK, "", "{" DECIDED "}", 200,
	    "{\"desired\":12}\n");
	tells(desired_tell_kube, OK, "", "{" DECIDED "}", 200,
	    "\"metadata\":{},\"items\":[{\"metricName\":"
	    "\"regent_desired_replicas\",\"metricLabels\":{},\"timestamp\":\"");
	tells(desired_tell_kube, OK, "", "{" DECIDED "}", 200,
	    "Z\",\"value\":\"12\"}]}\n");
	tells(desired_tell_keda, OK, "", "{" DECIDED ",\"status\":{\"failure\":"
	    "\"undefined\"}}", 200, "{\"desired\":12}");
}

/* Neither 0, nor what was right before. */
static void
what_is_not_decided_is_no_number(void **state)
{
	static const char *const rows[] = {
		"{" KEY ",\"desired\":2}",
		"{" DECIDED ",\"status\":{\"failure\":\"no_policy\"}}",
		"{" DECIDED ",\"status\":{\"failure\":\"error\"}}",
	};

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		tells(desired_tell_keda, OK, "", rows[i], 503, "{\"error\":\"");
		tells(desired_tell_kube, OK, "", rows[i], 503, "\"message\":"
		    "\"no policy decides on eu/shop/deployment/checkout now: ");
	}
	tells(desired_tell_kube, OK, "", "{" DECIDED ",\"spec\":{\"mode\":"
	    "\"observe\"}}", 409, "is in mode observe");
}

static void
what_an_operator_holds_is_the_number(void **state)
{
	UNUSED(state);
	tells(desired_tell_keda, OK, "", "{" KEY ",\"desired\":6,\"pin\":{"
	    "\"kind\":\"set\",\"replicas\":6,\"by\":\"ann\"},\"status\":{"
	    "\"failure\":\"no_policy\"}}", 200, "{\"desired\":6}");
}

static void
errors_say_what_to_mend(void **state)
{
	UNUSED(state);
	tells(desired_tell_kube, ERR_NOTFOUND, "no \"x\"", NULL, 404,
	    "{\"kind\":\"Status\",\"apiVersion\":\"v1\",\"metadata\":{},"
	    "\"status\":\"Failure\",\"message\":\"no \\\"x\\\"\",\"reason\":"
	    "\"NotFound\",\"code\":404}");
	tells(desired_tell_kube, ERR_NOLEADER, "x", NULL, 503,
	    "regent cluster status says which are away");
	tells(desired_tell_keda, ERR_TIMEOUT, "x", NULL, 503, "no majority");
	tells(desired_tell_kube, ERR_DENIED, "x", NULL, 403, "\"Forbidden\"");
	tells(desired_tell_keda, ERR_IO, "x", NULL, 503, "x");
}

static void
selects(struct arena *arena, const char *selector, const char *pattern)
{
	struct state_key got = { .space = STR("shop") };
	struct diag diag = { 0 };

	if (desired_selector(str_from_c(selector), &got, &diag) != OK ||
	    strcmp(desired_pattern(arena, &got), pattern) != 0)
		fail_msg("%s: %s %s", selector, desired_pattern(arena, &got),
		    diag.text);
}

static void
refuses(const char *selector, const char *text)
{
	struct state_key got = { .space = STR("shop") };
	struct diag diag = { 0 };

	assert_int_equal(desired_selector(str_from_c(selector), &got,
	    &diag), ERR_INVAL);
	assert_non_null(strstr(diag.text, text));
}

static void
labels_mean_a_target(void **state)
{
	struct arena *arena = arena_new();

	UNUSED(state);
	selects(arena, "region=eu,target=checkout", "eu/shop/*/checkout");
	selects(arena, "kind=job,target==a", "*/shop/job/a");
	refuses("", "lacks the label target");
	refuses("region=eu", "lacks the label target");
	refuses("target in (a,b)", "takes matchLabels region");
	refuses("target!=a", "takes matchLabels region");
	refuses("region=a,region=a,region=a,region=a,region=a,region=a,"
	    "region=a,region=a,target=a", "more than 8");
	assert_string_equal(desired_path(arena, "a"), "*/*/*/a");
	assert_string_equal(desired_path(arena, "s/d/a"), "*/s/d/a");
	assert_string_equal(desired_path(arena, "eu/s/d/a"), "eu/s/d/a");
	arena_free(arena);
}

/* What KEDA sent, and a ScaledObject that says nothing more. */
static void
keda_means_a_target(void **state)
{
	static const char said[] = "\n\bcheckout\x12\x04shop\x1a\r\n\x06target"
	    "\x12\x03web\x1a\f\n\x06region\x12\x02" "eu";
	struct arena *arena = arena_new();
	struct state_key key;
	struct diag diag = { 0 };

	UNUSED(state);
	assert_int_equal(keda_read(str_from(said, sizeof(said) - 1),
	    &key, &diag), OK);
	assert_string_equal(desired_pattern(arena, &key), "eu/shop/*/web");
	assert_int_equal(keda_read(str_from(said, 16), &key, &diag), OK);
	assert_string_equal(desired_pattern(arena, &key), "*/shop/*/checkout");
	assert_int_equal(keda_read(str_from(said, 15), &key, &diag), ERR_INVAL);
	assert_int_equal(keda_read(STR(""), &key, &diag), ERR_INVAL);
	arena_free(arena);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(there_is_one_item_with_the_number),
		cmocka_unit_test(what_is_not_decided_is_no_number),
		cmocka_unit_test(what_an_operator_holds_is_the_number),
		cmocka_unit_test(errors_say_what_to_mend),
		cmocka_unit_test(labels_mean_a_target),
		cmocka_unit_test(keda_means_a_target),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
