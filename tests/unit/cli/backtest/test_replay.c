/* Tests backtests over recorded metrics, and --fail-if conditions on their totals. */
#include "cli/backtest/replay.h"
#include "unit/harness.h"

#define KEY "eu/shop/deployment/web"
#define CIRCUIT "eu/shop/circuit/pay"
#define T0 INT64_C(1700000040) /* aligned to a minute */
enum { LENGTH_S = 1200, REPLICAS = 4 };

static void
report(struct window_store *fleet, int64_t s, uint64_t requests, double cpu)
{
	const struct metric_bucket bucket = { .key = STR(KEY),
		.start_s = s,
		.sums = { .requests = requests, .cpu_sum = cpu, .cpu_n = 1 } };
	const struct metric_report message = { .agent = STR("a"),
		.region = STR("eu"),
		.epoch = 1,
		.seq = (uint64_t)s,
		.buckets = &bucket,
		.n_buckets = 1 };

	assert_int_equal(window_store_add(fleet, &message, s + 1), WINDOW_ACCEPTED);
	window_store_tick(fleet, s + 1);
}

/* Reports circuit metrics with two outages of two minutes each. */
static void
report_circuit(struct window_store *fleet, int64_t s)
{
	static const char *const agents[] = { "x", "y", "z" };
	int64_t at = s - T0;
	bool fails = (at >= 300 && at < 420) || (at >= 700 && at < 820);

	for (size_t i = 0; i < ARRAY_LEN(agents); i++) {
		const struct metric_bucket bucket = { .key = STR(CIRCUIT),
			.start_s = s,
			.sums = { .requests = 20, .errors = fails ? 15 : 0 } };
		const struct metric_report message = { .agent = str_from_c(agents[i]),
			.region = STR("eu"),
			.epoch = 1,
			.seq = (uint64_t)s,
			.buckets = &bucket,
			.n_buckets = 1 };

		assert_int_equal(window_store_add(fleet, &message, s + 1), WINDOW_ACCEPTED);
	}
}

/* Writes the metric blocks that a controller would have on disk. */
static void
record(unsigned width_s, struct buf *ret)
{
	struct window_store *fleet = window_store_new();

	for (int64_t s = T0; s < T0 + LENGTH_S; s++) {
		report(fleet, s, 10, 0.5);
		report_circuit(fleet, s);
		if ((s + 1) % width_s == 0)
			assert_int_equal(window_store_write_block(fleet,
					     &(struct block_span){
						 s + 1 - (int64_t)width_s, width_s, width_s },
					     false, ret),
			    2);
	}
	window_store_free(fleet);
}

static struct value
json(struct arena *arena, const char *text)
{
	struct diag diag = { 0 };
	struct value v;

	if (value_from_json(arena, str_from_c(text), &json_limits_default, &v, &diag) != OK)
		fail_msg("%s: %s", text, diag.text);
	return v;
}

static struct policy *
compile(struct arena *arena, const char *rules)
{
	struct rego_source source = {
		.file = "policy.rego", .text = str_from_c(rules), .version = REGO_V1
	};
	const struct bundle bundle = { .sources = &source,
		.n_sources = 1,
		.n_policies = 1,
		.data = value_object_from(NULL, 0),
		.scaling = "data.scaling",
		.circuit = "data.circuit_breaker" };
	struct rego_errors errors = { .arena = arena };
	struct policy *policy;
	struct diag diag = { 0 };

	assert_int_equal(policy_new(&bundle, &policy, &errors, &diag), OK);
	return policy;
}

static unsigned budget = UINT_MAX; /* decisions that fit in the time budget */

static bool
has_budget(void)
{
	return budget != 0 && budget-- != 0;
}

/* Backtests `rules`. The recorded history scales out by one halfway through and
 * back in a minute later. */
static struct backtest *
replay_both(struct arena *arena, unsigned width_s, const char *before, const char *rules,
    const char *rollout_json, struct backtest_verdict *ret)
{
	struct backtest_options options = { T0, T0 + LENGTH_S, width_s,
		.should_continue = has_budget };
	struct policy *baseline = compile(arena, before);
	struct row_rollout rollout;
	struct policy *policy = compile(arena, rules);
	struct value targets = json(arena,
	    "[{\"key\": \"" KEY "\", \"desired\": 4, \"spec\": {\"min\": 1, \"max\": 20}}]");
	struct backtest *candidate;
	struct diag diag = { 0 };
	struct buf slots = { 0 };

	row_rollout_read(json(arena, rollout_json), &rollout);
	options.rules = rollout.rules;
	assert_int_equal(backtest_new(&options, targets, &candidate, &diag), OK);
	assert_int_equal(
	    backtest_add_history(candidate,
		json(arena,
		    "{\"checkpoint\": {\"region\": \"eu\", \"tick\": 1, \"observed\": {\"" KEY
		    "\": [4, 4]}}}"),
		&diag),
	    OK);
	for (int i = 0; i < 2; i++) {
		const char *row = arena_printf(arena,
		    "{\"kind\": \"target\", \"key\": \"" KEY "\", \"before\": %d,"
		    " \"desired\": %d, \"proposed\": %d, \"tick\": %lld}",
		    REPLICAS + i, REPLICAS + !i, REPLICAS + !i,
		    (long long)((T0 + 600 + 60 * i) * NS_PER_S));

		assert_int_equal(backtest_add_history(candidate, json(arena, row), &diag), OK);
	}
	assert_int_equal(backtest_add_circuits(candidate,
			     json(arena,
				 "[{\"key\": \"" CIRCUIT
				 "\", \"state\": \"open\", \"spec\": {\"service\": \"pay\"}}]"),
			     &diag),
	    OK);
	backtest_begin(candidate, baseline, policy);
	record(width_s, &slots);
	if (backtest_add_metrics(candidate, buf_str(&slots), &diag) != OK)
		fail_msg("%s", diag.text);
	backtest_end(candidate);
	buf_fini(&slots);
	backtest_judge(candidate, &rollout, arena, ret);
	policy_free(baseline);
	policy_free(policy);
	return candidate;
}

#define SCALING "package scaling\ndesired_replicas := "
#define OPENS "package circuit_breaker\ndefault open := false\nopen if "
#define BETWEEN(from_s, to_s) \
	"{ t := time.now_ns() / 1e9 - 1700000040; t >= " #from_s "; t < " #to_s " }"
#define ON_ERRORS OPENS "input.metrics.error_rate > 0.5\n"
#define PEAK SCALING "4 if " BETWEEN(800, 1020) " else := 2"
#define RULES "\"rules\": {}"

static struct backtest *
replay(struct arena *arena, unsigned width_s, const char *rules)
{
	struct backtest_verdict verdict;

	return replay_both(arena, width_s, SCALING "4", rules, "{" RULES "}", &verdict);
}

TEST(divergence_is_reported_with_time_and_reason)
{
	static const unsigned widths_s[] = { WINDOW_INTERVAL_S, BLOCK_MINUTE_S };

	for (size_t i = 0; i < ARRAY_LEN(widths_s); i++) {
		struct arena *arena = arena_new();
		struct backtest *candidate = replay(arena, widths_s[i],
		    "package scaling\n"
		    "desired_replicas := input.metrics.request_rate - 4\n");
		struct backtest_coverage known = backtest_get_coverage(candidate);
		size_t n;
		const struct backtest_target *target = backtest_get_targets(candidate, &n);

		assert_int_equal(n, 1);
		assert_int_equal(known.covered_s, LENGTH_S);
		assert_int_equal(known.to_s, T0 + LENGTH_S);
		assert_int_equal(target->recorded.replicas, REPLICAS);
		assert_int_equal(target->candidate.replicas, 6);
		assert_int_equal(target->recorded.stats.changes, 2);
		assert_int_equal(target->recorded.stats.reversals, 1);
		assert_int_equal(target->candidate.stats.changes, 1);
		assert_int_equal(target->first.baseline, REPLICAS);
		assert_int_equal(target->first.candidate, 6);
		assert_non_null(strstr(target->first.reason, "raw 6"));
		assert_int_equal(target->n_divergences, 1);
		assert_true(target->divergent_minutes >= 18);
		for (size_t k = BACKTEST_POINTS / 10; k < BACKTEST_POINTS; k++)
			assert_true(target->candidate.points[k] == 6);
		assert_true(target->candidate.stats.replica_hours >
		    target->recorded.stats.replica_hours);
		backtest_free(candidate);
		arena_free(arena);
	}
}

/* Twice the replicas halve the load on each, so the candidate stops scaling out. */
TEST(load_is_rescaled_to_candidate_replicas)
{
	struct arena *arena = arena_new();
	struct backtest *candidate = replay(arena, WINDOW_INTERVAL_S,
	    "package scaling\n"
	    "desired_replicas := input.current_replicas * input.metrics.cpu_avg / 0.25\n");
	size_t n;

	assert_int_equal(backtest_get_targets(candidate, &n)->candidate.replicas, 2 * REPLICAS);
	backtest_free(candidate);
	arena_free(arena);
}

TEST(rules_apply_in_a_backtest)
{
	struct arena *arena = arena_new();
	struct backtest *candidate = replay(arena, WINDOW_INTERVAL_S,
	    "package rules.a\nat_least.sale := 9\nat_most.database := 7\n");
	size_t n;

	assert_int_equal(backtest_get_targets(candidate, &n)->candidate.replicas, 7);
	backtest_free(candidate);
	arena_free(arena);
}

/* None of these policies made the recorded decisions. */
TEST(equal_results_are_not_a_divergence)
{
	static const char *const policies[] = { PEAK, ON_ERRORS,
		SCALING "1 + rand.intn(\"n\", 15)" };
	struct arena *arena = arena_new();
	struct backtest_verdict result;

	for (size_t i = 0; i < ARRAY_LEN(policies); i++) {
		backtest_free(replay_both(arena, WINDOW_INTERVAL_S, policies[i], policies[i],
		    "{" RULES "}", &result));
		assert_int_equal(result.comparison.changed, 0);
		assert_int_equal(result.comparison.replay.len, 5);
		for (uint32_t k = 0; k < result.comparison.replay.len; k++) {
			struct value pair = result.comparison.replay.pairs[k].val;

			assert_true(value_eq(wire_get(pair, "current"),
			    wire_get(pair, "candidate")));
		}
	}
	arena_free(arena);
}

/* Each tick uses the budget three times: once itself, once for the target and
 * once for the circuit. */
TEST(exhausted_budget_keeps_completed_ticks)
{
	struct arena *arena = arena_new();
	struct backtest *candidate;

	budget = 3 * 5 + 2;
	candidate = replay(arena, WINDOW_INTERVAL_S, "package scaling\ndesired_replicas := 6\n");
	budget = UINT_MAX;
	assert_int_equal(backtest_get_coverage(candidate).to_s,
	    backtest_get_coverage(candidate).from_s + 5 * WINDOW_INTERVAL_S);
	backtest_free(candidate);
	arena_free(arena);
}

/* -- Comparison with the live pipeline ------------------------------------ */

#define BY_LOAD \
	"package rules.load\nimport rego.v1\n" \
	"needs[\"cpu\"] := input.current_replicas * input.metrics.cpu_avg / 0.5\n" \
	"needs[\"calls\"] := input.metrics.request_rate / 12\n"

/* A target that the live pipeline evaluates tick by tick. */
struct live {
	struct arena *arena;
	struct window_store *fleet;
	struct tick tick;
	struct value row, spec;
	uint32_t desired;
	struct backtest *recorder; /* receives everything that the history would record */
	struct buf slots;
};

static void
add_history(struct live *live, const char *row)
{
	struct diag diag = { 0 };

	assert_int_equal(backtest_add_history(live->recorder, json(live->arena, row), &diag), OK);
}

static void
commit(struct live *live, const struct tick_result *result)
{
	struct row_proposed_decision made;

	row_proposed_decision_read(result->row, &made);
	if (made.known && !made.memory_only) {
		add_history(live,
		    arena_printf(live->arena,
			"{\"kind\": \"target\", \"key\": \"" KEY
			"\", \"before\": %u, \"desired\": %u, \"tick\": %lld}",
			live->desired, result->desired, (long long)live->tick.tick_ns));
		live->desired = result->desired;
	}
	if (made.known)
		live->row = ROW_WRITE(live->arena, target, .key = value_string_c(KEY),
		    .revision = value_int(1), .version = value_int(1), .spec = live->spec,
		    .decided = value_object_from(NULL, 0), .desired = value_int(live->desired),
		    .tick = value_int(live->tick.tick_ns), .status = made.status,
		    .memory = made.memory);
}

/* Reports ten seconds of a rising and falling load, then runs one tick. */
static void
live_ten(struct live *live, int64_t begin_s)
{
	uint64_t minute = (uint64_t)(begin_s - T0) / 60;
	uint64_t load = 20 + 15 * (minute % 8 < 4 ? minute % 8 : 8 - minute % 8);
	struct tick_result result;

	for (int64_t s = begin_s; s < begin_s + WINDOW_INTERVAL_S; s++)
		report(live->fleet, s, load, (double)load / (20.0 * live->desired));
	assert_int_equal(window_store_write_block(live->fleet,
			     &(struct block_span){ begin_s, WINDOW_INTERVAL_S, WINDOW_INTERVAL_S },
			     false, &live->slots),
	    1);
	live->tick.tick_ns = (begin_s + WINDOW_INTERVAL_S) * NS_PER_S;
	add_history(live,
	    arena_printf(live->arena,
		"{\"checkpoint\": {\"region\": \"eu\", \"tick\": %lld, \"observed\": {\"" KEY
		"\": [%u, %u]}}}",
		(long long)live->tick.tick_ns, live->desired, live->desired));
	pipeline_target(&live->tick, live->row,
	    &(struct pipeline_observed){
		.known = true, .replicas = live->desired, .at_ns = live->tick.tick_ns },
	    live->arena, &result);
	commit(live, &result);
}

TEST(active_policy_reproduces_its_history)
{
	enum { HOUR_S = 3600 };
	const struct backtest_options options = {
		.from_s = T0, .to_s = T0 + HOUR_S, .period_s = WINDOW_INTERVAL_S
	};
	struct live live = {
		.arena = arena_new(), .fleet = window_store_new(), .desired = REPLICAS
	};
	struct policy *policy = compile(live.arena, BY_LOAD);
	const struct backtest_target *target;
	struct diag diag = { 0 };
	struct value rows;
	size_t n;

	live.tick = tick_init(live.fleet, 0, WINDOW_INTERVAL_S * NS_PER_S,
	    &(struct policy_active){ policy, 1, 1 });
	rows = json(live.arena,
	    "[{\"key\": \"" KEY
	    "\", \"desired\": 4, \"revision\": 1, \"version\": 1, \"decided\": {}, \"spec\": "
	    "{\"min\": 1, \"max\": 20}}]");
	live.row = rows.items[0];
	live.spec = json(live.arena, "{\"min\": 1, \"max\": 20}");
	assert_int_equal(backtest_new(&options, rows, &live.recorder, &diag), OK);
	for (int64_t s = T0; s < T0 + HOUR_S; s += WINDOW_INTERVAL_S)
		live_ten(&live, s);
	backtest_begin(live.recorder, policy, policy);
	assert_int_equal(backtest_add_metrics(live.recorder, buf_str(&live.slots), &diag), OK);
	backtest_end(live.recorder);
	target = backtest_get_targets(live.recorder, &n);
	assert_true(target->recorded.stats.changes > 4);
	assert_memory_equal(target->baseline.points, target->recorded.points,
	    BACKTEST_POINTS * sizeof(double));
	buf_fini(&live.slots);
	backtest_free(live.recorder);
	policy_free(policy);
	window_store_free(live.fleet);
	arena_free(live.arena);
}

TEST(worst_interval_decides_at_both_resolutions)
{
	static const struct {
		const char *before, *after;
		bool fails;
		const char *text;
	} cases[] = {
		{ PEAK, SCALING "2", true, "web: 4 -> 2 replicas for " },
		{ SCALING "6", SCALING "4", false, "replica-hours -3" },
		{ ON_ERRORS, OPENS "false", true, "pay: the circuit would stay closed" },
		{ ON_ERRORS, ON_ERRORS "open if " BETWEEN(1000, 1040), true,
		    "pay: the circuit would open" },
		{ ON_ERRORS, OPENS "input.metrics.error_rate > 0.55", false, "unchanged" },
	};
	struct arena *arena = arena_new();
	struct backtest_verdict result;

	for (size_t i = 0; i < 2 * ARRAY_LEN(cases); i++) {
		struct str text;

		backtest_free(replay_both(arena, i % 2 ? BLOCK_MINUTE_S : WINDOW_INTERVAL_S,
		    cases[i / 2].before, cases[i / 2].after, "{" RULES "}", &result));
		text = result.reason != NULL ? str_from_c(result.reason) :
					       value_str(result.comparison.summary);
		if (str_find(text, str_from_c(cases[i / 2].text), 0) < 0)
			fail_msg("case %zu: " STR_FMT, i, STR_ARG(text));
		assert_int_equal(result.verdict,
		    cases[i / 2].fails ? ROW_VERDICT_FAILED : ROW_VERDICT_PASSED);
	}
	backtest_free(replay_both(arena, WINDOW_INTERVAL_S, PEAK, SCALING "1",
	    "{" RULES ", \"approved_by\": \"root\"}", &result));
	assert_int_equal(result.verdict, ROW_VERDICT_PASSED);
	arena_free(arena);
}

TEST(circuits_would_open_when_calls_fail)
{
	struct arena *arena = arena_new();
	struct backtest *candidate = replay(arena, WINDOW_INTERVAL_S,
	    "package circuit_breaker\nimport rego.v1\n"
	    "open if input.metrics.error_rate > 0.5\n");

	assert_int_equal(backtest_get_coverage(candidate).would_open, 2);
	assert_int_equal(backtest_get_coverage(candidate).opened, 0);
	backtest_free(candidate);
	arena_free(arena);
}

TEST(conditions_are_evaluated_over_totals)
{
	static const struct {
		const char *text;
		int holds; /* -1 if the condition is invalid */
	} cases[] = {
		{ "reversals > 5", 0 },
		{ "reversals>=5", 1 },
		{ "replica_hours > 1.2 * baseline", 1 },
		{ "replica_hours > 1.4 * baseline", 0 },
		{ "reversals > 5 or replica_hours > 1.2 * baseline", 1 },
		{ "reversals > 5 and replica_hours > 1.2 * baseline", 0 },
		{ "(changes + 1) * 2 != baseline", 1 },
		{ "circuits_opened > baseline", 0 },
		{ "reversal > 5", -1 },
		{ "reversals", -1 },
		{ "baseline > 5", -1 },
		{ "reversals > > 5", -1 },
		{ "reversals > 5 or", -1 },
		{ "reversals > 5 } fails if { 1 < 2", -1 },
		{ "", -1 },
	};
	const struct replay_report report = { .baseline = { .replica_hours = 10 },
		.candidate = { .replica_hours = 13, .reversals = 5 } };

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct diag diag = { 0 };
		bool holds = false;
		enum err e = fail_if_evaluate_report(cases[i].text, &report, &holds, &diag);

		if ((e == ERR_INVAL) != (cases[i].holds < 0) ||
		    (e == OK && holds != (cases[i].holds == 1)))
			fail_msg("%s: %d, %s", cases[i].text, holds, diag.text);
	}
}
