/* Tests of recording and replaying window queries. */
#include "fixture.h"

enum { NOW = 1700000060 };

static struct fleet *
busy_store(void)
{
	struct fleet *store = fleet_new();

	for (int64_t s = NOW - 30; s < NOW; s++) {
		world_calls(store, "a", CIRCUIT, s, 10, 1);
		world_calls(store, "b", CIRCUIT, s, 5, 5);
	}
	return store;
}

/* Round-trips a recording through MessagePack, as the log does. */
static struct value
round_trip(struct arena *arena, struct value recording)
{
	struct buf bytes = { 0 };
	struct value back;

	value_to_msgpack(recording, &bytes);
	assert_int_equal(value_from_msgpack(arena, buf_str(&bytes),
	    &msgpack_limits_default, &back, NULL), OK);
	buf_fini(&bytes);
	return back;
}

static void
replay_returns_the_recorded_results(void **state)
{
	struct arena *arena = arena_new();
	struct fleet *stores[2] = { busy_store() };
	struct signal_share shares[2][4];
	struct signal_flow flows[2][SIGNAL_SECONDS];
	struct signal_sums sums[2];
	struct str names[2][4];
	struct signal_run streaks[2][4];

	UNUSED(state);
	fleet_tape_begin(stores[0], arena, 0);
	for (size_t i = 0; i < 2; i++) {
		struct signal_stats *stats = world_read(stores[i], CIRCUIT, 30,
		    NOW);

		assert_int_equal(stats->sums.requests, 450);
		assert_int_equal(stats->agents_now, 2);
		assert_true(stats->coverage == 1);
		assert_true(fleet_sums(stores[i], CIRCUIT, 10, NOW, &sums[i]));
		assert_int_equal(fleet_shares(stores[i], CIRCUIT, 10, NOW,
		    shares[i], 4), 2);
		assert_int_equal(fleet_agents(stores[i], CIRCUIT, NOW, names[i], 4),
		    2);
		assert_int_equal(fleet_run(stores[i], CIRCUIT, 10, NOW), 0);
		assert_int_equal(fleet_runs(stores[i], CIRCUIT, 10, NOW, streaks[i],
		    4), 2);
		IGNORE_RESULT(fleet_flow(stores[i], CIRCUIT, 0,
		    NOW - SIGNAL_SECONDS, NOW, flows[i]));
		if (i == 0)
			stores[1] = fleet_of_tape(arena, round_trip(arena,
			    fleet_tape(stores[0])));
	}
	assert_null(fleet_tape_lacks(stores[1]));
	assert_int_equal(sums[1].errors, sums[0].errors);
	assert_true(str_eq(shares[1][1].agent, STR("b")));
	assert_int_equal(shares[1][1].errors, 50);
	assert_true(str_eq(names[1][0], STR("a")));
	assert_int_equal(streaks[1][1].n, 50);
	assert_memory_equal(flows[0], flows[1], sizeof(flows[0]));
	fleet_free(stores[0]);
	fleet_free(stores[1]);
	arena_free(arena);
}

static void
unrecorded_query_is_reported(void **state)
{
	struct arena *arena = arena_new();
	struct fleet *store = busy_store(), *replay;

	UNUSED(state);
	fleet_tape_begin(store, arena, 0);
	IGNORE_RESULT(world_read(store, CIRCUIT, 30, NOW));
	replay = fleet_of_tape(arena, fleet_tape(store));
	assert_false(world_read(replay, TARGET, 30, NOW)->known);
	assert_non_null(strstr(fleet_tape_lacks(replay), "deployment/web"));
	fleet_free(replay);
	/* After recording ends, the store works normally. */
	assert_int_equal(world_read(store, CIRCUIT, 10, NOW)->sums.requests, 150);
	fleet_free(store);
	arena_free(arena);
}

/* The replayed p99 is identical, also after discounting the worst calls. */
static void
slowest_calls_are_recorded_exactly(void **state)
{
	enum { WORST = 3 };
	static struct signal_stats stats[2];
	const struct hist_pair latency[] = { { 100, 900 }, { 200, 95 }, { 300, 2 },
		{ 400, 3 } };
	struct arena *arena = arena_new();
	struct fleet *store = fleet_new(), *replay;
	const struct sent calls = { .agent = "a", .epoch = 1, .seq = 1,
		.bucket = { .key = TARGET, .start_s = NOW - 5,
		.sums = { .requests = 1000 }, .latency = latency,
		.n_latency = ARRAY_LEN(latency) } };

	UNUSED(state);
	assert_int_equal(world_send(store, &calls, NOW - 4), SIGNAL_TAKEN);
	fleet_tape_begin(store, arena, WORST);
	fleet_read(store, TARGET, 60, NOW, &stats[0]);
	replay = fleet_of_tape(arena, fleet_tape(store));
	fleet_read(replay, TARGET, 60, NOW, &stats[1]);
	for (int i = 0; i < 2; i++) {
		assert_int_equal(stats[0].latency.total, stats[1].latency.total);
		assert_true(hist_quantile(&stats[0].latency, 0.99) ==
		    hist_quantile(&stats[1].latency, 0.99));
		signal_forgive(&stats[0], WORST);
		signal_forgive(&stats[1], WORST);
	}
	fleet_free(store);
	fleet_free(replay);
	arena_free(arena);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(replay_returns_the_recorded_results),
		cmocka_unit_test(unrecorded_query_is_reported),
		cmocka_unit_test(slowest_calls_are_recorded_exactly),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
