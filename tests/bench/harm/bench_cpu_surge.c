/* Runs scenarios of one service that is sized by its CPU, for cpu_surges.py.
 *
 * Usage: bench_cpu_surge [--without RULE[,RULE]] CONTROLLER SEED <SCENARIOS.yaml
 *
 * The scenarios are those of `regent policy simulate`, with the key `workers`. CONTROLLER is
 *
 *   regent   the default policy
 *   oracle   knows at once how many replicas keep the CPU at the scenario's `utilization`, but they
 *            take as long to start
 *
 * It prints one line of JSON for each scenario. All figures cover the time from `from` to `to`. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/wire/wire.h"
#include "base/file.h"
#include "decision/sim/sim.h"
#include "switches.h"

struct run {
	const struct sim_scenario *scenario;
	unsigned need; /* In the last second. */
	unsigned peak;
	int64_t doubled_s; /* The time until twice the initial size was ordered; -1 = never. */
	double calls, failed, replica_s;
	struct sim_report report;
};

static unsigned
scale_oracle(void *ctx, int64_t at_s, const struct sim_signals *signals, unsigned desired)
{
	UNUSED(at_s);
	UNUSED(signals);
	UNUSED(desired);
	return MAX(((struct run *)ctx)->need, (unsigned)((struct run *)ctx)->scenario->instances);
}

static void
on_second(void *ctx, int64_t at_s, const struct sim_second *second, const char *note)
{
	struct run *r = ctx;
	const struct sim_scenario *s = r->scenario;

	UNUSED(note);
	r->need = (unsigned)MIN(ceil(second->cpu_replicas / s->utilization), SIM_INSTANCES_MAX);
	if ((double)at_s < s->from_s || (double)at_s >= s->to_s)
		return;
	if (r->doubled_s < 0 && second->desired >= 2 * s->instances)
		r->doubled_s = at_s - (int64_t)s->from_s;
	r->peak = MAX(r->peak, second->desired);
	r->calls += second->calls;
	r->failed += second->lost;
	r->replica_s += second->replicas;
}

static void
on_decision(void *ctx, const struct sim_decision *decision)
{
	sim_report_add(&((struct run *)ctx)->report, decision);
}

static enum err
run_scenario(const struct sim_scenario *scenario, struct sim_run_options options, struct diag *diag)
{
	struct run r = { .scenario = scenario, .doubled_s = -1, .report.arena = arena_new() };
	struct sim_run_result result;
	struct buf decisions = { 0 };
	enum err e;

	options.ctx = &r;
	e = sim_run_scenario(scenario, &options, &result, diag);
	if (e == OK) {
		value_to_json(wire_get(sim_report_value(&r.report, &result), "decisions"),
		    JSON_COMPACT, &decisions);
		printf("{\"name\": \"" STR_FMT "\", \"calls\": %.0f, \"failed\": %.0f, "
		       "\"doubled_s\": %lld, \"peak\": %u, \"replica_hours\": %.4f, "
		       "\"decisions\": %s}\n",
		    STR_ARG(scenario->name), r.calls, r.failed, (long long)r.doubled_s, r.peak,
		    r.replica_s / 3600, buf_cstr(&decisions));
	}
	buf_fini(&decisions);
	arena_free(r.report.arena);
	return e;
}

int
main(int argc, char **argv)
{
	struct sim_run_options options = { .policy = policy_default(),
		.circuit = VALUE_UNDEF,
		.target = VALUE_UNDEF,
		.second = on_second,
		.decided = on_decision };
	struct sim_scenarios scenarios = { .n = 0 };
	struct diag diag = { 0 };
	struct buf text = { 0 };
	struct arena *arena;
	enum err e;

	switches_init(&argc, &argv);
	if (argc == 3 && strcmp(argv[1], "regent") == 0) {
		options.scaler = &scaler_regent;
	} else if (argc == 3 && strcmp(argv[1], "oracle") == 0) {
		options.baseline = scale_oracle;
	} else {
		fprintf(stderr, "usage: bench_cpu_surge [--without RULE[,RULE]] CONTROLLER SEED\n");
		return 2;
	}
	options.seed = strtoull(argv[2], NULL, 10);
	arena = arena_new();
	e = file_read("/dev/stdin", SIM_FILE_MAX, &text, &diag);
	if (e == OK)
		e = sim_scenarios_read(arena, buf_str(&text), "stdin", &scenarios, &diag);
	for (size_t i = 0; e == OK && i < scenarios.n; i++)
		e = run_scenario(&scenarios.items[i], options, &diag);
	if (e != OK)
		fprintf(stderr, "bench_cpu_surge: %s\n", diag.text);
	buf_fini(&text);
	arena_free(arena);
	return e != OK;
}
