/* Tests how the calls at a cluster's ingress combine with those that a service reports itself. */
#include "unit/metrics/window/fixture.h"

enum { BEGIN = 1000000, STEADY = BEGIN + 120 };

static void
watch(struct window_store *store, const char *reader)
{
	window_store_watch_begin(store);
	window_store_watch(store,
	    &(struct window_watch){ .key = TARGET,
		.windows_s = { 60 },
		.n_windows = 1,
		.has_ingress = reader != NULL,
		.scraper = str_from_c(reader == NULL ? "a" : reader) });
	window_store_watch_end(store);
}

static struct window_store *
watched(const char *reader)
{
	struct window_store *store = window_store_new();

	watch(store, reader);
	return store;
}

static void
send_bucket(struct window_store *store, const char *agent, struct metric_bucket bucket,
    int64_t at_s)
{
	bucket.key = TARGET;
	bucket.start_s = at_s;
	assert_int_equal(send_report(store,
			     &(struct report_spec){ agent, 1, (uint64_t)at_s, .bucket = bucket },
			     at_s + 1),
	    WINDOW_ACCEPTED);
}

static void
ingress(struct window_store *store, const char *agent, uint64_t calls, int64_t at_s)
{
	send_bucket(store, agent,
	    (struct metric_bucket){ .endpoint = STR(METRIC_ENDPOINT_INGRESS),
		.calls = METRIC_CALLS_SAMPLED,
		.sums.requests = calls,
		.arrivals.v = { [ARRIVAL_COUNTERS] = 1, [ARRIVAL_ARRIVED] = calls } },
	    at_s);
}

/* Middleware reports the ended `calls`, and `gained` more calls in flight. */
static void
middleware(struct window_store *store, uint64_t calls, uint64_t gained, int64_t at_s)
{
	send_bucket(store, "node",
	    (struct metric_bucket){ .sums.requests = calls,
		.arrivals.v = { [ARRIVAL_GAUGES] = 1, [ARRIVAL_GAINED] = gained } },
	    at_s);
}

/* Returns a store with 20 calls per second through the ingress, and 30 that bypass it. */
static struct window_store *
with_bypass(void)
{
	struct window_store *store = watched("a");

	for (int64_t s = BEGIN; s < STEADY; s++) {
		ingress(store, "a", 20, s);
		middleware(store, 50, 0, s);
	}
	return store;
}

static double
rate(struct window_store *store, int64_t at_s)
{
	return window_request_rate(read_window(store, TARGET, 60, at_s), true);
}

static double
surge_rate(struct window_store *store, int64_t at_s)
{
	struct window_surge surge;

	return window_store_surge(store, TARGET, at_s, &surge) && !surge.may_be_backlog ?
	    surge.arrival_rate :
	    0;
}

TEST(own_calls_replace_those_of_the_ingress)
{
	struct window_store *store = with_bypass();

	assert_int_equal(rate(store, STEADY), 50);
	assert_int_equal(window_store_arrivals(store, TARGET, STEADY).recent_rate, 50);
	assert_int_equal(surge_rate(store, STEADY), 0);
	window_store_free(store);
}

TEST(ingress_makes_up_for_own_calls_that_are_missing)
{
	static const uint64_t own_rates[] = { 0, 2, 19, 20 };

	for (size_t i = 0; i < ARRAY_LEN(own_rates); i++) {
		struct window_store *store = with_bypass();

		for (int64_t s = STEADY; s < STEADY + 300; s++) {
			ingress(store, "a", 20, s);
			middleware(store, own_rates[i], 0, s);
		}
		assert_float_equal(rate(store, STEADY + 300), 20, 1);
		window_store_free(store);
	}
}

TEST(failures_that_scraped_pods_cannot_see_count_once)
{
	struct window_store *store = window_store_new();
	const struct metric_sums *sums;

	window_store_watch_begin(store);
	window_store_watch(store,
	    &(struct window_watch){ .key = TARGET,
		.windows_s = { 60 },
		.n_windows = 1,
		.is_scraped = true,
		.has_ingress = true,
		.scraper = STR("a") });
	window_store_watch_end(store);
	/* The pods fail 2 of their 16 calls, and 8 more time out at the proxy. */
	for (int64_t s = BEGIN; s < STEADY; s++) {
		const struct metric_bucket buckets[] = {
			{ TARGET, .start_s = s, .endpoint = STR(METRIC_ENDPOINT_PODS),
			    .sums = { .requests = 16, .errors = 2 } },
			{ TARGET, .start_s = s, .endpoint = STR(METRIC_ENDPOINT_INGRESS),
			    .sums = { .requests = 24, .errors = 10 },
			    .arrivals.v[ARRIVAL_COUNTERS] = 1 },
		};
		const struct metric_report report = { STR("a"), STR("eu"), .epoch = 1,
			.seq = (uint64_t)s, .buckets = buckets, .n_buckets = ARRAY_LEN(buckets) };

		assert_int_equal(window_store_add(store, &report, s + 1), WINDOW_ACCEPTED);
	}
	sums = &read_window(store, TARGET, 60, STEADY)->sums;
	assert_in_range(sums->requests, 23 * 60, 25 * 60);
	assert_in_range(sums->errors, 9 * 60, 11 * 60);
	window_store_free(store);
}

TEST(silent_agent_of_the_service_is_missed_beside_the_ingress)
{
	struct window_store *store = with_bypass();

	for (int64_t s = STEADY; s < STEADY + 400; s++)
		ingress(store, "a", 20, s);
	assert_true(read_window(store, TARGET, 60, STEADY + 400)->coverage < 0.9);
	window_store_free(store);
}

TEST(surge_at_the_ingress_includes_the_calls_that_bypass_it)
{
	struct window_store *store = with_bypass();

	for (int64_t s = STEADY; s < STEADY + 2; s++) {
		ingress(store, "a", 60, s);
		middleware(store, 50, 0, s);
	}
	assert_int_equal(surge_rate(store, STEADY + 2), 90);
	window_store_free(store);
}

TEST(calls_that_bypass_the_ingress_pile_up_like_the_others)
{
	struct window_store *store = with_bypass();
	struct window_surge surge;

	for (int64_t s = STEADY; s < STEADY + 2; s++) {
		send_bucket(store, "a",
		    (struct metric_bucket){ .endpoint = STR(METRIC_ENDPOINT_INGRESS),
			.arrivals.v = { [ARRIVAL_COUNTERS] = 1,
			    [ARRIVAL_ARRIVED] = 60,
			    [ARRIVAL_ACTIVE] = s == STEADY ? 12 : 24 } },
		    s);
		middleware(store, 72, 0, s);
	}
	assert_true(window_store_surge(store, TARGET, STEADY + 2, &surge));
	assert_float_equal(surge.work.pile_up_rate, 18, 0.01);
	window_store_free(store);
}

TEST(surge_of_the_calls_that_bypass_the_ingress_is_seen)
{
	struct window_store *store = with_bypass();

	for (int64_t s = STEADY; s < STEADY + 2; s++) {
		ingress(store, "a", 20, s);
		middleware(store, 70, 80, s);
	}
	assert_int_equal(surge_rate(store, STEADY + 2), 150);
	window_store_free(store);
}

TEST(only_the_actuator_reads_the_ingress_and_only_for_a_target_that_asks)
{
	struct window_store *store = watched("a");

	for (int64_t s = BEGIN; s < STEADY + 100; s++) {
		if (s == STEADY)
			watch(store, NULL);
		ingress(store, "a", 20, s);
		ingress(store, "intruder", 900, s);
		if (s == STEADY - 1)
			assert_int_equal(rate(store, STEADY), 20);
	}
	assert_int_equal(read_window(store, TARGET, 60, STEADY + 100)->sums.requests, 0);
	assert_int_equal(window_store_arrivals(store, TARGET, STEADY + 100).source,
	    ARRIVALS_FROM_ENDED_CALLS);
	window_store_free(store);
}

TEST(standby_replaces_the_lost_reader_of_the_ingress)
{
	for (int has_own = 0; has_own < 2; has_own++) {
		struct window_store *store = watched("a");

		for (int64_t s = BEGIN; s < STEADY + 40; s++) {
			if (has_own)
				middleware(store, 20, 0, s);
			if (s == STEADY + 20)
				watch(store, "b");
			if (s < STEADY || s >= STEADY + 20)
				ingress(store, s < STEADY ? "a" : "b", 20, s);
		}
		assert_true(read_window(store, TARGET, 60, STEADY + 40)->coverage == 1);
		assert_int_equal(rate(store, STEADY + 40), 20);
		window_store_free(store);
	}
}
