/* Tests with invalid, late and hostile inputs: the last decision stays in
 * force, with a reason. */
#include "fixture.h"

#define KEY "eu/shop/deployment/web"
#define CIRCUIT "eu/shop/circuit/payments"
#define TARGET_ROW \
	"{\"key\": \"" KEY "\", \"revision\": 7, \"desired\": 6," \
	" \"spec\": {\"min\": 1, \"max\": 50}}"
#define CIRCUIT_ROW \
	"{\"key\": \"" CIRCUIT "\", \"revision\": 3, \"state\":" \
	" \"closed\", \"mode\": \"auto\", \"since\": 1600000000000000000," \
	" \"opens\": 0, \"spec\": {\"settings\": {\"min_volume\": 10}}}"
#define AT_ONCE \
	"{\"regent\": {\"targets\": {\"*\": {\"scale_down\": {\"stabilization\": 0}, " \
	"\"cooldown\": 0}}}}"

static void
busy(struct fixture *w, const char *key)
{
	fixture_calls(w, "a", key, w->tick.period_ns / NS_PER_S, 10, 1);
	w->observed = (struct pipeline_observed){ true, 6, w->tick.tick_ns };
}

/* Unusable policy results */

static const struct {
	const char *answer;
	enum tick_failure failure;
} targets[] = {
	{ "desired_replicas := \"9\"", TICK_UNUSABLE },
	{ "desired_replicas := true", TICK_UNUSABLE },
	{ "desired_replicas := null", TICK_UNUSABLE },
	{ "desired_replicas := {1, 2}", TICK_UNUSABLE },
	{ "desired_replicas := [3]", TICK_UNUSABLE },
	{ "desired_replicas := {\"n\": 3}", TICK_UNUSABLE },
	{ "desired_replicas := -1", TICK_UNUSABLE },
	{ "desired_replicas := 1e300", TICK_UNUSABLE },
	{ "desired_replicas := 9223372036854775808", TICK_UNUSABLE },
	{ "desired_replicas := 18446744073709551616", TICK_UNUSABLE },
	{ "desired_replicas := 1e400 - 1e399", TICK_UNUSABLE },
	{ "desired_replicas := 100001", TICK_UNUSABLE },
	{ "desired_replicas := n if { some n in [3, 4] }", TICK_ERROR },
	{ "n := numbers.range(1, 100000)\ndesired_replicas := 3 if "
	  "{ some x in n; some y in n; x + y < 0 }",
	    TICK_OUT_OF_FUEL },
	{ "desired_replicas := count(numbers.range(1, 1e15))", TICK_OUT_OF_FUEL },
	/* This takes few steps, but 100 MB. */
	{ "s := concat(\"\", [\"0123456789\" | some _ in numbers.range(1, 1000)])\n"
	  "desired_replicas := count(replace(s, \"\", s)) % 7",
	    TICK_OUT_OF_FUEL },
};

TEST(a_targets_last_decision_stays_with_the_reason)
{
	for (size_t i = 0; i < ARRAY_LEN(targets); i++) {
		struct buf source = { 0 };
		struct fixture w;
		struct value status;

		buf_printf(&source, "package scaling\n%s", targets[i].answer);
		fixture_init(&w, buf_cstr(&source), AT_ONCE, TARGET_ROW);
		busy(&w, KEY);
		fixture_target(&w);
		status = fixture_get(w.row, "status");
		if (w.result.failure != targets[i].failure || w.result.desired != 6 ||
		    w.result.text[0] == '\0' ||
		    strcmp(fixture_text(&w, status, "failure"),
			tick_failure_name(targets[i].failure)) != 0)
			fail_msg("%s: %s (%s), %u", targets[i].answer,
			    tick_failure_name(w.result.failure), w.result.text, w.result.desired);
		/* The failure is recorded once, and again only when it changes. */
		assert_false(w.result.memory_only);
		assert_string_not_equal(fixture_text(&w, w.row, "reason"), "");
		busy(&w, KEY);
		fixture_target(&w);
		assert_true(!value_defined(w.result.row) || w.result.memory_only);
		fixture_fini(&w);
		buf_fini(&source);
	}
}

static const struct {
	const char *answer;
	enum tick_failure failure;
} circuits[] = {
	{ "decision := \"close\"", TICK_UNUSABLE },
	{ "decision := 1", TICK_UNUSABLE },
	{ "decision := {\"deny\"}", TICK_UNUSABLE },
	{ "open := \"true\"", TICK_UNUSABLE },
	{ "open := 1.5", TICK_UNUSABLE },
	{ "open := b if { some b in [true, false] }", TICK_ERROR },
	{ "n := numbers.range(1, 100000)\nopen if { some x in n; "
	  "some y in n; x + y < 0 }",
	    TICK_OUT_OF_FUEL },
	{ "allow := {}", TICK_UNUSABLE },
};

TEST(a_circuits_state_stays_with_the_reason)
{
	for (size_t i = 0; i < ARRAY_LEN(circuits); i++) {
		struct buf source = { 0 };
		struct fixture w;

		buf_printf(&source, "package circuit_breaker\n%s", circuits[i].answer);
		fixture_init(&w, buf_cstr(&source), "{}", CIRCUIT_ROW);
		w.tick.period_ns = NS_PER_S;
		fixture_calls(&w, "a", CIRCUIT, 30, 10, 10);
		fixture_circuit(&w);
		if (w.result.failure != circuits[i].failure || w.result.state != ROW_CLOSED ||
		    w.result.text[0] == '\0')
			fail_msg("%s: %s (%s)", circuits[i].answer,
			    tick_failure_name(w.result.failure), w.result.text);
		fixture_fini(&w);
		buf_fini(&source);
	}
}

/* Damaged rows and clocks */

/* None of these rows stops a tick or violates the spec's bounds. */
TEST(damaged_rows_are_decided_or_left_alone)
{
	static const char *const rows[] = {
		"{}",
		"[]",
		"{\"key\": \"web\"}",
		"{\"key\": 7}",
		"{\"key\": \"a/b/c/\"}",
		"{\"key\": \"" KEY "\"}",
		"{\"key\": \"" KEY "\", \"desired\": -3, \"spec\": 7}",
		"{\"key\": \"" KEY "\", \"desired\": 1e300, \"spec\": {}}",
		"{\"key\": \"" KEY "\", \"desired\": 9223372036854775808,"
		" \"spec\": {\"min\": -1, \"max\": 1e300}}",
		"{\"key\": \"" KEY "\", \"tick\": 9223372036854775807}",
		"{\"key\": \"" KEY "\", \"tick\": \"x\", \"memory\": 7}",
		"{\"key\": \"" KEY "\", \"spec\": {\"depends_on\": 7},"
		" \"memory\": {\"slots\": {}, \"direction\": [7, -1],"
		" \"compared\": [1, 2], \"last_ready\": -1}}",
		"{\"key\": \"" KEY "\", \"spec\": {\"depends_on\": [7, null,"
		" \"x\"], \"service\": 7, \"labels\": []},"
		" \"status\": [], \"memory\": {\"format\": 1, \"scaled\":"
		" 9223372036854775807, \"no_evidence\": 9223372036854775807}}",
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		struct fixture w;

		fixture_init(&w, "package scaling\ndesired_replicas := 4", AT_ONCE, rows[i]);
		for (int k = 0; k < 3; k++) {
			busy(&w, KEY);
			fixture_target(&w);
			fixture_circuit(&w);
			assert_in_range(w.result.desired, 0, SCALE_REPLICAS_MAX);
		}
		fixture_fini(&w);
	}
}

TEST(impossible_observations_are_ignored)
{
	static const struct pipeline_observed seen[] = {
		{ true, UINT32_MAX, T0 * NS_PER_S },
		{ true, SCALE_REPLICAS_MAX + 1, T0 * NS_PER_S },
		{ true, 4, INT64_MIN },
		{ true, 4, 0 },
	};

	for (size_t i = 0; i < ARRAY_LEN(seen); i++) {
		struct fixture w;

		fixture_init(&w,
		    "package scaling\n"
		    "desired_replicas := input.current_replicas + 1",
		    AT_ONCE, TARGET_ROW);
		busy(&w, KEY);
		w.observed = seen[i];
		fixture_target(&w);
		assert_int_equal(w.result.desired, 6);
		assert_int_equal(w.result.failure, TICK_UNDEFINED);
		fixture_fini(&w);
	}
}

/* After the clock is set back, old ticks are not decided again, and state from
 * the future neither crashes nor scales. */
TEST(a_clock_that_goes_back_decides_nothing_twice)
{
	struct fixture w;

	fixture_init(&w, "package scaling\ndesired_replicas := 9", AT_ONCE, TARGET_ROW);
	busy(&w, KEY);
	fixture_target(&w);
	assert_int_equal(w.result.desired, 9);
	w.tick.tick_ns -= 3600 * NS_PER_S;
	fixture_target(&w);
	assert_false(value_defined(w.result.row));
	/* A row without a tick, as after a restore. */
	w.row = value_object_with(w.arena, w.row, value_string_c("tick"), VALUE_NIL);
	w.tick.tick_ns -= 7200 * NS_PER_S;
	for (int i = 0; i < 20; i++) {
		fixture_target(&w);
		assert_int_equal(w.result.desired, 9);
	}
	fixture_fini(&w);
}

/* Hostile agents */

/* One of four agents reports extreme values. The count stays within bounds and
 * rate limits, and the policy sees only finite numbers. */
TEST(an_agent_that_lies_moves_replicas_within_the_rates)
{
	struct fixture w;
	uint32_t before = 6;

	fixture_init(&w,
	    "package scaling\n"
	    "desired_replicas := ceil(input.metrics.cpu_avg * 10 +\n"
	    "	input.metrics.request_rate)",
	    AT_ONCE, TARGET_ROW);
	for (int i = 0; i < 12; i++) {
		int64_t s;

		for (s = fixture_now(&w) - 10; s < fixture_now(&w); s++)
			fixture_report(&w, "liar",
			    &(struct metric_bucket){ .key = STR(KEY),
				.start_s = s,
				.sums = { .requests = METRIC_COUNT_MAX,
				    .errors = METRIC_COUNT_MAX,
				    .cpu_sum = METRIC_GAUGE_MAX,
				    .cpu_n = 1 } });
		w.observed = (struct pipeline_observed){ true, before, w.tick.tick_ns };
		fixture_target(&w);
		assert_in_range(w.result.desired, before, MIN(MAX(before + 4, before * 2), 50));
		before = w.result.desired;
	}
	fixture_fini(&w);
}

/* The parser rejects implausible reports. */
TEST(reports_that_are_impossible_are_refused)
{
	static const char *const buckets[] = {
		"\"requests\": -1",
		"\"requests\": 1e300",
		"\"requests\": 9223372036854775808",
		"\"requests\": 1.5",
		"\"requests\": \"1\"",
		"\"requests\": 1, \"errors\": 2",
		"\"cpu\": -0.1",
		"\"cpu\": 1e300",
		"\"cpu\": \"NaN\"",
		"\"start\": -5",
	};

	for (size_t i = 0; i < ARRAY_LEN(buckets); i++) {
		struct metric_report report;
		struct diag diag = { 0 };
		struct fixture w;

		fixture_init(&w, NULL, NULL, "{}");
		assert_int_equal(metric_report_parse(w.arena,
				     fixture_json(&w,
					 arena_printf(w.arena,
					     "{\"agent\": \"a\", \"epoch\": 1,"
					     " \"seq\": 1, \"buckets\": [{\"key\": \"" KEY "\","
					     " \"start\": 1700000000, %s}]}",
					     buckets[i])),
				     &report, &diag),
		    ERR_INVAL);
		assert_string_not_equal(diag.text, "");
		fixture_fini(&w);
	}
}

TEST(unknown_fields_are_ignored)
{
	struct fixture w;

	fixture_init(&w, "package scaling\ndesired_replicas := 2", AT_ONCE, TARGET_ROW);
	fixture_calls(&w, "a", "eu/shop/deployment/another", 60, 10, 1);
	for (int i = 0; i < 20; i++) {
		fixture_target(&w);
		assert_int_equal(w.result.desired, 6);
	}
	fixture_fini(&w);
}

/* Recording */

TEST(stopping_replicas_are_recorded)
{
	struct fixture w;
	struct value tape, parts;

	fixture_init(&w, "package scaling\ndesired_replicas := 9", AT_ONCE, TARGET_ROW);
	busy(&w, KEY);
	w.observed.stopping = 3;
	tape = pipeline_record(&w.tick, (struct window_store *)(uintptr_t)w.tick.windows,
	    ROW_TARGET, w.row, &w.observed, w.arena);
	parts = fixture_get(tape, "observed");
	assert_true(value_eq(parts.items[parts.len - 1], value_int(3)));
	fixture_target(&w);
	fixture_fini(&w);
}
