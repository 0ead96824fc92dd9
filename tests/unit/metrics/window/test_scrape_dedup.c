/* Endpoints that several agents scrape: they count once. */
#include "fixture.h"

enum { BEGIN = 1000000 };
#define METRICS STR("http://127.0.0.1:9100/metrics #1")

static uint64_t seq;

/* So many calls, scraped from an endpoint, and their latencies. */
static void
scraped(struct fleet *fleet, const char *agent, struct str endpoint,
    int64_t at_s, uint64_t n)
{
	const struct hist_pair pair = { 400, (uint32_t)n };
	struct sent sent = { .agent = agent, .epoch = 1, .seq = ++seq,
		.bucket = { .key = TARGET, .start_s = at_s,
		.endpoint = endpoint, .sums = { .requests = n },
		.latency = &pair, .n_latency = n != 0 } };

	assert_int_equal(world_send(fleet, &sent, at_s + 1), SIGNAL_TAKEN);
}

static uint64_t
requests(struct fleet *fleet, int64_t at_s)
{
	return world_read(fleet, TARGET, 60, at_s)->sums.requests;
}

static void
one_endpoint_counts_once_however_many_scrape_it(void **state)
{
	static const char *const names[] = { "a", "b", "c", "d", "e" };
	struct signal_twice twice;
	struct signal_stats *stats;

	UNUSED(state);
	for (size_t n = 1; n <= ARRAY_LEN(names); n++) {
		struct fleet *fleet = fleet_new();

		for (int64_t s = BEGIN; s < BEGIN + 60; s++)
			for (size_t i = 0; i < n; i++)
				scraped(fleet, names[i], METRICS, s,
				    200 + (uint64_t)(s + (int64_t)i) % 3);
		stats = world_read(fleet, TARGET, 60, BEGIN + 60);
		assert_int_equal(stats->sums.requests, 60 * 201);
		assert_int_equal(stats->latency.total, 60 * 201);
		assert_int_equal(stats->agents_now, n);
		assert_null(stats->capped);
		assert_int_equal(fleet_twice(fleet, TARGET, &twice), n > 1);
		if (n > 1) {
			assert_string_equal(twice.endpoint, METRICS.p);
			assert_string_equal(twice.agents[0], "a");
			assert_true(twice.sure);
		}
		assert_false(fleet_twice(fleet, TARGET, &twice));
		fleet_free(fleet);
	}
}

static void
others_count_for_themselves(void **state)
{
	struct fleet *fleet = fleet_new();
	struct signal_twice twice;

	UNUSED(state);
	for (int64_t s = BEGIN; s < BEGIN + 60; s++) {
		scraped(fleet, "a", METRICS, s, 10);
		scraped(fleet, "b", STR("http://127.0.0.1:9100/metrics #2"), s,
		    10);
		scraped(fleet, "a", STR(""), s, 10);
		scraped(fleet, "b", STR(""), s, 10);
	}
	assert_int_equal(requests(fleet, BEGIN + 60), 60 * 40);
	assert_false(fleet_twice(fleet, TARGET, &twice));
	/* Who cannot know says so, and is believed. */
	for (int64_t s = BEGIN + 60; s < BEGIN + 120; s++) {
		scraped(fleet, "a", STR("?http://app:80/metrics #3"), s, 10);
		scraped(fleet, "b", STR("?http://app:80/metrics #3"), s, 10);
	}
	assert_int_equal(requests(fleet, BEGIN + 120), 60 * 20);
	assert_true(fleet_twice(fleet, TARGET, &twice));
	assert_false(twice.sure);
	assert_string_equal(twice.endpoint, "http://app:80/metrics #3");
	fleet_free(fleet);
}

static void
another_goes_on_where_one_falls_silent(void **state)
{
	struct fleet *fleet = fleet_new();
	int64_t s = BEGIN;
	int rate;

	UNUSED(state);
	for (; s < BEGIN + 60; s++) {
		scraped(fleet, "a", METRICS, s, 10);
		scraped(fleet, "b", METRICS, s, 10);
	}
	for (; s < BEGIN + 200; s++) {
		scraped(fleet, "b", METRICS, s, 10);
		rate = (int)(signal_rate(world_read(fleet, TARGET, 60, s + 1),
		    true) + 0.9);
		assert_in_range(rate, 10, 20);
		/* Its callers are b's, and count no second time for long. */
		if (s > BEGIN + 130)
			assert_int_equal(rate, 10);
	}
	assert_int_equal(requests(fleet, s), 600);
	/* b reaches it no more, and a does again. */
	for (; s < BEGIN + 300; s++) {
		scraped(fleet, "a", METRICS, s, 10);
		scraped(fleet, "b", METRICS, s, 0);
	}
	assert_int_equal(requests(fleet, s), 600);
	fleet_free(fleet);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
		    one_endpoint_counts_once_however_many_scrape_it),
		cmocka_unit_test(others_count_for_themselves),
		cmocka_unit_test(another_goes_on_where_one_falls_silent),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
