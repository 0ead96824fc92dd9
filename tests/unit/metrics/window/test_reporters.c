/* Agents: whose reports count once, who is there, and whose clock is off. */
#include "fixture.h"

enum { NOW = 1000000 };

static uint64_t
total(struct fleet *fleet, int64_t at_s)
{
	return world_read(fleet, TARGET, 60, at_s)->sums.requests;
}

/* Any history of sends, repeats and restarts counts each report once. */
static void
no_report_counts_twice(void **state)
{
	struct fleet *fleet = fleet_new();
	struct rng rng;
	uint64_t expected = 0;
	bool seen[3][64] = { { false } };
	int i;

	UNUSED(state);
	rng_seed(&rng, 11);
	for (i = 0; i < 2000; i++) {
		unsigned epoch = (unsigned)rng_below(&rng, 3);
		unsigned seq = (unsigned)rng_below(&rng, 64);
		struct sent sent = { .agent = "a", .epoch = 100 + epoch,
			.seq = seq, .bucket = { .key = TARGET,
			.start_s = NOW - 1 - (int64_t)rng_below(&rng, 50),
			.sums.requests = 1 + seq } };
		enum signal_taken taken = world_send(fleet, &sent, NOW);

		assert_int_equal(taken,
		    seen[epoch][seq] ? SIGNAL_REPEATED : SIGNAL_TAKEN);
		expected += seen[epoch][seq] ? 0 : 1 + seq;
		seen[epoch][seq] = true;
	}
	assert_int_equal(total(fleet, NOW), expected);
	fleet_free(fleet);
}

static void
report_each_second(struct fleet *fleet, const char *agent, int64_t from_s,
    int64_t to_s, int64_t ahead_s)
{
	int64_t s;

	for (s = from_s; s < to_s; s++) {
		struct sent sent = { .agent = agent, .epoch = 1,
			.seq = (uint64_t)s, .sent_s = s + ahead_s,
			.bucket = { .key = TARGET, .start_s = s + ahead_s - 1,
			.sums.requests = 10 } };

		IGNORE_RESULT(world_send(fleet, &sent, s));
	}
}

static void
a_clock_that_is_off_is_told_and_its_buckets_are_moved(void **state)
{
	static const int64_t ahead[] = { 300, 3, -3, -40, -300 };
	size_t i;

	UNUSED(state);
	for (i = 0; i < ARRAY_LEN(ahead); i++) {
		struct fleet *fleet = fleet_new();

		report_each_second(fleet, "a", NOW - 120, NOW + 1, ahead[i]);
		assert_int_equal(fleet_skew(fleet, STR("a")), ahead[i]);
		assert_int_equal(fleet_counts(fleet, NOW).skewed, 1);
		assert_int_equal(world_read(fleet, TARGET, 30,
		    NOW)->sums.requests, 300);
		/* It was set right: nobody is told of it any more. */
		report_each_second(fleet, "a", NOW + 200, NOW + 290, 0);
		assert_int_equal(fleet_skew(fleet, STR("a")), 0);
		assert_int_equal(fleet_counts(fleet, NOW).skewed, 0);
		fleet_free(fleet);
	}
}

static void
a_report_that_waited_is_no_slow_clock(void **state)
{
	struct fleet *fleet = fleet_new();
	struct sent sent = { .agent = "a", .epoch = 1, .bucket = {
		.key = TARGET, .sums.requests = 7 } };
	int64_t s;

	UNUSED(state);
	/* Twenty reports come at once, the oldest first. */
	for (s = NOW - 20; s < NOW; s++) {
		sent.seq = (uint64_t)s;
		sent.sent_s = s + 1;
		sent.bucket.start_s = s;
		assert_int_equal(world_send(fleet, &sent, NOW), SIGNAL_TAKEN);
		assert_int_equal(fleet_skew(fleet, STR("a")), 0);
	}
	assert_int_equal(world_read(fleet, TARGET, 10, NOW - 10)->sums.requests,
	    70);
	fleet_free(fleet);
}

static void
what_is_late_is_dropped_and_what_is_ahead_is_now(void **state)
{
	struct fleet *fleet = fleet_new();
	struct sent sent = { .agent = "a", .epoch = 1, .bucket = {
		.key = TARGET, .sums.requests = 7 } };
	static const int64_t wrong[] = { 0, 1, NOW - SIGNAL_LATE_MAX_S };
	static const int64_t ahead[] = { NOW + 3, INT64_MAX / 2, INT64_MAX };
	size_t i;

	UNUSED(state);
	for (i = 0; i < ARRAY_LEN(wrong); i++) {
		sent.seq++;
		sent.bucket.start_s = wrong[i];
		assert_int_equal(world_send(fleet, &sent, NOW),
		    SIGNAL_TOO_LATE);
	}
	for (i = 0; i < ARRAY_LEN(ahead); i++) {
		sent.seq++;
		sent.bucket.start_s = ahead[i];
		assert_int_equal(world_send(fleet, &sent, NOW), SIGNAL_TAKEN);
	}
	assert_int_equal(world_read(fleet, TARGET, 1, NOW + 1)->sums.requests,
	    21);
	assert_int_equal(fleet_counts(fleet, NOW).late, 3);
	assert_int_equal(fleet_counts(fleet, NOW).ahead, 3);
	fleet_free(fleet);
}

static double
coverage(struct fleet *fleet, int64_t at_s)
{
	return world_read(fleet, TARGET, 60, at_s)->coverage;
}

/* Agents reporting in the last SIGNAL_NOW_S over those seen in SIGNAL_SEEN_S,
 * less those that said goodbye. */
static void
coverage_is_exact_at_every_second(void **state)
{
	struct fleet *fleet = fleet_new();
	int64_t s;

	UNUSED(state);
	for (s = NOW; s < NOW + 20; s++) {
		world_calls(fleet, "a", TARGET, s, 1, 0);
		if (s < NOW + 5)
			world_calls(fleet, "b", TARGET, s, 1, 0);
	}
	/* b was heard last at NOW + 4; `at` is one of the past as well. */
	for (s = NOW + 1; s < NOW + 20; s++)
		assert_true(coverage(fleet, s) ==
		    (s <= NOW + 4 + SIGNAL_NOW_S ? 1 : 0.5));
	world_calls(fleet, "c", TARGET, NOW + 20, 1, 0);
	assert_true(coverage(fleet, NOW + 20) == 0.5);
	assert_true(coverage(fleet, NOW + 21) == 2.0 / 3);
	for (s = NOW + 21; s < NOW + 700; s++) {
		double expected = 1.0 / 3;

		world_calls(fleet, "a", TARGET, s, 1, 0);
		if (s <= NOW + 20 + SIGNAL_NOW_S)
			expected = 2.0 / 3;
		else if (s > NOW + 20 + SIGNAL_SEEN_S)
			expected = 1;
		else if (s > NOW + 4 + SIGNAL_SEEN_S)
			expected = 0.5;
		assert_true(coverage(fleet, s) == expected);
	}
	fleet_free(fleet);
}

static void
a_goodbye_holds_until_the_agent_starts_again(void **state)
{
	struct fleet *fleet = fleet_new();
	struct sent bye = { .agent = "b", .epoch = 7, .seq = 9, .bye = true };
	struct sent late = { .agent = "b", .epoch = 7, .seq = 8, .bucket = {
		.key = TARGET, .start_s = NOW } };
	struct sent again = { .agent = "b", .epoch = 8, .bucket = {
		.key = TARGET, .start_s = NOW + 20 } };

	UNUSED(state);
	world_calls(fleet, "a", TARGET, NOW, 1, 0);
	assert_int_equal(world_send(fleet, &late, NOW + 1), SIGNAL_TAKEN);
	world_calls(fleet, "a", TARGET, NOW + 19, 1, 0);
	assert_true(coverage(fleet, NOW + 20) == 0.5);
	assert_int_equal(world_send(fleet, &bye, NOW + 2), SIGNAL_TAKEN);
	assert_true(coverage(fleet, NOW + 20) == 1);
	/* A late one of the same start does not call it back. */
	late.seq = 7;
	assert_int_equal(world_send(fleet, &late, NOW + 20), SIGNAL_TAKEN);
	assert_true(coverage(fleet, NOW + 20) == 1);
	assert_int_equal(world_send(fleet, &again, NOW + 21), SIGNAL_TAKEN);
	assert_int_equal(world_read(fleet, TARGET, 60, NOW + 21)->agents_seen,
	    2);
	fleet_goodbye(fleet, STR("b"), 7); /* of a start that is over */
	assert_int_equal(world_read(fleet, TARGET, 60, NOW + 30)->agents_seen,
	    2);
	fleet_goodbye(fleet, STR("b"), 8);
	assert_int_equal(world_read(fleet, TARGET, 60, NOW + 30)->agents_seen,
	    1);
	fleet_free(fleet);
}

static const char *const more_zones[] = { "c", "d", "e", "f", "g", "h", "i",
	"j", "k", "l" };

static uint64_t
calls_of_zone(struct fleet *fleet, const char *zone, int64_t at_s)
{
	char buffer[SIGNAL_ZONE_KEY_MAX];
	struct signal_stats stats;

	fleet_read(fleet, signal_zone_key(buffer, CIRCUIT, str_from_c(zone)),
	    60, at_s, &stats);
	return stats.sums.requests;
}

static void
watch_zones(struct fleet *fleet, bool by_zone)
{
	struct signal_watch watch = { .key = CIRCUIT, .windows_s = { 60, 600 },
		.n_windows = 2, .by_zone = by_zone };

	fleet_watch_begin(fleet);
	fleet_watch(fleet, &watch);
	fleet_watch_end(fleet);
}

static void
each_zone_has_windows_of_its_own(void **state)
{
	struct fleet *fleet = fleet_new();
	struct str zones[SIGNAL_ZONES_MAX];
	struct signal_stats stats;
	uint64_t seq = 0;

	UNUSED(state);
	watch_zones(fleet, true);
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
			assert_int_equal(fleet_add(fleet, &report, s),
			    SIGNAL_TAKEN);
		}
		if (s % 7 == 0)
			watch_zones(fleet, true);
	}
	assert_int_equal(calls_of_zone(fleet, "b", NOW + 100), 20 * 60);
	assert_int_equal(calls_of_zone(fleet, "a", NOW + 100), 2 * 9 * 60);
	assert_int_equal(calls_of_zone(fleet, "", NOW + 100), 2 * 60);
	fleet_read(fleet, CIRCUIT, 60, NOW + 100, &stats);
	assert_int_equal(stats.sums.requests, 20 * 60 + 20 * 2 * 60);
	assert_int_equal(fleet_zones(fleet, CIRCUIT, zones), 12);
	assert_true(str_eq_c(zones[0], "a"));
	assert_true(str_eq_c(zones[1], "b"));
	/* No more than there may be; no agent speaks for another's zone. */
	assert_true(fleet_counts(fleet, NOW + 100).keys <=
	    2 + SIGNAL_ZONES_MAX);
	/* They go with the watch, and with their agents. */
	watch_zones(fleet, false);
	fleet_expire(fleet, NOW + 100);
	assert_int_equal(fleet_zones(fleet, CIRCUIT, zones), 0);
	fleet_expire(fleet, NOW + 100 + SIGNAL_SEEN_S);
	assert_int_equal(fleet_counts(fleet, NOW).keys, 1);
	assert_int_equal(fleet_counts(fleet, NOW).unknown, 0);
	fleet_free(fleet);
}

static void
nobody_reports_for_a_zone_as_a_whole(void **state)
{
	struct fleet *fleet = fleet_new();
	struct sent sent = { .agent = "x", .epoch = 1, .bucket = {
		.key = STR("eu/shop/circuit/pay@b"), .start_s = NOW,
		.sums.requests = 100 } };

	UNUSED(state);
	assert_int_equal(world_send(fleet, &sent, NOW), SIGNAL_UNBOUND);
	fleet_free(fleet);
}

static void
an_agent_reports_only_what_it_is_bound_to(void **state)
{
	const struct str only[] = { STR("a"), STR("b") };
	struct signal_watch watch = { .key = TARGET, .windows_s = { 60 },
		.n_windows = 1, .agents = only, .n_agents = 2 };
	struct fleet *fleet = fleet_new();
	struct sent sent = { .agent = "x", .epoch = 1, .bucket = {
		.key = TARGET, .start_s = NOW, .sums.requests = 100 } };

	UNUSED(state);
	fleet_watch_begin(fleet);
	fleet_watch(fleet, &watch);
	fleet_watch_end(fleet);
	assert_int_equal(world_send(fleet, &sent, NOW), SIGNAL_UNBOUND);
	world_calls(fleet, "a", TARGET, NOW, 1, 0);
	/* Another region's keys are nobody's here. */
	sent.bucket.key = STR("us/shop/deployment/web");
	sent.seq++;
	assert_int_equal(world_send(fleet, &sent, NOW), SIGNAL_UNBOUND);
	sent.bucket.key = STR("euro/shop/deployment/web");
	sent.seq++;
	assert_int_equal(world_send(fleet, &sent, NOW), SIGNAL_UNBOUND);
	assert_int_equal(total(fleet, NOW + 1), 1);
	assert_int_equal(fleet_counts(fleet, NOW).unbound, 3);
	/* The list is lifted. */
	watch.n_agents = 0;
	fleet_watch_begin(fleet);
	fleet_watch(fleet, &watch);
	fleet_watch_end(fleet);
	sent.bucket.key = TARGET;
	sent.seq++;
	assert_int_equal(world_send(fleet, &sent, NOW), SIGNAL_TAKEN);
	fleet_free(fleet);
}

static void
junk_leaves_room_for_what_is_watched(void **state)
{
	enum { AGENTS = 10 };
	struct fleet *fleet = fleet_new();
	char key[64], agent[16];
	struct signal_watch watch = { .key = str_from(key, 0),
		.windows_s = { 60 }, .n_windows = 1 };
	unsigned i, a, taken = 0;

	UNUSED(state);
	for (a = 0; a < AGENTS; a++) {
		for (i = 0; i < 1100; i++) {
			struct sent sent = { .epoch = 1, .seq = i };

			IGNORE_RESULT(snprintf(agent, sizeof(agent), "a%u", a));
			sent.agent = agent;
			IGNORE_RESULT(snprintf(key, sizeof(key), "eu/x/y/%u",
			    a * 10000 + i));
			sent.bucket = (struct signal_bucket){
				.key = str_from_c(key), .start_s = NOW
			};
			taken += world_send(fleet, &sent, NOW) == SIGNAL_TAKEN;
		}
		if (a == 0)
			assert_int_equal(taken, SIGNAL_UNKNOWN_PER_AGENT_MAX);
	}
	assert_int_equal(taken, SIGNAL_UNKNOWN_MAX);
	assert_int_equal(fleet_counts(fleet, NOW).unknown, SIGNAL_UNKNOWN_MAX);
	fleet_watch_begin(fleet);
	for (i = 0; i < 2000; i++) {
		IGNORE_RESULT(snprintf(key, sizeof(key), "eu/shop/target/%u", i));
		watch.key = str_from_c(key);
		fleet_watch(fleet, &watch);
	}
	fleet_watch_end(fleet);
	assert_int_equal(fleet_counts(fleet, NOW).keys,
	    SIGNAL_UNKNOWN_MAX + 2000);
	world_calls(fleet, "a0", STR("eu/shop/target/1999"), NOW + 2000, 5, 0);
	fleet_expire(fleet, NOW + SIGNAL_SEEN_S + 1);
	assert_int_equal(fleet_counts(fleet, NOW).unknown, 0);
	assert_int_equal(fleet_counts(fleet, NOW).keys, 2000);
	assert_int_equal(fleet_counts(fleet, NOW).agents, 1);
	fleet_watch_begin(fleet);
	fleet_watch_end(fleet);
	fleet_expire(fleet, NOW + 4000);
	assert_int_equal(fleet_counts(fleet, NOW).keys, 0);
	assert_int_equal(fleet_counts(fleet, NOW).unknown, 0);
	fleet_free(fleet);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(no_report_counts_twice),
		cmocka_unit_test(
		    a_clock_that_is_off_is_told_and_its_buckets_are_moved),
		cmocka_unit_test(a_report_that_waited_is_no_slow_clock),
		cmocka_unit_test(
		    what_is_late_is_dropped_and_what_is_ahead_is_now),
		cmocka_unit_test(coverage_is_exact_at_every_second),
		cmocka_unit_test(a_goodbye_holds_until_the_agent_starts_again),
		cmocka_unit_test(each_zone_has_windows_of_its_own),
		cmocka_unit_test(nobody_reports_for_a_zone_as_a_whole),
		cmocka_unit_test(an_agent_reports_only_what_it_is_bound_to),
		cmocka_unit_test(junk_leaves_room_for_what_is_watched),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
