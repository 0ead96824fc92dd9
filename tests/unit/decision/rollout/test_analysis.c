/* Runs a canary step that is shorter than the default stabilization window, and a team's watch
 * while its region changes. */
#include "../pipeline/fixture.h"
#include "../policy/policy_fixture.h"

#include "decision/rollout/analysis.h"

#define CANARY "eu/shop/deployment/cart"

struct step_result {
	enum row_verdict verdict; /* The first one. */
	int shrunk_s; /* How long the target had the smaller size. */
	double error_rate;
};

/* `shrunk` is each second's report once the candidate has removed replicas. `fields` are
 * added to the target's row. */
static struct step_result
run_step_with(struct metric_sums usual, struct metric_sums shrunk, const char *fields)
{
	struct rollout_analysis *analysis = rollout_analysis_new();
	struct rollout_judgment judgment = { .verdict = ROW_VERDICT_PENDING };
	struct step_result result = { .shrunk_s = 0 };
	struct policy *baseline;
	struct row_rollout rollout;
	struct value rate;
	struct fixture w;

	fixture_init(&w, "package scaling\ndesired_replicas := 10", "{}", "{}");
	baseline = w.policy;
	assert_int_equal(fixture_policy_try(&w, "package scaling\ndesired_replicas := 7", "{}",
			     NULL),
	    OK);
	w.row = fixture_json(&w,
	    arena_printf(w.arena,
		"{\"key\": \"" CANARY "\", \"desired\": 10, \"spec\": {\"min\": 1, \"max\": 50}%s}",
		fields));
	row_rollout_read(fixture_json(&w,
			     "{\"step\": \"canary\", \"rules\": {\"canary\": \"1m\"}}"),
	    &rollout);
	for (int t = -7; t < 100 && judgment.verdict == ROW_VERDICT_PENDING; t++) {
		uint32_t size = (uint32_t)fixture_int(w.row, "desired");

		w.tick.tick_ns = (T0 + 10 * t) * NS_PER_S;
		for (int64_t at_s = fixture_now(&w) - 10; at_s < fixture_now(&w); at_s++)
			fixture_report(&w, "a",
			    &(struct metric_bucket){ .key = STR(CANARY),
				.start_s = at_s,
				.sums = size < 10 ? shrunk : usual });
		if (t < 0)
			continue;
		result.shrunk_s += size < 10 ? 10 : 0;
		w.observed = (struct pipeline_observed){
			.known = true, .at_ns = w.tick.tick_ns, .replicas = size
		};
		rollout_analysis_sync(analysis, &rollout, LEVEL_REGION, 1);
		rollout_analysis_begin(analysis,
		    &(struct rollout_subject){ ROW_TARGET, w.row, STR(CANARY), true,
			.baseline = { baseline, 1, 1 }, .candidate = { w.policy, 2, 2 } },
		    &w.tick);
		pipeline_target(&w.tick, w.row, &w.observed, w.arena, &w.result);
		rollout_analysis_compare(analysis, &w.result, &w.tick, w.arena);
		fixture_commit(&w);
		rollout_analysis_judge(analysis, baseline, &w.tick, w.arena, &judgment);
	}
	rate = value_path_c(judgment.comparison,
	    (const char *const[]){ "canary", "during", "error_rate", NULL });
	result.error_rate = value_is_number(rate) ? value_to_double(rate) : -1;
	result.verdict = judgment.verdict;
	rollout_analysis_free(analysis);
	policy_free(baseline);
	fixture_fini(&w);
	return result;
}

static struct step_result
run_step(struct metric_sums usual, struct metric_sums shrunk)
{
	return run_step_with(usual, shrunk, "");
}

static const struct metric_sums healthy = { .requests = 100 };

TEST(late_harm_fails_without_asking_a_person)
{
	struct step_result r = run_step(healthy,
	    (struct metric_sums){ .requests = 100, .errors = 25 });

	assert_int_equal(r.verdict, ROW_VERDICT_FAILED);
	assert_in_range(r.shrunk_s, 10, 50);
}

TEST(outcomes_describe_the_time_at_the_new_size)
{
	struct step_result r = run_step(healthy,
	    (struct metric_sums){ .requests = 100, .errors = 1 });

	assert_int_equal(r.verdict, ROW_VERDICT_PASSED);
	assert_true(r.shrunk_s >= 30 && r.error_rate > 0.007);
}

TEST(few_calls_extend_the_step)
{
	const struct metric_sums few = { .requests = 1 };
	struct step_result r = run_step(few, few);

	assert_int_equal(r.verdict, ROW_VERDICT_PASSED);
	assert_true(r.shrunk_s >= 100);
}

TEST(step_waits_during_an_emergency_stop)
{
	struct step_result r = run_step_with(healthy, healthy,
	    ", \"stop\": {\"key\": \"*/*/*/*\", \"user\": \"ann\", \"time\": 1}");

	assert_int_equal(r.verdict, ROW_VERDICT_PENDING);
	assert_int_equal(r.shrunk_s, 0);
}

/* A team's watch */

struct watch {
	struct fixture w;
	struct test_store store;
	struct policy_cache *cache;
	struct rollout_analysis *analysis;
	struct rollout_judgment judgment;
};

static void
push_rule(struct test_store *store, const char *scope, const char *rule)
{
	const struct rego_source file = { "a.rego",
		str_from_c(arena_printf(store->arena, "package rules.a\n%s", rule)), REGO_V1 };

	test_store_push(store, scope_parse(str_from_c(scope)), &file, 1);
}

static void
report_tick(struct fixture *w, uint64_t errors)
{
	w->tick.tick_ns += 10 * NS_PER_S;
	for (int64_t at_s = fixture_now(w) - 10; at_s < fixture_now(w); at_s++)
		fixture_report(w, "a",
		    &(struct metric_bucket){ .key = STR(CANARY),
			.start_s = at_s,
			.sums = { .requests = 100, .errors = errors } });
}

/* Runs ticks until there is a verdict. The baseline is the region's policy. */
static enum row_verdict
watch_run(struct watch *t, int n_ticks, uint64_t errors)
{
	struct fixture *w = &t->w;
	struct blob_reader reader = blob_set_reader(&t->store.blobs);
	struct policy *baseline = policy_cache_get(t->cache, &t->store.catalog,
	    REGION_SCOPE(STR("eu")), reader);
	struct policy *candidate = policy_cache_get(t->cache, &t->store.catalog,
	    scope_parse(STR(CANARY)), reader);
	struct row_rollout rollout;

	row_rollout_read(fixture_json(w, "{\"step\": \"all\"}"), &rollout);
	for (int i = 0; i < n_ticks && t->judgment.verdict == ROW_VERDICT_PENDING; i++) {
		report_tick(w, errors);
		w->observed = (struct pipeline_observed){ .known = true,
			.at_ns = w->tick.tick_ns,
			.replicas = (uint32_t)fixture_int(w->row, "desired") };
		rollout_analysis_sync(t->analysis, &rollout, LEVEL_NAMESPACE, 1);
		rollout_analysis_begin(t->analysis,
		    &(struct rollout_subject){ ROW_TARGET, w->row, STR(CANARY), true,
			policy_as_active(baseline), policy_as_active(candidate), &w->observed },
		    &w->tick);
		pipeline_target(&w->tick, w->row, &w->observed, w->arena, &w->result);
		rollout_analysis_compare(t->analysis, &w->result, &w->tick, w->arena);
		fixture_commit(w);
		rollout_analysis_judge(t->analysis, NULL, &w->tick, w->arena, &t->judgment);
	}
	policy_free(baseline);
	policy_free(candidate);
	return t->judgment.verdict;
}

/* The team's version takes a target from 10 replicas to 8. The region's rollout then pauses the
 * watch, and activates `rule`. Returns the verdict after further ticks with these errors. */
static enum row_verdict
watch_after_region_push(const char *rule, uint64_t errors)
{
	struct watch t = { .cache = policy_cache_new(), .analysis = rollout_analysis_new() };
	enum row_verdict verdict;

	fixture_init(&t.w, "package scaling\ndesired_replicas := 10", "{}", "{}");
	t.w.row = fixture_json(&t.w,
	    "{\"key\": \"" CANARY "\", \"desired\": 10, \"spec\": {\"min\": 1, \"max\": 50}}");
	t.w.tick.tick_ns = T0 * NS_PER_S;
	test_store_init(&t.store, t.w.arena);
	push_rule(&t.store, "*", "needs[\"load\"] := 10");
	push_rule(&t.store, "eu/shop", "at_most[\"cost\"] := 8");
	for (int i = 0; i < 7; i++)
		report_tick(&t.w, 0);
	assert_int_equal(watch_run(&t, 4, 0), ROW_VERDICT_PENDING);
	for (int i = 0; i < 30; i++) {
		report_tick(&t.w, errors);
		rollout_analysis_skip(t.analysis, STR(CANARY), false, &t.w.tick);
	}
	push_rule(&t.store, "eu", rule);
	verdict = watch_run(&t, 40, errors);
	rollout_analysis_free(t.analysis);
	policy_cache_free(t.cache);
	blob_set_fini(&t.store.blobs);
	fixture_fini(&t.w);
	return verdict;
}

TEST(paused_watch_still_rolls_back_after_an_unrelated_outer_change)
{
	assert_int_equal(watch_after_region_push("at_most[\"far\"] := 40", 0), ROW_VERDICT_PENDING);
	assert_int_equal(watch_after_region_push("at_most[\"far\"] := 40", 25), ROW_VERDICT_FAILED);
}

TEST(harmful_outer_change_does_not_fail_an_inner_watch)
{
	assert_int_equal(watch_after_region_push("at_most[\"bad\"] := 2", 25), ROW_VERDICT_PENDING);
	/* This changes only the baseline, of which the team's ceiling would now keep too little. */
	assert_int_equal(watch_after_region_push("needs[\"bad\"] := 30", 0), ROW_VERDICT_PENDING);
}
