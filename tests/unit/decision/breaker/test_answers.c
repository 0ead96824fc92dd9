/* Tests of the default policy with failed answers, such as status 500, in the simulator. */
#include "unit/decision/sim/fixture.h"

struct rejections {
	int64_t first_s, last_s, seconds;
};

static void
on_second(void *ctx, int64_t at_s, const struct sim_second *second, const char *note)
{
	struct rejections *seen = ctx;

	UNUSED(note);
	if (second->denied == 0)
		return;
	if (seen->seconds++ == 0)
		seen->first_s = at_s;
	seen->last_s = at_s;
}

static struct rejections
play(const char *keys, const char *events)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena,
	    arena_printf(arena, "duration: 200s, from: 1s, to: 200s, %s, events: [%s]", keys,
		events));
	struct rejections seen = { 0 };

	(void)run_of(&s,
	    (struct sim_run_options){ .policy = policy_default(),
		.breaker = sim_breaker_find("regent"),
		.second = on_second,
		.ctx = &seen });
	arena_free(arena);
	return seen;
}

static const char *const fleets[] = {
	"load: 100, agents: 1, circuit: {}",
	"load: 100, agents: 5, processes: 4, circuit: {}",
	"load: 100, agents: 1, circuit: {settings: {ramp_step_duration: 5s}}",
	"load: 100, agents: 1, circuit: {settings: {max_open_duration: 10s}}",
};

TEST(no_ratio_of_answers_rejects_a_call_while_others_succeed)
{
	static const char *const faults[] = {
		"{from: 40s, fails: 0.6, answered: true}",
		"{fails: 0.995, answered: true}",
		"{from: 40s, to: 100s, load: 5, fails: 0.999, answered: true}",
		"{from: 40s, to: 50s, fails: 1, answered: true}",
	};

	for (size_t i = 0; i < ARRAY_LEN(fleets); i++)
		for (size_t k = 0; k < ARRAY_LEN(faults); k++)
			if (play(fleets[i], faults[k]).seconds != 0)
				fail_msg("%s: %s", fleets[i], faults[k]);
}

TEST(service_that_only_fails_opens_late_and_stays_mostly_open)
{
	for (size_t i = 0; i < ARRAY_LEN(fleets); i++) {
		struct rejections seen = play(fleets[i], "{from: 40s, fails: 1, answered: true}");

		assert_in_range(seen.first_s, 40 + 20, 40 + 25);
		assert_true(seen.seconds > (200 - seen.first_s) / 2);
	}
}

/* Returns events in which all calls get a failed answer from 40 s on, apart from a few in one
 * second of every `period_s`. The first of those come after the circuit has opened. */
static const char *
rare_successes(struct arena *arena, int period_s)
{
	const char *events = "{from: 40s, to: 70s, fails: 1, answered: true}";

	for (int s = 70; s < 200; s += period_s)
		events = arena_printf(arena,
		    "%s, {from: %ds, to: %ds, fails: 0.95, answered: true}, "
		    "{from: %ds, to: %ds, fails: 1, answered: true}",
		    events, s, s + 1, s + 1, MIN(s + period_s, 200));
	return events;
}

/* The circuit opens by 65 s and rests for 20 s. Its first trial then includes a success. */
TEST(rare_successes_end_the_rejections_in_the_first_trial)
{
	struct arena *arena = arena_new();

	for (size_t i = 0; i < 2; i++) {
		assert_in_range(play(fleets[i], rare_successes(arena, 15)).last_s, 60, 100);
		assert_in_range(play(fleets[i], rare_successes(arena, 30)).last_s, 60, 100);
	}
	arena_free(arena);
}

TEST(answers_below_min_volume_open_nothing)
{
	assert_int_equal(play("load: 2, agents: 1, circuit: {}", "{fails: 1, answered: true}")
			     .seconds,
	    0);
}

TEST(bad_requests_do_not_prolong_an_outage)
{
	static const char *const outages[] = {
		"{fails: 0.995, answered: true}, {from: 40s, to: 80s, refuses: true}",
		"{fails: 0.995, answered: true}, {from: 40s, to: 80s, fails: 1}",
	};

	for (size_t i = 0; i < ARRAY_LEN(fleets); i++)
		for (size_t k = 0; k < ARRAY_LEN(outages); k++)
			assert_in_range(play(fleets[i], outages[k]).last_s, 75, 120);
}

/* No call succeeds from 35 s to 80 s, but only the last 15 s of them follow the outage. */
TEST(time_before_closing_is_no_time_without_success)
{
	static const char events[] =
	    "{from: 35s, to: 80s, fails: 1, answered: true}, {from: 40s, to: 65s, refuses: true}";

	for (size_t i = 0; i < 2; i++)
		assert_in_range(play(fleets[i], events).last_s, 64, 71);
}

TEST(written_threshold_opens_for_answers)
{
	assert_in_range(play("load: 100, agents: 1, circuit: {error_percent: 25}",
			    "{from: 40s, fails: 0.6, answered: true}")
			    .first_s,
	    41, 60);
}
