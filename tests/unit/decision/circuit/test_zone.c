/* Tests of per-zone circuits, with real policies. */
#include "circuit_fixture.h"

#define ZONED \
	"{\"key\": \"" KEY "\", \"revision\": 3, \"state\": \"closed\"," \
	" \"mode\": \"auto\", \"since\": 1600000000000000000, \"opens\": 0," \
	" \"open_until\": 0, \"generation\": 0," \
	" \"spec\": {\"scope\": \"zone\", \"settings\": {\"min_volume\": 50}}}"

/* Returns 0 if the zone has no stored state. */
static int64_t
fixture_zone_int(struct fixture *w, const char *zone, const char *name)
{
	struct value row = zone[0] == '\0' ? w->row :
					     fixture_get(fixture_get(w->row, "zones"), zone);

	return value_defined(row) ? fixture_int(row, name) : 0;
}

/* Reports one second of calls from three agents in each of the zones a and b,
 * and one without a zone, with the given failures out of ten. Then runs the
 * tick. */
static void
zoned_second(struct fixture *w, uint64_t in_a, uint64_t in_b, uint64_t in_none)
{
	static const char *const zones[] = { "a", "b", "" };
	const uint64_t errors[] = { in_a, in_b, in_none };
	struct window_watch watch = {
		.key = STR(KEY), .windows_s = { 30 }, .n_windows = 1, .by_zone = true
	};

	window_store_watch_begin(w->fleet);
	window_store_watch(w->fleet, &watch);
	window_store_watch_end(w->fleet);
	for (unsigned i = 0; i < 7; i++) {
		const char *name = arena_printf(w->arena, "a%u", i);
		struct metric_bucket bucket = { .key = STR(KEY),
			.start_s = fixture_now(w) - 1,
			.sums = { .requests = 10, .errors = errors[i / 3] },
			.probe_generation = errors[i / 3] == 0 ?
			    (uint64_t)fixture_zone_int(w, zones[i / 3], "generation") :
			    0,
			.probes_ok = 1 };
		struct metric_report report = { .agent = str_from_c(name),
			.zone = str_from_c(zones[i / 3]),
			.epoch = 1,
			.seq = ++w->seq,
			.buckets = &bucket,
			.n_buckets = 1 };

		assert_int_equal(window_store_add(w->fleet, &report, fixture_now(w)),
		    WINDOW_ACCEPTED);
	}
	fixture_circuit(w);
}

static const char *
zone_state(struct fixture *w, const char *zone)
{
	return fixture_text(w, fixture_get(fixture_get(w->row, "zones"), zone), "state");
}

TEST(a_zone_that_fails_is_open_for_its_own_agents_only)
{
	struct value zone;
	struct fixture w;
	int i;

	circuit_fixture(&w, BY_ERRORS, ZONED);
	for (i = 0; i < 60 && strcmp(zone_state(&w, "b"), "open") != 0; i++)
		zoned_second(&w, 0, 10, 0);
	assert_string_equal(zone_state(&w, "b"), "open");
	assert_string_equal(zone_state(&w, "a"), "");
	assert_string_equal(state_of(&w), "closed");
	assert_true(w.result.opened);
	assert_int_equal(w.result.state, ROW_OPEN);
	assert_non_null(strstr(fixture_text(&w, w.row, "reason"), "zone b: "));
	/* The zone's agents receive the probes, which close it. */
	for (i = 0; i < 30 && strcmp(zone_state(&w, "b"), "open") == 0; i++)
		zoned_second(&w, 0, 0, 0);
	assert_string_equal(zone_state(&w, "b"), "half_open");
	zone = fixture_get(fixture_get(fixture_get(fixture_get(w.row, "zones"), "b"), "permits"),
	    "agents");
	assert_int_equal(zone.len, 3);
	for (i = 0; i < (int)zone.len; i++)
		assert_true(zone.pairs[i].key.text[1] >= '3' && zone.pairs[i].key.text[1] <= '5');
	for (i = 0; i < 60 && strcmp(zone_state(&w, "b"), "closed") != 0; i++)
		zoned_second(&w, 0, 0, 0);
	assert_string_equal(zone_state(&w, "b"), "closed");
	assert_int_equal(w.result.state, ROW_CLOSED);
	fixture_fini(&w);
}

/* Like a new circuit, a new zone uses the calls since it was created. */
TEST(a_new_zone_need_not_wait_for_a_whole_window)
{
	struct fixture w;
	int i;

	circuit_fixture(&w, BY_ERRORS, ZONED);
	w.row = value_object_with(w.arena, w.row, value_string_c("since"),
	    value_int(w.tick.tick_ns));
	for (i = 0; i < 10; i++) {
		window_store_tick(w.fleet, fixture_now(&w));
		zoned_second(&w, 10, 0, 0);
	}
	assert_in_range(fixture_zone_int(&w, "a", "opens"), 1, 2);
	fixture_fini(&w);
}

TEST(agents_without_a_zone_share_one_breaker)
{
	struct fixture w;
	int i;

	circuit_fixture(&w, BY_ERRORS, ZONED);
	for (i = 0; i < 60 && strcmp(state_of(&w), "open") != 0; i++)
		zoned_second(&w, 0, 0, 10);
	assert_string_equal(state_of(&w), "open");
	assert_string_equal(zone_state(&w, "a"), "");
	fixture_fini(&w);
}

/* Zone a starts to fail while zone b is open. */
static const char *
second_zone(struct fixture *w, const char *policy)
{
	int i;

	circuit_fixture(w, policy, ZONED);
	for (i = 0; i < 60 && strcmp(zone_state(w, "b"), "open") != 0; i++)
		zoned_second(w, 0, 9, 0);
	for (i = 0; i < 5; i++)
		zoned_second(w, 10, 10, 0);
	return zone_state(w, "a");
}

TEST(a_policy_sees_all_zones)
{
	struct fixture w;

	assert_string_equal(second_zone(&w, BY_ERRORS), "open");
	fixture_fini(&w);
	/* This policy allows only one open zone. */
	assert_string_equal(second_zone(&w,
				CIRCUIT "others contains z if {\n"
					"some z, r in input.zones\nz != input.zone\n"
					"r.state != \"closed\"\nr.metrics.error_rate > 0.1\n}\n"
					"open := false if count(others) > 0\n"
					"else := input.metrics.error_rate >= 0.1\n"),
	    "");
	fixture_fini(&w);
}

TEST(zone_without_agents_is_closed)
{
	struct fixture w;
	int i;

	circuit_fixture(&w, BY_ERRORS, ZONED);
	for (i = 0; i < 60 && strcmp(zone_state(&w, "b"), "open") != 0; i++)
		zoned_second(&w, 0, 10, 0);
	for (i = 0; i < 900; i++) {
		fixture_circuit(&w);
		if (i % 60 == 0)
			window_store_expire(w.fleet, fixture_now(&w));
	}
	assert_string_equal(zone_state(&w, "b"), "closed");
	fixture_fini(&w);
}

TEST(trip_opens_only_the_zone_that_it_matches)
{
	struct fixture w;

	circuit_fixture(&w,
	    "package rules.drain\nwarn contains \"once\"\n"
	    "trip contains \"drained\" if input.zone == \"b\"",
	    ZONED);
	for (int i = 0; i < 60; i++)
		zoned_second(&w, 0, 0, 0);
	assert_string_equal(zone_state(&w, "b"), "open");
	assert_string_equal(zone_state(&w, "a"), "");
	assert_int_equal(w.result.rules.matches.n, 2);
	assert_string_equal(rule_results_winner(&w.result.rules)->reason, "drained");
	fixture_fini(&w);
}

TEST(rule_that_does_not_match_changes_no_zone)
{
	static const char *const policies[] = { NULL,
		"package rules.a\ntrip contains \"a\" if input.zone == \"c\"",
		CIRCUIT "open if input.zone == \"c\"" };
	struct fixture w[ARRAY_LEN(policies)];

	for (size_t k = 0; k < ARRAY_LEN(w); k++)
		circuit_fixture(&w[k], policies[k], ZONED);
	for (int i = 0; i < 90; i++)
		for (size_t k = 0; k < ARRAY_LEN(w); k++) {
			zoned_second(&w[k], 3, i < 50 ? 10 : 0, 0);
			assert_true(value_eq(fixture_get(w[k].row, "zones"),
			    fixture_get(w[0].row, "zones")));
		}
	for (size_t k = 0; k < ARRAY_LEN(w); k++)
		fixture_fini(&w[k]);
}
