/* Tests the search for a hidden limit directly, from a table of transitions. */
#include "decision/capacity/saturation.h"
#include "unit/harness.h"

enum { MINUTE = 60 / FORECAST_STEP_S, HOUR = 60 * MINUTE, DAY = 24 * HOUR };

static void
run(struct saturation *s, int steps, struct saturation_input in)
{
	while (steps-- > 0)
		saturation_advance(s, &in);
}

/* Returns the input of replicas that have all reported. A call takes a second. */
static struct saturation_input
settled(uint32_t size, double load)
{
	return (struct saturation_input){ .size = size,
		.load = load,
		.goodput = size * load,
		.safe_load = 4.2,
		.may_watch = true,
		.is_settled = true };
}

/* Before each row, 10 replicas have held 4 calls each. */
TEST(each_reading_leads_to_its_phase)
{
#define P(phase) SATURATION_##phase
	/* clang-format off */
	static const struct {
		enum saturation_phase before;
		uint32_t size;
		double load;
		int steps;
		bool has_episode, has_lost_calls, is_at_known_limit;
		enum saturation_phase after;
	} rows[] = {
		/* Only a step beyond the safe load of 4.2 is watched. */
		{ P(NONE),     10, 4,   1,          false, false, false, P(NONE) },
		{ P(NONE),      9, 4,   1,          false, false, false, P(WATCHING) },
		/* The remaining replicas have taken over the calls, or the load has fallen. */
		{ P(WATCHING),  9, 4.4, 1,          false, false, false, P(NONE) },
		{ P(WATCHING),  9, 3.5, 1,          false, false, false, P(NONE) },
		/* A flat load needs over a minute, unless the lost calls are a symptom. */
		{ P(WATCHING),  9, 4,   MINUTE,     false, false, false, P(WATCHING) },
		{ P(WATCHING),  9, 4,   MINUTE + 1, false, false, false, P(ASSUMED) },
		{ P(WATCHING),  8, 4,   1,          false, true,  false, P(ASSUMED) },
		/* Other rules explain these. */
		{ P(WATCHING),  9, 4,   1,          true,  false, false, P(NONE) },
		{ P(WATCHING),  9, 4,   1,          false, false, true,  P(NONE) },
		/* The verdict needs more replicas or a lower load, and the end of the episode. */
		{ P(ASSUMED),  10, 4,   DAY,        false, false, false, P(ASSUMED) },
		{ P(ASSUMED),  15, 3,   1,          true,  false, false, P(ASSUMED) },
		{ P(ASSUMED),  15, 3,   1,          false, false, false, P(CONFIRMED) },
		{ P(ASSUMED),  15, 2.7, 1,          false, false, false, P(NONE) },
		{ P(ASSUMED),  10, 2,   1,          false, false, false, P(NONE) },
		/* A lapsed limit returns without a step. */
		{ P(LAPSED),   10, 3.5, DAY,        false, false, false, P(LAPSED) },
		{ P(LAPSED),   10, 4,   MINUTE + 1, false, false, false, P(ASSUMED) },
		{ P(LAPSED),    8, 4,   1,          false, true,  false, P(ASSUMED) },
	};
	/* clang-format on */
#undef P

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		struct saturation s = {
			.phase = rows[i].before, .size = 10, .load = 4, .goodput = 40
		};
		struct saturation_input in = settled(rows[i].size, rows[i].load);

		in.has_episode = rows[i].has_episode;
		in.has_lost_calls = rows[i].has_lost_calls;
		in.is_at_known_limit = rows[i].is_at_known_limit;
		run(&s, rows[i].steps, in);
		if (s.phase != rows[i].after)
			fail_msg("row %zu: got phase %g", i, s.phase);
	}
}

TEST(load_that_fluctuates_is_no_limit)
{
	struct saturation s = { .phase = SATURATION_WATCHING, .size = 10, .load = 4 };

	run(&s, MINUTE, settled(8, 4));
	assert_true(saturation_is_suspected(&s));
	run(&s, 1, settled(8, 4.2));
	assert_false(saturation_is_suspected(&s));
	assert_true(saturation_limit(&s) == 0);
}

/* With few calls, a reading takes minutes to settle, and no replica is removed meanwhile. */
TEST(load_that_has_clearly_fallen_ends_the_watch_before_the_reading_settles)
{
	struct saturation s = { .phase = SATURATION_WATCHING, .size = 10, .load = 4 };
	struct saturation_input noisy = settled(8, 3.4), gap = settled(8, 0),
				fallen = settled(8, 3);

	noisy.is_settled = gap.is_settled = fallen.is_settled = false;
	run(&s, MINUTE, noisy);
	run(&s, 1, gap);
	assert_true(saturation_is_suspected(&s));
	run(&s, 1, fallen);
	assert_false(saturation_is_suspected(&s));
	assert_true(saturation_limit(&s) == 0);
}

TEST(limit_lapses_after_an_hour_and_then_after_a_day)
{
	struct saturation s = { .phase = SATURATION_CONFIRMED, .size = 10, .load = 4 };

	run(&s, HOUR - 1, settled(15, 2.8));
	assert_true(saturation_limit(&s) == 4);
	run(&s, 1, settled(15, 2.8));
	assert_true(saturation_limit(&s) == 0 && s.phase == SATURATION_LAPSED);
	/* The descent finds it again, and more replicas confirm it. */
	run(&s, MINUTE + 1, settled(10, 4));
	run(&s, 1, settled(16, 2.8));
	run(&s, DAY - 1, settled(15, 2.8));
	assert_true(saturation_limit(&s) == 4);
	run(&s, 1, settled(15, 2.8));
	assert_true(saturation_limit(&s) == 0 && s.phase == SATURATION_LAPSED);
	run(&s, 1, settled(9, 4.6));
	assert_true(s.phase == SATURATION_NONE);
}
