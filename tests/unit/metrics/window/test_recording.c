/* What was read of a fleet is read again from its tape. */
#include "fixture.h"

enum { NOW = 1700000060 };

static struct fleet *
busy_fleet(void)
{
	struct fleet *fleet = fleet_new();

	for (int64_t s = NOW - 30; s < NOW; s++) {
		world_calls(fleet, "a", CIRCUIT, s, 10, 1);
		world_calls(fleet, "b", CIRCUIT, s, 5, 5);
	}
	return fleet;
}

/* As it went through a log. */
static struct value
sent(struct arena *arena, struct value tape)
{
	struct buf bytes = { 0 };
	struct value back;

	value_to_msgpack(tape, &bytes);
	assert_int_equal(value_from_msgpack(arena, buf_str(&bytes),
	    &msgpack_limits_default, &back, NULL), OK);
	buf_fini(&bytes);
	return back;
}

static void
a_tape_answers_as_the_fleet_did(void **state)
{
	struct arena *arena = arena_new();
	struct fleet *fleets[2] = { busy_fleet() };
	struct signal_share shares[2][4];
	struct signal_flow flows[2][SIGNAL_SECONDS];
	struct signal_sums sums[2];
	struct str names[2][4];
	struct signal_run runs[2][4];

	UNUSED(state);
	fleet_tape_begin(fleets[0], arena, 0);
	for (size_t i = 0; i < 2; i++) {
		struct signal_stats *stats = world_read(fleets[i], CIRCUIT, 30, NOW);

		assert_int_equal(stats->sums.requests, 450);
		assert_int_equal(stats->agents_now, 2);
		assert_true(stats->coverage == 1);
		assert_true(fleet_sums(fleets[i], CIRCUIT, 10, NOW, &sums[i]));
		assert_int_equal(fleet_shares(fleets[i], CIRCUIT, 10, NOW,
		    shares[i], 4), 2);
		assert_int_equal(fleet_agents(fleets[i], CIRCUIT, NOW, names[i], 4),
		    2);
		assert_int_equal(fleet_run(fleets[i], CIRCUIT, 10, NOW), 0);
		assert_int_equal(fleet_runs(fleets[i], CIRCUIT, 10, NOW, runs[i],
		    4), 2);
		IGNORE_RESULT(fleet_flow(fleets[i], CIRCUIT, 0, NOW - SIGNAL_SECONDS, NOW,
		    flows[i]));
		if (i == 0)
			fleets[1] = fleet_of_tape(arena, sent(arena,
			    fleet_tape(fleets[0])));
	}
	assert_null(fleet_tape_lacks(fleets[1]));
	assert_int_equal(sums[1].errors, sums[0].errors);
	assert_true(str_eq(shares[1][1].agent, STR("b")));
	assert_int_equal(shares[1][1].errors, 50);
	assert_true(str_eq(names[1][0], STR("a")));
	assert_int_equal(runs[1][1].n, 50);
	assert_memory_equal(flows[0], flows[1], sizeof(flows[0]));
	fleet_free(fleets[0]);
	fleet_free(fleets[1]);
	arena_free(arena);
}

static void
what_was_not_asked_then_is_named(void **state)
{
	struct arena *arena = arena_new();
	struct fleet *fleet = busy_fleet(), *again;

	UNUSED(state);
	fleet_tape_begin(fleet, arena, 0);
	IGNORE_RESULT(world_read(fleet, CIRCUIT, 30, NOW));
	again = fleet_of_tape(arena, fleet_tape(fleet));
	assert_false(world_read(again, TARGET, 30, NOW)->known);
	assert_non_null(strstr(fleet_tape_lacks(again), "deployment/web"));
	fleet_free(again);
	/* Off the tape it is a fleet like any other. */
	assert_int_equal(world_read(fleet, CIRCUIT, 10, NOW)->sums.requests, 150);
	fleet_free(fleet);
	arena_free(arena);
}

/* A percentile, and what it is without the worst calls, is the same to the bucket. */
static void
the_slowest_calls_are_told_exactly(void **state)
{
	enum { WORST = 3 };
	static struct signal_stats stats[2];
	const struct hist_pair latency[] = { { 100, 900 }, { 200, 95 }, { 300, 2 },
		{ 400, 3 } };
	struct arena *arena = arena_new();
	struct fleet *fleet = fleet_new(), *again;
	const struct sent calls = { .agent = "a", .epoch = 1, .seq = 1,
		.bucket = { .key = TARGET, .start_s = NOW - 5,
		.sums = { .requests = 1000 }, .latency = latency,
		.n_latency = ARRAY_LEN(latency) } };

	UNUSED(state);
	assert_int_equal(world_send(fleet, &calls, NOW - 4), SIGNAL_TAKEN);
	fleet_tape_begin(fleet, arena, WORST);
	fleet_read(fleet, TARGET, 60, NOW, &stats[0]);
	again = fleet_of_tape(arena, fleet_tape(fleet));
	fleet_read(again, TARGET, 60, NOW, &stats[1]);
	for (int i = 0; i < 2; i++) {
		assert_int_equal(stats[0].latency.total, stats[1].latency.total);
		assert_true(hist_quantile(&stats[0].latency, 0.99) ==
		    hist_quantile(&stats[1].latency, 0.99));
		signal_forgive(&stats[0], WORST);
		signal_forgive(&stats[1], WORST);
	}
	fleet_free(fleet);
	fleet_free(again);
	arena_free(arena);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_tape_answers_as_the_fleet_did),
		cmocka_unit_test(what_was_not_asked_then_is_named),
		cmocka_unit_test(the_slowest_calls_are_told_exactly),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
