/* Tests of the baseline breaker models. contrib/bench compares them with the
 * real libraries. */
#include "fixture.h"

static const char *const rules[] = { "gobreaker", "resilience4j", "envoy", "google" };

TEST(healthy_service_rejects_nothing)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena, "duration: 2m, to: 2m, events: [{fails: 0.04}]");

	for (size_t i = 0; i < ARRAY_LEN(rules); i++)
		assert_true(run_of(&s,
				(struct sim_run_options){ .breaker = sim_breaker_find(rules[i]) })
				.sent > 0.99);
	arena_free(arena);
}

TEST(each_breaker_sheds_its_share_in_an_outage)
{
	/* gobreaker sends one probe and resilience4j ten per agent every five
	 * seconds. Envoy admits a fifth, and Google's rule nearly all within
	 * its 120 s window. */
	static const double least[] = { 0.006, 0.06, 0.2, 0.8 };
	static const double most[] = { 0.008, 0.07, 0.3, 0.9 };
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena,
	    "duration: 200s, to: 160s, settle_time: 10s, events: [{from: 60s, to: 160s, refuses: "
	    "true}]");

	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		struct sim_run_result r = run_of(&s,
		    (struct sim_run_options){ .breaker = sim_breaker_find(rules[i]) });

		assert_true(r.good == 0);
		if (r.settled < least[i] || r.settled > most[i])
			fail_msg("%s: %g", rules[i], r.settled);
	}
	arena_free(arena);
}

/* A client-side breaker sees only its own calls. */
TEST(one_failing_client_does_not_affect_others)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena,
	    "duration: 3m, to: 3m, events: [{from: 60s, fails: 1, agent: 4}]");

	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		double good = run_of(&s,
		    (struct sim_run_options){ .breaker = sim_breaker_find(rules[i]) })
				  .good;

		assert_true(good > 0.89 && good < 0.91);
	}
	arena_free(arena);
}
