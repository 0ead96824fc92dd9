/* Tests of the breaker state machine: opening, quorum, backoff and probes. */
#include "unit/decision/breaker/fixture.h"

/* Opening */

TEST(policy_is_not_evaluated_without_evidence)
{
	static const struct decision_evidence poor[] = {
		{ .warm = false, .samples = 1000, .coverage = 1, .agents_now = 3 },
		{ .warm = true, .samples = 99, .coverage = 1, .agents_now = 3 },
		{ .warm = true, .samples = 1000, .coverage = 0.4, .agents_now = 3 },
		{ .warm = true, .samples = 1000, .coverage = 1, .agents_now = 0 },
		{ .warm = true },
	};
	struct bench *b = bench_new(3, 3);

	for (size_t i = 0; i < ARRAY_LEN(poor); i++) {
		b->input.evidence = poor[i];
		for (unsigned k = 0; k < 100; k++)
			assert_int_equal(tick(b), ROW_CLOSED);
		assert_false(b->decision.changed);
		assert_string_equal(b->decision.limited_by, poor[i].samples == 0 ? "" : "evidence");
	}
	assert_int_equal(b->n_evaluations, 0);
	b->input.evidence = (struct decision_evidence){
		.warm = true, .samples = 100, .coverage = 0.5, .agents_now = 1
	};
	assert_int_equal(tick(b), ROW_OPEN);
	bench_free(b);
}

TEST(no_verdict_changes_nothing)
{
	struct bench *b = bench_new(3, 3);

	b->answer = POLICY_UNDEFINED;
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_string_equal(b->decision.limited_by, "");
	b->answer = POLICY_FAILED;
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_string_equal(b->decision.limited_by, "failed");
	b->answer = POLICY_DEFINED;
	b->open = false;
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_int_equal(b->votes, 0);
	assert_int_equal(b->n_evaluations, 3);
	bench_free(b);
}

TEST(one_agent_of_many_opens_nothing_alone)
{
	for (size_t n = 2; n <= 40; n++) {
		struct bench *b = bench_new(n, 1);

		b->shares[0].requests = b->shares[0].errors = 1000000;
		assert_int_equal(tick(b), ROW_CLOSED);
		assert_string_equal(b->decision.limited_by, "quorum");
		bench_free(b);
	}
}

/* The quorum is min(expected agents, max(2, ceil(30% of n))). */
TEST(the_quorum_is_counted_exactly)
{
	for (size_t n = 1; n <= BREAKER_VOTERS_MAX; n++) {
		size_t k = MIN(MAX((3 * n + 9) / 10, (size_t)2), n);
		struct bench *b = bench_new(n, k - 1);

		if (n > 1)
			assert_int_equal(tick(b), ROW_CLOSED);
		fleet_of(b, n, k);
		assert_int_equal(tick(b), ROW_OPEN);
		bench_free(b);
	}
}

TEST(single_agent_is_its_own_quorum)
{
	struct bench *b = bench_new(1, 1);

	/* With two expected agents, one is not a quorum. */
	b->input.expected_agents = 2;
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_true(trace_has(b, "also counts 1 idle or silent agents"));
	b->input.expected_agents = 1;
	assert_int_equal(tick(b), ROW_OPEN);
	assert_true(trace_has(b, "a single agent is its own quorum"));
	assert_non_null(strstr(b->decision.reason, "1 of 1 agents"));
	bench_free(b);
}

TEST(quorum_needs_enough_calls)
{
	struct bench *b = bench_new(10, 3);

	for (unsigned i = 0; i < 3; i++)
		b->shares[i].requests = b->shares[i].errors = 6;
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_string_equal(b->decision.limited_by, "quorum");
	b->shares[2].requests = b->shares[2].errors = 8;
	assert_int_equal(tick(b), ROW_OPEN);
	bench_free(b);
}

/* Of ten agents with two calls each, one is faulty and three had one random
 * failure. That meets the quorum, but without the faulty agent only 3 of 18
 * calls failed. */
TEST(quorum_must_hold_without_worst_agent)
{
	struct bench *b = bench_new(10, 1);

	b->rest_percent = 20;
	b->settings.min_volume = 1;
	for (unsigned i = 0; i < 10; i++) {
		b->shares[i].requests = 2;
		b->shares[i].errors = i == 0 ? 2 : i <= 3;
	}
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_string_equal(b->decision.limited_by, "quorum");
	assert_true(trace_has(b, "depends on agent n000"));
	b->shares[4].errors = 1;
	assert_int_equal(tick(b), ROW_OPEN);
	bench_free(b);
}

/* Agents that only rejected calls do not vote. */
TEST(rejections_are_no_vote)
{
	struct bench *b = bench_new(10, 10);

	for (unsigned i = 1; i < 10; i++)
		b->shares[i] = (struct window_share){ .agent = b->agents[i], .rejected = 1000 };
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_int_equal(b->votes, 1);
	bench_free(b);
}

TEST(large_fleet_is_sampled)
{
	struct bench *b = bench_new(AGENTS, AGENTS / 10);

	assert_int_equal(tick(b), ROW_CLOSED);
	assert_int_equal(b->votes, BREAKER_VOTERS_MAX);
	fleet_of(b, AGENTS, AGENTS / 2);
	assert_int_equal(tick(b), ROW_OPEN);
	bench_free(b);
}

/* Open duration */

TEST(open_times_double_up_to_the_longest)
{
	static const unsigned want[] = { 5, 10, 20, 40, 60, 60, 60, 60 };
	struct bench *b = bench_new(3, 3);

	assert_int_equal(tick(b), ROW_OPEN);
	b->input.demand = true;
	for (unsigned i = 0; i < ARRAY_LEN(want); i++) {
		assert_int_equal(b->breaker.opens, i + 1);
		b->input.probes_failed = 0;
		assert_int_equal(ticks_until_other(b), want[i]);
		assert_int_equal(b->breaker.state, ROW_HALF_OPEN);
		b->input.probes_failed = 10;
		assert_int_equal(tick(b), ROW_OPEN);
	}
	bench_free(b);
}

TEST(backoff_decays_while_closed)
{
	struct bench *b = bench_new(3, 3);

	b->breaker.level = 5;
	b->breaker.since_ns = b->input.tick_ns - S(180);
	assert_int_equal(tick(b), ROW_OPEN);
	assert_int_equal(b->breaker.open_until_ns - b->input.tick_ns, S(20));
	assert_int_equal(b->breaker.level, 3);
	bench_free(b);
}

TEST(jitter_is_bounded_and_the_same_everywhere)
{
	struct breaker_settings s;
	int64_t low = INT64_MAX, high = 0;

	breaker_settings_init(&s);
	s.open_ms = 5000;
	for (uint64_t opens = 0; opens < 1000; opens++) {
		int64_t ns = breaker_open_ns(&s, KEY, opens, 2);

		assert_true(ns == breaker_open_ns(&s, KEY, opens, 2));
		low = MIN(low, ns);
		high = MAX(high, ns);
		assert_true(breaker_open_ns(&s, KEY, opens, BREAKER_LEVEL_MAX) <= S(300));
	}
	assert_in_range(low, S(18), S(18) + S(1));
	assert_in_range(high, S(22) - S(1), S(22));
}

/* Half-open */

static struct bench *
half_open(size_t n)
{
	struct bench *b = bench_new(n, n);

	b->open = true;
	assert_int_equal(tick(b), ROW_OPEN);
	assert_int_equal(ticks_until_other(b), 5);
	assert_int_equal(b->breaker.state, ROW_HALF_OPEN);
	return b;
}

TEST(permits_are_shared_by_the_fleet)
{
	struct bench *b = half_open(AGENTS);

	assert_true(b->decision.changed);
	assert_int_equal(b->breaker.generation, 1);
	assert_int_equal(b->decision.n_permits, 10);
	assert_int_equal(permits_sum(b), 10);
	assert_false(tick(b) != ROW_HALF_OPEN || b->decision.changed);
	bench_free(b);
}

TEST(good_probes_close_it)
{
	struct bench *b = half_open(4);

	b->input.probes_ok = 4;
	b->input.probes_failed = 1;
	assert_int_equal(tick(b), ROW_HALF_OPEN);
	b->input.probes_ok = 5;
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_int_equal(b->breaker.since_ns, b->input.tick_ns);
	assert_string_equal(b->decision.reason, "5 of 6 probes succeeded");
	bench_free(b);
}

/* The required successes are capped at the permits. */
TEST(all_probes_back_and_few_bad_close_it)
{
	struct bench *b = half_open(4);

	b->settings.successes = 10;
	b->input.probes_ok = 6;
	b->input.probes_failed = 3;
	assert_int_equal(tick(b), ROW_HALF_OPEN);
	b->input.probes_ok = 7;
	assert_int_equal(tick(b), ROW_CLOSED);
	bench_free(b);
}

/* A restarted controller has no reports of the probes. */
TEST(incomplete_windows_do_not_evaluate_probes)
{
	struct bench *b = half_open(4);

	b->input.evidence.warm = false;
	b->input.demand = true;
	b->input.probes_failed = 10;
	for (unsigned i = 0; i < 100; i++)
		assert_int_equal(tick(b), ROW_HALF_OPEN);
	b->input.evidence.warm = true;
	assert_int_equal(tick(b), ROW_OPEN);
	bench_free(b);
}

/* Restarted agents do not use the permits of the interrupted round. */
TEST(round_with_a_gap_in_its_reports_is_repeated)
{
	struct bench *b = half_open(4);
	struct breaker before = b->breaker;

	b->input.evidence.warm = false;
	b->input.demand = false;
	for (unsigned i = 0; i < 15; i++)
		assert_int_equal(tick(b), ROW_HALF_OPEN);
	assert_int_equal(b->breaker.generation, before.generation);
	b->input.demand = true;
	for (unsigned i = 0; i < 5; i++)
		assert_int_equal(tick(b), ROW_HALF_OPEN);
	assert_int_equal(b->breaker.generation, before.generation + 1);
	assert_int_equal(b->breaker.level, before.level);
	bench_free(b);
}

TEST(bad_probes_open_it_for_longer)
{
	struct bench *b = half_open(4);

	b->input.probes_failed = 3;
	assert_int_equal(tick(b), ROW_HALF_OPEN);
	/* 4 of 10 exceeds 30%, regardless of the remaining probes. */
	b->input.probes_failed = 4;
	assert_int_equal(tick(b), ROW_OPEN);
	assert_int_equal(b->breaker.open_until_ns - b->input.tick_ns, S(10));
	bench_free(b);
}

TEST(probe_timeout_reopens_without_backoff)
{
	struct bench *b = half_open(4);

	b->input.demand = true;
	assert_int_equal(ticks_until_other(b), 11);
	assert_int_equal(b->breaker.state, ROW_OPEN);
	assert_non_null(strstr(b->decision.reason, "no probe completed"));
	assert_int_equal(b->breaker.open_until_ns - b->input.tick_ns, S(5));
	bench_free(b);
}

TEST(an_idle_circuit_waits_for_calls)
{
	struct bench *b = half_open(4);

	for (unsigned i = 0; i < 1000; i++) {
		assert_int_equal(tick(b), ROW_HALF_OPEN);
		assert_false(b->decision.changed);
	}
	b->input.demand = true;
	assert_int_equal(ticks_until_other(b), 11);
	bench_free(b);
}

/* With one call in ten seconds, successes accumulate across generations. */
TEST(few_calls_close_it_in_the_end)
{
	struct bench *b = half_open(4);
	uint64_t generation = b->breaker.generation;

	for (unsigned i = 0; i < 4; i++) {
		b->input.probes_ok = 1;
		for (unsigned k = 0; k < 11; k++)
			assert_int_equal(tick(b), ROW_HALF_OPEN);
		assert_true(b->decision.changed);
		assert_true(b->breaker.generation == ++generation);
		assert_int_equal(permits_sum(b), 10);
		b->input.probes_ok = 0; /* Of the new generation. */
	}
	b->input.probes_ok = 1;
	assert_int_equal(tick(b), ROW_CLOSED);
	bench_free(b);
}

TEST(stays_open_without_agents)
{
	struct bench *b = bench_new(3, 3);

	assert_int_equal(tick(b), ROW_OPEN);
	b->n_agents = 0;
	for (unsigned i = 0; i < 100; i++)
		assert_int_equal(tick(b), ROW_OPEN);
	assert_int_equal(b->breaker.generation, 0);
	b->n_agents = 3;
	assert_int_equal(tick(b), ROW_HALF_OPEN);
	bench_free(b);
}

TEST(forced_circuit_does_not_change)
{
	struct bench *b = bench_new(3, 3);

	b->breaker.mode = BREAKER_FORCED_CLOSED;
	for (unsigned i = 0; i < 100; i++) {
		assert_int_equal(tick(b), ROW_CLOSED);
		assert_false(b->decision.changed);
	}
	assert_int_equal(b->n_evaluations, 0);
	b->breaker.mode = BREAKER_AUTO;
	assert_int_equal(tick(b), ROW_OPEN);
	b->breaker.mode = BREAKER_FORCED_OPEN;
	for (unsigned i = 0; i < 100; i++)
		assert_int_equal(tick(b), ROW_OPEN);
	bench_free(b);
}

/* The calls after the override decide the state. */
TEST(state_before_override_is_not_restored)
{
	struct bench *b = half_open(4);

	b->breaker.mode = BREAKER_FORCED_CLOSED;
	for (unsigned i = 0; i < 10; i++)
		assert_int_equal(tick(b), ROW_HALF_OPEN);
	b->open = false;
	b->breaker.mode = BREAKER_AUTO;
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_true(b->decision.changed);
	assert_true(b->breaker.since_ns == b->input.tick_ns);
	for (unsigned i = 0; i < 100; i++)
		assert_int_equal(tick(b), ROW_CLOSED);
	b->open = true;
	assert_int_equal(tick(b), ROW_OPEN);
	bench_free(b);
}

/* There are fewer calls than min_volume, but all failed. */
TEST(consecutive_failures_count_below_min_volume)
{
	struct bench *b = bench_new(2, 2);

	b->shares[0].requests = b->shares[0].errors = 4;
	b->shares[1].requests = b->shares[1].errors = 3;
	b->input.evidence.samples = b->input.consecutive_failures = 7;
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_int_equal(b->n_evaluations, 0); /* The setting is off. */
	b->settings.consecutive_failures = 8;
	assert_int_equal(tick(b), ROW_CLOSED);
	b->settings.consecutive_failures = 7;
	assert_int_equal(tick(b), ROW_OPEN);
	bench_free(b);
}

TEST(observed_circuit_closes_when_policy_recovers)
{
	struct bench *b = bench_new(3, 3);

	b->breaker.mode = BREAKER_OBSERVE;
	assert_int_equal(tick(b), ROW_OPEN);
	for (unsigned i = 0; i < 300; i++) {
		assert_int_equal(tick(b), ROW_OPEN);
		assert_false(b->decision.changed);
	}
	/* An undefined verdict does not close the circuit. */
	b->answer = POLICY_UNDEFINED;
	assert_int_equal(tick(b), ROW_OPEN);
	b->answer = POLICY_DEFINED;
	b->open = false;
	assert_int_equal(tick(b), ROW_CLOSED);
	/* A half-open circuit closes too. */
	b->breaker.state = ROW_HALF_OPEN;
	b->breaker.open_until_ns = 0;
	assert_int_equal(tick(b), ROW_CLOSED);
	bench_free(b);
}
