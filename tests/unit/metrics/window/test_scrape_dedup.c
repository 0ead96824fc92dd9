/* Tests that an endpoint scraped by several agents counts once. */
#include "fixture.h"

enum { BEGIN = 1000000 };
#define METRICS STR("http://127.0.0.1:9100/metrics #1")

static uint64_t seq;

/* Reports `n` calls and their latencies as scraped from `endpoint`. */
static void
scraped(struct window_store *store, const char *agent, struct str endpoint, int64_t at_s,
    uint64_t n)
{
	const struct hist_pair pair = { 400, (uint32_t)n };
	struct report_spec spec = { .agent = agent,
		.epoch = 1,
		.seq = ++seq,
		.bucket = { .key = TARGET,
		    .start_s = at_s,
		    .endpoint = endpoint,
		    .sums = { .requests = n },
		    .latency = &pair,
		    .n_latency = n != 0 } };

	assert_int_equal(send_report(store, &spec, at_s + 1), WINDOW_ACCEPTED);
}

static uint64_t
requests(struct window_store *store, int64_t at_s)
{
	return read_window(store, TARGET, 60, at_s)->sums.requests;
}

TEST(one_endpoint_counts_once_however_many_scrape_it)
{
	static const char *const names[] = { "a", "b", "c", "d", "e" };
	struct duplicate_scrape duplicate;
	struct window_stats *stats;

	for (size_t n = 1; n <= ARRAY_LEN(names); n++) {
		struct window_store *store = window_store_new();

		for (int64_t s = BEGIN; s < BEGIN + 60; s++)
			for (size_t i = 0; i < n; i++)
				scraped(store, names[i], METRICS, s,
				    200 + (uint64_t)(s + (int64_t)i) % 3);
		stats = read_window(store, TARGET, 60, BEGIN + 60);
		assert_int_equal(stats->sums.requests, 60 * 201);
		assert_int_equal(stats->latency.total, 60 * 201);
		assert_int_equal(stats->agents_active, n);
		assert_null(stats->capped);
		assert_int_equal(window_store_next_duplicate(store, TARGET, &duplicate), n > 1);
		if (n > 1) {
			assert_string_equal(duplicate.endpoint, METRICS.p);
			assert_string_equal(duplicate.agents[0], "a");
			assert_true(duplicate.certain);
		}
		assert_false(window_store_next_duplicate(store, TARGET, &duplicate));
		window_store_free(store);
	}
}

TEST(distinct_endpoints_count_separately)
{
	struct window_store *store = window_store_new();
	struct duplicate_scrape duplicate;

	for (int64_t s = BEGIN; s < BEGIN + 60; s++) {
		scraped(store, "a", METRICS, s, 10);
		scraped(store, "b", STR("http://127.0.0.1:9100/metrics #2"), s, 10);
		scraped(store, "a", STR(""), s, 10);
		scraped(store, "b", STR(""), s, 10);
	}
	assert_int_equal(requests(store, BEGIN + 60), 60 * 40);
	assert_false(window_store_next_duplicate(store, TARGET, &duplicate));
	/* Endpoints with an ambiguous ID all count. */
	for (int64_t s = BEGIN + 60; s < BEGIN + 120; s++) {
		scraped(store, "a", STR("?http://app:80/metrics #3"), s, 10);
		scraped(store, "b", STR("?http://app:80/metrics #3"), s, 10);
	}
	assert_int_equal(requests(store, BEGIN + 120), 60 * 20);
	assert_true(window_store_next_duplicate(store, TARGET, &duplicate));
	assert_false(duplicate.certain);
	assert_string_equal(duplicate.endpoint, "http://app:80/metrics #3");
	window_store_free(store);
}

TEST(another_agent_takes_over_an_endpoint)
{
	struct window_store *store = window_store_new();
	int64_t s = BEGIN;
	int rate;

	for (; s < BEGIN + 60; s++) {
		scraped(store, "a", METRICS, s, 10);
		scraped(store, "b", METRICS, s, 10);
	}
	for (; s < BEGIN + 200; s++) {
		scraped(store, "b", METRICS, s, 10);
		rate = (int)(window_request_rate(read_window(store, TARGET, 60, s + 1), true) +
		    0.9);
		assert_in_range(rate, 10, 20);
		/* The imputation for agent a ends after a minute, since b covers its
		 * endpoint. */
		if (s > BEGIN + 130)
			assert_int_equal(rate, 10);
	}
	assert_int_equal(requests(store, s), 600);
	/* Agent b can no longer reach the endpoint, and a takes over again. */
	for (; s < BEGIN + 300; s++) {
		scraped(store, "a", METRICS, s, 10);
		scraped(store, "b", METRICS, s, 0);
	}
	assert_int_equal(requests(store, s), 600);
	window_store_free(store);
}
