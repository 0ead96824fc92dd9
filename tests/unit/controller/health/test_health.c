/* Tests the problems of objects and regions and their hysteresis, on an injected clock. */
#include "base/limit_events.h"
#include "unit/controller/fixture.h"

#include "controller/notify/message.h"

#define WEB "eu/shop/deployment/web"
#define PAY "eu/shop/circuit/pay"

static int64_t now_s;
static struct tick_result target, circuit; /* the results of every tick */
static struct metric_sums circuit_sums[STATUS_INTERVALS];
static uint32_t observed_replicas;
static bool ticking;

int64_t __wrap_clock_mono_ns(void);

int64_t
__wrap_clock_mono_ns(void)
{
	return now_s * NS_PER_S;
}

static void
get_status(struct cluster_status *ret)
{
	*ret = (struct cluster_status){ .id = 1,
		.leader_id = m.leader,
		.n_members = 1,
		.commit_index = 100,
		.is_elected = m.is_leader,
		.members = { { .id = 1, .connected = true } } };
}

static void
set_metrics(const char *members)
{
	target.input = json(m.f, "{\"metrics\":{%s}}", members);
}

static int
open_all(void **state)
{
	now_s += 1000; /* The limits that an earlier test reached have expired. */
	member_open_with_commands(state);
	m.get_status = get_status;
	observed_replicas = 4;
	ticking = true;
	target = (struct tick_result){ .proposed = 4,
		.desired = 4,
		.guard = "",
		.evidence.warm = true,
		.spec = { .min = 1, .max = 9, .needs_metrics = true, .changed_s = now_s } };
	circuit = (struct tick_result){ .state = ROW_CLOSED };
	circuit_sums[0] = (struct metric_sums){ 0 };
	set_metrics("\"request_rate\":10");
	return 0;
}

TEST_FIXTURE(open_all, member_close);

static void
tick_target(const char *key)
{
	status_cache_update_target(m.seen, str_from_c(key), now_s, &target,
	    &(struct pipeline_observed){ .known = true, .replicas = observed_replicas });
}

/* Ticks and scans once per second, and returns the types of the problems at the end. */
static const char *
after(int seconds)
{
	struct problem_list list = { 0 };
	const char *types = "";

	while (seconds-- > 0) {
		now_s++;
		if (ticking) {
			tick_target(WEB);
			status_cache_update_circuit(m.seen, STR(PAY), now_s, &circuit,
			    circuit_sums);
			status_cache_sweep(m.seen, ROW_TARGET, now_s);
			status_cache_sweep(m.seen, ROW_CIRCUIT, now_s);
		}
		list = health_problems(m.health);
	}
	for (size_t i = 0; i < list.n; i++) {
		assert_true(list.items[i].cause[0] != '\0' && list.items[i].remedy[0] != '\0');
		if (problem_types[list.items[i].type].category != CATEGORY_AGENT)
			types = arena_printf(m.f->arena, "%s%s%s", types, types[0] ? " " : "",
			    problem_types[list.items[i].type].name);
	}
	return types;
}

TEST(health_is_unknown_only_while_objects_await_a_tick)
{
	assert_true(report_has("\"healthy\""));
	does(m.f, STATE_PUT_TARGET, json(m.f, "{\"key\":\"" WEB "\",\"spec\":{\"min\":1}}"));
	assert_true(report_has("\"unknown\""));
	assert_string_equal(after(1), "");
	assert_true(report_has("\"healthy\""));
}

TEST(error_rate_needs_evidence_and_does_not_flap)
{
	static const struct {
		uint64_t calls, errors;
		bool high;
	} steps[] = { { 3, 1, false }, { 1000, 40, false }, { 100, 14, true }, { 1000, 40, true },
		{ 1000, 20, false }, { 1000, 40, false }, { 6, 6, true }, { 0, 0, false } };

	for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
		circuit.calls = steps[i].calls;
		circuit.errors = steps[i].errors;
		assert_string_equal(after(20), steps[i].high ? "high_error_rate" : "");
	}
	circuit = (struct tick_result){ .state = ROW_OPEN, .calls = 50, .errors = 50 };
	assert_string_equal(after(20), "circuit_open");
	circuit.mode = BREAKER_OBSERVE;
	assert_string_equal(after(20), "high_error_rate");
}

TEST(rejections_are_a_problem_while_an_agent_limits_calls)
{
	static const struct {
		uint64_t rejected;
		const char *item, *problems;
	} steps[] = { { 200, "\"state\":\"open\"", "high_error_rate" }, { 1, "\"limit\":4", "" },
		{ 300, "\"limit\":4", "high_error_rate" } };
	struct wire_report report;

	for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
		wire_report_read(json(m.f,
				     "{\"agent\":\"a\",\"local_breakers\":[{\"key\":\"" PAY
				     "\",%s}]}",
				     steps[i].item),
		    &report);
		local_breakers_update(m.registry, &report, clock_mono_ns());
		circuit_sums[0].requests = 100;
		circuit_sums[0].rejected = steps[i].rejected;
		assert_string_equal(after(20), steps[i].problems);
	}
	assert_true(report_has("75% of its calls were rejected"));
	circuit_sums[0].rejected = 0;
	assert_string_equal(after(20), "");
}

TEST(queried_error_rate_is_weighed_by_the_request_rate)
{
	set_metrics("\"error_rate\":0.33,\"request_rate\":0.05");
	assert_string_equal(after(20), "");
	set_metrics("\"error_rate\":0.14");
	assert_string_equal(after(1), "high_error_rate");
}

/* Gives the target a concurrency of 1 and calls of a second, so the rate is its need. */
static void
set_load(double rate)
{
	target.spec.enforcing = true;
	target.before = target.desired;
	target.input = json(m.f,
	    "{\"spec\":{\"concurrency\":1},\"metrics\":{\"request_rate\":%g},"
	    "\"capacity\":{\"rate\":%g,\"call_time_s\":1}}",
	    rate, rate);
}

/* Changes the size at one tick, and returns the problems two minutes later. */
static const char *
resize(uint32_t proposed, uint32_t desired)
{
	target.proposed = proposed;
	target.desired = desired;
	(void)after(1);
	target.before = desired;
	return after(120);
}

TEST(three_reversed_scale_ins_at_a_steady_load_are_an_oscillation)
{
	set_load(2);
	assert_string_equal(resize(2, 2), "");
	for (int i = 1; i <= 3; i++) {
		assert_string_equal(resize(5, 5), "");
		assert_string_equal(resize(2, 2), i < 3 ? "" : "target_oscillating");
	}
	assert_true(report_has("web oscillates between 2 and 5 replicas"));
	assert_string_equal(after(1800), "");
}

/* Gives the target a constant call rate, and a goal for CPU. */
static void
set_cpu(double average, unsigned ready)
{
	set_load(2);
	target.input = json(m.f,
	    "{\"spec\":{\"metrics\":[{\"resource\":\"cpu\",\"utilization\":70}]},"
	    "\"ready_replicas\":%u,\"metrics\":{\"request_rate\":2,\"cpu_avg\":%g}}",
	    ready, average);
}

TEST(average_that_lags_behind_a_scale_out_hides_no_oscillation)
{
	for (int i = 0; i <= 3; i++) {
		set_cpu(0.6, 2);
		(void)resize(4, 4);
		set_cpu(0.6, 4);
		(void)after(10);
		set_cpu(0.3, 4);
		assert_string_equal(resize(2, 2), i < 3 ? "" : "target_oscillating");
	}
}

TEST(reversals_with_a_cause_are_no_oscillation)
{
	enum { LOAD, FORECAST, SCHEDULE, BUDGET, OVERRIDE, PUSH, GAUGE, N_CAUSES };

	for (int cause = 0; cause < N_CAUSES; cause++)
		for (int i = 0; i < 5; i++) {
			set_load(2);
			if (cause == GAUGE)
				set_metrics("\"request_rate\":2,\"jobs\":7");
			assert_string_equal(resize(cause == BUDGET ? 5 : 2, 2), "");
			if (cause == LOAD)
				set_load(2.3);
			target.spec.overridden = cause == OVERRIDE;
			target.spec.activation += cause == PUSH;
			assert_string_equal(resize(cause == SCHEDULE ? 2 : 5, 5), "");
			target.spec.overridden = false;
			if (cause == FORECAST) /* The load arrives after the replicas. */
				set_load(4);
			assert_string_equal(after(10), "");
		}
}

TEST(lasting_low_utilization_is_reported_unless_a_scale_in_is_under_way)
{
	target.proposed = target.desired = 9;
	set_load(2.25); /* exactly 25% */
	assert_string_equal(after(1000), "");
	set_load(1);
	target.proposed = 2;
	target.guard = "stabilization";
	assert_string_equal(after(1000), "");
	target.guard = "untried_load";
	assert_string_equal(after(600), "");
	assert_string_equal(resize(2, 8), "");
	assert_string_equal(after(770), "");
	assert_string_equal(after(20), "target_overprovisioned");
	assert_true(report_has("Its utilization is 12%") && report_has("\"degraded\""));
	target.spec.overridden = true;
	assert_string_equal(after(1000), "");
}

TEST(minimum_that_keeps_idle_replicas_is_named_and_healthy)
{
	set_load(0);
	target.proposed = 1;
	target.spec.scheduled_min = 4;
	target.guard = "untried_load";
	assert_string_equal(after(910), "target_at_min");
	assert_true(report_has("by its schedule") && report_has("\"healthy\""));
	target.spec.min = 4;
	assert_string_equal(after(1), "target_at_min");
	assert_true(report_has("web is kept at 4 replicas by its min"));
}

TEST(utilization_is_that_of_the_highest_goal)
{
	static const struct {
		const char *metrics;
		double utilization;
	} cases[] = { { "\"cpu_avg\":0.4,\"jobs\":10", 0.25 }, /* Half of the replicas are ready. */
		{ "\"cpu_avg\":0.4,\"jobs\":60", 1.5 }, { "\"jobs\":60", -1 } };

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		target.input = json(m.f,
		    "{\"current_replicas\":4,\"ready_replicas\":2,\"metrics\":{%s},"
		    "\"spec\":{\"metrics\":[{\"resource\":\"cpu\",\"utilization\":80},"
		    "{\"name\":\"jobs\",\"per_replica\":10}]}}",
		    cases[i].metrics);
		tick_target(WEB);
		assert_float_equal(status_cache_find(m.seen, STR(WEB))->sizing.utilization,
		    cases[i].utilization, 1e-6);
	}
}

TEST(new_target_has_time_for_its_first_metrics)
{
	set_metrics("");
	target.failure = TICK_UNDEFINED;
	target.text = "no result";
	assert_string_equal(after(50), "");
	assert_true(health_is_found(m.health, STR("metrics_lost:" WEB)));
	assert_string_equal(after(30), "metrics_lost");
	set_metrics("\"request_rate\":0");
	assert_string_equal(after(60), "");
	set_metrics("\"request_rate\":5");
	assert_string_equal(after(20), "policy_failing");
}

TEST(first_replica_after_zero_has_time_for_its_metrics)
{
	target.before = target.desired;
	observed_replicas = 0;
	assert_string_equal(after(200), "");
	observed_replicas = 1;
	target.evidence.n_missing_metrics = 1;
	target.evidence.missing_metrics = "cpu_avg is missing";
	assert_string_equal(after(110), "");
	assert_string_equal(after(20), "metrics_lost");
}

TEST(target_without_a_ready_replica_is_not_healthy)
{
	target.spec.ready_timeout_s = 300;
	target.has_unready_replica = true;
	assert_string_equal(after(290), "");
	assert_string_equal(after(20), "workload_problem");
	target.has_ready_replica = true;
	assert_string_equal(after(60), "");
	target.has_ready_replica = false;
	assert_string_equal(after(25), "");
	assert_string_equal(after(10), "workload_problem");
	assert_true(report_has("No replica of web is ready"));
}

/* Lists a problem for a minute after a pause, and returns its `listed_s`. */
static int64_t
listed_time_after(int pause_s)
{
	target.stuck = false;
	assert_string_equal(after(pause_s), "");
	target.stuck = true;
	assert_string_equal(after(61), "target_stuck");
	return health_problems(m.health).items[0].listed_s;
}

TEST(times_of_a_problem_add_up_if_it_returns_soon)
{
	assert_int_equal(listed_time_after(1), 60);
	assert_int_equal(listed_time_after(110), 120);
	assert_int_equal(listed_time_after(130), 60);
}

TEST(only_a_lasting_overlap_of_two_agents_is_listed)
{
	enum { OVERLAP_S = 20, CLONE_AT_S = 100, END_S = 170 };

	for (uint64_t i = 0; i < END_S; i++) {
		assert_true(liveness_admit_report(m.registry, STR("eu/n1"), 1, i, clock_mono_ns()));
		if (i < OVERLAP_S || i >= CLONE_AT_S)
			assert_true(liveness_admit_report(m.registry, STR("eu/n1"), 2, i,
			    clock_mono_ns()));
		liveness_expire(m.registry, clock_mono_ns());
		after(1);
		if (i < CLONE_AT_S)
			assert_int_equal(health_problems(m.health).n, 0);
	}
	assert_true(report_has("agent_duplicate_id"));
}

TEST(restarted_leader_waits_for_reports)
{
	m.rt.started_ns = now_s * NS_PER_S;
	target.spec.changed_s = now_s - 600;
	set_metrics("");
	assert_string_equal(after(25), "");
	assert_string_equal(after(10), "metrics_lost");
}

/* Returns the chat messages of the next seconds. */
static const char *
messages(struct outbox *outbox, int seconds)
{
	struct outbox_batch batch = { 0 };
	struct buf out = { 0 };
	const char *text;

	while (seconds-- > 0) {
		after(1);
		outbox_update(outbox, &(struct receiver_row){ .region = STR("*") },
		    &(struct outbox_input){ health_problems(m.health), m.health, true,
			clock_mono_ns(), clock_wall_ns() });
		outbox_take_changes(outbox, m.f->arena);
		if (!outbox_next(outbox, false, 0, &batch))
			continue;
		message_render(&(struct message){ .format = MESSAGE_SLACK,
				   .cluster = "c",
				   .batch = &batch },
		    &out);
		outbox_acknowledge(&batch, 0);
	}
	text = arena_strdup(m.f->arena, buf_cstr(&out));
	buf_fini(&out);
	return text;
}

static void
report_certificate(int64_t valid_s)
{
	const struct wire_report report = { .region = STR("eu"),
		.agent = STR("n1"),
		.status = json(m.f, "{\"certificate_expiring\":true,\"certificate_until\":%lld}",
		    (long long)(clock_wall_ns() + valid_s * NS_PER_S)) };

	liveness_set_status(liveness_touch(m.registry, STR("eu/n1"), clock_mono_ns()), &report, 0);
}

TEST(agent_that_only_repeats_a_report_is_down)
{
	size_t known, reporting;

	does(m.f, STATE_REGISTER_AGENT, json(m.f, "{\"agent\":\"n1\",\"region\":\"eu\"}"));
	for (uint64_t i = 0; i < 12; i++) {
		assert_true(liveness_admit_report(m.registry, STR("eu/n1"), 1, MIN(i, 6),
		    clock_mono_ns()));
		after(5);
		if (i <= 6)
			assert_false(report_has("agent_down"));
	}
	assert_true(report_has("agent_down"));
	liveness_count(m.registry, 10000, NULL, &known, &reporting);
	assert_int_equal(known, 1);
	assert_int_equal(reporting, 0);
}

TEST(only_a_recovery_is_sent_as_resolved)
{
	struct outbox outbox = { 0 };
	const char *text;

	report_certificate(3600);
	assert_non_null(strstr(messages(&outbox, 2), "expires soon"));
	report_certificate(-3600);
	text = messages(&outbox, 9);
	assert_true(strstr(text, "has expired") != NULL && strstr(text, "soon") == NULL);
	liveness_expire(m.registry, clock_mono_ns() + LIVENESS_TTL_MS * NS_PER_MS);
	text = messages(&outbox, 20);
	assert_true(strstr(text, "agent is gone") != NULL && strstr(text, "resolved") == NULL);
	outbox_fini(&outbox);
}

TEST(unready_replicas_are_not_lost_metrics)
{
	static const char *const lines[] = { "freshness 4 (only 2 of 4 replicas are ready)",
		"freshness 4 (no agent reports metrics)" };

	target.guard = "freshness";
	target.n_trace = 1;
	target.trace = &lines[0];
	assert_string_equal(after(100), "");
	target.trace = &lines[1];
	assert_string_equal(after(1), "metrics_lost");
}

TEST(causes_are_all_listed_but_not_their_effects)
{
	target.failure = TICK_UNDEFINED;
	target.text = "no result";
	target.evidence = (struct decision_evidence){ .warm = true,
		.n_missing_metrics = 1,
		.missing_metrics = "a is missing",
		.n_query_errors = 1,
		.query_error = "a: bad" };
	assert_string_equal(after(100), "query_failing");
	target.evidence.n_missing_metrics = 2;
	target.failure = TICK_ERROR;
	target.stuck = true;
	target.has_failed_trial = true;
	set_metrics("\"error_rate\":0.5");
	assert_string_equal(after(1),
	    "target_stuck query_failing metrics_lost policy_failing scale_out_ineffective");
}

TEST(failed_step_is_listed_for_as_long_as_the_slo_is_missed)
{
	target.spec.slo_ms = 300;
	set_metrics("\"p99_latency_ms\":900");
	assert_string_equal(after(20), "");
	target.has_failed_trial = true;
	assert_string_equal(after(1), "scale_out_ineffective");
	target.has_failed_trial = false;
	assert_string_equal(after(600), "scale_out_ineffective");
	set_metrics("\"p99_latency_ms\":200");
	assert_string_equal(after(20), "");
}

TEST(failures_beside_idle_workers_are_no_overload)
{
	target.spec.self_tuning = target.spec.states_capacity = true;
	target.symptom = SYMPTOM_COLLAPSE;
	target.input = json(m.f,
	    "{\"metrics\":{\"error_rate\":1},\"capacity\":{\"has_free_workers\":true}}");
	assert_string_equal(after(100), "high_error_rate");
}

TEST(hidden_overload_is_a_problem_and_explains_lost_metrics)
{
	target.spec.self_tuning = target.spec.states_capacity = true;
	assert_string_equal(after(100), "");
	target.symptom = SYMPTOM_STALLED_SCRAPES;
	assert_string_equal(after(1), "target_overloaded");
	target.evidence.n_missing_metrics = 1;
	target.evidence.missing_metrics = "request_rate from promql is missing";
	target.evidence.lacks_query_result = true;
	assert_string_equal(after(1), "target_overloaded");
	assert_true(report_has("metrics are missing meanwhile"));
	assert_false(report_has("Start the exporter"));
	target.symptom = SYMPTOM_NONE;
	assert_non_null(strstr(after(20), "metrics_lost"));
	assert_true(report_has("Start the exporter"));
}

TEST(missing_statement_and_measured_limit_are_reported_with_their_numbers)
{
	target.spec.self_tuning = true;
	target.input = json(m.f,
	    "{\"metrics\":{\"request_rate\":10},\"capacity\":{\"proven\":2.75}}");
	assert_string_equal(after(100), "capacity_unknown");
	assert_true(report_has("2.75"));
	target.input = json(m.f,
	    "{\"metrics\":{\"request_rate\":10},\"capacity\":{\"measured_limit\":4.1}}");
	assert_string_equal(after(100), "capacity_measured");
	assert_true(report_has("4.1"));
}

TEST(maximum_is_a_problem_only_if_more_is_needed)
{
	target.proposed = target.desired = 9;
	assert_string_equal(after(60), "");
	target.proposed = 12;
	assert_string_equal(after(10), "");
	assert_string_equal(after(10), "target_at_max");
	target.proposed = 9;
	assert_string_equal(after(20), "target_at_max");
	assert_string_equal(after(20), "");
	target.spec.slo_ms = 300;
	set_metrics("\"request_rate\":10,\"p99_latency_ms\":900");
	assert_string_equal(after(20), "target_at_max");
	assert_true(report_has("violates its SLO"));
}

/* Adds a match of a new definition. It is valid until the next one is added. */
static struct rule_match *
add_match(struct tick_result *result, enum rule_kind kind, double value)
{
	size_t n = result->rules.matches.n;

	avec_push(m.f->arena, &result->rules.matches,
	    ((struct rule_match){ .kind = kind,
		.origin = { "rules.a", "a.rego", (unsigned)n + 1, LEVEL_REGION, "eu" },
		.rule = n,
		.reason = "why",
		.value = value }));
	return &vec_last(&result->rules.matches);
}

TEST(ceiling_or_hold_is_a_problem_only_below_the_need)
{
	struct rule_match *match = add_match(&target, RULE_AT_MOST, 4);

	assert_string_equal(after(60), "");
	target.proposed = 7;
	assert_string_equal(after(20), "target_at_max");
	assert_true(report_has("at_most 4: why (eu: a.rego:1)"));
	match->value = 6; /* Something else delays the scale-out. */
	assert_string_equal(after(60), "");
	match->kind = RULE_NO_SCALE_OUT;
	assert_string_equal(after(20), "target_at_max");
}

TEST(reserve_of_a_rule_is_not_overprovisioning)
{
	struct rule_match *match = add_match(&target, RULE_HEADROOM, 4);

	set_load(0.5);
	assert_string_equal(after(910), "");
	match->kind = RULE_AT_LEAST;
	assert_string_equal(after(910), "target_at_min");
	assert_true(report_has("a.rego:1") && report_has("\"healthy\""));
	match->kind = RULE_NO_SCALE_IN;
	assert_string_equal(after(200), "target_at_min");
	match->kind = RULE_AT_LEAST;
	match->value = 2;
	assert_string_equal(after(910), "target_overprovisioned");
}

TEST(target_that_rules_size_needs_no_goal)
{
	target.spec.self_tuning = true;
	add_match(&target, RULE_NEEDS, 4);
	assert_string_equal(after(100), "");
	target.failure = TICK_UNDEFINED;
	target.text = "undefined";
	add_match(&target, RULE_AT_LEAST, 4);
	assert_string_equal(after(100), "");
	target.spec.states_capacity = true;
	assert_string_equal(after(100), "policy_failing");
}

TEST(overruled_limit_is_a_warning_unless_the_order_is_intended)
{
	struct rule_match *match = add_match(&target, RULE_AT_MOST, 2);

	target.spec.enforcing = true;
	match->effect = RULE_OVERRULED;
	match->overruled_by = "the minimum";
	assert_string_equal(after(10), "");
	assert_string_equal(after(10), "rule_violated");
	assert_true(report_has("the minimum") && report_has("\"degraded\""));
	match->overruled_by = "why (eu: a.rego:2)";
	add_match(&target, RULE_AT_LEAST, 4)->effect = RULE_DECIDED;
	assert_string_equal(after(60), "rule_overruled");
	target.spec.overridden = true;
	assert_string_equal(after(60), "");
}

TEST(lasting_hold_for_the_metric_of_a_rule_is_reported)
{
	target.guard = "missing_metric";
	target.trace = (const char *const[]){ "missing_metric 4 (a.rego:1 reads jobs)" };
	target.n_trace = 1;
	assert_string_equal(after(60), "");
	assert_string_equal(after(20), "metrics_lost");
	assert_true(report_has("a.rego:1 reads jobs"));
}

TEST(failed_rule_is_reported_with_its_line)
{
	struct rule_failure failure = { { "rules.a", "a.rego", 7, LEVEL_GLOBAL, "*" }, ERR_EVAL,
		"conflict" };

	for (int i = 0; i < 5; i++)
		avec_push(m.f->arena, &target.rules.failures, failure);
	avec_push(m.f->arena, &circuit.rules.failures, failure);
	assert_string_equal(after(1), "policy_failing policy_failing");
	assert_true(report_has("*: a.rego:7: conflict; and 2 more"));
	assert_true(report_has("regent bundle rollback --region '*'."));
	assert_true(report_has("Scale-in is blocked") && report_has("neither trips"));
}

TEST(kept_ceiling_is_reported_with_its_number)
{
	const struct rule_origin origin = { "rules.a", "a.rego", 7, LEVEL_GLOBAL, "*", 1 };

	avec_push(m.f->arena, &target.rules.kept,
	    ((struct kept_ceiling){ origin, "db", 10, "jobs is missing" }));
	after(1);
	assert_string_equal(after(20), "metrics_lost");
	assert_true(report_has("at_most 10: db (*: a.rego:7) cannot be evaluated: jobs is"));
	target.rules.kept.items[0].gap = NULL;
	avec_push(m.f->arena, &target.rules.failures,
	    ((struct rule_failure){ origin, ERR_EVAL, "conflict" }));
	after(1);
	assert_true(report_has("removes no replica: at_most 10: db (*: a.rego:7)"));
}

TEST(warnings_keep_their_identity_and_are_bounded)
{
	struct rule_match *match = add_match(&circuit, RULE_WARN, 0);

	assert_string_equal(after(1), "policy_warning");
	match->reason = "another text";
	match->n_omitted = 3;
	assert_string_equal(after(1), "policy_warning");
	assert_true(report_has("pay: another text; and 3 more"));
	for (int i = 0; i <= RULE_WARNINGS_MAX; i++)
		add_match(&circuit, RULE_WARN, 0);
	after(1);
	assert_int_equal(health_problems(m.health).n, RULE_WARNINGS_MAX);
	assert_true(report_has("not listed: 2"));
	circuit.rules.matches.n = 0;
	assert_string_equal(after(40), "");
}

/* Returns a page of the command from which an agent writes the status of custom resources. */
static struct wire_resource_status
resource_status(struct str cursor)
{
	struct wire_resource_status page;

	send_command(arena_printf(m.f->arena,
			 "{\"cmd\":\"resource status\","
			 "\"args\":{\"region\":\"eu\",\"cursor\":\"" STR_FMT "\"}}",
			 STR_ARG(cursor)),
	    STR(""));
	expect_outcome(OK, NULL);
	wire_resource_status_read(m.response.result, &page);
	return page;
}

static const char *
json_text(struct value v)
{
	struct buf out = { 0 };

	value_to_json(v, JSON_COMPACT, &out);
	return buf_move(m.f->arena, &out).p;
}

TEST(custom_resource_gets_its_problems_without_their_private_causes)
{
	target.is_managed = true;
	target.actuator = value_string_c("n1");
	add_match(&circuit, RULE_WARN, 0);
	liveness_touch(m.registry, STR("us/n1"), clock_mono_ns());
	assert_string_equal(after(11), "actuator_missing policy_warning");
	assert_true(report_has("runs in region us"));
	assert_non_null(strstr(json_text(resource_status(STR("")).objects), "actuator_missing"));
	assert_null(strstr(json_text(m.response.result), "region us"));
	assert_null(strstr(json_text(m.response.result), "policy_warning"));
	assert_false(resource_status(STR("")).is_stalled);
	ticking = false;
	after(60);
	assert_true(resource_status(STR("")).is_stalled);
}

TEST(pages_of_resources_with_many_problems_fit_a_message)
{
	enum { N_TARGETS = 400 };
	struct wire_resource_status page = { .next = STR("") };
	size_t n_objects = 0;

	target.is_managed = true;
	for (int i = 0; i < RULE_WARNINGS_MAX; i++)
		add_match(&target, RULE_WARN, 0)->reason = arena_printf(m.f->arena, "%0400d", i);
	after(1);
	for (int i = 1; i < N_TARGETS; i++)
		tick_target(arena_printf(m.f->arena, WEB "-%d", i));
	do {
		page = resource_status(page.next);
		assert_in_range(strlen(json_text(page.objects)), 1000, WIRE_AGENT_MAX / 2);
		n_objects += page.objects.len;
	} while (page.next.len != 0);
	assert_int_equal(n_objects, N_TARGETS);
}

TEST(other_region_of_an_agent_needs_a_role_there)
{
	target.actuator = value_string_c("n1");
	assert_string_equal(after(1), "");
	assert_string_equal(after(10), "actuator_missing");
	liveness_touch(m.registry, STR("us/n1"), clock_mono_ns());
	assert_true(report_has("runs in region us"));
	m.rbac_enforced = true;
	does(m.f, STATE_GRANT_ROLE,
	    json(m.f,
		"{\"principal\":\"1000@1\",\"region\":\"eu\","
		"\"namespace\":\"mail\",\"role\":\"viewer\"}"));
	assert_true(report_has("\"healthy\"") && !report_has("web"));
	does(m.f, STATE_GRANT_ROLE,
	    json(m.f,
		"{\"principal\":\"1000@1\",\"region\":\"eu\","
		"\"namespace\":\"shop\",\"role\":\"viewer\"}"));
	assert_true(report_has("No agent n1") && !report_has("region us"));
}

static void
report_pool_problem(const char *fields)
{
	struct wire_report report;

	wire_report_read(json(m.f,
			     "{\"region\":\"eu\",\"agent\":\"n1\",\"hooks\":[{\"key\":\"" WEB
			     "\",\"reason\":\"PoolDegraded\",\"message\":\"no such file\"%s}]}",
			     fields),
	    &report);
	liveness_touch(m.registry, STR("eu/n1"), clock_mono_ns());
	actuation_status_update(m.registry, &report, 0, clock_mono_ns());
}

TEST(remedy_for_a_failing_pool_hook_is_on_the_agent)
{
	does(m.f, STATE_REGISTER_AGENT, json(m.f, "{\"agent\":\"n1\",\"region\":\"eu\"}"));
	target.actuator = value_string_c("n1");
	report_pool_problem("");
	assert_string_equal(after(2), "workload_problem");
	assert_true(report_has("Fix the workload"));
	report_pool_problem(",\"observe_error\":\"no such file\"");
	after(2);
	assert_true(report_has("regent-agent --check") && !report_has("platform"));
	target.stuck = true;
	assert_non_null(strstr(after(2), "target_stuck"));
	assert_true(report_has("regent-agent --check") && !report_has("platform"));
}

TEST(reached_quota_is_listed_until_a_row_is_deleted)
{
	const int share = STATE_GRANTS_MAX * 3 / 4;

	does(m.f, STATE_PUT_TARGET, json(m.f, "{\"key\":\"" WEB "\",\"spec\":{\"min\":1}}"));
	does(m.f, STATE_PUT_TARGET, json(m.f, "{\"key\":\"us/a/b/c\",\"spec\":{\"min\":1}}"));
	for (int i = 0; i < share; i++)
		does(m.f, STATE_GRANT_ROLE,
		    json(m.f,
			"{\"principal\":\"u%d\",\"region\":\"eu\","
			"\"role\":\"viewer\"}",
			i));
	/* So many grants also fill the shares of the test's small audit log. */
	assert_non_null(strstr(after(1), "quota_reached"));
	assert_true(report_has("Region eu has reached its quota") && !report_has("\"key\""));
	does(m.f, STATE_REVOKE_ROLE, json(m.f, "{\"principal\":\"u0\",\"region\":\"eu\"}"));
	(void)after(10); /* A large scan pauses the next for up to 9 s, by its real CPU time. */
	assert_false(report_has("Region eu has reached its quota"));
}

TEST(limit_is_listed_while_it_is_sustained)
{
	for (int round = 0; round < 3; round++) {
		assert_string_equal(after(LIMIT_GAP_S + 1), "");
		for (int i = 1; i < LIMIT_SUSTAINED_S; i++) {
			limit_reached(LIMIT_ID_PUBLISH_QUEUE);
			limit_reached(LIMIT_ID_HOST_SHARE);
			assert_string_equal(after(1), "");
		}
	}
	limit_reached(LIMIT_ID_HOST_SHARE);
	assert_string_equal(after(1), "limit_enforced");
	assert_true(report_has("\"healthy\"") && report_has("one source address"));
	limit_reached(LIMIT_ID_PUBLISH_QUEUE);
	assert_string_equal(after(1), "quota_reached limit_enforced");
	assert_string_equal(after(2 * LIMIT_GAP_S), "");
}

TEST(limit_is_shown_only_to_its_scope)
{
	does(m.f, STATE_PUT_TARGET, json(m.f, "{\"key\":\"" WEB "\",\"spec\":{\"min\":1}}"));
	limit_reached_in(LIMIT_ID_FORECASTS, STR("eu/shop"));
	limit_reached_in(LIMIT_ID_CPU, STR("eu/mail"));
	limit_reached_in(LIMIT_ID_QUERIES, STR("unknown"));
	limit_reached(LIMIT_ID_METRICS);
	assert_string_equal(after(1), "quota_reached quota_reached quota_reached");
	m.rbac_enforced = true;
	does(m.f, STATE_GRANT_ROLE,
	    json(m.f,
		"{\"principal\":\"1000@1\",\"region\":\"eu\","
		"\"namespace\":\"shop\",\"role\":\"viewer\"}"));
	assert_true(report_has("forecast checkpoints"));
	assert_false(report_has("CPU time") || report_has("disk space"));
	assert_string_equal(after(600), "quota_reached");
	assert_string_equal(after(61), "");
}

TEST(every_counted_limit_becomes_a_problem)
{
	for (int i = 0; i < LIMIT_SUSTAINED_S; i++, now_s++)
		for (enum limit_id id = 0; id < LIMIT_ID__COUNT; id++)
			limit_reached(id);
	(void)after(1);
	for (enum limit_id id = 0; id < LIMIT_ID__COUNT; id++)
		assert_true(report_has(arena_printf(m.f->arena, ":%s\"", limit_infos[id].name)));
}

TEST(truncated_report_has_every_type)
{
	target.stuck = true;
	for (int i = 0; i < 600; i++)
		tick_target(arena_printf(m.f->arena, "region-%d/n/deployment/d", i));
	target.anomaly = "about 1";
	tick_target(WEB);
	assert_true(report_has("target_anomaly") && report_has("\"problems_omitted\":102"));
	assert_true(metric_value(m.rt.metrics, METRIC_PROBLEMS, "target_stuck", "critical") == 601);
}

TEST(new_leader_is_not_healthy_while_a_problem_lasts)
{
	does(m.f, STATE_PUT_TARGET, json(m.f, "{\"key\":\"" WEB "\",\"spec\":{\"min\":1}}"));
	target.spec.changed_s = now_s - 600;
	target.actuator = json(m.f, "{\"pool\":\"gpu\"}");
	assert_string_equal(after(1), "");
	assert_true(report_has("\"unknown\""));
	status_cache_clear(m.seen);
	target.desired = 9;
	target.proposed = 12;
	assert_string_equal(after(1), "target_at_max");
}

TEST(tripping_circuit_is_one_problem_until_it_is_forced)
{
	does(m.f, STATE_PUT_CIRCUIT,
	    json(m.f, "{\"key\":\"" PAY "\",\"spec\":{\"service\":\"p\"}}"));
	circuit.calls = circuit.errors = 100;
	assert_string_equal(after(6), "");
	circuit.state = ROW_OPEN;
	assert_string_equal(after(1), "circuit_open");
	does(m.f, STATE_OVERRIDE_CIRCUIT, json(m.f, "{\"key\":\"" PAY "\",\"state\":\"closed\"}"));
	assert_false(report_has("circuit_open"));
}

/* Commits a half-open circuit with this status. Returns true if its problem is an overload. */
static bool
is_overload_with(const char *status)
{
	does(m.f, STATE_DECIDE,
	    json(m.f,
		"{\"rows\":[{\"kind\":\"circuit\",\"key\":\"" PAY "\",\"revision\":%llu,"
		"\"activation\":0,\"version\":0,\"tick\":%lld,"
		"\"circuit\":{\"state\":\"half_open\"},\"reason\":\"r\",\"status\":%s}]}",
		(unsigned long long)number_of(m.f, STATE_TABLE_CIRCUIT, PAY, "revision"),
		(long long)clock_wall_ns(), status));
	circuit.state = ROW_HALF_OPEN;
	assert_string_equal(after(2), "circuit_open");
	return health_problems(m.health).items[0].is_overload;
}

TEST(circuit_waits_for_a_scale_out_only_while_load_may_be_the_cause)
{
	does(m.f, STATE_PUT_CIRCUIT,
	    json(m.f, "{\"key\":\"" PAY "\",\"spec\":{\"service\":\"p\"}}"));
	assert_true(is_overload_with("{}"));
	assert_false(is_overload_with("{\"limited_by\":\"no_help\"}"));
}

TEST(agent_cannot_forge_ids_or_lines)
{
	const struct wire_report report = { .region = STR("eu"),
		.agent = STR("n1"),
		.status = json(m.f,
		    "{\"sources\":[{\"name\":\"a\\u00001\",\"error\":\"x\\n! y\"},"
		    "{\"name\":\"a\\u00002\",\"error\":\"x\"},"
		    "{\"name\":\"%3000d\",\"error\":\"x\"}]}",
		    0) };
	struct problem_list list;

	liveness_set_status(liveness_touch(m.registry, STR("eu/n1"), clock_mono_ns()), &report, 0);
	list = health_problems(m.health);
	assert_int_equal(list.n, 3);
	for (size_t i = 0; i < list.n; i++) {
		assert_string_not_equal(list.items[i].id, list.items[(i + 1) % list.n].id);
		assert_true(strlen(list.items[i].id) < 600);
		assert_null(strchr(list.items[i].cause, '\n'));
	}
}
