/* Tests the claim that `budget` rules give a target, and the limit from its allowance. */
#include "unit/decision/pipeline/fixture.h"

#define KEY "eu/shop/deployment/web"
#define GLOBAL "# scope *\n"
#define REGION "# scope eu\n"
#define TEAM "# scope eu/shop\n"
#define DB "package rules.db\n" REGION "budget[\"db\"] := {\"max\": 20, \"weight\": 2}"
#define OTHER(scope, rule) "\npackage rules.other\n" scope rule
/* The target has 6 replicas, and needs 8. A team created it long ago. */
#define ROW(spec, more) \
	"{\"key\": \"" KEY "\", \"desired\": 6, \"tick\": 5, \"changed\": {\"time\": 1}, " \
	"\"decided\": {}, \"spec\": {\"max\": 50, " \
	"\"metrics\": [{\"name\": \"request_rate\", \"per_replica\": 10}], " spec "}" more "}"
#define MIN_2 "\"min\": 2"

static void
begin(struct fixture *w, const char *rules, const char *row)
{
	fixture_init(w, rules, "{}", row);
	fixture_calls(w, "a", KEY, 60, 80, 0);
	w->observed = (struct pipeline_observed){ true, 6, w->tick.tick_ns };
}

/* Runs a tick at the same load, with the gauge `jobs` unless that is negative. */
static void
run(struct fixture *w, double jobs)
{
	const struct metric_gauge gauge = { .name = STR("jobs"), .value = jobs };

	w->observed.at_ns = w->tick.tick_ns;
	fixture_target(w);
	for (int64_t s = fixture_now(w) - 10; s < fixture_now(w); s++)
		fixture_report(w, "a",
		    &(struct metric_bucket){ .key = STR(KEY),
			.start_s = s,
			.sums = { .requests = 80 },
			.gauges = &gauge,
			.n_gauges = jobs < 0 ? 0 : 1 });
}

static void
allow(struct fixture *w, uint64_t replicas)
{
	w->tick.allowance = (struct row_allowance){
		.known = true, .replicas = replicas, .granted = UINT64_MAX
	};
}

static void
set_field(struct fixture *w, const char *name, const char *json)
{
	w->row = value_object_with(w->arena, w->row, value_string_c(name), fixture_json(w, json));
}

TEST(allowance_limits_the_target_and_is_replayed)
{
	struct fixture w;

	begin(&w, DB, ROW(MIN_2, ""));
	allow(&w, 4);
	fixture_target(&w);
	assert_int_equal(w.result.desired, 4);
	assert_int_equal(w.result.claim.wanted, 8);
	assert_string_equal(w.result.guard, "budget");
	assert_non_null(strstr(fixture_text(&w, w.result.row, "reason"),
	    "the rule \"db\" (eu: policy.rego:3) has a budget of 20, with room for 4"));
	fixture_fini(&w);
}

TEST(canary_has_the_budgets_of_the_active_version_and_is_replayed)
{
	static const char *const candidates[] = {
		"package rules.db\n" REGION "budget[\"renamed\"] := {\"max\": 20, \"weight\": 2}",
		"package rules.db\n" REGION "budget[\"db\"] := {\"max\": 90}",
		"package rules.db\n" REGION "budget[\"db\"] := input.deployment",
		"package rules.floor\n" REGION "at_least[\"x\"] := 2",
	};

	for (size_t i = 0; i < ARRAY_LEN(candidates); i++) {
		const struct budget_membership *m;
		struct policy *active;
		struct fixture w;

		begin(&w, DB, ROW(MIN_2, ""));
		active = w.policy;
		assert_int_equal(fixture_policy_try(&w, candidates[i], "{}", NULL), OK);
		w.tick.budgets = (struct budget_source){ true, active, VALUE_UNDEF };
		allow(&w, 7);
		fixture_target(&w);
		m = w.result.claim.memberships;
		assert_int_equal(w.result.claim.n_memberships, 1);
		assert_true(str_eq_c(m->reason, "db"));
		assert_int_equal(m->terms.max / m->terms.weight, 10);
		assert_int_equal(w.result.desired, 7);
		assert_non_null(strstr(fixture_text(&w, w.result.row, "reason"),
		    "the rule \"db\" (eu: policy.rego:3) has a budget of 20, with room for 7"));
		policy_free(active);
		fixture_fini(&w);
	}
}

TEST(failure_of_another_rule_does_not_keep_a_budget_that_has_ended)
{
	struct fixture w;

	begin(&w, DB " if input.spec.min == 2\nat_least.x := input.deployment", ROW(MIN_2, ""));
	run(&w, -1);
	assert_int_equal(w.result.claim.memberships[0].source, ROW_TERMS_CURRENT);
	set_field(&w, "spec", "{\"min\": 3, \"max\": 50}");
	run(&w, -1);
	assert_int_equal(w.result.claim.n_memberships, 0);
	fixture_fini(&w);
}

TEST(error_of_a_built_in_function_keeps_a_budget)
{
	struct fixture w;

	begin(&w, DB " if 1 / (3 - input.spec.min) > 0", ROW(MIN_2, ""));
	run(&w, -1);
	set_field(&w, "spec", "{\"min\": 3, \"max\": 50}");
	run(&w, -1);
	assert_int_equal(w.result.claim.memberships[0].source, ROW_TERMS_KEPT);
	assert_non_null(strstr(w.result.rules.failures.items[0].text, "divide by zero"));
	fixture_fini(&w);
}

TEST(whole_budget_limits_a_target_without_an_allowance)
{
	struct fixture w;

	begin(&w, "package rules.db\nbudget[\"db\"] := {\"max\": 0.7, \"weight\": 0.1}",
	    ROW(MIN_2, ""));
	fixture_target(&w);
	assert_int_equal(w.result.desired, 7);
	fixture_fini(&w);
}

TEST(floor_depends_on_its_source)
{
	static const struct {
		const char *rules, *row;
		uint32_t floor, approved;
	} cases[] = {
		{ DB, ROW(MIN_2, ""), 2, 0 },
		{ DB, ROW(MIN_2, ", \"author_level\": 1"), 2, 2 },
		{ DB, ROW("\"min\": 0", ""), 1, 0 },
		{ DB, ROW(MIN_2 ", \"mode\": \"observe\"", ", \"author_level\": 2"), 6, 0 },
		{ DB, ROW(MIN_2, ", \"override\": {\"kind\": \"set\", \"replicas\": 6}"), 6, 0 },
		{ DB,
		    ROW(MIN_2,
			", \"override\": {\"kind\": \"set\", \"replicas\": 6, \"author_level\": 1}"),
		    6, 6 },
		/* An operator's pause approves nothing, and a team's override is not the spec. */
		{ DB,
		    ROW(MIN_2,
			", \"override\": {\"kind\": \"pause\", \"replicas\": 6, \"author_level\": 1}"),
		    6, 0 },
		{ DB,
		    ROW(MIN_2,
			", \"author_level\": 1, \"override\": {\"kind\": \"set\", \"replicas\": 6}"),
		    6, 2 },
		{ DB OTHER(TEAM, "at_least[\"x\"] := 5"), ROW(MIN_2, ""), 2, 0 },
		{ DB OTHER(TEAM, "no_scale_in contains \"x\""), ROW(MIN_2, ""), 2, 0 },
		{ DB OTHER(TEAM, "at_least[\"x\"] := input.labels"), ROW(MIN_2, ""), 2, 0 },
		{ DB OTHER(REGION, "at_least[\"x\"] := 5"), ROW(MIN_2, ""), 5, 5 },
		{ DB OTHER(GLOBAL, "no_scale_in contains \"x\""), ROW(MIN_2, ""), 6, 0 },
		/* A floor that rests on missing data displaces nobody. */
		{ DB OTHER(REGION, "at_least[\"x\"] := 5 if not input.metrics.jobs"),
		    ROW(MIN_2, ""), 5, 0 },
		/* The failed package may have been a floor. */
		{ DB OTHER(GLOBAL, "at_least[\"x\"] := input.labels"), ROW(MIN_2, ""), 6, 0 },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct fixture w;

		begin(&w, cases[i].rules, cases[i].row);
		allow(&w, 0);
		fixture_target(&w);
		if (w.result.claim.memberships[0].floor != cases[i].floor ||
		    w.result.claim.memberships[0].approved != cases[i].approved)
			fail_msg("case %zu: floor %u, approved %u", i,
			    w.result.claim.memberships[0].floor,
			    w.result.claim.memberships[0].approved);
		assert_true(w.result.claim.is_observed || w.result.desired == cases[i].floor);
		fixture_fini(&w);
	}
}

/* Otherwise the member that has gained the replicas under the bad version would keep them. */
TEST(rollback_of_the_budgets_scope_takes_its_replicas_back_but_that_of_a_team_does_not)
{
	static const struct {
		const char *rules;
		enum scope_level rolled_back;
		uint32_t desired, approved;
	} cases[] = {
		{ DB, LEVEL_REGION, 9, 9 },
		{ DB OTHER(GLOBAL, "warn contains \"x\" if false"), LEVEL_GLOBAL, 9, 9 },
		{ DB OTHER(TEAM, "warn contains \"x\" if false"), LEVEL_NAMESPACE, 2, 0 },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct fixture w;

		begin(&w, cases[i].rules, ROW(MIN_2, ""));
		w.tick.active = policy_as_active(w.policy);
		set_field(&w, "restore",
		    arena_printf(w.arena,
			"{\"replicas\": 9, \"revision\": %llu, \"time\": %lld, \"reason\": \"r\"}",
			(unsigned long long)policy_layer(w.policy, cases[i].rolled_back)
			    ->activation,
			(long long)w.tick.tick_ns));
		allow(&w, 0);
		fixture_target(&w);
		assert_int_equal(w.result.claim.wanted, 9);
		assert_int_equal(w.result.claim.memberships[0].approved, cases[i].approved);
		assert_int_equal(w.result.claim.memberships[0].floor, cases[i].desired);
		fixture_fini(&w);
	}
}

TEST(extra_replicas_count_until_nobody_observes_them)
{
	struct fixture w;

	begin(&w, DB, ROW(MIN_2, ""));
	allow(&w, 6);
	w.observed.requested_known = true;
	w.observed.requested = 6;
	w.observed.replicas = 7;
	w.observed.stopping = 1;
	run(&w, -1);
	assert_int_equal(w.result.claim.held, 8);
	w.observed.known = false;
	run(&w, -1);
	assert_int_equal(w.result.claim.held, 6);
	fixture_fini(&w);
}

TEST(floor_in_a_budget_of_the_team_does_not_raise_an_outer_allowance)
{
	struct fixture w;

	begin(&w, DB OTHER(TEAM, "at_least[\"x\"] := 9\nbudget[\"own\"] := {\"max\": 1}"),
	    ROW(MIN_2, ""));
	allow(&w, 4);
	w.tick.allowance.budget = 1;
	fixture_target(&w);
	assert_int_equal(w.result.desired, 4);
	fixture_fini(&w);
}

static void
report_run(struct fixture *w, uint32_t desired, int64_t failing_s)
{
	w->observed.last_run = (struct scale_run_report){ w->tick.tick_ns, desired, failing_s != 0,
		failing_s };
}

TEST(unobserved_replicas_count_until_their_scale_in_has_succeeded_or_their_node_is_lost)
{
	for (int is_lost = 0; is_lost < 2; is_lost++) {
		struct fixture w;

		begin(&w, DB, ROW(MIN_2 ", \"actuator\": {\"agent\": \"a\"}", ""));
		w.observed.known = false;
		allow(&w, 2);
		for (int k = 0; k < 10; k++) {
			run(&w, -1);
			assert_int_equal(w.result.claim.held, 6);
			if (k != 0)
				report_run(&w, 2, 10 * k);
		}
		if (!is_lost)
			report_run(&w, 2, 0);
		for (int k = 0; k < (is_lost ? 6 : 1); k++)
			run(&w, -1);
		assert_int_equal(w.result.claim.held, 2);
		fixture_fini(&w);
	}
}

TEST(member_that_cannot_scale_preempts_nobody)
{
	struct fixture w;

	begin(&w, DB, ROW(MIN_2, ""));
	report_run(&w, 8, 5);
	run(&w, -1);
	assert_int_equal(w.result.claim.demand, 8);
	report_run(&w, 8, 30);
	run(&w, -1);
	assert_int_equal(w.result.claim.demand, 0);
	assert_int_equal(w.result.claim.unapplied, 2);
	w.observed.replicas = 8;
	for (int k = 1; k <= 18; k++) {
		report_run(&w, 8, 0);
		run(&w, -1);
		assert_int_equal(w.result.claim.demand, k < 18 ? 0 : 8);
	}
	w.observed.at_ns = w.tick.tick_ns - 60 * NS_PER_S;
	fixture_target(&w);
	assert_int_equal(w.result.claim.demand, 0);
	fixture_fini(&w);
}

/* Runs `n` ticks on a platform that applies each size, and has at most `ready` ready replicas. */
static void
run_with_ready(struct fixture *w, uint32_t ready, int n)
{
	for (int k = 0; k < n; k++) {
		w->observed.replicas = (uint32_t)fixture_int(w->row, "desired");
		w->observed.ready_known = true;
		w->observed.ready = MIN(ready, w->observed.replicas);
		run(w, -1);
	}
}

#define READY_IN_A_MINUTE ", \"settings\": {\"ready_timeout\": \"60s\"}"

TEST(replicas_that_miss_the_ready_timeout_are_no_demand_until_one_starts)
{
	struct fixture w;

	begin(&w, DB, ROW(MIN_2 READY_IN_A_MINUTE, ""));
	run_with_ready(&w, 6, 7);
	assert_int_equal(w.result.claim.unready, 0);
	assert_int_equal(w.result.claim.demand, 8);
	for (int round = 0; round < 2; round++) {
		run_with_ready(&w, 6, 1);
		assert_int_equal(w.result.claim.unready, 2 - round);
		assert_int_equal(w.result.claim.demand, 6);
		/* The member yields, and after a pause tests the release with one replica. */
		allow(&w, 6);
		run_with_ready(&w, 6, 17);
		assert_int_equal(w.result.claim.wanted, 8);
		assert_int_equal(w.result.claim.demand, 6);
		allow(&w, 7);
		run_with_ready(&w, 6, round == 0 ? 7 : 3);
		assert_int_equal(w.result.claim.demand, 7);
	}
	run_with_ready(&w, 7, 1);
	assert_int_equal(w.result.claim.demand, 8);
	fixture_fini(&w);
}

TEST(replica_that_restarts_gets_the_whole_ready_timeout)
{
	struct fixture w;

	begin(&w, DB, ROW(MIN_2 READY_IN_A_MINUTE, ""));
	for (int round = 0; round < 2; round++) {
		run_with_ready(&w, 8, 10);
		run_with_ready(&w, 5, 6);
		assert_int_equal(w.result.claim.unready, 0);
	}
	run_with_ready(&w, 5, 1);
	assert_int_equal(w.result.claim.unready, 3);
	run_with_ready(&w, 8, 1);
	assert_int_equal(w.result.claim.unready, 0);
	assert_int_equal(w.result.claim.demand, 8);
	fixture_fini(&w);
}

TEST(replicas_of_a_later_step_miss_their_own_ready_timeout)
{
	struct fixture w;

	begin(&w, DB, ROW(MIN_2 READY_IN_A_MINUTE, ""));
	allow(&w, 7);
	run_with_ready(&w, 6, 4);
	allow(&w, 8);
	run_with_ready(&w, 6, 4);
	assert_int_equal(w.result.claim.unready, 1);
	run_with_ready(&w, 6, 3);
	assert_int_equal(w.result.claim.unready, 2);
	fixture_fini(&w);
}

/* The fixture's load needs 8 replicas, and its rule can ask for more. */
TEST(later_need_is_demand_beside_an_unready_replica_for_one_more_timeout)
{
	static const uint32_t cases[][2] = { { 9, 6 }, { 20, 18 } }; /* The need, and the demand. */

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct fixture w;

		begin(&w,
		    "package rules.db\nbudget.db := {\"max\": 50}\n"
		    "needs.x := input.spec.parameters.need",
		    ROW(MIN_2 READY_IN_A_MINUTE, ""));
		run_with_ready(&w, 6, 8);
		assert_int_equal(w.result.claim.unready, 2);
		allow(&w, 8);
		w.row = value_object_with(w.arena, w.row, value_string_c("spec"),
		    value_object_with(w.arena, fixture_get(w.row, "spec"),
			value_string_c("parameters"),
			OBJECT(w.arena, { "need", value_int(cases[i][0]) })));
		run_with_ready(&w, 6, 2);
		assert_int_equal(w.result.claim.demand, cases[i][1]);
		run_with_ready(&w, 6, 6);
		assert_int_equal(w.result.claim.demand, 6);
		fixture_fini(&w);
	}
}

TEST(only_headroom_that_nothing_protects_can_go_to_a_peer)
{
#define LARGE "package rules.db\nbudget[\"db\"] := {\"max\": 50}\n"
#define DOUBLE LARGE "headroom.x := 2\n"
	static const struct {
		const char *rules;
		uint32_t wanted, reserved;
	} cases[] = {
		{ LARGE, 8, 8 },
		{ DOUBLE, 16, 8 },
		{ DOUBLE "at_least.x := 11", 16, 11 },
		{ DOUBLE "no_scale_in contains \"x\"", 16, 16 },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct fixture w;

		begin(&w, cases[i].rules, ROW(MIN_2, ""));
		run_with_ready(&w, 50, 3);
		assert_int_equal(w.result.claim.wanted, cases[i].wanted);
		assert_int_equal(w.result.claim.reserved, cases[i].reserved);
		assert_int_equal(w.result.claim.safe, 8);
		/* Without metrics, nothing shows that any replica is headroom. */
		for (int k = 0; k < 8; k++) {
			w.observed.at_ns = w.tick.tick_ns;
			fixture_target(&w);
		}
		assert_int_equal(w.result.claim.reserved, cases[i].wanted);
		fixture_fini(&w);
	}
}

TEST(member_that_loses_a_metric_keeps_its_terms_and_its_size)
{
	static const char *const rules[] = {
		"package rules.db\nbudget[\"db\"] := {\"max\": 20, \"priority\": 3} if input.metrics.jobs",
		"package rules.db\nbudget[\"db\"] := {\"max\": 20, \"priority\": "
		"object.get(input.metrics, \"jobs\", 0)}",
		/* This package fails without the metric. */
		"package rules.db\nbudget[\"db\"] := {\"max\": 20, \"priority\": "
		"object.get(input.metrics, \"jobs\", \"none\")}",
	};

	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		struct window_watch watch;
		struct fixture w;

		begin(&w, rules[i], ROW(MIN_2, ""));
		set_field(&w, "spec",
		    "{\"min\": 6, \"max\": 6, \"metrics\": [" SUMMED("jobs") "]}");
		assert_true(pipeline_subscription(w.policy, ROW_TARGET, w.row, w.arena, &watch));
		window_store_watch_begin(w.fleet);
		window_store_watch(w.fleet, &watch);
		window_store_watch_end(w.fleet);
		for (int k = 0; k < 8; k++)
			run(&w, 3);
		set_field(&w, "spec",
		    "{\"min\": 2, \"max\": 50, \"metrics\": [" SUMMED(
			"jobs") ", "
				"{\"name\": \"request_rate\", \"per_replica\": 10}]}");
		allow(&w, 6);
		for (int k = 0; k < 12; k++)
			run(&w, -1);
		for (uint64_t allowance = 2; allowance <= 8; allowance += 6) {
			allow(&w, allowance);
			run(&w, -1);
			assert_int_equal(w.result.claim.n_memberships, 1);
			assert_int_equal(w.result.claim.memberships[0].terms.priority, 3);
			assert_int_equal(w.result.desired, 6);
		}
		for (int k = 0; k < 12; k++)
			run(&w, 3);
		assert_int_equal(w.result.desired, 8);
		fixture_fini(&w);
	}
}

TEST(edit_of_a_team_gains_no_granted_replicas)
{
	static const struct {
		const char *parameters, *author_level;
		uint32_t granted;
	} cases[] = {
		{ "{\"a\": 3}", "0", 2 },
		{ "{\"a\": 1, \"b\": 1}", "0", 0 },
		{ "{\"a\": 0.5}", "0", 6 },
		{ "{\"a\": 3, \"b\": 1}", "1", 6 },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct fixture w;

		begin(&w,
		    "package rules.db\n" REGION
		    "budget[name] := {\"max\": 20, \"weight\": n} if some name, n in "
		    "input.spec.parameters",
		    ROW(MIN_2 ", \"parameters\": {\"a\": 1}", ""));
		allow(&w, 6);
		run(&w, -1);
		assert_int_equal(w.result.claim.granted, 6);
		set_field(&w, "spec",
		    arena_printf(w.arena, "{\"min\": 2, \"max\": 50, \"parameters\": %s}",
			cases[i].parameters));
		set_field(&w, "author_level", cases[i].author_level);
		set_field(&w, "changed",
		    arena_printf(w.arena, "{\"time\": %lld}", (long long)w.tick.tick_ns));
		run(&w, -1);
		assert_int_equal(w.result.claim.granted, cases[i].granted);
		fixture_fini(&w);
	}
}

TEST(initial_size_is_not_cut_until_it_was_granted)
{
	struct fixture w;

	begin(&w, DB, ROW(MIN_2, ""));
	set_field(&w, "decided", "null");
	for (int k = 0; k < 3; k++) {
		allow(&w, 6);
		w.tick.allowance.granted = 4;
		run(&w, -1);
		assert_int_equal(w.result.claim.memberships[0].floor, 6);
		assert_int_equal(w.result.claim.granted, k == 0 ? 0 : 4);
	}
	allow(&w, 6);
	run(&w, -1);
	run(&w, -1);
	assert_int_equal(w.result.claim.memberships[0].floor, 2);
	fixture_fini(&w);
}

TEST(unusable_result_fails_its_rule)
{
	static const char *const cases[][2] = {
		{ "budget[\"a\"] := input.spec.min", "a value of type number" },
		{ "budget[\"a\"] := input.labels", "no `max`" },
		{ "budget[\"a\"] := {\"max\": 1, input.kind: 2}", "unknown field `deployment`" },
		{ "budget[\"a\"] := {\"max\": 9, \"weight\": input.kind}",
		    "`weight` of type string" },
		{ "budget[\"a\"] := {\"max\": 9, \"weight\": 1 - input.spec.min}",
		    "the weight -1" },
		{ "budget[\"a\"] := {\"max\": 9, \"priority\": 1 / input.spec.min}",
		    "priority 0.5" },
		{ "budget[\"a\"] := {\"max\": 9}\nbudget[\"a\"] := {\"max\": 9, \"weight\": 2}",
		    "two weights" },
		{ "budget[format_int(n, 10)] := {\"max\": 9} if some n in numbers.range(1, 9)",
		    "in 9 budgets" },
		{ "budget[sprintf(\"%0200d\", [1])] := {\"max\": 9}", "more than 120 bytes" },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct arena *arena = arena_new();
		struct fixture w;

		begin(&w, arena_printf(arena, "package rules.db\n%s", cases[i][0]), ROW(MIN_2, ""));
		fixture_target(&w);
		assert_int_equal(w.result.rules.failures.n, 1);
		if (strstr(w.result.rules.failures.items[0].text, cases[i][1]) == NULL)
			fail_msg("%s", w.result.rules.failures.items[0].text);
		fixture_fini(&w);
		arena_free(arena);
	}
}
