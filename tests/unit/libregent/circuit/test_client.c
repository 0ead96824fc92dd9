/* Tests of the circuit client: latency buckets, fork safety, errno and response
 * parsing. */
#include "unit/api/shm/fixture.h"

#include <errno.h>
#include <math.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/row/call_settings.h"
#include "api/shm/layout.h"
#include "libregent/circuit/client.h"
#include "libregent/circuit/response_parser.h"

/* Reference implementation of the buckets in metrics/window/hist.h. */
static unsigned
bucket_of(double us)
{
	double at = us > 1 ? ceil(log2(us) * 32) - 1 : 0;

	return at < 0 ? 0 : at >= RING_LATENCIES ? RING_LATENCIES - 1 :
	    (unsigned)at;
}

static void
latencies_have_the_buckets_of_histograms(void **state)
{
	struct rng rng;
	unsigned i, near = 0;

	UNUSED(state);
	rng_seed(&rng, 1);
	for (i = 0; i < 300000; i++) {
		double ns = floor(exp2(rng_double(&rng) * 46));
		unsigned got = latency_bucket((uint64_t)ns);

		if (got == bucket_of(ns / 1000))
			continue;
		/* Allow a mismatch within 2 ppm of a bucket boundary. */
		near++;
		assert_true(got == bucket_of(ns / 1000 * (1 - 2e-6)) ||
		    got == bucket_of(ns / 1000 * (1 + 2e-6)));
	}
	assert_true(near < 100);
	assert_int_equal(latency_bucket(0), 0);
	assert_int_equal(latency_bucket(1000), 0);
	assert_int_equal(latency_bucket(2000), 31); /* Upper bounds are inclusive. */
	assert_int_equal(latency_bucket(2001), 32);
	assert_int_equal(latency_bucket(UINT64_MAX), RING_LATENCIES - 1);
}

static void
handle_works_after_fork(void **state)
{
	struct regent_circuit_decision result;
	struct regent_circuit *circuit;
	struct shm_env env;
	int status;
	pid_t pid;

	UNUSED(state);
	shm_env_init(&env, "");
	circuit = shm_env_open(&env, "payments");
	fflush(stdout);
	pid = fork();
	assert_true(pid >= 0);
	if (pid == 0)
		_exit(!regent_circuit_check(circuit, &result) ||
		    !regent_circuit_report(circuit, &result, 0, 1));
	assert_true(regent_circuit_check(circuit, &result));
	assert_true(regent_circuit_report(circuit, &result, 0, 1));
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
	assert_true(shm_env_drain(&env));
	assert_int_equal(env.calls, 2);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

static void
errno_is_preserved(void **state)
{
	struct regent_circuit_decision result;
	struct regent_circuit *circuit;
	unsigned i;

	UNUSED(state);
	assert_int_equal(regent_circuit_open("/tmp/regent-no-such", "x",
	    &circuit), 0);
	errno = EDOM;
	for (i = 0; i < 1000; i++)
		assert_true(regent_circuit_check(circuit, &result));
	usleep(1100000); /* Wait until a refresh is due. */
	errno = EDOM;
	assert_true(regent_circuit_check(circuit, &result));
	assert_int_equal(errno, EDOM);
	regent_circuit_close(circuit);
}

static void
names_and_directories_have_limits(void **state)
{
	struct regent_circuit *circuit;
	char text[2000];

	UNUSED(state);
	memset(text, 'x', sizeof(text));
	text[REGENT_CIRCUIT_NAME_MAX + 1] = '\0';
	assert_int_equal(regent_circuit_open("/tmp", text, &circuit), EINVAL);
	text[REGENT_CIRCUIT_NAME_MAX] = '\0';
	assert_int_equal(regent_circuit_open("/tmp", text, &circuit), 0);
	regent_circuit_close(circuit);
	memset(text, 'x', sizeof(text) - 1);
	text[sizeof(text) - 1] = '\0';
	assert_int_equal(regent_circuit_open(text, "x", &circuit),
	    ENAMETOOLONG);
}

/* -- Response parsing -- */

static const struct {
	const char *text;
	bool ok, allow;
	const char *reason;
	int64_t retry_after_ms;
} responses[] = {
	{ "{\"allow\":true}", true, true, "", 0 },
	{ " { \"allow\" : false , \"reason\" : \"no\\u00e9\\\"\\n\", "
	  "\"retry_after_ms\" : 1500.75e0 } ",
	    true, false, "no\303\251\"\n", 1500 },
	{ "{\"x\":{\"allow\":true,\"y\":[1,-2.5e3,null]},\"allow\":false}",
	    true, false, "", 0 },
	{ "{\"reason\":null,\"retry_after_ms\":null,\"allow\":true}", true,
	    true, "", 0 },
	{ "{\"allow\":true,\"retry_after_ms\":-5}", true, true, "", 0 },
	{ "{\"allow\":true,\"reason\":\"\\ud83d\\ude00\\ud83d\"}", true, true,
	    "\360\237\230\200\357\277\275", 0 },
	{ "", false, false, "", 0 },
	{ "{}", false, false, "", 0 },
	{ "{\"reason\":\"allow\"}", false, false, "", 0 },
	{ "{\"allow\":1}", false, false, "", 0 },
	{ "{\"allow\":true", false, false, "", 0 },
	{ "{\"allow\":true}x", false, false, "", 0 },
	{ "{\"allow\":true,}", false, false, "", 0 },
	{ "{\"allow\":true,\"reason\":\"\\u12\"}", false, false, "", 0 },
	{ "[[[[[[[[[[[[[[[[[[[[[[[[", false, false, "", 0 },
	{ "{\"x\":[[[[[[[[[[[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]]]]]]]]]]],"
	    "\"allow\":true}", false, false, "", 0 },
};

static void
responses_are_parsed_strictly(void **state)
{
	size_t i;

	UNUSED(state);
	for (i = 0; i < ARRAY_LEN(responses); i++) {
		struct check_response result = { 0 };

		if (check_response_parse(str_from_c(responses[i].text), &result) !=
		    responses[i].ok)
			fail_msg("%s", responses[i].text);
		assert_int_equal(result.allow, responses[i].allow);
		assert_string_equal(result.reason, responses[i].reason);
		assert_int_equal(result.retry_after_ms,
		    responses[i].retry_after_ms);
	}
}

static void
a_long_reason_is_cut_between_characters(void **state)
{
	struct buf text = { 0 };
	struct check_response result;
	unsigned i;

	UNUSED(state);
	buf_add_c(&text, "{\"allow\":false,\"reason\":\"x");
	for (i = 0; i < 100; i++)
		buf_add_c(&text, "\303\251");
	buf_add_c(&text, "y\"}");
	assert_true(check_response_parse(buf_str(&text), &result));
	assert_int_equal(strlen(result.reason), 127);
	assert_true(utf8_valid(str_from_c(result.reason)));
	buf_fini(&text);
}

static void
retry_budget_has_a_minimum_and_expires(void **state)
{
	const struct regent_call_settings s = { .budget_ratio = 0.1, .budget_min_per_second = 0.5 };
	static const struct {
		int at_s, requests, retries;
	} steps[] = { { 100, 1, 5 }, { 105, 199, 15 }, { 110, 0, 0 }, { 116, 0, 5 } };
	struct retry_budget budget = { 0 };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
		int64_t now_ns = steps[i].at_s * NS_PER_S;

		for (int k = 0; k < steps[i].requests; k++)
			retry_budget_deposit(&budget, now_ns);
		for (int k = 0; k < steps[i].retries; k++)
			assert_true(retry_budget_withdraw(&budget, &s, now_ns));
		assert_false(retry_budget_withdraw(&budget, &s, now_ns));
	}
}

static void
largest_settings_fit_into_shared_memory(void **state)
{
	struct arena *arena = arena_new();
	const struct call_settings largest = { 86400000,
		{ true, 10, 3600000, 3600000, 86400000, ~0u, false },
		{ true, 0.123456, 99999.123456 }, 1000000,
		value_nest(arena, STR("a"), value_string_c(arena_printf(arena, "%*s",
		    CALL_CUSTOM_BYTES_MAX - (int)strlen("{\"a\":\"\"}"), ""))) };
	struct regent_call_settings settings;
	struct regent_circuit *circuit;
	struct buf json = { 0 };
	struct shm_env env;

	UNUSED(state);
	value_to_json(call_settings_value(arena, &largest), JSON_COMPACT, &json);
	shm_env_init(&env, "");
	env.entry.settings = buf_str(&json);
	shm_env_publish(&env, CIRCUIT_CLOSED, 1);
	circuit = shm_env_open(&env, "payments");
	regent_circuit_get_settings(circuit, &settings);
	assert_int_equal(settings.max_retries, 10);
	assert_int_equal(settings.timeout_ms, largest.timeout_ms);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
	buf_fini(&json);
	arena_free(arena);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(largest_settings_fit_into_shared_memory),
		cmocka_unit_test(retry_budget_has_a_minimum_and_expires),
		cmocka_unit_test(latencies_have_the_buckets_of_histograms),
		cmocka_unit_test(handle_works_after_fork),
		cmocka_unit_test(errno_is_preserved),
		cmocka_unit_test(names_and_directories_have_limits),
		cmocka_unit_test(responses_are_parsed_strictly),
		cmocka_unit_test(a_long_reason_is_cut_between_characters),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
