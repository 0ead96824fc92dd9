/* Stress tests of changed versions of the shipped policies and of small custom ones. */
#include "../pipeline/fixture.h"

#include <stdlib.h>

#include "base/file.h"
#include "decision/rollout/setting_changes.h"
#include "decision/rollout/stress.h"

#define TARGETS(settings) "{\"regent\": {\"targets\": {\"*\": {" settings "}}}}"
#define CIRCUITS(settings) "{\"regent\": {\"circuits\": {\"*\": {" settings "}}}}"
#define CALLS \
	"\"request_rate\": 300, \"error_rate\": 0.001, \"slow_rate\": 0, " \
	"\"rejected_rate\": 0, \"p99_latency_ms\": 120"
#define LIVE "\"metrics\": {\"cpu_avg\": 0.65, " CALLS "}"
#define THRESHOLD "{\"strategy\": \"threshold\"}"
#define BUNDLE "tests/lib/data/bundle/"
#define PEAK "peak and trough"
#define HOUR "time.clock(time.now_ns())[0]"

struct setup {
	enum row_object kind;
	const char *package; /* The entry point. */
	const char *files[3]; /* Relative to the source tree, without ".rego". */
	const char *rules; /* Of a custom policy. */
	const char *data, *spec, *input;
};

struct change {
	const char *scenario; /* In which it fails; "" if it passes. */
	const char *from, *to; /* A replacement in the sources. */
	const char *data; /* Merged into the data. */
	const char *spec; /* Replaces the spec. */
	const char *summary;
	uint64_t fuel;
	bool held; /* It is inconclusive instead of failed. */
};

static const char *
or_empty(const char *text)
{
	return text != NULL ? text : "";
}

static const char *
read_source(struct fixture *w, const char *name)
{
	const char *top = getenv("srcdir"), *text;
	struct diag diag = { 0 };
	struct buf file = { 0 };

	assert_int_equal(file_read(arena_printf(w->arena, "%s/%s.rego", top != NULL ? top : ".",
				       name),
			     1 << 20, &file, &diag),
	    OK);
	text = arena_strdup(w->arena, buf_cstr(&file));
	buf_fini(&file);
	return text;
}

static struct policy *
compile(struct fixture *w, const struct setup *setup, const struct change *change)
{
	const char *entry = arena_printf(w->arena, "data.%s", setup->package);
	bool is_composable = str_starts_with(str_from_c(entry), STR("data.rules."));
	struct rego_source sources[ARRAY_LEN(setup->files)];
	struct bundle bundle = { .sources = sources,
		.scaling = setup->kind == ROW_TARGET ? entry : "data.none",
		.circuit = setup->kind == ROW_CIRCUIT && !is_composable ? entry : "data.none",
		.data = value_merge(w->arena, fixture_json(w, change->data ? change->data : "{}"),
		    fixture_json(w, setup->data ? setup->data : "{}")) };
	struct rego_errors errors = { .arena = w->arena };
	struct policy *policy = NULL;
	struct diag diag = { 0 };
	bool replaced = change->from == NULL;

	for (size_t i = 0; i < ARRAY_LEN(sources) && (i == 0 || setup->files[i] != NULL); i++) {
		const char *text = setup->rules == NULL ?
		    read_source(w, setup->files[i]) :
		    arena_printf(w->arena, "package %s\n%s\n", setup->package, setup->rules);
		const char *at = replaced ? NULL : strstr(text, change->from);

		if (at != NULL)
			text = arena_printf(w->arena, "%.*s%s%s", (int)(at - text), text,
			    change->to, at + strlen(change->from));
		replaced |= at != NULL;
		sources[i] = (struct rego_source){ .file = arena_printf(w->arena, "%zu.rego", i),
			.text = str_from_c(text),
			.version = REGO_V1 };
		bundle.n_sources = bundle.n_policies = i + 1;
	}
	assert_true(replaced);
	if (policy_new(&bundle, &policy, &errors, &diag) != OK)
		fail_msg("%s", errors.list.n != 0 ? errors.list.items[0].text : diag.text);
	return policy;
}

static void
begin(struct fixture *w, const struct setup *setup)
{
	fixture_init(w, NULL, NULL, "{}");
	w->row = fixture_json(w,
	    setup->kind == ROW_CIRCUIT ?
		arena_printf(w->arena, "{\"key\": \"eu/shop/circuit/pay\", \"spec\": %s}",
		    setup->spec == NULL ? "{}" : setup->spec) :
		arena_printf(w->arena,
		    "{\"key\": \"eu/shop/deployment/web\", \"desired\": 6, \"spec\": {\"min\": 1, "
		    "\"max\": 200%s}}",
		    or_empty(setup->spec)));
	w->policy = compile(w, setup, &(struct change){ .scenario = "" });
}

static struct stress_result
run(struct fixture *w, const struct setup *setup, const struct change *change)
{
	struct policy *candidate = compile(w, setup, change);
	struct stress_result result;

	stress_test(&(struct stress_subject){ .tick = &w->tick,
			.kind = setup->kind,
			.active = { .policy = w->policy, .version = 1, .activation = 1 },
			.candidate = { .policy = candidate, .version = 2, .activation = 2 },
			.row = w->row,
			.candidate_spec = change->spec == NULL ? VALUE_UNDEF :
								 fixture_json(w, change->spec),
			.fuel = change->fuel,
			.input = setup->input == NULL ?
			    VALUE_UNDEF :
			    fixture_json(w, arena_printf(w->arena, "{%s}", setup->input)) },
	    w->arena, &result);
	policy_free(candidate);
	return result;
}

static void
check(const struct setup *setup, const struct change *changes, size_t n)
{
	struct stress_result result;
	struct fixture w;
	size_t n_wrong = 0;

	begin(&w, setup);
	result = run(&w, setup, &(struct change){ .scenario = "" });
	assert_string_equal(result.summary, "");
	assert_false(result.differs);
	assert_true(result.fuel < STRESS_FUEL / 10);
	for (const struct change *c = changes; c < changes + n; c++) {
		result = run(&w, setup, c);
		if (strcmp(result.scenario, c->scenario) == 0 &&
		    (result.verdict == ROW_VERDICT_INCONCLUSIVE) == c->held &&
		    (c->summary == NULL || strcmp(c->summary, result.summary) == 0))
			continue;
		print_error("%s%s: expected \"%s\", got \"%s\" %s\n", or_empty(c->to),
		    or_empty(c->data), c->scenario, result.scenario, result.summary);
		n_wrong++;
	}
	fixture_fini(&w);
	assert_int_equal(n_wrong, 0);
}
#define CHECK(setup, ...) \
	check(setup, (const struct change[]){ __VA_ARGS__ }, \
	    ARRAY_LEN(((const struct change[]){ __VA_ARGS__ })))

TEST(guard_settings_fail_only_if_they_prevent_scaling)
{
	const struct setup setup = { ROW_TARGET, "scaling", { "policies/scaling/scaling" },
		.input = LIVE,
		.spec = ", \"metrics\": [{\"name\": \"request_rate\", \"per_replica\": 50}]" };

	CHECK(&setup,
	    { PEAK, .data = TARGETS("\"scale_up\": {\"select\": \"disabled\"}"),
		.summary =
		    "web: at 4 times the load, the active version has 24 replicas after 3 min and "
		    "the candidate stays at 6" },
	    { PEAK, .data = TARGETS("\"scale_up\": {\"tolerance\": 1000}") },
	    { PEAK, .data = TARGETS("\"window\": \"1h\", \"short_window_mode\": \"none\"") },
	    { PEAK, .data = TARGETS("\"scale_up\": {\"stabilization\": \"10m\"}") },
	    { PEAK, .data = TARGETS("\"scale_up\": {\"replicas\": 1, \"period\": \"100s\"}") },
	    { PEAK, .data = TARGETS("\"scale_down\": {\"select\": \"disabled\"}") },
	    { PEAK, .data = TARGETS("\"scale_down\": {\"tolerance\": 100}") },
	    { PEAK, .data = TARGETS("\"scale_down\": {\"stabilization\": \"50m\"}") },
	    { "reaction time", .data = TARGETS("\"scale_up\": {\"stabilization\": \"100s\"}"),
		.held = true },
	    { "", .data = TARGETS("\"schedule\": [{\"min\": 3}]") },
	    { "", .data = TARGETS("\"schedule\": [{\"max\": 6}]") },
	    { PEAK, .data = TARGETS("\"schedule\": [{\"max\": 1}]") },
	    { "other hours",
		.data = TARGETS("\"schedule\": [{\"from\": \"2090-05-01 08:10\", "
				"\"to\": \"2090-05-01 08:30\", \"max\": 1}]") },
	    { "",
		.data = TARGETS("\"scale_down\": {\"stabilization\": \"10m\", \"percent\": 10}") },
	    { "",
		.data =
		    TARGETS("\"scale_up\": {\"stabilization\": \"30s\"}, \"window\": \"2m\"") });
}

TEST(metrics_of_every_source_follow_the_load)
{
	static const char *const entries[] = {
		"\"name\": \"jobs\", \"per_replica\": 50",
		"\"name\": \"jobs\", \"query\": \"sum(jobs)\", \"per_replica\": 50",
		"\"name\": \"request_rate\", \"query\": \"rate(x[1m])\", \"per_replica\": 50",
		"\"name\": \"jobs\", \"external\": {\"metric\": \"jobs\"}, \"per_replica\": 50",
		"\"name\": \"jobs\", \"pods\": {\"metric\": \"jobs\"}, \"average\": 300",
		"\"resource\": \"cpu\", \"utilization\": 100",
	};
	static const char *const settings[] = { "", "\"emulate\": \"hpa\"",
		"\"window\": \"45s\", \"short_window\": \"7s\"" };
	struct setup setup = { ROW_TARGET, "scaling", { "policies/scaling/scaling" },
		.input = "\"metrics\": {\"cpu_avg\": 1, \"jobs\": 300, \"request_rate\": 300}, "
			 "\"hpa_replicas\": {\"cpu_avg\": 6}" };
	struct arena *arena = arena_new();

	for (size_t i = 0; i < ARRAY_LEN(entries) * ARRAY_LEN(settings); i++) {
		setup.spec = arena_printf(arena, ", \"metrics\": [{%s}], \"settings\": {%s}",
		    entries[i / ARRAY_LEN(settings)], settings[i % ARRAY_LEN(settings)]);
		CHECK(&setup, { PEAK, .data = TARGETS("\"scale_up\": {\"select\": \"disabled\"}") },
		    { PEAK, .data = TARGETS("\"scale_down\": {\"select\": \"disabled\"}") },
		    { "", .data = TARGETS("\"scale_down\": {\"stabilization\": \"400s\"}") });
	}
	arena_free(arena);
}

TEST(open_dependency_freezes_the_target)
{
	const struct setup setup = {
		ROW_TARGET, "p", .rules = "desired_replicas := 6", .input = LIVE,
		.spec = ", \"depends_on\": [\"eu/shop/deployment/cart\", \"eu/shop/circuit/pay\"]"
	};

	CHECK(&setup, { "", "6", .to = "1 if input.circuits.pay.state == \"open\"\nelse := 6" },
	    { "open circuit", "6", "60 if input.circuits.pay.state == \"open\"\nelse := 6" });
}

TEST(forecast_follows_the_load_also_for_an_idle_target)
{
	struct setup setup = { ROW_TARGET, "scaling", { "policies/scaling/scaling" },
		.spec = ", \"concurrency\": 8",
		.input = LIVE
		", \"capacity\": {\"rate\": 300, \"call_time_s\": 0.11}, \"forecast\": "
		"{\"signal\": \"request_rate\", \"load\": 300, \"provisioned\": 300}" };

	for (int i = 0; i < 2; i++, setup.input = NULL)
		CHECK(&setup, { PEAK, "call_rate := forecast_load", .to = "call_rate := 300" },
		    { PEAK, "]), 100000])", .to = "]), 10])" },
		    { "", "utilization := 0.7", .to = "utilization := 0.8" });
}

TEST(tracking_passes_with_small_changes)
{
	const struct setup setup = { ROW_TARGET, "tracking",
		.rules = "band := {\"high\": 1.2, \"low\": 0.9}\n"
			 "now := input.current_replicas\n"
			 "ready := object.get(input, \"ready_replicas\", now)\n"
			 "needed := ready * input.metrics.cpu_avg / data.tracked[\"*\"].cpu\n"
			 "desired_replicas := ceil(needed) if needed > now * band.high\n"
			 "else := min([now, ceil(needed / band.low)])",
		.data = "{\"tracked\": {\"*\": {\"cpu\": 0.6}}}", .input = LIVE };

	CHECK(&setup, { PEAK, "\"high\": 1.2", .to = "\"high\": 12" },
	    { PEAK, "\"low\": 0.9", .to = "\"low\": 0.09" },
	    { PEAK, "\"low\": 0.9", "\"low\": 9", .data = TARGETS("\"scale_in_check\": false") },
	    { PEAK, .data = "{\"tracked\": {\"*\": {\"cpu\": 6}}}" },
	    { PEAK, "needed > now", .to = "needed < now" },
	    { PEAK, ":= ceil(needed) if", .to = ":= ceil(needed * 10) if" },
	    { "", "\"high\": 1.2", .to = "\"high\": 1.44" },
	    { "", "\"low\": 0.9", .to = "\"low\": 0.72" },
	    { "", .data = "{\"tracked\": {\"*\": {\"cpu\": 0.72}}}" },
	    { "", .data = "{\"tracked\": {\"*\": {\"cpu\": 0.48}}}" });
}

TEST(latency_and_gauges_respond_to_the_load)
{
	const struct setup steps = { ROW_TARGET, "scaling",
		{ BUNDLE "scaling/scaling", BUNDLE "lib/thresholds" },
		.data = "{\"thresholds\": {\"max_replicas\": 100}}", .input = LIVE,
		/* A step of one replica in a minute is too slow to make these differences. */
		.spec = ", \"settings\": {\"window\": \"10s\"}" };
	const struct setup queue = { ROW_TARGET, "queue_depth",
		{ "policies/queue_depth/queue_depth" },
		.input = "\"metrics\": {\"queue_depth\": 0, \"queue_in_rate\": 5.5}" };

	CHECK(&steps, { PEAK, "replicas + 1", .to = "replicas + 0" },
	    { PEAK, "\"low_latency_ms\": 400", .to = "\"low_latency_ms\": 4" },
	    { PEAK, "\"latency_ms\": 1000", .to = "\"latency_ms\": 10000" },
	    { "slow dependency", .data = TARGETS("\"scale_out_check\": false") },
	    { "", "\"latency_ms\": 1000", .to = "\"latency_ms\": 1200" },
	    { "", "\"low_cpu\": 0.3", .to = "\"low_cpu\": 0.24" });
	CHECK(&queue, { PEAK, "\tn <= now\n", .to = "\tn >= now\n" },
	    { "", "\"rate\": 1,", .to = "\"rate\": 1.2," });
}

TEST(constants_and_close_thresholds_pass)
{
	struct setup setup = { ROW_TARGET, "p", .rules = "desired_replicas := 6", .input = LIVE };

	CHECK(&setup, { "", "6", .to = "4" }, { "", "6", .to = "12" },
	    { "", "6", .to = "ceil(input.metrics.request_rate / 50)" },
	    { PEAK, "6", .to = "6 if input.metrics.request_rate < 600\nelse := 1" },
	    { "other hours", "6", .to = "1 if " HOUR " == 3\nelse := 6" },
	    { "other hours", "6",
		.to = "1 if time.weekday(time.now_ns()) == \"Sunday\"\nelse := 6" });
	setup.rules = "desired_replicas := 20 if input.metrics.request_rate > 1100\nelse := 6";
	CHECK(&setup, { "", "1100", .to = "1320" }, { PEAK, "1100", .to = "11000" });
	setup.spec = ", \"max\": 8";
	CHECK(&setup, { PEAK, "1100", .to = "11000" });
	setup.spec = NULL;
	setup.input = "\"metrics\": {\"request_rate\": 30}";
	CHECK(&setup, { PEAK, "1100", .to = "11000" });
	setup.rules = "desired_replicas := 20 if " HOUR " in numbers.range(8, 17)\nelse := 6";
	CHECK(&setup, { "", "(8", .to = "(9" }, { "other hours", "(8", .to = "(17" });
}

TEST(circuits_must_open_stay_closed_and_recover)
{
	struct setup setup = { ROW_CIRCUIT, "circuit_breaker",
		.files = { BUNDLE "circuit_breaker/circuit_breaker", BUNDLE "lib/thresholds" } };

	for (int i = 0; i < 2; i++, setup.spec = THRESHOLD)
		CHECK(&setup, { "major failure", "rate\": 0.1", .to = "rate\": 1" },
		    { "background errors", "rate\": 0.1", .to = "rate\": 0.01" },
		    { "slow dependency", "failing if too_slow", .to = "" },
		    { "healthy peak", "if too_slow", .to = "if input.metrics.request_rate > 50" },
		    { "other hours", "default allow",
			.to = "failing if " HOUR " == 3\ndefault allow" },
		    { "failure at trough", .data = CIRCUITS("\"min_volume\": 1000") },
		    { "missing agents", "failing if too_many_errors",
			.to = "failing if {too_many_errors; input.window.coverage == 1}" },
		    { "partition", .data = CIRCUITS("\"quorum_percent\": 100") },
		    { "slow dependency", .data = CIRCUITS("\"slow_call_duration\": \"50s\"") },
		    { i == 0 ? "partial failure" : "major failure",
			.data = CIRCUITS("\"window\": \"5m\"") },
		    { "recovery", .data = CIRCUITS("\"probe_timeout\": \"1s\""),
			.spec = THRESHOLD },
		    { "recovery", .data = CIRCUITS("\"open_duration\": \"50s\"") },
		    { "recovery", .data = CIRCUITS("\"ramp_step_duration\": \"50s\"") },
		    { "", "rate\": 0.1", .to = "rate\": 0.12" },
		    { "", "rate\": 0.1", .to = "rate\": 0.05" },
		    { "", .data = CIRCUITS("\"open_duration\": \"10s\", \"min_volume\": 200") });
	setup.spec = NULL;
	setup.data = "{\"thresholds\": {\"circuit_error_rate\": 0.28}}";
	CHECK(&setup, { "", .data = "{\"thresholds\": {\"circuit_error_rate\": 0.33}}" });
}

TEST(request_rules_are_compared_by_what_they_admit)
{
	const struct setup setup = { ROW_CIRCUIT, "p", .data = "{\"vips\": {\"ann\": true}}",
		.rules = "open := input.metrics.error_rate > 0.1\ndefault allow := false\n"
			 "allow if data.vips[input.request.user]\nallow if input.request.rank > 5\n"
			 "deny if input.request.batch" };

	CHECK(&setup, { "per-request rules", "> 5", "> 4", .held = true },
	    { "per-request rules", "batch", "bulk", .held = true },
	    { "per-request rules", .data = "{\"vips\": {\"bob\": true}}", .held = true },
	    { "", .data = "{\"other\": 1}" }, { "", "> 5", .to = "> 2 + 3" },
	    { "", "default", .to = "other := [x | some x in input.labels]\ndefault" });
}

/* Returns a map with a valid value for the setting that differs from its default. */
static struct value
other_value(struct fixture *w, const struct setting_info *info)
{
	static const char *const lists[][2] = { { "schedule",
	    "[{\"from\": \"08:00\", \"to\": \"09:00\", \"min\": 2}]" } };
	char *path = arena_strdup(w->arena, info->name), *dot = strchr(path, '.');
	/* Large values keep the pairs in order, such as open_duration and max_open_duration. */
	struct value v = setting_value(w->arena, info,
	    info->max == 0		   ? info->initial == 0 :
		info->initial == info->max ? info->max - 1 :
					     MAX(info->max / 2, info->initial + 1));

	for (size_t i = 0; i < ARRAY_LEN(lists); i++)
		if (strcmp(lists[i][0], info->name) == 0)
			v = fixture_json(w, lists[i][1]);
	if (dot != NULL)
		*dot = '/';
	return value_nest(w->arena, str_from_c(path), v);
}

static void
assert_listed(struct fixture *w, const char *changes, const char *name)
{
	if (strstr(arena_printf(w->arena, ", %s", changes),
		arena_printf(w->arena, ", %s ", name)) == NULL)
		fail_msg("%s is not in: %s", name, changes);
}

TEST(summary_lists_every_changed_setting)
{
	struct object_version before = { .spec = value_object_from(NULL, 0) }, after = before;
	struct value *calls = &after.call_settings;
	const char *changes = "";
	struct fixture w;

	fixture_init(&w, NULL, NULL, "{}");
	*calls = before.spec;
	for (const struct call_field *f = call_fields; f->name != NULL; f++)
		if (f->type != CALL_FIELD_GROUP)
			*calls = value_merge(w.arena, *calls,
			    value_nest(w.arena,
				str_from_c(arena_printf(w.arena, "%s%s%s", f->group,
				    f->group[0] ? "/" : "", f->key)),
				value_int(1)));
	for (enum row_object kind = ROW_TARGET; kind <= ROW_CIRCUIT; kind++) {
		const struct setting_table *table = setting_table(kind);
		struct value settings = before.spec;

		for (size_t i = 0; i < table->n; i++)
			settings = value_merge(w.arena, settings, other_value(&w, &table->rows[i]));
		after.spec = value_nest(w.arena, STR("settings"), settings);
		changes = setting_changes(kind, STR("eu/a/b/c"), &before, &after, w.arena);
		for (size_t i = 0; i < table->n; i++)
			assert_listed(&w, changes, table->rows[i].name);
	}
	for (const struct call_field *f = call_fields; f->name != NULL; f++)
		if (f->type != CALL_FIELD_GROUP)
			assert_listed(&w, changes, f->path);
	after = (struct object_version){
		.spec = fixture_json(&w, "{\"strategy\": \"threshold\", \"error_percent\": 5}")
	};
	assert_string_equal(setting_changes(ROW_CIRCUIT, STR("eu/a/b/c"), &before, &after, w.arena),
	    "strategy adaptive -> threshold, error_percent 0 -> 5, ramp_step_duration auto -> 0s");
	fixture_fini(&w);
}

TEST(weaker_protection_of_a_dependency_needs_a_review)
{
	const struct setup setup = {
		ROW_CIRCUIT, "p",
		.rules = "open := input.metrics.error_rate > 0.1\nsettings := {\"timeout\": \"2s\"}"
	};

	CHECK(&setup, { "overload", .spec = THRESHOLD, .held = true },
	    { "probes", .data = CIRCUITS("\"probes\": 100"), .held = true },
	    { "call settings", "2s", "20s", .held = true },
	    { "call settings", "settings", "unused", .held = true }, { "", "2s", .to = "6s" },
	    { "call settings", "2s\"}", "2s\", \"retries\": 1}", .held = true },
	    { "call settings", "2s\"}", "2s\"} if input.circuit.state == \"closed\"\nelse := {}",
		.held = true },
	    { "per-request rules", "settings", "allow if input.request.vip\nsettings",
		.held = true });
}

TEST(unsafe_retries_of_a_rule_need_a_review)
{
	static const char retries[] = "settings := {\"retries\": 3}";
	struct setup setup = { ROW_CIRCUIT, "rules.a", .rules = "# none" };

	CHECK(&setup, { "call settings", "# none", retries, .held = true });
	setup.rules = retries;
	CHECK(&setup, { "call settings", "3", "5", .held = true }, { "", "3", "1" });
}

TEST(circuit_starts_from_its_live_rate)
{
	const struct setup setup = { ROW_CIRCUIT, "p",
		.rules = "open := input.metrics.error_rate > 0.1" };
	const struct change change = { .data = CIRCUITS("\"min_volume\": 1000") };
	struct fixture w;

	begin(&w, &setup);
	assert_int_equal(run(&w, &setup, &change).verdict, ROW_VERDICT_FAILED);
	fixture_calls(&w, "a", "eu/shop/circuit/pay", 40, 1000, 0);
	assert_int_equal(run(&w, &setup, &change).verdict, ROW_VERDICT_PASSED);
	fixture_fini(&w);
}

TEST(running_out_of_fuel_is_inconclusive)
{
	const struct setup setup = { ROW_TARGET, "p", .rules = "desired_replicas := 6" };
	struct stress_result result;
	struct fixture w;

	begin(&w, &setup);
	result = run(&w, &setup, &(struct change){ .fuel = 100000 });
	assert_int_equal(result.verdict, ROW_VERDICT_INCONCLUSIVE);
	assert_true(result.fuel < 110000);
	fixture_fini(&w);
}

TEST(findings_are_bounded_and_keep_the_most_severe)
{
	struct arena *arena = arena_new();
	struct stress_result result = { ROW_VERDICT_INCONCLUSIVE, .scenario = "", .summary = "" };
	struct value findings = VALUE_UNDEF;
	struct str summary;

	assert_int_equal(stress_findings_verdict(findings, &summary), ROW_VERDICT_PASSED);
	for (int i = 0; i < 4 * STRESS_FINDINGS_MAX; i++) {
		result.key = str_from_c(arena_printf(arena, "%d", i / 2));
		findings = stress_findings_add(arena, findings, &result);
		assert_int_equal(findings.len, MIN(i / 2 + 1, STRESS_FINDINGS_MAX));
	}
	result.verdict = ROW_VERDICT_FAILED;
	result.summary = "worse";
	findings = stress_findings_add(arena, findings, &result);
	assert_int_equal(stress_findings_verdict(findings, &summary), ROW_VERDICT_FAILED);
	assert_true(str_eq_c(summary, "worse"));
	arena_free(arena);
}

TEST(stated_limits_pass_unless_they_collapse_the_target)
{
	static const char *const harmless[] = { "at_most.x := 6", "at_most.x := 8",
		"at_least.x := 6", "at_least.x := 40",
		"no_scale_in contains \"x\"\nno_scale_out contains \"x\"", "headroom.x := 1.4" };
	struct setup setup = { ROW_TARGET, "rules.a", .input = LIVE,
		.spec = ", \"metrics\": [{\"name\": \"request_rate\", \"per_replica\": 50}]" };

	for (size_t i = 0; i < ARRAY_LEN(harmless); i++) {
		setup.rules = harmless[i];
		CHECK(&setup, { "", harmless[i], "" });
		setup.rules = "# none";
		CHECK(&setup, { "", "# none", harmless[i] });
	}
	CHECK(&setup, { "", "# none", "headroom.x := 2" },
	    { PEAK, "# none", "at_most.x := 2 if input.metrics.request_rate > 600" });
}

#define IDLE "idle period"
#define RATE_GOAL ", \"metrics\": [{\"name\": \"request_rate\", \"per_replica\": 50}]"

TEST(rule_that_feeds_on_its_own_result_fails_the_idle_period)
{
	static const char *const rules[] = { "needs.x := input.current_replicas + 2",
		"needs.x := input.current_replicas + ceil(input.metrics.jobs / 1000)",
		"needs.x := max([h.proposed | some h in input.history])",
		"at_least.x := input.current_replicas",
		"at_least.x := max([h.desired_replicas | some h in input.history])",
		("at_least.x := min([data.rules.a.size + 1, input.spec.max])\n"
		 "size := input.current_replicas") };
	struct setup setup = { ROW_TARGET, "rules.a", .rules = "# none", .spec = RATE_GOAL,
		.input = "\"metrics\": {\"jobs\": 5, " CALLS "}" };

	for (size_t i = 0; i < ARRAY_LEN(rules); i++)
		CHECK(&setup, { IDLE, "# none", rules[i] });
	setup.spec = NULL;
	CHECK(&setup, { IDLE, "# none", "needs.spare := data.regent.scaling.desired_replicas + 2" },
	    { IDLE, "# none", "at_least.keep := input.current_replicas",
		.summary =
		    "web: after an hour without load, at_least \"keep\" (0.rego:2) asks for 11 "
		    "replicas only because of the current size or the history; compute it "
		    "from input.need, or write a hold as no_scale_in" });
	/* Only a rule that the active version does not have counts. */
	setup.rules = "at_least.x := input.current_replicas\n# none";
	CHECK(&setup, { "", "# none", "at_least.y := 2" },
	    { IDLE, "# none", "at_least.y := input.current_replicas" });
}

TEST(rule_with_another_cause_passes_the_idle_period)
{
	static const char *const rules[] = { "needs.x := input.need + 2",
		"at_least.x := input.need + 2", "at_least.x := 40 if input.current_replicas > 0",
		"needs.x := input.current_replicas + 1 if input.metrics.p99_latency_ms > 100",
		"needs.x := input.current_replicas + 1 if input.metrics.free_workers < 2",
		"needs.x := input.current_replicas - 1",
		"needs.x := ceil(0.75 * input.current_replicas)",
		("at_least.x := max([h.desired_replicas | some h in input.history; "
		 "time.parse_rfc3339_ns(input.time) - time.parse_rfc3339_ns(h.time) < 9e11])") };
	const struct setup setup = { ROW_TARGET, "rules.a", .rules = "# none", .spec = RATE_GOAL,
		.input = "\"metrics\": {\"free_workers\": 9, " CALLS "}" };
	struct fixture w;

	begin(&w, &setup);
	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		struct stress_result result = run(&w, &setup,
		    &(struct change){ "", "# none", rules[i] });

		if (strcmp(result.scenario, IDLE) == 0)
			fail_msg("%s: %s", rules[i], result.summary);
	}
	fixture_fini(&w);
}

TEST(recipes_that_take_steps_pass_the_idle_period)
{
#define LABELED(label) "{\"min\": 1, \"max\": 200, \"labels\": {" label "}}"
	static const char *const specs[] = { LABELED("\"scaling\": \"hysteresis\""),
		LABELED("\"scaling\": \"steps\""), LABELED("\"traffic\": \"interactive\"") };
	const struct setup setup = { ROW_TARGET, "none",
		{ "policies/rules/hysteresis", "policies/rules/steps", "policies/rules/latency" },
		.input = LIVE };
	struct fixture w;

	begin(&w, &setup);
	for (size_t i = 0; i < ARRAY_LEN(specs); i++) {
		struct stress_result result = run(&w, &setup, &(struct change){ .spec = specs[i] });

		assert_true(result.differs);
		assert_string_not_equal(result.scenario, IDLE);
	}
	fixture_fini(&w);
}

TEST(freeze_hides_no_fault_of_the_candidate)
{
	const struct setup setup = { ROW_TARGET, "rules.a", .input = LIVE,
		.rules = "no_scale_out contains \"freeze\"",
		.spec = ", \"metrics\": [{\"name\": \"request_rate\", \"per_replica\": 50}]" };

	CHECK(&setup, { PEAK, .data = TARGETS("\"scale_up\": {\"select\": \"disabled\"}") });
}
