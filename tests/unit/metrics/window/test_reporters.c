/* Tests of report deduplication, agent coverage, clock skew, zones and allowlists. */
#include "fixture.h"

enum { NOW = 1000000 };

static uint64_t
total(struct window_store *store, int64_t at_s)
{
	return read_window(store, TARGET, 60, at_s)->sums.requests;
}

/* Each report counts once under any mix of duplicates and restarts. */
TEST(no_report_counts_twice)
{
	struct window_store *store = window_store_new();
	struct rng rng;
	uint64_t expected = 0;
	bool seen[3][64] = { { false } };
	int i;

	rng_seed(&rng, 11);
	for (i = 0; i < 2000; i++) {
		unsigned epoch = (unsigned)rng_below(&rng, 3);
		unsigned seq = (unsigned)rng_below(&rng, 64);
		struct report_spec spec = { .agent = "a",
			.epoch = 100 + epoch,
			.seq = seq,
			.bucket = { .key = TARGET,
			    .start_s = NOW - 1 - (int64_t)rng_below(&rng, 50),
			    .sums.requests = 1 + seq } };
		enum window_add_result result = send_report(store, &spec, NOW);

		assert_int_equal(result, seen[epoch][seq] ? WINDOW_DUPLICATE : WINDOW_ACCEPTED);
		expected += seen[epoch][seq] ? 0 : 1 + seq;
		seen[epoch][seq] = true;
	}
	assert_int_equal(total(store, NOW), expected);
	window_store_free(store);
}

static void
report_each_second(struct window_store *store, const char *agent, int64_t from_s, int64_t to_s,
    int64_t ahead_s)
{
	int64_t s;

	for (s = from_s; s < to_s; s++) {
		struct report_spec spec = { .agent = agent,
			.epoch = 1,
			.seq = (uint64_t)s,
			.skew_s = ahead_s,
			.bucket = {
			    .key = TARGET, .start_s = s + ahead_s - 1, .sums.requests = 10 } };

		(void)send_report(store, &spec, s);
	}
}

TEST(region_cannot_take_all_agent_slots)
{
	struct window_store *store = window_store_new();
	struct metric_report us = { .agent = STR("0"), .region = STR("us"), .epoch = 1 };
	struct metric_report eu = { .region = STR("eu"), .epoch = 1 };
	char name[16];
	int n = 0;

	assert_int_equal(window_store_add(store, &us, NOW), WINDOW_ACCEPTED);
	do { /* The first report differs from that of us only in its region. */
		(void)snprintf(name, sizeof(name), "%d", n++);
		eu.agent = str_from_c(name);
	} while (window_store_add(store, &eu, NOW) == WINDOW_ACCEPTED);
	assert_int_equal(n, WINDOW_AGENTS_MAX * 3 / 4);
	us.agent = STR("1");
	assert_int_equal(window_store_add(store, &us, NOW), WINDOW_ACCEPTED);
	window_store_free(store);
}

TEST(clock_skew_is_corrected)
{
	static const int64_t ahead[] = { 300, 3, -3, -40, -300 };
	size_t i;

	for (i = 0; i < ARRAY_LEN(ahead); i++) {
		struct window_store *store = window_store_new();

		report_each_second(store, "a", NOW - 120, NOW + 1, ahead[i]);
		assert_int_equal(read_window(store, TARGET, 30, NOW)->sums.requests, 300);
		window_store_free(store);
	}
}

TEST(delayed_reports_count_in_their_own_seconds)
{
	struct window_store *store = window_store_new();
	struct report_spec spec = {
		.agent = "a", .epoch = 1, .bucket = { .key = TARGET, .sums.requests = 7 }
	};
	int64_t s;

	/* Twenty delayed reports arrive at once, oldest first. */
	for (s = NOW - 20; s < NOW; s++) {
		spec.seq = (uint64_t)s;
		spec.bucket.start_s = s;
		assert_int_equal(send_report(store, &spec, NOW), WINDOW_ACCEPTED);
	}
	assert_int_equal(read_window(store, TARGET, 10, NOW - 10)->sums.requests, 70);
	window_store_free(store);
}

TEST(old_and_future_buckets_are_dropped)
{
	struct window_store *store = window_store_new();
	struct report_spec spec = {
		.agent = "a", .epoch = 1, .bucket = { .key = TARGET, .sums.requests = 7 }
	};
	static const int64_t wrong[] = { 0, 1, NOW - WINDOW_LATE_MAX_S };
	static const int64_t ahead[] = { NOW + 3, INT64_MAX / 2, INT64_MAX };
	size_t i;

	for (i = 0; i < ARRAY_LEN(wrong); i++) {
		spec.seq++;
		spec.bucket.start_s = wrong[i];
		assert_int_equal(send_report(store, &spec, NOW), WINDOW_TOO_LATE);
	}
	for (i = 0; i < ARRAY_LEN(ahead); i++) {
		spec.seq++;
		spec.bucket.start_s = ahead[i];
		assert_int_equal(send_report(store, &spec, NOW), WINDOW_TOO_LATE);
	}
	assert_int_equal(read_window(store, TARGET, 1, NOW + 1)->sums.requests, 0);
	assert_int_equal(window_store_counters(store, NOW).late, 3);
	assert_int_equal(window_store_counters(store, NOW).ahead, 3);
	window_store_free(store);
}

static double
coverage(struct window_store *store, int64_t at_s)
{
	return read_window(store, TARGET, 60, at_s)->coverage;
}

/* Coverage is the ratio of active agents to expected ones, excluding those that
 * left. */
TEST(coverage_is_exact_at_every_second)
{
	struct window_store *store = window_store_new();
	int64_t s;

	for (s = NOW; s < NOW + 20; s++) {
		send_calls(store, "a", TARGET, s, 1, 0);
		if (s < NOW + 5)
			send_calls(store, "b", TARGET, s, 1, 0);
	}
	/* Agent b last reported at NOW + 4. These queries also read the past. */
	for (s = NOW + 1; s < NOW + 20; s++)
		assert_true(coverage(store, s) == (s <= NOW + 4 + WINDOW_ACTIVE_S ? 1 : 0.5));
	send_calls(store, "c", TARGET, NOW + 20, 1, 0);
	assert_true(coverage(store, NOW + 20) == 0.5);
	assert_true(coverage(store, NOW + 21) == 2.0 / 3);
	for (s = NOW + 21; s < NOW + 700; s++) {
		double expected = 1.0 / 3;

		send_calls(store, "a", TARGET, s, 1, 0);
		if (s <= NOW + 20 + WINDOW_ACTIVE_S)
			expected = 2.0 / 3;
		else if (s > NOW + 20 + WINDOW_EXPECTED_S)
			expected = 1;
		else if (s > NOW + 4 + WINDOW_EXPECTED_S)
			expected = 0.5;
		assert_true(coverage(store, s) == expected);
	}
	window_store_free(store);
}

TEST(departure_lasts_until_a_new_epoch)
{
	struct window_store *store = window_store_new();
	struct report_spec bye = { .agent = "b", .epoch = 7, .seq = 9, .bye = true };
	struct report_spec late = {
		.agent = "b", .epoch = 7, .seq = 8, .bucket = { .key = TARGET, .start_s = NOW }
	};
	struct report_spec again = {
		.agent = "b", .epoch = 8, .bucket = { .key = TARGET, .start_s = NOW + 20 }
	};

	send_calls(store, "a", TARGET, NOW, 1, 0);
	assert_int_equal(send_report(store, &late, NOW + 1), WINDOW_ACCEPTED);
	send_calls(store, "a", TARGET, NOW + 19, 1, 0);
	assert_true(coverage(store, NOW + 20) == 0.5);
	assert_int_equal(send_report(store, &bye, NOW + 2), WINDOW_ACCEPTED);
	assert_true(coverage(store, NOW + 20) == 1);
	/* A late report from the same epoch does not undo the departure. */
	late.seq = 7;
	assert_int_equal(send_report(store, &late, NOW + 20), WINDOW_ACCEPTED);
	assert_true(coverage(store, NOW + 20) == 1);
	assert_int_equal(send_report(store, &again, NOW + 21), WINDOW_ACCEPTED);
	assert_int_equal(read_window(store, TARGET, 60, NOW + 21)->agents_expected, 2);
	window_store_agent_left(store, STR("eu/b"), 7); /* An earlier epoch. */
	assert_int_equal(read_window(store, TARGET, 60, NOW + 30)->agents_expected, 2);
	window_store_agent_left(store, STR("eu/b"), 8);
	assert_int_equal(read_window(store, TARGET, 60, NOW + 30)->agents_expected, 1);
	window_store_free(store);
}

static const char *const more_zones[] = { "c", "d", "e", "f", "g", "h", "i", "j", "k", "l" };

static uint64_t
calls_of_zone(struct window_store *store, const char *zone, int64_t at_s)
{
	char buffer[METRIC_ZONE_KEY_MAX];
	struct window_stats stats;

	window_store_read(store, metric_zone_key(buffer, CIRCUIT, str_from_c(zone)), 60, at_s,
	    &stats);
	return stats.sums.requests;
}

static void
watch_zones(struct window_store *store, bool by_zone)
{
	struct window_watch watch = {
		.key = CIRCUIT, .windows_s = { 60, 600 }, .n_windows = 2, .by_zone = by_zone
	};

	window_store_watch_begin(store);
	window_store_watch(store, &watch);
	window_store_watch_end(store);
}

TEST(each_zone_has_windows_of_its_own)
{
	struct window_store *store = window_store_new();
	struct str zones[METRIC_ZONES_MAX];
	struct window_stats stats;
	uint64_t seq = 0;

	watch_zones(store, true);
	for (int64_t s = NOW; s < NOW + 100; s++) {
		for (unsigned i = 0; i < 40; i++) {
			const char *zone = i % 2 == 0 ? "b" :
			    i == 1		      ? "" :
			    i < 20		      ? "a" :
							more_zones[i / 2 % 10];
			struct metric_bucket bucket = {
				.key = CIRCUIT, .start_s = s, .sums.requests = 1 + i % 2
			};
			char name[16];
			struct metric_report report = { .zone = str_from_c(zone),
				.epoch = 1,
				.seq = seq++,
				.buckets = &bucket,
				.n_buckets = 1 };

			(void)snprintf(name, sizeof(name), "n%u", i);
			report.agent = str_from_c(name);
			assert_int_equal(window_store_add(store, &report, s), WINDOW_ACCEPTED);
		}
		if (s % 7 == 0)
			watch_zones(store, true);
	}
	assert_int_equal(calls_of_zone(store, "b", NOW + 100), 20 * 60);
	assert_int_equal(calls_of_zone(store, "a", NOW + 100), 2 * 9 * 60);
	assert_int_equal(calls_of_zone(store, "", NOW + 100), 2 * 60);
	window_store_read(store, CIRCUIT, 60, NOW + 100, &stats);
	assert_int_equal(stats.sums.requests, 20 * 60 + 20 * 2 * 60);
	assert_int_equal(window_store_zones(store, CIRCUIT, zones), 12);
	assert_true(str_eq_c(zones[0], "a"));
	assert_true(str_eq_c(zones[1], "b"));
	/* The number of zone keys is bounded. */
	assert_true(window_store_counters(store, NOW + 100).keys <= 2 + METRIC_ZONES_MAX);
	/* Zones are removed when the watch ends, and their keys expire later. */
	watch_zones(store, false);
	window_store_expire(store, NOW + 100);
	assert_int_equal(window_store_zones(store, CIRCUIT, zones), 0);
	window_store_expire(store, NOW + 100 + WINDOW_EXPECTED_S);
	assert_int_equal(window_store_counters(store, NOW).keys, 1);
	assert_int_equal(window_store_counters(store, NOW).unknown, 0);
	window_store_free(store);
}

TEST(zone_key_cannot_be_reported_directly)
{
	struct window_store *store = window_store_new();
	struct report_spec spec = { .agent = "x",
		.epoch = 1,
		.bucket = {
		    .key = STR("eu/shop/circuit/pay@b"), .start_s = NOW, .sums.requests = 100 } };

	assert_int_equal(send_report(store, &spec, NOW), WINDOW_UNAUTHORIZED);
	window_store_free(store);
}

TEST(allowlist_and_region_are_enforced)
{
	const struct str only[] = { STR("a"), STR("b") };
	struct window_watch watch = {
		.key = TARGET, .windows_s = { 60 }, .n_windows = 1, .agents = only, .n_agents = 2
	};
	struct window_store *store = window_store_new();
	struct report_spec spec = { .agent = "x",
		.epoch = 1,
		.bucket = { .key = TARGET, .start_s = NOW, .sums.requests = 100 } };

	window_store_watch_begin(store);
	window_store_watch(store, &watch);
	window_store_watch_end(store);
	assert_int_equal(send_report(store, &spec, NOW), WINDOW_UNAUTHORIZED);
	send_calls(store, "a", TARGET, NOW, 1, 0);
	/* Keys of other regions are rejected. */
	spec.bucket.key = STR("us/shop/deployment/web");
	spec.seq++;
	assert_int_equal(send_report(store, &spec, NOW), WINDOW_UNAUTHORIZED);
	spec.bucket.key = STR("euro/shop/deployment/web");
	spec.seq++;
	assert_int_equal(send_report(store, &spec, NOW), WINDOW_UNAUTHORIZED);
	assert_int_equal(total(store, NOW + 1), 1);
	assert_int_equal(window_store_counters(store, NOW).unauthorized, 3);
	/* Remove the allowlist. */
	watch.n_agents = 0;
	window_store_watch_begin(store);
	window_store_watch(store, &watch);
	window_store_watch_end(store);
	spec.bucket.key = TARGET;
	spec.seq++;
	assert_int_equal(send_report(store, &spec, NOW), WINDOW_ACCEPTED);
	window_store_free(store);
}

TEST(scraped_calls_count_only_from_the_scraper)
{
	struct window_store *store = window_store_new();
	struct report_spec spec = { .agent = "a",
		.epoch = 1,
		.bucket = { .key = TARGET,
		    .endpoint = STR(METRIC_ENDPOINT_PODS),
		    .start_s = NOW,
		    .sums.requests = 7 } };

	window_store_watch_begin(store);
	window_store_watch(store,
	    &(struct window_watch){ .key = TARGET,
		.windows_s = { 60 },
		.n_windows = 1,
		.is_scraped = true,
		.scraper = STR("b") });
	window_store_watch_end(store);
	spec.bucket.sums.rejected = 2;
	send_report(store, &spec, NOW);
	spec.agent = "b";
	spec.bucket.sums = (struct metric_sums){ .requests = 5 };
	send_report(store, &spec, NOW);
	send_calls(store, "b", TARGET, NOW, 100, 0);
	send_calls(store, "c", TARGET, NOW, 100, 0);
	assert_int_equal(total(store, NOW + 1), 5);
	assert_int_equal(read_window(store, TARGET, 60, NOW + 1)->sums.rejected, 2);
	assert_int_equal(read_window(store, TARGET, 60, NOW + 1)->agents_expected, 1);
	window_store_free(store);
}

TEST(unwatched_keys_cannot_displace_watched_ones)
{
	enum { AGENTS = 10 };
	struct window_store *store = window_store_new();
	char key[64], agent[16];
	struct window_watch watch = {
		.key = str_from(key, 0), .windows_s = { 60 }, .n_windows = 1
	};
	unsigned i, a, accepted = 0;

	for (a = 0; a < AGENTS; a++) {
		for (i = 0; i < 1100; i++) {
			struct report_spec spec = { .epoch = 1, .seq = i };

			(void)snprintf(agent, sizeof(agent), "a%u", a);
			spec.agent = agent;
			(void)snprintf(key, sizeof(key), "eu/x/y/%u", a * 10000 + i);
			spec.bucket = (struct metric_bucket){ .key = str_from_c(key),
				.start_s = NOW };
			accepted += send_report(store, &spec, NOW) == WINDOW_ACCEPTED;
		}
		if (a == 0)
			assert_int_equal(accepted, WINDOW_UNKNOWN_PER_AGENT_MAX);
	}
	assert_int_equal(accepted, WINDOW_UNKNOWN_MAX);
	assert_int_equal(window_store_counters(store, NOW).unknown, WINDOW_UNKNOWN_MAX);
	window_store_watch_begin(store);
	for (i = 0; i < 2000; i++) {
		(void)snprintf(key, sizeof(key), "eu/shop/target/%u", i);
		watch.key = str_from_c(key);
		window_store_watch(store, &watch);
	}
	window_store_watch_end(store);
	assert_int_equal(window_store_counters(store, NOW).keys, WINDOW_UNKNOWN_MAX + 2000);
	send_calls(store, "a0", STR("eu/shop/target/1999"), NOW + 2000, 5, 0);
	window_store_expire(store, NOW + WINDOW_EXPECTED_S + 1);
	assert_int_equal(window_store_counters(store, NOW).unknown, 0);
	assert_int_equal(window_store_counters(store, NOW).keys, 2000);
	assert_int_equal(window_store_counters(store, NOW).agents, 1);
	window_store_watch_begin(store);
	window_store_watch_end(store);
	window_store_expire(store, NOW + 4000);
	assert_int_equal(window_store_counters(store, NOW).keys, 0);
	assert_int_equal(window_store_counters(store, NOW).unknown, 0);
	window_store_free(store);
}
