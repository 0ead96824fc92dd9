/* Runs scenarios of services that call one another, under Regent or a baseline.
 *
 * Usage: bench_graph [--without RULE[,RULE]] CONTROLLER SEED <SCENARIOS.yaml
 *
 * The scenarios are those of `regent policy simulate`, with the key `services`. CONTROLLER is
 *
 *   regent   the default policy
 *   oracle   knows each service's need at once, but its replicas take as long to start
 *   hpa      the HPA's formula at 70% of the workers, from samples of 15 s that it reads up to 15 s
 *            later
 *   fixed    keeps the initial sizes
 *
 * It prints one line of JSON for each scenario. All figures cover the time from `from` to `to`. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/wire/wire.h"
#include "base/file.h"
#include "decision/policy/internal.h"
#include "decision/sim/sim.h"
#include "switches.h"

enum { HPA_STABILIZATION_S = 300, SLO_SPAN_S = 10 };
#define SLO_BAD_SHARE 0.02 /* Of the calls of that span. At 40 calls/s, 1% would be chance. */

struct service {
	double slo_ms; /* 0 = none. */
	unsigned need; /* At 70%, in the last second. */
	unsigned peak, peak_need, last;
	double replica_s;
	struct sim_hpa *hpa;
	unsigned sample_phase, sync_phase;
	double busy_s, sample; /* The worker-seconds of the open sample, and the last one's mean. */
};

struct run {
	const struct sim_scenario *scenario;
	struct service services[SIM_SERVICES_MAX];
	unsigned calls[SLO_SPAN_S], bad[SLO_SPAN_S]; /* Ring buffers of the clients' seconds. */
	unsigned n_calls, n_failed, n_slow;
	int64_t slo_met_s;
	struct sim_report report;
};

static bool
is_measured(const struct run *r, int64_t at_s)
{
	return (double)at_s >= r->scenario->from_s && (double)at_s < r->scenario->to_s;
}

static unsigned
scale_oracle(void *ctx, int64_t at_s, const struct sim_signals *signals, unsigned desired)
{
	return at_s == 0 ? desired : ((struct run *)ctx)->services[signals->service].need;
}

static unsigned
scale_hpa(void *ctx, int64_t at_s, const struct sim_signals *signals, unsigned desired)
{
	struct run *r = ctx;
	struct service *s = &r->services[signals->service];

	if (signals->in_service < 0)
		return desired;
	s->busy_s += signals->in_service;
	if (at_s % SIM_HPA_S == s->sample_phase) {
		s->sample = s->busy_s / SIM_HPA_S;
		s->busy_s = 0;
	}
	if (at_s < 2 * SIM_HPA_S || at_s % SIM_HPA_S != s->sync_phase)
		return desired;
	return sim_hpa_decide(s->hpa, at_s, desired, s->sample,
	    FORECAST_UTILIZATION * r->scenario->services[signals->service].workers);
}

static void
on_step(void *ctx, const struct sim_step *step)
{
	struct run *r = ctx;
	double slo_ms = r->services[step->process].slo_ms;
	bool has_failed = step->kind == SIM_FAILED;
	bool is_slow = !has_failed && slo_ms > 0 && (double)step->duration_ms > slo_ms;
	int64_t at_s = step->at_ms / 1000;

	r->calls[at_s % SLO_SPAN_S]++;
	r->bad[at_s % SLO_SPAN_S] += has_failed || is_slow;
	if (!is_measured(r, at_s))
		return;
	r->n_calls++;
	r->n_failed += has_failed;
	r->n_slow += is_slow;
}

static void
on_service_second(void *ctx, int64_t at_s, size_t i, const struct sim_second *second)
{
	struct run *r = ctx;
	struct service *s = &r->services[i];

	s->need = (unsigned)MIN(ceil(second->busy_replicas / FORECAST_UTILIZATION),
	    SIM_INSTANCES_MAX);
	if (!is_measured(r, at_s))
		return;
	s->last = second->replicas;
	s->peak = MAX(s->peak, second->replicas);
	s->peak_need = MAX(s->peak_need, s->need);
	s->replica_s += second->replicas;
}

/* The SLO is met after the last second with a bad call that ends a span with too many. */
static void
on_second(void *ctx, int64_t at_s, const struct sim_second *second, const char *note)
{
	struct run *r = ctx;
	unsigned calls = 0, bad = 0;

	UNUSED(second);
	UNUSED(note);
	for (size_t i = 0; i < SLO_SPAN_S; i++) {
		calls += r->calls[i];
		bad += r->bad[i];
	}
	if (is_measured(r, at_s) && r->bad[at_s % SLO_SPAN_S] != 0 &&
	    bad > MAX(2, SLO_BAD_SHARE * calls))
		r->slo_met_s = at_s + 1 - (int64_t)r->scenario->from_s;
	r->calls[(at_s + 1) % SLO_SPAN_S] = r->bad[(at_s + 1) % SLO_SPAN_S] = 0;
}

static void
on_decision(void *ctx, const struct sim_decision *decision)
{
	sim_report_add(&((struct run *)ctx)->report, decision);
}

static void
begin_services(struct run *r, uint64_t seed)
{
	struct rng rng;

	rng_seed(&rng, seed);
	for (size_t i = 0; i < r->scenario->n_services; i++) {
		const struct sim_scenario *scenario = &r->scenario->services[i];
		struct service *s = &r->services[i];
		struct row_target_spec spec;
		double budget;

		row_target_spec_read(scenario->target, &spec);
		if (!scaling_spec_slo(&spec, &s->slo_ms, &budget))
			s->slo_ms = 0;
		s->hpa = sim_hpa_new((unsigned)scenario->instances, (unsigned)spec.max,
		    HPA_STABILIZATION_S);
		s->sample_phase = (unsigned)rng_below(&rng, SIM_HPA_S);
		s->sync_phase = (unsigned)rng_below(&rng, SIM_HPA_S);
	}
}

static void
print_run(const struct run *r, const struct sim_run_result *result)
{
	const char *separator = "";
	struct buf report = { 0 };
	double replica_s = 0;

	printf("{\"name\": \"" STR_FMT "\", ", STR_ARG(r->scenario->name));
	switches_print_acted();
	printf("\"services\": {");
	for (size_t i = 0; i < r->scenario->n_services; i++) {
		const struct service *s = &r->services[i];

		if (!value_defined(r->scenario->services[i].target))
			continue;
		printf("%s\"%s\": {\"peak\": %u, \"need\": %u, \"last\": %u}", separator,
		    r->scenario->services[i].name.p, s->peak, s->peak_need, s->last);
		separator = ", ";
		replica_s += s->replica_s;
	}
	value_to_json(wire_get(sim_report_value(&r->report, result), "decisions"), JSON_COMPACT,
	    &report);
	printf("}, \"calls\": %u, \"failed\": %u, \"slow\": %u, \"slo_met_s\": %lld, "
	       "\"replica_hours\": %.3f, \"decisions\": %s}\n",
	    r->n_calls, r->n_failed, r->n_slow, (long long)r->slo_met_s, replica_s / 3600,
	    buf_cstr(&report));
	buf_fini(&report);
}

static enum err
run_scenario(const struct sim_scenario *scenario, struct sim_run_options options, struct diag *diag)
{
	struct run r = { .scenario = scenario, .report.arena = arena_new() };
	struct sim_run_result result;
	enum err e;

	options.ctx = &r;
	begin_services(&r, options.seed);
	e = sim_run_scenario(scenario, &options, &result, diag);
	if (e == OK)
		print_run(&r, &result);
	for (size_t i = 0; i < scenario->n_services; i++)
		sim_hpa_free(r.services[i].hpa);
	arena_free(r.report.arena);
	return e;
}

static bool
choose_controller(const char *name, struct sim_run_options *options)
{
	if (strcmp(name, "regent") == 0)
		options->scaler = &scaler_regent;
	else if (strcmp(name, "oracle") == 0)
		options->baseline = scale_oracle;
	else if (strcmp(name, "hpa") == 0)
		options->baseline = scale_hpa;
	else
		return strcmp(name, "fixed") == 0;
	return true;
}

int
main(int argc, char **argv)
{
	struct sim_run_options options = { .policy = policy_default(),
		.circuit = VALUE_UNDEF,
		.target = VALUE_UNDEF,
		.second = on_second,
		.service_second = on_service_second,
		.step = on_step,
		.decided = on_decision };
	struct sim_scenarios scenarios = { .n = 0 };
	struct diag diag = { 0 };
	struct buf text = { 0 };
	struct arena *arena;
	enum err e;

	switches_init(&argc, &argv);
	if (argc != 3 || !choose_controller(argv[1], &options)) {
		fprintf(stderr, "usage: bench_graph [--without RULE[,RULE]] CONTROLLER SEED\n");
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
		fprintf(stderr, "bench_graph: %s\n", diag.text);
	buf_fini(&text);
	arena_free(arena);
	return e != OK;
}
