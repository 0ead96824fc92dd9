/* Circuits that are decided by zone, with the real engine. */
#include "circuit.h"

#define ZONED \
	"{\"key\": \"" KEY "\", \"revision\": 3, \"state\": \"closed\"," \
	" \"mode\": \"auto\", \"since\": 1600000000000000000, \"opens\": 0," \
	" \"open_until\": 0, \"generation\": 0," \
	" \"spec\": {\"scope\": \"zone\", \"min_volume\": 50}}"

/* 0 where nothing is said of the zone. */
static int64_t
world_zone_int(struct world *w, const char *zone, const char *name)
{
	struct value row = zone[0] == '\0' ? w->row :
	    world_get(world_get(w->row, "zones"), zone);

	return value_defined(row) ? world_int(row, name) : 0;
}

/* One second of calls: three agents in each of the zones a and b, and one
 * without; so many of ten failed. Then its tick. */
static void
zoned_second(struct world *w, uint64_t in_a, uint64_t in_b, uint64_t in_none)
{
	static const char *const zones[] = { "a", "b", "" };
	const uint64_t errors[] = { in_a, in_b, in_none };
	struct signal_watch watch = { .key = STR(KEY), .windows_s = { 30 },
		.n_windows = 1, .by_zone = true };

	fleet_watch_begin(w->fleet);
	fleet_watch(w->fleet, &watch);
	fleet_watch_end(w->fleet);
	for (unsigned i = 0; i < 7; i++) {
		const char *name = arena_printf(w->arena, "a%u", i);
		struct signal_bucket bucket = { .key = STR(KEY),
			.start_s = world_now(w) - 1, .sums = { .requests = 10,
			.errors = errors[i / 3] },
			.probe_generation = errors[i / 3] == 0 ? (uint64_t)
			world_zone_int(w, zones[i / 3], "generation") : 0,
			.probes_ok = 1 };
		struct signal_report report = { .agent = str_from_c(name),
			.zone = str_from_c(zones[i / 3]), .epoch = 1,
			.seq = ++w->seq, .buckets = &bucket, .n_buckets = 1 };

		assert_int_equal(fleet_add(w->fleet, &report, world_now(w)),
		    SIGNAL_TAKEN);
	}
	world_circuit(w);
}

static const char *
zone_state(struct world *w, const char *zone)
{
	return world_text(w, world_get(world_get(w->row, "zones"), zone),
	    "state");
}

static void
a_zone_that_fails_is_open_for_its_own_agents_only(void **state)
{
	struct value zone;
	struct world w;
	int i;

	UNUSED(state);
	circuit_world(&w, BY_ERRORS, ZONED);
	for (i = 0; i < 60 && strcmp(zone_state(&w, "b"), "open") != 0; i++)
		zoned_second(&w, 0, 8, 0);
	assert_string_equal(zone_state(&w, "b"), "open");
	assert_string_equal(zone_state(&w, "a"), "");
	assert_string_equal(state_of(&w), "closed");
	assert_true(w.result.opened);
	assert_int_equal(w.result.state, ROW_OPEN);
	assert_non_null(strstr(world_text(&w, w.row, "reason"), "zone b: "));
	/* Its probes go to its agents; then it is closed again. */
	for (i = 0; i < 30 && strcmp(zone_state(&w, "b"), "open") == 0; i++)
		zoned_second(&w, 0, 0, 0);
	assert_string_equal(zone_state(&w, "b"), "half_open");
	zone = world_get(world_get(world_get(world_get(w.row, "zones"), "b"),
	    "permits"), "agents");
	assert_int_equal(zone.len, 3);
	for (i = 0; i < (int)zone.len; i++)
		assert_true(zone.pairs[i].key.text[1] >= '3' &&
		    zone.pairs[i].key.text[1] <= '5');
	for (i = 0; i < 60 && strcmp(zone_state(&w, "b"), "closed") != 0; i++)
		zoned_second(&w, 0, 0, 0);
	assert_string_equal(zone_state(&w, "b"), "closed");
	assert_int_equal(w.result.state, ROW_CLOSED);
	world_fini(&w);
}

/* As the whole circuit: by the calls since it was put. */
static void
a_new_zone_need_not_wait_for_a_whole_window(void **state)
{
	struct world w;
	int i;

	UNUSED(state);
	circuit_world(&w, BY_ERRORS, ZONED);
	w.row = value_object_with(w.arena, w.row, value_string_c("since"),
	    value_int(w.tick.tick_ns));
	for (i = 0; i < 10; i++) {
		fleet_listen(w.fleet, world_now(&w));
		zoned_second(&w, 5, 0, 0);
	}
	assert_in_range(world_zone_int(&w, "a", "opens"), 1, 2);
	world_fini(&w);
}

static void
agents_without_a_zone_are_one_of_their_own(void **state)
{
	struct world w;
	int i;

	UNUSED(state);
	circuit_world(&w, BY_ERRORS, ZONED);
	for (i = 0; i < 60 && strcmp(state_of(&w), "open") != 0; i++)
		zoned_second(&w, 0, 0, 9);
	assert_string_equal(state_of(&w), "open");
	assert_string_equal(zone_state(&w, "a"), "");
	world_fini(&w);
}

/* `a` begins to fail when `b` is open. */
static const char *
second_zone(struct world *w, const char *policy)
{
	int i;

	circuit_world(w, policy, ZONED);
	for (i = 0; i < 60 && strcmp(zone_state(w, "b"), "open") != 0; i++)
		zoned_second(w, 0, 9, 0);
	for (i = 0; i < 5; i++)
		zoned_second(w, 9, 9, 0);
	return zone_state(w, "a");
}

static void
a_policy_sees_all_zones(void **state)
{
	struct world w;

	UNUSED(state);
	assert_string_equal(second_zone(&w, BY_ERRORS), "open");
	world_fini(&w);
	/* One zone may be open, not two. */
	assert_string_equal(second_zone(&w, CIRCUIT "others contains z if {\n"
	    "some z, r in input.zones\nz != input.zone\n"
	    "r.state != \"closed\"\nr.metrics.error_rate > 0.1\n}\n"
	    "open := false if count(others) > 0\n"
	    "else := input.metrics.error_rate >= 0.1\n"), "");
	world_fini(&w);
}

static void
a_zone_of_which_nobody_is_left_is_closed(void **state)
{
	struct world w;
	int i;

	UNUSED(state);
	circuit_world(&w, BY_ERRORS, ZONED);
	for (i = 0; i < 60 && strcmp(zone_state(&w, "b"), "open") != 0; i++)
		zoned_second(&w, 0, 8, 0);
	for (i = 0; i < 900; i++) {
		world_circuit(&w);
		if (i % 60 == 0)
			fleet_expire(w.fleet, world_now(&w));
	}
	assert_string_equal(zone_state(&w, "b"), "closed");
	world_fini(&w);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_zone_that_fails_is_open_for_its_own_agents_only),
		cmocka_unit_test(a_new_zone_need_not_wait_for_a_whole_window),
		cmocka_unit_test(agents_without_a_zone_are_one_of_their_own),
		cmocka_unit_test(a_policy_sees_all_zones),
		cmocka_unit_test(a_zone_of_which_nobody_is_left_is_closed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
