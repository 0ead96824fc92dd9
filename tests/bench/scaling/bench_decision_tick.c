/* Measures the CPU time of one decision tick for one object, from the metric
 * windows to the proposed row.
 *
 *   bench_decision_tick POLICIES         prints a table
 *   bench_decision_tick POLICIES --rows  prints rows for contrib/bench
 *
 * target_guards uses a constant policy, so it measures everything except the
 * policy. target_shadow is target_tick plus the evaluation of a shadow version.
 * idle_10000 is a whole tick of 10,000 idle targets with the constant policy,
 * in milliseconds. With --rows, each time is also printed as NAME.loops, in
 * calibration loops. */
#include <stdio.h>
#include <time.h>

#include "bench/common/calibration_loop.h"
#include "decision/pipeline/pipeline.h"
#include "opa/bundle/bundle.h"

enum { ROUNDS = 1000, SLICES = 20, AGENTS = 10, SECONDS = 60, IDLE = 10000, TICKS = 20 };
#define NOW INT64_C(1700000000)
#define TARGET "eu/shop/deployment/web"
#define CIRCUIT "eu/shop/circuit/payments"

struct bench {
	struct arena *setup_arena, *arena, *scratch;
	struct window_store *fleet;
	struct policy *policy, *constant;
	struct pipeline_shadow *shadow; /* NULL if there is no shadow version */
};

static void
report_second(struct bench *b, int64_t second)
{
	static const struct hist_pair latency[] = { { 500, 5 }, { 520, 5 } };
	const struct metric_sums sums = { .requests = 10, .cpu_sum = 0.5, .cpu_n = 1 };
	unsigned a;

	for (a = 0; a < AGENTS; a++) {
		struct metric_bucket buckets[] = {
			{ .key = STR(TARGET),
			    .start_s = second,
			    .sums = sums,
			    .latency = latency,
			    .n_latency = 2 },
			{ .key = STR(CIRCUIT),
			    .start_s = second,
			    .sums = sums,
			    .latency = latency,
			    .n_latency = 2 },
		};
		char name[16];
		struct metric_report report = {
			.epoch = 1, .seq = (uint64_t)second, .buckets = buckets, .n_buckets = 2
		};

		(void)snprintf(name, sizeof(name), "agent%u", a);
		report.agent = str_from_c(name);
		(void)window_store_add(b->fleet, &report, second + 1);
	}
}

static enum err
constant_policy(struct bench *b, struct rego_errors *errors, struct diag *diag)
{
	struct rego_source source = { .file = "constant.rego",
		.text = STR("package scaling\ndesired_replicas := 4"),
		.version = REGO_V1 };
	struct bundle bundle = { .sources = &source,
		.n_sources = 1,
		.n_policies = 1,
		.data = value_object_from(NULL, 0),
		.scaling = "data.scaling",
		.circuit = "data.none" };

	return policy_new(&bundle, &b->constant, errors, diag);
}

static enum err
prepare(struct bench *b, const char *path)
{
	struct rego_errors errors = { .arena = b->setup_arena };
	struct diag diag = { 0 };
	struct bundle bundle;
	int64_t s;
	enum err e;

	e = bundle_read_path(b->setup_arena, path, &bundle, &diag);
	if (e == OK)
		e = policy_new(&bundle, &b->policy, &errors, &diag);
	if (e == OK)
		e = constant_policy(b, &errors, &diag);
	if (e != OK)
		fprintf(stderr, "bench_decision_tick: %s: %s\n", path, diag.text);
	for (s = NOW - SECONDS; s < NOW; s++)
		report_second(b, s);
	return e;
}

static double
cpu_ns(clock_t begin)
{
	return (double)(clock() - begin) * 1e9 / CLOCKS_PER_SEC;
}

/* Prints a result in units of `unit_ns` nanoseconds. */
static void
print_result(const char *name, struct calibrated_samples *samples, double unit_ns, const char *unit,
    bool rows)
{
	if (!rows)
		printf("%-16s %6.2f %s\n", name, calibrated_ns(samples) / unit_ns, unit);
	else
		printf("%s %.2f\n%s.loops %.3f\n", name, calibrated_ns(samples) / unit_ns, name,
		    calibrated_loops(samples));
}

static struct tick
create_tick(const struct bench *b, const struct policy *policy)
{
	struct tick tick = tick_init(b->fleet, NOW * NS_PER_S, 10 * NS_PER_S,
	    &(struct policy_active){ .policy = policy });

	tick.scratch = b->scratch;
	tick.shadow = b->shadow;
	return tick;
}

/* Measures the tick of an object in a steady state. */
static enum err
measure(struct bench *b, const char *name, const char *json, bool circuit,
    const struct policy *policy, bool rows)
{
	struct pipeline_observed observed = { true, 4, NOW * NS_PER_S };
	struct tick tick = create_tick(b, policy);
	struct calibrated_samples samples = { .n = 0 };
	struct diag diag = { 0 };
	struct value row;
	clock_t begin = 0;
	enum err e;

	e = value_from_json(b->setup_arena, str_from_c(json), &json_limits_default, &row, &diag);
	if (e != OK)
		return e;
	for (int i = 0; i < ROUNDS * SLICES; i++) {
		struct tick_result result;

		if (i % ROUNDS == 0)
			begin = clock();
		arena_reset(b->arena);
		if (circuit)
			pipeline_circuit(&tick, row, b->arena, &result);
		else
			pipeline_target(&tick, row, &observed, b->arena, &result);
		if (result.failure != TICK_OK)
			return ERR_EVAL;
		if (i % ROUNDS == ROUNDS - 1)
			calibrated_add(&samples, cpu_ns(begin) / ROUNDS);
	}
	print_result(name, &samples, 1e3, "us", rows);
	return OK;
}

/* Builds the row that a tick leaves for an idle target with a week of hourly
 * baseline. */
static enum err
build_idle_row(struct bench *b, const struct tick *tick, struct str week, int i, struct value *ret)
{
	static const char memory[] = "{\"last\": 4, \"no_evidence\": 1699999000000000000}";
	struct pipeline_observed none = { .known = false };
	struct tick_result result;
	struct diag diag = { 0 };
	struct row_proposed_decision decision;
	struct value row;

	arena_reset(b->arena);
	if (value_from_json(b->arena,
		str_from_c(arena_printf(b->arena,
		    "{\"key\": \"eu/shop/deployment/t%d\", \"version\": 0,"
		    " \"desired\": 4, \"spec\": {\"min\": 1, \"max\": 20},"
		    " \"status\": {}, \"memory\": %s, \"baseline\": \"" STR_FMT "\"}",
		    i, memory, STR_ARG(week))),
		&json_limits_default, &row, &diag) != OK)
		return ERR_INVAL;
	pipeline_target(tick, row, &none, b->arena, &result);
	row_proposed_decision_read(result.row, &decision);
	if (decision.baseline.len == 0)
		return ERR_EVAL; /* The baseline did not start a new hour. */
	*ret = value_copy(b->setup_arena,
	    value_object_with(b->arena, row, value_string_c("baseline"),
		value_string(decision.baseline)));
	return OK;
}

/* Measures one tick of IDLE targets, none of which starts a new baseline hour. */
static enum err
measure_idle(struct bench *b, bool rows)
{
	struct value *targets = arena_array(b->setup_arena, IDLE, sizeof(*targets));
	struct pipeline_observed none = { .known = false };
	struct tick tick = create_tick(b, b->constant);
	struct calibrated_samples samples = { .n = 0 };
	struct str week = STR("");
	enum err e = OK;

	tick.store_baselines = true;
	for (int64_t hour = -170; hour < 0; hour++)
		week = baseline_add(b->setup_arena, week, NOW / 3600 + hour, 4);
	for (int i = 0; i < IDLE && e == OK; i++)
		e = build_idle_row(b, &tick, week, i, &targets[i]);
	for (int t = 0; t < TICKS && e == OK; t++) {
		clock_t begin = clock();

		for (int i = 0; i < IDLE; i++) {
			struct tick_result result;

			arena_reset(b->arena);
			pipeline_target(&tick, targets[i], &none, b->arena, &result);
			if (value_defined(result.row))
				e = ERR_EVAL; /* An idle target must not write its row. */
		}
		calibrated_add(&samples, cpu_ns(begin));
	}
	if (e == OK)
		print_result("idle_10000", &samples, 1e6, "ms", rows);
	return e;
}

int
main(int argc, char **argv)
{
	static const char target[] = "{\"key\": \"" TARGET "\", \"version\":"
				     " 0, \"desired\": 4, \"spec\": {\"min\": 1, \"max\": 20}}";
	static const char circuit[] = "{\"key\": \"" CIRCUIT "\", \"version\":"
				      " 0, \"state\": \"closed\", \"spec\": {}}";
	struct bench b = { .setup_arena = arena_new(),
		.arena = arena_new(),
		.scratch = arena_new(),
		.fleet = window_store_new() };
	bool rows = argc == 3 && strcmp(argv[2], "--rows") == 0;
	enum err e = argc < 2 ? ERR_INVAL : prepare(&b, argv[1]);

	if (e == OK)
		e = measure(&b, "target_tick", target, false, b.policy, rows);
	b.shadow = &(struct pipeline_shadow){ .active = { .policy = b.policy } };
	if (e == OK)
		e = measure(&b, "target_shadow", target, false, b.policy, rows);
	b.shadow = NULL;
	if (e == OK)
		e = measure(&b, "circuit_tick", circuit, true, b.policy, rows);
	if (e == OK)
		e = measure(&b, "target_guards", target, false, b.constant, rows);
	if (e == OK)
		e = measure_idle(&b, rows);
	policy_free(b.policy);
	policy_free(b.constant);
	window_store_free(b.fleet);
	arena_free(b.scratch);
	arena_free(b.arena);
	arena_free(b.setup_arena);
	return e == OK ? 0 : 1;
}
