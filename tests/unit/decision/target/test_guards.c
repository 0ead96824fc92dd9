/* Tests, with real policies, of the guards that re-evaluate the policy or read
 * other rows. */
#include "unit/decision/pipeline/fixture.h"

#define KEY "eu/shop/deployment/web"
#define ROW(desired, spec) \
	"{\"key\": \"" KEY "\", \"revision\": 7, \"desired\": " desired \
	", \"spec\": {\"min\": 1, \"max\": 50" spec "}}"
#define SCALING "package scaling\n"
/* Settings without delays; `more` adds further settings. */
#define NOW(more) \
	"{\"regent\": {\"targets\": {\"*\": {" \
	"\"scale_down\": {\"stabilization\": 0}, \"cooldown\": 0, \"traffic_drop_cooldown\": 0" more \
	"}}}}"
#define CIRCUIT "eu/shop/circuit/payments"

static void
report(struct fixture *w, int64_t from_s, int64_t to_s, uint64_t errors, double cpu)
{
	for (int64_t s = fixture_now(w) - from_s; s < fixture_now(w) - to_s; s++)
		fixture_report(w, "a",
		    &(struct metric_bucket){ .key = STR(KEY),
			.start_s = s,
			.sums = { .requests = 10, .errors = errors, .cpu_sum = cpu, .cpu_n = 1 } });
}

static uint32_t
decide(struct fixture *w, uint32_t observed)
{
	w->observed = (struct pipeline_observed){ true, observed, w->tick.tick_ns };
	fixture_target(w);
	return w->result.desired;
}

/* Returns the first trace line that starts with `guard`. */
static const char *
line_of(struct fixture *w, const char *guard)
{
	struct value trace = fixture_get(w->result.row, "trace");

	for (uint32_t i = 0; trace.tag == VALUE_ARRAY && i < trace.len; i++)
		if (strncmp(trace.items[i].text, guard, strlen(guard)) == 0)
			return arena_strndup(w->arena, trace.items[i].text, trace.items[i].len);
	return "";
}

TEST(short_window_blocks_scale_in)
{
	struct fixture w;

	fixture_init(&w,
	    SCALING "desired_replicas := 9 if input.metrics.error_rate > 0.5\n"
		    "desired_replicas := 2 if input.metrics.error_rate <= 0.5",
	    NOW(""), ROW("6", ""));
	report(&w, 60, 10, 0, 0);
	report(&w, 10, 0, 9, 0);
	assert_int_equal(decide(&w, 6), 6);
	assert_string_equal(line_of(&w, "windows"),
	    "windows 6 (the metrics of the last 10 s ask for 9)");
	fixture_fini(&w);
}

TEST(short_window_without_calls_allows_scale_in)
{
	struct fixture w;

	fixture_init(&w, SCALING "desired_replicas := 2 if input.metrics.error_rate <= 0.5",
	    NOW(""), ROW("6", ""));
	report(&w, 60, 10, 0, 0);
	fixture_report(&w, "a",
	    &(struct metric_bucket){ .key = STR(KEY), .start_s = fixture_now(&w) - 1 });
	assert_int_equal(decide(&w, 6), 2);
	fixture_fini(&w);
}

/* The 99th percentile of forty calls is the slowest one. One slow call is not
 * load, but ten are. */
TEST(one_slow_call_does_not_scale_out)
{
	static const struct hist_pair quick = { 400, 1 }, slow = { 700, 1 };

	for (int n = 1; n <= 10; n += 9) {
		struct fixture w;

		fixture_init(&w,
		    SCALING "desired_replicas := input.current_replicas + 1 if "
			    "input.metrics.p99_latency_ms > 1000",
		    NOW(""), ROW("2", ""));
		for (int s = 40; s > 0; s--)
			fixture_report(&w, "a",
			    &(struct metric_bucket){ .key = STR(KEY),
				.start_s = fixture_now(&w) - s,
				.sums = { .requests = 1 },
				.n_latency = 1,
				.latency = s <= n ? &slow : &quick });
		assert_int_equal(decide(&w, 2), n == 1 ? 2 : 3);
		fixture_fini(&w);
	}
}

/* Traffic may fall gradually over a minute. */
TEST(gradual_fall_within_a_minute_is_a_drop)
{
	struct fixture w;

	fixture_init(&w, SCALING "desired_replicas := 2 if input.metrics.request_rate < 1000",
	    "{\"regent\": {\"targets\": {\"*\": {\"scale_down\": {\"stabilization\": 0}, "
	    "\"traffic_drop_cooldown\": \"7m\"}}}}",
	    ROW("4", ""));
	for (int s = 60; s > 0; s--)
		fixture_report(&w, "a",
		    &(struct metric_bucket){ .key = STR(KEY),
			.start_s = fixture_now(&w) - s,
			.sums = { .requests = (uint64_t)(60 + 140 * s / 60) } });
	assert_int_equal(decide(&w, 4), 4);
	assert_memory_equal(line_of(&w, "cooldown"), "cooldown 4 (traffic dropped", 27);
	fixture_fini(&w);
}

/* One rise stays in a query result or a window for several ticks, and would cause a step at each of
 * them. */
TEST(step_is_taken_once_in_half_a_minute)
{
	static const char *const policies[] = {
		SCALING "desired_replicas := input.current_replicas + 1 if "
			"input.metrics.p99_latency_ms > 1000",
		SCALING "desired_replicas := input.current_replicas + 1 if "
			"input.metrics.error_rate > 0.5",
	};

	for (size_t i = 0; i < ARRAY_LEN(policies); i++) {
		uint32_t n = 4;
		struct fixture w;

		fixture_init(&w, policies[i], NOW(", \"scale_out_check\": false"),
		    ROW("4", WITH_METRICS(QUERIED("p99_latency_ms", "q"))));
		w.tick.queried = fixture_json(&w, "{\"" KEY "\": {\"p99_latency_ms\": 1500}}");
		for (int t = 0; t < 14; t++) {
			report(&w, t == 0 ? 60 : 10, 0, 10, 0);
			n = decide(&w, n);
		}
		assert_int_equal(n, 9);
		fixture_fini(&w);
	}
}

/* The restarted controller's windows are shorter than the minute of the drop. */
TEST(restarted_controller_detects_a_drop)
{
	struct fixture w;

	fixture_init(&w, SCALING "desired_replicas := 2 if input.metrics.request_rate < 1000",
	    "{\"regent\": {\"targets\": {\"*\": {\"window\": \"10s\", \"scale_down\": "
	    "{\"stabilization\": 0}, \"traffic_drop_cooldown\": \"7m\"}}}}",
	    ROW("4", ""));
	for (int s = 30; s > 0; s--) {
		window_store_tick(w.fleet, fixture_now(&w) - s);
		fixture_report(&w, "a",
		    &(struct metric_bucket){ .key = STR(KEY),
			.start_s = fixture_now(&w) - s,
			.sums = { .requests = s > 8 ? 100 : 5 } });
	}
	window_store_tick(w.fleet, fixture_now(&w));
	assert_int_equal(decide(&w, 4), 4);
	assert_string_equal(w.result.guard, "cooldown");
	fixture_fini(&w);
}

/* If Prometheus supplies the request rate, the agents' rate is ignored, as it
 * is in the policy's input. */
TEST(drop_is_detected_in_queried_rate)
{
	static const struct {
		const char *before;
		uint32_t desired;
	} cases[] = { { "900", 6 }, { "120", 2 }, { "null", 6 } };

	for (int agents = 0; agents < 2; agents++)
		for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
			struct fixture w;

			fixture_init(&w,
			    SCALING "desired_replicas := 2 if input.metrics.request_rate == 100",
			    "{\"regent\": {\"targets\": {\"*\": {\"scale_down\": "
			    "{\"stabilization\": 0}, \"traffic_drop_cooldown\": \"7m\"}}}}",
			    ROW("6", WITH_METRICS(QUERIED("request_rate", "r"))));
			w.tick.queried = fixture_json(&w,
			    arena_printf(w.arena,
				"{\"" KEY "\": {\"" TICK_QUERY_RATE
				"\": 100, \"" TICK_QUERY_RATE_BEFORE "\": %s}}",
				cases[i].before));
			if (agents != 0)
				report(&w, 60, 0, 0, 0);
			assert_int_equal(decide(&w, 6), cases[i].desired);
			assert_int_equal(strncmp(line_of(&w, "cooldown"),
					     "cooldown 6 (traffic dropped", 27) == 0,
			    i == 0);
			fixture_fini(&w);
		}
}

TEST(scale_in_is_projected_through_the_policy)
{
	struct fixture w;

	/* This policy halves below 40% and doubles above 60%. */
	fixture_init(&w,
	    SCALING
	    "desired_replicas := floor(input.current_replicas / 2) if input.metrics.cpu_avg < 0.4\n"
	    "desired_replicas := input.current_replicas * 2 if input.metrics.cpu_avg > 0.6",
	    NOW(""), ROW("10", ""));
	report(&w, 60, 0, 0, 0.35);
	/* The load would be 0.7 with 5 replicas, and 0.583 with 6. */
	assert_int_equal(decide(&w, 10), 6);
	assert_string_equal(line_of(&w, "scale_in_check"),
	    "scale_in_check 6 (with 5 the policy would propose 10)");
	fixture_fini(&w);
}

TEST(count_is_kept_between_the_thresholds_of_a_policy)
{
	static const struct {
		double cpu;
		uint32_t desired;
	} cases[] = { { 0.25, 5 }, { 0.35, 6 }, { 0.65, 7 } };

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct fixture w;

		fixture_init(&w,
		    SCALING "desired_replicas := 5 if input.metrics.cpu_avg < 0.3\n"
			    "desired_replicas := 7 if input.metrics.cpu_avg > 0.6",
		    NOW(""), ROW("6", ""));
		report(&w, 60, 0, 0, cases[i].cpu);
		assert_int_equal(decide(&w, 6), cases[i].desired);
		fixture_fini(&w);
	}
}

/* Circuits */

static void
circuit_set(struct fixture *w, const char *fields)
{
	const char *text = arena_printf(w->arena,
	    "[{\"key\": \"" CIRCUIT "\", \"spec\": {\"service\": \"pay\"}, %s}]", fields);

	pipeline_tick_circuits(&w->tick, w->arena, fixture_json(w, text));
}

static const struct {
	const char *spec, *circuit;
	bool frozen;
} around[] = {
	/* The caller, through depends_on. */
	{ ", \"depends_on\": [\"" CIRCUIT "\"]", "\"state\": \"open\", \"opens\": 1, \"since\": 0",
	    true },
	{ ", \"depends_on\": [\"" CIRCUIT "\"]",
	    "\"state\": \"half_open\", \"opens\": 1, \"since\": 0", true },
	{ ", \"depends_on\": [\"" CIRCUIT "\"]", "\"state\": \"closed\", \"mode\": \"forced_open\"",
	    true },
	{ ", \"depends_on\": [\"" CIRCUIT "\"]", "\"state\": \"open\", \"mode\": \"forced_closed\"",
	    false },
	{ ", \"depends_on\": [\"" CIRCUIT "\"]",
	    "\"state\": \"closed\", \"opens\": 0, \"since\":"
	    " 1699999999000000000",
	    false },
	/* The circuit closed 59 or 61 seconds ago. */
	{ ", \"depends_on\": [\"" CIRCUIT "\"]",
	    "\"state\": \"closed\", \"opens\": 2, \"since\":"
	    " 1699999941000000000",
	    true },
	{ ", \"depends_on\": [\"" CIRCUIT "\"]",
	    "\"state\": \"closed\", \"opens\": 2, \"since\":"
	    " 1699999939000000000",
	    false },
	/* The protected target, through its service. */
	{ ", \"service\": \"pay\"", "\"state\": \"open\", \"opens\": 1, \"since\": 0", true },
	{ ", \"service\": \"pay\"",
	    "\"state\": \"closed\", \"opens\": 1, \"since\":"
	    " 1699999941000000000",
	    true },
	{ ", \"service\": \"other\"", "\"state\": \"open\", \"opens\": 1, \"since\": 0", false },
};

TEST(both_ends_of_an_open_circuit_are_frozen)
{
	for (size_t i = 0; i < ARRAY_LEN(around); i++) {
		struct fixture w;
		struct buf row = { 0 };

		buf_printf(&row, ROW("6", "%s"), around[i].spec);
		fixture_init(&w, SCALING "desired_replicas := 2", NOW(""), buf_cstr(&row));
		circuit_set(&w, around[i].circuit);
		report(&w, 60, 0, 0, 0);
		fixture_calls(&w, "a", "eu/shop/service/pay", 60, 1, 0);
		fixture_calls(&w, "a", "eu/shop/service/other", 60, 1, 0);
		if (decide(&w, 6) != (around[i].frozen ? 6 : 2))
			fail_msg("case %zu: %u", i, w.result.desired);
		assert_int_equal(w.result.frozen, around[i].frozen);
		if (around[i].frozen)
			assert_string_equal(w.result.guard, "freeze");
		fixture_fini(&w);
		buf_fini(&row);
	}
}

TEST(a_target_is_found_by_its_name_too)
{
	struct fixture w;

	fixture_init(&w, SCALING "desired_replicas := 2", NOW(""), ROW("6", ""));
	pipeline_tick_circuits(&w.tick, w.arena,
	    fixture_json(&w,
		"[{\"key\":"
		" \"eu/shop/circuit/web\", \"state\": \"open\", \"opens\": 1},"
		" {\"key\": \"us/shop/circuit/web\","
		" \"state\": \"closed\", \"opens\": 0}]"));
	assert_int_equal(w.tick.by_service.len, 1);
	report(&w, 60, 0, 0, 0);
	assert_int_equal(decide(&w, 6), 6);
	fixture_fini(&w);
}

TEST(open_circuit_of_a_dependency_allows_scale_out)
{
	struct fixture w;

	fixture_init(&w, SCALING "desired_replicas := 9", NOW(""),
	    ROW("6", ", \"depends_on\": [\"" CIRCUIT "\"]"));
	circuit_set(&w, "\"state\": \"open\", \"opens\": 1, \"since\": 0");
	report(&w, 60, 0, 0, 0);
	assert_int_equal(decide(&w, 6), 9);
	fixture_fini(&w);
}

/* Returns true if a caller whose calls fail gets a step, some time after its circuit has closed. */
static bool
gets_step_after_outage(int64_t closed_s)
{
	struct fixture w;
	bool has_step;

	fixture_init(&w, SCALING "desired_replicas := 6", NOW(""),
	    ROW("6", ", \"concurrency\": 4, \"depends_on\": [\"" CIRCUIT "\"]"));
	circuit_set(&w,
	    arena_printf(w.arena, "\"state\": \"closed\", \"opens\": 1, \"since\": %lld",
		(long long)(w.tick.tick_ns - closed_s * NS_PER_S)));
	report(&w, 60, 0, 10, 0);
	w.tick.learn = true;
	w.observed = (struct pipeline_observed){ true, 6, w.tick.tick_ns };
	w.observed.forecaster = forecaster_new();
	fixture_target(&w);
	has_step = value_defined(fixture_get(fixture_get(w.result.input, "capacity"),
	    "step_replicas"));
	mem_free(w.observed.forecaster);
	fixture_fini(&w);
	return has_step;
}

TEST(failures_get_no_step_until_the_outage_of_a_dependency_has_left_the_metrics)
{
	assert_false(gets_step_after_outage(29));
	assert_true(gets_step_after_outage(31));
}

/* Observe mode and state formats */

TEST(an_observed_scaler_is_compared_and_written_once)
{
	struct fixture w;
	unsigned rows = 0;

	fixture_init(&w, SCALING "desired_replicas := 4", NOW(""),
	    ROW("4", ", \"mode\": \"observe\""));
	for (int i = 0; i < 10; i++) {
		report(&w, 10, 0, 0, 0);
		decide(&w, i < 5 ? 4 : 7);
		rows += value_defined(w.result.row);
		assert_true(w.result.compared);
		assert_int_equal(fixture_get(fixture_get(w.row, "status"), "agrees").tag ==
			VALUE_TRUE,
		    i < 5);
	}
	/* Rows are written for the first decision, the agreement, and its end. */
	assert_in_range(rows, 2, 3);
	assert_true(w.result.agreement > 0.4 && w.result.agreement < 0.6);
	fixture_fini(&w);
}

/* Scale-out that does not help */

#define ON_ERRORS "input.current_replicas + 1 if input.metrics.error_rate > 0.05"
#define HOLD " else := input.current_replicas"

/* ON_ERRORS takes its first step within two ticks, and then three more, one in 30 s. */
enum { DOUBLING_TICKS = 2 + 3 * 3 };

struct traffic { /* Per second. A negative CPU utilization is not reported. */
	uint64_t requests, errors;
	double cpu;
};

static uint32_t
trial_run(struct fixture *w, int ticks, struct traffic t)
{
	for (int i = 0; i < ticks; i++) {
		for (int64_t s = fixture_now(w) - 10; s < fixture_now(w); s++)
			fixture_report(w, "a",
			    &(struct metric_bucket){ .key = STR(KEY),
				.start_s = s,
				.sums = { .requests = t.requests,
				    .errors = t.errors,
				    .cpu_sum = MAX(t.cpu, 0),
				    .cpu_n = t.cpu >= 0 } });
		decide(w, w->result.desired);
	}
	return w->result.desired;
}

/* Starts with four healthy replicas. They follow each decision at once. */
static void
trial_init(struct fixture *w, const char *policy, const char *data)
{
	fixture_init(w, policy, data, ROW("4", ""));
	w->result.desired = 4;
	assert_int_equal(trial_run(w, 7, (struct traffic){ 100, 0, -1 }), 4);
}

static const struct traffic failing = { 100, 40, 0.2 };

TEST(scale_out_that_does_not_help_is_undone)
{
	struct fixture w;

	trial_init(&w, SCALING "desired_replicas := " ON_ERRORS HOLD, "{}");
	assert_int_equal(trial_run(&w, DOUBLING_TICKS, failing), 8);
	assert_int_equal(trial_run(&w, 4, failing), 8);
	assert_int_equal(trial_run(&w, 4, failing), 4);
	assert_true(w.result.has_failed_trial);
	/* The next attempt follows after ten minutes. */
	assert_int_equal(trial_run(&w, 55, failing), 4);
	assert_string_equal(w.result.guard, "scale_out_check");
	assert_int_equal(trial_run(&w, DOUBLING_TICKS + 5, failing), 8);
	fixture_fini(&w);

	trial_init(&w, SCALING "desired_replicas := " ON_ERRORS HOLD,
	    NOW(", \"scale_out_check\": false"));
	assert_int_equal(trial_run(&w, 30, failing), 14);
	fixture_fini(&w);
}

TEST(scale_out_that_helps_continues)
{
	static const struct traffic changes[] = {
		{ 100, 40, 0.9 }, /* The replicas are busy. */
		{ 200, 80, 0.2 }, /* The load has doubled. */
		{ 100, 12, 0.2 }, /* The signal improves late. */
	};

	for (size_t i = 0; i < ARRAY_LEN(changes); i++) {
		struct fixture w;

		trial_init(&w, SCALING "desired_replicas := " ON_ERRORS HOLD, "{}");
		assert_int_equal(trial_run(&w, DOUBLING_TICKS + 1, failing), 8);
		assert_in_range(trial_run(&w, 7, changes[i]), 9, 15);
		fixture_fini(&w);
	}
}

/* The step cures the errors, a short stabilization removes its replicas before the verdict is due,
 * and the errors return. That says nothing against the step. */
TEST(step_that_was_scaled_in_is_not_judged)
{
	struct fixture w;

	trial_init(&w, SCALING "desired_replicas := " ON_ERRORS " else := 4",
	    NOW(", \"window\": \"30s\""));
	while (w.result.desired < 8)
		trial_run(&w, 1, (struct traffic){ 100, 6, 0.2 });
	assert_int_equal(trial_run(&w, 1, (struct traffic){ 100, 6, 0.2 }), 8);
	assert_int_equal(trial_run(&w, 1, (struct traffic){ 100, 0, 0.2 }), 4);
	assert_in_range(trial_run(&w, 8, failing), 6, 8);
	assert_false(w.result.has_failed_trial);
	fixture_fini(&w);
}

/* The long window has not settled, but the short one lets the step pass. */
TEST(step_that_the_short_window_allows_names_its_rule)
{
	struct fixture w;

	trial_init(&w, "package rules.a\nneeds.errors := " ON_ERRORS, "{}");
	while (w.result.desired < 6)
		trial_run(&w, 1, failing);
	assert_string_equal(fixture_text(&w, w.row, "reason"),
	    "the rule \"errors\" (policy.rego:2) asks for 6");
	fixture_fini(&w);
}

TEST(next_incident_gets_a_new_trial)
{
	struct fixture w;

	trial_init(&w, SCALING "desired_replicas := " ON_ERRORS HOLD, "{}");
	assert_int_equal(trial_run(&w, DOUBLING_TICKS + 10, failing), 4);
	assert_int_equal(trial_run(&w, 30, (struct traffic){ 100, 0, 0.2 }), 4);
	assert_string_equal(w.result.guard, "");
	assert_int_equal(trial_run(&w, DOUBLING_TICKS + 3, failing), 8);
	fixture_fini(&w);
}

/* The other part of each policy asks for 12 once CPU rises to 40%. */
TEST(growth_for_load_is_not_stopped)
{
	static const char *const policies[] = {
		"package rules.a\n"
		"needs.errors := " ON_ERRORS "\n"
		"needs.plan := 12 if input.metrics.cpu_avg > 0.35",
		"package rules.a\n"
		"needs.errors := input.current_replicas * 2\n"
		"  if input.metrics.error_rate > 0.05\n"
		"needs.cpu := input.current_replicas + 2 if {\n"
		"  input.metrics.cpu_avg > 0.35; input.current_replicas < 12 }",
	};

	for (size_t i = 0; i < ARRAY_LEN(policies); i++) {
		struct fixture w;

		trial_init(&w, policies[i], "{}");
		for (int k = 0; k < DOUBLING_TICKS && w.result.desired < 8; k++)
			trial_run(&w, 1, failing);
		assert_int_equal(w.result.desired, 8);
		for (int k = 0; k < 24 && w.result.desired < 12; k++)
			trial_run(&w, 1, (struct traffic){ 100, 40, 0.4 });
		assert_int_equal(w.result.desired, 12);
		fixture_fini(&w);
	}
}

TEST(unknown_state_format_is_not_overwritten)
{
	struct fixture w;

	fixture_init(&w, SCALING "desired_replicas := 9", NOW(""),
	    "{\"key\": \"" KEY "\", \"desired\": 6, \"spec\": {},"
	    " \"memory\": {\"format\": 77}}");
	report(&w, 60, 0, 0, 0);
	decide(&w, 6);
	assert_false(value_defined(w.result.row));
	assert_int_equal(w.result.failure, TICK_BAD_MEMORY);
	assert_non_null(strstr(w.result.text, "77"));
	fixture_fini(&w);
}

TEST(limiting_reason_is_recorded_once_per_change)
{
	static const double cpu[] = { 0.1, 0.1, 0.1, 0.9, 0.9, 0.1 };
	struct fixture w;
	unsigned n_published = 0;

	fixture_init(&w,
	    SCALING
	    "desired_replicas := 2 if input.metrics.cpu_avg < 0.5\ndesired_replicas := \"x\" if "
	    "input.metrics.cpu_avg >= 0.5",
	    "{\"regent\": {\"targets\": {\"*\": {\"window\": \"10s\"}}}}", ROW("6", ""));
	for (size_t i = 0; i < ARRAY_LEN(cpu); i++) {
		report(&w, 10, 0, 0, cpu[i]);
		assert_int_equal(decide(&w, 6), 6);
		if (value_defined(w.result.row) && !w.result.memory_only)
			n_published++;
	}
	/* Stabilization, then a failure, then stabilization. */
	assert_int_equal(n_published, 3);
	fixture_fini(&w);
}
