/* Compares harmful and harmless versions through the real pipeline. */
#include "../pipeline/fixture.h"

#include "decision/rollout/comparison.h"
#include "decision/rollout/timeline.h"

#define TARGETS(settings) "{\"regent\": {\"targets\": {\"*\": {" settings "}}}}"
#define CIRCUITS(settings) "{\"regent\": {\"circuits\": {\"*\": {" settings "}}}}"
#define WANTS "package scaling\ndesired_replicas := "
#define BREAKER "package circuit_breaker\ndefault open := false\n"
#define ERRORS(rate) BREAKER "open if input.metrics.error_rate > " #rate "\n"
#define SLOWER(ms) BREAKER "open if input.metrics.p99_latency_ms > " #ms "\n"
#define CALLS(settings) ERRORS(0.1) "settings := {" settings "}"
#define TIMEOUT(ms) CALLS("\"timeout\": \"" #ms "ms\"")
#define FLOOR(n) TARGETS("\"schedule\": [{\"min\": " #n "}]")
#define AT "(time.now_ns() / 1e10 - 170000000)" /* The number of the tick. */
#define STEP_DOWN(ms) \
	WANTS "input.current_replicas - 1 if input.metrics.p99_latency_ms < " #ms \
	      "\nelse := input.current_replicas"

enum { OBJECTS_MAX = 30, EVENT_TICK = 20, EVENT_TICKS = 12, TICKS = 40 };

struct scenario {
	const char *baseline, *candidate;
	const char *reason; /* A part of it. */
	const char *data, *baseline_data, *rules;
	int objects, replicas, ticks, election;
	bool idle, treated;
	/* In the event, the first object's traffic rises to these values. */
	double errors, latency_ms, rate;
};

struct run {
	struct fixture w;
	struct row_rollout_comparison compared;
	struct comparison_status status; /* Of the first object. */
	bool was_in_effect;
	enum row_verdict verdict;
	const char *reason;
};

static void
report(struct fixture *w, const struct scenario *s, struct str key, int tick)
{
	double level = tick < EVENT_TICK || tick >= EVENT_TICK + EVENT_TICKS ?
	    0 :
	    MIN((tick - EVENT_TICK + 1) / 6.0, 1);
	uint64_t calls = (uint64_t)MAX(100, level * s->rate);
	struct hist_pair latency = { (uint16_t)hist_index(1000 * MAX(100, level * s->latency_ms)),
		(uint32_t)calls };

	for (int64_t at_s = fixture_now(w) - 10; !s->idle && at_s < fixture_now(w); at_s++)
		fixture_report(w, "a",
		    &(struct metric_bucket){ .key = key,
			.start_s = at_s,
			.sums = { .requests = calls,
			    .errors = (uint64_t)((double)calls * level * s->errors) },
			.latency = &latency,
			.n_latency = 1 });
}

static struct comparison_status
decide(struct fixture *w, struct comparison *c, struct comparison_subject *subject)
{
	struct comparison_status status;

	w->row = subject->row;
	w->observed = (struct pipeline_observed){ .known = true,
		.at_ns = w->tick.tick_ns,
		.replicas = (uint32_t)fixture_int(w->row, "desired") };
	comparison_begin(c, subject, &w->tick);
	if (subject->kind == ROW_TARGET)
		pipeline_target(&w->tick, w->row, &w->observed, w->arena, &w->result);
	else
		pipeline_circuit(&w->tick, w->row, w->arena, &w->result);
	status = comparison_observe(c, subject, &w->result, &w->tick, w->arena);
	fixture_commit(w);
	subject->row = w->row;
	return status;
}

/* The caller frees the fixture. */
static void
play(const struct scenario *s, struct run *r)
{
	bool circuits = strstr(s->baseline, "circuit_breaker") != NULL;
	struct comparison_subject subjects[OBJECTS_MAX];
	struct comparison *c = comparison_new(NULL);
	struct policy *baseline;
	struct row_rollout_rules rules;
	struct fixture *w = &r->w;
	int n = MAX(s->objects, 1);

	*r = (struct run){ .reason = "" };
	fixture_init(w, s->baseline, s->baseline_data ? s->baseline_data : "{}", "{}");
	baseline = w->policy;
	assert_int_equal(fixture_policy_try(w, s->candidate, s->data ? s->data : "{}", NULL), OK);
	row_rollout_rules_read(fixture_json(w, s->rules ? s->rules : "{}"), &rules);
	for (int i = 0; i < n; i++) {
		const char *key = arena_printf(w->arena, "eu/shop/%s/o%d",
		    circuits ? "circuit" : "deployment", i);

		subjects[i] = (struct comparison_subject){ circuits ? ROW_CIRCUIT : ROW_TARGET,
			fixture_json(w,
			    arena_printf(w->arena,
				"{\"key\": \"%s\", \"desired\": %d, \"spec\": {\"service\": "
				"\"%s\", \"min\": 0, \"max\": 500}}",
				key, s->replicas ? s->replicas : 10,
				circuits ? strrchr(key, '/') + 1 : "")),
			str_from_c(key), { baseline, 1, 1 }, { w->policy, 2, 2 }, s->treated };
	}
	for (int t = -7; t < (s->ticks ? s->ticks : TICKS); t++) {
		w->tick.tick_ns = (T0 + 10 * t) * NS_PER_S;
		for (int i = 0; i < n; i++)
			report(w, s, subjects[i].key, i == 0 ? t : 0);
		if (t < 0)
			continue;
		if (t == s->election) {
			comparison_free(c);
			c = comparison_new(&r->compared);
		}
		for (int i = n - 1; i >= 0; i--)
			r->status = decide(w, c, &subjects[i]);
		r->was_in_effect |= r->status.in_effect;
		r->verdict = comparison_judge(c, &rules, &w->tick, w->arena, &r->compared,
		    &r->reason);
		assert_true(r->compared.differing >= r->compared.halved);
		assert_true(r->compared.divergences.len <= COMPARISON_LISTED_MAX);
	}
	comparison_free(c);
	policy_free(baseline);
}

static void
check(const struct scenario *scenarios, size_t n, enum row_verdict verdict)
{
	size_t n_wrong = 0;
	struct run r;

	for (size_t i = 0; i < n; i++) {
		play(&scenarios[i], &r);
		if (r.verdict != verdict || strstr(r.reason, scenarios[i].reason) == NULL) {
			print_error("%zu: %s: %s\n", i,
			    row_enum_name(ROW_ENUM_verdict, (int)r.verdict), r.reason);
			n_wrong++;
		}
		fixture_fini(&r.w);
	}
	assert_int_equal(n_wrong, 0);
}

TEST(harm_to_one_target_fails)
{
	static const struct scenario cases[] = {
		{ WANTS "1", WANTS "1", "o0: 10 -> 1 replicas", .baseline_data = FLOOR(10) },
		{ WANTS "10", WANTS "10", "10 -> 50", .data = FLOOR(50) },
		{ WANTS "10", WANTS "1 if input.deployment == \"o3\" else := 10", "o3: 10 -> 1",
		    .objects = 30, .ticks = 3 },
		{ WANTS "10", WANTS "1", "30 objects are beyond", .objects = 30, .ticks = 3 },
		{ WANTS "10", WANTS "1", "10 -> 1", .treated = true, .ticks = 3 },
		{ WANTS "10", WANTS "2", "10 -> 2", .ticks = 3,
		    .data =
			TARGETS("\"scale_down\": {\"percent\": 1, \"stabilization\": \"1h\"}") },
		{ WANTS "10", WANTS "input.current_replicas - 1", "10 -> 1 ", .ticks = 3 },
		{ WANTS "300", WANTS "input.current_replicas - 1", "300 -> ", .replicas = 300 },
		{ WANTS "10", WANTS "input.current_replicas + 1", "10 -> 40", .ticks = 3 },
		{ WANTS "4", WANTS "2", "4 -> 2", .replicas = 4, .idle = true },
		{ WANTS "2", WANTS "1", "halve 100% of the targets; ", .replicas = 2,
		    .objects = 5 },
		{ WANTS "10", WANTS "8", "10 -> 8", .rules = "{\"min_replicas_percent\": 90}" },
		{ WANTS "input.metrics.request_rate / 10", WANTS "10", "-> 10", .rate = 900 },
		{ WANTS "10", WANTS "10 if input.deployment != \"o7\" else := -1",
		    "o7: evaluation breaks", .objects = 30, .ticks = 3 },
		{ WANTS "10", WANTS "\"x\" if round(" AT ") % 9 == 8 else := 10", "breaks" },
		{ WANTS "10", WANTS "1 if " AT " < 5 else := 10", "10 -> 1", .election = 9 },
	};

	check(cases, ARRAY_LEN(cases), ROW_VERDICT_FAILED);
}

TEST(harm_to_one_circuit_fails)
{
	static const struct scenario cases[] = {
		{ ERRORS(0.1), ERRORS(0.1) "open if input.service == \"o7\"",
		    "o7: the circuit would open", .objects = 30, .ticks = 3 },
		{ ERRORS(0.1), BREAKER "open := true", "would open", .treated = true, .ticks = 3 },
		{ ERRORS(0.1), ERRORS(0.1) "open if input.metrics.request_rate > 280", "would open",
		    .rate = 300 },
		{ ERRORS(0.1), "package circuit_breaker\nadmit := 0.7", "0% -> 30%", .ticks = 3 },
		{ ERRORS(0.1), ERRORS(1), "would stay closed", .errors = 0.6 },
		{ TIMEOUT(2000), TIMEOUT(2), "timeout 2s -> 2ms would fail 100%", .ticks = 3 },
		{ ERRORS(0.1), CALLS("\"retries\": {\"max\": 1, \"per_try_timeout\": \"20ms\"}"),
		    "per_try_timeout none -> 20ms", .ticks = 3 },
		{ ERRORS(0.1), CALLS("\"max_concurrency\": 2"), "max_concurrency", .ticks = 3 },
		{ TIMEOUT(2000), TIMEOUT(x), "invalid settings", .ticks = 3 },
	};

	check(cases, ARRAY_LEN(cases), ROW_VERDICT_FAILED);
}

TEST(harmless_changes_pass_and_are_listed)
{
	static const struct scenario cases[] = {
		{ WANTS "10", WANTS "5 + 5", "no decision differs", .replicas = 20 },
		{ WANTS "10", WANTS "7", "10 -> 7", .replicas = 10 },
		{ WANTS "6", WANTS "4", "6 -> 4", .replicas = 6 },
		{ WANTS "2", WANTS "1", "2 -> 1", .replicas = 2 },
		{ WANTS "1", WANTS "3", "1 -> 3", .replicas = 1 },
		{ WANTS "0", WANTS "0", "1 -> 0", .data = TARGETS("\"scale_to_zero\": true"),
		    .replicas = 1, .idle = true },
		{ WANTS "10", WANTS "1", "10 -> 9", .data = FLOOR(9) },
		{ WANTS "10", WANTS "1 if " AT " == 7 else := 10", "10 -> 1", .ticks = 12 },
		{ WANTS "10", WANTS "10 if " AT " < 2", "differ", .ticks = 12 },
		{ STEP_DOWN(95), STEP_DOWN(108), "10 -> 9", .ticks = 12 },
		{ WANTS "\"x\"", WANTS "3", "10 -> 3", .ticks = 5 },
		{ WANTS "10", WANTS "10", "scale_up.select max -> min",
		    .data = TARGETS("\"scale_up\": {\"select\": \"min\"}") },
		{ ERRORS(0.1), ERRORS(0.08), "would open", .errors = 0.09 },
		{ ERRORS(0.45), ERRORS(0.55), "would stay closed", .errors = 0.5 },
		{ ERRORS(0.4), ERRORS(0.55), "would stay closed", .errors = 1 },
		{ SLOWER(1000), SLOWER(800), "would open", .latency_ms = 900 },
		{ TIMEOUT(2000), TIMEOUT(1800), "timeout 2s -> 1800ms", .latency_ms = 1900 },
		{ ERRORS(0.1), CALLS("\"max_concurrency\": 50"), "none -> 50", .ticks = 5 },
		{ ERRORS(0.1), CALLS("\"retries\": {\"max\": 2}"), "retries.max", .ticks = 5 },
		{ ERRORS(0.1), ERRORS(0.1), "open_duration auto -> 6s",
		    .data = CIRCUITS("\"open_duration\": \"6s\"") },
		{ ERRORS(0.1), BREAKER "open := true", "open",
		    .rules = "{\"max_affected_calls_percent\": 100}" },
	};

	check(cases, ARRAY_LEN(cases), ROW_VERDICT_PASSED);
}

TEST(recent_excess_holds_the_step)
{
	check(&(struct scenario){ WANTS "10", WANTS "1 if " AT " > 37 else := 10", "10 -> 1",
		  .ticks = 40 },
	    1, ROW_VERDICT_PENDING);
}

TEST(only_applied_differences_are_in_effect)
{
	static const struct {
		struct scenario s;
		unsigned changes;
		bool in_effect;
	} cases[] = {
		{ { WANTS "10", WANTS "7", .treated = false }, CHANGE_FEWER, false },
		{ { WANTS "10", WANTS "7", .treated = true, .ticks = 9 }, CHANGE_FEWER, false },
		{ { WANTS "10", WANTS "7", .treated = true, .election = 9 }, CHANGE_FEWER, true },
		{ { WANTS "10", WANTS "13", .treated = true, .idle = true }, CHANGE_MORE, true },
		{ { TIMEOUT(900), TIMEOUT(800), .treated = true }, CHANGE_CALL_SETTINGS, true },
		{ { ERRORS(0.1), ERRORS(0.01), .treated = true, .errors = 0.05 }, CHANGE_REJECTS,
		    true },
		{ { ERRORS(0.55), ERRORS(0.3), .treated = true, .errors = 1 }, CHANGE_REJECTS,
		    false },
	};
	struct run r;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		play(&cases[i].s, &r);
		if (r.status.changes != cases[i].changes || r.was_in_effect != cases[i].in_effect ||
		    r.status.has_traffic == cases[i].s.idle)
			fail_msg("%zu: changes %u, in effect %d", i, r.status.changes,
			    r.was_in_effect);
		assert_int_equal(r.compared.targets + r.compared.circuits,
		    cases[i].s.ticks ? cases[i].s.ticks : TICKS);
		fixture_fini(&r.w);
	}
}

/* The candidate has 3 replicas instead of 5 in the second hour, and the leader changes often. */
TEST(timeline_merges_periods_and_keeps_two_days)
{
	static const struct {
		uint64_t seconds;
		uint32_t n, index;
		const char *period;
	} cases[] = {
		{ 48 * 60, 48, 1, "[60, 120, 6, 6, 0, 30, 30]" },
		{ 48 * 60 + 10, 10, 9, "[2700, 3000, 19, 19, 0, 95, 95]" },
		{ 30 * 3600, 30, 1, "[3600, 7200, 360, 360, 360, 1800, 1080]" },
		{ 49 * 3600, TIMELINE_PERIODS_MAX, 0, "[3600, 7200, 360, 360, 360, 1800, 1080]" },
	};
	struct rollout_timeline timeline = { .n = 0 };
	struct fixture w;
	uint64_t s = 0;

	fixture_init(&w, NULL, NULL, "{}");
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct value periods;

		for (; s < cases[i].seconds; s += 10)
			rollout_timeline_add(&timeline,
			    (struct timeline_period){
				s, 0, 1, 1, s / 3600 == 1, 5, s / 3600 == 1 ? 3 : 5 });
		periods = rollout_timeline_value(&timeline, w.arena);
		assert_int_equal(periods.len, cases[i].n);
		assert_true(value_eq(periods.items[cases[i].index],
		    fixture_json(&w, cases[i].period)));
		rollout_timeline_load(&timeline, periods);
	}
	fixture_fini(&w);
}

#define RULES "package rules.a\n"
#define NEEDS(n) RULES "needs.load := " #n "\n"
#define FREEZE "no_scale_in contains \"freeze\"\nno_scale_out contains \"freeze\"\n"
#define CONFLICT "at_least.x := input.spec.min\nat_least.x := input.spec.max\n"

TEST(start_and_end_of_a_stated_limit_pass)
{
	static const struct scenario scenarios[] = {
		{ NEEDS(2) FREEZE, NEEDS(2), "10 -> 2 replicas" },
		{ NEEDS(40) FREEZE, NEEDS(40), "10 -> 40 replicas" },
		{ NEEDS(40), NEEDS(40) FREEZE, "40 -> 10 replicas", .treated = true },
		{ NEEDS(2) "at_least.x := 10", NEEDS(2), "10 -> 2 replicas" },
		{ NEEDS(40) "at_most.x := 10", NEEDS(40), "10 -> 40 replicas" },
		{ NEEDS(10), NEEDS(10) "at_most.x := 8", "10 -> 8 replicas" },
		{ RULES CONFLICT, RULES CONFLICT, "no decision differs" },
	};

	check(scenarios, ARRAY_LEN(scenarios), ROW_VERDICT_PASSED);
}

TEST(harmful_rules_fail_also_behind_a_freeze_or_without_metrics)
{
	static const struct scenario scenarios[] = {
		{ NEEDS(10) FREEZE, NEEDS(2) FREEZE, "10 -> 2 replicas" },
		{ RULES, RULES "at_most.x := 3", "10 -> 3 replicas", .idle = true },
		{ NEEDS(2) FREEZE, NEEDS(2) FREEZE "at_most.x := 3", "10 -> 3 replicas" },
		{ RULES, RULES CONFLICT, "evaluation breaks" },
	};

	check(scenarios, ARRAY_LEN(scenarios), ROW_VERDICT_FAILED);
}
