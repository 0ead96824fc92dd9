/* Tests of the guards that check the evidence for a proposal, and of the fallback. */
#include "fixture.h"

enum { ROUNDS = 200, TICKS = 100 };

/* Long and short window */

TEST(scale_in_is_limited_by_both_windows)
{
	static const struct {
		int mode, long_window, narrow, want;
	} cases[] = {
		{ SCALE_WINDOWS_OFF, 4, 9, 4 },
		{ SCALE_WINDOWS_IN, 4, 6, 6 },
		{ SCALE_WINDOWS_IN, 4, 12, 10 },
		{ SCALE_WINDOWS_IN, 4, 3, 4 },
		{ SCALE_WINDOWS_IN, 4, -1, 4 }, /* No calls: scale-in is allowed. */
		{ SCALE_WINDOWS_IN, 14, 3, 14 },
		{ SCALE_WINDOWS_BOTH, 14, 12, 14 }, /* It never reduces a scale-out. */
		{ SCALE_WINDOWS_BOTH, 12, 14, 14 }, /* The short window sets the size. */
		{ SCALE_WINDOWS_BOTH, 14, -1, 14 },
		{ SCALE_WINDOWS_PANIC, 14, -1, 14 },
		{ SCALE_WINDOWS_BOTH, 14, 3, 14 },
		{ SCALE_WINDOWS_BOTH, 4, 12, 10 },
		{ SCALE_WINDOWS_BOTH, 10, 20, 10 },
		{ SCALE_WINDOWS_PANIC, 10, 20, 20 },
		{ SCALE_WINDOWS_PANIC, 14, 12, 14 },
		{ SCALE_WINDOWS_PANIC, 4, 12, 12 },
		{ SCALE_WINDOWS_PANIC, 4, 5, 5 },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct bench b;
		uint32_t got;

		bench_init(&b, 10);
		b.settings.windows = cases[i].mode;
		b.narrow = cases[i].narrow;
		got = propose_count(&b, (uint32_t)cases[i].long_window);
		if (got != (uint32_t)cases[i].want)
			fail_msg("case %zu: %u", i, got);
		bench_fini(&b);
	}
}

TEST(short_window_is_skipped_if_irrelevant)
{
	struct bench b;

	bench_init(&b, 10);
	b.settings.windows = SCALE_WINDOWS_IN;
	propose_count(&b, 10);
	propose_count(&b, 12);
	assert_int_equal(b.n_evaluations, 0);
	bench_fini(&b);
}

/* The long window lags, so it proposes 11 when 14 are needed, and 12 when 18 are. */
TEST(short_window_decides_during_scale_out)
{
	struct bench b;

	bench_init(&b, 10);
	b.settings.windows = SCALE_WINDOWS_BOTH;
	b.narrow = 14;
	assert_int_equal(propose_count(&b, 11), 14);
	b.narrow = 18;
	assert_int_equal(propose_count(&b, 12), 18);
	/* A minute later both windows must agree again. */
	b.input.tick_ns += S(60);
	b.narrow = 30;
	assert_int_equal(propose_count(&b, 18), 18);
	bench_fini(&b);
}

/* The short window proposes less or nothing, and replicas are still missing or
 * starting. */
TEST(absolute_scale_out_is_never_delayed)
{
	struct bench b;

	for (int narrow = -1; narrow < 20; narrow += 5) {
		bench_init(&b, 4);
		scale_settings_init(&b.settings);
		b.narrow = narrow;
		b.input.observed_known = b.input.ready_known = true;
		b.input.observed = b.input.ready = 4;
		assert_int_equal(propose_count(&b, 20), 20);
		assert_int_equal(propose_count(&b, 21), 21);
		b.input.observed = 21;
		b.input.observed_since_ns = b.input.tick_ns + S(PERIOD_S);
		assert_int_equal(propose_count(&b, 22), 22);
		bench_fini(&b);
	}
}

/* Missing evidence */

/* As in the HPA, a missing metric blocks only scale-in. */
TEST(a_missing_metric_stops_scale_in_only)
{
	struct bench b;

	bench_init(&b, 10);
	b.input.evidence.missing_metrics = "cpu_avg is missing";
	assert_int_equal(propose_count(&b, 8), 10);
	assert_trace(&b, "raw 8 → freshness 10 (cpu_avg is missing) → final 10");
	assert_int_equal(propose_count(&b, 12), 12);
	b.input.evidence.missing_metrics = NULL;
	assert_int_equal(propose_count(&b, 8), 8);
	bench_fini(&b);
}

/* Consecutive ticks */

TEST(scale_in_needs_consecutive_votes)
{
	struct bench b;

	bench_init(&b, 10);
	b.settings.scale_down_stabilization_s = 3 * PERIOD_S;
	assert_int_equal(propose_count(&b, 8), 10);
	assert_int_equal(propose_count(&b, 8), 10);
	assert_int_equal(propose_count(&b, 10), 10); /* The count of votes restarts. */
	assert_int_equal(propose_count(&b, 8), 10);
	assert_int_equal(propose_count(&b, 8), 10);
	assert_trace(&b,
	    "raw 8 → stabilization 10 (the highest proposal of the last 30 s) → final 10");
	assert_int_equal(propose_count(&b, 8), 8);
	bench_fini(&b);
}

/* A stabilization window of N periods requires N consecutive ticks. */
TEST(votes_equal_brute_force)
{
	struct rng rng;

	rng_seed(&rng, 31);
	for (unsigned round = 0; round < ROUNDS; round++) {
		int64_t up_votes = 1 + (int64_t)rng_below(&rng, 5), votes = 0;
		int64_t down_votes = 1 + (int64_t)rng_below(&rng, 5);
		int sign = 0;
		struct bench b;

		bench_init(&b, 50);
		b.settings.scale_up_stabilization_s = up_votes * PERIOD_S;
		b.settings.scale_down_stabilization_s = down_votes * PERIOD_S;
		for (int i = 0; i < TICKS; i++) {
			int next = rng_below(&rng, 2) == 0 ? sign : (int)rng_below(&rng, 3) - 1;

			votes = next == sign ? votes + 1 : 1;
			sign = next;
			b.input.desired = 50;
			assert_int_equal(propose_count(&b, (uint32_t)(50 + sign)),
			    50 + (votes >= (sign > 0 ? up_votes : down_votes) ? sign : 0));
		}
		bench_fini(&b);
	}
}

/* Scale-in check */

/* Ten replicas at 30% with a target of 60% need five. */
TEST(scale_in_stops_before_triggering_scale_out)
{
	struct bench b;

	bench_init(&b, 10);
	b.settings.scale_in_check = 1;
	b.per_replica = 0.6;
	b.cpu_avg = 0.3;
	/* The policy overshoots: with two replicas it would propose five. */
	assert_int_equal(propose_count(&b, 2), 5);
	assert_trace(&b, "raw 2 → scale_in_check 5 (with 2 the policy would propose 5) → final 5");
	assert_in_range(b.n_evaluations, 1, SCALE_WHAT_IF_MAX);
	assert_int_equal(propose_count(&b, 5), 5);
	bench_fini(&b);
}

TEST(a_projection_needs_a_metric_that_is_inverse_to_size)
{
	struct bench b;

	bench_init(&b, 10);
	b.settings.scale_in_check = 1;
	b.input.lacks_inverse_metric = true;
	b.per_replica = 0.6;
	b.cpu_avg = 0.3;
	assert_int_equal(propose_count(&b, 2), 2);
	assert_int_equal(b.n_evaluations, 0);
	bench_fini(&b);
}

TEST(scale_in_is_never_reversed_immediately)
{
	struct rng rng;

	rng_seed(&rng, 8);
	for (unsigned round = 0; round < ROUNDS * 20; round++) {
		uint32_t desired = 1 + (uint32_t)rng_below(&rng, 300), n;
		struct bench b;

		bench_init(&b, desired);
		b.settings.scale_in_check = 1;
		b.per_replica = 0.1 + rng_double(&rng);
		b.cpu_avg = rng_double(&rng);
		n = propose_count(&b, (uint32_t)rng_below(&rng, desired + 1));
		assert_in_range(b.n_evaluations, 0, SCALE_WHAT_IF_MAX);
		if (n < desired && n != 0)
			assert_true(ceil(b.cpu_avg * desired / b.per_replica - 1e-9) <= n);
		bench_fini(&b);
	}
}

/* Fallback */

TEST(without_evidence_for_long_the_fallback_holds)
{
	struct bench b;

	bench_init(&b, 3);
	b.settings.fallback_replicas = 6;
	b.input.evidence.agents_now = 0;
	for (int s = 0; s < 180; s += PERIOD_S)
		assert_int_equal(propose_count(&b, 1), 3);
	assert_int_equal(propose_count(&b, 1), 6);
	assert_string_equal(b.decision.cause, "fallback");
	/* Evidence restarts the timer. */
	b.input.evidence.agents_now = 3;
	assert_int_equal(propose_count(&b, 3), 3);
	b.input.evidence.agents_now = 0;
	for (int s = 0; s < 180; s += PERIOD_S)
		assert_int_equal(propose_count(&b, 1), 3);
	/* A count above the fallback is kept. */
	b.input.desired = 9;
	assert_int_equal(propose_count(&b, 1), 9);
	bench_fini(&b);
}

/* Otherwise every idle night would raise the target to its fallback. */
TEST(idle_target_does_not_use_fallback)
{
	struct bench b;

	bench_init(&b, 3);
	b.settings.fallback_replicas = 6;
	b.settings.fallback_s = 60;
	b.input.evidence.samples = 0;
	for (int i = 0; i < 20; i++)
		assert_int_equal(propose_count(&b, 1), 1);
	bench_fini(&b);
}

TEST(a_policy_that_fails_for_long_is_no_evidence)
{
	struct scale_proposal failed = { .outcome = POLICY_FAILED };
	struct bench b;

	bench_init(&b, 3);
	b.settings.fallback_replicas = 6;
	b.settings.fallback_s = 60;
	for (int i = 0; i < 6; i++)
		assert_int_equal(decide(&b, failed), 3);
	assert_int_equal(decide(&b, failed), 6);
	bench_fini(&b);
}

/* Monotonicity */

/* The same tick with less evidence never yields fewer replicas. */
TEST(less_evidence_never_removes_more_replicas)
{
	struct rng rng;

	rng_seed(&rng, 2024);
	for (unsigned round = 0; round < ROUNDS * 10; round++) {
		struct bench good, poor;

		bench_init(&good, 1 + (uint32_t)rng_below(&rng, 40));
		good.settings.windows = (int64_t)rng_below(&rng, 4);
		good.narrow = (int)rng_below(&rng, 50) - 5;
		good.settings.scale_down_stabilization_s = (int64_t)rng_below(&rng, 60);
		for (int i = 0; i < 5; i++)
			propose_count(&good, (uint32_t)rng_below(&rng, 50));
		poor = good;
		poor.input.ctx = &poor;
		poor.input.settings = &poor.settings;
		poor.input.evidence = (struct decision_evidence){ .warm = rng_below(&rng, 2) == 0,
			.samples = rng_below(&rng, 2),
			.coverage = rng_double(&rng),
			.agents_now = (unsigned)rng_below(&rng, 3) };
		propose_count(&good, (uint32_t)rng_below(&rng, 50));
		propose_count(&poor, good.input.proposal.replicas);
		assert_true(poor.decision.desired >= good.decision.desired);
		bench_fini(&good);
	}
}

TEST(p99_in_the_overflow_bucket_blocks_only_scale_in)
{
	struct bench b;

	bench_init(&b, 10);
	b.input.evidence.p99_overflows = true;
	assert_int_equal(propose_count(&b, 4), 10);
	b.input.evidence.p99_overflows = false;
	assert_int_equal(propose_count(&b, 4), 4);
	b.input.evidence.p99_overflows = true;
	assert_int_equal(propose_count(&b, 12), 12);
	bench_fini(&b);
}
