/* Tests of report deduplication, agent coverage, clock skew, zones and allowlists. */
#include "fixture.h"

enum { NOW = 1000000 };

static uint64_t
total(struct fleet *store, int64_t at_s)
{
	return world_read(store, TARGET, 60, at_s)->sums.requests;
}

/* Each report counts once under any mix of duplicates and restarts. */
static void
no_report_counts_twice(void **state)
{
	struct fleet *store = fleet_new();
	struct rng rng;
	uint64_t expected = 0;
	bool seen[3][64] = { { false } };
	int i;

	UNUSED(state);
	rng_seed(&rng, 11);
	for (i = 0; i < 2000; i++) {
		unsigned epoch = (unsigned)rng_below(&rng, 3);
		unsigned seq = (unsigned)rng_below(&rng, 64);
		struct sent spec = { .agent = "a", .epoch = 100 + epoch,
			.seq = seq, .bucket = { .key = TARGET,
			.start_s = NOW - 1 - (int64_t)rng_below(&rng, 50),
			.sums.requests = 1 + seq } };
		enum signal_taken result = world_send(store, &spec, NOW);

		assert_int_equal(result,
		    seen[epoch][seq] ? SIGNAL_REPEATED : SIGNAL_TAKEN);
		expected += seen[epoch][seq] ? 0 : 1 + seq;
		seen[epoch][seq] = true;
	}
	assert_int_equal(total(store, NOW), expected);
	fleet_free(store);
}

static void
report_each_second(struct fleet *store, const char *agent, int64_t from_s,
    int64_t to_s, int64_t ahead_s)
{
	int64_t s;

	for (s = from_s; s < to_s; s++) {
		struct sent spec = { .agent = agent, .epoch = 1,
			.seq = (uint64_t)s, .sent_s = s + ahead_s,
			.bucket = { .key = TARGET, .start_s = s + ahead_s - 1,
			.sums.requests = 10 } };

		IGNORE_RESULT(world_send(store, &spec, s));
	}
}

static void
clock_skew_is_reported_and_corrected(void **state)
{
	static const int64_t ahead[] = { 300, 3, -3, -40, -300 };
	size_t i;

	UNUSED(state);
	for (i = 0; i < ARRAY_LEN(ahead); i++) {
		struct fleet *store = fleet_new();

		report_each_second(store, "a", NOW - 120, NOW + 1, ahead[i]);
		assert_int_equal(fleet_skew(store, STR("a")), ahead[i]);
		assert_int_equal(fleet_counts(store, NOW).skewed, 1);
		assert_int_equal(world_read(store, TARGET, 30,
		    NOW)->sums.requests, 300);
		/* The skew clears once the clock is corrected. */
		report_each_second(store, "a", NOW + 200, NOW + 290, 0);
		assert_int_equal(fleet_skew(store, STR("a")), 0);
		assert_int_equal(fleet_counts(store, NOW).skewed, 0);
		fleet_free(store);
	}
}

static void
delayed_reports_are_not_clock_skew(void **state)
{
	struct fleet *store = fleet_new();
	struct sent spec = { .agent = "a", .epoch = 1, .bucket = {
		.key = TARGET, .sums.requests = 7 } };
	int64_t s;

	UNUSED(state);
	/* Twenty delayed reports arrive at once, oldest first. */
	for (s = NOW - 20; s < NOW; s++) {
		spec.seq = (uint64_t)s;
		spec.sent_s = s + 1;
		spec.bucket.start_s = s;
		assert_int_equal(world_send(store, &spec, NOW), SIGNAL_TAKEN);
		assert_int_equal(fleet_skew(store, STR("a")), 0);
	}
	assert_int_equal(world_read(store, TARGET, 10, NOW - 10)->sums.requests,
	    70);
	fleet_free(store);
}

static void
old_buckets_are_dropped_and_future_ones_clamped(void **state)
{
	struct fleet *store = fleet_new();
	struct sent spec = { .agent = "a", .epoch = 1, .bucket = {
		.key = TARGET, .sums.requests = 7 } };
	static const int64_t wrong[] = { 0, 1, NOW - SIGNAL_LATE_MAX_S };
	static const int64_t ahead[] = { NOW + 3, INT64_MAX / 2, INT64_MAX };
	size_t i;

	UNUSED(state);
	for (i = 0; i < ARRAY_LEN(wrong); i++) {
		spec.seq++;
		spec.bucket.start_s = wrong[i];
		assert_int_equal(world_send(store, &spec, NOW),
		    SIGNAL_TOO_LATE);
	}
	for (i = 0; i < ARRAY_LEN(ahead); i++) {
		spec.seq++;
		spec.bucket.start_s = ahead[i];
		assert_int_equal(world_send(store, &spec, NOW), SIGNAL_TAKEN);
	}
	assert_int_equal(world_read(store, TARGET, 1, NOW + 1)->sums.requests,
	    21);
	assert_int_equal(fleet_counts(store, NOW).late, 3);
	assert_int_equal(fleet_counts(store, NOW).ahead, 3);
	fleet_free(store);
}

static double
coverage(struct fleet *store, int64_t at_s)
{
	return world_read(store, TARGET, 60, at_s)->coverage;
}

/* Coverage is the ratio of active agents to expected ones, excluding those that
 * left. */
static void
coverage_is_exact_at_every_second(void **state)
{
	struct fleet *store = fleet_new();
	int64_t s;

	UNUSED(state);
	for (s = NOW; s < NOW + 20; s++) {
		world_calls(store, "a", TARGET, s, 1, 0);
		if (s < NOW + 5)
			world_calls(store, "b", TARGET, s, 1, 0);
	}
	/* Agent b last reported at NOW + 4. These queries also read the past. */
	for (s = NOW + 1; s < NOW + 20; s++)
		assert_true(coverage(store, s) ==
		    (s <= NOW + 4 + SIGNAL_NOW_S ? 1 : 0.5));
	world_calls(store, "c", TARGET, NOW + 20, 1, 0);
	assert_true(coverage(store, NOW + 20) == 0.5);
	assert_true(coverage(store, NOW + 21) == 2.0 / 3);
	for (s = NOW + 21; s < NOW + 700; s++) {
		double expected = 1.0 / 3;

		world_calls(store, "a", TARGET, s, 1, 0);
		if (s <= NOW + 20 + SIGNAL_NOW_S)
			expected = 2.0 / 3;
		else if (s > NOW + 20 + SIGNAL_SEEN_S)
			expected = 1;
		else if (s > NOW + 4 + SIGNAL_SEEN_S)
			expected = 0.5;
		assert_true(coverage(store, s) == expected);
	}
	fleet_free(store);
}

static void
departure_lasts_until_a_new_epoch(void **state)
{
	struct fleet *store = fleet_new();
	struct sent bye = { .agent = "b", .epoch = 7, .seq = 9, .bye = true };
	struct sent late = { .agent = "b", .epoch = 7, .seq = 8, .bucket = {
		.key = TARGET, .start_s = NOW } };
	struct sent again = { .agent = "b", .epoch = 8, .bucket = {
		.key = TARGET, .start_s = NOW + 20 } };

	UNUSED(state);
	world_calls(store, "a", TARGET, NOW, 1, 0);
	assert_int_equal(world_send(store, &late, NOW + 1), SIGNAL_TAKEN);
	world_calls(store, "a", TARGET, NOW + 19, 1, 0);
	assert_true(coverage(store, NOW + 20) == 0.5);
	assert_int_equal(world_send(store, &bye, NOW + 2), SIGNAL_TAKEN);
	assert_true(coverage(store, NOW + 20) == 1);
	/* A late report from the same epoch does not undo the departure. */
	late.seq = 7;
	assert_int_equal(world_send(store, &late, NOW + 20), SIGNAL_TAKEN);
	assert_true(coverage(store, NOW + 20) == 1);
	assert_int_equal(world_send(store, &again, NOW + 21), SIGNAL_TAKEN);
	assert_int_equal(world_read(store, TARGET, 60, NOW + 21)->agents_seen,
	    2);
	fleet_goodbye(store, STR("b"), 7); /* An earlier epoch. */
	assert_int_equal(world_read(store, TARGET, 60, NOW + 30)->agents_seen,
	    2);
	fleet_goodbye(store, STR("b"), 8);
	assert_int_equal(world_read(store, TARGET, 60, NOW + 30)->agents_seen,
	    1);
	fleet_free(store);
}

static const char *const more_zones[] = { "c", "d", "e", "f", "g", "h", "i",
	"j", "k", "l" };

static uint64_t
calls_of_zone(struct fleet *store, const char *zone, int64_t at_s)
{
	char buffer[SIGNAL_ZONE_KEY_MAX];
	struct signal_stats stats;

	fleet_read(store, signal_zone_key(buffer, CIRCUIT, str_from_c(zone)),
	    60, at_s, &stats);
	return stats.sums.requests;
}

static void
watch_zones(struct fleet *store, bool by_zone)
{
	struct signal_watch watch = { .key = CIRCUIT, .windows_s = { 60, 600 },
		.n_windows = 2, .by_zone = by_zone };

	fleet_watch_begin(store);
	fleet_watch(store, &watch);
	fleet_watch_end(store);
}

static void
each_zone_has_windows_of_its_own(void **state)
{
	struct fleet *store = fleet_new();
	struct str zones[SIGNAL_ZONES_MAX];
	struct signal_stats stats;
	uint64_t seq = 0;

	UNUSED(state);
	watch_zones(store, true);
	for (int64_t s = NOW; s < NOW + 100; s++) {
		for (unsigned i = 0; i < 40; i++) {
			const char *zone = i % 2 == 0 ? "b" : i == 1 ? "" :
			    i < 20 ? "a" : more_zones[i / 2 % 10];
			struct signal_bucket bucket = { .key = CIRCUIT,
				.start_s = s, .sums.requests = 1 + i % 2 };
			char name[16];
			struct signal_report report = { .zone =
				str_from_c(zone), .epoch = 1, .seq = seq++,
				.buckets = &bucket, .n_buckets = 1 };

			IGNORE_RESULT(snprintf(name, sizeof(name), "n%u", i));
			report.agent = str_from_c(name);
			assert_int_equal(fleet_add(store, &report, s),
			    SIGNAL_TAKEN);
		}
		if (s % 7 == 0)
			watch_zones(store, true);
	}
	assert_int_equal(calls_of_zone(store, "b", NOW + 100), 20 * 60);
	assert_int_equal(calls_of_zone(store, "a", NOW + 100), 2 * 9 * 60);
	assert_int_equal(calls_of_zone(store, "", NOW + 100), 2 * 60);
	fleet_read(store, CIRCUIT, 60, NOW + 100, &stats);
	assert_int_equal(stats.sums.requests, 20 * 60 + 20 * 2 * 60);
	assert_int_equal(fleet_zones(store, CIRCUIT, zones), 12);
	assert_true(str_eq_c(zones[0], "a"));
	assert_true(str_eq_c(zones[1], "b"));
	/* The number of zone keys is bounded. */
	assert_true(fleet_counts(store, NOW + 100).keys <=
	    2 + SIGNAL_ZONES_MAX);
	/* Zones are removed when the watch ends, and their keys expire later. */
	watch_zones(store, false);
	fleet_expire(store, NOW + 100);
	assert_int_equal(fleet_zones(store, CIRCUIT, zones), 0);
	fleet_expire(store, NOW + 100 + SIGNAL_SEEN_S);
	assert_int_equal(fleet_counts(store, NOW).keys, 1);
	assert_int_equal(fleet_counts(store, NOW).unknown, 0);
	fleet_free(store);
}

static void
zone_key_cannot_be_reported_directly(void **state)
{
	struct fleet *store = fleet_new();
	struct sent spec = { .agent = "x", .epoch = 1, .bucket = {
		.key = STR("eu/shop/circuit/pay@b"), .start_s = NOW,
		.sums.requests = 100 } };

	UNUSED(state);
	assert_int_equal(world_send(store, &spec, NOW), SIGNAL_UNBOUND);
	fleet_free(store);
}

static void
allowlist_and_region_are_enforced(void **state)
{
	const struct str only[] = { STR("a"), STR("b") };
	struct signal_watch watch = { .key = TARGET, .windows_s = { 60 },
		.n_windows = 1, .agents = only, .n_agents = 2 };
	struct fleet *store = fleet_new();
	struct sent spec = { .agent = "x", .epoch = 1, .bucket = {
		.key = TARGET, .start_s = NOW, .sums.requests = 100 } };

	UNUSED(state);
	fleet_watch_begin(store);
	fleet_watch(store, &watch);
	fleet_watch_end(store);
	assert_int_equal(world_send(store, &spec, NOW), SIGNAL_UNBOUND);
	world_calls(store, "a", TARGET, NOW, 1, 0);
	/* Keys of other regions are rejected. */
	spec.bucket.key = STR("us/shop/deployment/web");
	spec.seq++;
	assert_int_equal(world_send(store, &spec, NOW), SIGNAL_UNBOUND);
	spec.bucket.key = STR("euro/shop/deployment/web");
	spec.seq++;
	assert_int_equal(world_send(store, &spec, NOW), SIGNAL_UNBOUND);
	assert_int_equal(total(store, NOW + 1), 1);
	assert_int_equal(fleet_counts(store, NOW).unbound, 3);
	/* Remove the allowlist. */
	watch.n_agents = 0;
	fleet_watch_begin(store);
	fleet_watch(store, &watch);
	fleet_watch_end(store);
	spec.bucket.key = TARGET;
	spec.seq++;
	assert_int_equal(world_send(store, &spec, NOW), SIGNAL_TAKEN);
	fleet_free(store);
}

static void
unwatched_keys_cannot_displace_watched_ones(void **state)
{
	enum { AGENTS = 10 };
	struct fleet *store = fleet_new();
	char key[64], agent[16];
	struct signal_watch watch = { .key = str_from(key, 0),
		.windows_s = { 60 }, .n_windows = 1 };
	unsigned i, a, accepted = 0;

	UNUSED(state);
	for (a = 0; a < AGENTS; a++) {
		for (i = 0; i < 1100; i++) {
			struct sent spec = { .epoch = 1, .seq = i };

			IGNORE_RESULT(snprintf(agent, sizeof(agent), "a%u", a));
			spec.agent = agent;
			IGNORE_RESULT(snprintf(key, sizeof(key), "eu/x/y/%u",
			    a * 10000 + i));
			spec.bucket = (struct signal_bucket){
				.key = str_from_c(key), .start_s = NOW
			};
			accepted += world_send(store, &spec, NOW) == SIGNAL_TAKEN;
		}
		if (a == 0)
			assert_int_equal(accepted, SIGNAL_UNKNOWN_PER_AGENT_MAX);
	}
	assert_int_equal(accepted, SIGNAL_UNKNOWN_MAX);
	assert_int_equal(fleet_counts(store, NOW).unknown, SIGNAL_UNKNOWN_MAX);
	fleet_watch_begin(store);
	for (i = 0; i < 2000; i++) {
		IGNORE_RESULT(snprintf(key, sizeof(key), "eu/shop/target/%u", i));
		watch.key = str_from_c(key);
		fleet_watch(store, &watch);
	}
	fleet_watch_end(store);
	assert_int_equal(fleet_counts(store, NOW).keys,
	    SIGNAL_UNKNOWN_MAX + 2000);
	world_calls(store, "a0", STR("eu/shop/target/1999"), NOW + 2000, 5, 0);
	fleet_expire(store, NOW + SIGNAL_SEEN_S + 1);
	assert_int_equal(fleet_counts(store, NOW).unknown, 0);
	assert_int_equal(fleet_counts(store, NOW).keys, 2000);
	assert_int_equal(fleet_counts(store, NOW).agents, 1);
	fleet_watch_begin(store);
	fleet_watch_end(store);
	fleet_expire(store, NOW + 4000);
	assert_int_equal(fleet_counts(store, NOW).keys, 0);
	assert_int_equal(fleet_counts(store, NOW).unknown, 0);
	fleet_free(store);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(no_report_counts_twice),
		cmocka_unit_test(
		    clock_skew_is_reported_and_corrected),
		cmocka_unit_test(delayed_reports_are_not_clock_skew),
		cmocka_unit_test(
		    old_buckets_are_dropped_and_future_ones_clamped),
		cmocka_unit_test(coverage_is_exact_at_every_second),
		cmocka_unit_test(departure_lasts_until_a_new_epoch),
		cmocka_unit_test(each_zone_has_windows_of_its_own),
		cmocka_unit_test(zone_key_cannot_be_reported_directly),
		cmocka_unit_test(allowlist_and_region_are_enforced),
		cmocka_unit_test(unwatched_keys_cannot_displace_watched_ones),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
