/* Policies, their settings, and the grid of ticks. */
#include "fixture.h"

#include <stdlib.h>

#define SCALING "package scaling\n"
#define ROW "{\"key\": \"eu/shop/deployment/web\", \"desired\": 3, " \
	"\"spec\": {}}"

static void
a_policy_that_does_not_compile_says_where(void **state)
{
	struct diag diag = { 0 };
	struct world w;

	UNUSED(state);
	world_init(&w, NULL, NULL, ROW);
	assert_int_equal(world_policy_try(&w, SCALING "x := y", "{}", &diag),
	    ERR_SYNTAX);
	assert_non_null(strstr(diag.text, "policy.rego:2"));
	world_fini(&w);
}

static void
data_on_the_path_of_a_rule_is_refused(void **state)
{
	struct diag diag = { 0 };
	struct world w;

	UNUSED(state);
	world_init(&w, NULL, NULL, ROW);
	assert_int_equal(world_policy_try(&w, SCALING "x := 1",
	    "{\"scaling\": {\"x\": 2}}", &diag), ERR_SYNTAX);
	world_fini(&w);
}

static void
settings_of_a_bundle_are_checked(void **state)
{
	static const struct {
		const char *data, *text;
	} bad[] = {
		{ "{\"regent\": 1}", "data.regent: an object is due" },
		{ "{\"regent\": {\"target\": {}}}", "unknown key \"target\"" },
		{ "{\"regent\": {\"targets\": {\"*\": {\"maxx\": 1}}}}",
		    "\"max\"" },
		{ "{\"regent\": {\"targets\": {\"*\": {\"max\": \"1\"}}}}",
		    "max" },
		{ "{\"regent\": {\"targets\": {\"*\": {\"max\": 1.5}}}}",
		    "max" },
		{ "{\"regent\": {\"targets\": {\"*\": {\"max\": 1e300}}}}",
		    "max" },
		{ "{\"regent\": {\"circuits\": {\"a/circuit/b\": "
		  "{\"max\": 1}}}}",
		    "data.regent.circuits[\"a/circuit/b\"]: there is no" },
		{ "{\"regent\": {\"targets\": {\"web\": {\"max\": 1}}}}",
		    "data.regent.targets[\"web\"]: the key is * for all, or "
		    "NAMESPACE/KIND/NAME" },
		{ "{\"regent\": {\"circuits\": [1]}}", "data.regent.circuits" },
	};

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
		struct diag diag = { 0 };
		struct world w;

		world_init(&w, NULL, NULL, ROW);
		assert_int_equal(world_policy_try(&w, SCALING "x := 1",
		    bad[i].data, &diag), ERR_INVAL);
		if (strstr(diag.text, bad[i].text) == NULL)
			fail_msg("%s: %s", bad[i].data, diag.text);
		world_fini(&w);
	}
}

/* Each layer sets `max`; the number that comes out says which one won. */
static void
narrower_layers_stand_above_wider_ones(void **state)
{
	static const struct {
		const char *targets, *spec;
		uint32_t max;
	} layers[] = {
		{ "{\"*\": {\"max\": 4}}", "{}", 4 },
		{ "{\"*\": {\"max\": 4}, \"shop/deployment/web\": "
		    "{\"max\": 5}}", "{}", 5 },
		{ "{\"shop/deployment/web\": {\"max\": 5}, "
		    "\"eu/shop/deployment/web\": {\"max\": 6}}", "{}", 6 },
		{ "{\"us/shop/deployment/web\": {\"max\": 6}}", "{}", 7 },
		{ "{\"*\": {\"max\": 4}}", "{\"settings\": {\"max\": 5}}", 5 },
		{ "{\"*\": {\"max\": 90}}", "{\"max\": 6}", 6 },
	};

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(layers); i++) {
		struct buf data = { 0 }, row = { 0 };
		struct world w;

		buf_printf(&data, "{\"regent\": {\"targets\": %s}}",
		    layers[i].targets);
		buf_printf(&row, "{\"key\": \"eu/shop/deployment/web\", "
		    "\"desired\": 3, \"spec\": %s}", layers[i].spec);
		world_init(&w, SCALING "desired_replicas := 7",
		    buf_cstr(&data), buf_cstr(&row));
		world_target(&w);
		assert_int_equal(w.result.desired, layers[i].max);
		world_fini(&w);
		buf_fini(&data);
		buf_fini(&row);
	}
}

static void
a_circuits_settings_can_be_read_without_a_tick(void **state)
{
	static const char data[] = "{\"regent\": {\"circuits\": {"
	    "\"*\": {\"open_ms\": 1000, \"permits\": 4, \"jitter\": 0},"
	    "\"shop/circuit/pay\": {\"open_ms\": 2000, \"permits\": 5},"
	    "\"eu/shop/circuit/pay\": {\"permits\": 6},"
	    "\"us/shop/circuit/pay\": {\"permits\": 7}}}}";
	struct breaker_settings settings;
	struct world w;

	UNUSED(state);
	world_init(&w, "package nothing", data, ROW);
	pipeline_breaker_settings(w.tick.active.policy, STR("eu/shop/circuit/pay"),
	    world_json(&w, "{\"window_s\": 20, "
	    "\"settings\": {\"local_permits\": 9}}"), &settings);
	assert_int_equal(settings.open_ms, 2000);
	assert_int_equal(settings.permits, 6);
	assert_int_equal(settings.jitter, 0);
	assert_int_equal(settings.window_s, 20);
	assert_int_equal(settings.local_permits, 9);
	pipeline_breaker_settings(NULL, STR("eu/shop/circuit/pay"), VALUE_UNDEF,
	    &settings);
	assert_int_equal(settings.open_ms, 5000);
	/* An operator's that cannot be read says nothing. */
	pipeline_breaker_settings(w.tick.active.policy, STR("eu/shop/circuit/pay"),
	    world_json(&w, "{\"settings\": 1}"), &settings);
	assert_int_equal(settings.permits, 6);
	world_fini(&w);
}

static void
an_operators_spec_is_checked(void **state)
{
	static const struct {
		enum row_object kind;
		const char *spec, *text; /* NULL: it is right */
	} specs[] = {
		{ ROW_TARGET, "{\"min\": 1, \"max\": 3}", NULL },
		{ ROW_TARGET, "{\"settings\": {\"up_tolerance\": 5}}", NULL },
		{ ROW_TARGET, "{\"settings\": {\"up_tolerence\": 5}}", "up_tolerance" },
		{ ROW_TARGET, "{\"min\": 4, \"max\": 3}", "min 4 is above max 3" },
		{ ROW_TARGET, "{\"min\": -1}", "min" },
		{ ROW_TARGET, "{\"max\": 100001}", "max" },
		{ ROW_TARGET, "[]", "object" },
		{ ROW_CIRCUIT, "{\"window_s\": 20, \"settings\": {\"permits\": 3}}",
		    NULL },
		{ ROW_CIRCUIT, "{\"window_s\": 5}", "window_s" },
		{ ROW_CIRCUIT, "{\"settings\": {\"permit\": 3}}", "permits" },
		{ ROW_CIRCUIT, "{\"settings\": {\"permits\": 0}}", "permits" },
	};
	struct world w;

	UNUSED(state);
	world_init(&w, NULL, NULL, ROW);
	for (size_t i = 0; i < ARRAY_LEN(specs); i++) {
		struct diag diag = { 0 };
		enum err e = pipeline_check_spec(specs[i].kind,
		    world_json(&w, specs[i].spec), &diag);

		assert_int_equal(e, specs[i].text == NULL ? OK : ERR_INVAL);
		if (e != OK && strstr(diag.text, specs[i].text) == NULL)
			fail_msg("%s: %s", specs[i].spec, diag.text);
	}
	world_fini(&w);
}

/* What the project ships decides: one more when it is slow. */
static void
the_policies_of_the_project_decide(void **state)
{
	static const struct hist_pair slow = { 700, 10 };
	/* Manifests in there are of the regions' bundles. */
	static const char *const manifest = ".manifest";
	const struct bundle_how how = { .unverified = true,
		.ignore = &manifest, .n_ignore = 1 };
	const char *srcdir = getenv("srcdir");
	struct rego_errors errors = { 0 };
	struct diag diag = { 0 };
	struct bundle bundle;
	struct world w;
	int64_t s;

	UNUSED(state);
	world_init(&w, NULL, NULL, ROW);
	errors.arena = w.arena;
	assert_int_equal(bundle_read_how(w.arena, arena_printf(w.arena,
	    "%s/policies", srcdir == NULL ? "." : srcdir), &how, &bundle,
	    &diag), OK);
	assert_int_equal(pipeline_policy_new(&bundle, &w.policy, &errors,
	    &diag), OK);
	w.tick.active.policy = w.policy;
	w.observed = (struct pipeline_observed){ true, 3, w.tick.tick_ns };
	for (s = world_now(&w) - 60; s < world_now(&w); s++)
		world_report(&w, "a", &(struct signal_bucket){
		    .key = STR("eu/shop/deployment/web"), .start_s = s,
		    .sums = { .requests = 10 }, .latency = &slow,
		    .n_latency = 1 });
	world_target(&w);
	assert_int_equal(w.result.failure, PIPELINE_GOOD);
	assert_int_equal(w.result.desired, 4);
	assert_non_null(strstr(world_text(&w, w.row, "reason"), "p99 latency"));
	world_fini(&w);
}

static void
a_service_names_whose_signals_count(void **state)
{
	struct world w;
	struct str key;

	UNUSED(state);
	world_init(&w, NULL, NULL, ROW);
	key = pipeline_signal_key(w.arena, STR("eu/shop/deployment/web"),
	    STR("front"));
	assert_true(str_eq_c(key, "eu/shop/service/front"));
	key = pipeline_signal_key(w.arena, STR("eu/shop/deployment/web"),
	    STR(""));
	assert_true(str_eq_c(key, "eu/shop/deployment/web"));
	world_fini(&w);
}

static void
keys_that_are_none_are_not_decided(void **state)
{
	static const char *const keys[] = { "", "a", "a/b/c", "/b/c/d",
		"a//c/d", "a/b/c/" };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		struct buf row = { 0 };
		struct world w;

		buf_printf(&row, "{\"key\": \"%s\", \"spec\": {}}", keys[i]);
		world_init(&w, SCALING "desired_replicas := 7", "{}",
		    buf_cstr(&row));
		world_target(&w);
		assert_false(value_defined(w.result.row));
		world_fini(&w);
		buf_fini(&row);
	}
}

static void
ticks_stand_on_the_grid_and_are_made_up_for(void **state)
{
	const int64_t s = NS_PER_S, period = 10 * s, t = T0 * s;
	int64_t tick = 0;

	UNUSED(state);
	/* Two seconds late, so that late buckets are in. */
	assert_true(pipeline_due(period, t - period, t + 2 * s, &tick));
	assert_int_equal(tick, t);
	assert_false(pipeline_due(period, t - period, t + 2 * s - 1, &tick));
	assert_false(pipeline_due(period, t, t + 9 * s, &tick));
	/* The first one: only the newest. */
	assert_true(pipeline_due(period, 0, t + 25 * s, &tick));
	assert_int_equal(tick, t + 20 * s);
	/* Those missed, one after the other. */
	assert_true(pipeline_due(period, t, t + 32 * s, &tick));
	assert_int_equal(tick, t + 10 * s);
	assert_true(pipeline_due(period, t + 10 * s, t + 32 * s, &tick));
	assert_int_equal(tick, t + 20 * s);
	/* But not those of long ago. */
	assert_true(pipeline_due(period, t, t + 302 * s, &tick));
	assert_int_equal(tick, t + 270 * s);
	/* After another period was configured: on the new grid. */
	assert_true(pipeline_due(period, t + 3 * s, t + 12 * s, &tick));
	assert_int_equal(tick, t + 10 * s);
	/* A clock that went back decides nothing twice. */
	assert_false(pipeline_due(period, t + 100 * s, t, &tick));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_policy_that_does_not_compile_says_where),
		cmocka_unit_test(data_on_the_path_of_a_rule_is_refused),
		cmocka_unit_test(settings_of_a_bundle_are_checked),
		cmocka_unit_test(narrower_layers_stand_above_wider_ones),
		cmocka_unit_test(
		    a_circuits_settings_can_be_read_without_a_tick),
		cmocka_unit_test(an_operators_spec_is_checked),
		cmocka_unit_test(the_policies_of_the_project_decide),
		cmocka_unit_test(a_service_names_whose_signals_count),
		cmocka_unit_test(keys_that_are_none_are_not_decided),
		cmocka_unit_test(ticks_stand_on_the_grid_and_are_made_up_for),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
