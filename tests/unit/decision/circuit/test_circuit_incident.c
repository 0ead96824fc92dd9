/* Tests of the threshold strategy, the reasons for transitions, and incidents. */
#include "circuit_fixture.h"

#include "decision/breaker/trip.h"

#define ROW_WITH(fields) \
	"{\"key\": \"" KEY "\", \"revision\": 3, \"state\": \"closed\", \"mode\": \"auto\"," \
	" \"since\": 1600000000000000000, \"generation\": 0, \"spec\": {" fields "}}"
#define THRESHOLD "\"strategy\": \"threshold\""

static void
assert_reason(struct fixture *w, const char *part)
{
	const char *reason = fixture_text(w, w->row, "reason");

	if (strstr(reason, part) == NULL)
		fail_msg("\"%s\" lacks \"%s\"", reason, part);
}

static bool
is_in(struct fixture *w, const char *state)
{
	return strcmp(state_of(w), state) == 0;
}

static void
fail_until_tripped(struct fixture *w, uint64_t percent)
{
	for (int i = 0; i < 60 && is_in(w, "closed"); i++)
		second(w, 3, 100, percent);
}

static struct row_incident
incident_of(struct fixture *w)
{
	struct row_status status;

	row_status_read(fixture_get(w->row, "status"), &status);
	return status.incident;
}

static void
set_field(struct fixture *w, const char *name, const char *json)
{
	w->row = value_object_with(w->arena, w->row, value_string_c(name), fixture_json(w, json));
}

TEST(reason_names_the_deciding_comparison)
{
#define RATE "input.metrics.error_rate"
	static const struct {
		const char *policy, *cause; /* NULL is the error rate against 10%. */
	} cases[] = {
		{ "open := " RATE " > 0.1", NULL },
		{ "open if 0.1 <= " RATE, NULL },
		{ "open if not " RATE " < 0.1", NULL },
		{ "open if { m := input.metrics; r := m.error_rate; bad := r > 0.1; bad }", NULL },
		{ "allow if " RATE " < 0.1\nallow if input.role == \"a\"\ndeny if not allow",
		    NULL },
		{ "default allow := false\nallow if " RATE " < 0.1", NULL },
		{ "decision := \"allow\" if " RATE " < 0.1\nelse := \"deny\"", NULL },
		{ "over(limit, v) if limit < v\nopen if over(0.1, " RATE ")", NULL },
		{ "bad contains 1 if " RATE " > 0.1\nopen := count(bad) > 0", NULL },
		{ "limit := 0.1 if input.window.seconds > 1\nopen if " RATE " > limit", NULL },
		{ "open if input.metrics.slow_rate > 0.5\nopen if " RATE " > 0.1", NULL },
		{ "admit := 0.2 if " RATE " > 0.1", NULL },
		{ "open if " RATE " >= 0.97", "the error rate is 97%" },
		{ "open if " RATE " * 100 > 10", RATE " * 100 (97) is above 10" },
		{ "open if { " RATE " > 0.1; input.metrics.request_rate > 5 }",
		    "the error rate of 97% is above 10% and the request rate of 20 is above 5" },
		{ "open if input.name == \"payments\"\nopen if " RATE " > 0.99",
		    "the policy gives its verdict at an error rate of 97%" },
	};
	struct arena *arena = arena_new();
	struct fixture w;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		circuit_fixture(&w, arena_printf(arena, CIRCUIT "%s", cases[i].policy),
		    ROW_WITH(THRESHOLD));
		fail_until_tripped(&w, 97);
		assert_reason(&w,
		    arena_printf(arena, "closed -> open: %s (",
			cases[i].cause == NULL ? "the error rate of 97% is above 10%" :
						 cases[i].cause));
		assert_reason(&w, " calls in 30 s, 3 of 3 agents)");
		fixture_fini(&w);
	}
	arena_free(arena);
}

TEST(threshold_comes_from_spec_then_policy_then_default)
{
	static const struct {
		const char *policy, *row;
		uint64_t percent;
		const char *state;
	} cases[] = {
		{ NULL, ROW_WITH(THRESHOLD), 10, "closed" },
		{ NULL, ROW_WITH(THRESHOLD), 11, "open" },
		{ "package other", ROW_WITH(THRESHOLD), 11, "open" },
		{ CIRCUIT "open := false", ROW_WITH(THRESHOLD), 40, "closed" },
		{ BY_ERRORS, ROW_WITH(THRESHOLD ", \"error_percent\": 50"), 40, "closed" },
		{ BY_ERRORS, ROW_WITH(THRESHOLD ", \"error_percent\": 2"), 3, "open" },
		{ NULL, ROW_WITH("\"error_percent\": 20"), 100, "open" },
	};
	struct fixture w;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		circuit_fixture(&w, cases[i].policy, cases[i].row);
		fail_until_tripped(&w, cases[i].percent);
		assert_string_equal(state_of(&w), cases[i].state);
		fixture_fini(&w);
	}
}

#define ADMINS "allow if input.request.role == \"admin\"\n"
#define ADAPTIVE "strategy := \"adaptive\"\n"

/* At 30% errors, the adaptive strategy starts a trial, which is half-open. */
TEST(only_a_written_verdict_opens_on_a_partial_failure)
{
	static const struct {
		const char *rules, *spec, *state;
	} cases[] = {
		{ "open if " RATE " > 0.1", "", "open" },
		{ "open if " RATE " > 0.1", "\"strategy\": \"adaptive\"", "half_open" },
		{ ADAPTIVE "open if " RATE " > 0.1", "", "half_open" },
		{ ADAPTIVE "open if " RATE " > 0.1", "\"strategy\": \"as_written\"", "open" },
		{ ADAPTIVE "open := false", "\"error_percent\": 20", "open" },
		{ "open if { input.service == \"mail\"; " RATE " > 0.1 }", "", "half_open" },
		{ "default open := false\nopen if " RATE " > 0.5", "", "closed" },
		{ "default open := false\n"
		  "open if { input.metrics.request_rate > 200; " RATE " > 0.1 }",
		    "", "open" },
		{ ADMINS "allow if " RATE " < 0.1\ndeny if not allow", "", "open" },
		{ ADMINS "else := " RATE " < 0.1", "", "open" },
		{ "default allow := true\ndeny if " RATE " > 0.1", "", "open" },
		{ "deny contains \"errors\" if " RATE " > 0.1", "", "open" },
		{ ADMINS "deny if { not allow; " RATE " > 0.1 }", "", "open" },
		{ "deny if { not input.request.admin; " RATE " > 0.1 }", "", "open" },
		{ "default allow := false", "", "open" },
		{ ADMINS, "", "half_open" },
		{ ADMINS "else := false", "", "half_open" },
		{ ADMINS "default allow := false\ndeny if not allow", "", "half_open" },
		{ "import input.request\ndefault vip := false\nvip if request.vip\nallow := vip",
		    "", "half_open" },
		{ "allow := object.get(input, [\"request\", \"role\"], \"\") == \"admin\"", "",
		    "half_open" },
		{ "default role := \"user\"\nrole := input.request.role\nallow := role == \"admin\"",
		    "", "half_open" },
		{ "settings := {}", "", "half_open" },
	};
	struct arena *arena = arena_new();
	struct fixture w;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		circuit_fixture(&w, arena_printf(arena, CIRCUIT "%s", cases[i].rules),
		    arena_printf(arena, ROW_WITH("%s"), cases[i].spec));
		fail_until_tripped(&w, 30);
		if (!is_in(&w, cases[i].state))
			fail_msg("%s: %s", cases[i].rules, state_of(&w));
		fixture_fini(&w);
	}
	arena_free(arena);
}

TEST(written_verdict_judges_the_probes)
{
	struct fixture w;

	for (uint64_t failed = 0; failed <= 5; failed++) {
		circuit_fixture(&w,
		    CIRCUIT "open if " RATE " > 0.1\nopen if input.circuit.state != \"closed\"",
		    ROW_WITH(""));
		half_open_it(&w, 1);
		probing_second(&w, 1, 10 - failed, failed);
		assert_string_equal(state_of(&w), failed <= 1 ? "closed" : "open");
		fixture_fini(&w);
	}
}

TEST(written_share_lasts_as_long_as_its_condition)
{
	struct fixture w;

	circuit_fixture(&w, CIRCUIT "admit := 0.4 if " RATE " > 0.1", ROW_WITH(""));
	for (int i = 0; i < 60; i++)
		second(&w, 3, 100, 30);
	assert_int_equal(fixture_int(fixture_get(w.row, "permits"), "share"), 40);
	for (int i = 0; i < 60; i++)
		second(&w, 3, 100, 0);
	assert_string_equal(state_of(&w), "closed");
	fixture_fini(&w);
}

TEST(only_threshold_or_a_verdict_to_admit_turns_the_limiter_off)
{
	static const struct {
		const char *policy, *row;
		bool limits;
	} cases[] = {
		{ CIRCUIT "open if " RATE " > 0.1", ROW_WITH(""), true },
		{ CIRCUIT "open if input.metrics.p99_latency_ms > 500", ROW_WITH(""), true },
		{ CIRCUIT "admit := 0.7", ROW_WITH(""), true },
		{ CIRCUIT ADMINS, ROW_WITH(""), true },
		{ CIRCUIT "open := false", ROW_WITH(""), false },
		{ BY_ERRORS, ROW_WITH(THRESHOLD), false },
	};
	struct breaker_settings settings;
	struct row_circuit row;
	struct fixture w;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		circuit_fixture(&w, cases[i].policy, cases[i].row);
		row_circuit_read(w.row, &row);
		policy_breaker_settings(w.tick.active.policy, row.key, row.spec.raw, &settings);
		assert_int_equal(pipeline_local_allows_limit(w.tick.active.policy, &row, &settings,
				     w.tick.tick_ns),
		    cases[i].limits);
		fixture_fini(&w);
	}
}

TEST(threshold_opens_on_a_hang_unless_error_percent_is_set)
{
	struct fixture w;

	for (int set = 0; set < 2; set++) {
		circuit_fixture(&w, NULL,
		    set ? ROW_WITH(THRESHOLD ", \"error_percent\": 10") : ROW_WITH(THRESHOLD));
		for (int i = 0; i < 60 && is_in(&w, "closed"); i++) {
			fixture_report(&w, "a0",
			    &(struct metric_bucket){ .key = STR(KEY),
				.start_s = fixture_now(&w) - 1,
				.sums = { .requests = 10, .slow = 10 } });
			fixture_circuit(&w);
		}
		assert_string_equal(state_of(&w), set ? "closed" : "open");
		if (!set)
			assert_reason(&w, "closed -> open: the slow rate of 100% is above 50%");
		fixture_fini(&w);
	}
}

TEST(threshold_outage_is_one_incident_and_never_sheds)
{
	struct row_incident incident;
	unsigned logged = 0;
	struct fixture w;
	int64_t start;

	circuit_fixture(&w, BY_ERRORS, ROW_WITH(THRESHOLD));
	fail_until_tripped(&w, 40);
	assert_int_equal(w.result.transition, TRANSITION_TRIP);
	start = fixture_int(w.row, "since");
	for (int i = 0; i < 200 || !is_in(&w, "open"); i++) {
		assert_true(i < 300);
		probing_second(&w, 3, is_in(&w, "half_open"), is_in(&w, "half_open"));
		assert_false(value_defined(fixture_get(fixture_get(w.row, "permits"), "share")));
		assert_int_equal(w.result.incident_ns, (i + 1) * NS_PER_S);
		assert_true(str_eq_c(incident_of(&w).cause,
		    "the error rate of 40% is above 10% (300 calls in 30 s, 3 of 3 agents)"));
		logged += w.result.transition > TRANSITION_REPEATED;
	}
	assert_in_range(logged, 4, 7);
	for (int i = 0; i < 30 && !is_in(&w, "closed"); i++)
		probing_second(&w, 3, is_in(&w, "half_open"), 0);
	assert_reason(&w, "half_open -> closed: ");
	assert_reason(&w, "the outage lasted 3 min");
	second(&w, 3, 100, 0);
	incident = incident_of(&w);
	assert_int_equal(incident.start, start);
	assert_int_equal(incident.end, fixture_int(w.row, "since"));
	assert_int_equal(incident.failed_rounds, fixture_int(w.row, "opens") - 1);
	fail_until_tripped(&w, 40);
	assert_true(incident_of(&w).start > incident.end);
	assert_int_equal(incident_of(&w).end, 0);
	fixture_fini(&w);
}

TEST(switch_to_threshold_ends_shedding)
{
	struct fixture w;

	circuit_fixture(&w, CIRCUIT "admit := 0.3", ROW_WITH(""));
	fail_until_tripped(&w, 40);
	assert_string_equal(state_of(&w), "half_open");
	set_field(&w, "spec", "{" THRESHOLD "}");
	second(&w, 3, 100, 40);
	assert_string_equal(state_of(&w), "open");
	fixture_fini(&w);
}

TEST(override_ends_an_incident_and_observe_mode_has_none)
{
	struct fixture w;

	circuit_fixture(&w, NULL, ROW_WITH(THRESHOLD));
	fail_until_tripped(&w, 40);
	set_field(&w, "mode", "\"forced_closed\"");
	set_field(&w, "override", "{\"user\": \"ann\"}");
	set_field(&w, "changed", "{\"revision\": 9}");
	second(&w, 3, 100, 40);
	assert_reason(&w, "open -> closed: forced closed by ann, and the outage lasted 1 s");
	assert_int_equal(w.result.transition, TRANSITION_PROGRESS);
	fixture_fini(&w);

	circuit_fixture(&w, NULL, ROW_WITH(THRESHOLD ", \"mode\": \"observe\""));
	fail_until_tripped(&w, 40);
	assert_false(incident_of(&w).known);
	for (int i = 0; i < 60 && !is_in(&w, "closed"); i++)
		second(&w, 3, 100, 0);
	assert_reason(&w, "observe mode: open -> closed: the error rate ");
	assert_reason(&w, "the outage lasted ");
	fixture_fini(&w);
}

/* Opens a circuit through the trip of its only agent, a0. */
static void
trip_it(struct fixture *w, const char *row)
{
	circuit_fixture(w, BY_ERRORS, row);
	for (int i = 0; i < 40; i++)
		second(w, 1, 10, 0);
	fixture_report(w, "a0",
	    &(struct metric_bucket){ .key = STR(KEY),
		.start_s = fixture_now(w) - 1,
		.sums = { .requests = 5, .errors = 5, .rejected = 5 },
		.processes = { .calling = 1, .tripped = 1 } });
	fixture_circuit(w);
	assert_string_equal(state_of(w), "open");
}

TEST(threshold_strategy_probes_in_rounds_after_a_trip)
{
	struct fixture w;

	trip_it(&w,
	    "{\"key\": \"" KEY
	    "\", \"revision\": 3, \"state\": \"closed\", \"mode\": \"auto\", \"spec\": "
	    "{\"strategy\": \"threshold\"}}");
	assert_int_equal(permits_of(&w, "a0"), 0);
	half_open_it(&w, 1);
	for (int i = 0; i < 5; i++) {
		assert_string_equal(state_of(&w), "half_open");
		probing_second(&w, 1, 1, 0);
	}
	assert_string_equal(state_of(&w), "closed");
	fixture_fini(&w);
}

TEST(turn_of_a_departed_agent_is_reassigned)
{
	struct fixture w;

	trip_it(&w,
	    "{\"key\": \"" KEY
	    "\", \"revision\": 3, \"state\": \"closed\", \"mode\": \"auto\", \"spec\": {}}");
	assert_int_equal(permits_of(&w, "a0"), 1);
	for (int i = 0; i < 20; i++) {
		fixture_report(&w, "new",
		    &(struct metric_bucket){ .key = STR(KEY),
			.start_s = fixture_now(&w) - 1,
			.sums = { .rejected = 10 } });
		fixture_circuit(&w);
	}
	assert_int_equal(permits_of(&w, "new"), 1);
	fixture_fini(&w);
}
