/* Tests the static check: each typical mistake is refused, its correction is accepted, and so are
 * unusual policies that work. */
#include "decision/pipeline/pipeline.h"
#include "decision/check/check.h"
#include "unit/harness.h"

#define RULES "package rules.a\n"
#define SCALING "package scaling\n"
#define CIRCUIT "package circuit_breaker\n"
#define FLOOR_IF RULES "at_least[\"x\"] := 6 if "
#define TRIP_IF RULES "trip contains \"x\" if "
#define WARN_IF RULES "warn contains \"x\" if "
/* A form feed starts another file. */
#define LIB "\fpackage lib\n"
#define TESTS "\fpackage rules.a_test\n"
#define DATA \
	"{\"limits\": {\"percent\": 10, \"share\": 0.1, \"off\": -1}, \"lib\": {\"n\": 1}, " \
	"\"n\": {\"a\": 1}, \"a\": {\"b\": true}}"

enum { FILES_MAX = 4 };

struct variant {
	const char *policy; /* "@" stands for one of the next two. */
	const char *wrong, *right, *message;
};

/* clang-format off */
static const struct variant mistakes[] = {
	/* Fields */
	{ FLOOR_IF "input.@ > 3", "curent_replicas", "current_replicas", "`current_replicas`?" },
	{ FLOOR_IF "input.@.tier == \"a\"", "spec.labels", "labels", "`input.labels`?" },
	{ FLOOR_IF "input.@ > 0.8", "cpu_avg", "metrics.cpu_avg", "`input.metrics.cpu_avg`?" },
	{ FLOOR_IF "input.@ == \"web\"", "name", "deployment", "only circuits" },
	{ FLOOR_IF "input.@", "rules.headroom", "spec.slo", "input.rules" },
	{ FLOOR_IF "{ s := input.spec; s.@ > 1 }", "mim", "min", "input.spec.mim" },
	{ FLOOR_IF "{ some h in input.history; h.@ > 1 }", "propsed", "proposed", "`proposed`?" },
	{ FLOOR_IF "object.get(input, [\"@\", \"a\"], 0) == 1", "lables", "labels", "`labels`?" },
	{ RULES "import input.spec\nneeds[\"x\"] := spec.@", "mim", "min", "p0.rego:3" },
	{ FLOOR_IF "data.lib.big" LIB "big if input.@.min > 3", "sepc", "spec", "p1.rego:2" },
	{ FLOOR_IF "f(input.spec)\nf(s) if s.@ > 3", "mim", "min", "p0.rego:3" },
	{ TRIP_IF "input.@.role == \"a\"", "request", "labels", "only `exempt`" },
	{ TRIP_IF "data.lib.web" LIB "web if input.@ == \"a\"", "deployment", "name", "targets" },
	{ TRIP_IF "bad\nbad if input.zone\nbad if input.@", "spec.slo", "service", "p0.rego:4" },
	{ TRIP_IF "input.metrics.@ > 0.1", "eror_rate", "error_rate", "`error_rate`?" },
	{ WARN_IF "{ input.spec.slo; input.@ }", "circuit.opens", "service", "only circuits" },
	{ SCALING "desired_replicas := input.@", "replicas", "ready_replicas", "input.replicas" },
	{ RULES "headroom[\"x\"] := 2 if input.@ > 3", "need", "spec.min", "cannot read input.need" },
	{ RULES "headroom[\"x\"] := 2 if not data.lib.big" LIB "big if object.get(input, \"@\", 0) > 3",
	  "need", "ready_replicas", "cannot read input.need" },
	{ SCALING "desired_replicas := input.@", "need", "spec.min", "cannot read input.need" },
	{ RULES "n := input.need\n@[\"x\"] := n", "headroom", "at_most", "cannot read input.need" },
	{ TRIP_IF "input.@ > 3", "need", "circuit.opens", "only targets" },
	/* Each hint leads to something that is accepted. */
	{ FLOOR_IF "input.@ == \"open\"", "state", "circuits.db.state", "`regent help input`" },
	{ RULES "@ if input.metrics.error_rate > 0.1", "admit := 0.5", "trip contains \"x\"",
	  "in the bundle of a namespace, write `trip" },
	/* Budgets */
	{ RULES "budget[\"x\"] := @", "12", "{\"max\": 12}", "{\"max\": 12}" },
	{ RULES "budget[\"x\"] := {\"max\": 9, \"@\": input.spec.min}", "wieght", "weight", "`wieght`" },
	{ RULES "budget[\"x\"] := {\"@\": 2}", "weight", "max", "no `max`" },
	{ RULES "budget[\"x\"] := {\"max\": @}", "\"12\"", "12", "of type string" },
	{ RULES "budget[\"x\"] := {\"max\": 2 * data.n[input.@]} if input.labels.a",
	  "deployment", "region", "depends on the target" },
	{ RULES "budget[@] := {\"max\": n} if n := data.n[input.labels.a]",
	  "\"x\"", "input.labels.a", "depends on the target" },
	/* States */
	{ TRIP_IF "input.circuit.state == \"@\"", "half-open", "half_open", "`half_open`?" },
	{ FLOOR_IF "input.circuits.db.state != \"@\"", "close", "closed", "`closed`?" },
	{ FLOOR_IF "input.circuits[_].state in {\"open\", \"@\"}", "half", "half_open", "\"half\"" },
	{ FLOOR_IF "every c in input.circuits { c.state == \"@\" }", "OPEN", "open", "\"OPEN\"" },
	{ FLOOR_IF "s[input.capacity.symptom]\ns := {\"@\"}", "slow", "collapse", "\"slow\"" },
	{ FLOOR_IF "input.circuits.@ == \"open\"", "db", "db.state", "is an object" },
	/* Comparisons */
	{ TRIP_IF "input.metrics.error_rate > @", "10", "0.1", "write 0.1" },
	{ TRIP_IF "input.metrics.error_rate > @", "1", "0.01", "write 0.01" },
	{ TRIP_IF "@ <= input.metrics.retry_rate", "50", "1", "write 0.5" },
	{ TRIP_IF "input.metrics.error_rate > data.lib.x" LIB "x := @", "5", "0.05", "with 5" },
	{ TRIP_IF "input.metrics.error_rate > t.x\nt := {\"x\": @}", "5", "0.05", "with 5" },
	{ TRIP_IF "input.metrics.error_rate > data.limits.@", "percent", "share", "with 10" },
	{ TRIP_IF "f(input.metrics.slow_rate, @)\nf(x, y) if x > y", "5", "0.5", "with 5" },
	{ TRIP_IF "object.get(input.metrics, \"slow_rate\", 0) > @", "5", "0.5", "with 5" },
	{ CIRCUIT "open := input.metrics.error_rate > @", "10", "0.1", "from 0 to 1" },
	{ CIRCUIT "allow := input.metrics.error_rate < @", "10", "0.1", "from 0 to 1" },
	{ FLOOR_IF "input.metrics.p99_latency_ms > @", "\"500ms\"", "500", "without quotes" },
	{ FLOOR_IF "input.metrics.queue > @", "\"5\"", "5", "without quotes" },
	{ FLOOR_IF "count(input.history) > @", "\"3\"", "3", "every string" },
	{ FLOOR_IF "@ > 3", "input.labels.n", "to_number(input.labels.n)", "to_number()" },
	{ FLOOR_IF "input.labels.critical == @", "true", "\"true\"", "is a string" },
	{ FLOOR_IF "time.clock(@)[0] > 8", "input.time", "time.now_ns()", "parse_rfc3339_ns" },
	{ FLOOR_IF "\"critical\" @ input.labels.tier", "in", "==", "nothing is `in` it" },
	{ TRIP_IF "input.zones[_].metrics.error_rate > @", "10", "0.1", "write 0.1" },
	{ TRIP_IF "input.metrics.slow_rate > {\"a\": @, \"b\": 5}[input.zone]", "9", "0.9", "5%" },
	{ FLOOR_IF "time.weekday(time.now_ns()) == \"@\"", "Fri", "Friday", "\"Friday\"" },
	{ TRIP_IF "not time.weekday(0) in {\"Sunday\", \"@\"}", "Sat", "Saturday", "\"Sat\"" },
	{ FLOOR_IF "input.time > \"@18:00\"", "", "2030-01-01T", "time.clock" },
	/* References */
	{ FLOOR_IF "data.rules.@.on\fpackage rules.b\non := true", "c", "b", "data.rules.c" },
	{ RULES "at_most[\"x\"] := data.lib.@" LIB "limit := 5", "limt", "limit", "`limit`?" },
	{ RULES "import data.lib\nneeds[\"x\"] := lib.a.@" LIB "a.b := 5", "c", "b", "lib.a.c" },
	/* Results */
	{ RULES "at_most[\"x\"] := 4\nat_most[\"x\"] := @", "5", "4.0", "p0.rego:2" },
	{ RULES "needs.x := 4\f" RULES "needs.x := 5@", "", " if input.spec.slo", "always fails" },
	{ RULES "at_least@ := 6", "", "[\"x\"]", "at_least[\"a reason\"]" },
	{ RULES "at_least@ 6", " contains", "[\"x\"] :=", "at_least[\"a reason\"]" },
	{ RULES "at_least[\"x\"]@ if input.spec.slo", "", " := 6", "but is true" },
	{ RULES "at_least[\"x\"] := @", "input.labels.n", "input.spec.min", "to_number()" },
	{ RULES "at_most[\"x\"] := @", "\"8\"", "8", "without quotes" },
	{ RULES "at_most := {\"x\": @}", "-1", "1", "but is -1" },
	{ RULES "no_scale_in@ if input.spec.slo", "", "[\"x\"]", "no_scale_in contains" },
	{ RULES "trip @", ":= true", "contains \"x\"", "trip contains" },
	{ RULES "warn contains @", "{\"msg\": \"x\"}", "\"x\"", "the reason" },
	{ RULES "headroom[\"x\"] := @", "40", "1.4", "from 1 to 10" },
	{ RULES "headroom[\"x\"] := h\nh := @", "0.2", "1.2", "from 1 to 10" },
	{ RULES "settings := {\"@\": \"1s\"}", "timeot", "timeout", "invalid settings" },
	{ SCALING "desired_replicas := @", "sprintf(\"%d\", [3])", "3", "is a string" },
	{ CIRCUIT "default open := false\nopen := @ if input.zone", "\"yes\"", "true", "boolean" },
	{ CIRCUIT "decision := \"@\"", "open", "open_circuit", "`open_circuit`?" },
	{ CIRCUIT "admit := @", "50", "0.5", "write 0.5" },
	/* Names and packages */
	{ RULES "@[\"x\"] := 6", "at_leest", "at_least", "`at_least`?" },
	{ RULES "@[\"x\"] := 6" TESTS "test_a if data.rules.a.@.x", "atleast", "at_least", "mean" },
	{ RULES "@[\"x\"] := 6", "lowest", "at_least", "one of the names" },
	{ RULES "@ := 6", "desired_replicas", "needs[\"x\"]", "needs[" },
	{ RULES "@ contains \"x\"", "deny", "trip", "trip contains" },
	{ "package @\nopen := true\nstrategy := \"adaptive\"", "rules.a", "circuit_breaker", "move" },
	{ "package @\nat_least[\"x\"] := 6", "scaling", "rules.a", "rules.NAME" },
	{ "package @.a\nwarn contains \"x\"", "rule", "rules", "rules.NAME" },
	{ "package @.a\nneeds[\"x\"] := 6", "teams", "rules", "--namespace NAMESPACE" },
	{ "package @\nat_least[\"x\"] := 6", "teams.shop", "rules[\"a-b\"].c", "--namespace" },
	{ "package @\ndesired_replicas := 6", "scalling", "scaling", "`package scaling`?" },
	{ "package @\ndesired_replicas := 6", "mine", "scaling", "no entry point" },
	{ SCALING "@ := 6", "desired_replica", "desired_replicas", "cannot decide anything" },
	{ SCALING "ratio := 2\ndesired_replicas := @", "3", "ratio", "`ratio` has no effect" },
};

static const struct variant suspicions[] = {
	{ FLOOR_IF "input.metrics.cpu_avg > @", "80", "1.5", "write 0.8" },
	{ FLOOR_IF "input.metrics.@ > 9", "p99_latency", "p95_latency_ms", "`p99_latency_ms`?" },
	{ FLOOR_IF "input.spec.slo @ null", "==", "!=", "never null" },
	{ FLOOR_IF "data.@.freeze", "extrnal", "external", "`external`?" },
	{ RULES "@[\"x\"] := input.current_replicas + 1", "at_least", "needs", "`needs`" },
	{ RULES "at_least[\"x\"] := ceil(@ * input.current_replicas)", "1.5", "0.5", "rising" },
	{ FLOOR_IF "not data.@.shared.on", "rules", "flags", "data.rules.shared" },
	{ TRIP_IF "input.metrics.@ > 9", "queue", "request_rate", "no metric of a circuit" },
	{ SCALING "desired_replicas := 1\n@ := \"x\"", "reason", "reasons", "`reasons`?" },
	/* Rules that can never match */
	{ FLOOR_IF "{ input.labels.a == \"x\"; input.labels.@ == \"y\" }", "a", "b", "contradict" },
	{ FLOOR_IF "{ n := input.need; n > 5; @ >= n }", "5", "6", "on input.need contradict" },
	{ TRIP_IF "bad\nbad if { input.metrics.error_rate > 0.5; input.metrics.error_rate < @ }",
	  "0.1", "0.9", "p0.rego:3" },
	{ RULES "at_most[\"x\"] := data.@.percent", "quota", "limits", "has no data.quota" },
	{ RULES "at_most[\"x\"] := data.limits.@", "max", "percent", "has no data.limits.max" },
	{ TRIP_IF "{ input.instance; input.metrics.@ > 0.5 }", "p99_latency_ms", "slow_rate",
	  "slow_call_duration" },
};

static const char *const valid[] = {
	FLOOR_IF "{ input.circuits[_].state == \"open\"; input.circuits[_].state == \"closed\" }",
	FLOOR_IF "{ big := input.need > 5; small := input.need < 3; big != small }",
	RULES "default n := 5\nn := data.quota.max\nat_most[\"x\"] := n",
	TRIP_IF "{ not input.instance; input.metrics.p99_latency_ms > 500 }",
	FLOOR_IF "{ input.labels.a; input.spec.parameters.a.b[0] > 1; data.a.b; input.metrics.a }",
	FLOOR_IF "{ input.metrics.error_rate >= 0; input.metrics.error_rate <= 1 }",
	FLOOR_IF "input.metrics.retry_rate > 5", /* For a target, it is a custom metric. */
	FLOOR_IF "input.circuits.db.zones.a == \"open\"",
	FLOOR_IF "object.get(input, [\"capacity\", \"symptom\"], \"none\") == \"none\"",
	FLOOR_IF "object.get(input.metrics, \"error_rate\", -1) < 0",
	FLOOR_IF "input.labels.a in {true, \"true\"}",
	FLOOR_IF "{ big with input as {\"n\": 3} }\nbig if input.n > 1",
	FLOOR_IF "f(input.metrics.error_rate)\nf(x) if x > 100\nf(x) if x < 0.5",
	FLOOR_IF "f(input.metrics.error_rate)\nf(x) if x < 1000",
	FLOOR_IF "not time.weekday(0) in {\"never\"}",
	FLOOR_IF "substring(time.weekday(0), 0, 3) == \"Fri\"",
	FLOOR_IF "substring(input.time, 11, 5) > \"18:00\"",
	RULES "at_least[\"x\"] := min([input.current_replicas + 1, 8])",
	FLOOR_IF "data.lib.n == data.lib.m" LIB "m := 1",
	FLOOR_IF "data.lib[input.region]" LIB "eu := true",
	FLOOR_IF "data.rules.b[input.region]\fpackage rules.b\neu := true",
	FLOOR_IF "true\nsample := {}\ntest_a if input.a" TESTS "test_b if data.rules.a.sample",
	FLOOR_IF "web\ntrip contains \"x\" if web\nweb if input.deployment\nweb if input.name",
	FLOOR_IF "n > 1\ntrip contains \"x\" if n > 1\ndefault n := 2\nn := input.spec.min",
	FLOOR_IF "{ [x | x = input.region]; [x | x = input.spec.min; x > 1] }",
	RULES "at_most[\"x\"] := data.limits.off if data.limits.off > 0",
	RULES "exempt contains \"x\" if input.request.metadata.role == \"admin\"",
	RULES "needs[\"x\"] := data.regent.scaling.desired_replicas + 1",
	RULES "budget[\"x\"] := {\"max\": m, \"weight\": w} if [m, w] := [data.n, input.spec.min]",
	RULES "budget[\"x\"] := {\"max\": data.n[input.labels.db]} if input.labels.db == \"a\"",
	RULES "needs[why] := n if some why, n in input.spec.parameters",
	TRIP_IF "true\f" CIRCUIT "strategy := \"adaptive\"",
	SCALING "default desired_replicas := null\ndesired_replicas := 3 if input.spec.slo\ncap := 1",
};

static const struct {
	const char *policy;
	enum rule_objects objects;
} warnings[] = {
	{ WARN_IF "not input.spec.slo", RULE_FOR_TARGETS },
	{ WARN_IF "not ok\ndefault ok := false\nok if input.spec.slo", RULE_FOR_TARGETS },
	{ WARN_IF "bad\nbad if not input.spec.slo", RULE_FOR_TARGETS },
	{ WARN_IF "n < 2\ndefault n := 0\nn := input.spec.min", RULE_FOR_TARGETS },
	{ WARN_IF "object.get(input, [\"spec\", \"slo\"], 0) == 0", RULE_FOR_TARGETS },
	{ WARN_IF "not input.metrics.queue", RULE_FOR_TARGETS },
	{ WARN_IF "not input.zone", RULE_FOR_CIRCUITS },
	{ WARN_IF "not input.labels.owner", RULE_FOR_BOTH },
	{ WARN_IF "web\nweb if input.deployment\nweb if input.name", RULE_FOR_BOTH },
};
/* clang-format on */

static struct bundle
bundle_from_text(struct arena *arena, const char *text)
{
	struct rego_source *sources = arena_array(arena, FILES_MAX, sizeof(*sources));
	struct bundle bundle = {
		.sources = sources, .scaling = "data.scaling", .circuit = "data.circuit_breaker"
	};

	assert_int_equal(value_from_json(arena, STR(DATA), NULL, &bundle.data, NULL), OK);
	while (*text != '\0') {
		struct str file = str_from(text, strcspn(text, "\f"));
		bool is_test = str_find(file, STR("_test\n"), 0) >= 0;

		sources[bundle.n_sources] = (struct rego_source){ arena_printf(arena, "p%zu%s.rego",
								      bundle.n_sources,
								      is_test ? "_test" : ""),
			file, REGO_V1 };
		bundle.n_sources++;
		bundle.n_policies += !is_test;
		text += file.len + (text[file.len] != '\0');
	}
	return bundle;
}

/* Checks `policy` with `word` for each "@". Returns true if that gives `code`, and a finding that
 * contains `message`, or none if that is NULL. */
static bool
gives(const char *policy, const char *word, enum err code, const char *message)
{
	struct arena *arena = arena_new();
	struct rego_errors findings = { .arena = arena };
	const struct policy_check check = { .errors = &findings, .warnings = &findings };
	struct buf text = { 0 }, said = { 0 };
	struct bundle bundle;
	bool ok;

	for (const char *p = policy; *p != '\0'; p++)
		buf_add_str(&text, *p == '@' ? str_from_c(word) : str_from(p, 1));
	bundle = bundle_from_text(arena, buf_cstr(&text));
	ok = policy_check_sources(&bundle, &check) == code;
	rego_errors_format(&findings, &said);
	ok &= message == NULL ? said.len == 0 : strstr(buf_cstr(&said), message) != NULL;
	if (!ok)
		print_error("%.300s\ngives: %s\n\n", buf_cstr(&text), buf_cstr(&said));
	buf_fini(&text);
	buf_fini(&said);
	arena_free(arena);
	return ok;
}

static void
assert_variants(const struct variant *rows, size_t n, enum err code)
{
	bool ok = true;

	for (size_t i = 0; i < n; i++) {
		ok &= gives(rows[i].policy, rows[i].wrong, code, rows[i].message);
		ok &= gives(rows[i].policy, rows[i].right, OK, NULL);
	}
	assert_true(ok);
}

TEST(mistake_is_refused_and_its_correction_accepted)
{
	assert_variants(mistakes, ARRAY_LEN(mistakes), ERR_REFUSED);
}

TEST(probable_mistake_gives_only_a_warning)
{
	assert_variants(suspicions, ARRAY_LEN(suspicions), OK);
}

TEST(unusual_policy_that_works_is_accepted)
{
	bool ok = true;

	for (size_t i = 0; i < ARRAY_LEN(valid); i++)
		ok &= gives(valid[i], "", OK, NULL);
	assert_true(ok);
}

TEST(schema_has_every_symptom)
{
#define SYMPTOM(id, name, text) \
	assert_true(gives(FLOOR_IF "input.capacity.symptom == \"@\"", name, OK, NULL));
#include "decision/capacity/symptom.def"
}

TEST(warn_runs_for_the_objects_whose_input_it_reads)
{
	struct arena *arena = arena_new();

	for (size_t i = 0; i < ARRAY_LEN(warnings); i++) {
		struct bundle bundle = bundle_from_text(arena, warnings[i].policy);
		struct rego_errors errors = { .arena = arena };
		struct policy *policy;

		assert_true(gives(warnings[i].policy, "", OK, NULL));
		assert_int_equal(policy_new(&bundle, &policy, &errors, NULL), OK);
		if (policy_rule_set(policy)->rules.items[0].objects != warnings[i].objects)
			fail_msg("%s", warnings[i].policy);
		policy_free(policy);
	}
	arena_free(arena);
}

/* Each function calls the next one twice, so the work doubles at every level. */
TEST(policy_beyond_the_limits_is_accepted_with_a_warning)
{
	enum { LEVELS = 200 };
	struct buf text = { 0 };

	buf_add_c(&text, FLOOR_IF "f0(input.spec)\n");
	for (int i = 0; i < LEVELS; i++)
		buf_printf(&text, "f%d(x) if { f%d(x); f%d(x) }\n", i, i + 1, i + 1);
	buf_printf(&text, "f%d(x) if x.min\n", LEVELS);
	assert_true(gives(buf_cstr(&text), "", OK, "checked completely"));
	buf_fini(&text);
}
