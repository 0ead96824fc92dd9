/* Tests of anomaly flags on targets that deviate from their baseline. */
#include "unit/decision/pipeline/fixture.h"

#define KEY "eu/shop/deployment/web"
#define ROW "{\"key\": \"" KEY "\", \"desired\": 4, \"spec\": {\"max\": 99}}"
#define AT_ONCE \
	"{\"regent\": {\"targets\": {\"*\": {\"short_window_mode\": \"none\", " \
	"\"scale_down\": {\"stabilization\": 0}, \"cooldown\": 0, " \
	"\"scale_up\": {\"replicas\": 99}}}}}"
/* 12 replicas by day and 4 by night. */
#define DAILY \
	"package scaling\n" \
	"desired_replicas := 12 if time.clock(time.now_ns())[0] in " \
	"numbers.range(8, 19)\n" \
	"else := 4"

/* Runs one tick per hour. */
static void
begin(struct fixture *w, const char *policy)
{
	fixture_init(w, policy, AT_ONCE, ROW);
	w->tick.period_ns = 3600 * NS_PER_S;
	w->tick.tick_ns -= w->tick.tick_ns % (24 * w->tick.period_ns);
	w->tick.store_baselines = true;
}

static void
hours(struct fixture *w, int n)
{
	for (int i = 0; i < n; i++) {
		w->observed = (struct pipeline_observed){ .known = true,
			.replicas = (uint32_t)fixture_int(w->row, "desired"),
			.at_ns = w->tick.tick_ns };
		fixture_calls(w, "a", KEY, 60, 10, 0);
		fixture_target(w);
	}
}

static void
decides_now(struct fixture *w, const char *policy)
{
	struct diag diag = { 0 };

	policy_free(w->policy);
	if (fixture_policy_try(w, policy, AT_ONCE, &diag) != OK)
		fail_msg("%s", diag.text);
}

static const char *
mark(struct fixture *w, const char *name)
{
	return fixture_text(w, fixture_get(w->row, "status"), name);
}

TEST(daily_pattern_is_not_anomalous)
{
	struct fixture w;

	begin(&w, DAILY);
	for (int i = 0; i < 9 * 24; i++) {
		hours(&w, 1);
		assert_null(w.result.anomaly);
		assert_int_equal(w.result.desired, i % 24 >= 8 && i % 24 < 20 ? 12 : 4);
	}
	fixture_fini(&w);
}

TEST(deviation_is_flagged_when_it_begins)
{
	struct fixture w;

	begin(&w, DAILY);
	hours(&w, 7 * 24 + 12);
	decides_now(&w, "package scaling\ndesired_replicas := 30");
	hours(&w, 1);
	assert_string_equal(mark(&w, "anomaly"), "about 12 at this hour of the last 7 days");
	assert_non_null(strstr(fixture_text(&w, w.result.row, "reason"),
	    "(an anomaly: the baseline is about 12 at this hour"));
	/* The flag stays in the status without further decisions. */
	hours(&w, 1);
	assert_non_null(w.result.anomaly);
	assert_true(w.result.memory_only);
	decides_now(&w, DAILY);
	hours(&w, 1);
	assert_null(w.result.anomaly);
	assert_string_equal(mark(&w, "anomaly"), "");
	fixture_fini(&w);
}

TEST(size_that_a_floor_states_is_not_anomalous)
{
	struct fixture w;

	begin(&w, DAILY);
	hours(&w, 7 * 24 + 12);
	decides_now(&w, "package rules.sale\nat_least.sale := 30");
	hours(&w, 1);
	assert_int_equal(w.result.desired, 30);
	assert_null(w.result.anomaly);
	fixture_fini(&w);
}

TEST(constant_size_can_be_anomalous)
{
	struct fixture w;
	int n_published = 0;

	begin(&w, DAILY);
	hours(&w, 7 * 24 + 12);
	decides_now(&w, "package scaling\ndesired_replicas := 12");
	hours(&w, 1);
	for (int i = 13; i < 24; i++) {
		hours(&w, 1);
		n_published += value_defined(w.result.row) && !w.result.memory_only;
		assert_int_equal(w.result.anomaly != NULL, i > 20);
	}
	assert_int_equal(n_published, 1);
	/* Yesterday's size is part of the baseline. */
	hours(&w, 24);
	assert_null(w.result.anomaly);
	fixture_fini(&w);
}

TEST(new_or_overridden_target_is_not_flagged)
{
	struct fixture w;

	begin(&w, DAILY);
	hours(&w, 5 * 24 + 12);
	decides_now(&w, "package scaling\ndesired_replicas := 30");
	hours(&w, 1);
	assert_int_equal(w.result.desired, 30);
	assert_null(w.result.anomaly);
	decides_now(&w, DAILY);
	hours(&w, 3 * 24);
	w.row = value_object_with(w.arena, w.row, value_string_c("override"),
	    fixture_json(&w, "{\"kind\": \"set\", \"replicas\": 50, \"user\": \"me\"}"));
	hours(&w, 1);
	assert_int_equal(w.result.desired, 50);
	assert_null(w.result.anomaly);
	fixture_fini(&w);
}

TEST(divergent_candidate_is_flagged)
{
	struct pipeline_shadow beside = { .evaluated = false };
	struct arena *first = arena_new();
	struct diag diag = { 0 };
	struct fixture w;

	begin(&w, "package scaling\ndesired_replicas := 20");
	beside.active = w.tick.active;
	if (fixture_policy_try(&w, "package scaling\ndesired_replicas := 4", AT_ONCE, &diag) != OK)
		fail_msg("%s", diag.text);
	hours(&w, 1);
	w.tick.shadow = &beside;
	hours(&w, 1);
	assert_string_equal(mark(&w, "candidate_divergence"), "version 1 would decide 20");
	assert_true(w.result.memory_only);
	/* The flag survives copying the result. */
	pipeline_target(&w.tick, w.row, &w.observed, first, &w.result);
	tick_result_copy(&w.result, false, w.arena);
	arena_free(first);
	assert_string_equal(w.result.candidate_divergence, "version 1 would decide 20");
	w.tick.shadow = NULL;
	hours(&w, 1);
	assert_string_equal(mark(&w, "candidate_divergence"), "");
	policy_free((struct policy *)(uintptr_t)beside.active.policy);
	fixture_fini(&w);
}

TEST(baseline_is_written_hourly)
{
	struct fixture w;
	int written = 0;

	begin(&w, "package scaling\ndesired_replicas := 4");
	hours(&w, 1);
	w.tick.period_ns = 60 * NS_PER_S;
	for (int i = 0; i < 5 * 60; i++) {
		hours(&w, 1);
		written += value_defined(fixture_get(w.result.row, "baseline"));
		assert_true(!value_defined(w.result.row) || w.result.memory_only);
	}
	assert_int_equal(written, 6); /* The first hour began earlier. */
	/* A simulation stores no baseline. */
	w.tick.store_baselines = false;
	w.tick.period_ns = 3600 * NS_PER_S;
	hours(&w, 2);
	assert_false(value_defined(fixture_get(w.result.row, "baseline")));
	fixture_fini(&w);
}
