/* Tests the metrics registry and its OpenMetrics output. */
#include <stdio.h>

#include "base/resource_limits.h"
#include "net/http/http.h"
#include "unit/harness.h"

TEST(series_render_as_openmetrics)
{
	static const char *const states[] = { "closed", "open", NULL };
	struct metrics *metrics = metrics_new();
	struct buf out = { 0 };

	metric_set(metrics, METRIC_RAFT_TERM, NULL, NULL, 3);
	metric_add(metrics, METRIC_TICKS, "scale", NULL, 1);
	metric_add(metrics, METRIC_TICKS, "scale", NULL, 1);
	metric_set(metrics, METRIC_COVERAGE, "a\"b\\c\nd", NULL, 0.5);
	metric_state(metrics, METRIC_CIRCUIT_STATE, "pay", states, "open");
	metrics_render(metrics, &out);
	assert_string_equal(buf_cstr(&out),
	    "# TYPE regent_raft_term gauge\n"
	    "# HELP regent_raft_term Latest known Raft term.\n"
	    "regent_raft_term 3\n"
	    "# TYPE regent_ticks counter\n"
	    "# HELP regent_ticks Ticks evaluated.\n"
	    "regent_ticks_total{kind=\"scale\"} 2\n"
	    "# TYPE regent_target_coverage_ratio gauge\n"
	    "# HELP regent_target_coverage_ratio Reporting agents as a share of those seen in the "
	    "last ten minutes.\n"
	    "regent_target_coverage_ratio{target=\"a\\\"b\\\\c\\nd\"} 0.5\n"
	    "# TYPE regent_circuit_state stateset\n"
	    "# HELP regent_circuit_state Effective state of the circuit, as callers see it.\n"
	    "regent_circuit_state{circuit=\"pay\","
	    "regent_circuit_state=\"closed\"} 0\n"
	    "regent_circuit_state{circuit=\"pay\","
	    "regent_circuit_state=\"open\"} 1\n"
	    "# EOF\n");
	assert_true(metric_value(metrics, METRIC_TICKS, "scale", NULL) == 2);
	buf_fini(&out);
	metrics_free(metrics);
}

TEST(remove_by_label_drops_all_its_series)
{
	struct metrics *metrics = metrics_new();
	struct buf out = { 0 };

	metric_add(metrics, METRIC_CHECKS, "pay", "allow", 1);
	metric_add(metrics, METRIC_CHECKS, "pay", "deny", 1);
	metric_add(metrics, METRIC_CHECKS, "cart", "allow", 7);
	metric_remove_by_label(metrics, METRIC_CHECKS, "pay");
	metric_remove_by_label(metrics, METRIC_CHECKS, "car");
	assert_true(metric_value(metrics, METRIC_CHECKS, "pay", "deny") == 0);
	metrics_render(metrics, &out);
	assert_null(strstr(buf_cstr(&out), "pay"));
	assert_non_null(strstr(buf_cstr(&out), "{circuit=\"cart\",result=\"allow\"} 7\n"));
	buf_fini(&out);
	metrics_free(metrics);
}

TEST(series_have_a_limit)
{
	struct metrics *metrics = metrics_new();
	char name[16];
	int i;

	for (i = 0; i < LIMIT_METRIC_SERIES + 10; i++) {
		(void)snprintf(name, sizeof(name), "t%d", i);
		metric_set(metrics, METRIC_DESIRED, name, NULL, 1);
	}
	assert_true(metric_value(metrics, METRIC_DESIRED, "t0", NULL) == 1);
	assert_true(metric_value(metrics, METRIC_DESIRED, name, NULL) == 0);
	metric_add(metrics, METRIC_TICKS, "scale", NULL, 1);
	assert_true(metric_value(metrics, METRIC_TICKS, "scale", NULL) == 1);
	metrics_free(metrics);
}

TEST(remove_and_clear_drop_series)
{
	static const char *const states[] = { "closed", "open", NULL };
	struct metrics *metrics = metrics_new();
	struct buf out = { 0 };

	metric_set(metrics, METRIC_DESIRED, "a", NULL, 1);
	metric_set(metrics, METRIC_DESIRED, "b", NULL, 2);
	metric_set(metrics, METRIC_LIMITED, "a", "rates", 1);
	metric_state(metrics, METRIC_CIRCUIT_STATE, "pay", states, "open");
	metric_remove(metrics, METRIC_DESIRED, "a", NULL);
	metric_remove(metrics, METRIC_DESIRED, "never", NULL);
	assert_true(metric_value(metrics, METRIC_DESIRED, "a", NULL) == 0);
	assert_true(metric_value(metrics, METRIC_DESIRED, "b", NULL) == 2);
	metric_state(metrics, METRIC_CIRCUIT_STATE, "pay", states, NULL);
	metric_remove(metrics, METRIC_LIMITED, "a", "rates");
	metric_clear(metrics, METRIC_DESIRED);
	metrics_render(metrics, &out);
	assert_string_equal(buf_cstr(&out), "# EOF\n");
	metric_set(metrics, METRIC_DESIRED, "b", NULL, 3);
	assert_true(metric_value(metrics, METRIC_DESIRED, "b", NULL) == 3);
	buf_fini(&out);
	metrics_free(metrics);
}

TEST(too_many_series_are_dropped_and_counted)
{
	struct metrics *metrics = metrics_new();
	char name[24];

	for (int i = 0; i < LIMIT_METRIC_SERIES + 5; i++) {
		(void)snprintf(name, sizeof(name), "t%d", i);
		metric_set(metrics, METRIC_DESIRED, name, NULL, 1);
	}
	assert_true(metric_value(metrics, METRIC_DROPPED, NULL, NULL) == 5);
	metric_clear(metrics, METRIC_DESIRED);
	metric_set(metrics, METRIC_DESIRED, name, NULL, 1);
	assert_true(metric_value(metrics, METRIC_DESIRED, name, NULL) == 1);
	metrics_free(metrics);
}

static void
assert_has(struct buf *out, const char *lines)
{
	assert_non_null(strstr(buf_cstr(out), lines));
}

TEST(durations_fill_cumulative_buckets)
{
	struct metrics *metrics = metrics_new();
	struct buf out = { 0 };

	metric_time(metrics, METRIC_TICK_TIME, "targets", NULL, 250 * NS_PER_US);
	metric_time(metrics, METRIC_TICK_TIME, "targets", NULL, 251 * NS_PER_US);
	metric_time(metrics, METRIC_TICK_TIME, "targets", NULL, 3600 * NS_PER_S);
	metric_time(metrics, METRIC_HTTP_TIME, NULL, NULL, 2 * NS_PER_S);
	metrics_render(metrics, &out);
	assert_has(&out, "# TYPE regent_tick_seconds histogram\n");
	assert_has(&out,
	    "\nregent_tick_seconds_bucket{kind=\"targets\","
	    "le=\"0.0001\"} 0\n"
	    "regent_tick_seconds_bucket{kind=\"targets\",le=\"0.00025\"} 1\n"
	    "regent_tick_seconds_bucket{kind=\"targets\",le=\"0.0005\"} 2\n");
	assert_has(&out,
	    "le=\"10.0\"} 2\n"
	    "regent_tick_seconds_bucket{kind=\"targets\",le=\"+Inf\"} 3\n"
	    "regent_tick_seconds_count{kind=\"targets\"} 3\n"
	    "regent_tick_seconds_sum{kind=\"targets\"} 3600.0005");
	assert_has(&out,
	    "\nregent_http_request_seconds_bucket{le=\"1.0\"} 0\n"
	    "regent_http_request_seconds_bucket{le=\"2.5\"} 1\n");
	assert_has(&out, "\nregent_http_request_seconds_count 1\n");
	buf_fini(&out);
	metrics_free(metrics);
}
