/* Tests that the local breaker follows the downloaded policy, and falls back to
 * its thresholds when the policy cannot decide. */
#include "unit/agent/fixture.h"

#include "agent/breaker/internal.h"
#include "agent/state/bundle_cache.h"

#define KEY "eu/shop/circuit/payments"
#define RULES "package circuit_breaker\nimport rego.v1\n"

struct test_case {
	struct fixture fixture;
	int64_t now_s; /* Simulated time; the test runs the ticks itself. */
};

static const char *
build_rows(struct fixture *fixture, const char *sha256, const char *mode, const char *spec)
{
	return arena_printf(fixture->arena,
	    "[{\"kind\":\"bundle\","
	    "\"key\":\"eu\",\"value\":{\"sha256\":\"%s\",\"size\":%zu}},"
	    "{\"kind\":\"circuit\",\"key\":\"" KEY "\",\"value\":{"
	    "\"state\":\"closed\",\"mode\":\"%s\",\"generation\":3,"
	    "\"spec\":%s}}]",
	    sha256, fixture->bundle.len, mode, spec);
}

static void
begin_with_volume(struct test_case *test, const char *policy, int min_volume)
{
	struct fixture *fixture = &test->fixture;
	const char *sha256;

	*test = (struct test_case){ .now_s = INT64_C(1900000000) };
	fixture_start(fixture, 1);
	sha256 = fixture_bundle(fixture, policy);
	fixture->revision = 5;
	fixture->rows = build_rows(fixture, sha256, "auto",
	    arena_printf(fixture->arena,
		"{\"scope\":\"agent\","
		"\"service\":\"pay\",\"labels\":{\"tier\":\"1\"},"
		"\"settings\":{\"jitter_percent\":0,\"min_volume\":%d}}",
		min_volume));
	fixture_open(fixture);
	fixture_run_until(fixture, fixture_has_policy);
	net_timer_stop(fixture->poll_timer);
}

static void
begin(struct test_case *test, const char *policy)
{
	begin_with_volume(test, policy, 100);
}

/* Adds one second of calls and runs the following tick. */
static void
run_second(struct test_case *test, int requests, int errors)
{
	struct fixture *fixture = &test->fixture;

	local_breaker_add_buckets(fixture->breakers,
	    fixture_json(fixture,
		arena_printf(fixture->arena,
		    "[{\"key\":\"" KEY "\",\"start\":%lld,\"requests\":%d,"
		    "\"errors\":%d}]",
		    (long long)test->now_s, requests, errors)),
	    (test->now_s + 1) * NS_PER_S);
	test->now_s++;
	local_breaker_tick(fixture->breakers, test->now_s * NS_PER_S);
	net_timer_stop(fixture->breakers->trip_timer); /* It would apply the real time. */
}

static bool
has_verdict(struct fixture *fixture)
{
	static const char *const results[] = { "open", "closed", "undefined", "error",
		"out_of_fuel", "cancelled", "unusable", "no_policy" };
	double n = 0;

	for (size_t i = 0; i < ARRAY_LEN(results); i++)
		n += metric_value(fixture->runtime->metrics, METRIC_LOCAL_VERDICTS, results[i],
		    NULL);
	return n > 0;
}

static const char *
status(struct test_case *test)
{
	struct buf text = { 0 };
	const char *copy;

	value_to_json(local_breaker_status(test->fixture.breakers, test->fixture.arena, STR(KEY)),
	    JSON_COMPACT, &text);
	copy = arena_strdup(test->fixture.arena, buf_cstr(&text));
	buf_fini(&text);
	return copy;
}

/* clang-format off */
#define ENDLESS RULES "open if {\n" \
	"	some i in numbers.range(1, 5000)\n" \
	"	some j in numbers.range(1, 5000)\n" \
	"	i * j < 0\n" \
	"}\n"
/* clang-format on */
#define TRIP(limit) \
	"package rules.a\nimport rego.v1\n" \
	"trip contains \"errors\" if input.metrics.error_rate > " limit
#define RATE(limit) \
	RULES "open if input.metrics.error_rate >= " limit "\n" \
	      "open := false if input.metrics.error_rate < " limit "\n"

static const struct {
	const char *policy;
	int requests, errors;
	const char *state, *by, *reason, *result;
} cases[] = {
	/* The policy overrules the thresholds in both directions. */
	{ RATE("0.05"), 200, 12, "open", "policy", "", "open" },
	{ RATE("0.05"), 200, 9, "closed", "policy", "", "closed" },
	{ RATE("0.9"), 200, 160, "closed", "policy", "", "closed" },
	/* A small sample must also have 50% failures. */
	{ RATE("0.05"), 30, 6, "closed", "policy", "", "open" },
	{ RATE("0.05"), 30, 15, "open", "policy", "", "open" },
	/* Where no rule matches, the thresholds decide as they do without a bundle. */
	{ RULES "open if input.metrics.error_rate > 0.9\n", 200, 160, "open", "thresholds",
	    "no rule", "open" },
	{ RULES "open if input.metrics.error_rate > 0.9\n", 200, 60, "closed", "thresholds",
	    "no rule", "open" },
	{ TRIP("0.9"), 200, 160, "open", "thresholds", "no rule", "open" },
	{ TRIP("0.9"), 200, 60, "closed", "thresholds", "no rule", "open" },
	{ TRIP("0.05"), 200, 12, "open", "policy", "errors (", "open" },
	{ RULES "allow if input.metrics.error_rate < 0.7\n"
		"deny if not allow\n",
	    200, 160, "open", "policy", "", "open" },
	/* The thresholds decide if the policy fails. */
	{ ENDLESS, 200, 160, "open", "thresholds", "steps", "out_of_fuel" },
	{ ENDLESS, 200, 80, "closed", "thresholds", "steps", "out_of_fuel" },
	{ RULES "open := \"wide\"", 200, 160, "open", "thresholds", "wide", "unusable" },
	{ RULES "open := true\nopen := false if input.region", 200, 160, "open", "thresholds", "",
	    "error" },
	{ "package scaling\ndesired_replicas := 3", 200, 160, "open", "thresholds",
	    "no rule for circuits", "no_policy" },
	/* The input has the same shape as on a controller. */
	{ RULES
	    "open if {\n"
	    "	input.circuit == {\"state\": \"closed\", \"since\": \"1970-01-01T00:00:00Z\", "
	    "\"opens\": 0}\n"
	    "	input.metrics.consecutive_failures == 120\n"
	    "	input.window.samples == 120\n"
	    "	input.window.coverage == 1\n"
	    "	input.window.seconds == 30\n"
	    "	[input.region, input.namespace, input.name, input.service] == [\"eu\", \"shop\", "
	    "\"payments\", \"pay\"]\n"
	    "	input.labels.tier == \"1\"\n"
	    "	time.parse_rfc3339_ns(input.time) == time.now_ns()\n"
	    "}\n",
	    120, 120, "open", "policy", "", "open" },
};

TEST(policy_decides_local_breaker)
{
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct test_case test;
		const char *got, *want;

		begin(&test, cases[i].policy);
		run_second(&test, cases[i].requests, cases[i].errors);
		fixture_run_until(&test.fixture, has_verdict);
		got = status(&test);
		want = arena_printf(test.fixture.arena, "\"decided_by\":\"%s\"", cases[i].by);
		if (strstr(got, want) == NULL || strstr(got, cases[i].reason) == NULL ||
		    strstr(got,
			arena_printf(test.fixture.arena, "\"state\":\"%s\"", cases[i].state)) ==
			NULL)
			fail_msg("%zu: %s", i, got);
		if (metric_value(test.fixture.runtime->metrics, METRIC_LOCAL_VERDICTS,
			cases[i].result, NULL) != 1)
			fail_msg("%zu: not %s", i, cases[i].result);
		fixture_stop(&test.fixture);
	}
}

TEST(policy_runs_only_when_closed_with_enough_calls)
{
	struct test_case test;

	begin(&test, RULES "open := true");
	run_second(&test, 19, 19); /* BREAKER_QUORUM_VOLUME is 20. */
	fixture_run_for(&test.fixture, 50);
	assert_false(has_verdict(&test.fixture));
	assert_non_null(strstr(status(&test), "\"decided_by\":\"none\""));
	run_second(&test, 1, 1);
	fixture_run_until(&test.fixture, has_verdict);
	assert_non_null(strstr(status(&test), "\"state\":\"open\""));
	run_second(&test, 100, 100);
	fixture_run_for(&test.fixture, 50);
	assert_true(metric_value(test.fixture.runtime->metrics, METRIC_LOCAL_VERDICTS, "open",
			NULL) == 1);
	fixture_stop(&test.fixture);
}

TEST(old_failures_do_not_reopen_breaker)
{
	struct test_case test;
	struct admission_result result;
	bool stale;
	int i;

	begin(&test, RULES "open if input.metrics.error_rate > 0.1\n");
	run_second(&test, 200, 200);
	fixture_run_until(&test.fixture, has_verdict);
	for (i = 0; i < 6; i++)
		run_second(&test, 0, 0);
	for (i = 0; i < 3; i++) {
		assert_true(admission_check(test.fixture.breakers, STR("payments"), STR(""),
		    test.now_s * NS_PER_S, &result));
		assert_true(result.allow);
		assert_int_equal(admission_settle(test.fixture.breakers, STR(KEY),
				     result.generation, 1, false, test.now_s * NS_PER_S, &stale),
		    0);
	}
	for (i = 0; i < 4; i++) {
		run_second(&test, 200, 0);
		fixture_run_for(&test.fixture, 50);
	}
	assert_non_null(strstr(status(&test), "\"state\":\"closed\""));
	assert_non_null(strstr(status(&test), "\"opens\":1"));
	fixture_stop(&test.fixture);
}

static bool
has_no_query(struct fixture *fixture)
{
	const struct local_breaker *local = map_get(&fixture->breakers->local_breakers, STR(KEY));

	return local->query_id == 0;
}

TEST(disconnected_agent_follows_a_time_window_without_calls)
{
	const int64_t from_s = 1900000005, until_s = 1900000100;
	struct admission_result result;
	struct test_case test;
	struct fixture *fixture = &test.fixture;

	begin(&test,
	    "package rules.a\nimport rego.v1\ntrip contains \"planned\" if {\n"
	    "	time.now_ns() >= 1900000005000000000\n"
	    "	time.now_ns() < 1900000100000000000\n}");
	fixture_disconnect(fixture);
	while (++test.now_s < until_s + 3) {
		local_breaker_tick(fixture->breakers, test.now_s * NS_PER_S);
		net_timer_stop(fixture->breakers->trip_timer);
		fixture_run_until(fixture, has_no_query);
		net_timer_stop(fixture->breakers->trip_timer);
		assert_true(admission_check(fixture->breakers, STR("payments"), STR(""),
		    test.now_s * NS_PER_S, &result));
		assert_int_equal(result.allow, test.now_s < from_s || test.now_s >= until_s);
		assert_true(result.allow || str_eq_c(admission_reason(&result), "planned"));
	}
	fixture_stop(fixture);
}

TEST(spec_does_not_change_the_volume_for_a_rule_of_the_region)
{
	static const struct {
		int min_volume, requests, errors;
		const char *state;
	} volumes[] = { { 1000000, 200, 12, "\"open\"" }, { 1, 10, 1, "\"closed\"" } };

	for (size_t i = 0; i < ARRAY_LEN(volumes); i++) {
		struct test_case test;

		begin_with_volume(&test, TRIP("0.05"), volumes[i].min_volume);
		run_second(&test, volumes[i].requests, volumes[i].errors);
		fixture_run_until(&test.fixture, has_verdict);
		assert_non_null(strstr(status(&test), volumes[i].state));
		fixture_stop(&test.fixture);
	}
}

TEST(verdict_after_override_is_dropped)
{
	struct test_case test;
	struct fixture *fixture = &test.fixture;

	begin(&test, RULES "open := true");
	run_second(&test, 200, 200); /* The verdict is still pending. */
	fixture_set_state(fixture, 6,
	    build_rows(fixture, "00", "forced_closed", "{\"scope\":\"agent\"}"));
	run_second(&test, 200, 200);
	fixture_run_until(fixture, has_verdict);
	assert_true(metric_value(fixture->runtime->metrics, METRIC_LOCAL_OPENS, KEY, NULL) == 0);
	fixture_stop(fixture);
}
