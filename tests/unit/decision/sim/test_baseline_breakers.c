/* The rules of others. Whether the first two answer as the libraries do is for
 * contrib/bench to say, which has these. */
#include "fixture.h"

static const char *const rules[] = { "gobreaker", "resilience4j", "envoy",
	"google" };

static void
calm_callers_are_never_denied(void **state)
{
	struct arena *arena = arena_new();
	struct loop_scenario s = scenario_of(arena, "length_s: 120, to_s: 120, "
	    "events: [{fails: 0.04}]");

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(rules); i++)
		assert_true(run_of(&s, (struct loop_options){ .rule =
		    loop_rule_find(rules[i]) }).sent > 0.99);
	arena_free(arena);
}

static void
a_service_that_is_down_is_left_alone_as_far_as_each_rule_goes(void **state)
{
	/* One probe, or ten of them, each five seconds by each of ten agents;
	 * a fifth of the calls; and nearly all, by what 120 s remember. */
	static const double least[] = { 0.006, 0.06, 0.2, 0.8 };
	static const double most[] = { 0.008, 0.07, 0.3, 0.9 };
	struct arena *arena = arena_new();
	struct loop_scenario s = scenario_of(arena, "length_s: 200, to_s: 160, "
	    "settle_s: 10, events: [{from_s: 60, to_s: 160, refuses: true}]");

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		struct loop_result r = run_of(&s,
		    (struct loop_options){ .rule = loop_rule_find(rules[i]) });

		assert_true(r.good == 0);
		if (r.settled < least[i] || r.settled > most[i])
			fail_msg("%s: %g", rules[i], r.settled);
	}
	arena_free(arena);
}

/* A library's client sees its own calls alone. */
static void
one_sick_caller_closes_nobody_else_out(void **state)
{
	struct arena *arena = arena_new();
	struct loop_scenario s = scenario_of(arena, "length_s: 180, to_s: 180, "
	    "events: [{from_s: 60, fails: 1, agent: 4}]");

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		double good = run_of(&s, (struct loop_options){ .rule =
		    loop_rule_find(rules[i]) }).good;

		assert_true(good > 0.89 && good < 0.91);
	}
	arena_free(arena);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(calm_callers_are_never_denied),
		cmocka_unit_test(
		    a_service_that_is_down_is_left_alone_as_far_as_each_rule_goes),
		cmocka_unit_test(one_sick_caller_closes_nobody_else_out),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
