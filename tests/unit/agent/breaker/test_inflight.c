/* Tests hang detection: a hung call counts as slow exactly once, and clients
 * that never report outcomes are not mistaken for hung calls. */
#include "unit/agent/fixture.h"

#include <stdlib.h>

#include "api/row/call_settings.h"
#include "base/limit_events.h"

#define KEY "eu/shop/circuit/payments"
#define S(seconds) ((int64_t)(seconds) * NS_PER_S)

enum { BEGIN_S = 1000 };

static void
begin(struct fixture *fixture, const char *spec)
{
	fixture_start(fixture, 0);
	fixture_open(fixture);
	fixture_set_state(fixture, 2,
	    arena_printf(fixture->arena,
		"[{\"kind\":"
		"\"circuit\",\"key\":\"" KEY "\",\"value\":{\"mode\":\"auto\","
		"\"state\":\"closed\",\"generation\":3,\"spec\":{%s}}}]",
		spec));
}

/* The totals of one flushed second. */
struct second {
	uint64_t requests, slow, errors;
	struct metric_flow flow; /* Of the newest generation. */
};

static struct second
close_second(struct fixture *fixture, int64_t now_s)
{
	struct value buckets, fields;
	struct metric_report report;
	struct second ret = { 0 };

	inflight_poll(fixture->breakers, S(now_s + 1), now_s);
	buckets = buckets_flush(fixture->buckets, fixture->arena, now_s + 1);
	fields = OBJECT(fixture->arena, { "agent", value_string_c("a") }, { "epoch", value_int(1) },
	    { "seq", value_int(1) }, { "buckets", buckets });
	assert_int_equal(metric_report_parse(fixture->arena, fields, &report, NULL), OK);
	for (size_t i = 0; i < report.n_buckets; i++) {
		const struct metric_bucket *bucket = &report.buckets[i];

		ret.requests += bucket->sums.requests;
		ret.slow += bucket->sums.slow;
		ret.errors += bucket->sums.errors;
		if (bucket->n_flows != 0)
			ret.flow = bucket->flows[0].flow;
	}
	return ret;
}

/* Reports `n` calls that end after `duration_ms`, and returns how many had counted as hung. */
static uint32_t
end_calls(struct fixture *fixture, int64_t now_s, uint32_t n, bool succeeded, int64_t duration_ms)
{
	struct outcome outcome = {
		.error = !succeeded, .count = n, .generation = 3, .duration_ms = (double)duration_ms
	};

	inflight_end_outcome(fixture->breakers, STR(KEY), &outcome, succeeded,
	    duration_ms * NS_PER_MS, 0, S(now_s));
	assert_true(buckets_add_outcome(fixture->buckets, STR(KEY), &outcome, now_s));
	return outcome.hung;
}

/* Simulates `n` calls in one second, of which `ended` succeed at once. */
static void
calls(struct fixture *fixture, int64_t now_s, uint32_t n, uint32_t ended)
{
	unsigned tick = circuit_tick(S(now_s));

	inflight_begin(fixture->breakers, STR(KEY), 3, tick, n);
	inflight_count_admitted(fixture->breakers, STR(KEY), 3, tick, n, now_s);
	if (ended != 0)
		assert_int_equal(end_calls(fixture, now_s, ended, true, 20), 0);
}

static struct admission_result
check(struct fixture *fixture)
{
	struct admission_result result;

	assert_true(admission_check(fixture->breakers, STR(KEY), STR(""), clock_wall_ns(),
	    &result));
	admission_record(fixture->breakers, fixture->arena, &result);
	return result;
}

static void
end_checked_call(struct fixture *fixture)
{
	inflight_end_outcome(fixture->breakers, STR(KEY), &(struct outcome){ .count = 1 }, true, 0,
	    0, clock_mono_ns());
}

static struct admission_result
overload(struct fixture *fixture, const char *spec)
{
	begin(fixture, spec);
	assert_true(check(fixture).allow);
	end_checked_call(fixture);
	fixture_overload(fixture, KEY);
	return check(fixture);
}

TEST(overload_limits_checks_instead_of_tripping)
{
	struct fixture fixture;
	struct admission_result result = overload(&fixture, "");
	const struct value *limit = value_object_find(admission_limited_settings(fixture.arena,
							  &result),
	    "max_concurrency");

	assert_true(result.allow && result.state == ROW_CLOSED && result.limit != 0);
	assert_true(limit != NULL && limit->i == result.limit);
	assert_true(metric_value(fixture.runtime->metrics, METRIC_CONCURRENCY_LIMIT, KEY, NULL) ==
	    result.limit);
	for (uint32_t i = 1; i < result.limit; i++)
		assert_true(check(&fixture).allow);
	assert_false(check(&fixture).allow);
	end_checked_call(&fixture);
	assert_true(check(&fixture).allow);
	fixture_set_state(&fixture, 3, "[]");
	concurrency_flush(fixture.breakers);
	assert_true(metric_value(fixture.runtime->metrics, METRIC_CONCURRENCY_LIMIT, KEY, NULL) ==
	    0);
	fixture_stop(&fixture);
}

/* HAProxy and Envoy's runtime layer receive these settings. */
TEST(limit_only_tightens_the_settings)
{
	struct fixture fixture;

	begin(&fixture, "");
	for (uint32_t limit = 4; limit <= 6; limit++) {
		const struct admission_result result = { .limit = limit,
			.settings = fixture_json(&fixture,
			    "{\"max_concurrency\":5,\"retries\":2,\"timeout_ms\":250}") };
		struct call_settings settings = { 0 };

		call_settings_read(admission_limited_settings(fixture.arena, &result), &settings);
		assert_int_equal(settings.max_concurrency, MIN(limit, 5U));
		assert_int_equal(settings.retries.max, 0);
		assert_int_equal(settings.timeout_ms, 250);
	}
	fixture_stop(&fixture);
}

/* The queue grows, its answers take 50 s, and no call has failed yet. */
TEST(limit_uses_the_callers_timeout_or_else_the_circuits)
{
	static const struct {
		const char *spec;
		double reported_ms;
		bool is_limited;
	} cases[] = {
		{ "", 0, false },
		{ "\"timeout\":\"60s\"", 0, true },
		{ "\"timeout\":\"200s\"", 0, false },
		{ "\"timeout\":\"200s\"", 60000, true },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct fixture fixture;

		begin(&fixture, cases[i].spec);
		for (int batch = 0; batch < 3; batch++) {
			const struct outcome answers = { .count = batch == 0 ? 5 : 100,
				.duration_ms = batch == 0 ? 10 : 50000 };

			if (cases[i].reported_ms != 0)
				concurrency_add_timeout(fixture.breakers, STR(KEY),
				    cases[i].reported_ms);
			concurrency_add_started(fixture.breakers, STR(KEY), 10000000);
			concurrency_add_outcome(fixture.breakers, STR(KEY), &answers);
			concurrency_commit(fixture.breakers);
		}
		assert_int_equal(concurrency_limit(fixture.breakers, STR(KEY)) != 0,
		    cases[i].is_limited);
		fixture_stop(&fixture);
	}
}

TEST(only_an_enforced_adaptive_circuit_has_a_limit)
{
	static const char *const specs[] = { "\"mode\":\"observe\"", "\"strategy\":\"threshold\"" };

	for (size_t i = 0; i < ARRAY_LEN(specs); i++) {
		struct fixture fixture;

		assert_int_equal(overload(&fixture, specs[i]).limit, 0);
		fixture_stop(&fixture);
	}
}

TEST(hung_calls_count_as_slow_once)
{
	struct fixture fixture;
	struct second second;
	uint64_t slow = 0;
	int64_t s = BEGIN_S;

	begin(&fixture, "\"settings\":{\"slow_call_duration\":\"2s\"}");
	for (; s < BEGIN_S + 10; s++) {
		calls(&fixture, s, 10, 10);
		second = close_second(&fixture, s);
		assert_int_equal(second.slow, 0);
		assert_int_equal(second.flow.good, 10);
	}
	for (; s < BEGIN_S + 20; s++) {
		calls(&fixture, s, 10, 0);
		second = close_second(&fixture, s);
		assert_int_equal(second.flow.admitted, 10);
		assert_int_equal(second.flow.late, second.slow);
		assert_int_equal(second.requests, second.slow);
		slow += second.slow;
	}
	assert_in_range(slow, 60, 80); /* The last two seconds are still within the limit. */
	/* The calls of one second finally fail; they were already counted as slow. */
	assert_int_equal(end_calls(&fixture, s, 10, false, 10000), 10);
	calls(&fixture, s, 20, 20);
	second = close_second(&fixture, s);
	assert_int_equal(second.errors, 10);
	assert_int_equal(second.requests, 20 + second.flow.late);
	assert_int_equal(second.flow.failed, 0);
	assert_int_equal(second.flow.ended, 30);
	fixture_stop(&fixture);
}

TEST(namespace_gets_only_its_share_of_trackers)
{
	struct fixture fixture;

	begin(&fixture, "");
	for (int i = 0; i < BUCKETS_KEYS_MAX; i++)
		inflight_begin(fixture.breakers,
		    str_from_c(arena_printf(fixture.arena, "eu/blog/circuit/c%d", i)), 3,
		    circuit_tick(S(BEGIN_S)), 1);
	calls(&fixture, BEGIN_S, 1, 0);
	assert_true(map_has(&fixture.breakers->trackers, STR(KEY)));
	close_second(&fixture, BEGIN_S); /* Removes the trackers of unknown circuits. */
	assert_int_equal(fixture.breakers->tracker_share.used, 1);
	fixture_stop(&fixture);
}

/* Thirty calls succeed, the last of them while others already hang. The hung
 * calls must not be learned as unreported. */
TEST(early_hang_is_detected)
{
	struct fixture fixture;
	uint64_t slow = 0;
	int64_t s = BEGIN_S;

	begin(&fixture, "\"settings\":{\"slow_call_duration\":\"1s\"}");
	calls(&fixture, s, 15, 15);
	slow += close_second(&fixture, s++).slow;
	calls(&fixture, s, 21, 15);
	slow += close_second(&fixture, s++).slow;
	assert_int_equal(slow, 0);
	for (; s < BEGIN_S + 12; s++) {
		calls(&fixture, s, 10, 0);
		slow += close_second(&fixture, s).slow;
	}
	assert_true(slow > 60);
	fixture_stop(&fixture);
}

TEST(too_many_cohorts_are_reported)
{
	struct fixture fixture;
	uint64_t generation = 0;

	begin(&fixture, "");
	for (; generation < 5000 && !limit_was_reached(LIMIT_ID_CALL_GROUPS); generation++)
		inflight_begin(fixture.breakers, STR(KEY), generation, 1, 1);
	assert_int_equal(generation, 2048 + 1);
	fixture_stop(&fixture);
}

/* A quarter of the calls is never reported, as with a polling client or lost
 * reports. */
TEST(unreported_calls_are_not_hung)
{
	struct fixture fixture;
	uint64_t slow = 0;
	int64_t s = BEGIN_S;

	begin(&fixture, "\"settings\":{\"slow_call_duration\":\"1s\"}");
	for (; s < BEGIN_S + 200; s++) {
		calls(&fixture, s, 12, 9);
		slow += close_second(&fixture, s).slow;
	}
	assert_int_equal(slow, 0);
	/* If no call is reported at all, the service hangs. */
	for (; s < BEGIN_S + 210; s++) {
		calls(&fixture, s, 12, 0);
		slow += close_second(&fixture, s).slow;
	}
	assert_true(slow > 40);
	fixture_stop(&fixture);
}

TEST(hung_call_without_outcome_is_abandoned)
{
	struct fixture fixture;
	uint64_t ended = 0;
	int64_t s = BEGIN_S;

	begin(&fixture, "");
	calls(&fixture, s, 30, 30);
	close_second(&fixture, s++);
	calls(&fixture, s, 12, 0);
	for (; s < BEGIN_S + 120; s++)
		ended += close_second(&fixture, s).flow.ended;
	assert_int_equal(ended, 12);
	fixture_stop(&fixture);
}

/* Without slow_call_duration, the limit follows the recent successful calls. */
TEST(limit_adapts_to_long_calls)
{
	struct fixture fixture;
	uint64_t slow = 0;

	begin(&fixture, "");
	for (int64_t s = BEGIN_S; s < BEGIN_S + 120; s++) {
		calls(&fixture, s, 10, 0);
		if (s >= BEGIN_S + 8)
			assert_int_equal(end_calls(&fixture, s, 10, true, 8000), 0);
		slow += close_second(&fixture, s).slow;
	}
	assert_int_equal(slow, 0);
	fixture_stop(&fixture);
}

/* The reported duration identifies the cohort. */
TEST(calls_are_matched_by_duration)
{
	struct fixture fixture;
	uint64_t generation, slow = 0;
	int64_t s = BEGIN_S;

	begin(&fixture, "\"settings\":{\"slow_call_duration\":\"3s\"}");
	for (; s < BEGIN_S + 20; s++) {
		inflight_begin(fixture.breakers, STR(KEY), 3, circuit_tick(S(s)), 5);
		generation = 0;
		if (s < BEGIN_S + 10)
			assert_int_equal(inflight_end_by_duration(fixture.breakers, STR(KEY),
					     &generation, 5, true, NS_PER_S / 10, S(s)),
			    0);
		assert_int_equal(generation, s < BEGIN_S + 10 ? 3 : 0);
		slow += close_second(&fixture, s).slow;
		assert_true(slow == 0 || s > BEGIN_S + 11);
	}
	assert_in_range(slow, 25, 40);
	/* The duration selects the calls from eight seconds ago, not the newest. */
	assert_int_equal(inflight_end_by_duration(fixture.breakers, STR(KEY), &generation, 5, false,
			     S(8), S(s)),
	    5);
	assert_int_equal(inflight_end_by_duration(fixture.breakers, STR(KEY), &generation, 5, false,
			     S(1), S(s)),
	    0);
	fixture_stop(&fixture);
}

/* Simulates `n` checks with `succeeded` outcomes, and returns the second's
 * slow count. */
static uint64_t
checked_calls(struct fixture *fixture, int64_t s, uint64_t generation, uint32_t n,
    uint32_t succeeded)
{
	struct outcome outcome = { .count = succeeded, .generation = generation };

	inflight_begin(fixture->breakers, STR(KEY), generation, circuit_tick(S(s)), n);
	if (succeeded != 0)
		inflight_end_outcome(fixture->breakers, STR(KEY), &outcome, true, NS_PER_S / 10, 0,
		    S(s));
	assert_int_equal(outcome.hung, 0);
	return close_second(fixture, s).slow;
}

/* All callers report at first. While the circuit is open a poller appears,
 * which takes most probes and later most admissions. */
TEST(new_poller_is_not_hung)
{
	struct fixture fixture;

	for (uint32_t succeeded = 0; succeeded < 2; succeeded++) {
		uint64_t slow = 0;
		int64_t s = BEGIN_S;

		begin(&fixture, "\"settings\":{\"slow_call_duration\":\"3s\"}");
		for (; s < BEGIN_S + 10; s++)
			slow += checked_calls(&fixture, s, 3, 5, 5);
		inflight_mark_probing(fixture.breakers, STR(KEY), 4);
		for (; s < BEGIN_S + 13; s++)
			slow += checked_calls(&fixture, s, 4, 50, 3 * succeeded);
		for (; s < BEGIN_S + 40; s++)
			slow += checked_calls(&fixture, s, 5, 8, succeeded);
		/* If no probe succeeded, the service hangs. */
		assert_int_equal(slow != 0, succeeded == 0);
		fixture_stop(&fixture);
	}
}

/* A circuit that has never left the closed state has generation 0. */
TEST(late_calls_and_answers_are_reported_without_generation)
{
	const struct outcome answers = { .count = 7, .hung = 7 };
	struct fixture fixture;

	begin(&fixture, "");
	buckets_add_hung(fixture.buckets, STR(KEY), 0, 7, true, BEGIN_S);
	assert_int_equal(close_second(&fixture, BEGIN_S).flow.late, 7);
	assert_true(buckets_add_outcome(fixture.buckets, STR(KEY), &answers, BEGIN_S + 1));
	assert_int_equal(close_second(&fixture, BEGIN_S + 1).flow.succeeded, 7);
	fixture_stop(&fixture);
}

/* A collector gives no durations, and loses one count in twenty. */
TEST(lost_outcomes_do_not_hang_when_traffic_pauses)
{
	struct fixture fixture;
	uint64_t generation = 0, slow = 0;

	begin(&fixture, "");
	for (int64_t s = BEGIN_S; s < BEGIN_S + 80; s++) {
		if (s < BEGIN_S + 60) {
			inflight_begin(fixture.breakers, STR(KEY), 3, circuit_tick(S(s)), 20);
			(void)inflight_end_by_duration(fixture.breakers, STR(KEY), &generation, 19,
			    false, -1, S(s));
		}
		slow += close_second(&fixture, s).slow;
	}
	assert_in_range(slow, 0, 5);
	fixture_stop(&fixture);
}

TEST(limit_adapts_when_calls_become_slow)
{
	struct fixture fixture;

	begin(&fixture, "");
	for (int64_t s = BEGIN_S - 20; s < BEGIN_S + 90; s++) {
		uint64_t slow;

		calls(&fixture, s, 10, s < BEGIN_S ? 10 : 0);
		if (s >= BEGIN_S + 8)
			(void)end_calls(&fixture, s, 10, true, 8000);
		slow = close_second(&fixture, s).slow;
		assert_true(slow == 0 || s < BEGIN_S + 8);
	}
	fixture_stop(&fixture);
}

/* Of ten calls, six end within the second and the others in the next one. */
TEST(calls_count_as_admitted_when_they_start)
{
	struct fixture fixture;
	int64_t s = BEGIN_S;

	begin(&fixture, "");
	for (; s < BEGIN_S + 10; s++)
		checked_calls(&fixture, s, 3, 10, 10);
	inflight_begin(fixture.breakers, STR(KEY), 3, circuit_tick(S(s)), 10);
	inflight_count_admitted(fixture.breakers, STR(KEY), 3, circuit_tick(S(s)), 10, s);
	for (int i = 0; i < 2; i++) {
		struct outcome outcome = { .count = i == 0 ? 6 : 4 };

		inflight_end_outcome(fixture.breakers, STR(KEY), &outcome, true, S(i), 0, S(s + i));
		assert_true(buckets_add_outcome(fixture.buckets, STR(KEY), &outcome, s + i));
		assert_int_equal(close_second(&fixture, s + i).flow.admitted, i == 0 ? 10 : 0);
	}
	/* Overdue calls must not end: the controller would take that for timeouts. */
	for (s += 2; s < BEGIN_S + 30; s++) {
		unsigned tick = circuit_tick(S(s));

		inflight_begin(fixture.breakers, STR(KEY), 3, tick, 50);
		inflight_count_admitted(fixture.breakers, STR(KEY), 3, tick, 50, s);
		assert_int_equal(close_second(&fixture, s).flow.ended, 0);
	}
	fixture_stop(&fixture);
}

/* Callers that never report again are still learned in the end. */
TEST(total_hang_outlasts_a_short_history)
{
	struct fixture fixture;
	uint64_t slow = 0;

	begin(&fixture, "");
	checked_calls(&fixture, BEGIN_S, 3, 50, 50);
	for (int64_t s = 1; s <= 60; s++)
		slow += checked_calls(&fixture, BEGIN_S + s, 3, 200, 0);
	assert_in_range(slow, 12 * 200, 20 * 200);
	fixture_stop(&fixture);
}

/* Returns how many of 50 unfinished calls through a proxy count as slow, if the proxy reports `n`
 * of them as waiting during the first `waiting_s` seconds. */
static uint64_t
slow_proxied_calls(uint32_t n, int64_t waiting_s)
{
	struct fixture fixture;
	uint64_t slow = 0;

	begin(&fixture, "");
	calls(&fixture, BEGIN_S, 50, 50);
	calls(&fixture, BEGIN_S + 1, 50, 0);
	inflight_expect_notice(fixture.breakers, STR(KEY), 3000);
	for (int64_t age_s = 1; age_s <= 10; age_s++) {
		int64_t now_s = BEGIN_S + 1 + age_s;

		for (uint32_t i = 0; i < n && age_s <= waiting_s; i++)
			inflight_mark_waiting(fixture.breakers, STR(KEY), S(age_s), S(now_s));
		slow += close_second(&fixture, now_s).slow;
	}
	fixture_stop(&fixture);
	return slow;
}

TEST(proxied_calls_hang_only_while_the_proxy_reports_them_as_waiting)
{
	assert_int_equal(slow_proxied_calls(0, 0), 0);
	assert_int_equal(slow_proxied_calls(50, 2), 0);
	assert_int_equal(slow_proxied_calls(50, 10), 50);
}

TEST(one_waiting_call_does_not_make_unread_responses_hang)
{
	/* The call is reported once a second, and the reports of its last seconds count. */
	assert_in_range(slow_proxied_calls(1, 10), 1, 4);
}
