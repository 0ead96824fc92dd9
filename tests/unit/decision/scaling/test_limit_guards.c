/* Guards that limit a number whatever it rests on. */
#include "unit/decision/bench.h"

enum { ROUNDS = 200, TICKS = 200 };

/* -- rates ---------------------------------------------------------------- */

static void
of_two_rates_the_wider_or_the_narrower_counts(void **state)
{
	static const struct {
		int64_t select, replicas, percent;
		uint32_t up, down;
	} cases[] = {
		{ SCALE_SELECT_MAX, 4, 10, 24, 16 },
		{ SCALE_SELECT_MAX, 1, 50, 30, 10 },
		{ SCALE_SELECT_MIN, 4, 10, 22, 18 },
		{ SCALE_SELECT_MIN, 1, 50, 21, 19 },
		/* 0 is no rate at all, not a rate of nothing. */
		{ SCALE_SELECT_MIN, 0, 50, 30, 10 },
		{ SCALE_SELECT_MIN, 3, 0, 23, 17 },
		{ SCALE_SELECT_MAX, 0, 0, 20, 20 },
		{ SCALE_SELECT_MIN, 0, 0, 20, 20 },
		{ SCALE_SELECT_DISABLED, 4, 100, 20, 20 },
	};

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct bench b;

		bench_init(&b, 20);
		b.settings.up_select = b.settings.down_select = cases[i].select;
		b.settings.up_replicas = b.settings.down_replicas =
		    cases[i].replicas;
		b.settings.up_percent = b.settings.down_percent =
		    cases[i].percent;
		assert_int_equal(ask(&b, 1000), cases[i].up);
		bench_fini(&b);
		b.arena = arena_new();
		b.memory = (struct scale_memory){ 0 };
		b.input.desired = 20;
		assert_int_equal(ask(&b, 0), cases[i].down);
		bench_fini(&b);
	}
}

/* -- flaps ---------------------------------------------------------------- */

static void
a_scale_in_needs_room_for_the_way_back(void **state)
{
	struct bench b;

	UNUSED(state);
	bench_init(&b, 10);
	b.settings.flap_period_s = 600;
	b.settings.flap_reversals = 2;
	assert_int_equal(ask(&b, 12), 12);
	assert_int_equal(ask(&b, 11), 11); /* the first change of direction */
	assert_int_equal(ask(&b, 10), 10); /* the same direction: none */
	assert_int_equal(ask(&b, 12), 12); /* the second, and never stopped */
	assert_int_equal(ask(&b, 11), 12);
	assert_string_equal(b.decision.cause, "flaps");
	b.input.tick_ns += S(560);
	assert_int_equal(ask(&b, 11), 12); /* one of the two is still in it */
	b.input.tick_ns += S(30);
	assert_int_equal(ask(&b, 11), 11);
	bench_fini(&b);
}

static void
the_flap_budget_is_never_exceeded(void **state)
{
	struct rng rng;

	UNUSED(state);
	rng_seed(&rng, 99);
	for (unsigned round = 0; round < ROUNDS; round++) {
		int64_t reversals[TICKS], period_s;
		unsigned n = 0, moves = 0;
		int direction = 0;
		struct bench b;

		bench_init(&b, 50);
		period_s = 10 + (int64_t)rng_below(&rng, 900);
		b.settings.flap_period_s = period_s;
		b.settings.flap_reversals = 2 + (int64_t)rng_below(&rng, 6);
		for (unsigned i = 0; i < TICKS; i++) {
			uint32_t before = b.input.desired, after;
			int to;

			after = ask(&b, 40 + (uint32_t)rng_below(&rng, 20));
			to = (after > before) - (after < before);
			moves += to != 0;
			if (to != 0 && direction == -to)
				reversals[n++] = b.input.tick_ns / NS_PER_S;
			direction = to != 0 ? to : direction;
		}
		for (unsigned i = 0; i < n; i++) {
			unsigned in_period = 0;

			for (unsigned k = i; k < n; k++)
				in_period += reversals[k] <
				    reversals[i] + period_s;
			assert_true(in_period <=
			    (unsigned)b.settings.flap_reversals);
		}
		assert_true(moves > 0);
		bench_fini(&b);
	}
}

/* -- schedule ------------------------------------------------------------- */

static const struct {
	const char *zone;
	unsigned days, from_min, to_min;
	int64_t at_s;
	bool holds;
} hours[] = {
	/* 2025-03-14 was a Friday; Berlin is an hour ahead, two in summer. */
	{ "UTC", 1 << 5, 480, 1080, 1741939200 /* Fri 08:00 */, true },
	{ "UTC", 1 << 5, 480, 1080, 1741939199, false },
	{ "UTC", 1 << 5, 480, 1080, 1741975199 /* 17:59:59 */, true },
	{ "UTC", 1 << 5, 480, 1080, 1741975200, false },
	{ "UTC", 1 << 6, 480, 1080, 1741939200, false },
	{ "Europe/Berlin", 1 << 5, 480, 1080, 1741935600 /* 07:00 UTC */,
	    true },
	{ "Europe/Berlin", 1 << 5, 480, 1080, 1741935599, false },
	{ "Europe/Berlin", 1 << 1, 480, 1080,
	    1752472800 /* Mon 2025-07-14 06:00 UTC */, true },
	{ "Europe/Berlin", 1 << 1, 480, 1080, 1752472799, false },
	/* Over midnight: it belongs to the day on which it begins. */
	{ "UTC", 1 << 5, 1320, 360, 1741989600 /* Fri 22:00 */, true },
	{ "UTC", 1 << 5, 1320, 360, 1742018399 /* Sat 05:59:59 */, true },
	{ "UTC", 1 << 5, 1320, 360, 1742018400, false },
	{ "UTC", 1 << 5, 1320, 360, 1741910400 /* Fri 00:00 */, false },
	{ "UTC", 0x7f, 0, 1440, 1741910400, true },
};

static void
a_schedule_follows_the_clocks_of_its_zone(void **state)
{
	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(hours); i++) {
		struct scale_floor floor = { .zone =
			str_from_c(hours[i].zone), .days = hours[i].days,
			.from_min = hours[i].from_min,
			.to_min = hours[i].to_min, .replicas = 7 };
		struct bench b;
		uint32_t got;

		bench_init(&b, 3);
		assert_int_equal(tz_load(floor.zone, &floor.tz, NULL), OK);
		b.settings.schedule = (struct setting_schedule){ &floor, 1 };
		b.input.tick_ns = S(hours[i].at_s - PERIOD_S);
		got = ask(&b, 3);
		if (got != (hours[i].holds ? 7 : 3))
			fail_msg("hour %zu: %u", i, got);
		tz_free(floor.tz);
		bench_fini(&b);
	}
}

static void
a_schedule_says_which_one_it_is(void **state)
{
	struct scale_floor floors[] = { { .zone = STR("UTC"), .days = 0x7f,
		.to_min = 1440, .replicas = 5 }, { .zone = STR("UTC"),
		.days = 0x7f, .to_min = 1440, .replicas = 9 } };
	struct bench b;

	UNUSED(state);
	bench_init(&b, 3);
	assert_int_equal(tz_load(STR("UTC"), &floors[0].tz, NULL), OK);
	floors[1].tz = floors[0].tz;
	b.settings.schedule = (struct setting_schedule){ floors, 2 };
	assert_int_equal(ask(&b, 3), 9);
	assert_trace(&b, "raw 3 → schedule 9 (at least 9 from 00:00 to 24:00 "
	    "UTC) → final 9");
	/* The operator's bounds are stronger. */
	b.input.max = 6;
	assert_int_equal(ask(&b, 3), 6);
	tz_free(floors[0].tz);
	bench_fini(&b);
}

/* -- zero ----------------------------------------------------------------- */

static void
zero_needs_leave(void **state)
{
	struct bench b;

	UNUSED(state);
	bench_init(&b, 2);
	b.settings.zero = SCALE_ZERO_NEVER;
	assert_int_equal(ask(&b, 0), 1);
	assert_string_equal(b.decision.cause, "zero");
	/* Somebody set it to 0: it stays. */
	b.input.desired = 0;
	assert_int_equal(ask(&b, 5), 0);
	assert_string_equal(b.decision.cause, "zero");
	/* A least number says otherwise. */
	b.input.min = 3;
	assert_int_equal(ask(&b, 5), 3);
	b.input.min = 0;
	b.settings.zero = SCALE_ZERO_ALLOWED;
	assert_int_equal(ask(&b, 0), 0);
	assert_int_equal(ask(&b, 5), 5);
	bench_fini(&b);
}

/* -- freeze --------------------------------------------------------------- */

static void
an_open_circuit_freezes_scale_in(void **state)
{
	struct bench b;

	UNUSED(state);
	bench_init(&b, 5);
	b.input.freeze_in = b.input.freeze_out = "circuit payments is open";
	assert_int_equal(ask(&b, 2), 5);
	assert_trace(&b, "raw 2 → freeze 5 (circuit payments is open) → "
	    "final 5");
	/* More is added all the same, unless that was asked for. */
	assert_int_equal(ask(&b, 7), 7);
	b.settings.veto_out = 1;
	assert_int_equal(ask(&b, 9), 7);
	assert_string_equal(b.decision.cause, "freeze");
	/* Never outside of what the operator allows. */
	b.input.max = 4;
	assert_int_equal(ask(&b, 2), 4);
	b.input.max = 100;
	b.input.min = 6;
	assert_int_equal(ask(&b, 9), 6);
	bench_fini(&b);
}

/* -- another scaler ------------------------------------------------------- */

static void
agreement_is_a_share_of_the_time(void **state)
{
	struct bench b;
	struct value before;

	UNUSED(state);
	bench_init(&b, 5);
	b.input.observe = b.input.observed_known = true;
	b.input.observed = 5;
	for (int i = 0; i < 7; i++)
		ask(&b, 5);
	assert_true(b.decision.compared && b.decision.agrees);
	before = scale_memory_value(b.arena, &b.memory);
	ask(&b, 5);
	/* As long as it agrees there is nothing to be written. */
	assert_true(value_eq(before, scale_memory_value(b.arena, &b.memory)));
	b.input.observed = 8;
	for (int i = 0; i < 25; i++)
		ask(&b, 5);
	assert_false(b.decision.agrees);
	/* 80 of 320 seconds. */
	assert_true(b.decision.agreement > 0.249 &&
	    b.decision.agreement < 0.251);
	assert_trace(&b, "raw 5 → final 5 → observed 8 (what another scaler "
	    "has; it agrees 25 % of the time)");
	b.input.observe = false;
	ask(&b, 5);
	assert_false(b.decision.compared);
	bench_fini(&b);
}

/* -- a sudden drop -------------------------------------------------------- */

static void
rates(struct bench *b, double before, double now)
{
	b->input.evidence.rate_before = before;
	b->input.evidence.rate = now;
}

static void
callers_that_vanish_take_nothing_with_them(void **state)
{
	struct bench b;

	UNUSED(state);
	bench_init(&b, 9);
	rates(&b, 100, 41);
	assert_int_equal(ask(&b, 8), 8); /* they are fewer: no drop */
	rates(&b, 100, 5);
	assert_int_equal(ask(&b, 2), 8);
	assert_trace(&b, "raw 2 → drop 8 (60 % of the calls were gone within a "
	    "minute 0 s ago, 420 s are waited) → final 8");
	rates(&b, 0, 0);
	for (int i = 1; i < 42; i++)
		assert_int_equal(ask(&b, 2), 8);
	assert_int_equal(ask(&b, 9), 9); /* more is always right */
	assert_int_equal(ask(&b, 2), 2);
	bench_fini(&b);
}

/* A job that calls for a while in each minute is how this target is used. */
static void
what_drops_again_and_again_is_held_half_of_the_time(void **state)
{
	unsigned held = 0;
	struct bench b;

	UNUSED(state);
	bench_init(&b, 9);
	rates(&b, 100, 0);
	for (int i = 0; i < 840; i++) {
		b.input.desired = 9;
		held += ask(&b, 2) == 9;
	}
	assert_int_equal(held, 420);
	bench_fini(&b);
}

static void
a_few_calls_less_are_no_drop(void **state)
{
	struct bench b;

	UNUSED(state);
	bench_init(&b, 9);
	rates(&b, 0.9, 0);
	assert_int_equal(ask(&b, 2), 2);
	b.input.desired = 9;
	b.settings.drop_s = 0;
	rates(&b, 100, 0);
	assert_int_equal(ask(&b, 2), 2);
	bench_fini(&b);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(of_two_rates_the_wider_or_the_narrower_counts),
		cmocka_unit_test(a_scale_in_needs_room_for_the_way_back),
		cmocka_unit_test(the_flap_budget_is_never_exceeded),
		cmocka_unit_test(a_schedule_follows_the_clocks_of_its_zone),
		cmocka_unit_test(a_schedule_says_which_one_it_is),
		cmocka_unit_test(zero_needs_leave),
		cmocka_unit_test(an_open_circuit_freezes_scale_in),
		cmocka_unit_test(agreement_is_a_share_of_the_time),
		cmocka_unit_test(callers_that_vanish_take_nothing_with_them),
		cmocka_unit_test(
		    what_drops_again_and_again_is_held_half_of_the_time),
		cmocka_unit_test(a_few_calls_less_are_no_drop),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
