/* Circuits: when one opens, who must agree, and how it closes again. */
#include "unit/decision/circuit.h"

/* -- opening -------------------------------------------------------------- */

static void
without_evidence_the_policy_is_not_asked(void **state)
{
	static const struct decide_evidence poor[] = {
		{ .warm = false, .samples = 1000, .coverage = 1,
		.agents_now = 3 },
		{ .warm = true, .samples = 99, .coverage = 1,
		.agents_now = 3 },
		{ .warm = true, .samples = 1000, .coverage = 0.4,
		.agents_now = 3 },
		{ .warm = true, .samples = 1000, .coverage = 1,
		.agents_now = 0 },
		{ .warm = true },
	};
	struct bench *b = bench_new(3, 3);

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(poor); i++) {
		b->input.evidence = poor[i];
		for (unsigned k = 0; k < 100; k++)
			assert_int_equal(tick(b), ROW_CLOSED);
		assert_false(b->decision.changed);
		assert_string_equal(b->decision.kept,
		    poor[i].samples == 0 ? "" : "evidence");
	}
	assert_int_equal(b->asked, 0);
	b->input.evidence = (struct decide_evidence){ true, 100, 0.5, 1 };
	assert_int_equal(tick(b), ROW_OPEN);
	bench_free(b);
}

static void
no_verdict_changes_nothing(void **state)
{
	struct bench *b = bench_new(3, 3);

	UNUSED(state);
	b->answer = DECIDE_UNDEFINED;
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_string_equal(b->decision.kept, "");
	b->answer = DECIDE_FAILED;
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_string_equal(b->decision.kept, "failed");
	b->answer = DECIDE_NUMBER;
	b->open = false;
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_int_equal(b->votes, 0);
	assert_int_equal(b->asked, 3);
	bench_free(b);
}

static void
one_agent_of_many_opens_nothing_alone(void **state)
{
	UNUSED(state);
	for (size_t n = 2; n <= 40; n++) {
		struct bench *b = bench_new(n, 1);

		b->shares[0].requests = b->shares[0].errors = 1000000;
		assert_int_equal(tick(b), ROW_CLOSED);
		assert_string_equal(b->decision.kept, "quorum");
		bench_free(b);
	}
}

/* k = min(bound, max(2, 30 % of n, rounded up)). */
static void
the_quorum_is_counted_exactly(void **state)
{
	UNUSED(state);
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

static void
a_fleet_of_one_opens_alone_and_says_so(void **state)
{
	struct bench *b = bench_new(1, 1);

	UNUSED(state);
	/* Two are bound, one has calls: not alone. */
	b->input.bound = 2;
	assert_int_equal(tick(b), ROW_CLOSED);
	b->input.bound = 1;
	assert_int_equal(tick(b), ROW_OPEN);
	assert_true(trace_has(b, "a fleet of one agent opens alone"));
	assert_non_null(strstr(b->decision.reason, "the only agent sees it"));
	bench_free(b);
}

static void
those_who_agree_must_have_seen_enough_calls(void **state)
{
	struct bench *b = bench_new(10, 3);

	UNUSED(state);
	for (unsigned i = 0; i < 3; i++)
		b->shares[i].requests = b->shares[i].errors = 6;
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_string_equal(b->decision.kept, "quorum");
	b->shares[2].requests = b->shares[2].errors = 8;
	assert_int_equal(tick(b), ROW_OPEN);
	bench_free(b);
}

/* Of ten agents with two calls each, one is sick and three had bad luck: as
 * many as the quorum asks for, but without the sick one it is 3 of 18. */
static void
those_without_the_worst_must_see_it_together(void **state)
{
	struct bench *b = bench_new(10, 1);

	UNUSED(state);
	b->rest_percent = 20;
	b->settings.quorum_volume = 1;
	for (unsigned i = 0; i < 10; i++) {
		b->shares[i].requests = 2;
		b->shares[i].errors = i == 0 ? 2 : i <= 3;
	}
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_string_equal(b->decision.kept, "quorum");
	assert_true(trace_has(b, "not without agent n000"));
	b->shares[4].errors = 1;
	assert_int_equal(tick(b), ROW_OPEN);
	bench_free(b);
}

/* Agents that only turned calls away saw none. */
static void
rejections_are_no_vote(void **state)
{
	struct bench *b = bench_new(10, 10);

	UNUSED(state);
	for (unsigned i = 1; i < 10; i++)
		b->shares[i] = (struct signal_share){
			.agent = b->agents[i], .rejected = 1000 };
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_int_equal(b->votes, 1);
	bench_free(b);
}

static void
of_very_many_agents_a_sample_is_asked(void **state)
{
	struct bench *b = bench_new(AGENTS, AGENTS / 10);

	UNUSED(state);
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_int_equal(b->votes, BREAKER_VOTERS_MAX);
	fleet_of(b, AGENTS, AGENTS / 2);
	assert_int_equal(tick(b), ROW_OPEN);
	bench_free(b);
}

/* -- open times ----------------------------------------------------------- */

static void
open_times_double_up_to_the_longest(void **state)
{
	static const unsigned want[] = { 5, 10, 20, 40, 60, 60, 60, 60 };
	struct bench *b = bench_new(3, 3);

	UNUSED(state);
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

static void
time_closed_takes_doublings_back(void **state)
{
	struct bench *b = bench_new(3, 3);

	UNUSED(state);
	b->breaker.level = 5;
	b->breaker.since_ns = b->input.tick_ns - S(180);
	assert_int_equal(tick(b), ROW_OPEN);
	assert_int_equal(b->breaker.open_until_ns - b->input.tick_ns, S(20));
	assert_int_equal(b->breaker.level, 3);
	bench_free(b);
}

static void
jitter_is_bounded_and_the_same_everywhere(void **state)
{
	struct breaker_settings s;
	int64_t low = INT64_MAX, high = 0;

	UNUSED(state);
	breaker_settings_init(&s);
	s.open_ms = 5000;
	for (uint64_t opens = 0; opens < 1000; opens++) {
		int64_t ns = breaker_open_ns(&s, KEY, opens, 2);

		assert_true(ns == breaker_open_ns(&s, KEY, opens, 2));
		low = MIN(low, ns);
		high = MAX(high, ns);
		assert_true(breaker_open_ns(&s, KEY, opens,
		    BREAKER_LEVEL_MAX) <= S(300));
	}
	assert_in_range(low, S(18), S(18) + S(1));
	assert_in_range(high, S(22) - S(1), S(22));
}

/* -- half open ------------------------------------------------------------ */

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

static void
permits_are_those_of_the_whole_fleet(void **state)
{
	struct bench *b = half_open(AGENTS);

	UNUSED(state);
	assert_true(b->decision.changed);
	assert_int_equal(b->breaker.generation, 1);
	assert_int_equal(b->decision.n_permits, 10);
	assert_int_equal(permits_sum(b), 10);
	assert_false(tick(b) != ROW_HALF_OPEN || b->decision.changed);
	bench_free(b);
}

static void
good_probes_close_it(void **state)
{
	struct bench *b = half_open(4);

	UNUSED(state);
	b->input.probes_ok = 4;
	b->input.probes_failed = 1;
	assert_int_equal(tick(b), ROW_HALF_OPEN);
	b->input.probes_ok = 5;
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_int_equal(b->breaker.since_ns, b->input.tick_ns);
	assert_string_equal(b->decision.reason, "5 probes went well");
	bench_free(b);
}

/* Then no more than these can be waited for. */
static void
all_probes_back_and_few_bad_close_it(void **state)
{
	struct bench *b = half_open(4);

	UNUSED(state);
	b->settings.successes = 10;
	b->input.probes_ok = 6;
	b->input.probes_failed = 3;
	assert_int_equal(tick(b), ROW_HALF_OPEN);
	b->input.probes_ok = 7;
	assert_int_equal(tick(b), ROW_CLOSED);
	bench_free(b);
}

/* A controller that has just started has not heard of the probes. */
static void
cold_windows_judge_no_probes(void **state)
{
	struct bench *b = half_open(4);

	UNUSED(state);
	b->input.evidence.warm = false;
	b->input.demand = true;
	b->input.probes_failed = 10;
	for (unsigned i = 0; i < 100; i++)
		assert_int_equal(tick(b), ROW_HALF_OPEN);
	b->input.evidence.warm = true;
	assert_int_equal(tick(b), ROW_OPEN);
	bench_free(b);
}

static void
bad_probes_open_it_for_longer(void **state)
{
	struct bench *b = half_open(4);

	UNUSED(state);
	b->input.probes_failed = 3;
	assert_int_equal(tick(b), ROW_HALF_OPEN);
	/* 4 of 10 are more than 30 %, whatever the others say. */
	b->input.probes_failed = 4;
	assert_int_equal(tick(b), ROW_OPEN);
	assert_int_equal(b->breaker.open_until_ns - b->input.tick_ns, S(10));
	bench_free(b);
}

static void
probes_that_do_not_answer_open_it_for_as_long(void **state)
{
	struct bench *b = half_open(4);

	UNUSED(state);
	b->input.demand = true;
	assert_int_equal(ticks_until_other(b), 11);
	assert_int_equal(b->breaker.state, ROW_OPEN);
	assert_non_null(strstr(b->decision.reason, "no probe was answered"));
	assert_int_equal(b->breaker.open_until_ns - b->input.tick_ns, S(5));
	bench_free(b);
}

static void
an_idle_circuit_waits_for_calls(void **state)
{
	struct bench *b = half_open(4);

	UNUSED(state);
	for (unsigned i = 0; i < 1000; i++) {
		assert_int_equal(tick(b), ROW_HALF_OPEN);
		assert_false(b->decision.changed);
	}
	b->input.demand = true;
	assert_int_equal(ticks_until_other(b), 11);
	bench_free(b);
}

/* One call in ten seconds: each generation sees one, and they add up. */
static void
few_calls_close_it_in_the_end(void **state)
{
	struct bench *b = half_open(4);
	uint64_t generation = b->breaker.generation;

	UNUSED(state);
	for (unsigned i = 0; i < 4; i++) {
		b->input.probes_ok = 1;
		for (unsigned k = 0; k < 11; k++)
			assert_int_equal(tick(b), ROW_HALF_OPEN);
		assert_true(b->decision.changed);
		assert_true(b->breaker.generation == ++generation);
		assert_int_equal(permits_sum(b), 10);
		b->input.probes_ok = 0; /* of the new generation */
	}
	b->input.probes_ok = 1;
	assert_int_equal(tick(b), ROW_CLOSED);
	bench_free(b);
}

static void
with_no_agent_there_it_stays_open(void **state)
{
	struct bench *b = bench_new(3, 3);

	UNUSED(state);
	assert_int_equal(tick(b), ROW_OPEN);
	b->n_agents = 0;
	for (unsigned i = 0; i < 100; i++)
		assert_int_equal(tick(b), ROW_OPEN);
	assert_int_equal(b->breaker.generation, 0);
	b->n_agents = 3;
	assert_int_equal(tick(b), ROW_HALF_OPEN);
	bench_free(b);
}

static void
a_forced_circuit_is_left_alone(void **state)
{
	struct bench *b = bench_new(3, 3);

	UNUSED(state);
	b->breaker.mode = BREAKER_HELD_CLOSED;
	for (unsigned i = 0; i < 100; i++) {
		assert_int_equal(tick(b), ROW_CLOSED);
		assert_false(b->decision.changed);
	}
	assert_int_equal(b->asked, 0);
	b->breaker.mode = BREAKER_AUTO;
	assert_int_equal(tick(b), ROW_OPEN);
	b->breaker.mode = BREAKER_HELD_OPEN;
	for (unsigned i = 0; i < 100; i++)
		assert_int_equal(tick(b), ROW_OPEN);
	bench_free(b);
}

/* The service was well meanwhile, or it was not: those calls say it. */
static void
what_it_was_before_it_was_forced_closed_does_not_come_back(void **state)
{
	struct bench *b = half_open(4);
	int64_t forced_ns = b->input.tick_ns + S(1);

	UNUSED(state);
	b->breaker.mode = BREAKER_HELD_CLOSED;
	for (unsigned i = 0; i < 10; i++)
		assert_int_equal(tick(b), ROW_HALF_OPEN);
	b->open = false;
	b->breaker.mode = BREAKER_AUTO;
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_true(b->decision.changed);
	assert_true(b->breaker.since_ns == forced_ns);
	for (unsigned i = 0; i < 100; i++)
		assert_int_equal(tick(b), ROW_CLOSED);
	b->open = true;
	assert_int_equal(tick(b), ROW_OPEN);
	bench_free(b);
}

/* Fewer than min_volume, but none of them went well. */
static void
few_calls_are_judged_if_all_failed(void **state)
{
	struct bench *b = bench_new(2, 2);

	UNUSED(state);
	b->shares[0].requests = b->shares[0].errors = 4;
	b->shares[1].requests = b->shares[1].errors = 3;
	b->input.evidence.samples = b->input.in_a_row = 7;
	assert_int_equal(tick(b), ROW_CLOSED);
	assert_int_equal(b->asked, 0); /* the setting is off */
	b->settings.consecutive_failures = 8;
	assert_int_equal(tick(b), ROW_CLOSED);
	b->settings.consecutive_failures = 7;
	assert_int_equal(tick(b), ROW_OPEN);
	bench_free(b);
}

static void
in_shadow_it_opens_until_the_policy_is_content(void **state)
{
	struct bench *b = bench_new(3, 3);

	UNUSED(state);
	b->breaker.mode = BREAKER_SHADOW;
	assert_int_equal(tick(b), ROW_OPEN);
	for (unsigned i = 0; i < 300; i++) {
		assert_int_equal(tick(b), ROW_OPEN);
		assert_false(b->decision.changed);
	}
	/* Who does not know does not say that it is over. */
	b->answer = DECIDE_UNDEFINED;
	assert_int_equal(tick(b), ROW_OPEN);
	b->answer = DECIDE_NUMBER;
	b->open = false;
	assert_int_equal(tick(b), ROW_CLOSED);
	/* A half open one ends as well. */
	b->breaker.state = ROW_HALF_OPEN;
	b->breaker.open_until_ns = 0;
	assert_int_equal(tick(b), ROW_CLOSED);
	bench_free(b);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(without_evidence_the_policy_is_not_asked),
		cmocka_unit_test(no_verdict_changes_nothing),
		cmocka_unit_test(one_agent_of_many_opens_nothing_alone),
		cmocka_unit_test(the_quorum_is_counted_exactly),
		cmocka_unit_test(a_fleet_of_one_opens_alone_and_says_so),
		cmocka_unit_test(those_who_agree_must_have_seen_enough_calls),
		cmocka_unit_test(those_without_the_worst_must_see_it_together),
		cmocka_unit_test(rejections_are_no_vote),
		cmocka_unit_test(of_very_many_agents_a_sample_is_asked),
		cmocka_unit_test(open_times_double_up_to_the_longest),
		cmocka_unit_test(time_closed_takes_doublings_back),
		cmocka_unit_test(jitter_is_bounded_and_the_same_everywhere),
		cmocka_unit_test(permits_are_those_of_the_whole_fleet),
		cmocka_unit_test(good_probes_close_it),
		cmocka_unit_test(all_probes_back_and_few_bad_close_it),
		cmocka_unit_test(cold_windows_judge_no_probes),
		cmocka_unit_test(bad_probes_open_it_for_longer),
		cmocka_unit_test(probes_that_do_not_answer_open_it_for_as_long),
		cmocka_unit_test(an_idle_circuit_waits_for_calls),
		cmocka_unit_test(few_calls_close_it_in_the_end),
		cmocka_unit_test(with_no_agent_there_it_stays_open),
		cmocka_unit_test(a_forced_circuit_is_left_alone),
		cmocka_unit_test(
		    what_it_was_before_it_was_forced_closed_does_not_come_back),
		cmocka_unit_test(few_calls_are_judged_if_all_failed),
		cmocka_unit_test(
		    in_shadow_it_opens_until_the_policy_is_content),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
