/* Tests what a user sees of a surge of CPU: the step from an imported HPA, the estimate of
 * `regent doctor`, and the surge that `regent explain` shows. */
#include <stdio.h>

#include "unit/decision/pipeline/fixture.h"

#define TARGET(goal, spec) \
	"{\"key\": \"eu/shop/deployment/web\", \"revision\": 7, \"desired\": 8, " \
	"\"decided\": {\"revision\": 7}, " \
	"\"spec\": {\"min\": 1, \"max\": 500, \"metrics\": [{" goal "}]" spec "}}"
#define CPU "\"resource\": \"cpu\", \"utilization\": 70"
#define SETTINGS(settings) TARGET(CPU, ", \"settings\": {" settings "}")
#define OBSERVE ", \"mode\": \"observe\""
#define PLUGIN ", \"actuator\": {\"agent\": \"a\", \"plugin\": \"docker\", \"resource\": \"web\"}"
#define EMULATE "\"emulate\": \"hpa\""

enum { USUAL_MILLI = 5500 }; /* Eight replicas need this. Each requests one core. */

/* Reports that all desired replicas are ready, and use `milli` thousandths of a core together. */
static void
observe(struct fixture *w, int64_t milli)
{
	int64_t n = fixture_int(w->row, "desired");
	struct value sample = OBJECT(w->arena, { "source", value_int(METRIC_FROM_RESOURCE) },
	    { "sum", value_int(milli) }, { "pods", value_int(n) },
	    { "requests", value_int(1000 * n) });
	struct buf bytes = { 0 };

	value_to_msgpack(OBJECT(w->arena, { "cpu_avg", sample }, { "cpu_avg.app", sample }),
	    &bytes);
	w->observed = (struct pipeline_observed){ .known = true,
		.replicas = (uint32_t)n,
		.ready_known = true,
		.ready = (uint32_t)n,
		.at_ns = w->tick.tick_ns,
		.samples = buf_move(w->arena, &bytes),
		.samples_ns = w->tick.tick_ns };
}

static struct cpu_load_report
surge_of(uint64_t ready, int64_t at_ns)
{
	return (struct cpu_load_report){ .at_ns = at_ns,
		.load = { .ready = ready,
		    .full = ready,
		    .is_surge = true,
		    .usage = 1000000,
		    .request = 1000000,
		    .traffic_percent = 290,
		    .usual_usage = 700000 } };
}

/* Runs ticks at the usual load, which the actuator also reports from the counters. Returns the
 * desired count. */
static int64_t
run_calm(struct fixture *w, int n_ticks)
{
	for (int i = 0; i < n_ticks; i++) {
		observe(w, USUAL_MILLI);
		w->observed.cpu = (struct cpu_load_report){ .at_ns = w->tick.tick_ns,
			.load = { .ready = w->observed.ready,
			    .recent_usage = USUAL_MILLI * 1000 / w->observed.ready } };
		fixture_target(w);
	}
	return fixture_int(w->row, "desired");
}

/* Decides on a surge between two ticks. Returns the desired count. */
static int64_t
run_surge(struct fixture *w)
{
	observe(w, USUAL_MILLI);
	w->observed.cpu = surge_of(w->observed.ready, w->tick.tick_ns);
	w->tick.is_event = true;
	fixture_target(w);
	w->tick.is_event = false;
	return fixture_int(w->row, "desired");
}

/* Returns the explanation at a load of `milli`, a minute after `ready` replicas had a surge. */
static struct value
explain(struct fixture *w, int64_t milli, uint64_t ready)
{
	struct tick tick = w->tick;
	struct tick_result result;

	observe(w, milli);
	if (ready != 0)
		w->observed.cpu_surge = surge_of(ready, tick.tick_ns - 60 * NS_PER_S);
	tick.explain = true;
	pipeline_target(&tick, w->row, &w->observed, w->arena, &result);
	return result.explanation;
}

/* An imported HPA */

/* The HPA's rate limit would allow no second doubling within 15 s, and its stabilization would keep
 * the replicas for five minutes. */
TEST(imported_hpa_ignores_a_surge_until_emulate_is_deleted)
{
	static const char *const imported[] = { SETTINGS(EMULATE),
		SETTINGS("\"emulate\": \"hpa_without_behavior\"") };

	for (size_t i = 0; i < ARRAY_LEN(imported); i++) {
		struct fixture w;

		fixture_init(&w, NULL, "{}", imported[i]);
		assert_int_equal(run_calm(&w, 7), 8);
		assert_int_equal(run_surge(&w), 8);
		w.row = value_object_with(w.arena, w.row, value_string_c("spec"),
		    fixture_get(fixture_json(&w, SETTINGS("")), "spec"));
		assert_int_equal(run_surge(&w), 16);
		assert_int_equal(run_surge(&w), 32);
		assert_int_equal(run_calm(&w, 9), 8);
		fixture_fini(&w);
	}
}

TEST(emulate_counts_as_stating_the_defaults_of_the_hpa)
{
	static const struct {
		const char *for_all, *row;
		int64_t replicas, percent, period_s, stabilization_s;
	} cases[] = {
		{ "", SETTINGS(EMULATE), 4, 100, 15, 300 },
		{ "", SETTINGS("\"emulate\": \"hpa_without_behavior\""), 0, 100, 1, 300 },
		{ "", SETTINGS(EMULATE ", \"scale_up\": {\"replicas\": 0}"), 0, 100, 15, 300 },
		{ "", SETTINGS(EMULATE ", \"scale_down\": {\"stabilization\": 0}"), 4, 100, 15, 0 },
		{ "\"scale_down\": {\"stabilization\": 0}", SETTINGS(EMULATE), 4, 100, 15, 300 },
		{ EMULATE, SETTINGS("\"scale_up\": {\"percent\": 50}"), 4, 50, 15, 300 },
		{ EMULATE, SETTINGS("\"emulate\": \"none\""), 0, 0, 10, 300 },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct scale_settings s;
		struct fixture w;
		char data[200];

		(void)snprintf(data, sizeof(data), "{\"regent\": {\"targets\": {\"*\": {%s}}}}",
		    cases[i].for_all);
		fixture_init(&w, "package other\n", data, cases[i].row);
		policy_scale_settings(w.policy, value_str(fixture_get(w.row, "key")),
		    fixture_get(w.row, "spec"), &s);
		if (s.up_replicas != cases[i].replicas || s.up_percent != cases[i].percent ||
		    s.up_period_s != cases[i].period_s ||
		    s.scale_down_stabilization_s != cases[i].stabilization_s)
			fail_msg("case %zu", i);
		fixture_fini(&w);
	}
}

/* The doctor's estimate */

static void
assert_reaction(struct fixture *w, struct value reaction, const char *summary, const char *advice)
{
	const char *found = arena_printf(w->arena, "%s; advice: %s.",
	    fixture_text(w, reaction, "summary"), fixture_text(w, reaction, "advice"));

	if (strstr(found, summary) == NULL || strstr(found, advice) == NULL)
		fail_msg("expected \"%s\" and \"%s\" in: %s", summary, advice, found);
}

#define FAST "in about 5 s"
#define SLOW "in about 40 s"
#define NO_ADVICE "advice: ."

TEST(estimate_is_fast_only_with_counters_and_without_an_obstacle)
{
	static const struct {
		const char *row;
		const char *summary, *advice;
		const char *summary_with_counters, *advice_with_counters; /* NULL if the same. */
	} cases[] = {
		{ SETTINGS(""), SLOW, "Set the chart's values", FAST, NO_ADVICE },
		{ SETTINGS(EMULATE), SLOW, "emulate, and set the chart's", SLOW, "emulate." },
		{ TARGET(CPU ", \"container\": \"app\"", ""), SLOW, "Set the chart's values", FAST,
		    NO_ADVICE },
		{ TARGET(CPU, PLUGIN), FAST, "40 s with a plugin that has no", NULL, NULL },
		{ TARGET(CPU, PLUGIN ", \"settings\": {" EMULATE "}"), SLOW,
		    "emulate, if the plugin", NULL, NULL },
		{ SETTINGS("\"scale_up\": {\"replicas\": 1}"), SLOW, "chart", FAST, "rate limit" },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct value reaction, with_counters;
		struct fixture w;

		fixture_init(&w, NULL, "{}", cases[i].row);
		reaction = fixture_get(explain(&w, USUAL_MILLI, 0), "reaction");
		with_counters = fixture_get(reaction, "with_node_counters");
		assert_reaction(&w, reaction, cases[i].summary, cases[i].advice);
		if (cases[i].summary_with_counters == NULL)
			assert_false(value_defined(with_counters));
		else
			assert_reaction(&w, with_counters, cases[i].summary_with_counters,
			    cases[i].advice_with_counters);
		fixture_fini(&w);
	}
}

TEST(pause_is_shown_until_it_ends)
{
	struct value explanation;
	struct fixture w;

	fixture_init(&w, NULL, "{}", TARGET(CPU, PLUGIN));
	run_calm(&w, 7);
	assert_int_equal(run_surge(&w), 16);
	assert_int_equal(run_calm(&w, 9), 8);
	explanation = explain(&w, USUAL_MILLI, 0);
	assert_in_range(fixture_int(explanation, "surges_paused_until") - w.tick.tick_ns,
	    480 * NS_PER_S, 600 * NS_PER_S);
	assert_reaction(&w, fixture_get(explanation, "reaction"), SLOW, "for a tick until 2023-");
	run_calm(&w, 60);
	explanation = explain(&w, USUAL_MILLI, 0);
	assert_false(value_defined(fixture_get(explanation, "surges_paused_until")));
	assert_reaction(&w, fixture_get(explanation, "reaction"), FAST, NO_ADVICE);
	fixture_fini(&w);
}

/* The missed surge */

/* Three replicas had the surge. Another autoscaler has since added five, and more are needed. */
TEST(missed_surge_has_the_size_of_its_own_time)
{
	static const struct {
		const char *row;
		uint64_t ready;
		int64_t proposed; /* 0 if the explanation has no surge. */
		const char *advice;
	} cases[] = {
		{ TARGET(CPU, OBSERVE), 3, 6, "" },
		{ SETTINGS(EMULATE), 3, 6, "Remove the setting emulate" },
		{ TARGET(CPU, OBSERVE ", \"max\": 10"), 8, 10, "" },
		{ TARGET(CPU, OBSERVE ", \"max\": 8"), 8, 0, "" },
		{ TARGET(CPU, OBSERVE), 0, 0, "" },
		{ TARGET(CPU, ""), 3, 0, "" },
		{ TARGET("\"resource\": \"cpu\", \"utilization\": 150", OBSERVE), 3, 0, "" },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct value surge;
		struct fixture w;

		fixture_init(&w, NULL, "{}", cases[i].row);
		surge = fixture_get(explain(&w, 8000, cases[i].ready), "missed_cpu_surge");
		if (value_defined(surge) != (cases[i].proposed != 0))
			fail_msg("case %zu", i);
		if (value_defined(surge)) {
			assert_int_equal(fixture_int(surge, "proposed"), cases[i].proposed);
			assert_int_equal(fixture_int(surge, "time"), (T0 - 60) * NS_PER_S);
			assert_int_equal(fixture_int(surge, "full_replicas"), cases[i].ready);
			assert_string_equal(fixture_text(&w, surge, "advice"), cases[i].advice);
		}
		fixture_fini(&w);
	}
}
