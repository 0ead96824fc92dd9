/* Tests of the rate, cooldown, schedule, zero and freeze guards. */
#include "unit/decision/scaling/fixture.h"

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

/* Schedules */

static const struct {
	const char *zone;
	unsigned days, from_min, to_min;
	int64_t at_s;
	bool holds;
} hours[] = {
	/* 2025-03-14 is a Friday. Berlin is UTC+1, or UTC+2 in summer. */
	{ "UTC", 1 << 5, 480, 1080, 1741939200 /* Fri 08:00 */, true },
	{ "UTC", 1 << 5, 480, 1080, 1741939199, false },
	{ "UTC", 1 << 5, 480, 1080, 1741975199 /* 17:59:59 */, true },
	{ "UTC", 1 << 5, 480, 1080, 1741975200, false },
	{ "UTC", 1 << 6, 480, 1080, 1741939200, false },
	{ "Europe/Berlin", 1 << 5, 480, 1080, 1741935600 /* 07:00 UTC */, true },
	{ "Europe/Berlin", 1 << 5, 480, 1080, 1741935599, false },
	{ "Europe/Berlin", 1 << 1, 480, 1080, 1752472800 /* Mon 2025-07-14 06:00 UTC */, true },
	{ "Europe/Berlin", 1 << 1, 480, 1080, 1752472799, false },
	/* A period across midnight belongs to its start day. */
	{ "UTC", 1 << 5, 1320, 360, 1741989600 /* Fri 22:00 */, true },
	{ "UTC", 1 << 5, 1320, 360, 1742018399 /* Sat 05:59:59 */, true },
	{ "UTC", 1 << 5, 1320, 360, 1742018400, false },
	{ "UTC", 1 << 5, 1320, 360, 1741910400 /* Fri 00:00 */, false },
	{ "UTC", 0x7f, 0, 1440, 1741910400, true },
};

TEST(a_schedule_follows_the_clocks_of_its_zone)
{
	for (size_t i = 0; i < ARRAY_LEN(hours); i++) {
		struct scale_floor floor = { .zone = str_from_c(hours[i].zone),
			.days = hours[i].days,
			.from_min = hours[i].from_min,
			.to_min = hours[i].to_min,
			.replicas = 7 };
		struct bench b;
		uint32_t got;

		bench_init(&b, 3);
		assert_int_equal(tz_load(floor.zone, &floor.tz, NULL), OK);
		b.settings.schedule = (struct setting_schedule){ &floor, 1 };
		b.input.tick_ns = S(hours[i].at_s - PERIOD_S);
		got = propose_count(&b, 3);
		if (got != (hours[i].holds ? 7 : 3))
			fail_msg("hour %zu: %u", i, got);
		tz_free(floor.tz);
		bench_fini(&b);
	}
}

TEST(trace_names_the_schedule)
{
	struct scale_floor floors[] = {
		{ .zone = STR("UTC"), .days = 0x7f, .to_min = 1440, .replicas = 5 },
		{ .zone = STR("UTC"), .days = 0x7f, .to_min = 1440, .replicas = 9 }
	};
	struct bench b;

	bench_init(&b, 3);
	assert_int_equal(tz_load(STR("UTC"), &floors[0].tz, NULL), OK);
	floors[1].tz = floors[0].tz;
	b.settings.schedule = (struct setting_schedule){ floors, 2 };
	assert_int_equal(propose_count(&b, 3), 9);
	assert_trace(&b, "raw 3 → schedule 9 (at least 9 from 00:00 to 24:00 UTC) → final 9");
	/* The spec's bounds take precedence. */
	b.input.max = 6;
	assert_int_equal(propose_count(&b, 3), 6);
	tz_free(floors[0].tz);
	bench_fini(&b);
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
	b.input.freeze_in = b.input.freeze_out = "circuit payments is open";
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
	    "raw 2 → cooldown 8 (traffic dropped 0 s ago, cooldown is 420 s) → final 8");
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
