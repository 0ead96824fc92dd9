/* Tests of the guard chain: single guards, and all of them under random proposals. */
#include "unit/decision/guards/fixture.h"

enum { TICKS = 120, ROUNDS = 200 };

TEST(the_trace_names_the_guards_that_changed_the_number)
{
	struct bench b;

	bench_init(&b, 3);
	b.settings.up_percent = 100;
	b.settings.up_replicas = 4;
	b.input.max = 6;
	assert_int_equal(propose_count(&b, 5), 5);
	assert_trace(&b, "raw 5 → final 5");
	assert_string_equal(b.decision.cause, "");
	b.input.tick_ns += S(60);
	assert_int_equal(propose_count(&b, 50), 6);
	assert_trace(&b,
	    "raw 50 → rates 10 (the rate limit is 4 or 100% more in 10 s) → bounds 6 (the maximum) → final "
	    "6");
	assert_string_equal(b.decision.cause, "bounds");
	/* If two guards cancel out, nothing is reported as limiting. */
	b.input.evidence.warm = false;
	b.input.max = 2;
	assert_int_equal(propose_count(&b, 2), 2);
	assert_int_equal(b.decision.n_trace, 4);
	assert_string_equal(b.decision.cause, "");
	bench_fini(&b);
}

TEST(missing_evidence_blocks_scale_in)
{
	static const struct decision_evidence poor[] = {
		{ .warm = false, .samples = 9, .coverage = 1, .agents_now = 1 },
		{ .warm = true, .samples = 9, .coverage = 0.89, .agents_now = 1 },
		{ .warm = true, .samples = 9, .coverage = 1, .agents_now = 0 },
	};

	for (size_t i = 0; i < ARRAY_LEN(poor); i++) {
		struct bench b;

		bench_init(&b, 5);
		b.input.evidence = poor[i];
		assert_int_equal(propose_count(&b, 4), 5);
		assert_string_equal(b.decision.cause, "freshness");
		assert_int_equal(propose_count(&b, 6), 6);
		b.input.evidence = (struct decision_evidence){
			.warm = true, .samples = 9, .coverage = 0.9, .agents_now = 1
		};
		assert_int_equal(propose_count(&b, 4), 4);
		bench_fini(&b);
	}
}

TEST(undefined_result_keeps_the_count)
{
	struct bench b;

	bench_init(&b, 5);
	assert_int_equal(decide(&b, (struct scale_proposal){ .outcome = POLICY_UNDEFINED }), 5);
	assert_trace(&b, "raw 5 (the policy returned no result: kept) → final 5");
	assert_string_equal(b.decision.cause, "undefined");
	assert_int_equal(decide(&b,
			     (struct scale_proposal){
				 .outcome = POLICY_FAILED, .reason = "p.rego:3: it is a string" }),
	    5);
	assert_trace(&b, "raw 5 (p.rego:3: it is a string: kept) → final 5");
	assert_string_equal(b.decision.cause, "failed");
	/* The bounds still apply. */
	b.input.max = 4;
	assert_int_equal(decide(&b, (struct scale_proposal){ .outcome = POLICY_UNDEFINED }), 4);
	bench_fini(&b);
}

/* An absolute count has no tolerance. */
TEST(absolute_proposal_ignores_tolerance)
{
	struct bench b;

	bench_init(&b, 45);
	assert_int_equal(propose_count(&b, 46), 46);
	assert_int_equal(propose_count(&b, 45), 45);
	bench_fini(&b);
}

/* Stabilization */

/* Computes stabilization directly from all recommendations. */
static uint32_t
brute_force(const uint32_t *proposals, unsigned now, uint32_t desired, int64_t up_s, int64_t down_s)
{
	uint32_t low = proposals[now], high = proposals[now];

	for (unsigned i = 0; i < now; i++) {
		int64_t age_s = (int64_t)(now - i) * PERIOD_S;

		if (age_s < up_s)
			low = MIN(low, proposals[i]);
		if (age_s < down_s)
			high = MAX(high, proposals[i]);
	}
	return MIN(MAX(desired, low), high);
}

TEST(stabilization_equals_brute_force)
{
	struct rng rng;

	rng_seed(&rng, 42);
	for (unsigned round = 0; round < ROUNDS; round++) {
		uint32_t proposals[TICKS + 1], spread;
		struct bench b;

		bench_init(&b, 50);
		b.settings.scale_up_stabilization_s = (int64_t)rng_below(&rng, 31) * 10;
		b.settings.scale_down_stabilization_s = (int64_t)rng_below(&rng, 31) * 10;
		spread = 1 + (uint32_t)rng_below(&rng, 20);
		/* A new target's size counts as its first recommendation. */
		proposals[0] = 50;
		for (unsigned i = 1; i <= TICKS; i++) {
			uint32_t desired = b.input.desired;

			proposals[i] = rng_below(&rng, 3) == 0 ?
			    proposals[i - 1] :
			    40 + (uint32_t)rng_below(&rng, spread);
			assert_int_equal(propose_count(&b, proposals[i]),
			    brute_force(proposals, i, desired, b.settings.scale_up_stabilization_s,
				b.settings.scale_down_stabilization_s));
		}
		bench_fini(&b);
	}
}

/* Slots are then wider than a tick, so the window is at most 1/30 too long. */
TEST(long_windows_are_never_too_short)
{
	enum { LONG = 1200 };
	static uint32_t proposals[LONG + 1];
	struct bench b;
	struct rng rng;

	rng_seed(&rng, 5);
	bench_init(&b, 50);
	b.settings.scale_down_stabilization_s = 3600;
	proposals[0] = 50;
	for (unsigned i = 1; i <= LONG; i++) {
		uint32_t desired = b.input.desired, got;

		proposals[i] = 1 + (uint32_t)(rng_below(&rng, 10) * rng_below(&rng, 10));
		got = propose_count(&b, proposals[i]);
		assert_true(got >= brute_force(proposals, i, desired, 0, 3600));
		assert_true(got <= brute_force(proposals, i, desired, 0, 3720));
		assert_true(b.memory.n_slots <= SCALE_SLOTS_MAX);
	}
	bench_fini(&b);
}

TEST(a_new_target_loses_nothing_at_its_first_tick)
{
	struct bench b;

	bench_init(&b, 5);
	b.settings.scale_down_stabilization_s = 300;
	assert_int_equal(propose_count(&b, 1), 5);
	assert_string_equal(b.decision.cause, "stabilization");
	bench_fini(&b);
}

TEST(another_policy_starts_without_recommendations)
{
	struct bench b;

	bench_init(&b, 5);
	b.settings.scale_down_stabilization_s = 300;
	b.settings.up_replicas = 4;
	b.settings.up_percent = 0;
	assert_int_equal(propose_count(&b, 40), 9);
	assert_int_equal(propose_count(&b, 4), 9);
	/* After a rollback the recommendation of 40 is dropped, but the four
	 * added replicas still count toward the rate limit. The current count
	 * becomes the first recommendation. */
	b.input.activation = 7;
	assert_int_equal(b.memory.n_ups, 1);
	assert_int_equal(propose_count(&b, 4), 9);
	assert_int_equal(b.memory.n_slots, 1);
	assert_int_equal(b.memory.slots[0].high, 9);
	b.input.tick_ns += 300 * NS_PER_S;
	assert_int_equal(propose_count(&b, 4), 4);
	assert_int_equal(b.memory.n_ups, 1);
	assert_int_equal(b.memory.n_downs, 1);
	bench_fini(&b);
}

TEST(restore_passes_rate_limits_and_is_stabilized)
{
	struct bench b;

	bench_init(&b, 2);
	b.settings.scale_down_stabilization_s = 300;
	b.settings.up_replicas = 1;
	b.settings.up_percent = 0;
	b.input.max = 10;
	b.input.restore.replicas = 12;
	b.input.restore.reason = STR("rolled back");
	b.input.activation = 7; /* This is later than the rollback. */
	assert_int_equal(propose_count(&b, 2), 2);
	b.input.restore.revision = 7;
	assert_int_equal(propose_count(&b, 3), 10);
	b.input.restore.replicas = 0;
	assert_int_equal(propose_count(&b, 3), 10);
	b.input.tick_ns += 300 * NS_PER_S;
	assert_int_equal(propose_count(&b, 3), 3);
	bench_fini(&b);
}

/* Rate limits and cooldown */

TEST(rates_are_budgets_over_past_events)
{
	struct rng rng;

	rng_seed(&rng, 77);
	for (unsigned round = 0; round < ROUNDS; round++) {
		uint32_t was[TICKS + 1];
		struct bench b;
		struct scale_settings *s = &b.settings;

		bench_init(&b, (uint32_t)rng_below(&rng, 30));
		s->up_replicas = (int64_t)rng_below(&rng, 6);
		s->up_percent = (int64_t)rng_below(&rng, 120);
		s->up_period_s = 10 + (int64_t)rng_below(&rng, 20) * 10;
		s->down_replicas = (int64_t)rng_below(&rng, 6);
		s->down_percent = (int64_t)rng_below(&rng, 101);
		s->down_period_s = 10 + (int64_t)rng_below(&rng, 20) * 10;
		was[0] = b.input.desired;
		for (unsigned i = 1; i <= TICKS; i++) {
			unsigned up = (unsigned)s->up_period_s / PERIOD_S;
			unsigned down = (unsigned)s->down_period_s / PERIOD_S;
			int64_t then, most, least;

			was[i] = propose_count(&b, (uint32_t)rng_below(&rng, 60));
			then = was[i >= up ? i - up : 0];
			most = MAX(then + s->up_replicas,
			    (then * (100 + s->up_percent) + 99) / 100);
			most = MAX(most, s->up_percent > 0 ? 1 : 0);
			assert_true(was[i] <= MAX(most, was[i - 1]));
			then = was[i >= down ? i - down : 0];
			least = MIN(then - s->down_replicas, then * (100 - s->down_percent) / 100);
			assert_true(was[i] >= MIN(least, was[i - 1]));
		}
		bench_fini(&b);
	}
}

TEST(percentage_limit_allows_one_from_zero)
{
	struct bench b;

	bench_init(&b, 0);
	b.settings.up_replicas = 0;
	b.settings.up_percent = 100;
	assert_int_equal(propose_count(&b, 8), 1);
	b.settings.up_percent = 0;
	b.input.desired = 0;
	assert_int_equal(propose_count(&b, 8), 8); /* No limit is left. */
	bench_fini(&b);
}

TEST(by_default_four_or_twice_as_many_are_added)
{
	struct bench b;

	bench_init(&b, 1);
	b.settings.up_replicas = 4;
	b.settings.up_percent = 100;
	assert_int_equal(propose_count(&b, 1000), 5);
	assert_int_equal(propose_count(&b, 1000), 10);
	assert_int_equal(propose_count(&b, 1000), 20);
	/* Fifteen seconds contain two ticks. */
	b.settings.up_period_s = 15;
	assert_int_equal(propose_count(&b, 1000), 20);
	assert_int_equal(propose_count(&b, 1000), 40);
	bench_fini(&b);
}

TEST(cool_down_stops_scale_in_only)
{
	struct bench b;

	bench_init(&b, 5);
	b.settings.cooldown_s = 60;
	assert_int_equal(propose_count(&b, 6), 6);
	for (unsigned i = 0; i < 4; i++)
		assert_int_equal(propose_count(&b, 5), 6);
	assert_string_equal(b.decision.cause, "cooldown");
	assert_int_equal(propose_count(&b, 7), 7);
	for (unsigned i = 0; i < 5; i++)
		assert_int_equal(propose_count(&b, 5), 7);
	assert_int_equal(propose_count(&b, 5), 5);
	bench_fini(&b);
}

/* Observed replicas. test_settle.c has the closed loops. */

TEST(scale_in_that_was_not_requested_yet_can_be_withdrawn)
{
	struct bench b;

	bench_init(&b, 5);
	b.relative = true;
	b.input.observed_known = b.input.requested_known = true;
	b.input.observed = 7;
	b.input.requested = 5;
	assert_int_equal(decide(&b, step(&b, 7)), 5);
	assert_string_equal(b.decision.cause, "settle");
	b.input.requested = 7;
	b.narrow = 7;
	b.settings.windows = SCALE_WINDOWS_BOTH;
	assert_int_equal(decide(&b, step(&b, 7)), 7);
	bench_fini(&b);
}

TEST(next_step_waits_for_one_window)
{
	struct bench b;

	bench_init(&b, 3);
	b.relative = true;
	b.step = 2;
	b.input.observed_known = true;
	b.input.observed = 3;
	assert_int_equal(decide(&b, step(&b, 3)), 5);
	b.input.observed = 5;
	b.input.observed_since_ns = b.input.tick_ns + S(PERIOD_S);
	for (int s = 0; s < b.settings.window_s; s += PERIOD_S)
		assert_int_equal(decide(&b, step(&b, 5)), 5);
	assert_trace(&b, "raw 7 → settle 5 (the metrics may still describe 3 replicas) → final 5");
	assert_int_equal(decide(&b, step(&b, 5)), 7);
	bench_fini(&b);
}

TEST(absolute_proposal_does_not_wait)
{
	struct bench b;

	bench_init(&b, 3);
	b.input.observed_known = true;
	b.input.observed = 3;
	assert_int_equal(propose_count(&b, 6), 6);
	assert_int_equal(propose_count(&b, 9), 9);
	assert_int_equal(propose_count(&b, 2), 2);
	bench_fini(&b);
}

TEST(a_target_without_progress_is_stuck)
{
	struct bench b;

	bench_init(&b, 3);
	b.relative = true;
	b.step = 2;
	b.input.observed_known = true;
	b.input.observed = 3;
	assert_int_equal(decide(&b, step(&b, 3)), 5);
	for (unsigned i = 0; i < 12; i++) {
		decide(&b, step(&b, 3));
		assert_false(b.decision.stuck);
	}
	b.input.observed = 4; /* Progress restarts the timer. */
	for (unsigned i = 0; i < 12; i++) {
		decide(&b, step(&b, 4));
		assert_false(b.decision.stuck);
	}
	assert_int_equal(decide(&b, step(&b, 4)), 6);
	bench_fini(&b);
}

TEST(target_is_stuck_until_it_converges)
{
	struct bench b;

	bench_init(&b, 5);
	b.relative = true;
	b.input.observed_known = true;
	b.input.observed = 3;
	for (unsigned i = 0; i < 13; i++)
		assert_int_equal(decide(&b, step(&b, 3)), 5);
	assert_true(b.decision.stuck);
	/* The proposal exceeds the observed count, so the desired count is not
	 * lowered. */
	b.step = 1;
	assert_int_equal(decide(&b, step(&b, 3)), 5);
	b.step = -1;
	for (uint32_t n = 4; n >= 2; n--)
		assert_int_equal(decide(&b, step(&b, 3)), n);
	b.input.observed = 2;
	b.step = 0;
	decide(&b, step(&b, 2));
	assert_false(b.decision.stuck);
	bench_fini(&b);
}

TEST(new_decision_restarts_progress_timer)
{
	struct bench b;

	bench_init(&b, 5);
	b.input.observed_known = true;
	b.input.observed = 3;
	for (unsigned i = 0; i < 10; i++)
		propose_count(&b, 5);
	propose_count(&b, 6);
	for (unsigned i = 0; i < 12; i++) {
		propose_count(&b, 6);
		assert_false(b.decision.stuck);
	}
	propose_count(&b, 6);
	assert_true(b.decision.stuck);
	bench_fini(&b);
}

TEST(observe_mode_does_not_wait)
{
	struct bench b;

	bench_init(&b, 5);
	b.input.observe = b.input.observed_known = true;
	b.input.observed = 9;
	for (unsigned i = 0; i < 20; i++)
		propose_count(&b, 5);
	assert_false(b.decision.stuck);
	assert_int_equal(propose_count(&b, 6), 6);
	bench_fini(&b);
}

/* The whole chain */

static void
randomize(struct bench *b, struct rng *rng)
{
	struct scale_settings *s = &b->settings;

	scale_settings_init(s);
	s->scale_down_stabilization_s = (int64_t)rng_below(rng, 400);
	s->scale_up_stabilization_s = (int64_t)rng_below(rng, 100);
	s->cooldown_s = (int64_t)rng_below(rng, 100);
	b->input.min = (uint32_t)rng_below(rng, 10);
	b->input.max = b->input.min + (uint32_t)rng_below(rng, 40);
	b->input.desired = b->input.min;
}

static void
random_tick(struct bench *b, struct rng *rng)
{
	struct scale_input *in = &b->input;

	in->evidence = (struct decision_evidence){ rng_below(rng, 9) != 0, rng_below(rng, 3),
		rng_double(rng), (unsigned)rng_below(rng, 3) };
	in->evidence.rate = rng_double(rng) * 20;
	in->evidence.rate_before = rng_double(rng) * 20;
	in->observed_since_ns = in->tick_ns - S(rng_below(rng, 20));
	in->observed_known = rng_below(rng, 4) != 0;
	in->observed = (uint32_t)rng_below(rng, 50);
	if (rng_below(rng, 30) == 0)
		in->activation++;
	b->relative = rng_below(rng, 2) == 0;
	b->step = 1;
	in->proposal = number((uint32_t)rng_below(rng, 200));
	if (rng_below(rng, 8) == 0)
		in->proposal.outcome = POLICY_FAILED;
}

TEST(random_ticks_respect_bounds_and_evidence)
{
	struct rng rng;

	rng_seed(&rng, 1234);
	for (unsigned round = 0; round < ROUNDS; round++) {
		struct bench b;

		bench_init(&b, 0);
		randomize(&b, &rng);
		for (unsigned i = 0; i < TICKS; i++) {
			const struct decision_evidence *e = &b.input.evidence;
			uint32_t before = b.input.desired;

			random_tick(&b, &rng);
			decide(&b, b.input.proposal);
			assert_in_range(b.decision.desired, b.input.min, b.input.max);
			if (!e->warm || e->coverage < 0.5 || e->agents_now == 0)
				assert_true(b.decision.desired >= before);
		}
		bench_fini(&b);
	}
}

TEST(override_yields_only_to_spec_bounds)
{
	struct bench b;

	bench_init(&b, 5);
	b.input.min = 2;
	b.input.max = 8;
	b.input.override = "set by 0@1";
	b.input.override_replicas = 7;
	assert_int_equal(propose_count(&b, 3), 7);
	assert_trace(&b, "raw 3 → override 7 (set by 0@1) → final 7");
	assert_string_equal(b.decision.cause, "override");
	/* The override is traced even without a change, evidence or a result. */
	b.input.evidence = (struct decision_evidence){ 0 };
	assert_int_equal(propose_count(&b, 6), 7);
	assert_string_equal(b.decision.cause, "override");
	assert_int_equal(decide(&b,
			     (struct scale_proposal){
				 .outcome = POLICY_FAILED, .reason = "broken" }),
	    7);
	assert_string_equal(b.decision.cause, "override");
	b.input.override_replicas = 100;
	assert_int_equal(propose_count(&b, 3), 8);
	b.input.override_replicas = 0;
	assert_int_equal(propose_count(&b, 3), 2);
	bench_fini(&b);
}

/* A new leader has only the encoded state, and must decide identically. */
TEST(decoded_state_decides_identically)
{
	struct rng rng;

	rng_seed(&rng, 4321);
	for (unsigned round = 0; round < ROUNDS / 4; round++) {
		struct scale_memory other = { 0 };
		struct bench b;

		bench_init(&b, 0);
		randomize(&b, &rng);
		for (unsigned i = 0; i < TICKS; i++) {
			struct scale_decision decision;
			struct scale_input in;

			random_tick(&b, &rng);
			in = b.input;
			in.tick_ns += S(PERIOD_S);
			if (i > 0)
				assert_int_equal(scale_memory_read(scale_memory_value(b.arena,
								       &b.memory),
						     &other, NULL),
				    OK);
			decide(&b, b.input.proposal);
			scale_decide(b.arena, &in, &other, &decision);
			assert_int_equal(decision.desired, b.decision.desired);
			assert_true(value_eq(scale_memory_value(b.arena, &other),
			    scale_memory_value(b.arena, &b.memory)));
		}
		bench_fini(&b);
	}
}
