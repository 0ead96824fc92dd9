/* Tests of policy compilation, setting layers and the tick schedule. */
#include "unit/decision/pipeline/fixture.h"

#include <stdio.h>
#include <stdlib.h>

#define SCALING "package scaling\n"
#define ROW \
	"{\"key\": \"eu/shop/deployment/web\", \"desired\": 3, " \
	"\"spec\": {}}"

TEST(compile_error_has_a_position)
{
	struct diag diag = { 0 };
	struct fixture w;

	fixture_init(&w, NULL, NULL, ROW);
	assert_int_equal(fixture_policy_try(&w, SCALING "x := y", "{}", &diag), ERR_SYNTAX);
	assert_non_null(strstr(diag.text, "policy.rego:2"));
	fixture_fini(&w);
}

TEST(data_on_the_path_of_a_rule_is_refused)
{
	struct diag diag = { 0 };
	struct fixture w;

	fixture_init(&w, NULL, NULL, ROW);
	assert_int_equal(fixture_policy_try(&w, SCALING "x := 1", "{\"scaling\": {\"x\": 2}}",
			     &diag),
	    ERR_SYNTAX);
	fixture_fini(&w);
}

TEST(settings_of_a_bundle_are_checked)
{
	static const struct {
		const char *data, *text;
	} bad[] = {
		{ "{\"regent\": 1}", "data.regent: expected an object" },
		{ "{\"regent\": {\"target\": {}}}", "unknown key \"target\"" },
		{ "{\"regent\": {\"targets\": {\"*\": {\"cooldown_s\": 1}}}}", "\"cooldown\"" },
		{ "{\"regent\": {\"targets\": {\"*\": {\"cooldown\": \"1\"}}}}", "cooldown" },
		{ "{\"regent\": {\"targets\": {\"*\": {\"cooldown\": 1.5}}}}", "cooldown" },
		{ "{\"regent\": {\"targets\": {\"*\": {\"cooldown\": 1e300}}}}", "cooldown" },
		{ "{\"regent\": {\"rollout\": {\"shadow_s\": 1}}}",
		    "data.regent.rollout: unknown rollout rule \"shadow_s\"; did you mean "
		    "\"shadow\"?" },
		{ "{\"regent\": {\"circuits\": {\"a/circuit/b\": {\"max\": 1}}}}",
		    "data.regent.circuits[\"a/circuit/b\"]: unknown" },
		{ "{\"regent\": {\"targets\": {\"web\": {}}}}",
		    "data.regent.targets[\"web\"]: the key must be *, NAMESPACE/KIND/NAME" },
		{ "{\"regent\": {\"circuits\": [1]}}", "data.regent.circuits" },
	};

	for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
		struct diag diag = { 0 };
		struct fixture w;

		fixture_init(&w, NULL, NULL, ROW);
		assert_int_equal(fixture_policy_try(&w, SCALING "x := 1", bad[i].data, &diag),
		    ERR_INVAL);
		if (strstr(diag.text, bad[i].text) == NULL)
			fail_msg("%s: %s", bad[i].data, diag.text);
		fixture_fini(&w);
	}
}

#define UP(n) "{\"scale_up\": {\"replicas\": " #n "}}"

/* Each layer limits the step from 3 replicas, so the result shows which one took precedence. */
TEST(more_specific_layer_takes_precedence)
{
	static const struct {
		const char *targets, *spec;
		uint32_t max;
	} layers[] = {
		{ "{\"*\": " UP(1) "}", "{}", 4 },
		{ "{\"*\": " UP(1) ", \"shop/deployment/web\": " UP(2) "}", "{}", 5 },
		{ "{\"shop/deployment/web\": " UP(2) ", \"eu/shop/deployment/web\": " UP(3) "}",
		    "{}", 6 },
		{ "{\"us/shop/deployment/web\": " UP(3) "}", "{}", 7 },
		{ "{\"*\": " UP(1) "}", "{\"settings\": " UP(2) "}", 5 },
		/* The other fields of a group keep their values. */
		{ "{\"*\": " UP(1) "}", "{\"settings\": {\"scale_up\": {\"period\": \"1m\"}}}", 4 },
	};

	for (size_t i = 0; i < ARRAY_LEN(layers); i++) {
		struct buf data = { 0 }, row = { 0 };
		struct fixture w;

		buf_printf(&data, "{\"regent\": {\"targets\": %s}}", layers[i].targets);
		buf_printf(&row,
		    "{\"key\": \"eu/shop/deployment/web\", \"desired\": 3, \"spec\": %s}",
		    layers[i].spec);
		fixture_init(&w, SCALING "desired_replicas := 7", buf_cstr(&data), buf_cstr(&row));
		fixture_target(&w);
		assert_int_equal(w.result.desired, layers[i].max);
		fixture_fini(&w);
		buf_fini(&data);
		buf_fini(&row);
	}
}

TEST(a_circuits_settings_can_be_read_without_a_tick)
{
	static const char data[] =
	    "{\"regent\": {\"circuits\": {"
	    "\"*\": {\"open_duration\": \"1s\", \"probes\": 4, \"jitter_percent\": 0},"
	    "\"shop/circuit/pay\": {\"open_duration\": \"2s\", \"probes\": 5},"
	    "\"eu/shop/circuit/pay\": {\"probes\": 6},"
	    "\"us/shop/circuit/pay\": {\"probes\": 7}}}}";
	struct breaker_settings settings;
	struct fixture w;

	fixture_init(&w, "package nothing", data, ROW);
	policy_breaker_settings(w.tick.active.policy, STR("eu/shop/circuit/pay"),
	    fixture_json(&w, "{\"settings\": {\"window\": \"20s\", \"trip_failures\": 9}}"),
	    &settings);
	assert_int_equal(settings.open_ms, 2000);
	assert_int_equal(settings.permits, 6);
	assert_int_equal(settings.jitter, 0);
	assert_int_equal(settings.window_s, 20);
	assert_int_equal(settings.trip_failures, 9);
	policy_breaker_settings(NULL, STR("eu/shop/circuit/pay"), VALUE_UNDEF, &settings);
	assert_int_equal(settings.open_ms, 5000);
	/* Invalid spec settings are ignored. */
	policy_breaker_settings(w.tick.active.policy, STR("eu/shop/circuit/pay"),
	    fixture_json(&w, "{\"settings\": 1}"), &settings);
	assert_int_equal(settings.permits, 6);
	fixture_fini(&w);
}

TEST(an_operators_spec_is_checked)
{
	static const struct {
		enum row_object kind;
		const char *spec, *text; /* NULL if the spec is valid. */
	} specs[] = {
		{ ROW_TARGET, "{\"min\": 1, \"max\": 3}", NULL },
		{ ROW_TARGET, "{\"settings\": {\"scale_up\": {\"tolerance\": 5}}}", NULL },
		{ ROW_TARGET, "{\"settings\": {\"up_tolerence\": 5}}", "scale_up.tolerance" },
		{ ROW_TARGET, "{\"min\": 4, \"max\": 3}", "min (4) is above max (3)" },
		{ ROW_TARGET, "{\"min\": -1}", "min" },
		{ ROW_TARGET, "{\"max\": 100001}", "max" },
		{ ROW_TARGET, "[]", "a map" },
		{ ROW_CIRCUIT, "{\"settings\": {\"window\": \"20s\", \"probes\": 3}}", NULL },
		{ ROW_CIRCUIT, "{\"settings\": {\"window\": \"5s\"}}", "window" },
		{ ROW_CIRCUIT, "{\"window\": \"20s\"}", "under \"settings\"" },
		{ ROW_TARGET, "{\"scale_down\": {}}", "under \"settings\"" },
		{ ROW_CIRCUIT, "{\"settings\": {\"strategy\": \"threshold\"}}", "top level" },
		{ ROW_TARGET, "{\"settings\": {\"metrics\": {}}}", "top level" },
		{ ROW_CIRCUIT, "{\"settings\": {\"probe\": 3}}", "probes" },
		{ ROW_CIRCUIT, "{\"settings\": {\"probes\": 0}}", "probes" },
	};
	struct fixture w;

	fixture_init(&w, NULL, NULL, ROW);
	for (size_t i = 0; i < ARRAY_LEN(specs); i++) {
		struct diag diag = { 0 };
		enum err e = policy_check_test_spec(w.arena, specs[i].kind,
		    fixture_json(&w, specs[i].spec), &diag);

		assert_int_equal(e, specs[i].text == NULL ? OK : ERR_INVAL);
		if (e != OK && strstr(diag.text, specs[i].text) == NULL)
			fail_msg("%s: %s", specs[i].spec, diag.text);
	}
	fixture_fini(&w);
}

/* The policy adds one replica at high latency. */
TEST(bundle_from_a_directory_decides)
{
	static const struct hist_pair slow = { 700, 10 };
	const char *srcdir = getenv("srcdir");
	struct rego_errors errors = { 0 };
	struct diag diag = { 0 };
	struct bundle bundle;
	struct fixture w;
	int64_t s;

	fixture_init(&w, NULL, NULL, ROW);
	errors.arena = w.arena;
	assert_int_equal(bundle_read_path(w.arena,
			     arena_printf(w.arena, "%s/tests/lib/data/bundle",
				 srcdir == NULL ? "." : srcdir),
			     &bundle, &diag),
	    OK);
	assert_int_equal(policy_new(&bundle, &w.policy, &errors, &diag), OK);
	w.tick.active.policy = w.policy;
	w.observed = (struct pipeline_observed){ true, 3, w.tick.tick_ns };
	for (s = fixture_now(&w) - 60; s < fixture_now(&w); s++)
		fixture_report(&w, "a",
		    &(struct metric_bucket){ .key = STR("eu/shop/deployment/web"),
			.start_s = s,
			.sums = { .requests = 10 },
			.latency = &slow,
			.n_latency = 1 });
	fixture_target(&w);
	assert_int_equal(w.result.failure, TICK_OK);
	assert_int_equal(w.result.desired, 4);
	assert_non_null(strstr(fixture_text(&w, w.row, "reason"), "p99 latency"));
	fixture_fini(&w);
}

/* The target serves 10 calls/s, and its spec asks for a replica per 2 calls/s. */
TEST(built_in_policy_is_the_default_and_can_be_imported)
{
#define IMPORT "package scaling\nimport data.regent.scaling as base\n"
	static const struct {
		const char *source;
		uint32_t proposed;
	} cases[] = {
		{ NULL, 5 },
		{ "package circuit_breaker\nopen := false", 5 },
		{ "package scaling\ndesired_replicas := 9", 9 },
		{ IMPORT "desired_replicas := base.desired_replicas + input.spec.parameters.spare",
		    7 },
		{ IMPORT
		    "desired_replicas := n if n := base.desired_replicas with base.tolerance as 1",
		    3 },
		{ IMPORT "desired_replicas := base.for_ratio(2)", 6 },
		{ "package scaling\ndesired_replicas := "
		  "input.spec.slo.p99_latency_ms * input.spec.slo.budget",
		    4 },
	};
	struct fixture w;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		fixture_init(&w, cases[i].source, "{}",
		    "{\"key\": \"eu/shop/deployment/web\", \"desired\": 3, \"spec\": {\"min\": 1, "
		    "\"max\": 20, \"parameters\": {\"spare\": 2}, \"slo\": {\"p99_latency\": "
		    "\"0.2s\", \"budget\": \"2%\"}, \"metrics\": [{\"name\": \"request_rate\", "
		    "\"per_replica\": 2}]}}");
		w.observed = (struct pipeline_observed){ true, 3, w.tick.tick_ns };
		fixture_calls(&w, "a", "eu/shop/deployment/web", 60, 10, 0);
		fixture_target(&w);
		assert_int_equal(w.result.failure, TICK_OK);
		assert_int_equal(w.result.proposed, cases[i].proposed);
		fixture_fini(&w);
	}
}

/* Returns a constant of the default policy, in thousandths. */
static uint32_t
default_policy_constant(const char *name)
{
	char source[160];
	struct fixture w;
	uint32_t thousandths;

	snprintf(source, sizeof(source), IMPORT "desired_replicas := round(1000 * base.%s)", name);
	fixture_init(&w, source, "{}", ROW);
	fixture_calls(&w, "a", "eu/shop/deployment/web", 60, 10, 0);
	fixture_target(&w);
	assert_int_equal(w.result.failure, TICK_OK);
	thousandths = w.result.proposed;
	fixture_fini(&w);
	return thousandths;
}

TEST(default_policy_has_the_plan_of_the_capacity_check)
{
	assert_float_equal(default_policy_constant("utilization"), 1000 * FORECAST_UTILIZATION,
	    0.5);
}

/* The input omits the tolerances while they have their defaults. */
TEST(default_policy_has_the_default_tolerances)
{
	struct scale_settings settings;

	scale_settings_init(&settings);
	assert_int_equal(default_policy_constant("up_tolerance"), 10 * settings.up_tolerance);
	assert_int_equal(default_policy_constant("down_tolerance"), 10 * settings.down_tolerance);
}

TEST(service_selects_the_metric_key)
{
	struct fixture w;
	struct str key;

	fixture_init(&w, NULL, NULL, ROW);
	key = tick_metric_key(w.arena, STR("eu/shop/deployment/web"), STR("front"));
	assert_true(str_eq_c(key, "eu/shop/service/front"));
	key = tick_metric_key(w.arena, STR("eu/shop/deployment/web"), STR(""));
	assert_true(str_eq_c(key, "eu/shop/deployment/web"));
	fixture_fini(&w);
}

TEST(invalid_keys_are_not_decided)
{
	static const char *const keys[] = { "", "a", "a/b/c", "/b/c/d", "a//c/d", "a/b/c/" };

	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		struct buf row = { 0 };
		struct fixture w;

		buf_printf(&row, "{\"key\": \"%s\", \"spec\": {}}", keys[i]);
		fixture_init(&w, SCALING "desired_replicas := 7", "{}", buf_cstr(&row));
		fixture_target(&w);
		assert_false(value_defined(w.result.row));
		fixture_fini(&w);
		buf_fini(&row);
	}
}

TEST(ticks_are_aligned_and_caught_up)
{
	const int64_t s = NS_PER_S, period = 10 * s, t = T0 * s;
	int64_t tick = 0;

	/* Ticks are evaluated two seconds late, so that late buckets are included. */
	assert_true(tick_next(period, t - period, t + 2 * s, &tick));
	assert_int_equal(tick, t);
	assert_false(tick_next(period, t - period, t + 2 * s - 1, &tick));
	assert_false(tick_next(period, t, t + 9 * s, &tick));
	/* The first call returns only the newest tick. */
	assert_true(tick_next(period, 0, t + 25 * s, &tick));
	assert_int_equal(tick, t + 20 * s);
	/* Missed ticks are returned in order. */
	assert_true(tick_next(period, t, t + 32 * s, &tick));
	assert_int_equal(tick, t + 10 * s);
	assert_true(tick_next(period, t + 10 * s, t + 32 * s, &tick));
	assert_int_equal(tick, t + 20 * s);
	/* Ticks missed long ago are skipped. */
	assert_true(tick_next(period, t, t + 302 * s, &tick));
	assert_int_equal(tick, t + 270 * s);
	/* After a change of period, ticks follow the new schedule. */
	assert_true(tick_next(period, t + 3 * s, t + 12 * s, &tick));
	assert_int_equal(tick, t + 10 * s);
	/* No tick is decided twice after the clock is set back. */
	assert_false(tick_next(period, t + 100 * s, t, &tick));
}
