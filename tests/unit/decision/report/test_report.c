/* Tests the report's model and sums, and checks its estimates against closed-loop runs
 * in which Regent enforces. */
#include <math.h>

#include "../sim/fixture.h"
#include "decision/report/report.h"

/* The simulated target's ticks pass through intercept(). */
static void intercept(const struct tick *tick, struct value row,
    const struct pipeline_observed *observed, struct arena *arena, struct tick_result *ret);
#define pipeline_target intercept
#include "decision/driver/driver.c"
#undef pipeline_target

#define SAVING "totals.estimated_saving.percent"
#define ACTUAL "totals.actual.replica_hours"
#define REGENT "totals.regent.estimated_replica_hours"
#define ACTUAL_BELOW "totals.actual.estimated_minutes_below_needed"
#define REGENT_BELOW "totals.regent.estimated_minutes_below_needed"
#define REGENT_LIMITED "totals.regent.estimated_minutes_limited"

static struct {
	struct arena *arena;
	struct report *report;
	struct report_comparison comparison;
	struct own_size own_size;
	int64_t now_s;
	struct value spec;
} t;

static void
begin(int64_t from_s, int64_t to_s)
{
	t.report = report_new(&(struct report_query){ .from_s = from_s, .to_s = to_s });
	t.comparison = (struct report_comparison){ .rollup.key = STR("eu/shop/deployment/web") };
	t.now_s = 0;
	report_comparison_begin(&t.comparison, 0);
}

/* Adds ticks of ten seconds, in intervals of a minute. */
static void
add(int ticks, struct observe_sample sample)
{
	while (ticks-- > 0) {
		struct buf record = { 0 };

		report_comparison_add(&t.comparison, &sample, t.now_s += 10, 10);
		if (t.now_s % 60 != 0)
			continue;
		rollup_encode(&t.comparison.rollup, &record);
		report_add(t.report, buf_str(&record));
		report_comparison_begin(&t.comparison, t.now_s);
		buf_fini(&record);
	}
}

static struct observe_sample
sizes(uint32_t actual, uint32_t ready, uint32_t regent, double need)
{
	return (struct observe_sample){ .reason = "",
		.actual = actual,
		.ready_known = true,
		.ready = ready,
		.regent = regent,
		.goal = OBSERVE_GOAL_METRICS,
		.need = need };
}

static struct value
finish(void)
{
	struct value report = VALUE_UNDEF;

	assert_int_equal(report_finish(t.report, t.arena, &report, NULL), OK);
	report_free(t.report);
	report_comparison_fini(&t.comparison);
	return report;
}

static double
number_at(struct value v, const char *path)
{
	while (*path != '\0') {
		size_t len = strcspn(path, ".");

		v = value_get(v,
		    v.tag == VALUE_ARRAY ? value_int(*path - '0') :
					   value_string(str_from(path, len)));
		path += len + (path[len] == '.');
	}
	assert_true(value_is_number(v));
	return value_to_double(v);
}

#define assert_figure(report, path, expected) \
	assert_float_equal((number_at(report, path)), (expected), 1e-3)

TEST(regent_waits_for_the_measured_startup)
{
	struct value report;

	begin(0, 3600);
	add(6, sizes(2, 2, 2, 2));
	add(12, sizes(9, 2, 2, 2));
	add(6, sizes(9, 9, 2, 2));
	add(36, sizes(9, 9, 8, 8));
	report = finish();
	assert_figure(report, "targets.0.startup_s", 120);
	assert_figure(report, ACTUAL_BELOW, 0);
	assert_figure(report, REGENT_BELOW, 2);
	assert_figure(report, REGENT, (4 * 2 + 6 * 8) / 60.0);
}

TEST(replicas_that_never_start_are_no_saving_and_no_capacity)
{
	struct value report;

	begin(0, 3600);
	add(60, sizes(20, 4, 8, 8));
	report = finish();
	assert_figure(report, SAVING, 0);
	assert_figure(report, ACTUAL_BELOW, 10);
	assert_figure(report, REGENT_BELOW, 10);
}

TEST(late_average_is_not_multiplied_by_the_new_size)
{
	struct observe_sample sample = sizes(2, 2, 4, 0);

	begin(0, 3600);
	sample.window_s = 60;
	sample.need_per_ready = 2;
	add(6, sample);
	sample.actual = sample.ready = 8;
	add(6, sample);
	sample.need_per_ready = 0.5;
	add(6, sample);
	assert_figure(finish(), REGENT_BELOW, 0);
}

TEST(gaps_and_repeated_or_earlier_time_are_not_counted)
{
	struct value report;

	begin(30, 3600);
	add(12, sizes(10, 10, 4, 4));
	report_comparison_begin(&t.comparison, t.now_s -= 30);
	add(9, sizes(10, 10, 4, 4));
	add(12, (struct observe_sample){ .is_gap = true, .reason = "", .actual = 50 });
	add(6, sizes(10, 10, 30, 4));
	report = finish();
	assert_figure(report, "period.duration_s", 330);
	assert_figure(report, "totals.covered_percent", 100 * 210.0 / 330);
	assert_figure(report, ACTUAL, 10 * 210.0 / 3600);
	assert_figure(report, "largest_differences.0.estimated_regent", 30);
	assert_figure(report, "largest_differences.1.duration_s", 150);
}

/* In random runs, each tick saves at most what Regent left out while it had enough ready
 * replicas and was not held below its proposal. All extra replicas count against it. */
TEST(only_time_that_serves_the_load_is_a_saving)
{
	struct rng rng;

	rng_seed(&rng, 1);
	for (int run = 0; run < 200; run++) {
		double saving = 0, uncounted = 0, limited = 0;
		struct value report;

		begin(0, 7200);
		t.comparison.rollup.n[ROLLUP_STARTUP_S] = 1; /* Replicas start at once. */
		for (int i = 0; i < 30; i++) {
			uint32_t actual = 1 + (uint32_t)rng_below(&rng, 30);
			struct observe_sample s = sizes(actual, actual,
			    1 + (uint32_t)rng_below(&rng, 30), (double)rng_below(&rng, 20));
			double hours = 20 * ((double)s.actual - s.regent) / 3600;

			s.is_limited = rng_below(&rng, 4) == 0;
			s.goal = rng_below(&rng, 8) == 0 ? OBSERVE_GOAL_NONE : s.goal;
			add(2, s);
			limited += s.is_limited / 3.0;
			if (hours < 0 ||
			    (s.goal != OBSERVE_GOAL_NONE && s.regent >= s.need && !s.is_limited))
				saving += hours;
			else
				uncounted += hours;
		}
		report = finish();
		assert_figure(report, "totals.estimated_saving.replica_hours", saving);
		assert_figure(report, "totals.estimated_saving.uncounted_replica_hours", uncounted);
		assert_figure(report, REGENT_LIMITED, limited);
	}
}

/* Closed loops */

static void
intercept(const struct tick *tick, struct value row, const struct pipeline_observed *observed,
    struct arena *arena, struct tick_result *ret)
{
	struct pipeline_observed real = *observed;

	real.requested = real.replicas;
	real.own_size = &t.own_size;
	pipeline_target(tick, value_object_with(arena, row, value_string_c("spec"), t.spec), &real,
	    arena, ret);
	if (ret->sample.known)
		add(1, ret->sample);
}

static unsigned
decide(struct trace_agent *agent, const struct fluid_step *step, const char *mode, const char *goal)
{
	struct arena *arena = arena_new();
	struct diag diag = { 0 };
	unsigned desired = 0;

	assert_int_equal(value_from_json(arena,
			     str_from_c(arena_printf(arena,
				 "{\"min\": 1, \"max\": 500, \"mode\": \"%s\"%s}", mode, goal)),
			     &json_limits_default, &t.spec, &diag),
	    OK);
	assert_int_equal(trace_agent_decide(agent, step, &desired, &diag), OK);
	arena_free(arena);
	return desired;
}

/* Returns the report of one target while another scales the service. */
static struct value
observe(const struct sim_trace *trace, const char *observing, const char *enforcing)
{
	const struct sim_trace_options options = { .startup_s = 90,
		.latency_ms = 500,
		.budget = 0.01,
		.mean_replicas = 20,
		.seed = 1,
		.policy = policy_default() };
	struct trace_load load = trace_load_init(trace, &options);
	struct trace_agent *observer, *enforcer;
	struct fluid_service service = trace_service_init(&options, load.offered);

	observer = trace_agent_new(&options, service.replicas.size);
	enforcer = trace_agent_new(&options, service.replicas.size);
	begin(0, trace->length_s);
	while (service.now_s < trace->length_s) {
		struct fluid_step step = fluid_service_step(&service, load.offered, load.cpu_error);

		decide(observer, &step, "observe", observing);
		fluid_service_resize(&service, decide(enforcer, &step, "enforce", enforcing));
		trace_load_next(&load);
	}
	replica_set_fini(&service.replicas);
	trace_agent_free(observer);
	trace_agent_free(enforcer);
	return finish();
}

#define CPU(percent) ", \"metrics\": [{\"resource\": \"cpu\", \"utilization\": " #percent "}]"

TEST(estimate_is_close_to_an_enforcing_run)
{
	static const char *const goals[] = { CPU(70), "",
		", \"slo\": {\"p99_latency\": \"500ms\"}" };
	struct sim_trace trace;
	struct diag diag = { 0 };

	assert_int_equal(sim_trace_read(t.arena,
			     STR("minute,load\n0,10\n10,10\n30,20\n40,20\n"
				 "41,30\n55,30\n70,12\n75,12\n76,18\n90,18\n"),
			     "t.csv", &trace, &diag),
	    OK);
	for (size_t i = 0; i < ARRAY_LEN(goals); i++) {
		struct value real = observe(&trace, goals[i], goals[i]);
		struct value estimate = observe(&trace, goals[i], CPU(50));
		double below = number_at(real, ACTUAL_BELOW);
		double ratio = number_at(estimate, REGENT) / number_at(real, ACTUAL);

		/* The estimate may understate the saving, but must not overstate it. */
		assert_true(number_at(real, SAVING) < 1 && number_at(real, SAVING) > -12);
		assert_true(ratio < (i == 0 ? 1.15 : 1.4));
		assert_true(ratio > 0.99);
		if (i != 0)
			continue;
		/* Identical autoscalers do not differ. */
		assert_true(fabs(number_at(real, SAVING)) < 0.5);
		assert_true(fabs(number_at(real, REGENT_BELOW) - below) < 0.5);
		assert_true(fabs(number_at(estimate, REGENT_BELOW) - below) < 0.3 * below);
	}
}

TEST(target_that_a_guard_holds_saves_nothing)
{
	struct sim_trace trace;
	struct value report;

	assert_int_equal(sim_trace_read(t.arena, STR("minute,load\n0,4\n2,4\n3,24\n60,24\n"),
			     "t.csv", &trace, NULL),
	    OK);
	report = observe(&trace,
	    CPU(70) ", \"settings\": {\"scale_up\": {\"select\": \"disabled\"}}", CPU(70));
	assert_true(number_at(report, REGENT) < 0.3 * number_at(report, ACTUAL));
	assert_true(number_at(report, SAVING) < 0.5);
	assert_true(number_at(report, "largest_differences.0.estimated_saved_replica_hours") < 0.1);
	assert_true(number_at(report, REGENT_LIMITED) > 55);
}

int
main(void)
{
	int failed;

	t.arena = arena_new();
	failed = harness_run();
	arena_free(t.arena);
	return failed;
}
