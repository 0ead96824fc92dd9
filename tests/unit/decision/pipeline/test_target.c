/* Targets, with the real engine. */
#include "fixture.h"

#define ROW(desired) \
	"{\"key\": \"eu/production/deployment/checkout\", \"revision\": 7," \
	" \"desired\": " desired ", \"spec\": {\"min\": 1, \"max\": 20}}"
#define KEY "eu/production/deployment/checkout"
#define SCALING "package scaling\n"
#define AT_ONCE "{\"regent\": {\"targets\": {\"*\": " \
	"{\"down_window_s\": 0, \"cool_down_s\": 0, \"down_votes\": 1}}}}"

/* Busy for a minute: ten calls a second from one agent. */
static void
busy(struct world *w)
{
	/* Not again what was reported for the tick before. */
	world_calls(w, "a", KEY,
	    w->seq == 0 ? 60 : w->tick.period_ns / NS_PER_S, 10, 1);
}

/* Decides as often as it takes for `seconds`, with calls all the time. */
static void
decide_for(struct world *w, int64_t seconds)
{
	int64_t end = w->tick.tick_ns + seconds * NS_PER_S;

	while (w->tick.tick_ns < end) {
		world_target(w);
		world_calls(w, "a", KEY, w->tick.period_ns / NS_PER_S, 10, 1);
	}
}

static void
a_number_is_decided_with_reasons_trace_and_input(void **state)
{
	struct world w;
	struct value row, input;

	UNUSED(state);
	world_init(&w, SCALING "desired_replicas := input.current_replicas +"
	    " 2\nreasons contains \"because\"", "{}", ROW("3"));
	busy(&w);
	w.observed = (struct pipeline_observed){ true, 3, w.tick.tick_ns };
	row = world_target(&w);
	assert_false(w.result.quiet);
	assert_int_equal(w.result.failure, PIPELINE_GOOD);
	assert_int_equal(world_int(row, "desired"), 5);
	assert_int_equal(world_int(row, "proposed"), 5);
	assert_int_equal(world_int(row, "revision"), 7);
	assert_int_equal(world_int(row, "version"), 1);
	assert_int_equal(world_int(row, "activation"), 101);
	assert_int_equal(world_int(row, "tick"), T0 * NS_PER_S);
	assert_string_equal(world_text(&w, row, "reason"), "because");
	assert_string_equal(world_text(&w, row, "kind"), "target");
	assert_int_equal(world_get(row, "trace").len, 2);
	input = world_get(row, "input");
	assert_int_equal(world_int(input, "current_replicas"), 3);
	assert_string_equal(world_text(&w, input, "deployment"), "checkout");
	assert_string_equal(world_text(&w, input, "time"),
	    "2023-11-14T22:13:20Z");
	assert_int_equal(world_int(world_get(input, "window"), "samples"), 600);
	assert_true(value_to_double(world_get(world_get(input, "metrics"),
	    "error_rate")) == 0.1);
	assert_int_equal(world_int(world_get(row, "status"), "observed"), 3);
	world_fini(&w);
}

/* All that the arena had is gone. */
static void
overwrite(struct arena *arena)
{
	size_t bytes = arena_bytes(arena);

	arena_reset(arena);
	memset(arena_alloc(arena, bytes), 'x', bytes);
}

static void
a_result_that_is_kept_needs_its_first_arena_no_more(void **state)
{
	struct arena *first = arena_new();
	struct buf before = { 0 }, after = { 0 };
	struct world w;
	struct value input;

	UNUSED(state);
	world_init(&w,
	    SCALING "desired_replicas := 5\nreasons contains "
		    "\"because\"",
	    "{}", ROW("3"));
	for (int whole = 0; whole < 2; whole++) {
		busy(&w);
		pipeline_target(&w.tick, w.row, &w.observed, first, &w.result);
		buf_clear(&before);
		value_to_json(w.result.row, JSON_COMPACT, &before);
		pipeline_keep(&w.result, whole, w.arena);
		overwrite(first);
		buf_clear(&after);
		value_to_json(w.result.row, JSON_COMPACT, &after);
		assert_string_equal(buf_cstr(&after), buf_cstr(&before));
		assert_int_equal(w.result.n_trace, 2);
		assert_string_equal(w.result.trace[1], "final 5");
		input = w.result.input;
		assert_true(value_to_double(world_get(world_get(input,
							  "metrics"),
				"error_rate")) == 0.1);
		assert_int_equal(value_defined(world_get(input, "window")),
		    whole);
		w.tick.tick_ns += w.tick.period_ns;
	}
	buf_fini(&before);
	buf_fini(&after);
	arena_free(first);
	world_fini(&w);
}

static void
what_does_not_change_writes_nothing(void **state)
{
	struct world w;
	int i;

	UNUSED(state);
	world_init(&w, SCALING "desired_replicas := 4", "{}", ROW("4"));
	for (i = 0; i < 10; i++) {
		busy(&w);
		world_target(&w);
		assert_int_equal(w.result.desired, 4);
		/* The first row says which version decides. */
		assert_int_equal(value_defined(w.result.row), i == 0);
	}
	world_fini(&w);
}

static void
a_new_version_says_so_once(void **state)
{
	struct diag diag = { 0 };
	struct world w;

	UNUSED(state);
	world_init(&w, SCALING "desired_replicas := 4", "{}", ROW("4"));
	busy(&w);
	world_target(&w);
	pipeline_policy_free(w.policy);
	assert_int_equal(world_policy_try(&w, SCALING
	    "desired_replicas := 4", "{}", &diag), OK);
	busy(&w);
	world_target(&w);
	assert_false(w.result.quiet);
	assert_int_equal(world_int(w.result.row, "version"), 2);
	busy(&w);
	world_target(&w);
	assert_false(value_defined(w.result.row));
	world_fini(&w);
}

static void
scale_in_waits_and_then_happens(void **state)
{
	struct world w;

	UNUSED(state);
	world_init(&w, SCALING "desired_replicas := 2", "{}", ROW("6"));
	busy(&w);
	decide_for(&w, 290);
	assert_int_equal(world_int(w.row, "desired"), 6);
	decide_for(&w, 30);
	assert_int_equal(world_int(w.row, "desired"), 2);
	world_fini(&w);
}

static void
without_signals_nothing_is_taken_away(void **state)
{
	struct world w;

	UNUSED(state);
	world_init(&w, SCALING "desired_replicas := 2", "{}", ROW("6"));
	for (int i = 0; i < 60; i++)
		world_target(&w);
	assert_int_equal(world_int(w.row, "desired"), 6);
	assert_string_equal(world_text(&w, w.row, "reason"),
	    "the policy asks for 2; freshness 6 (no agent reports)");
	world_fini(&w);
}

/* The same, at a controller that listens: what was before it began is not known. */
static void
listen_for(struct world *w, int64_t seconds)
{
	for (int64_t i = 0; i < seconds; i += w->tick.period_ns / NS_PER_S) {
		int64_t now_s = w->tick.tick_ns / NS_PER_S;

		for (int64_t s = now_s - w->tick.period_ns / NS_PER_S;
		    s <= now_s; s++)
			fleet_listen(w->fleet, s);
		decide_for(w, 1);
	}
}

static void
a_cold_controller_only_scales_out(void **state)
{
	struct world w;

	UNUSED(state);
	world_init(&w, SCALING "desired_replicas := 2 if "
	    "input.current_replicas < 9\ndesired_replicas := 9 if "
	    "input.current_replicas == 9", AT_ONCE, ROW("6"));
	w.observed = (struct pipeline_observed){ true, 6,
		w.tick.tick_ns + 60 * NS_PER_S };
	listen_for(&w, 40);
	assert_int_equal(world_int(w.row, "desired"), 6);
	listen_for(&w, 40);
	assert_int_equal(world_int(w.row, "desired"), 2);
	world_fini(&w);
}

/* What was asked for is not what is there. */
static void
steps_wait_for_the_first_observation(void **state)
{
	struct world w;

	UNUSED(state);
	world_init(&w, SCALING "desired_replicas := input.current_replicas +"
	    " 1", "{}", ROW("3"));
	busy(&w);
	decide_for(&w, 120);
	assert_int_equal(world_int(w.row, "desired"), 3);
	assert_int_equal(w.result.failure, PIPELINE_UNDEFINED);
	w.observed = (struct pipeline_observed){ true, 3, w.tick.tick_ns };
	world_target(&w);
	assert_int_equal(world_int(w.row, "desired"), 4);
	world_fini(&w);
}

/* -- answers -------------------------------------------------------------- */

struct answer {
	const char *source;
	enum pipeline_failure failure;
	uint32_t desired;
};

static void
answers_are_read_or_keep_what_stands(void **state)
{
	static const struct answer answers[] = {
		{ "desired_replicas := 7", PIPELINE_GOOD, 7 },
		{ "desired_replicas := 6.2", PIPELINE_GOOD, 7 },
		{ "desired_replicas := 7.0", PIPELINE_GOOD, 7 },
		{ "desired_replicas := (0.1 + 0.2) * 20", PIPELINE_GOOD, 6 },
		{ "desired_replicas := 1000000", PIPELINE_UNUSABLE, 5 },
		{ "desired_replicas := 1e300", PIPELINE_UNUSABLE, 5 },
		{ "desired_replicas := -1", PIPELINE_UNUSABLE, 5 },
		{ "desired_replicas := \"7\"", PIPELINE_UNUSABLE, 5 },
		{ "desired_replicas := {7}", PIPELINE_UNUSABLE, 5 },
		{ "desired_replicas := null", PIPELINE_UNUSABLE, 5 },
		{ "desired_replicas := 7 if false", PIPELINE_UNDEFINED, 5 },
		{ "other := 7", PIPELINE_UNDEFINED, 5 },
		{ "desired_replicas := 7\ndesired_replicas := 8 if "
		    "input.current_replicas", PIPELINE_ERROR, 5 },
		{ "n := numbers.range(1, 10000)\ndesired_replicas := 7 if "
		  "{ some x in n; some y in n; x + y < 0 }",
		    PIPELINE_OUT_OF_FUEL, 5 },
		{ "proposals[\"a\"] := 6\nproposals[\"b\"] := 7", PIPELINE_GOOD,
		    7 },
		{ "proposals[\"a\"] := 6 if false", PIPELINE_UNDEFINED, 5 },
		/* One that is missing adds, but takes nothing away. */
		{ "proposals[\"a\"] := \"x\"\nproposals[\"b\"] := 8",
		    PIPELINE_UNUSABLE, 8 },
		{ "proposals[\"a\"] := \"x\"\nproposals[\"b\"] := 2",
		    PIPELINE_UNUSABLE, 5 },
		{ "ratio := 1.5", PIPELINE_GOOD, 8 },
		{ "ratio := 1.1", PIPELINE_GOOD, 5 },
		{ "ratio := \"1.5\"", PIPELINE_UNUSABLE, 5 },
		{ "ratio := 1e300", PIPELINE_UNUSABLE, 5 },
	};

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(answers); i++) {
		struct buf source = { 0 };
		struct world w;

		buf_printf(&source, SCALING "%s", answers[i].source);
		world_init(&w, buf_cstr(&source), AT_ONCE, ROW("5"));
		busy(&w);
		w.observed = (struct pipeline_observed){ true, 5,
			w.tick.tick_ns };
		world_target(&w);
		if (w.result.failure != answers[i].failure ||
		    w.result.desired != answers[i].desired)
			fail_msg("%s: %s (%s), %u", answers[i].source,
			    pipeline_failure_name(w.result.failure),
			    w.result.text, w.result.desired);
		assert_int_equal(w.result.text[0] == '\0',
		    answers[i].failure == PIPELINE_GOOD);
		world_fini(&w);
		buf_fini(&source);
	}
}

static void
what_reads_no_input_costs_a_tick_no_steps(void **state)
{
	struct world w;

	UNUSED(state);
	world_init(&w, SCALING
	    "table[x] := x + 2 if some x in numbers.range(1, 20000)\n"
	    "desired_replicas := table[input.current_replicas]", AT_ONCE, ROW("5"));
	busy(&w);
	w.observed = (struct pipeline_observed){ true, 5, w.tick.tick_ns };
	w.tick.fuel = 2000;
	world_target(&w);
	assert_int_equal(w.result.failure, PIPELINE_GOOD);
	assert_int_equal(w.result.desired, 7);
	world_fini(&w);
}

static void
cost_takes_the_lowest_proposal(void **state)
{
	struct world w;

	UNUSED(state);
	world_init(&w, SCALING "proposals[\"a\"] := 6\nproposals[\"b\"] := 7",
	    "{\"regent\": {\"targets\": {\"production/deployment/checkout\": "
	    "{\"prefer\": \"cost\"}}}}", ROW("5"));
	busy(&w);
	world_target(&w);
	assert_int_equal(w.result.desired, 6);
	world_fini(&w);
}

static void
a_region_without_a_policy_keeps_its_numbers(void **state)
{
	struct world w;

	UNUSED(state);
	world_init(&w, NULL, NULL, ROW("5"));
	busy(&w);
	world_target(&w);
	assert_int_equal(w.result.failure, PIPELINE_NO_POLICY);
	assert_int_equal(w.result.desired, 5);
	assert_false(w.result.quiet);
	busy(&w);
	world_target(&w);
	assert_false(value_defined(w.result.row));
	world_fini(&w);
}

static void
the_operators_bounds_hold(void **state)
{
	struct world w;

	UNUSED(state);
	world_init(&w, SCALING "desired_replicas := 100000",
	    "{\"regent\": {\"targets\": {\"*\": {\"max\": 1000, "
	    "\"up_replicas\": 100000}}}}", ROW("5"));
	busy(&w);
	world_target(&w);
	assert_int_equal(w.result.desired, 20);
	world_fini(&w);
}

/* -- steps ---------------------------------------------------------------- */

static void
a_step_is_not_taken_twice_while_it_is_made(void **state)
{
	struct world w;

	UNUSED(state);
	world_init(&w, SCALING "desired_replicas := input.current_replicas +"
	    " 1", "{}", ROW("3"));
	busy(&w);
	for (int i = 0; i < 6; i++) {
		w.observed = (struct pipeline_observed){ true, 3,
			w.tick.tick_ns };
		decide_for(&w, 10);
	}
	assert_int_equal(world_int(w.row, "desired"), 4);
	assert_false(w.result.stuck);
	for (int i = 0; i < 10; i++) {
		bool was_stuck = w.result.stuck;

		w.observed = (struct pipeline_observed){ true, 3,
			w.tick.tick_ns };
		decide_for(&w, 10);
		/* It is told when it begins, and once. */
		assert_int_equal(w.result.stuck && !was_stuck,
		    value_defined(w.result.row) && !w.result.quiet);
	}
	assert_true(w.result.stuck);
	assert_non_null(strstr(world_text(&w, w.row, "reason"), "stuck at 3 "
	    "of 4"));
	assert_int_equal(world_int(w.row, "desired"), 4);
	assert_int_equal(world_get(world_get(w.row, "status"), "stuck").tag,
	    VALUE_TRUE);
	world_fini(&w);
}

static void
a_step_is_taken_again_when_it_was_made(void **state)
{
	struct world w;

	UNUSED(state);
	world_init(&w, SCALING "desired_replicas := input.current_replicas +"
	    " 1", "{}", ROW("3"));
	busy(&w);
	for (uint32_t n = 3; n < 9; n++) {
		w.observed = (struct pipeline_observed){ true, n,
			w.tick.tick_ns };
		decide_for(&w, 10);
		assert_int_equal(world_int(w.row, "desired"), n + 1);
	}
	world_fini(&w);
}

static void
what_was_observed_long_ago_is_not_known(void **state)
{
	struct world w;

	UNUSED(state);
	world_init(&w, SCALING "desired_replicas := input.current_replicas",
	    AT_ONCE, ROW("6"));
	busy(&w);
	w.observed = (struct pipeline_observed){ true, 3,
		w.tick.tick_ns - 31 * NS_PER_S };
	world_target(&w);
	assert_int_equal(w.result.proposed, 6);
	assert_false(value_defined(world_get(world_get(w.row, "status"),
	    "observed")));
	w.observed.at_ns = w.tick.tick_ns - 30 * NS_PER_S;
	busy(&w);
	world_target(&w);
	assert_int_equal(w.result.proposed, 3);
	world_fini(&w);
}

static void
a_ratio_of_nothing_observed_is_no_number(void **state)
{
	struct world w;

	UNUSED(state);
	world_init(&w, SCALING "ratio := 2", "{}", ROW("3"));
	busy(&w);
	world_target(&w);
	assert_int_equal(w.result.failure, PIPELINE_UNDEFINED);
	assert_int_equal(w.result.desired, 3);
	assert_string_equal(w.result.trace[0],
	    "raw 3 (no replicas were observed for the ratio: kept)");
	world_fini(&w);
}

static void
a_new_target_begins_with_what_runs_there(void **state)
{
	struct world w;

	UNUSED(state);
	world_init(&w, SCALING "x := 1", "{}", ROW("1"));
	w.row = value_object_with(w.arena, w.row, value_string_c("changed"),
	    value_object_with(w.arena, value_object_from(NULL, 0),
	    value_string_c("time"), value_int(w.tick.tick_ns)));
	/* Its actuator did not look yet: nothing is said of its size. */
	assert_false(value_defined(world_target(&w)));
	w.observed = (struct pipeline_observed){ true, 7, w.tick.tick_ns };
	assert_int_equal(world_int(world_target(&w), "desired"), 7);
	assert_non_null(strstr(world_text(&w, w.result.row, "reason"),
	    "7 run there: it begins with 7"));
	/* It was decided: what is observed later changes nothing. */
	w.observed = (struct pipeline_observed){ true, 9, w.tick.tick_ns };
	world_target(&w);
	assert_int_equal(w.result.desired, 7);
	world_fini(&w);
}

static void
nobody_waits_for_ever_to_hear_what_runs_there(void **state)
{
	struct world w;
	int ticks = 0;

	UNUSED(state);
	world_init(&w, SCALING "x := 1", "{}", ROW("1"));
	w.row = value_object_with(w.arena, w.row, value_string_c("changed"),
	    value_object_with(w.arena, value_object_from(NULL, 0),
	    value_string_c("time"), value_int(w.tick.tick_ns)));
	while (!value_defined(world_target(&w)) && ticks < 10)
		ticks++;
	assert_int_equal(ticks, 2); /* 10 s each */
	assert_int_equal(w.result.desired, 1);
	world_fini(&w);
}

static void
history_and_circuits_are_seen(void **state)
{
	struct world w;
	struct value input;

	UNUSED(state);
	world_init(&w, SCALING "desired_replicas := 4 if count(input.history)"
	    " == 0\ndesired_replicas := 5 if {\n"
	    "input.history[0].desired_replicas == 4\n"
	    "input.circuits.payments.state == \"open\"\n}", "{}",
	    "{\"key\": \"eu/production/deployment/checkout\", \"desired\": 3,"
	    " \"spec\": {\"depends_on\": [\"eu/production/circuit/payments\","
	    " \"eu/production/circuit/gone\"]}}");
	pipeline_tick_circuits(&w.tick, w.arena, world_json(&w, "[{\"key\": "
	    "\"eu/production/circuit/payments\", \"state\": \"closed\", "
	    "\"mode\": \"forced_open\"}]"));
	busy(&w);
	decide_for(&w, 20);
	assert_int_equal(w.result.desired, 5);
	input = world_get(w.result.row, "input");
	assert_int_equal(world_get(input, "history").len, 1);
	assert_int_equal(world_get(input, "circuits").len, 1);
	world_fini(&w);
}

static void
the_same_inputs_give_the_same_bytes(void **state)
{
	struct buf bytes[2] = { { 0 }, { 0 } };

	UNUSED(state);
	for (int i = 0; i < 2; i++) {
		struct world w;

		world_init(&w, SCALING "desired_replicas := 4 + "
		    "rand.intn(\"x\", 3) + (time.now_ns() % 2)\n"
		    "reasons contains uuid.rfc4122(\"x\")", "{}", ROW("3"));
		busy(&w);
		for (int k = 0; k < 5; k++) {
			struct value row = world_target(&w);

			if (value_defined(row))
				value_to_msgpack(row, &bytes[i]);
		}
		world_fini(&w);
	}
	assert_int_equal(bytes[0].len, bytes[1].len);
	assert_memory_equal(bytes[0].data, bytes[1].data, bytes[0].len);
	buf_fini(&bytes[0]);
	buf_fini(&bytes[1]);
}

static void
a_tick_is_decided_once(void **state)
{
	struct world w;

	UNUSED(state);
	world_init(&w, SCALING "desired_replicas := input.current_replicas +"
	    " 1", "{}", ROW("3"));
	busy(&w);
	world_target(&w);
	assert_true(value_defined(w.result.row));
	w.tick.tick_ns -= w.tick.period_ns;
	world_target(&w);
	assert_false(value_defined(w.result.row));
	world_fini(&w);
}

static void
settings_that_cannot_be_read_keep_what_stands(void **state)
{
	struct world w;

	UNUSED(state);
	world_init(&w, SCALING "desired_replicas := 9", "{}",
	    "{\"key\": \"eu/production/deployment/checkout\", \"desired\": 3,"
	    " \"spec\": {\"settings\": {\"up_tolerence\": 5}}}");
	busy(&w);
	world_target(&w);
	assert_int_equal(w.result.failure, PIPELINE_BAD_SPEC);
	assert_int_equal(w.result.desired, 3);
	assert_string_equal(w.result.text, "unknown setting of a "
	    "target \"up_tolerence\"; did you mean \"up_tolerance\"?");
	world_fini(&w);
}

/* What monitoring answered to one query of the target. */
static struct value
queried(struct world *w, const char *answer)
{
	return world_json(w, arena_printf(w->arena, "{\"" KEY "\": "
	    "{\"queue\": %s, \"error_rate\": 0.5}}", answer));
}

#define ASKING(desired) \
	"{\"key\": \"" KEY "\", \"revision\": 7, \"desired\": " desired "," \
	" \"spec\": {\"min\": 1, \"max\": 20, \"queries\":" \
	" {\"queue\": \"q\", \"error_rate\": \"e\"}}}"
#define BY_QUEUE SCALING "desired_replicas := input.metrics.queue / 10"

static void
answers_of_monitoring_are_metrics_and_evidence(void **state)
{
	struct world w;
	struct value row, metrics;

	UNUSED(state);
	world_init(&w, BY_QUEUE, AT_ONCE, ASKING("6"));
	/* Nobody reports: to take away, the answers are evidence enough. */
	w.tick.queried = queried(&w, "50");
	row = world_target(&w);
	assert_int_equal(world_int(row, "desired"), 5);
	metrics = world_get(world_get(row, "input"), "metrics");
	assert_int_equal(world_int(metrics, "queue"), 50);
	/* They go over what agents report. */
	busy(&w);
	w.tick.queried = queried(&w, "80");
	row = world_target(&w);
	assert_int_equal(world_int(row, "desired"), 8);
	metrics = world_get(world_get(row, "input"), "metrics");
	assert_true(value_to_double(world_get(metrics, "error_rate")) == 0.5);
	assert_true(value_to_double(world_get(metrics, "request_rate")) > 0);
	world_fini(&w);
}

static void
a_query_without_an_answer_is_no_metric_and_no_0(void **state)
{
	struct world w;

	UNUSED(state);
	world_init(&w, BY_QUEUE, AT_ONCE, ASKING("6"));
	w.tick.queried = queried(&w, "null");
	world_target(&w);
	assert_int_equal(world_int(w.row, "desired"), 6);
	assert_int_equal(w.result.failure, PIPELINE_UNDEFINED);
	assert_int_equal(w.result.evidence.unanswered, 1);
	/* Nor is anything taken away by a policy that does not look. */
	world_fini(&w);
	world_init(&w, SCALING "desired_replicas := 2", AT_ONCE, ASKING("6"));
	w.tick.queried = queried(&w, "null");
	world_target(&w);
	assert_int_equal(world_int(w.row, "desired"), 6);
	/* Nor where nobody was asked. */
	w.tick.queried = VALUE_UNDEF;
	busy(&w);
	world_target(&w);
	assert_int_equal(w.result.evidence.unanswered, 2);
	assert_int_equal(world_int(w.row, "desired"), 6);
	assert_non_null(strstr(world_text(&w, w.row, "reason"),
	    "monitoring has no answer to 1 of its queries"));
	world_fini(&w);
}

#define PINNED(until) \
	"{\"key\": \"" KEY "\", \"revision\": 7, \"desired\": 4," \
	" \"changed\": {\"revision\": 7}, \"decided\": {\"revision\": 5}," \
	" \"pin\": {\"kind\": \"pause\", \"replicas\": 4, \"by\": \"0@1\"," \
	" \"note\": \"incident\", \"until\": " until "}," \
	" \"spec\": {\"min\": 1, \"max\": 20}}"

static void
a_pinned_target_keeps_its_size_until_its_time_is_over(void **state)
{
	struct world w;
	struct value row;

	UNUSED(state);
	/* The third tick is the first that is not before the end. */
	world_init(&w, SCALING "desired_replicas := 9", "{}",
	    PINNED("1700000015000000000"));
	busy(&w);
	row = world_target(&w);
	assert_int_equal(world_int(row, "desired"), 4);
	assert_int_equal(world_int(row, "proposed"), 9);
	assert_string_equal(world_text(&w, row, "reason"), "the policy asks "
	    "for 9; pin 4 (paused by 0@1 until 2023-11-14T22:13:35Z: "
	    "incident)");
	assert_false(value_defined(world_get(row, "ended")));
	w.row = value_object_with(w.arena, w.row, value_string_c("decided"),
	    world_json(&w, "{\"revision\": 8}"));
	busy(&w);
	row = world_target(&w); /* told once */
	assert_false(value_defined(world_get(row, "reason")));
	busy(&w);
	row = world_target(&w);
	assert_int_equal(world_get(row, "ended").tag, VALUE_TRUE);
	assert_int_equal(world_int(row, "desired"), 8);
	assert_non_null(strstr(world_text(&w, row, "reason"),
	    "ended: paused by 0@1: incident"));
	world_fini(&w);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
		    a_number_is_decided_with_reasons_trace_and_input),
		cmocka_unit_test(
		    a_result_that_is_kept_needs_its_first_arena_no_more),
		cmocka_unit_test(what_reads_no_input_costs_a_tick_no_steps),
		cmocka_unit_test(what_does_not_change_writes_nothing),
		cmocka_unit_test(a_new_version_says_so_once),
		cmocka_unit_test(scale_in_waits_and_then_happens),
		cmocka_unit_test(without_signals_nothing_is_taken_away),
		cmocka_unit_test(a_cold_controller_only_scales_out),
		cmocka_unit_test(steps_wait_for_the_first_observation),
		cmocka_unit_test(answers_are_read_or_keep_what_stands),
		cmocka_unit_test(cost_takes_the_lowest_proposal),
		cmocka_unit_test(a_region_without_a_policy_keeps_its_numbers),
		cmocka_unit_test(the_operators_bounds_hold),
		cmocka_unit_test(a_step_is_not_taken_twice_while_it_is_made),
		cmocka_unit_test(a_step_is_taken_again_when_it_was_made),
		cmocka_unit_test(what_was_observed_long_ago_is_not_known),
		cmocka_unit_test(a_ratio_of_nothing_observed_is_no_number),
		cmocka_unit_test(a_new_target_begins_with_what_runs_there),
		cmocka_unit_test(nobody_waits_for_ever_to_hear_what_runs_there),
		cmocka_unit_test(history_and_circuits_are_seen),
		cmocka_unit_test(the_same_inputs_give_the_same_bytes),
		cmocka_unit_test(a_tick_is_decided_once),
		cmocka_unit_test(settings_that_cannot_be_read_keep_what_stands),
		cmocka_unit_test(
		    a_pinned_target_keeps_its_size_until_its_time_is_over),
		cmocka_unit_test(
		    answers_of_monitoring_are_metrics_and_evidence),
		cmocka_unit_test(
		    a_query_without_an_answer_is_no_metric_and_no_0),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
