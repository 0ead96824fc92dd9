/* Tests the local breaker as the fallback without controllers, and the fast trip. */
#include "unit/agent/fixture.h"

#include <unistd.h>

#include "agent/breaker/internal.h"
#include "decision/breaker/trip.h"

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
		"\"%s\",\"generation\":3,\"spec\":{\"settings\":{\"open_duration\":\"4s\","
		"\"probes\":5,\"jitter_percent\":0}}}}]",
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

	assert_true(admission_check(fixture->breakers, STR("payments"), STR(""), at_s * NS_PER_S,
	    &result));
	return result;
}

TEST(disconnected_agent_opens_on_error_rate)
{
	struct fixture fixture;
	struct admission_result result;

	begin(&fixture, "local", "auto");
	run_second(&fixture, NOW_S, 10, 5); /* Too few calls for a verdict. */
	assert_true(check(&fixture, NOW_S + 1).allow);
	run_second(&fixture, NOW_S + 1, 10, 5);
	result = check(&fixture, NOW_S + 2);
	assert_false(result.allow);
	assert_int_equal(result.state, ROW_OPEN);
	assert_int_equal(result.retry_after_ms, 4000);
	assert_true(metric_value(fixture.runtime->metrics, METRIC_LOCAL_OPENS, KEY, NULL) == 1);
	fixture_stop(&fixture);
}

/* Reports the outcome of one call with the generation of its check. */
static void
settle(struct fixture *fixture, uint64_t generation, bool failed, int64_t at_s)
{
	bool stale;

	assert_int_equal(admission_settle(fixture->breakers, STR(KEY), generation, 1, failed,
			     at_s * NS_PER_S, &stale),
	    0); /* No controller permit is settled. */
	assert_false(stale);
}

TEST(failed_probes_double_open_time)
{
	struct fixture fixture;
	struct admission_result result;
	int i, allowed = 0;

	begin(&fixture, "local", "auto");
	run_second(&fixture, NOW_S, 30, 30);
	assert_false(check(&fixture, NOW_S + 1).allow);
	local_breaker_tick(fixture.breakers, (NOW_S + 6) * NS_PER_S);
	for (i = 0; i < 100; i++) {
		result = check(&fixture, NOW_S + 6);
		allowed += result.allow;
		assert_int_equal(result.state, ROW_HALF_OPEN);
	}
	assert_int_equal(allowed, 3);
	settle(&fixture, result.generation, false, NOW_S + 6);
	settle(&fixture, result.generation, true, NOW_S + 6);
	/* One failure in three exceeds probe_error_percent. */
	local_breaker_tick(fixture.breakers, (NOW_S + 7) * NS_PER_S);
	result = check(&fixture, NOW_S + 7);
	assert_false(result.allow);
	assert_int_equal(result.state, ROW_OPEN);
	assert_int_equal(result.retry_after_ms, 8000);
	fixture_stop(&fixture);
}

TEST(successful_probes_close_breaker)
{
	struct fixture fixture;
	struct admission_result result = { 0 };
	uint64_t first;
	bool stale;
	int i;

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
	assert_int_equal(admission_settle(fixture.breakers, STR(KEY), first, 1, true,
			     (NOW_S + 62) * NS_PER_S, &stale),
	    0);
	assert_true(stale);
	fixture_stop(&fixture);
}

/* The fast trip would close at the first success, and the error rate would reopen it. */
TEST(one_success_does_not_end_a_partial_failure)
{
	struct fixture fixture;
	struct outcome outcome = { .count = 1 };

	begin(&fixture, "local", "auto");
	run_second(&fixture, NOW_S, 30, 20);
	local_breaker_tick(fixture.breakers, (NOW_S + 6) * NS_PER_S);
	/* At one call a minute, the successes of several generations add up. */
	for (int64_t at_s = NOW_S + 6; at_s < NOW_S + 180; at_s += 60) {
		struct admission_result result = check(&fixture, at_s);

		assert_true(result.allow);
		assert_int_equal(result.state, ROW_HALF_OPEN);
		settle(&fixture, result.generation, false, at_s);
		local_trip_add_outcome(fixture.breakers, STR(KEY), &outcome, at_s * NS_PER_S);
		local_trip_commit(fixture.breakers, TRIP_NO_PROCESS, at_s * NS_PER_S);
		local_breaker_tick(fixture.breakers, (at_s + 1) * NS_PER_S);
		local_breaker_tick(fixture.breakers, (at_s + 30) * NS_PER_S);
	}
	assert_int_equal(check(&fixture, NOW_S + 180).state, ROW_CLOSED);
	fixture_stop(&fixture);
}

TEST(unexpired_controller_state_takes_precedence)
{
	struct fixture fixture;
	struct admission_result result;

	begin(&fixture, "local", "auto");
	fixture.config.disconnect_grace_ms = 2000;
	fixture_set_state(&fixture, 5,
	    arena_printf(fixture.arena,
		"[{\"kind\":"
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

TEST(failures_below_threshold_keep_breaker_closed)
{
	struct fixture fixture;
	int i;

	begin(&fixture, "local", "auto");
	for (i = 0; i < 90; i++)
		run_second(&fixture, NOW_S + i, 100, 49);
	assert_true(check(&fixture, NOW_S + 90).allow);
	fixture_stop(&fixture);
}

TEST(breaker_is_inactive_in_other_modes)
{
	static const char *const modes[] = { "hold", "closed" };
	struct fixture fixture;
	size_t i;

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

TEST(reconnect_resets_breaker)
{
	struct fixture fixture;

	begin(&fixture, "local", "auto");
	run_second(&fixture, NOW_S, 100, 100);
	assert_false(check(&fixture, NOW_S + 1).allow);
	fixture.config.controller_timeout_ms =
	    600000; /* The agent no longer counts as disconnected. */
	local_breaker_tick(fixture.breakers, (NOW_S + 2) * NS_PER_S);
	assert_true(check(&fixture, NOW_S + 2).allow);
	fixture_stop(&fixture);
}

/* -- Fast trip -------------------------------------------------------------- */

/* Reports one batch of outcomes, with the failures first. */
static void
report(struct fixture *fixture, uint32_t ok, uint32_t failed, int64_t at_s)
{
	local_trip_add_outcome(fixture->breakers, STR(KEY),
	    &(struct outcome){ .error = true, .count = failed }, at_s * NS_PER_S);
	local_trip_add_outcome(fixture->breakers, STR(KEY), &(struct outcome){ .count = ok },
	    at_s * NS_PER_S);
	local_trip_commit(fixture->breakers, TRIP_NO_PROCESS, at_s * NS_PER_S);
}

static void
set_row(struct fixture *fixture, uint64_t revision, const char *fields)
{
	/* Of two equal keys, the later one applies. */
	fixture_set_state(fixture, revision,
	    arena_printf(fixture->arena,
		"[{\"kind\":\"circuit\",\"key\":\"" KEY "\",\"value\":{\"state\":\"closed\","
		"\"mode\":\"auto\",\"generation\":3,\"spec\":{},%s}}]",
		fields));
}

TEST(run_of_failures_trips_without_controllers)
{
	struct fixture fixture;

	begin(&fixture, "hold", "auto");
	report(&fixture, 0, 4, NOW_S);
	assert_true(check(&fixture, NOW_S).allow);
	report(&fixture, 0, 1, NOW_S);
	for (int64_t at_s = NOW_S + 4; at_s <= NOW_S + 40; at_s += 4) {
		local_trip_refresh(fixture.breakers, (at_s - 1) * NS_PER_S);
		assert_int_equal(check(&fixture, at_s - 1).retry_after_ms, 1000);
		local_trip_refresh(fixture.breakers, at_s * NS_PER_S);
		assert_true(check(&fixture, at_s).allow);
		assert_false(check(&fixture, at_s).allow);
		report(&fixture, at_s == NOW_S + 40, at_s != NOW_S + 40, at_s);
	}
	assert_int_equal(check(&fixture, NOW_S + 40).state, ROW_CLOSED);
	report(&fixture, 1, 500, NOW_S + 41); /* A batch with a success is no run. */
	assert_true(check(&fixture, NOW_S + 41).allow);
	fixture_stop(&fixture);
}

TEST(collector_counts_trip_after_a_second)
{
	struct fixture fixture;

	begin(&fixture, "hold", "auto");
	local_trip_add_counts(fixture.breakers, STR(KEY), &(struct metric_sums){ .requests = 9 },
	    clock_wall_ns());
	local_trip_add_counts(fixture.breakers, STR(KEY), &(struct metric_sums){ .errors = 9 },
	    clock_wall_ns());
	breakers_flush(fixture.breakers);
	assert_int_equal(check(&fixture, NOW_S).state, ROW_OPEN);
	fixture_stop(&fixture);
}

TEST(trip_yields_to_the_operator_and_the_controllers)
{
	static const char *const rows[] = {
		"\"mode\":\"forced_closed\"",
		"\"spec\":{\"mode\":\"observe\"}",
		"\"spec\":{\"each\":\"instance\"}",
		"\"spec\":{\"settings\":{\"trip_failures\":0}}",
		"\"spec\":{\"settings\":{\"ramp_step_duration\":\"5s\"}}",
		("\"state\":\"half_open\",\"since\":1900000000000000000,"
		 "\"permits\":{\"share\":100}"),
	};
	struct fixture fixture;

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		begin(&fixture, "hold", "auto");
		set_row(&fixture, 5, rows[i]);
		report(&fixture, 0, 1000, NOW_S);
		assert_int_equal(local_breaker_get(fixture.breakers, STR(KEY)).state, ROW_CLOSED);
		fixture_stop(&fixture);
	}
}

TEST(agent_probes_in_its_turn_and_recovers_before_the_fleet)
{
	struct fixture fixture;

	begin(&fixture, "hold", "auto");
	fixture.config.disconnect_grace_ms = 60000;
	set_row(&fixture, 5,
	    arena_printf(fixture.arena,
		"\"state\":\"open\","
		"\"since\":1900000000000000000,\"open_until\":1900000005000000000,"
		"\"permits\":{\"over_ms\":10000,\"agents\":{\"0\":1,\"%s\":1}}",
		fixture.config.id));
	local_trip_refresh(fixture.breakers, NOW_S * NS_PER_S);
	report(&fixture, 0, 1, NOW_S);
	for (int64_t s = 1; s <= 30; s++) {
		/* Three probes of its own precede the turns. */
		bool probes = s <= 3 || s % 10 == 0;

		local_trip_refresh(fixture.breakers, (NOW_S + s) * NS_PER_S);
		assert_int_equal(check(&fixture, NOW_S + s).allow, probes);
		report(&fixture, s == 30, probes && s != 30, NOW_S + s);
	}
	local_trip_refresh(fixture.breakers, (NOW_S + 31) * NS_PER_S);
	assert_int_equal(check(&fixture, NOW_S + 31).state, ROW_CLOSED);
	fixture_stop(&fixture);
}

TEST(trip_is_reported_after_the_circuit_has_opened)
{
	struct fixture fixture;
	struct value buckets;

	begin(&fixture, "hold", "auto");
	report(&fixture, 0, 7, NOW_S);
	local_trip_record(fixture.breakers, STR(KEY), TRIP_NO_PROCESS,
	    &(struct trip_calls){ .rejected = 1 }, NOW_S * NS_PER_S);
	set_row(&fixture, 5, "\"state\":\"open\",\"since\":1900000000000000000");
	local_trip_refresh(fixture.breakers, NOW_S * NS_PER_S);
	assert_int_equal(local_breaker_get(fixture.breakers, STR(KEY)).state, ROW_CLOSED);
	local_trip_flush(fixture.breakers, NOW_S * NS_PER_S, NOW_S);
	buckets = buckets_flush(fixture.breakers->buckets, fixture.arena, NOW_S + 1);
	assert_int_equal(buckets.len, 1);
	assert_int_equal(wire_u64_or(buckets.items[0], "tripped", 0), 1);
	fixture_stop(&fixture);
}

TEST(trip_needs_a_policy_that_rejects_all_calls)
{
	static const struct {
		const char *rule;
		bool trips;
		uint32_t failures; /* For the breaker of a process. */
	} cases[] = {
		{ "open := input.metrics.error_rate > 0.9", true, 5 },
		{ "open := input.metrics.consecutive_failures >= 2", true, 5 },
		{ "open := input.metrics.consecutive_failures >= 23", false, 23 },
		{ "open := false", false, 5 },
		{ "open if input.metrics.request_rate >= 10", true, 5 }, /* It is undefined. */
		{ "open := input.metrics.request_rate >= 10", false, 5 },
		{ "open := \"yes\"", false, 5 },
		{ "admit := 0.6", false, 5 },
		{ "default open := false\nopen if input.metrics.p99_latency_ms > 500", false, 5 },
		{ "unrelated := 1", true, 5 }, /* The built-in policy applies. */
	};
	struct arena *arena = arena_new();

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		const struct rego_source source = { .file = "p.rego",
			.version = REGO_V1,
			.text = str_from_c(arena_printf(arena, "package p\n%s", cases[i].rule)) };
		const struct bundle bundle = { .sources = &source,
			.n_sources = 1,
			.n_policies = 1,
			.data = value_object_from(NULL, 0),
			.scaling = "data.s",
			.circuit = "data.p" };
		struct pipeline_local query = { .key = STR(KEY), .spec = bundle.data, .errors = 5 };
		struct client_breaker_settings own;
		struct rego_errors errors = { .arena = arena };
		struct policy *policy;
		struct breaker_settings settings;

		assert_int_equal(policy_new(&bundle, &policy, &errors, NULL), OK);
		policy_breaker_settings(policy, query.key, query.spec, &settings);
		own = pipeline_local_trip_settings(policy, query, &settings, NOW_S * NS_PER_S);
		assert_int_equal(pipeline_local_allows_trip(policy, &query, &settings,
				     NOW_S * NS_PER_S, arena),
		    cases[i].trips);
		assert_int_equal(own.failures, cases[i].failures);
		policy_free(policy);
	}
	arena_free(arena);
}

TEST(trip_for_proxies_does_not_concern_a_process_with_a_breaker)
{
	struct fixture fixture;
	const struct row_circuit *row;

	begin(&fixture, "hold", "auto");
	report(&fixture, 0, 5, NOW_S);
	row = state_cache_circuit(fixture.breakers->cache, STR(KEY));
	assert_false(check(&fixture, NOW_S).allow);
	assert_true(admission_peek_process(fixture.breakers, STR(KEY), row, NOW_S * NS_PER_S)
		.allow);
	fixture_stop(&fixture);
}

TEST(failed_answer_passes_the_probe_of_a_trip)
{
	struct outcome outcome = { .error = true, .answered = true, .count = 1 };
	int64_t probe_ns = (NOW_S + 4) * NS_PER_S;
	struct fixture fixture;

	begin(&fixture, "hold", "auto");
	report(&fixture, 0, 5, NOW_S);
	local_trip_refresh(fixture.breakers, probe_ns);
	assert_int_equal(check(&fixture, NOW_S + 4).state, ROW_HALF_OPEN);
	local_trip_add_outcome(fixture.breakers, STR(KEY), &outcome, probe_ns);
	local_trip_commit(fixture.breakers, TRIP_NO_PROCESS, probe_ns);
	assert_int_equal(check(&fixture, NOW_S + 4).state, ROW_CLOSED);
	fixture_stop(&fixture);
}

TEST(failed_answer_passes_the_probe_of_the_default_error_rate)
{
	const struct outcome answer = { .error = true, .answered = true },
			     other = { .error = true };
	struct fixture fixture;

	begin(&fixture, "local", "auto");
	run_second(&fixture, NOW_S, 30, 30);
	assert_false(local_breaker_fails_probe(fixture.breakers, STR(KEY), &answer));
	assert_true(local_breaker_fails_probe(fixture.breakers, STR(KEY), &other));
	fixture_stop(&fixture);
}

TEST(probing_continues_after_an_overloaded_or_lost_probe)
{
	struct outcome outcome = { .error = true, .overload = true, .count = 1 };
	int64_t probe_ns = (NOW_S + 4) * NS_PER_S;
	struct fixture fixture;

	begin(&fixture, "hold", "auto");
	report(&fixture, 0, 5, NOW_S);
	local_trip_refresh(fixture.breakers, probe_ns);
	outcome.generation = check(&fixture, NOW_S + 4).generation;
	(void)admission_settle(fixture.breakers, STR(KEY), outcome.generation, 1, true, probe_ns,
	    &outcome.stale);
	local_trip_add_outcome(fixture.breakers, STR(KEY), &outcome, probe_ns);
	local_trip_commit(fixture.breakers, TRIP_NO_PROCESS, probe_ns);
	assert_false(check(&fixture, NOW_S + 5).allow);
	for (int64_t at_s = NOW_S + 8; at_s < NOW_S + 60; at_s += 20) {
		local_trip_refresh(fixture.breakers, at_s * NS_PER_S);
		assert_true(check(&fixture, at_s).allow);
	}
	fixture_stop(&fixture);
}

/* Its demand makes the controllers reassign the turns. Without them, it probes by itself. */
TEST(new_agent_without_a_turn_is_not_stuck)
{
	struct fixture fixture;
	struct admission_result result;
	struct value buckets;
	uint64_t rejected = 0;

	begin(&fixture, "hold", "auto");
	fixture.config.disconnect_grace_ms = 60000;
	set_row(&fixture, 5,
	    "\"state\":\"open\",\"since\":1900000000000000000,"
	    "\"permits\":{\"over_ms\":5000,\"agents\":{\"gone\":1}}");
	local_trip_refresh(fixture.breakers, NOW_S * NS_PER_S);
	result = check(&fixture, NOW_S);
	assert_false(result.allow);
	admission_record(fixture.breakers, fixture.arena, &result);
	buckets = buckets_flush(fixture.buckets, fixture.arena, clock_wall_ns() / NS_PER_S + 1);
	for (size_t i = 0; i < buckets.len; i++)
		rejected += wire_u64_or(buckets.items[i], "rejected", 0);
	assert_int_equal(rejected, 1);
	local_trip_refresh(fixture.breakers, (NOW_S + 61) * NS_PER_S);
	assert_true(check(&fixture, NOW_S + 61).allow);
	fixture_stop(&fixture);
}

TEST(agent_without_a_turn_probes_only_at_first)
{
	static const struct {
		const char *mode;
		uint32_t failed_before;
		bool recovered;
		unsigned allowed;
	} cases[] = {
		{ "auto", 0, true, 45 }, /* Every call after `open_duration`. */
		{ "auto", 0, false, 3 },
		{ "auto", 1, false, 3 },
		{ "auto", 5, false, 3 },
		{ "forced_open", 0, true, 0 },
	};
	struct fixture fixture;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		unsigned allowed = 0;

		begin(&fixture, "hold", "auto");
		fixture.config.disconnect_grace_ms = 60000;
		report(&fixture, 0, cases[i].failed_before, NOW_S);
		/* The error rate opens the circuit first, which ends the agent's own trip. */
		set_row(&fixture, 4, "\"state\":\"open\",\"since\":1900000000000000000");
		local_trip_flush(fixture.breakers, NOW_S * NS_PER_S, NOW_S);
		set_row(&fixture, 5,
		    arena_printf(fixture.arena,
			"\"state\":\"open\","
			"\"mode\":\"%s\",\"since\":1900000000000000000,"
			"\"permits\":{\"over_ms\":8000,\"agents\":{\"x\":1,\"y\":1}}",
			cases[i].mode));
		for (int64_t at_s = NOW_S; at_s < NOW_S + 50; at_s++) {
			local_trip_refresh(fixture.breakers, at_s * NS_PER_S);
			if (!check(&fixture, at_s).allow)
				continue;
			allowed++;
			report(&fixture, cases[i].recovered, !cases[i].recovered, at_s);
		}
		assert_int_equal(allowed, cases[i].allowed);
		fixture_stop(&fixture);
	}
}
