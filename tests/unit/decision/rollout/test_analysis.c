/* Runs a canary step that is shorter than the default stabilization window. */
#include "../pipeline/fixture.h"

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
