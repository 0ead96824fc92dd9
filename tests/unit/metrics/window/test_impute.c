/* Tests of imputation for agents that stop reporting. */
#include "fixture.h"

enum { BEGIN = 1000000, OUTAGE = BEGIN + 130 };

static struct window_store *
watched(void)
{
	struct window_store *store = window_store_new();
	const struct window_watch watch = { .key = TARGET,
		.windows_s = { 60, 10 },
		.n_windows = 2,
		.gauges = { { STR("depth"), METRIC_MERGE_SUM } },
		.n_gauges = 1 };

	window_store_watch_begin(store);
	window_store_watch(store, &watch);
	window_store_watch_end(store);
	return store;
}

/* Reports `n` calls in each second of [from_s, to_s). */
static void
calls(struct window_store *store, const char *agent, int64_t from_s, int64_t to_s, uint64_t n)
{
	for (int64_t s = from_s; s < to_s; s++)
		send_calls(store, agent, TARGET, s, n, 0);
}

static int
rate(struct window_store *store, unsigned window_s, int64_t at_s, bool all)
{
	return (int)(window_request_rate(read_window(store, TARGET, window_s, at_s), all) + 0.5);
}

TEST(missing_agent_is_imputed_at_its_mean)
{
	struct window_store *store = watched();

	calls(store, "a", BEGIN, OUTAGE, 100);
	calls(store, "b", BEGIN, OUTAGE - 70, 10);
	calls(store, "b", OUTAGE - 70, OUTAGE, 50);
	assert_int_equal(rate(store, 60, OUTAGE, true), 150);
	for (int s = 1; s < 600; s++) {
		calls(store, "a", OUTAGE + s - 1, OUTAGE + s, 100);
		assert_int_equal(rate(store, 60, OUTAGE + s, false),
		    100 + (50 * MAX(60 - s, 0) + 30) / 60);
		assert_int_equal(rate(store, 60, OUTAGE + s, true), 150);
		assert_int_equal(rate(store, 10, OUTAGE + s, true), 150);
	}
	/* The agent is no longer expected. */
	calls(store, "a", OUTAGE + 599, OUTAGE + 601, 100);
	assert_int_equal(rate(store, 60, OUTAGE + 601, true), 100);
	window_store_free(store);
}

/* Gives the lease to `agent`, which then scrapes 100 calls in each second of [from_s, to_s). */
static void
scrape(struct window_store *store, const char *agent, int64_t from_s, int64_t to_s)
{
	struct metric_bucket bucket = { .key = TARGET,
		.endpoint = STR(METRIC_ENDPOINT_PODS),
		.calls = METRIC_CALLS_SAMPLED,
		.sums.requests = 100 };
	struct metric_report report = {
		.agent = str_from_c(agent), .buckets = &bucket, .n_buckets = 1
	};

	window_store_watch_begin(store);
	window_store_watch(store,
	    &(struct window_watch){ .key = TARGET,
		.windows_s = { 60 },
		.n_windows = 1,
		.is_scraped = true,
		.scraper = report.agent });
	window_store_watch_end(store);
	for (bucket.start_s = from_s; bucket.start_s < to_s; bucket.start_s++) {
		report.seq = (uint64_t)bucket.start_s;
		assert_int_equal(window_store_add(store, &report, bucket.start_s + 1),
		    WINDOW_ACCEPTED);
	}
}

TEST(standby_that_scrapes_the_pods_replaces_the_lost_agent)
{
	struct window_store *store = window_store_new();

	scrape(store, "a", BEGIN, OUTAGE);
	assert_int_equal(rate(store, 60, OUTAGE + 5, true), 100);
	scrape(store, "b", OUTAGE + 20, OUTAGE + 20);
	assert_true(read_window(store, TARGET, 60, OUTAGE + 20)->coverage == 0);
	for (int64_t s = OUTAGE + 20; s < OUTAGE + 200; s += 20) {
		scrape(store, s < OUTAGE + 100 ? "b" : "a", s + (s == OUTAGE + 100 ? 5 : 0),
		    s + 20);
		assert_true(read_window(store, TARGET, 60, s + 20)->coverage == 1);
		assert_int_equal(rate(store, 60, s + 20, false), 100);
		assert_int_equal(rate(store, 60, s + 20, true), 100);
	}
	window_store_free(store);
}

TEST(past_outage_is_imputed)
{
	struct window_store *store = watched();

	calls(store, "a", BEGIN, OUTAGE + 60, 100);
	calls(store, "b", BEGIN, OUTAGE, 50);
	calls(store, "b", OUTAGE + 20, OUTAGE + 60, 50);
	assert_int_equal(rate(store, 10, OUTAGE + 22, false), 110);
	assert_int_equal(rate(store, 10, OUTAGE + 22, true), 150);
	assert_int_equal(rate(store, 60, OUTAGE + 60, true), 150);
	window_store_free(store);
}

TEST(idle_and_departed_agents_are_not_imputed)
{
	struct window_store *store = watched();

	calls(store, "a", BEGIN, OUTAGE + 60, 100);
	calls(store, "b", BEGIN, OUTAGE, 50);
	calls(store, "b", OUTAGE, OUTAGE + 60, 0);
	calls(store, "c", BEGIN, OUTAGE, 50);
	window_store_agent_left(store, STR("eu/c"), 1);
	assert_int_equal(rate(store, 10, OUTAGE + 30, true), 100);
	window_store_free(store);
}

TEST(controller_gaps_are_not_imputed)
{
	struct window_store *store = watched();

	for (int64_t s = BEGIN; s < OUTAGE + 60; s++) {
		if (s >= OUTAGE && s < OUTAGE + 30)
			continue;
		calls(store, "a", s, s + 1, 100);
		window_store_tick(store, s + 1);
	}
	assert_int_equal(rate(store, 60, OUTAGE + 60, true), 100);
	window_store_free(store);
}

TEST(imputed_calls_are_capped)
{
	static const char *const names[] = { "a", "b", "c" };
	struct window_store *store = watched();

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		calls(store, names[i], BEGIN, OUTAGE + 100, 10);
	calls(store, "liar", BEGIN, OUTAGE, 100000);
	assert_int_equal(rate(store, 60, OUTAGE + 100, false), 30);
	assert_int_equal(rate(store, 60, OUTAGE + 100, true), 60);
	window_store_free(store);
}

TEST(imputation_survives_a_restart)
{
	struct window_store *store = watched(), *later = watched();
	struct buf disk = { 0 };
	struct diag diag;
	struct block_span span;

	for (int64_t s = BEGIN; s < OUTAGE + 100; s++) {
		calls(store, "a", s, s + 1, 100);
		calls(store, "b", s, s + (s < OUTAGE), 50);
		window_store_tick(store, s + 1);
		if ((s + 1) % WINDOW_INTERVAL_S == 0)
			assert_int_equal(window_store_write_block(store,
					     &(struct block_span){ s - 9, WINDOW_INTERVAL_S,
						 window_store_interval_coverage(store, s - 9) },
					     true, &disk),
			    1);
	}
	for (size_t at = 0, size; at < disk.len; at += size) {
		struct str rest = str_from(disk.data + at, disk.len - at);

		assert_int_equal(metric_block_peek(rest, &size, &span, &diag), OK);
		assert_int_equal(window_store_restore_block(later, str_from(rest.p, size), &diag),
		    OK);
	}
	window_store_restore_end(later);
	window_store_tick(later, OUTAGE + 100);
	assert_int_equal(rate(store, 60, OUTAGE + 100, true), 150);
	assert_int_equal(rate(later, 60, OUTAGE + 100, true), 150);
	buf_fini(&disk);
	window_store_free(store);
	window_store_free(later);
}

static void
send_gauge(struct window_store *store, const char *agent, int64_t from_s, int64_t to_s,
    double depth)
{
	const struct metric_gauge gauge = { STR("depth"), depth };

	for (int64_t s = from_s; s < to_s; s++) {
		struct report_spec spec = { .agent = agent,
			.epoch = 1,
			.seq = (uint64_t)s,
			.bucket = {
			    .key = TARGET, .start_s = s, .gauges = &gauge, .n_gauges = 1 } };

		assert_int_equal(send_report(store, &spec, s + 1), WINDOW_ACCEPTED);
	}
}

TEST(gauge_sum_imputes_the_last_values)
{
	struct window_store *store = watched();
	struct window_stats *stats;

	send_gauge(store, "a", BEGIN, OUTAGE + 30, 30);
	send_gauge(store, "b", BEGIN, OUTAGE, 7);
	stats = read_window(store, TARGET, 60, OUTAGE + 30);
	assert_true(stats->gauges[0].value == 37);
	assert_true(stats->gauges[0].filled == 37);
	send_gauge(store, "a", OUTAGE + 30, OUTAGE + 200, 30);
	stats = read_window(store, TARGET, 60, OUTAGE + 200);
	assert_true(stats->gauges[0].value == 30);
	assert_true(stats->gauges[0].filled == 37);
	window_store_free(store);
}

TEST(gauge_of_a_failed_source_is_imputed)
{
	const struct metric_gauge depth = { STR("depth"), 40 };
	struct window_store *store = watched();

	for (int64_t s = BEGIN; s < OUTAGE + WINDOW_EXPECTED_S + 5; s++) {
		struct report_spec spec = { .agent = "a",
			.epoch = 1,
			.seq = (uint64_t)s,
			.bucket = {
			    .key = TARGET, .start_s = s, .gauges = &depth, .n_gauges = 1 } };

		assert_int_equal(send_report(store, &spec, s + 1), WINDOW_ACCEPTED);
		spec.agent = "b";
		spec.bucket.n_gauges = s < OUTAGE;
		assert_int_equal(send_report(store, &spec, s + 1), WINDOW_ACCEPTED);
		assert_true(read_window(store, TARGET, 60, s + 1)->gauges[0].filled ==
		    (s < OUTAGE + WINDOW_EXPECTED_S - 1 ? 80 : 40));
	}
	window_store_free(store);
}

TEST(agent_whose_reports_are_too_late_stays_expected)
{
	struct window_store *store = watched();
	struct report_spec late = {
		.agent = "b", .epoch = 7, .bucket = { .key = TARGET, .sums.requests = 50 }
	};
	const int64_t end_s = OUTAGE + 2 * WINDOW_EXPECTED_S;

	calls(store, "b", BEGIN, OUTAGE, 50);
	for (int64_t s = OUTAGE + 70; s < end_s; s++) {
		calls(store, "a", s, s + 1, 100);
		late.seq++;
		late.bucket.start_s = s - 70;
		assert_int_equal(send_report(store, &late, s), WINDOW_TOO_LATE);
		window_store_expire(store, s);
	}
	assert_int_equal(rate(store, 60, end_s, false), 100);
	assert_int_equal(rate(store, 60, end_s, true), 150);
	window_store_free(store);
}

TEST(backlog_of_a_paused_controller_does_not_raise_the_rate)
{
	struct window_store *store = watched();

	for (int64_t s = BEGIN; s <= OUTAGE; s++)
		window_store_tick(store, s);
	window_store_tick(store, OUTAGE + 25);
	calls(store, "a", BEGIN, OUTAGE + 25, 100);
	assert_int_equal(rate(store, 60, OUTAGE + 25, false), 100);
	window_store_free(store);
}

TEST(window_with_only_a_backlog_has_finite_metrics)
{
	const struct window_stats stats = { .known = true,
		.window_s = 10,
		.calls = WINDOW_CALLS_KNOWN,
		.sums.requests = 50,
		.gap_calls = -50 };
	struct arena *arena = arena_new();

	assert_true(value_eq(*value_object_get_c(window_stats_to_value(arena, &stats),
				 "rejected_rate"),
	    value_int(0)));
	arena_free(arena);
}
