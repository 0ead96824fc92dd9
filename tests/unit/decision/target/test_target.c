/* Tests of target evaluation with real policies. */
#include "unit/decision/pipeline/fixture.h"

#define ROW(desired) \
	"{\"key\": \"eu/production/deployment/checkout\", \"revision\": 7," \
	" \"desired\": " desired ", \"spec\": {\"min\": 1, \"max\": 20}}"
#define KEY "eu/production/deployment/checkout"
#define SCALING "package scaling\n"
#define AT_ONCE \
	"{\"regent\": {\"targets\": {\"*\": " \
	"{\"scale_down\": {\"stabilization\": 0}, \"cooldown\": 0}}}}"

/* Reports a minute of ten calls per second from one agent. */
static void
busy(struct fixture *w)
{
	/* Skip the seconds reported for the previous tick. */
	fixture_calls(w, "a", KEY, w->seq == 0 ? 60 : w->tick.period_ns / NS_PER_S, 10, 1);
}

/* Runs ticks for `seconds`, with continuous traffic. */
static void
decide_for(struct fixture *w, int64_t seconds)
{
	int64_t end = w->tick.tick_ns + seconds * NS_PER_S;

	while (w->tick.tick_ns < end) {
		fixture_target(w);
		fixture_calls(w, "a", KEY, w->tick.period_ns / NS_PER_S, 10, 1);
	}
}

TEST(a_number_is_decided_with_reasons_trace_and_input)
{
	struct fixture w;
	struct value row, input;

	fixture_init(&w,
	    SCALING "desired_replicas := input.current_replicas +"
		    " 2\nreasons contains \"because\"",
	    "{}", ROW("3"));
	busy(&w);
	w.observed = (struct pipeline_observed){ true, 3, w.tick.tick_ns };
	row = fixture_target(&w);
	assert_false(w.result.memory_only);
	assert_int_equal(w.result.failure, TICK_OK);
	assert_int_equal(fixture_int(row, "desired"), 5);
	assert_int_equal(fixture_int(row, "proposed"), 5);
	assert_int_equal(fixture_int(row, "revision"), 7);
	assert_int_equal(fixture_int(row, "version"), 1);
	assert_int_equal(fixture_int(row, "activation"), 101);
	assert_int_equal(fixture_int(row, "tick"), T0 * NS_PER_S);
	assert_string_equal(fixture_text(&w, row, "reason"), "the policy proposes 5 (because)");
	assert_string_equal(fixture_text(&w, row, "kind"), "target");
	assert_int_equal(fixture_get(row, "trace").len, 2);
	input = fixture_get(row, "input");
	assert_int_equal(fixture_int(input, "current_replicas"), 3);
	assert_string_equal(fixture_text(&w, input, "deployment"), "checkout");
	assert_string_equal(fixture_text(&w, input, "time"), "2023-11-14T22:13:20Z");
	assert_int_equal(fixture_int(fixture_get(input, "window"), "samples"), 600);
	assert_true(value_to_double(fixture_get(fixture_get(input, "metrics"), "error_rate")) ==
	    0.1);
	assert_int_equal(fixture_int(fixture_get(row, "status"), "observed"), 3);
	fixture_fini(&w);
}

/* Overwrites the arena's former contents. */
static void
overwrite(struct arena *arena)
{
	size_t bytes = arena_bytes(arena);

	arena_reset(arena);
	memset(arena_alloc(arena, bytes), 'x', bytes);
}

/* A target that has no decision yet has an empty reason. */
TEST(copied_empty_text_is_independent_of_its_arena)
{
	struct arena *copy = arena_new();
	char reason[] = "?";
	struct tick_result result = { .sample.reason = reason };

	reason[0] = '\0';
	tick_result_copy(&result, true, copy);
	reason[0] = '?';
	assert_string_equal(result.sample.reason, "");
	arena_free(copy);
}

TEST(copied_result_is_independent_of_its_arena)
{
	struct arena *first = arena_new();
	struct buf before = { 0 }, after = { 0 };
	struct fixture w;
	struct value input;

	fixture_init(&w,
	    SCALING "desired_replicas := 5\nreasons contains "
		    "\"because\"",
	    "{}", ROW("3"));
	for (int whole = 0; whole < 2; whole++) {
		busy(&w);
		pipeline_target(&w.tick, w.row, &w.observed, first, &w.result);
		buf_clear(&before);
		value_to_json(w.result.row, JSON_COMPACT, &before);
		tick_result_copy(&w.result, whole, w.arena);
		overwrite(first);
		buf_clear(&after);
		value_to_json(w.result.row, JSON_COMPACT, &after);
		assert_string_equal(buf_cstr(&after), buf_cstr(&before));
		assert_int_equal(w.result.n_trace, 2);
		assert_string_equal(w.result.trace[1], "final 5");
		input = w.result.input;
		assert_true(value_to_double(fixture_get(fixture_get(input, "metrics"),
				"error_rate")) == 0.1);
		assert_int_equal(value_defined(fixture_get(input, "region")), whole);
		assert_true(value_defined(fixture_get(fixture_get(input, "window"), "short")));
		w.tick.tick_ns += w.tick.period_ns;
	}
	buf_fini(&before);
	buf_fini(&after);
	arena_free(first);
	fixture_fini(&w);
}

TEST(input_independent_rules_cost_no_fuel)
{
	struct fixture w;

	fixture_init(&w,
	    SCALING "table[x] := x + 2 if some x in numbers.range(1, 20000)\n"
		    "desired_replicas := table[input.current_replicas]",
	    AT_ONCE, ROW("5"));
	busy(&w);
	w.observed = (struct pipeline_observed){ true, 5, w.tick.tick_ns };
	w.tick.fuel = 2000;
	fixture_target(&w);
	assert_int_equal(w.result.failure, TICK_OK);
	assert_int_equal(w.result.desired, 7);
	fixture_fini(&w);
}

TEST(unchanged_target_writes_nothing)
{
	struct fixture w;
	int i;

	fixture_init(&w, SCALING "desired_replicas := 4", "{}", ROW("4"));
	for (i = 0; i < 10; i++) {
		busy(&w);
		fixture_target(&w);
		assert_int_equal(w.result.desired, 4);
		/* The first row records the version. */
		assert_int_equal(value_defined(w.result.row), i == 0);
	}
	fixture_fini(&w);
}

TEST(new_version_is_recorded_once)
{
	struct diag diag = { 0 };
	struct fixture w;

	fixture_init(&w, SCALING "desired_replicas := 4", "{}", ROW("4"));
	busy(&w);
	fixture_target(&w);
	policy_free(w.policy);
	assert_int_equal(fixture_policy_try(&w, SCALING "desired_replicas := 4", "{}", &diag), OK);
	busy(&w);
	fixture_target(&w);
	assert_false(w.result.memory_only);
	assert_int_equal(fixture_int(w.result.row, "version"), 2);
	busy(&w);
	fixture_target(&w);
	assert_false(value_defined(w.result.row));
	fixture_fini(&w);
}

TEST(scale_in_waits_and_then_happens)
{
	struct fixture w;

	fixture_init(&w, SCALING "desired_replicas := 2", "{}", ROW("6"));
	busy(&w);
	decide_for(&w, 290);
	assert_int_equal(fixture_int(w.row, "desired"), 6);
	decide_for(&w, 30);
	assert_int_equal(fixture_int(w.row, "desired"), 2);
	fixture_fini(&w);
}

TEST(missing_metrics_block_scale_in)
{
	struct fixture w;

	fixture_init(&w, SCALING "desired_replicas := 2", "{}", ROW("6"));
	for (int i = 0; i < 60; i++)
		fixture_target(&w);
	assert_int_equal(fixture_int(w.row, "desired"), 6);
	assert_string_equal(fixture_text(&w, w.row, "reason"),
	    "the policy proposes 2, but no agent reports metrics");
	fixture_fini(&w);
}

/* Runs ticks on a controller that has no data from before its start. */
static void
listen_for(struct fixture *w, int64_t seconds)
{
	for (int64_t i = 0; i < seconds; i += w->tick.period_ns / NS_PER_S) {
		int64_t now_s = w->tick.tick_ns / NS_PER_S;

		for (int64_t s = now_s - w->tick.period_ns / NS_PER_S; s <= now_s; s++)
			window_store_tick(w->fleet, s);
		decide_for(w, 1);
	}
}

TEST(a_cold_controller_only_scales_out)
{
	struct fixture w;

	fixture_init(&w,
	    SCALING "desired_replicas := 2 if input.current_replicas < 9\ndesired_replicas := 9 if "
		    "input.current_replicas == 9",
	    AT_ONCE, ROW("6"));
	w.observed = (struct pipeline_observed){ true, 6, w.tick.tick_ns + 60 * NS_PER_S };
	listen_for(&w, 40);
	assert_int_equal(fixture_int(w.row, "desired"), 6);
	listen_for(&w, 40);
	assert_int_equal(fixture_int(w.row, "desired"), 2);
	fixture_fini(&w);
}

/* The desired count is not an observation. */
TEST(steps_wait_for_the_first_observation)
{
	struct fixture w;

	fixture_init(&w,
	    SCALING "desired_replicas := input.current_replicas +"
		    " 1",
	    "{}", ROW("3"));
	busy(&w);
	decide_for(&w, 120);
	assert_int_equal(fixture_int(w.row, "desired"), 3);
	assert_int_equal(w.result.failure, TICK_UNDEFINED);
	w.observed = (struct pipeline_observed){ true, 3, w.tick.tick_ns };
	fixture_target(&w);
	assert_int_equal(fixture_int(w.row, "desired"), 4);
	fixture_fini(&w);
}

/* Policy results */

struct result_case {
	const char *source;
	enum tick_failure failure;
	uint32_t desired;
};

TEST(unusable_results_keep_the_count)
{
	static const struct result_case answers[] = {
		{ "desired_replicas := 7", TICK_OK, 7 },
		{ "desired_replicas := 6.2", TICK_OK, 7 },
		{ "desired_replicas := 7.0", TICK_OK, 7 },
		{ "desired_replicas := (0.1 + 0.2) * 20", TICK_OK, 6 },
		{ "desired_replicas := 1000000", TICK_UNUSABLE, 5 },
		{ "desired_replicas := 1e300", TICK_UNUSABLE, 5 },
		{ "desired_replicas := -1", TICK_UNUSABLE, 5 },
		{ "desired_replicas := \"7\"", TICK_UNUSABLE, 5 },
		{ "desired_replicas := {7}", TICK_UNUSABLE, 5 },
		{ "desired_replicas := null", TICK_UNUSABLE, 5 },
		/* The default policy applies, which keeps a target without a goal as it is. */
		{ "desired_replicas := 7 if false", TICK_OK, 5 },
		{ "other := 7", TICK_OK, 5 },
		{ "desired_replicas := 7\ndesired_replicas := 8 if "
		  "input.current_replicas",
		    TICK_ERROR, 5 },
		{ "n := numbers.range(1, 10000)\ndesired_replicas := 7 if "
		  "{ some x in n; some y in n; x + y < 0 }",
		    TICK_OUT_OF_FUEL, 5 },
	};

	for (size_t i = 0; i < ARRAY_LEN(answers); i++) {
		struct buf source = { 0 };
		struct fixture w;

		buf_printf(&source, SCALING "%s", answers[i].source);
		fixture_init(&w, buf_cstr(&source), AT_ONCE, ROW("5"));
		busy(&w);
		w.observed = (struct pipeline_observed){ true, 5, w.tick.tick_ns };
		fixture_target(&w);
		if (w.result.failure != answers[i].failure ||
		    w.result.desired != answers[i].desired)
			fail_msg("%s: %s (%s), %u", answers[i].source,
			    tick_failure_name(w.result.failure), w.result.text, w.result.desired);
		assert_int_equal(w.result.text[0] == '\0', answers[i].failure == TICK_OK);
		fixture_fini(&w);
		buf_fini(&source);
	}
}

TEST(bundle_that_did_not_compile_keeps_the_size)
{
	struct fixture w;

	fixture_init(&w, NULL, NULL, ROW("5"));
	w.policy = policy_that_fails_to_load(w.arena);
	w.tick.active = policy_as_active(w.policy);
	busy(&w);
	fixture_target(&w);
	assert_int_equal(w.result.failure, TICK_NO_POLICY);
	assert_int_equal(w.result.desired, 5);
	assert_false(w.result.memory_only);
	busy(&w);
	fixture_target(&w);
	assert_false(value_defined(w.result.row));
	fixture_fini(&w);
}

TEST(the_operators_bounds_hold)
{
	struct fixture w;

	fixture_init(&w, SCALING "desired_replicas := 100000",
	    "{\"regent\": {\"targets\": {\"*\": {"
	    "\"scale_up\": {\"replicas\": 100000}}}}}",
	    ROW("5"));
	busy(&w);
	fixture_target(&w);
	assert_int_equal(w.result.desired, 20);
	fixture_fini(&w);
}

/* Relative steps */

TEST(a_step_is_not_taken_twice_while_it_is_made)
{
	struct fixture w;

	fixture_init(&w,
	    SCALING "desired_replicas := input.current_replicas +"
		    " 1",
	    "{}", ROW("3"));
	busy(&w);
	for (int i = 0; i < 6; i++) {
		w.observed = (struct pipeline_observed){ true, 3, w.tick.tick_ns };
		decide_for(&w, 10);
	}
	assert_int_equal(fixture_int(w.row, "desired"), 4);
	assert_false(w.result.stuck);
	for (int i = 0; i < 10; i++) {
		bool was_stuck = w.result.stuck;

		w.observed = (struct pipeline_observed){ true, 3, w.tick.tick_ns };
		decide_for(&w, 10);
		/* The limit is recorded once, when it begins. */
		assert_int_equal(w.result.stuck && !was_stuck,
		    value_defined(w.result.row) && !w.result.memory_only);
	}
	assert_true(w.result.stuck);
	assert_non_null(strstr(fixture_text(&w, w.row, "reason"), "stuck at 3 of 4"));
	assert_int_equal(fixture_int(w.row, "desired"), 4);
	assert_int_equal(fixture_get(fixture_get(w.row, "status"), "stuck").tag, VALUE_TRUE);
	fixture_fini(&w);
}

TEST(a_step_is_taken_again_when_it_was_measured)
{
	struct fixture w;

	fixture_init(&w,
	    SCALING "desired_replicas := input.current_replicas +"
		    " 1",
	    "{}", ROW("3"));
	busy(&w);
	for (uint32_t n = 3; n < 9; n++) {
		for (int s = 0; s < 30; s += 10) {
			assert_int_equal(fixture_int(w.row, "desired"), n);
			w.observed = (struct pipeline_observed){ true, n, w.tick.tick_ns };
			decide_for(&w, 10);
			if (n == 3)
				break; /* The first step has nothing to wait for. */
		}
		assert_int_equal(fixture_int(w.row, "desired"), n + 1);
	}
	fixture_fini(&w);
}

TEST(stale_observation_is_ignored)
{
	struct fixture w;

	fixture_init(&w, SCALING "desired_replicas := input.current_replicas", AT_ONCE, ROW("6"));
	busy(&w);
	w.observed = (struct pipeline_observed){ true, 3, w.tick.tick_ns - 31 * NS_PER_S };
	fixture_target(&w);
	assert_int_equal(w.result.proposed, 6);
	assert_false(value_defined(fixture_get(fixture_get(w.row, "status"), "observed")));
	w.observed.at_ns = w.tick.tick_ns - 30 * NS_PER_S;
	busy(&w);
	fixture_target(&w);
	assert_int_equal(w.result.proposed, 3);
	fixture_fini(&w);
}

TEST(new_target_adopts_observed_size)
{
	struct fixture w;

	fixture_init(&w, SCALING "x := 1", "{}", ROW("1"));
	w.row = value_object_with(w.arena, w.row, value_string_c("changed"),
	    value_object_with(w.arena, value_object_from(NULL, 0), value_string_c("time"),
		value_int(w.tick.tick_ns)));
	/* No size is decided before the actuator's first report. */
	assert_false(value_defined(fixture_target(&w)));
	w.observed = (struct pipeline_observed){ true, 7, w.tick.tick_ns };
	assert_int_equal(fixture_int(fixture_target(&w), "desired"), 7);
	assert_non_null(strstr(fixture_text(&w, w.result.row, "reason"),
	    "Regent found 7 running, and "));
	/* After the first decision, observations are not adopted. */
	w.observed = (struct pipeline_observed){ true, 9, w.tick.tick_ns };
	fixture_target(&w);
	assert_int_equal(w.result.desired, 7);
	fixture_fini(&w);
}

TEST(wait_for_first_observation_times_out)
{
	struct fixture w;
	int ticks = 0;

	fixture_init(&w, SCALING "x := 1", "{}", ROW("1"));
	w.row = value_object_with(w.arena, w.row, value_string_c("changed"),
	    value_object_with(w.arena, value_object_from(NULL, 0), value_string_c("time"),
		value_int(w.tick.tick_ns)));
	while (!value_defined(fixture_target(&w)) && ticks < 10)
		ticks++;
	assert_int_equal(ticks, 2); /* 10 s each. */
	assert_int_equal(w.result.desired, 1);
	fixture_fini(&w);
}

TEST(input_has_history_and_circuits)
{
	struct fixture w;
	struct value input;

	fixture_init(&w,
	    SCALING "desired_replicas := 4 if count(input.history)"
		    " == 0\ndesired_replicas := 5 if {\n"
		    "input.history[0].desired_replicas == 4\n"
		    "input.circuits.payments.state == \"open\"\n}",
	    "{}",
	    "{\"key\": \"eu/production/deployment/checkout\", \"desired\": 3,"
	    " \"spec\": {\"depends_on\": [\"eu/production/circuit/payments\","
	    " \"eu/production/circuit/gone\"]}}");
	pipeline_tick_circuits(&w.tick, w.arena,
	    fixture_json(&w,
		"[{\"key\": \"eu/production/circuit/payments\", \"state\": \"closed\", \"mode\": "
		"\"forced_open\"}]"));
	busy(&w);
	decide_for(&w, 20);
	assert_int_equal(w.result.desired, 5);
	input = fixture_get(w.result.row, "input");
	assert_int_equal(fixture_get(input, "history").len, 1);
	assert_int_equal(fixture_get(input, "circuits").len, 1);
	fixture_fini(&w);
}

TEST(the_same_inputs_give_the_same_bytes)
{
	struct buf bytes[2] = { { 0 }, { 0 } };

	for (int i = 0; i < 2; i++) {
		struct fixture w;

		fixture_init(&w,
		    SCALING "desired_replicas := 4 + rand.intn(\"x\", 3) + (time.now_ns() % 2)\n"
			    "reasons contains uuid.rfc4122(\"x\")",
		    "{}", ROW("3"));
		busy(&w);
		for (int k = 0; k < 5; k++) {
			struct value row = fixture_target(&w);

			if (value_defined(row))
				value_to_msgpack(row, &bytes[i]);
		}
		fixture_fini(&w);
	}
	assert_int_equal(bytes[0].len, bytes[1].len);
	assert_memory_equal(bytes[0].data, bytes[1].data, bytes[0].len);
	buf_fini(&bytes[0]);
	buf_fini(&bytes[1]);
}

TEST(a_tick_is_decided_once)
{
	struct fixture w;

	fixture_init(&w,
	    SCALING "desired_replicas := input.current_replicas +"
		    " 1",
	    "{}", ROW("3"));
	busy(&w);
	fixture_target(&w);
	assert_true(value_defined(w.result.row));
	w.tick.tick_ns -= w.tick.period_ns;
	fixture_target(&w);
	assert_false(value_defined(w.result.row));
	fixture_fini(&w);
}

TEST(invalid_settings_keep_the_count)
{
	struct fixture w;

	fixture_init(&w, SCALING "desired_replicas := 9", "{}",
	    "{\"key\": \"eu/production/deployment/checkout\", \"desired\": 3,"
	    " \"spec\": {\"settings\": {\"up_tolerence\": 5}}}");
	busy(&w);
	fixture_target(&w);
	assert_int_equal(w.result.failure, TICK_BAD_SPEC);
	assert_int_equal(w.result.desired, 3);
	assert_string_equal(w.result.text,
	    "unknown target setting \"up_tolerence\"; did you mean \"scale_up.tolerance\"?");
	fixture_fini(&w);
}

/* Sets the Prometheus result of one of the target's queries. */
static struct value
queried(struct fixture *w, const char *answer)
{
	return fixture_json(w,
	    arena_printf(w->arena, "{\"" KEY "\": {\"queue\": %s, \"error_rate\": 0.5}}", answer));
}

#define ASKING(desired) \
	"{\"key\": \"" KEY "\", \"revision\": 7, \"desired\": " desired "," \
	" \"spec\": {\"min\": 1, \"max\": 20" WITH_METRICS(QUERIED("queue", \
	    "q") ", " QUERIED("error_rate", "e")) "}}"
#define BY_QUEUE SCALING "desired_replicas := input.metrics.queue / 10"

#define PINNED(until) \
	"{\"key\": \"" KEY "\", \"revision\": 7, \"desired\": 4," \
	" \"changed\": {\"revision\": 7}, \"decided\": {\"revision\": 5}," \
	" \"override\": {\"kind\": \"pause\", \"replicas\": 4, \"user\": \"0@1\"," \
	" \"note\": \"incident\", \"until\": " until "}," \
	" \"spec\": {\"min\": 1, \"max\": 20}}"

TEST(override_keeps_size_until_it_expires)
{
	struct fixture w;
	struct value row;

	/* The third tick is the first at or after the override's end. */
	fixture_init(&w, SCALING "desired_replicas := 9", "{}", PINNED("1700000015000000000"));
	busy(&w);
	row = fixture_target(&w);
	assert_int_equal(fixture_int(row, "desired"), 4);
	assert_int_equal(fixture_int(row, "proposed"), 9);
	assert_string_equal(fixture_text(&w, row, "reason"),
	    "scaling is paused by 0@1 until 2023-11-14T22:13:35Z: incident");
	assert_false(value_defined(fixture_get(row, "override_expired")));
	w.row = value_object_with(w.arena, w.row, value_string_c("decided"),
	    fixture_json(&w, "{\"revision\": 8}"));
	busy(&w);
	row = fixture_target(&w); /* Recorded once. */
	assert_false(value_defined(fixture_get(row, "reason")));
	busy(&w);
	row = fixture_target(&w);
	assert_int_equal(fixture_get(row, "override_expired").tag, VALUE_TRUE);
	assert_int_equal(fixture_int(row, "desired"), 9);
	assert_non_null(strstr(fixture_text(&w, row, "reason"),
	    "the override expired (paused by 0@1: incident), and the policy proposes 9"));
	fixture_fini(&w);
}

TEST(query_results_are_metrics_and_evidence)
{
	struct fixture w;
	struct value row, metrics;

	fixture_init(&w, BY_QUEUE, AT_ONCE, ASKING("6"));
	/* Without agent reports, query results are enough evidence for scale-in. */
	w.tick.queried = queried(&w, "50");
	row = fixture_target(&w);
	assert_int_equal(fixture_int(row, "desired"), 5);
	metrics = fixture_get(fixture_get(row, "input"), "metrics");
	assert_int_equal(fixture_int(metrics, "queue"), 50);
	/* Query results take precedence over agent metrics. */
	busy(&w);
	w.tick.queried = queried(&w, "80");
	row = fixture_target(&w);
	assert_int_equal(fixture_int(row, "desired"), 8);
	metrics = fixture_get(fixture_get(row, "input"), "metrics");
	assert_true(value_to_double(fixture_get(metrics, "error_rate")) == 0.5);
	assert_true(value_to_double(fixture_get(metrics, "request_rate")) > 0);
	fixture_fini(&w);
}

TEST(missing_query_result_is_absent_not_zero)
{
	struct fixture w;

	fixture_init(&w, BY_QUEUE, AT_ONCE, ASKING("6"));
	w.tick.queried = queried(&w, "null");
	fixture_target(&w);
	assert_int_equal(fixture_int(w.row, "desired"), 6);
	assert_int_equal(w.result.failure, TICK_UNDEFINED);
	assert_int_equal(w.result.evidence.failed_queries, 1);
	/* An error that follows the first decision updates the reason. */
	w.tick.queried = queried(&w, "\"refused\"");
	fixture_target(&w);
	assert_non_null(strstr(fixture_text(&w, w.row, "reason"), "refused"));
	/* Scale-in is blocked even if the policy ignores the metric. */
	fixture_fini(&w);
	fixture_init(&w, SCALING "desired_replicas := 2", AT_ONCE, ASKING("6"));
	w.tick.queried = queried(&w, "null");
	fixture_target(&w);
	assert_int_equal(fixture_int(w.row, "desired"), 6);
	/* It is also blocked if the query did not run. */
	w.tick.queried = VALUE_UNDEF;
	busy(&w);
	fixture_target(&w);
	assert_int_equal(w.result.evidence.failed_queries, 2);
	assert_int_equal(fixture_int(w.row, "desired"), 6);
	assert_non_null(strstr(fixture_text(&w, w.row, "reason"), "queue from promql is missing"));
	fixture_fini(&w);
}

TEST(rejected_rate_uses_the_queried_request_rate)
{
	struct fixture w;
	struct value metrics;

	fixture_init(&w, SCALING "desired_replicas := 7", AT_ONCE,
	    "{\"key\": \"" KEY "\", \"revision\": 7, \"desired\": 6, \"spec\": {"
	    "\"min\": 1, \"max\": 20" WITH_METRICS(QUERIED("request_rate", "q")) "}}");
	busy(&w);
	for (int64_t s = fixture_now(&w) - 60; s < fixture_now(&w); s++)
		fixture_report(&w, "caller",
		    &(struct metric_bucket){
			.key = STR(KEY), .start_s = s, .sums.rejected = 30, .is_passive = true });
	w.tick.queried = fixture_json(&w, "{\"" KEY "\": {\"request_rate\": 30}}");
	metrics = fixture_get(fixture_get(fixture_target(&w), "input"), "metrics");
	assert_true(value_to_double(fixture_get(metrics, "rejected_rate")) == 0.5);
	fixture_fini(&w);
}
