/* Guards that ask what a proposal rests on. */
#include "bench.h"

enum { ROUNDS = 200, TICKS = 100 };

/* -- two windows ---------------------------------------------------------- */

static void
scale_in_goes_as_far_as_both_windows_ask(void **state)
{
	static const struct {
		int mode, long_window, narrow, want;
	} cases[] = {
		{ SCALE_WINDOWS_OFF, 4, 9, 4 },
		{ SCALE_WINDOWS_IN, 4, 6, 6 },
		{ SCALE_WINDOWS_IN, 4, 12, 10 },
		{ SCALE_WINDOWS_IN, 4, 3, 4 },
		{ SCALE_WINDOWS_IN, 4, -1, 4 }, /* no calls: no objection */
		{ SCALE_WINDOWS_IN, 14, 3, 14 },
		{ SCALE_WINDOWS_BOTH, 14, 12, 12 },
		{ SCALE_WINDOWS_BOTH, 12, 14, 14 }, /* it says how many */
		{ SCALE_WINDOWS_BOTH, 14, -1, 10 }, /* no calls, none for it */
		{ SCALE_WINDOWS_PANIC, 14, -1, 10 },
		{ SCALE_WINDOWS_BOTH, 14, 3, 10 },
		{ SCALE_WINDOWS_BOTH, 4, 12, 10 },
		{ SCALE_WINDOWS_BOTH, 10, 20, 10 },
		{ SCALE_WINDOWS_PANIC, 10, 20, 20 },
		{ SCALE_WINDOWS_PANIC, 14, 12, 14 },
		{ SCALE_WINDOWS_PANIC, 4, 12, 12 },
		{ SCALE_WINDOWS_PANIC, 4, 5, 5 },
	};

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct bench b;
		uint32_t got;

		bench_init(&b, 10);
		b.settings.windows = cases[i].mode;
		b.narrow = cases[i].narrow;
		got = ask(&b, (uint32_t)cases[i].long_window);
		if (got != (uint32_t)cases[i].want)
			fail_msg("case %zu: %u", i, got);
		bench_fini(&b);
	}
}

static void
the_short_window_is_not_asked_where_it_cannot_matter(void **state)
{
	struct bench b;

	UNUSED(state);
	bench_init(&b, 10);
	b.settings.windows = SCALE_WINDOWS_IN;
	ask(&b, 10);
	ask(&b, 12);
	assert_int_equal(b.asked, 0);
	bench_fini(&b);
}

/* The load rose once, for 14: the long window holds what was before, and says 20
 * when there are 14, or 12 when 18 are due. */
static void
while_it_grows_the_short_window_alone_counts(void **state)
{
	struct bench b;

	UNUSED(state);
	bench_init(&b, 10);
	b.settings.windows = SCALE_WINDOWS_BOTH;
	b.narrow = 14;
	assert_int_equal(ask(&b, 11), 14);
	assert_int_equal(ask(&b, 20), 14);
	b.narrow = 18;
	assert_int_equal(ask(&b, 12), 18);
	/* A minute later both must ask. */
	b.input.tick_ns += S(60);
	b.narrow = 30;
	assert_int_equal(ask(&b, 18), 18);
	bench_fini(&b);
}

/* -- two thresholds ------------------------------------------------------- */

static void
each_direction_has_its_tolerance(void **state)
{
	struct scale_proposal p = number(11);
	struct bench b;

	UNUSED(state);
	bench_init(&b, 10);
	b.settings.up_tolerance = 5;
	b.settings.down_tolerance = 40;
	p.has_ratio = true;
	p.ratio = 1.05;
	assert_int_equal(decide(&b, p), 10);
	p.ratio = 1.06;
	assert_int_equal(decide(&b, p), 11);
	b.input.desired = 10;
	p = number(7);
	p.has_ratio = true;
	p.ratio = 0.65;
	assert_int_equal(decide(&b, p), 10);
	assert_string_equal(b.decision.cause, "thresholds");
	p.replicas = 6;
	p.ratio = 0.55;
	assert_int_equal(decide(&b, p), 6);
	bench_fini(&b);
}

static const struct scale_metric band[] = { { .name = { "cpu_avg", 7 },
	.has_above = true, .has_below = true, .above = 0.7, .below = 0.4 } };

static void
between_two_thresholds_nothing_moves(void **state)
{
	struct bench b;

	UNUSED(state);
	bench_init(&b, 10);
	b.settings.metrics = (struct setting_metrics){ band, 1 };
	b.cpu_avg = 0.5;
	assert_int_equal(ask(&b, 8), 10);
	assert_string_equal(b.decision.cause, "thresholds");
	assert_int_equal(ask(&b, 12), 10);
	assert_string_equal(b.decision.cause, "thresholds");
	b.cpu_avg = 0.39;
	assert_int_equal(ask(&b, 8), 8);
	b.cpu_avg = 0.71;
	assert_int_equal(ask(&b, 12), 12);
	bench_fini(&b);
}

/* As the HPA does it: what is missing stops scale-in, and nothing else. */
static void
a_missing_metric_stops_scale_in_only(void **state)
{
	struct scale_metric optional = band[0];
	struct bench b;

	UNUSED(state);
	bench_init(&b, 10);
	b.settings.metrics = (struct setting_metrics){ band, 1 };
	b.cpu_avg = -1;
	assert_int_equal(ask(&b, 8), 10);
	assert_trace(&b, "raw 8 → thresholds 10 (cpu_avg is missing) → "
	    "final 10");
	assert_int_equal(ask(&b, 12), 12);
	optional.optional = true;
	b.settings.metrics = (struct setting_metrics){ &optional, 1 };
	assert_int_equal(ask(&b, 8), 8);
	bench_fini(&b);
}

static void
a_missing_proposal_stops_scale_in_only(void **state)
{
	struct scale_proposal p = number(8);
	struct bench b;

	UNUSED(state);
	bench_init(&b, 10);
	p.parts = "queue 8";
	p.missing = "cpu";
	assert_int_equal(decide(&b, p), 10);
	assert_trace(&b, "raw 8 (queue 8) → conflict 10 (the proposal cpu is "
	    "missing) → final 10");
	p.replicas = 12;
	assert_int_equal(decide(&b, p), 12);
	bench_fini(&b);
}

/* -- N of M --------------------------------------------------------------- */

static void
so_many_of_the_last_ticks_must_ask(void **state)
{
	struct bench b;

	UNUSED(state);
	bench_init(&b, 10);
	b.settings.down_votes = 3;
	b.settings.down_ticks = 5;
	assert_int_equal(ask(&b, 8), 10);
	assert_int_equal(ask(&b, 8), 10);
	assert_int_equal(ask(&b, 10), 10);
	assert_int_equal(ask(&b, 10), 10);
	/* Two of the last five were long ago by now. */
	assert_int_equal(ask(&b, 10), 10);
	assert_int_equal(ask(&b, 8), 10);
	assert_int_equal(ask(&b, 8), 10);
	assert_trace(&b, "raw 8 → votes 10 (2 of 5 ticks asked for it, 3 "
	    "must) → final 10");
	assert_int_equal(ask(&b, 8), 8);
	bench_fini(&b);
}

static void
votes_equal_brute_force(void **state)
{
	struct rng rng;

	UNUSED(state);
	rng_seed(&rng, 31);
	for (unsigned round = 0; round < ROUNDS; round++) {
		int signs[TICKS];
		struct bench b;

		bench_init(&b, 50);
		b.settings.up_ticks = 1 + (int64_t)rng_below(&rng, 32);
		b.settings.down_ticks = 1 + (int64_t)rng_below(&rng, 32);
		b.settings.up_votes = 1 +
		    (int64_t)rng_below(&rng, (uint64_t)b.settings.up_ticks);
		b.settings.down_votes = 1 +
		    (int64_t)rng_below(&rng, (uint64_t)b.settings.down_ticks);
		for (int i = 0; i < TICKS; i++) {
			int64_t of, votes = 0;
			uint32_t got;

			signs[i] = (int)rng_below(&rng, 3) - 1;
			b.input.desired = 50;
			got = ask(&b, (uint32_t)(50 + signs[i]));
			of = signs[i] > 0 ? b.settings.up_ticks :
			    b.settings.down_ticks;
			for (int k = i; k >= 0 && k > i - of; k--)
				votes += signs[k] == signs[i];
			assert_int_equal(got, 50 + (votes >= (signs[i] > 0 ?
			    b.settings.up_votes : b.settings.down_votes) ?
			    signs[i] : 0));
		}
		bench_fini(&b);
	}
}

/* -- what if -------------------------------------------------------------- */

/* Ten replicas at 30 %, where each should have 60 %: five would do. */
static void
scale_in_stops_where_it_would_come_back(void **state)
{
	struct bench b;

	UNUSED(state);
	bench_init(&b, 10);
	b.settings.what_if = 1;
	b.per_replica = 0.6;
	b.cpu_avg = 0.3;
	/* A policy that overdoes it: with two it would ask for five. */
	assert_int_equal(ask(&b, 2), 5);
	assert_trace(&b, "raw 2 → what_if 5 (with 2 the policy would ask for "
	    "5) → final 5");
	assert_in_range(b.asked, 1, SCALE_WHAT_IF_MAX);
	assert_int_equal(ask(&b, 5), 5);
	bench_fini(&b);
}

static void
a_projection_needs_a_metric_that_is_inverse_to_size(void **state)
{
	struct scale_metric flat = { .name = { "cpu_avg", 7 } };
	struct bench b;

	UNUSED(state);
	bench_init(&b, 10);
	b.settings.what_if = 1;
	b.settings.metrics = (struct setting_metrics){ &flat, 1 };
	b.per_replica = 0.6;
	b.cpu_avg = 0.3;
	assert_int_equal(ask(&b, 2), 2);
	assert_int_equal(b.asked, 0);
	bench_fini(&b);
}

static void
what_is_taken_away_is_never_asked_back_at_once(void **state)
{
	struct rng rng;

	UNUSED(state);
	rng_seed(&rng, 8);
	for (unsigned round = 0; round < ROUNDS * 20; round++) {
		uint32_t desired = 1 + (uint32_t)rng_below(&rng, 300), n;
		struct bench b;

		bench_init(&b, desired);
		b.settings.what_if = 1;
		b.per_replica = 0.1 + rng_double(&rng);
		b.cpu_avg = rng_double(&rng);
		n = ask(&b, (uint32_t)rng_below(&rng, desired + 1));
		assert_in_range(b.asked, 0, SCALE_WHAT_IF_MAX);
		if (n < desired && n != 0)
			assert_true(ceil(b.cpu_avg * desired /
			    b.per_replica - 1e-9) <= n);
		bench_fini(&b);
	}
}

/* -- freshness by duration ------------------------------------------------ */

static void
without_evidence_for_long_the_fallback_holds(void **state)
{
	struct bench b;

	UNUSED(state);
	bench_init(&b, 3);
	b.settings.fallback_replicas = 6;
	b.settings.fallback_s = 60;
	b.input.evidence.agents_now = 0;
	for (int i = 0; i < 6; i++)
		assert_int_equal(ask(&b, 1), 3);
	assert_int_equal(ask(&b, 1), 6);
	assert_string_equal(b.decision.cause, "fallback");
	/* A gap that ends begins anew. */
	b.input.evidence.agents_now = 3;
	assert_int_equal(ask(&b, 3), 3);
	b.input.evidence.agents_now = 0;
	for (int i = 0; i < 6; i++)
		assert_int_equal(ask(&b, 1), 3);
	/* More than the fallback stays. */
	b.input.desired = 9;
	assert_int_equal(ask(&b, 1), 9);
	bench_fini(&b);
}

/* Each night would end with the fallback, and it would stay. */
static void
a_target_that_nobody_calls_needs_no_fallback(void **state)
{
	struct bench b;

	UNUSED(state);
	bench_init(&b, 3);
	b.settings.fallback_replicas = 6;
	b.settings.fallback_s = 60;
	b.input.evidence.samples = 0;
	for (int i = 0; i < 20; i++)
		assert_int_equal(ask(&b, 1), 1);
	/* Where calls are due to take away, it keeps what it has. */
	b.settings.min_samples = 1;
	b.input.desired = 3;
	for (int i = 0; i < 20; i++)
		assert_int_equal(ask(&b, 1), 3);
	assert_string_equal(b.decision.cause, "freshness");
	bench_fini(&b);
}

static void
a_policy_that_fails_for_long_is_no_evidence(void **state)
{
	struct scale_proposal failed = { .answer = DECIDE_FAILED };
	struct bench b;

	UNUSED(state);
	bench_init(&b, 3);
	b.settings.fallback_replicas = 6;
	b.settings.fallback_s = 60;
	for (int i = 0; i < 6; i++)
		assert_int_equal(decide(&b, failed), 3);
	assert_int_equal(decide(&b, failed), 6);
	bench_fini(&b);
}

/* -- monotony ------------------------------------------------------------- */

/* The same tick with worse evidence never ends with fewer replicas. */
static void
less_evidence_never_takes_more_away(void **state)
{
	struct rng rng;

	UNUSED(state);
	rng_seed(&rng, 2024);
	for (unsigned round = 0; round < ROUNDS * 10; round++) {
		struct bench good, poor;

		bench_init(&good, 1 + (uint32_t)rng_below(&rng, 40));
		good.settings.windows = (int64_t)rng_below(&rng, 4);
		good.settings.down_votes = 1 + (int64_t)rng_below(&rng, 2);
		good.settings.down_ticks = 3;
		good.narrow = (int)rng_below(&rng, 50) - 5;
		good.settings.down_window_s = (int64_t)rng_below(&rng, 60);
		for (int i = 0; i < 5; i++)
			ask(&good, (uint32_t)rng_below(&rng, 50));
		poor = good;
		poor.input.ctx = &poor;
		poor.input.settings = &poor.settings;
		poor.input.evidence = (struct decide_evidence){
			.warm = rng_below(&rng, 2) == 0,
			.samples = rng_below(&rng, 2),
			.coverage = rng_double(&rng),
			.agents_now = (unsigned)rng_below(&rng, 3) };
		ask(&good, (uint32_t)rng_below(&rng, 50));
		ask(&poor, good.input.proposal.replicas);
		assert_true(poor.decision.desired >= good.decision.desired);
		bench_fini(&good);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(scale_in_goes_as_far_as_both_windows_ask),
		cmocka_unit_test(
		    the_short_window_is_not_asked_where_it_cannot_matter),
		cmocka_unit_test(while_it_grows_the_short_window_alone_counts),
		cmocka_unit_test(each_direction_has_its_tolerance),
		cmocka_unit_test(between_two_thresholds_nothing_moves),
		cmocka_unit_test(a_missing_metric_stops_scale_in_only),
		cmocka_unit_test(a_missing_proposal_stops_scale_in_only),
		cmocka_unit_test(so_many_of_the_last_ticks_must_ask),
		cmocka_unit_test(votes_equal_brute_force),
		cmocka_unit_test(scale_in_stops_where_it_would_come_back),
		cmocka_unit_test(
		    a_projection_needs_a_metric_that_is_inverse_to_size),
		cmocka_unit_test(
		    what_is_taken_away_is_never_asked_back_at_once),
		cmocka_unit_test(without_evidence_for_long_the_fallback_holds),
		cmocka_unit_test(a_target_that_nobody_calls_needs_no_fallback),
		cmocka_unit_test(a_policy_that_fails_for_long_is_no_evidence),
		cmocka_unit_test(less_evidence_never_takes_more_away),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
