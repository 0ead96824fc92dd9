/* Tests of the regent.pipeline builtin. */
#include "unit/decision/pipeline/fixture.h"

#define POLICY \
	"package scaling\n" \
	"desired_replicas := input.current_replicas + 1 if " \
	"input.metrics.load > data.limits.high\n" \
	"desired_replicas := input.current_replicas - 1 if " \
	"input.metrics.load <= data.limits.high\n" \
	"hand.desired_replicas := 4\n"

/* Evaluates `expr` with the policy, and returns the result as JSON or the error. */
static const char *
evaluate(struct fixture *w, const char *policy, const char *expr, bool host)
{
	struct rego_options options = { .host = host };
	struct rego_source source = {
		.file = "p.rego", .text = str_from_c(policy), .version = REGO_V1
	};
	struct rego_errors errors = { .arena = w->arena };
	struct rego_eval eval = {
		.data = fixture_json(w,
		    "{\"limits\": {\"high\": 10}, \"regent\": {\"targets\": {\"*\": "
		    "{\"scale_down\": {\"stabilization\": \"20s\"}, \"cooldown\": 0},"
		    " \"eu/a/b/c\": {\"scale_up\": {\"select\": \"disabled\"}}}}}")
	};
	struct pipeline_tester *tester = NULL;
	struct rego_policy *rego = NULL;
	struct rego_query *query = NULL;
	struct buf out = { 0 };
	struct value v;
	const char *text;

	if (rego_compile(&source, 1, &options, &rego, &errors) == OK &&
	    rego_prepare(rego, str_from_c(expr), &options, &query, &errors) == OK &&
	    pipeline_tester_new(rego, "data.scaling", "data.circuit_breaker", &tester, &errors) ==
		OK) {
		eval.host = pipeline_tester_host(tester);
		if (rego_eval_value(query, &eval, w->arena, &v, &errors) == OK && value_defined(v))
			value_to_json(v, JSON_COMPACT, &out);
	}
	if (errors.list.n != 0)
		rego_errors_format(&errors, &out);
	text = arena_strdup(w->arena, buf_cstr(&out));
	buf_fini(&out);
	rego_query_free(query);
	pipeline_tester_free(tester);
	rego_policy_unref(rego);
	return text;
}

/* A series of ten-second ticks whose metric `load` takes the values `loads`. */
#define SERIES(loads) \
	"[{\"time\": 1000000000000 + i * 10000000000, " \
	"\"input\": {\"metrics\": {\"load\": l}}} | some i, l in " loads "]"
#define DESIRED(target, loads) \
	"[a.desired | some a in " \
	"regent.pipeline(" target ", " SERIES(loads) ")]"

static const struct {
	const char *expr, *want;
} answers[] = {
	{ "regent.pipeline({\"desired\": 3}, [{\"time\": \"2025-03-15T14:30:00Z\", \"input\": "
	  "{\"metrics\": {\"load\": 20}}}])",
	    "[{\"desired\":4,\"proposed\":4,\"reason\":\"the policy proposes 4\","
	    "\"trace\":[\"raw 4\",\"final 4\"]"
	    "}]" },
	{ "regent.pipeline({\"desired\": 3}, [])", "[]" },
	/* Decisions apply immediately, and guard state carries over. */
	{ DESIRED("{\"desired\": 3}", "[20, 20, 20, 20, 20, 20, 20]"), "[4,4,4,5,5,5,6]" },
	{ DESIRED("{\"desired\": 3}", "[20, 20, 5, 5, 5]"), "[4,4,4,3,3]" },
	{ DESIRED("{\"desired\": 3, \"max\": 4}", "[20, 20, 20]"), "[4,4,4]" },
	/* Settings come from the bundle by key, and from the spec. */
	{ DESIRED("{\"desired\": 4, \"key\": \"eu/a/b/c\"}", "[20, 20]"), "[4,4]" },
	{ DESIRED("{\"desired\": 4, \"settings\": {\"scale_down\": {\"stabilization\": 0}}}",
	      "[5, 5]"),
	    "[3,3]" },
	/* An undefined result, and no observed replicas. */
	{ "regent.pipeline({\"desired\": 3}, [{\"time\": 5, \"input\": {}}])",
	    "[{\"desired\":3,\"proposed\":null,\"reason\":\"the policy returned no result\","
	    "\"trace\":[\"raw 3 (the policy returned no result: "
	    "kept)\",\"final 3\"]}]" },
	{ "[a.proposed | some a in regent.pipeline({\"desired\": 3}, [{\"time\": 5, \"input\": "
	  "{\"current_replicas\": null, \"metrics\": {\"load\": 20}}}])]",
	    "[null]" },
	{ "[a.desired | some a in regent.pipeline({\"desired\": 3}, [{\"time\": 5, \"input\": "
	  "{\"current_replicas\": 7, \"metrics\": {\"load\": 20}}}])]",
	    "[4]" },
	/* The target selects another package. */
	{ "[a.desired | some a in regent.pipeline({\"desired\": 3, \"entry\": "
	  "\"scaling.hand\"}, " SERIES("[5, 5]") ")]",
	    "[4,4]" },
	/* Insufficient evidence. */
	{ "[a.trace[1] | some a in regent.pipeline({\"desired\": 3, \"settings\": {\"scale_down\": "
	  "{\"stabilization\": 0}}}, [{\"time\": 5, \"input\": {\"metrics\": {\"load\": 1}, "
	  "\"window\": {\"coverage\": 0.2, \"samples\": 9}}}])]",
	    "[\"freshness 3 (20% of the agents report, 90% required)\"]" },
};

TEST(results_pass_through_the_guards)
{
	for (size_t i = 0; i < ARRAY_LEN(answers); i++) {
		struct fixture w;
		const char *got;

		fixture_init(&w, NULL, NULL, "{}");
		got = evaluate(&w, POLICY, answers[i].expr, true);
		if (strcmp(got, answers[i].want) != 0)
			fail_msg("%s\n  %s", answers[i].expr, got);
		fixture_fini(&w);
	}
}

#define CIRCUIT(spec, items) "regent.pipeline({\"kind\": \"circuit\", " spec "}, [" items "])"
#define ANY_VOLUME "\"settings\": {\"min_volume\": 1}"
#define TICK(more) "{\"time\": 5, \"input\": {}" more "}"

static const struct {
	const char *expr, *expected_error;
} mistakes[] = {
	{ "regent.pipeline(1, [])", "invalid argument(s)" },
	{ "regent.pipeline({}, {})", "invalid argument(s)" },
	{ "regent.pipeline({\"min\": -1}, [])", "target: min" },
	{ "regent.pipeline({\"settings\": {\"up_tolerence\": 1}}, [])", "\"scale_up.tolerance\"" },
	{ "regent.pipeline({\"entry\": \"nowhere\"}, [])",
	    "target.entry: package data.nowhere does not exist" },
	{ "regent.pipeline({\"entry\": 1}, [])", "target.entry" },
	{ "regent.pipeline({\"entry\": \"scaling) (\"}, [])", "target.entry" },
	{ "regent.pipeline({\"key\": \"web\"}, [{\"time\": 5, \"input\": {}}])", "target.key" },
	{ "regent.pipeline({}, [1])", "series[0]: expected an object" },
	{ "regent.pipeline({}, [{\"input\": {}}])", "series[0].time" },
	{ "regent.pipeline({}, [{\"time\": \"today\", \"input\": {}}])", "series[0].time" },
	{ "regent.pipeline({}, [{\"time\": 1e300, \"input\": {}}])", "series[0].time" },
	{ "regent.pipeline({}, [{\"time\": -5, \"input\": {}}])", "series[0].time" },
	{ "regent.pipeline({}, [{\"time\": 5, \"input\": {}}, {\"time\": 5, \"input\": {}}])",
	    "series[1].time: must be later" },
	{ "regent.pipeline({}, [{\"time\": 5, \"inpt\": {}}])", "did you mean \"input\"" },
	{ "regent.pipeline({}, [{\"time\": 5}])", "series[0].input" },
	{ "regent.pipeline({}, [{\"time\": 5, \"input\": {\"current_replicas\": \"3\"}}])",
	    "current_replicas" },
	{ "regent.pipeline({}, [{\"time\": 5, \"input\": {\"current_replicas\": 1e300}}])",
	    "current_replicas" },
	{ "regent.pipeline({}, numbers.range(1, 10001))", "10000" },
	{ "regent.pipeline({\"kind\": \"job\"}, [])", "target.kind" },
	{ CIRCUIT("\"settings\": {\"probez\": 1}", ""),
	    "circuit: unknown circuit setting \"probez\"; did you mean \"probes\"?" },
	{ CIRCUIT("\"probes\": 1", ""), "under \"settings\"" },
	{ CIRCUIT("\"scop\": \"zone\"", ""), "mean \"scope\"" },
	{ CIRCUIT("\"scope\": \"agent\"", ""), "circuit.scope" },
	{ CIRCUIT("\"entry\": \"nowhere\"", ""), "circuit.entry" },
	{ CIRCUIT("\"key\": \"pay\"", TICK("")), "circuit.key" },
	{ CIRCUIT(ANY_VOLUME, "{\"time\": 5}"), "series[0].input" },
	{ CIRCUIT(ANY_VOLUME, TICK(", \"agent\": {}")), "series[0]: unknown key \"agent\"" },
	{ CIRCUIT(ANY_VOLUME, TICK(", \"agents\": [1]")), "series[0].agents" },
	{ CIRCUIT(ANY_VOLUME, TICK(", \"agents\": {\"a\": 1}")),
	    "series[0].agents[\"a\"]: expected an object" },
	{ CIRCUIT(ANY_VOLUME, TICK(", \"agents\": {\"a\": {\"calls\": 1}}")),
	    "unknown key \"calls\"" },
	{ CIRCUIT(ANY_VOLUME, TICK(", \"agents\": {\"a\": {\"requests\": 1, \"errors\": 2}}")),
	    "errors or slow calls exceed" },
	{ CIRCUIT(ANY_VOLUME, TICK(", \"agents\": {\"a\": {\"requests\": 1e300}}")),
	    "agents[\"a\"].requests: expected a count" },
	{ CIRCUIT(ANY_VOLUME, TICK(", \"probes\": {\"ok\": -1}")),
	    "series[0].probes.ok: expected a count" },
	{ CIRCUIT(ANY_VOLUME, TICK(", \"probes\": {\"good\": 1}")),
	    "series[0].probes: unknown key \"good\"" },
};

TEST(invalid_step_fails_with_its_position)
{
	for (size_t i = 0; i < ARRAY_LEN(mistakes); i++) {
		struct fixture w;
		const char *got;

		fixture_init(&w, NULL, NULL, "{}");
		got = evaluate(&w, POLICY, mistakes[i].expr, true);
		if (strstr(got, mistakes[i].expected_error) == NULL)
			fail_msg("%s\n  %s", mistakes[i].expr, got);
		fixture_fini(&w);
	}
}

/* Circuits */

#define BREAKER_POLICY \
	"package circuit_breaker\n" \
	"strategy := \"adaptive\"\n" \
	"open := input.metrics.error_rate > 0.1\n" \
	"settings := {\"retries\": 1}\n" \
	"other.decision := \"open_circuit\"\n" \
	"part.admit := 0.3 if input.metrics.error_rate > 0.1\n" \
	"text.open := \"wide\"\n" \
	"row.open if input == {\"region\": \"eu\", \"namespace\": \"shop\", " \
	"\"name\": \"pay\", \"service\": \"p\", \"zone\": \"a\", " \
	"\"labels\": {\"tier\": \"1\"}, \"time\": " \
	"\"1970-01-01T00:00:05Z\", \"circuit\": {\"opens\": 0, " \
	"\"since\": \"1970-01-01T00:00:00Z\", \"state\": \"closed\"}, " \
	"\"metrics\": {\"error_rate\": 0.25, \"slow_rate\": 0.5, " \
	"\"rejected_rate\": 0, \"request_rate\": 10, " \
	"\"retry_rate\": 0, \"overload_rate\": 0, \"attempts_per_request\": 1, " \
	"\"consecutive_failures\": 0}, \"window\": {\"coverage\": 1, " \
	"\"samples\": 200, \"seconds\": 20}}\n"
/* A series of one-second ticks with the error rates `rates` and extra fields. */
#define RATES(rates, more) \
	"[{\"time\": 1000000000000 + i * 1000000000, " \
	"\"input\": {\"metrics\": {\"error_rate\": r}}" more "} | " \
	"some i, r in " rates "]"
#define MACHINE(settings, what, items) \
	"[" what " | some a in " \
	"regent.pipeline({\"kind\": \"circuit\", \"settings\": " \
	"{\"jitter_percent\": 0, \"open_duration\": \"2s\", \"ramp_step_duration\": 0" settings \
	"}}, " items ")]"

static const struct {
	const char *expr, *want;
} machines[] = {
	{ "regent.pipeline({\"kind\": \"circuit\"}, [])", "[]" },
	{ MACHINE("", "a", RATES("[0, 0.95]", "")),
	    "[{\"opens\":0,\"proposed\":false,\"state\":\"closed\",\"trace\":[]},{\"open_until\":\"1970-01-01T00:16:43Z\",\"opens\":1,\"proposed\":true,\"reason\":\""
	    "the error rate of 95% is above 10% (1000 calls in 30 s, 1 of 1 agents), so the "
	    "circuit is open for 2.0 "
	    "s\",\"settings\":{\"retries\":1},\"state\":\"open\",\"trace\":[\"policy open (1000 "
	    "calls)\",\"quorum 1 of 1 (a single agent is its own quorum)\",\"open (for 2.0 s, "
	    "opening 1)\"]}]" },
	/* Probes close the circuit; probes outside a generation are ignored. */
	{ MACHINE("", "a.state", RATES("[0.95, 0, 0, 0, 0, 0]", ", \"probes\": {\"ok\": 3}")),
	    "[\"open\",\"open\","
	    "\"half_open\",\"half_open\",\"closed\",\"closed\"]" },
	{ MACHINE("", "[a.state, a.opens]",
	      RATES("[0.95, 0, 0, 0, 0]", ", \"probes\": {\"failed\": 2}")),
	    "[[\"open\",1],[\"open\",1],"
	    "[\"half_open\",1],[\"half_open\",1],[\"open\",2]]" },
	/* Outcomes are capped at the permits. */
	{ MACHINE(", \"probes\": 3, \"probe_successes\": 9", "a.state",
	      RATES("[0.95, 0, 0, 0]", ", \"probes\": {\"ok\": 99}")),
	    "[\"open\",\"open\",\"half_open\",\"closed\"]" },
	/* The ramp admits a share of the window's calls. */
	{ MACHINE(", \"ramp_step_duration\": \"1s\", \"window\": \"10s\"",
	      "object.get(a, \"permits\", a.state)",
	      RATES("[0.95, 0, 0, 0, 0, 0, 0]", ", \"probes\": {\"ok\": 5}")),
	    "[\"open\",\"open\",10,10,25,50,\"closed\"]" },
	/* Per-agent votes. */
	{ MACHINE("", "object.get(a, \"limited_by\", a.state)",
	      "["
	      "{\"time\": 5, \"input\": {}, \"agents\": {\"a\": {\"requests\":"
	      " 100, \"errors\": 90}, \"b\": {\"requests\": 100}}}, {\"time\": 6, \"input\": {}, "
	      "\"agents\": {\"a\": {\"requests\":"
	      " 100, \"errors\": 90}, \"b\": {\"requests\": 100, \"errors\":"
	      " 11}}}]"),
	    "[\"quorum\",\"half_open\"]" },
	/* Evidence. */
	{ MACHINE("", "[a.proposed, a.limited_by]",
	      "[{\"time\": 5, \"input\": {\"metrics\": {\"error_rate\": 1}, \"window\": "
	      "{\"samples\": 99}}}]"),
	    "[[null,\"evidence\"]]" },
	{ MACHINE("", "[a.proposed, a.state]", "[{\"time\": 5, \"input\": {}}]"),
	    "[[null,\"closed\"]]" },
	/* Other packages, including an unusable one. */
	{ "[a.state | some a in regent.pipeline({\"kind\": \"circuit\", \"entry\": "
	  "\"circuit_breaker.other\"}, [{\"time\": 5, \"input\": {}}])]",
	    "[\"open\"]" },
	{ "[[a.state, a.limited_by, a.reason] | some a in regent.pipeline("
	  "{\"kind\": \"circuit\", \"entry\": \"circuit_breaker.text\"}, [{\"time\": 5, \"input\": "
	  "{}}])]",
	    "[[\"closed\",\"failed\",\"open has the unsupported value \\\"wide\\\"\"]]" },
	/* Ineffective shedding, and a share set by the policy. */
	{ MACHINE("", "a.reason", RATES("[0.2 | some _ in numbers.range(1, 20)]", "")),
	    "[\"the error rate of 20% is above 10% (1000 calls in 30 s, 1 of 1 agents)"
	    ", so the agents limit the calls in flight if they queue "
	    "up\",\"rejecting calls does not help (20.2% failed or were slow before the trial, "
	    "and 20.6% during it), so the next trial waits for 10 min\"]" },
	{ "[[a.state, a.share] | some a in regent.pipeline({\"kind\": \"circuit\", \"entry\": "
	  "\"circuit_breaker.part\"}, " RATES("[0.6, 0.6]", "") ")]",
	    "[[\"half_open\",30],[\"half_open\",30]]" },
	/* The input matches the one that controllers build. */
	{ "[a.state | some a in regent.pipeline({\"kind\": \"circuit\", \"key\": "
	  "\"eu/shop/circuit/pay\", \"service\": \"p\", \"zone\": \"a\", \"labels\": {\"tier\": "
	  "\"1\"}, \"settings\": {\"window\": \"20s\"}, \"entry\": \"circuit_breaker.row\"}, "
	  "[{\"time\": 5000000000, \"input\": {}, \"agents\": {\"a\": {\"requests\": 200, "
	  "\"errors\": 50, \"slow\": 100}}}])]",
	    "[\"open\"]" },
	/* A written verdict also judges the probes. */
	{ "[a.state | some a in regent.pipeline({\"kind\": \"circuit\", \"strategy\": "
	  "\"as_written\", \"settings\": {\"jitter_percent\": 0, \"open_duration\": \"2s\"}}, " RATES(
	      "[0.2, 0, 0, 0]", ", \"probes\": {\"ok\": 8, \"failed\": 2}") ")]",
	    "[\"open\",\"open\",\"half_open\",\"open\"]" },
};

TEST(circuit_runs_the_state_machine)
{
	for (size_t i = 0; i < ARRAY_LEN(machines); i++) {
		struct fixture w;
		const char *got;

		fixture_init(&w, NULL, NULL, "{}");
		got = evaluate(&w, BREAKER_POLICY, machines[i].expr, true);
		if (strcmp(got, machines[i].want) != 0)
			fail_msg("%s\n  %s", machines[i].expr, got);
		fixture_fini(&w);
	}
}

TEST(with_replacements_are_visible)
{
	struct fixture w;

	fixture_init(&w, NULL, NULL, "{}");
	assert_string_equal(evaluate(&w,
				POLICY
				"package_note := 1\n"
				"low := x if { x := " DESIRED("{\"desired\": 3}",
				    "[5]") " with data.limits.high as 1 with data.regent as {} }",
				"data.scaling.low", true),
	    "[4]");
	/* A replacement is not merged with the original data, so the default keeps the size. */
	assert_string_equal(
	    evaluate(&w,
		POLICY "low := x if { x := [a.proposed | some a in regent.pipeline({\"desired\": "
		       "3}, " SERIES("[5]") ")]"
					    " with data.limits as {} }",
		"data.scaling.low", true),
	    "[3]");
	fixture_fini(&w);
}

TEST(only_tests_may_call_it)
{
	struct fixture w;

	fixture_init(&w, NULL, NULL, "{}");
	assert_non_null(strstr(evaluate(&w, POLICY, "regent.pipeline({}, [])", false),
	    "undefined function regent.pipeline"));
	assert_non_null(strstr(evaluate(&w, POLICY "x := regent.pipeline({}, [])", "data.scaling.x",
				   false),
	    "undefined function regent.pipeline"));
	/* A policy cannot call the builtin recursively. */
	assert_non_null(
	    strstr(evaluate(&w,
		       "package scaling\n"
		       "desired_replicas := count(regent.pipeline({}, []))",
		       "regent.pipeline({\"desired\": 2}, [{\"time\": 5, \"input\": {}}])", true),
		"cannot be nested"));
	fixture_fini(&w);
}

TEST(exhausted_fuel_keeps_the_count)
{
	struct fixture w;
	const char *got;

	fixture_init(&w, NULL, NULL, "{}");
	got = evaluate(&w,
	    "package scaling\nn := numbers.range(1, 10000)\n"
	    "desired_replicas := 7 if { some x in n; some y in n; x + y < 0 }",
	    "[a.trace[0] | some a in regent.pipeline({\"desired\": 2}, [{\"time\": 5, \"input\": "
	    "{}}])]",
	    true);
	/* The tick fails as it would in production. */
	assert_non_null(strstr(got, "kept"));
	fixture_fini(&w);
}
