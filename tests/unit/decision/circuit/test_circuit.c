/* Tests of circuit evaluation with real policies, at one tick per second. */
#include "circuit_fixture.h"

#include "api/row/call_settings.h"

/* Closed */

TEST(retry_storm_opens_despite_invalid_settings)
{
	static const char *const agents[] = { "a0", "a1", "a2" };
	struct fixture w;

	circuit_fixture(&w,
	    CIRCUIT "settings := {\"retries\": -1}\nopen if {\n"
		    "input.metrics.retry_rate > 0.5; input.metrics.overload_rate > 0.5 }",
	    ROW);
	for (int i = 0; i < 60 && strcmp(state_of(&w), "closed") == 0; i++) {
		for (size_t k = 0; k < ARRAY_LEN(agents); k++)
			fixture_report(&w, agents[k],
			    &(struct metric_bucket){ .key = STR(KEY),
				.start_s = fixture_now(&w) - 1,
				.sums = {
				    .requests = 9, .errors = 9, .retries = 6, .overloads = 9 } });
		fixture_circuit(&w);
		assert_non_null(w.result.settings_error);
		assert_string_equal(fixture_text(&w, fixture_get(w.row, "status"),
					"settings_error"),
		    w.result.settings_error);
	}
	assert_string_not_equal(state_of(&w), "closed");
	assert_int_equal(w.result.failure, TICK_OK);
	fixture_fini(&w);
}

TEST(an_idle_service_never_opens)
{
	struct fixture w;
	int i;

	/* This policy opens unconditionally. */
	circuit_fixture(&w, CIRCUIT "open := true", ROW);
	fixture_circuit(&w);
	assert_string_equal(fixture_text(&w, w.row, "reason"),
	    "the policy now controls the circuit");
	for (i = 0; i < 300; i++)
		fixture_circuit(&w);
	for (i = 0; i < 100; i++)
		second(&w, 3, 0, 0);
	assert_string_equal(state_of(&w), "closed");
	assert_int_equal(w.result.failure, TICK_NOT_EVALUATED);
	fixture_fini(&w);
}

TEST(too_few_calls_do_not_open)
{
	struct fixture w;
	int i;

	circuit_fixture(&w, BY_ERRORS, ROW);
	for (i = 0; i < 100; i++)
		second(&w, 1, 1, 1);
	assert_string_equal(state_of(&w), "closed");
	fixture_fini(&w);
}

TEST(failures_open_and_record_the_input)
{
	struct fixture w;
	struct value row, frozen;
	int i;

	circuit_fixture(&w, BY_ERRORS "settings := {\"custom\": {\"a\": {1}}}", ROW);
	for (i = 0; i < 60; i++)
		second(&w, 3, 10, 0);
	assert_string_equal(state_of(&w), "closed");
	for (i = 0; i < 12 && strcmp(state_of(&w), "open") != 0; i++)
		second(&w, 3, 10, 10);
	assert_string_equal(state_of(&w), "open");
	row = w.result.row;
	assert_true(w.result.opened);
	assert_true(fixture_int(w.row, "open_until") > fixture_int(w.row, "since"));
	frozen = fixture_get(fixture_get(w.row, "frozen"), "metrics");
	assert_true(value_to_double(fixture_get(frozen, "error_rate")) >= 0.1);
	assert_string_equal(fixture_text(&w, fixture_get(row, "input"), "service"), "pay");
	assert_int_equal(fixture_get(fixture_get(fixture_get(w.row, "settings"), "custom"), "a")
			     .tag,
	    VALUE_ARRAY);
	assert_int_equal(fixture_get(row, "trace").len, 3);
	fixture_fini(&w);
}

static int64_t
timeout_of(struct fixture *w)
{
	struct call_settings settings;

	assert_int_equal(call_settings_parse(fixture_get(w->row, "settings"), &settings, NULL), OK);
	return settings.timeout_ms;
}

/* Client settings can depend on documents and time, so they change without a
 * transition. */
TEST(client_settings_update_while_closed)
{
	struct fixture w;
	int i, rows = 0;

	circuit_fixture(&w,
	    BY_ERRORS "settings := {\"timeout\": \"900ms\"} if input.metrics.request_rate > 15\n"
		      "settings := {\"timeout\": \"100ms\"} if input.metrics.request_rate < 5\n",
	    ROW);
	for (i = 0; i < 60; i++) {
		second(&w, 3, 10, 0);
		rows += value_defined(w.result.row) && !w.result.memory_only;
	}
	assert_int_equal(timeout_of(&w), 900);
	assert_in_range(rows, 1, 2); /* Only the change is written. */
	for (i = 0; i < 60; i++)
		second(&w, 3, 1, 0);
	assert_string_equal(state_of(&w), "closed");
	assert_int_equal(timeout_of(&w), 100);
	/* An undefined rule keeps the settings, unless another version set them. */
	for (i = 0; i < 60; i++)
		second(&w, 1, 10, 0);
	assert_int_equal(timeout_of(&w), 100);
	w.tick.active.version++;
	second(&w, 1, 10, 0);
	assert_int_equal(timeout_of(&w), 0);
	assert_int_equal(fixture_get(w.row, "settings").len, 0);
	fixture_fini(&w);
}

TEST(one_failing_agent_of_ten_does_not_open)
{
	struct fixture w;
	int i, k;
	char name[16];

	circuit_fixture(&w, BY_ERRORS, ROW);
	for (i = 0; i < 100; i++) {
		for (k = 0; k < 10; k++) {
			(void)snprintf(name, sizeof(name), "a%d", k);
			fixture_report(&w, name,
			    &(struct metric_bucket){ .key = STR(KEY),
				.start_s = fixture_now(&w) - 1,
				.sums = { .requests = k == 0 ? 1000 : 10,
				    .errors = k == 0 ? 1000 : 0 } });
		}
		fixture_circuit(&w);
	}
	assert_string_equal(state_of(&w), "closed");
	assert_string_equal(fixture_text(&w, fixture_get(w.row, "status"), "limited_by"), "quorum");
	/* The reason was recorded once. */
	assert_false(value_defined(w.result.row));
	fixture_fini(&w);
}

TEST(missing_agents_keep_it_closed)
{
	struct fixture w;
	int i;

	circuit_fixture(&w, BY_ERRORS, ROW);
	for (i = 0; i < 30; i++)
		second(&w, 10, 10, 0);
	for (i = 0; i < 100; i++)
		second(&w, 2, 100, 100);
	assert_string_equal(state_of(&w), "closed");
	fixture_fini(&w);
}

TEST(a_forced_circuit_stays)
{
	struct fixture w;
	int i;

	circuit_fixture(&w, BY_ERRORS, ROW);
	w.row = value_object_with(w.arena, w.row, value_string_c("mode"),
	    value_string_c("forced_closed"));
	for (i = 0; i < 60; i++)
		second(&w, 3, 10, 10);
	assert_string_equal(state_of(&w), "closed");
	assert_int_equal(fixture_int(w.row, "opens"), 0);
	fixture_fini(&w);
}

/* The displayed state is the effective state. */
TEST(display_shows_the_effective_state)
{
	static const struct {
		const char *row, *state, *machine, *mode, *share;
	} cases[] = {
		{ "{\"state\": \"closed\", \"mode\": \"forced_open\"}", "open", "closed",
		    "forced_open", "" },
		{ "{\"state\": \"open\", \"mode\": \"forced_closed\"}", "closed", "open",
		    "forced_closed", "" },
		{ "{\"state\": \"open\", \"mode\": \"auto\", \"spec\": {\"mode\": \"observe\"}}",
		    "closed", "open", "observe", "" },
		{ "{\"state\": \"open\", \"mode\": \"forced_open\", \"spec\": {\"mode\": "
		  "\"observe\"}}",
		    "open", "open", "forced_open", "" },
		{ "{\"state\": \"closed\", \"mode\": \"auto\", \"zones\": {\"a\": {\"state\": "
		  "\"open\"}, \"b\": {\"state\": \"closed\"}}}",
		    "open", "open", "auto", "" },
		{ "{\"state\": \"half_open\", \"mode\": \"auto\", \"permits\": {\"share\": 43.5}}",
		    "half_open", "half_open", "auto", "43.5" },
		{ "{\"state\": \"half_open\", \"mode\": \"forced_open\", \"permits\": {\"share\": "
		  "43.5}}",
		    "open", "half_open", "forced_open", "" },
	};
	struct fixture w;

	circuit_fixture(&w, BY_ERRORS, ROW);
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct value shown = pipeline_circuit_for_display(w.arena,
		    fixture_json(&w, cases[i].row));
		struct buf share = { 0 };

		assert_string_equal(fixture_text(&w, shown, "state"), cases[i].state);
		assert_string_equal(fixture_text(&w, shown, "computed_state"), cases[i].machine);
		if (value_defined(fixture_get(shown, "share")))
			value_to_json(fixture_get(shown, "share"), JSON_COMPACT, &share);
		assert_string_equal(buf_cstr(&share), cases[i].share);
		assert_string_equal(fixture_text(&w, shown, "mode"), cases[i].mode);
		buf_fini(&share);
	}
	fixture_fini(&w);
}

TEST(a_circuit_in_observe_mode_is_decided_and_freezes_nothing)
{
	struct fixture w;
	struct tick tick;
	bool opened = false;
	int i;

	circuit_fixture(&w, BY_ERRORS, ROW);
	w.row = value_object_with(w.arena, w.row, value_string_c("spec"),
	    fixture_json(&w,
		"{\"mode\": \"observe\", \"settings\": {\"min_volume\": 50}, \"service\": "
		"\"pay\"}"));
	for (i = 0; i < 60 && !opened; i++) {
		second(&w, 3, 10, 10);
		opened = strcmp(state_of(&w), "open") == 0;
	}
	assert_true(opened);
	assert_int_equal(w.result.mode, BREAKER_OBSERVE);
	/* The effective state did not change. */
	assert_string_equal(fixture_text(&w, fixture_get(w.result.row, "status"), "state"),
	    "closed");
	assert_memory_equal(fixture_text(&w, w.row, "reason"), "observe mode: ", 14);
	tick = w.tick;
	pipeline_tick_circuits(&tick, w.arena, value_array(&w.row, 1));
	assert_false(value_defined(tick.by_service));
	for (i = 0; i < 60 && strcmp(state_of(&w), "open") == 0; i++)
		second(&w, 3, 10, 0);
	assert_string_equal(state_of(&w), "closed");
	fixture_fini(&w);
}

/* Policy results */

TEST(all_result_forms_are_parsed)
{
	static const struct {
		const char *source;
		enum tick_failure failure;
		bool opens;
	} answers[] = {
		{ "open := true", TICK_OK, true },
		{ "open := false", TICK_OK, false },
		{ "open := \"yes\"", TICK_UNUSABLE, false },
		{ "open := true if false", TICK_OK, true }, /* The default applies. */
		{ "decision := \"open_circuit\"", TICK_OK, true },
		{ "decision := \"deny\"", TICK_OK, true },
		{ "decision := \"allow\"\nopen := true", TICK_OK, false },
		{ "decision := \"perhaps\"", TICK_UNUSABLE, false },
		{ "decision := 1", TICK_UNUSABLE, false },
		/* The article's policy. */
		{ "allow if input.metrics.error_rate < 0.10\n"
		  "allow if input.request.metadata.role == \"admin\"\n"
		  "deny if not allow",
		    TICK_OK, true },
		{ "default allow := false", TICK_OK, true },
		{ "allow if input.metrics.error_rate <= 1\n"
		  "deny if not allow",
		    TICK_OK, false },
		{ "allow if false", TICK_OK, true },
		{ "open := 1\nopen := 2 if input.service", TICK_ERROR, false },
	};

	for (size_t i = 0; i < ARRAY_LEN(answers); i++) {
		struct buf source = { 0 };
		struct fixture w;
		int k;

		buf_printf(&source, CIRCUIT "%s", answers[i].source);
		circuit_fixture(&w, buf_cstr(&source), ROW);
		for (k = 0; k < 40 && strcmp(state_of(&w), "closed") == 0; k++)
			second(&w, 3, 10, 10);
		if (w.result.failure != answers[i].failure || w.result.opened != answers[i].opens)
			fail_msg("%s: %s (%s)", answers[i].source,
			    tick_failure_name(w.result.failure), w.result.text);
		fixture_fini(&w);
		buf_fini(&source);
	}
}

TEST(the_only_agent_opens_by_a_percentile)
{
	static const struct hist_pair slow[] = { { 700, 100 } };
	struct fixture w;
	int i;

	circuit_fixture(&w, CIRCUIT "open := input.metrics.p99_latency_ms > 1000", ROW);
	for (i = 0; i < 30 && strcmp(state_of(&w), "closed") == 0; i++) {
		fixture_report(&w, "a0",
		    &(struct metric_bucket){ .key = STR(KEY),
			.start_s = fixture_now(&w) - 1,
			.sums = { .requests = 100 },
			.latency = slow,
			.n_latency = 1 });
		fixture_circuit(&w);
	}
	assert_string_equal(state_of(&w), "open");
	fixture_fini(&w);
}

/* Open and half-open */

TEST(successful_probes_close_without_reopening)
{
	struct fixture w;
	int i;

	circuit_fixture(&w, BY_ERRORS, ROW);
	half_open_it(&w, 3);
	assert_int_equal(permits_of(&w, "a0") + permits_of(&w, "a1") + permits_of(&w, "a2"), 10);
	probing_second(&w, 3, 3, 0);
	/* The ramp admits a share of the earlier traffic. */
	assert_string_equal(state_of(&w), "half_open");
	assert_int_equal(fixture_int(fixture_get(w.row, "permits"), "share"), 5);
	for (i = 0; i < 15; i++)
		probing_second(&w, 3, 1, 0);
	assert_string_equal(state_of(&w), "closed");
	assert_int_equal(fixture_get(fixture_get(w.row, "permits"), "agents").tag, VALUE_UNDEFINED);
	/* The calls that opened the circuit are still in the windows. */
	for (i = 0; i < 60; i++)
		second(&w, 3, 10, 0);
	assert_string_equal(state_of(&w), "closed");
	assert_int_equal(fixture_int(w.row, "opens"), 1);
	fixture_fini(&w);
}

/* A restarted controller can evaluate probes before its window is full. */
TEST(probes_count_though_the_window_is_not_known_yet)
{
	struct fixture w;
	int i;

	circuit_fixture(&w, BY_ERRORS, ROW);
	w.row = value_object_with(w.arena, w.row, value_string_c("since"),
	    value_int(w.tick.tick_ns));
	for (i = 0; i < 20 && strcmp(state_of(&w), "half_open") != 0; i++) {
		window_store_tick(w.fleet, fixture_now(&w));
		second(&w, 3, 10, 10);
	}
	assert_string_equal(state_of(&w), "half_open");
	for (i = 0; i < 2; i++) {
		window_store_tick(w.fleet, fixture_now(&w));
		probing_second(&w, 3, 3, 0);
	}
	assert_int_equal(fixture_int(fixture_get(w.row, "permits"), "share"), 5);
	fixture_fini(&w);
}

TEST(failure_during_ramp_reopens)
{
	struct fixture w;

	circuit_fixture(&w, BY_ERRORS, ROW);
	half_open_it(&w, 3);
	probing_second(&w, 3, 3, 0);
	assert_string_equal(state_of(&w), "half_open");
	probing_second(&w, 3, 0, 3);
	assert_string_equal(state_of(&w), "open");
	assert_int_equal(fixture_int(w.row, "opens"), 2);
	fixture_fini(&w);
}

/* Consecutive failures count whole seconds in which all calls failed, per fleet
 * and per agent. */
TEST(consecutive_failures_are_an_input)
{
	struct fixture w;
	struct value metrics;
	int i;

	circuit_fixture(&w, CIRCUIT "open := input.metrics.consecutive_failures >= 20", ROW);
	for (i = 0; i < 40; i++)
		second(&w, 3, 10, i % 2 * 10);
	assert_string_equal(state_of(&w), "closed");
	second(&w, 3, 10, 10);
	assert_string_equal(state_of(&w), "open");
	metrics = fixture_get(fixture_get(w.result.row, "input"), "metrics");
	assert_int_equal(fixture_int(metrics, "consecutive_failures"), 60);
	fixture_fini(&w);
}

/* Three agents fail in turn, so none has a streak. */
TEST(one_agents_run_of_failures_opens_nothing)
{
	struct fixture w;

	circuit_fixture(&w, CIRCUIT "open := input.metrics.consecutive_failures >= 5", ROW);
	for (int i = 0; i < 40; i++)
		second(&w, 3, 10, 0);
	for (int i = 0; i < 5; i++) {
		fixture_report(&w, "a0",
		    &(struct metric_bucket){ .key = STR(KEY),
			.start_s = fixture_now(&w) - 1,
			.sums = { .requests = 10, .errors = 10 } });
		fixture_circuit(&w);
	}
	assert_string_equal(state_of(&w), "closed");
	assert_string_equal(w.result.limited_by, "quorum");
	fixture_fini(&w);
}

TEST(agent_scope_is_not_decided_by_controller)
{
	struct fixture w;

	circuit_fixture(&w, BY_ERRORS, ROW);
	w.row = value_object_with(w.arena, w.row, value_string_c("spec"),
	    fixture_json(&w, "{\"scope\": \"agent\"}"));
	for (int i = 0; i < 40; i++)
		second(&w, 3, 10, 10);
	assert_string_equal(state_of(&w), "closed");
	assert_int_equal(w.result.failure, TICK_NOT_EVALUATED);
	/* A circuit that was open when its scope changed closes. */
	w.row = value_object_with(w.arena, w.row, value_string_c("state"), value_string_c("open"));
	second(&w, 3, 10, 10);
	assert_string_equal(state_of(&w), "closed");
	fixture_fini(&w);
}

TEST(probes_that_fail_open_it_for_longer)
{
	struct fixture w;
	int64_t first, next;
	struct value frozen;

	circuit_fixture(&w, BY_ERRORS, ROW);
	open_it(&w, 3);
	frozen = fixture_get(w.row, "frozen");
	first = fixture_int(w.row, "open_until") - fixture_int(w.row, "since");
	half_open_it(&w, 3);
	probing_second(&w, 3, 0, 3);
	assert_string_equal(state_of(&w), "open");
	next = fixture_int(w.row, "open_until") - fixture_int(w.row, "since");
	assert_true(next > first + first / 2);
	assert_int_equal(fixture_int(w.row, "opens"), 2);
	/* The input snapshot stays that of the first opening. */
	assert_int_equal(frozen.tag, VALUE_OBJECT);
	assert_true(value_eq(fixture_get(w.row, "frozen"), frozen));
	fixture_fini(&w);
}

TEST(outcomes_of_another_generation_do_not_count)
{
	struct fixture w;

	circuit_fixture(&w, BY_ERRORS, ROW);
	half_open_it(&w, 3);
	fixture_report(&w, "a0",
	    &(struct metric_bucket){ .key = STR(KEY),
		.start_s = fixture_now(&w) - 1,
		.sums = { .requests = 10 },
		.probe_generation = 77,
		.probes_ok = 10 });
	fixture_circuit(&w);
	assert_string_equal(state_of(&w), "half_open");
	fixture_fini(&w);
}

TEST(probe_outcomes_are_capped_at_permits)
{
	struct fixture w;
	uint64_t generation;

	circuit_fixture(&w, BY_ERRORS, ROW);
	half_open_it(&w, 10);
	generation = (uint64_t)fixture_int(w.row, "generation");
	assert_int_equal(permits_of(&w, "a0"), 1);
	fixture_report(&w, "a0",
	    &(struct metric_bucket){ .key = STR(KEY),
		.start_s = fixture_now(&w) - 1,
		.sums = { .requests = 1000 },
		.probe_generation = generation,
		.probes_ok = 1000 });
	fixture_report(&w, "stranger",
	    &(struct metric_bucket){ .key = STR(KEY),
		.start_s = fixture_now(&w) - 1,
		.sums = { .requests = 1000 },
		.probe_generation = generation,
		.probes_ok = 1000 });
	fixture_circuit(&w);
	assert_string_equal(state_of(&w), "half_open");
	fixture_fini(&w);
}

TEST(probes_that_never_answer_open_it_again)
{
	struct fixture w;
	int i;

	circuit_fixture(&w, BY_ERRORS, ROW);
	half_open_it(&w, 3);
	for (i = 0; i < 15 && strcmp(state_of(&w), "half_open") == 0; i++)
		probing_second(&w, 3, 0, 0);
	assert_string_equal(state_of(&w), "open");
	fixture_fini(&w);
}

/* In random histories the permits never exceed the setting, and a circuit with
 * demand never stays half-open. */
TEST(histories_keep_permits_and_never_lock)
{
	enum { SEEDS = 30, SECONDS = 200, AGENTS = 40 };
	uint64_t opens = 0, generations = 0;

	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		struct fixture w;
		struct rng rng;
		int halves = 0, i;

		rng_seed(&rng, seed);
		circuit_fixture(&w, BY_ERRORS, ROW);
		for (i = 0; i < SECONDS; i++) {
			unsigned n = 1 + (unsigned)rng_below(&rng, AGENTS);
			int64_t total = 0;
			struct value agents;

			if (rng_below(&rng, 3) == 0)
				probing_second(&w, n, rng_below(&rng, 2), rng_below(&rng, 2));
			else
				second(&w, n, 10, rng_below(&rng, 2) * 9);
			halves = strcmp(state_of(&w), "half_open") == 0 ? halves + 1 : 0;
			agents = fixture_get(fixture_get(w.row, "permits"), "agents");
			for (uint32_t k = 0; agents.tag == VALUE_OBJECT && k < agents.len; k++)
				total += agents.pairs[k].val.i;
			if (value_defined(fixture_get(fixture_get(w.row, "permits"), "over_ms")))
				total = 0; /* Of the ramp. */
			if (total > 10 || halves > 80)
				fail_msg("seed %llu second %d: %lld permits, %d s half open",
				    (unsigned long long)seed, i, (long long)total, halves);
		}
		opens += (uint64_t)fixture_int(w.row, "opens");
		generations += (uint64_t)fixture_int(w.row, "generation");
		fixture_fini(&w);
	}
	/* Otherwise the test covered nothing. */
	assert_true(opens > SEEDS && generations > SEEDS);
}

TEST(a_thousand_agents_share_the_permits_of_one_fleet)
{
	struct fixture w;
	struct value agents;
	int64_t total = 0;

	circuit_fixture(&w, BY_ERRORS, ROW);
	half_open_it(&w, 1000);
	agents = fixture_get(fixture_get(w.row, "permits"), "agents");
	assert_int_equal(agents.len, 10);
	for (uint32_t i = 0; i < agents.len; i++)
		total += agents.pairs[i].val.i;
	assert_int_equal(total, 10);
	fixture_fini(&w);
}

/* Here `allow` is meant for requests, and is false without one. */
TEST(an_undefined_verdict_does_not_fall_back_to_allow)
{
	struct fixture w;
	int i;

	circuit_fixture(&w,
	    CIRCUIT "open if input.metrics.error_rate > 0.5\n"
		    "default allow := false\nallow if input.request.role == \"x\"\n",
	    ROW);
	for (i = 0; i < 60; i++)
		second(&w, 3, 10, 0);
	assert_string_equal(state_of(&w), "closed");
	assert_int_equal(w.result.failure, TICK_OK);
	for (i = 0; i < 60 && strcmp(state_of(&w), "open") != 0; i++)
		second(&w, 3, 10, 9);
	assert_string_equal(state_of(&w), "open");
	fixture_fini(&w);
}

static void
slow_second(struct fixture *w, uint64_t ok, double us)
{
	struct hist_pair pair = { (uint16_t)hist_index(us), 10 };

	fixture_report(w, "a0",
	    &(struct metric_bucket){ .key = STR(KEY),
		.start_s = fixture_now(w) - 1,
		.sums.requests = 60,
		.latency = &pair,
		.n_latency = 1,
		.probes_ok = ok,
		.probe_generation = (uint64_t)fixture_int(w->row, "generation") });
	fixture_circuit(w);
}

/* The slow calls share a ten-second histogram with calls after the close. */
TEST(slow_calls_that_opened_it_do_not_open_it_again)
{
	struct fixture w;
	int i;

	circuit_fixture(&w,
	    CIRCUIT "open if input.metrics.p99_latency_ms > 1000\nelse := false if "
		    "input.metrics.error_rate >= 0\n",
	    ROW);
	for (i = 0; i < 60 && strcmp(state_of(&w), "open") != 0; i++)
		slow_second(&w, 0, 5e6);
	assert_string_equal(state_of(&w), "open");
	for (i = 0; i < 60 && strcmp(state_of(&w), "closed") != 0; i++)
		slow_second(&w, 5, i < 4 ? 5e6 : 1e3);
	assert_string_equal(state_of(&w), "closed");
	for (i = 0; i < 60; i++) {
		slow_second(&w, 0, 1e3);
		assert_string_equal(state_of(&w), "closed");
	}
	for (i = 0; i < 60 && strcmp(state_of(&w), "open") != 0; i++)
		slow_second(&w, 0, 5e6);
	assert_string_equal(state_of(&w), "open");
	fixture_fini(&w);
}

TEST(healthy_closed_circuit_writes_nothing)
{
	struct fixture w;
	int i, rows = 0;

	circuit_fixture(&w, BY_ERRORS, ROW);
	for (i = 0; i < 120; i++) {
		second(&w, 5, 10, 0);
		rows += value_defined(w.result.row);
	}
	/* The first row records the version. */
	assert_int_equal(rows, 1);
	fixture_fini(&w);
}

static void
expect_why(struct fixture *w, const char *part)
{
	struct value why = fixture_get(w->result.explanation, "explanation");

	assert_int_equal(why.len, 1);
	if (str_find(value_str(why.items[0]), str_from_c(part), 0) < 0)
		fail_msg("%.*s\ndoes not contain: %s", (int)why.items[0].len, why.items[0].text,
		    part);
}

/* An explanation is available even without a recorded decision. */
TEST(explanation_describes_each_state)
{
	struct fixture w;
	int i;

	circuit_fixture(&w, BY_ERRORS, ROW);
	second(&w, 3, 1, 1);
	assert_false(value_defined(w.result.explanation));
	w.tick.explain = true;
	second(&w, 3, 1, 1);
	expect_why(&w, "not enough evidence to open: ");
	fixture_fini(&w);
	circuit_fixture(&w, BY_ERRORS, ROW);
	w.tick.explain = true;
	for (i = 0; i < 40; i++)
		second(&w, 1, 1, 1);
	expect_why(&w, "30 calls in 30 s, 100% failed, 0% slow; min_volume is 50");
	for (i = 0; i < 30; i++)
		second(&w, 3, 10, 0);
	expect_why(&w, "the policy keeps the circuit closed; 900 calls in 30 s, 0%");
	probing_second(&w, 3, 0, 0);
	expect_why(&w, "0% slow, and 30 more rejected");
	open_it(&w, 3);
	expect_why(&w, "agents), so the circuit is open for ");
	second(&w, 3, 10, 10);
	expect_why(&w, "next probes at 2023-");
	fixture_fini(&w);
}

TEST(ineffective_trial_is_recorded_once)
{
	struct fixture w;
	int i, rows = 0, half_open = 0;

	circuit_fixture(&w, BY_ERRORS, ROW);
	for (i = 0; i < 600; i++) {
		second(&w, 3, 20, 3);
		assert_string_not_equal(state_of(&w), "open");
		half_open += strcmp(state_of(&w), "half_open") == 0;
		rows += value_defined(w.result.row);
	}
	assert_in_range(half_open, 8, 22);
	assert_in_range(rows, 1, 4);
	assert_string_equal(w.result.limited_by, "no_help");
	assert_string_equal(fixture_text(&w, fixture_get(w.row, "status"), "limited_by"),
	    "no_help");
	assert_non_null(strstr(fixture_text(&w, w.row, "reason"),
	    "rejecting calls does not help (15% failed "));
	w.tick.explain = true;
	second(&w, 3, 20, 3);
	expect_why(&w,
	    "rejecting calls did not help (15% still failed); no new trial before 2023-");
	fixture_fini(&w);
}

TEST(share_is_published_and_explained)
{
	struct fixture w;
	struct value permits;
	int i;

	circuit_fixture(&w,
	    CIRCUIT "admit := 0.4 if input.metrics.error_rate >= 0.1\nopen := false", ROW);
	for (i = 0; i < 60 && strcmp(state_of(&w), "closed") == 0; i++)
		second(&w, 3, 10, 3);
	assert_string_equal(state_of(&w), "half_open");
	permits = fixture_get(w.row, "permits");
	assert_int_equal(fixture_int(permits, "share"), 40);
	assert_false(value_defined(fixture_get(permits, "agents")));
	w.tick.explain = true;
	second(&w, 3, 10, 3);
	expect_why(&w, "40% of calls are admitted, as set by the policy; ");
	for (i = 0; i < 60 && strcmp(state_of(&w), "closed") != 0; i++)
		second(&w, 3, 10, 0);
	assert_string_equal(state_of(&w), "closed");
	fixture_fini(&w);
}

/* With only scraped counters there are no probes, so the calls since half-open
 * count. */
TEST(calls_serve_as_probes_without_admission_checks)
{
	struct fixture w;
	int i;

	circuit_fixture(&w, BY_ERRORS, ROW);
	open_it(&w, 3);
	for (i = 0; i < 60; i++) {
		second(&w, 3, 10, 9);
		assert_string_not_equal(state_of(&w), "closed");
	}
	for (i = 0; i < 60 && strcmp(state_of(&w), "closed") != 0; i++)
		second(&w, 3, 10, 0);
	assert_string_equal(state_of(&w), "closed");
	fixture_fini(&w);
}

TEST(override_expires_at_first_tick_after_its_end)
{
	struct fixture w;
	struct value row;
	int i;

	circuit_fixture(&w, BY_ERRORS,
	    "{\"key\": \"" KEY
	    "\", \"revision\": 3, \"state\": \"closed\", \"since\": 1600000000000000000, \"mode\": "
	    "\"forced_closed\", \"changed\": {\"revision\": 3}, \"override\": {\"user\": \"0@1\","
	    " \"until\": 1700000030000000000}, \"spec\": {}}");
	second(&w, 3, 10, 10);
	row = w.result.row;
	assert_string_equal(fixture_text(&w, row, "reason"),
	    "forced closed by 0@1 until 2023-11-14T22:13:50Z");
	w.row = value_object_with(w.arena, w.row, value_string_c("decided"),
	    fixture_json(&w, "{\"revision\": 4}"));
	for (i = 1; i < 30; i++) {
		second(&w, 3, 10, 10);
		assert_false(value_defined(fixture_get(w.result.row, "override_expired")));
	}
	assert_string_equal(state_of(&w), "closed");
	second(&w, 3, 10, 10);
	assert_int_equal(fixture_get(w.result.row, "override_expired").tag, VALUE_TRUE);
	w.row = value_object_without(w.arena, w.row, value_string_c("override"));
	w.row = value_object_with(w.arena, w.row, value_string_c("mode"), value_string_c("auto"));
	for (i = 0; i < 5 && strcmp(state_of(&w), "open") != 0; i++)
		second(&w, 3, 10, 10); /* New failures open it. */
	assert_string_equal(state_of(&w), "open");
	fixture_fini(&w);
}

TEST(failures_while_forced_closed_do_not_count_afterwards)
{
	static const struct {
		const char *field, *during, *after;
		bool was_open;
	} cases[] = {
		{ "mode", "\"forced_closed\"", "\"auto\"", false },
		{ "mode", "\"forced_closed\"", "\"auto\"", true },
		{ "stop", "{\"key\": \"*/*/circuit/*\"}", "null", true },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct value field = value_string_c(cases[i].field);
		struct fixture w;

		circuit_fixture(&w, BY_ERRORS, ROW);
		if (cases[i].was_open)
			open_it(&w, 3);
		w.row = value_object_with(w.arena, w.row, field, fixture_json(&w, cases[i].during));
		for (int s = 0; s < 40; s++)
			second(&w, 3, 10, s < 38 ? 10 : 0);
		w.row = value_object_with(w.arena, w.row, field, fixture_json(&w, cases[i].after));
		for (int s = 0; s < 40; s++) {
			second(&w, 3, 10, 0);
			assert_string_equal(state_of(&w), "closed");
		}
		open_it(&w, 3);
		fixture_fini(&w);
	}
}

/* Otherwise listings would show the circuit as forced forever. */
TEST(removed_override_is_recorded)
{
	struct fixture w;

	circuit_fixture(&w, BY_ERRORS,
	    "{\"key\": \"" KEY
	    "\", \"revision\": 5, \"state\": \"closed\", \"since\": 1600000000000000000, \"mode\": "
	    "\"auto\", \"version\": 1, \"changed\": {\"revision\": 5, \"user\": \"ann\"}, "
	    "\"decided\": {\"revision\": 4}, \"status\": {\"state\": \"open\"}, \"spec\": {}}");
	second(&w, 3, 10, 0);
	assert_string_equal(fixture_text(&w, w.result.row, "reason"),
	    "open -> closed: the override was removed by ann");
	assert_string_equal(fixture_text(&w, fixture_get(w.result.row, "status"), "state"),
	    "closed");
	assert_false(w.result.memory_only);
	w.row = value_object_with(w.arena, w.row, value_string_c("decided"),
	    fixture_json(&w, "{\"revision\": 6}"));
	for (int i = 0; i < 9; i++) {
		second(&w, 3, 10, 0);
		assert_true(w.result.memory_only || !value_defined(w.result.row));
	}
	assert_false(value_defined(w.result.row));
	fixture_fini(&w);
}

/* Load shedding */

TEST(hang_opens_after_an_explained_wait)
{
	const struct generation_flow hung = { .flow = { .admitted = 200, .late = 200 } };
	struct fixture w;

	circuit_fixture(&w,
	    CIRCUIT "strategy := \"adaptive\"\n"
		    "open := input.metrics.slow_rate >= 0.5",
	    ROW);
	w.tick.explain = true;
	for (int i = 0; i < 50; i++)
		second(&w, 1, 1, 0);
	for (int i = 0; i < 8; i++) {
		fixture_report(&w, "a0",
		    &(struct metric_bucket){ .key = STR(KEY),
			.start_s = fixture_now(&w) - 1,
			.sums = { .requests = 200, .slow = 200 },
			.flows = &hung,
			.n_flows = 1 });
		fixture_circuit(&w);
		if (i < 6)
			expect_why(&w, "the policy would open the circuit, but");
	}
	assert_string_equal(state_of(&w), "open");
	fixture_fini(&w);
}
