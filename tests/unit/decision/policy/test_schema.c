/* Checks that the published JSON Schemas of settings, inputs and results match
 * the code. */
#include <stdlib.h>

#include "schema_validator.h"

#define TARGET "eu/shop/deployment/web"
#define CIRCUIT "eu/shop/circuit/payments"

static struct value
schema_read(struct fixture *w, const char *name)
{
	const char *top = getenv("srcdir");
	struct buf text = { 0 };
	struct diag diag = { 0 };
	struct value v;

	if (file_read(arena_printf(w->arena, "%s/src/decision/policy/schema/%s.json",
			  top == NULL ? "." : top, name),
		1 << 20, &text, &diag) != OK)
		fail_msg("%s", diag.text);
	v = fixture_json(w, buf_cstr(&text));
	buf_fini(&text);
	return v;
}

static void
assert_accepts(struct value schema, struct value v)
{
	struct buf why = { 0 };

	if (!schema_accepts(schema, v, &why))
		fail_msg("%s", buf_cstr(&why));
	buf_fini(&why);
}

static bool
accepts(struct fixture *w, struct value schema, const char *json)
{
	struct buf why = { 0 };
	bool ok = schema_accepts(schema, fixture_json(w, json), &why);

	buf_fini(&why);
	return ok;
}

/* The schema and the parser accept and reject the same settings. */
TEST(settings_are_checked_alike)
{
	static const struct {
		const char *regent;
		bool good;
	} cases[] = {
		{ "{}", true },
		{ "{\"targets\": {\"*\": {\"metric_delay\": \"auto\", \"cooldown\": 0,"
		  " \"scale_down\": {\"stabilization\": \"1m\"},"
		  " \"schedule\": [{\"time_zone\": \"UTC\","
		  " \"days\": [\"mon\"], \"from\": \"08:00\", \"to\":"
		  " \"18:00\", \"min\": 3}]}},"
		  " \"circuits\": {\"*\": {\"probes\": 3}}}",
		    true },
		{ "{\"target\": {}}", false },
		{ "{\"rollout\": {}}", true },
		{ "{\"rollout\": {\"canary_objects\": [\"shop/\"]}}", true },
		{ "{\"rollout\": {\"canary_labels\": {\"zone\": \"a\"}}}", true },
		{ "{\"rollout\": {\"canary_labels\": {\"zone\": 1}}}", false },
		{ "{\"rollout\": {\"canary\": -1}}", false },
		{ "{\"rollout\": {\"canary_percent\": 101}}", false },
		{ "{\"rollout\": {\"shadow\": 60}}", false },
		{ "{\"targets\": {\"*\": {\"emulate\": \"speed\"}}}", false },
		{ "{\"targets\": {\"*\": {\"probes\": 3}}}", false },
		{ "{\"targets\": {\"*\": {\"scale_down\": {\"windows\": 0}}}}", false },
		{ "{\"targets\": {\"*\": {\"cooldown\": 300}}}", false },
		{ "{\"targets\": {\"*\": {\"cooldown\": \"auto\"}}}", false },
		{ "{\"targets\": {\"*\": {\"scale_to_zero\": \"true\"}}}", false },
		{ "{\"targets\": {\"*\": {\"schedule\": [{\"min\": 1, \"up\": 1}]}}}", false },
		{ "{\"targets\": {\"*\": {\"schedule\": [{\"time_zone\":"
		  " \"UTC\"}]}}}",
		    false },
		{ "{\"circuits\": {\"*\": {\"jitter_percent\": 51}}}", false },
		{ "{\"targets\": {\"shop/deployment/web\": {},"
		  " \"eu/shop/deployment/web\": {}}, \"circuits\": {"
		  "\"shop/circuit/pay\": {}, \"eu/shop/circuit/pay\": {}}}",
		    true },
		{ "{\"targets\": {\"web\": {}}}", false },
		{ "{\"targets\": {\"shop/web\": {}}}", false },
		{ "{\"targets\": {\"shop//web\": {}}}", false },
		{ "{\"targets\": {\"shop/deployment/*\": {}}}", false },
		{ "{\"targets\": {\"shop/circuit/pay\": {}}}", false },
		{ "{\"targets\": {\"a/eu/shop/deployment/web\": {}}}", false },
		{ "{\"circuits\": {\"pay\": {}}}", false },
		{ "{\"circuits\": {\"eu/shop/deployment/web\": {}}}", false },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct diag diag = { 0 };
		struct fixture w;
		enum err e;

		fixture_init(&w, NULL, NULL, "{}");
		e = fixture_policy_try(&w, "package scaling\n",
		    arena_printf(w.arena, "{\"regent\": %s}", cases[i].regent), &diag);
		if ((e == OK) != cases[i].good ||
		    accepts(&w, bundle_settings_schema(w.arena), cases[i].regent) != cases[i].good)
			fail_msg("%s: %s", cases[i].regent, diag.text);
		fixture_fini(&w);
	}
}

TEST(inputs_of_targets_obey_their_schema)
{
	struct fixture w;
	struct value schema, input;

	fixture_init(&w,
	    "package scaling\ndesired_replicas := 3 + "
	    "count(input.history)",
	    "{}",
	    "{\"key\": \"" TARGET "\","
	    " \"desired\": 2, \"spec\": {\"labels\": {\"a\": \"b\"},"
	    " \"depends_on\": [\"" CIRCUIT "\"]}}");
	schema = schema_read(&w, "scaling-input");
	w.tick.circuits = fixture_json(&w,
	    "{\"" CIRCUIT "\": {\"key\": \"" CIRCUIT "\", \"state\": \"half_open\"}}");
	for (int i = 0; i < 5; i++) {
		fixture_calls(&w, "a", TARGET, 10, 10, 1);
		fixture_target(&w);
		input = fixture_get(w.result.row, "input");
		assert_accepts(schema, input);
		w.observed = (struct pipeline_observed){ true, 3, w.tick.tick_ns };
	}
	assert_false(accepts(&w, schema, "{}"));
	assert_false(accepts(&w, fixture_get(fixture_get(schema, "properties"), "metrics"),
	    "{\"error_rate\": \"0\"}"));
	fixture_fini(&w);
}

TEST(inputs_of_circuits_obey_their_schema)
{
	struct fixture w;
	struct value schema;

	fixture_init(&w,
	    "package circuit_breaker\n"
	    "open := input.metrics.error_rate > 0.1",
	    "{}",
	    "{\"key\": \"" CIRCUIT "\", \"state\": \"closed\", \"spec\":"
	    " {\"zone\": \"a\", \"labels\": {}}}");
	schema = schema_read(&w, "circuit-input");
	w.tick.period_ns = NS_PER_S;
	fixture_calls(&w, "a", CIRCUIT, 30, 10, 10);
	fixture_circuit(&w);
	assert_true(w.result.opened);
	assert_accepts(schema, fixture_get(w.result.row, "input"));
	assert_false(accepts(&w, schema, "{\"region\": \"eu\"}"));
	fixture_fini(&w);
}

TEST(result_schemas_accept_usable_results)
{
	static const struct {
		const char *name, *answer;
		bool good;
	} cases[] = {
		{ "scaling-answer", "{\"desired_replicas\": 4}", true },
		{ "scaling-answer",
		    "{\"desired_replicas\": 4.5, \"mine\":"
		    " \"x\", \"reasons\": [\"r\"]}",
		    true },
		{ "scaling-answer", "{\"desired_replicas\": \"4\"}", false },
		{ "scaling-answer", "{\"desired_replicas\": 1e300}", false },
		{ "scaling-answer", "{\"desired_replicas\": -1}", false },
		{ "circuit-answer", "{\"decision\": \"open_circuit\"}", true },
		{ "circuit-answer", "{\"decision\": \"close\"}", false },
		{ "circuit-answer", "{\"open\": 1}", false },
		{ "circuit-answer", "{\"admit\": 0.4}", true },
		{ "circuit-answer", "{\"admit\": 40}", false },
		{ "circuit-answer", "{\"settings\": []}", false },
	};
	struct fixture w;

	fixture_init(&w, NULL, NULL, "{}");
	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		if (accepts(&w, schema_read(&w, cases[i].name), cases[i].answer) != cases[i].good)
			fail_msg("%s", cases[i].answer);
	fixture_fini(&w);
}
