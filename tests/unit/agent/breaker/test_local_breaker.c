/* Tests the local breaker as the fallback while no controller is reachable. */
#include "unit/agent/fixture.h"

#include <unistd.h>

#define KEY "eu/shop/circuit/payments"
#define NOW_S INT64_C(1900000000)

static void
begin(struct fixture *fixture, const char *on_loss, const char *mode)
{
	fixture_start(fixture, 0);
	fixture->config.on_disconnect = on_loss;
	fixture->config.controller_timeout_ms = 1; /* The agent is disconnected almost at once. */
	fixture_open(fixture);
	fixture_set_state(fixture, 4,
	    arena_printf(fixture->arena,
		"[{\"kind\":\"circuit\","
		"\"key\":\"" KEY "\",\"value\":{\"state\":\"closed\",\"mode\":"
		"\"%s\",\"generation\":3,\"spec\":{\"open_ms\":4000,\"permits\":5,"
		"\"settings\":{\"local_failures\":40,\"jitter\":0}}}}]",
		mode));
	fixture_run_for(fixture, 50);
}

/* Adds one second of calls and runs the following tick. */
static void
run_second(struct fixture *fixture, int64_t at_s, int requests, int errors)
{
	local_breaker_add_buckets(fixture->breakers,
	    fixture_json(fixture,
		arena_printf(fixture->arena,
		    "[{\"key\":\"" KEY "\",\"start\":%lld,\"requests\":%d,"
		    "\"errors\":%d}]",
		    (long long)at_s, requests, errors)),
	    (at_s + 1) * NS_PER_S);
	local_breaker_tick(fixture->breakers, (at_s + 1) * NS_PER_S);
}

static struct admission_result
check(struct fixture *fixture, int64_t at_s)
{
	struct admission_result result;

	assert_true(admission_check(fixture->breakers, STR("payments"), STR(""),
	    at_s * NS_PER_S, &result));
	return result;
}

static void
disconnected_agent_opens_on_local_failures(void **state)
{
	struct fixture fixture;
	struct admission_result result;

	UNUSED(state);
	begin(&fixture, "local", "auto");
	run_second(&fixture, NOW_S, 10, 4); /* Too few calls for a verdict. */
	assert_true(check(&fixture, NOW_S + 1).allow);
	run_second(&fixture, NOW_S + 1, 10, 4);
	result = check(&fixture, NOW_S + 2);
	assert_false(result.allow);
	assert_int_equal(result.state, ROW_OPEN);
	assert_int_equal(result.retry_after_ms, 4000);
	assert_true(metric_value(fixture.runtime->metrics, METRIC_LOCAL_OPENS, KEY,
	    NULL) == 1);
	fixture_stop(&fixture);
}

/* Reports the outcome of one call with the generation of its check. */
static void
settle(struct fixture *fixture, uint64_t generation, bool failed, int64_t at_s)
{
	bool stale;

	assert_int_equal(admission_settle(fixture->breakers, STR(KEY),
			     generation, 1, failed, at_s * NS_PER_S, &stale),
	    0); /* No controller permit is settled. */
	assert_false(stale);
}

static void
failed_probes_double_open_time(void **state)
{
	struct fixture fixture;
	struct admission_result result;
	int i, allowed = 0;

	UNUSED(state);
	begin(&fixture, "local", "auto");
	run_second(&fixture, NOW_S, 30, 30);
	assert_false(check(&fixture, NOW_S + 1).allow);
	local_breaker_tick(fixture.breakers, (NOW_S + 6) * NS_PER_S);
	for (i = 0; i < 100; i++) {
		result = check(&fixture, NOW_S + 6);
		allowed += result.allow;
		assert_int_equal(result.state, ROW_HALF_OPEN);
	}
	assert_int_equal(allowed, 3); /* The default of local_permits. */
	settle(&fixture, result.generation, false, NOW_S + 6);
	settle(&fixture, result.generation, true, NOW_S + 6);
	/* One failure in three exceeds probe_failures. */
	local_breaker_tick(fixture.breakers, (NOW_S + 7) * NS_PER_S);
	result = check(&fixture, NOW_S + 7);
	assert_false(result.allow);
	assert_int_equal(result.state, ROW_OPEN);
	assert_int_equal(result.retry_after_ms, 8000);
	fixture_stop(&fixture);
}

static void
successful_probes_close_breaker(void **state)
{
	struct fixture fixture;
	struct admission_result result = { 0 };
	uint64_t first;
	bool stale;
	int i;

	UNUSED(state);
	begin(&fixture, "local", "auto");
	run_second(&fixture, NOW_S, 30, 30);
	local_breaker_tick(fixture.breakers, (NOW_S + 6) * NS_PER_S);
	for (i = 0; i < 3; i++)
		result = check(&fixture, NOW_S + 6);
	first = result.generation;
	/* The three applications were killed, so their permits return. */
	local_breaker_tick(fixture.breakers, (NOW_S + 60) * NS_PER_S);
	for (i = 0; i < 3; i++)
		assert_true(check(&fixture, NOW_S + 60).allow);
	for (i = 0; i < 3; i++)
		settle(&fixture, first, false, NOW_S + 61);
	/* Failures from before the opening do not reopen the breaker. */
	run_second(&fixture, NOW_S + 61, 50, 1);
	result = check(&fixture, NOW_S + 62);
	assert_true(result.allow);
	assert_int_equal(result.state, ROW_CLOSED);
	assert_int_equal(result.generation, 3);
	/* A late probe outcome is stale once the breaker has closed. */
	assert_int_equal(admission_settle(fixture.breakers, STR(KEY), first, 1,
			     true, (NOW_S + 62) * NS_PER_S, &stale),
	    0);
	assert_true(stale);
	fixture_stop(&fixture);
}

static void
failures_below_threshold_keep_breaker_closed(void **state)
{
	struct fixture fixture;
	int i;

	UNUSED(state);
	begin(&fixture, "local", "auto");
	for (i = 0; i < 90; i++)
		run_second(&fixture, NOW_S + i, 100, 39);
	assert_true(check(&fixture, NOW_S + 90).allow);
	fixture_stop(&fixture);
}

static void
breaker_is_inactive_in_other_modes(void **state)
{
	static const char *const modes[] = { "hold", "closed" };
	struct fixture fixture;
	size_t i;

	UNUSED(state);
	for (i = 0; i < ARRAY_LEN(modes); i++) {
		begin(&fixture, modes[i], "auto");
		run_second(&fixture, NOW_S, 100, 100);
		assert_true(check(&fixture, NOW_S + 1).allow);
		fixture_stop(&fixture);
	}
	begin(&fixture, "local", "forced_closed"); /* An override disables the local breaker. */
	run_second(&fixture, NOW_S, 100, 100);
	assert_true(check(&fixture, NOW_S + 1).allow);
	fixture_stop(&fixture);
}

static void
reconnect_resets_breaker(void **state)
{
	struct fixture fixture;

	UNUSED(state);
	begin(&fixture, "local", "auto");
	run_second(&fixture, NOW_S, 100, 100);
	assert_false(check(&fixture, NOW_S + 1).allow);
	fixture.config.controller_timeout_ms =
	    600000; /* The agent no longer counts as disconnected. */
	local_breaker_tick(fixture.breakers, (NOW_S + 2) * NS_PER_S);
	assert_true(check(&fixture, NOW_S + 2).allow);
	fixture_stop(&fixture);
}

static void
unexpired_controller_state_takes_precedence(void **state)
{
	struct fixture fixture;
	struct admission_result result;

	UNUSED(state);
	begin(&fixture, "local", "auto");
	fixture.config.disconnect_grace_ms = 2000;
	fixture_set_state(&fixture, 5, arena_printf(fixture.arena, "[{\"kind\":"
	    "\"circuit\",\"key\":\"" KEY "\",\"value\":{\"state\":"
	    "\"half_open\",\"mode\":\"auto\",\"generation\":4,\"since\":%lld,\"spec\":{}}}]",
	    (long long)(NOW_S * NS_PER_S)));
	run_second(&fixture, NOW_S, 100, 100);
	result = check(&fixture, NOW_S + 1);
	assert_int_equal(result.state, ROW_HALF_OPEN);
	assert_int_equal(result.generation, 4);
	assert_false(result.allow); /* This agent has no permits. */
	/* After that state expires, the local window decides. */
	local_breaker_tick(fixture.breakers, (NOW_S + 3) * NS_PER_S);
	assert_int_equal(check(&fixture, NOW_S + 3).state, ROW_OPEN);
	fixture_stop(&fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
		    disconnected_agent_opens_on_local_failures),
		cmocka_unit_test(
		    failed_probes_double_open_time),
		cmocka_unit_test(successful_probes_close_breaker),
		cmocka_unit_test(unexpired_controller_state_takes_precedence),
		cmocka_unit_test(failures_below_threshold_keep_breaker_closed),
		cmocka_unit_test(breaker_is_inactive_in_other_modes),
		cmocka_unit_test(reconnect_resets_breaker),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
