/* Tests of the regent.simulate builtin. */
#include "fixture.h"

#define POLICY \
	"package scaling\n" \
	"desired_replicas := ceil(input.metrics.request_rate / data.each)\n" \
	"hand.desired_replicas := 9\n" \
	"mine.desired_replicas := 7 if input.deployment == \"checkout\"\n"
#define BROKEN \
	"package scaling\n" \
	"desired_replicas := 3 if regent.simulate({}).good > 0\n"
/* The load triples after a minute. */
#define LOAD_SPIKE \
	"{\"duration\": \"5m\", \"to\": \"5m\", \"load\": 60, " \
	"\"capacity\": 20, \"instances\": 4, \"startup\": \"10s\", " \
	"\"events\": [{\"from\": \"60s\", \"load\": 3}], \"target\": {"

/* Evaluates `expr` with the policy, and returns the result as JSON or the error. */
static const char *
evaluate(struct arena *arena, const char *policy, const char *expr, uint64_t fuel)
{
	struct rego_options options = { .host = true };
	struct rego_source source = {
		.file = "p.rego", .text = str_from_c(policy), .version = REGO_V1
	};
	struct rego_errors errors = { .arena = arena };
	struct rego_eval eval = { .limits = { .fuel = fuel } };
	struct pipeline_tester *tester = NULL;
	struct rego_policy *rego = NULL;
	struct rego_query *query = NULL;
	struct rego_host host;
	struct buf out = { 0 };
	struct diag diag = { 0 };
	struct value v;
	const char *text;

	assert_int_equal(value_from_json(arena, STR("{\"each\": 15}"), &json_limits_default,
			     &eval.data, &diag),
	    OK);
	if (rego_compile(&source, 1, &options, &rego, &errors) == OK &&
	    rego_prepare(rego, str_from_c(expr), &options, &query, &errors) == OK &&
	    pipeline_tester_new(rego, "data.scaling", "data.circuit_breaker", &tester, &errors) ==
		OK) {
		host = sim_tester_host(tester);
		eval.host = &host;
		if (rego_eval_value(query, &eval, arena, &v, &errors) == OK && value_defined(v))
			value_to_json(v, JSON_COMPACT, &out);
	}
	if (errors.list.n != 0)
		rego_errors_format(&errors, &out);
	text = arena_strdup(arena, buf_cstr(&out));
	buf_fini(&out);
	rego_query_free(query);
	pipeline_tester_free(tester);
	rego_policy_unref(rego);
	return text;
}

static const struct {
	const char *expr, *want;
} answers[] = {
	/* With a policy that tracks the load, almost all calls succeed. */
	{ "[[r.good > 0.6, r.calls > 30000, r.reversals, r.opened, count(r.minutes), "
	  "r.minutes[0].desired, r.minutes[4].desired, r.decisions[0].object, "
	  "r.decisions[0].before] | r := regent.simulate(" LOAD_SPIKE "\"max\": 20}})][0]",
	    "[true,true,0,0,5,4,13,\"target\",4]" },
	/* The policy sees the test's data. */
	{ "regent.simulate(" LOAD_SPIKE "\"max\": 20}}).minutes[4].desired with data.each as 30",
	    "7" },
	{ "regent.simulate(" LOAD_SPIKE
	  "\"max\": 20}}).minutes[4].desired with data.regent as {\"targets\": {\"*\": "
	  "{\"schedule\": [{\"min\": 19}]}}}",
	    "19" },
	/* Another package, and an explicit target key. */
	{ "regent.simulate(" LOAD_SPIKE "\"entry\": \"scaling.hand\"}})"
	  ".minutes[4].desired",
	    "9" },
	{ "regent.simulate(" LOAD_SPIKE "\"entry\": \"scaling.mine\", \"key\": "
	  "\"eu/shop/deployment/checkout\"}}).minutes[4].desired",
	    "7" },
	/* The seed is fixed. */
	{ "regent.simulate(" LOAD_SPIKE "}}) == regent.simulate(" LOAD_SPIKE "}})", "true" },
};

TEST(simulation_uses_the_tested_policies)
{
	for (size_t i = 0; i < ARRAY_LEN(answers); i++) {
		struct arena *arena = arena_new();
		const char *got = evaluate(arena, POLICY, answers[i].expr, 0);

		if (strcmp(got, answers[i].want) != 0)
			fail_msg("%s\n  %s", answers[i].expr, got);
		arena_free(arena);
	}
}

static const struct {
	const char *expr, *expected_error;
} mistakes[] = {
	{ "regent.simulate(1)", "type" },
	{ "regent.simulate({\"lod\": 1})", "scenario.lod: unknown key; did you mean load?" },
	{ "regent.simulate({1: 1})", "scenario.1: unknown key" },
	{ "regent.simulate({\"duration\": \"10s\"})", "expected from < to <= duration" },
	{ "regent.simulate({\"target\": {\"min\": -1}})", "scenario.target: min" },
	{ "regent.simulate({\"target\": {\"entry\": \"nowhere\"}})",
	    "target.entry: package data.nowhere does not exist" },
	{ "regent.simulate({\"circuit\": {\"entry\": 1}})", "circuit.entry" },
	{ "regent.simulate({\"target\": {\"key\": \"web\"}})",
	    "target.key: expected REGION/NAMESPACE/KIND/NAME" },
	{ "regent.simulate({\"load\": 90000})", "exceeds 1000000 calls" },
	/* The type checker knows the result's type. */
	{ "regent.simulate({}).god > 1", "undefined ref" },
};

TEST(invalid_scenario_fails_with_its_position)
{
	for (size_t i = 0; i < ARRAY_LEN(mistakes); i++) {
		struct arena *arena = arena_new();
		const char *got = evaluate(arena, POLICY, mistakes[i].expr, 0);

		if (strstr(got, mistakes[i].expected_error) == NULL)
			fail_msg("%s\n  %s", mistakes[i].expr, got);
		arena_free(arena);
	}
}

TEST(package_without_deciding_rule_is_rejected)
{
	struct arena *arena = arena_new();
	const char *got = evaluate(arena, "package scaling\ndesired := 3\n",
	    "regent.simulate({}).good", 0);

	if (strstr(got, "data.scaling cannot decide anything: define one of") == NULL)
		fail_msg("%s", got);
	arena_free(arena);
}

TEST(exhausted_fuel_ends_the_simulation)
{
	struct arena *arena = arena_new();
	const char *got = evaluate(arena,
	    "package scaling\n"
	    "desired_replicas := count([1 | n := numbers.range(1, 9999); some a in n; some b in n; "
	    "a + b == 0])\n",
	    "regent.simulate({}).good", 0);

	if (strstr(got, "deployment/test: ") == NULL ||
	    strstr(got, "more than 20000000 steps") == NULL)
		fail_msg("%s", got);
	arena_free(arena);
}

TEST(the_limits_of_a_test_hold)
{
	struct arena *arena = arena_new();
	const char *got = evaluate(arena, POLICY, "regent.simulate({}).good", 200000);

	if (strstr(got, "more than 200000 steps") == NULL)
		fail_msg("%s", got);
	got = evaluate(arena, BROKEN, "regent.simulate({}).good", 0);
	if (strstr(got, "cannot be nested") == NULL)
		fail_msg("%s", got);
	arena_free(arena);
}
