/* Gauges by name: what several agents' values come to. */
#include "fixture.h"

enum { NOW = 1000000 };
#define DEPTH STR("queue_depth")

static void
watch_gauge(struct fleet *fleet, enum signal_merge merge)
{
	struct signal_watch watch = { .key = TARGET, .windows_s = { 60, 10 },
		.n_windows = 2, .gauges = { { DEPTH, merge } },
		.n_gauges = 1 };

	fleet_watch_begin(fleet);
	fleet_watch(fleet, &watch);
	fleet_watch_end(fleet);
}

static void
say(struct fleet *fleet, const char *agent, struct str name, int64_t at_s,
    double value)
{
	const struct signal_gauge gauge = { name, value };
	struct sent sent = { .agent = agent, .epoch = 1,
		.seq = (uint64_t)at_s, .bucket = { .key = TARGET,
		.start_s = at_s, .gauges = &gauge, .n_gauges = 1 } };

	assert_int_equal(world_send(fleet, &sent, at_s + 1), SIGNAL_TAKEN);
}

/* The gauge, or -1 where it is not known. */
static double
depth(struct fleet *fleet, unsigned window_s, int64_t at_s)
{
	struct signal_stats *stats = world_read(fleet, TARGET, window_s, at_s);

	if (stats->n_gauges == 0)
		return -1;
	assert_int_equal(stats->n_gauges, 1);
	assert_string_equal(stats->gauges[0].name, "queue_depth");
	return stats->gauges[0].value;
}

static void
agents_values_become_one_by_the_rule(void **state)
{
	static const struct {
		enum signal_merge merge;
		double value;
	} rules[] = {
		{ SIGNAL_SUM, 30 + 7 }, { SIGNAL_MAX, 30 }, { SIGNAL_LAST, 9 },
	};

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		struct fleet *fleet = fleet_new();

		watch_gauge(fleet, rules[i].merge);
		say(fleet, "b", DEPTH, NOW + 4, 9);
		say(fleet, "a", DEPTH, NOW + 1, 20);
		say(fleet, "a", DEPTH, NOW + 2, 40);
		say(fleet, "b", DEPTH, NOW + 3, 5);
		assert_true(depth(fleet, 60, NOW + 5) == rules[i].value);
		/* What comes after the window's end is none of it. */
		assert_true(depth(fleet, 10, NOW + 2) == 20);
		fleet_free(fleet);
	}
}

static void
what_was_said_last_stands_for_a_while(void **state)
{
	struct fleet *fleet = fleet_new();

	UNUSED(state);
	watch_gauge(fleet, SIGNAL_SUM);
	say(fleet, "a", DEPTH, NOW, 20);
	assert_true(depth(fleet, 10, NOW + 30) == 20);
	assert_true(depth(fleet, 10, NOW + 61) == -1); /* and is no 0 then */
	say(fleet, "a", DEPTH, NOW + 70, 0);
	assert_true(depth(fleet, 10, NOW + 71) == 0);
	fleet_free(fleet);
}

/* An exporter that lost its connection says -1. */
static void
below_zero_is_not_known(void **state)
{
	struct fleet *fleet = fleet_new();

	UNUSED(state);
	watch_gauge(fleet, SIGNAL_SUM);
	say(fleet, "a", DEPTH, NOW, -1);
	assert_true(depth(fleet, 10, NOW + 1) == -1);
	say(fleet, "a", DEPTH, NOW + 1, 20);
	say(fleet, "a", DEPTH, NOW + 2, -1);
	assert_true(depth(fleet, 10, NOW + 3) == 20);
	fleet_free(fleet);
}

static void
names_that_nobody_asked_for_are_not_kept(void **state)
{
	struct fleet *fleet = fleet_new();

	UNUSED(state);
	watch_gauge(fleet, SIGNAL_SUM);
	say(fleet, "a", STR("other"), NOW, 20);
	assert_true(depth(fleet, 10, NOW + 1) == -1);
	say(fleet, "a", DEPTH, NOW + 1, 3);
	watch_gauge(fleet, SIGNAL_MAX); /* another rule, the same numbers */
	assert_true(depth(fleet, 10, NOW + 2) == 3);
	fleet_watch_begin(fleet);
	fleet_watch_end(fleet);
	assert_true(depth(fleet, 10, NOW + 2) == -1);
	fleet_free(fleet);
}

static void
an_agent_that_said_goodbye_has_no_queue(void **state)
{
	struct fleet *fleet = fleet_new();

	UNUSED(state);
	watch_gauge(fleet, SIGNAL_SUM);
	say(fleet, "a", DEPTH, NOW, 20);
	say(fleet, "b", DEPTH, NOW, 5);
	fleet_goodbye(fleet, STR("a"), 1);
	assert_true(depth(fleet, 10, NOW + 2) == 5);
	fleet_free(fleet);
}

static void
one_agent_of_many_counts_for_no_more_than_the_others(void **state)
{
	static const char *const names[] = { "a", "b", "c", "d" };
	struct fleet *fleet = fleet_new();

	UNUSED(state);
	watch_gauge(fleet, SIGNAL_SUM);
	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		say(fleet, names[i], DEPTH, NOW, i == 2 ? 1e15 : 10);
	assert_true(depth(fleet, 60, NOW + 1) == 60);
	assert_string_equal(world_read(fleet, TARGET, 60, NOW + 1)->capped,
	    "c");
	fleet_free(fleet);
}

/* The same reports in any order, and some of them twice. */
static void
order_does_not_matter(void **state)
{
	enum { AGENTS = 6, SECONDS = 40 };
	static const char *const names[AGENTS] = { "a", "b", "c", "d", "e",
		"f" };
	struct rng rng;
	double first = 0;

	UNUSED(state);
	rng_seed(&rng, 7);
	for (int round = 0; round < 10; round++) {
		struct fleet *fleet = fleet_new();
		unsigned order[AGENTS * SECONDS];

		watch_gauge(fleet, SIGNAL_SUM);
		for (unsigned i = 0; i < ARRAY_LEN(order); i++)
			order[i] = i;
		for (unsigned i = ARRAY_LEN(order) - 1; i > 0; i--) {
			unsigned k = (unsigned)rng_below(&rng, i + 1);
			unsigned was = order[i];

			order[i] = order[k];
			order[k] = was;
		}
		for (unsigned i = 0; i < ARRAY_LEN(order); i++) {
			int64_t at = NOW + order[i] % SECONDS;
			struct signal_gauge gauge = { DEPTH,
				(double)(order[i] * 7919 % 1000) / 7 };
			struct sent sent = { .agent = names[order[i] /
				SECONDS], .epoch = 1, .seq = (uint64_t)at,
				.bucket = { .key = TARGET, .start_s = at,
				.gauges = &gauge, .n_gauges = 1 } };

			assert_int_equal(world_send(fleet, &sent,
			    NOW + SECONDS), SIGNAL_TAKEN);
			assert_int_equal(world_send(fleet, &sent,
			    NOW + SECONDS), SIGNAL_REPEATED);
		}
		if (round == 0)
			first = depth(fleet, 30, NOW + SECONDS);
		assert_true(depth(fleet, 30, NOW + SECONDS) == first);
		assert_true(first > 0);
		fleet_free(fleet);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(agents_values_become_one_by_the_rule),
		cmocka_unit_test(what_was_said_last_stands_for_a_while),
		cmocka_unit_test(below_zero_is_not_known),
		cmocka_unit_test(names_that_nobody_asked_for_are_not_kept),
		cmocka_unit_test(an_agent_that_said_goodbye_has_no_queue),
		cmocka_unit_test(
		    one_agent_of_many_counts_for_no_more_than_the_others),
		cmocka_unit_test(order_does_not_matter),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
