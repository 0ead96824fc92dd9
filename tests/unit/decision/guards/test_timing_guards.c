/* Tests of the rate, cooldown and zero guards, and of the limit freeze. */
#include "unit/decision/guards/fixture.h"

enum { ROUNDS = 200, TICKS = 200 };

/* Rate limits */

TEST(select_chooses_between_rate_limits)
{
	static const struct {
		int64_t select, replicas, percent;
		uint32_t up, down;
	} cases[] = {
		{ SCALE_SELECT_MAX, 4, 10, 24, 16 },
		{ SCALE_SELECT_MAX, 1, 50, 30, 10 },
		{ SCALE_SELECT_MIN, 4, 10, 22, 18 },
		{ SCALE_SELECT_MIN, 1, 50, 21, 19 },
		/* A limit of 0 is unused; it does not block scaling. */
		{ SCALE_SELECT_MIN, 0, 50, 30, 10 },
		{ SCALE_SELECT_MIN, 3, 0, 23, 17 },
		{ SCALE_SELECT_MAX, 0, 0, 1000, 20 },
		{ SCALE_SELECT_MIN, 0, 0, 1000, 20 },
		{ SCALE_SELECT_DISABLED, 4, 100, 20, 20 },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct bench b;

		bench_init(&b, 20);
		b.settings.up_select = b.settings.down_select = cases[i].select;
		b.settings.up_replicas = b.settings.down_replicas = cases[i].replicas;
		b.settings.up_percent = b.settings.down_percent = cases[i].percent;
		assert_int_equal(propose_count(&b, 1000), cases[i].up);
		bench_fini(&b);
		b.arena = arena_new();
		b.memory = (struct scale_memory){ 0 };
		b.input.desired = 20;
		assert_int_equal(propose_count(&b, 0), cases[i].down);
		bench_fini(&b);
	}
}

TEST(disabled_direction_does_not_undo_a_recent_step)
{
	for (int up = 0; up < 2; up++) {
		uint32_t size = up ? 10 : 30;
		struct bench b;

		bench_init(&b, 20);
		b.settings.up_period_s = b.settings.down_period_s = 60;
		*(up ? &b.settings.up_select : &b.settings.down_select) = SCALE_SELECT_DISABLED;
		assert_int_equal(propose_count(&b, size), size);
		assert_int_equal(propose_count(&b, 20), size);
		bench_fini(&b);
	}
}

/* Scale to zero */

TEST(zero_cooldown_delays_only_the_last_replica)
{
	static const uint32_t steps[][2] = { { 0, 1 }, { 0, 1 }, { 1, 1 }, { 0, 1 }, { 0, 1 },
		{ 0, 0 }, { 0, 0 } };
	const struct scale_proposal undefined = { .outcome = POLICY_UNDEFINED };
	struct bench b;

	bench_init(&b, 5);
	b.settings.cooldown_s = 0;
	b.settings.zero_cooldown_s = 2 * PERIOD_S;
	for (size_t i = 0; i < ARRAY_LEN(steps); i++)
		assert_int_equal(propose_count(&b, steps[i][0]), steps[i][1]);
	/* A scheduled period of a target without metrics has just ended. */
	b.memory = (struct scale_memory){ .floor = 5 };
	b.input.desired = 5;
	b.input.evidence.samples = 0;
	for (int i = 0; i < 3; i++)
		assert_int_equal(decide(&b, undefined), i < 2);
	bench_fini(&b);
}

TEST(scale_to_zero_must_be_allowed)
{
	struct bench b;

	bench_init(&b, 2);
	b.settings.scale_to_zero = 0;
	assert_int_equal(propose_count(&b, 0), 1);
	assert_string_equal(b.decision.cause, "zero");
	/* A target that an override left at 0 comes back. */
	b.input.desired = 0;
	assert_int_equal(propose_count(&b, 0), 1);
	assert_string_equal(b.decision.cause, "zero");
	/* A minimum takes precedence. */
	b.input.min = 3;
	assert_int_equal(propose_count(&b, 0), 3);
	b.input.min = 0;
	b.settings.scale_to_zero = 1;
	assert_int_equal(propose_count(&b, 0), 0);
	assert_int_equal(propose_count(&b, 5), 5);
	bench_fini(&b);
}

/* Freeze */

TEST(an_open_circuit_freezes_scale_in)
{
	struct bench b;

	bench_init(&b, 5);
	b.input.freeze_in = "circuit payments is open";
	assert_int_equal(propose_count(&b, 2), 5);
	assert_trace(&b, "raw 2 → freeze 5 (circuit payments is open) → final 5");
	assert_int_equal(propose_count(&b, 7), 7); /* Scale-out is allowed. */
	/* The spec's bounds still apply. */
	b.input.max = 4;
	assert_int_equal(propose_count(&b, 2), 4);
	b.input.max = 100;
	b.input.min = 6;
	assert_int_equal(propose_count(&b, 2), 6);
	bench_fini(&b);
}

/* Observe mode */

TEST(agreement_is_a_share_of_the_time)
{
	struct bench b;
	struct value before;

	bench_init(&b, 5);
	b.input.observe = b.input.observed_known = true;
	b.input.observed = 5;
	for (int i = 0; i < 7; i++)
		propose_count(&b, 5);
	assert_true(b.decision.compared && b.decision.agrees);
	before = scale_memory_value(b.arena, &b.memory);
	propose_count(&b, 5);
	/* The state does not change during continued agreement. */
	assert_true(value_eq(before, scale_memory_value(b.arena, &b.memory)));
	b.input.observed = 8;
	for (int i = 0; i < 25; i++)
		propose_count(&b, 5);
	assert_false(b.decision.agrees);
	/* 80 of 320 seconds. */
	assert_true(b.decision.agreement > 0.249 && b.decision.agreement < 0.251);
	assert_trace(&b,
	    "raw 5 → final 5 → observed 8 (set by another autoscaler, which agrees 25% of the "
	    "time)");
	b.input.observe = false;
	propose_count(&b, 5);
	assert_false(b.decision.compared);
	bench_fini(&b);
}

/* Traffic drop */

static void
rates(struct bench *b, double before, double now)
{
	b->settings.drop_s = 420;
	b->input.evidence.rate_before = before;
	b->input.evidence.rate = now;
}

TEST(traffic_drop_blocks_scale_in)
{
	struct bench b;

	bench_init(&b, 9);
	rates(&b, 100, 41);
	assert_int_equal(propose_count(&b, 8), 8); /* A small decrease is not a drop. */
	rates(&b, 100, 5);
	assert_int_equal(propose_count(&b, 2), 8);
	assert_trace(&b,
	    "raw 2 → cooldown 8 (traffic dropped 0 s ago and the cooldown is 420 s) → final 8");
	rates(&b, 0, 0);
	for (int i = 1; i < 42; i++)
		assert_int_equal(propose_count(&b, 2), 8);
	assert_int_equal(propose_count(&b, 9), 9); /* Scale-out is never blocked. */
	assert_int_equal(propose_count(&b, 2), 2);
	bench_fini(&b);
}

TEST(longest_cooldown_is_reported)
{
	for (int64_t cooldown_s = 60; cooldown_s <= 600; cooldown_s *= 10) {
		struct bench b;

		bench_init(&b, 8);
		b.settings.cooldown_s = cooldown_s;
		rates(&b, 100, 5);
		assert_int_equal(propose_count(&b, 9), 9);
		assert_int_equal(propose_count(&b, 2), 9);
		assert_int_equal(b.decision.until_ns, b.memory.scaled_ns + S(MAX(cooldown_s, 420)));
		bench_fini(&b);
	}
}

/* A job that calls briefly every minute is this target's normal pattern. */
TEST(repeated_drops_block_half_of_the_time)
{
	unsigned held = 0;
	struct bench b;

	bench_init(&b, 9);
	rates(&b, 100, 0);
	for (int i = 0; i < 840; i++) {
		b.input.desired = 9;
		held += propose_count(&b, 2) == 9;
	}
	assert_int_equal(held, 420);
	bench_fini(&b);
}

TEST(small_absolute_decrease_is_not_a_drop)
{
	struct bench b;

	bench_init(&b, 9);
	rates(&b, 0.9, 0);
	assert_int_equal(propose_count(&b, 2), 2);
	b.input.desired = 9;
	rates(&b, 100, 0);
	b.settings.drop_s = 0;
	assert_int_equal(propose_count(&b, 2), 2);
	bench_fini(&b);
}
