/* Scores an autoscaler on a load trace: its cost against the minutes that
 * violate the SLO. The baselines are an HPA that is tuned in hindsight, and a
 * clairvoyant autoscaler. Both get the offered load without any delay. */
#include "decision/sim/internal.h"

#include <inttypes.h>
#include <math.h>

enum {
	DAY_S = 86400,
	LATENCY_MIN_MS = 100, /* An idle replica has a p99 of 92 ms. */
	LATENCY_MAX_MS = 3000, /* A longer backlog is dropped. */
	MEAN_REPLICAS_MAX = 1000,
	HPA_STABILIZATION_S = 300,
	HPA_TARGETS = 27, /* Utilization targets that the tuning tries. */
	HPA_STEPS = SIM_HPA_RATE_S / SIM_TRACE_STEP_S,
	LATENCY_SAMPLES_MIN = 20000, /* Per run. */
	LEAD_MAX = SIM_TRACE_STARTUP_MAX_S / SIM_TRACE_STEP_S + 1,
};
#define SLOW_MAX 0.01 /* Share of a minute's requests that may miss the SLO. */
/* The targets start at 90%, and each is 11% lower than the previous one. */
#define HPA_TARGET_MAX 0.9
#define HPA_TARGET_DECAY 0.12
/* The tuning goes on to this share of violating minutes, because a lower target
 * is not always more expensive. */
#define HPA_VIOLATING_ENOUGH 0.001
#define VIOLATING_MIN 2e-5 /* Replaces zero on a logarithmic scale. */
/* A minute can absorb a few steps slightly above the limit. */
#define OPTIMAL_OVERCOMMIT 1.01

/* Scoring */

struct score {
	double minute_requests, minute_slow;
	double steps, replicas, violations, reversals, offered, dropped;
	int direction; /* Of the last change. */
	int64_t samples; /* Latency samples per step. */
	struct rng rng;
	struct hist latency;
};

/* Estimates the latency distribution by stratified sampling. Each sample is
 * weighted by the requests of its step. */
static void
score_latency(struct score *s, const struct fluid_step *step)
{
	for (int64_t i = 0; i < s->samples; i++) {
		double slower = ((double)i + (1 - rng_double(&s->rng))) / (double)s->samples;
		double latency_s = step->backlog_s - step->response_s * log(slower);

		hist_add(&s->latency, hist_index(latency_s * 1e6),
		    (uint64_t)(MAX(step->served, 0) * SIM_TRACE_STEP_S));
	}
}

static void
score_step(struct score *s, const struct fluid_step *step, unsigned desired)
{
	int direction = (desired > step->replicas) - (desired < step->replicas);

	score_latency(s, step);
	s->steps++;
	s->replicas += step->replicas;
	s->offered += step->offered;
	s->dropped += step->dropped;
	if (direction != 0 && direction != s->direction) {
		s->reversals++;
		s->direction = direction;
	}
	s->minute_requests += step->offered;
	s->minute_slow += step->offered * step->slow;
	if ((step->at_s + SIM_TRACE_STEP_S) % 60 != 0)
		return;
	s->violations += s->minute_slow > SLOW_MAX * s->minute_requests;
	s->minute_requests = s->minute_slow = 0;
}

static struct sim_trace_result
score_result(const struct score *s)
{
	double days = s->steps * SIM_TRACE_STEP_S / DAY_S;

	return (struct sim_trace_result){
		.replica_hours = s->replicas / s->steps * 24,
		.reversals = s->reversals / days,
		.violating = s->violations / (s->steps * SIM_TRACE_STEP_S / 60),
		.dropped = s->dropped / MAX(s->offered, 1),
		.p50_latency_ms = hist_quantile(&s->latency, 0.5) / 1000,
		.p99_latency_ms = hist_quantile(&s->latency, 0.99) / 1000,
	};
}

/* The closed loop */

struct run {
	const struct sim_trace_options *options;
	struct trace_load load;
	struct fluid_service service;
};

static void
run_init(struct run *r, const struct sim_trace *trace, const struct sim_trace_options *options)
{
	r->options = options;
	r->load = trace_load_init(trace, options);
	r->service = trace_service_init(options, r->load.offered);
}

static enum err
run_to_end(struct run *r, struct trace_scaler scaler, struct sim_trace_result *ret,
    struct diag *diag)
{
	const struct sim_trace_options *o = r->options;
	int64_t scored_s = r->load.trace->length_s - o->warm_up_s;
	struct score score = { .samples = 1 +
		    LATENCY_SAMPLES_MIN * SIM_TRACE_STEP_S / MAX(scored_s, 60) };
	enum err e = OK;

	rng_seed(&score.rng, o->seed);
	while (r->service.now_s < r->load.trace->length_s) {
		struct fluid_step step = fluid_service_step(&r->service, r->load.offered,
		    r->load.cpu_error);
		unsigned desired;

		e = scaler.decide(scaler.state, &step, &desired, diag);
		if (e != OK)
			break;
		fluid_service_resize(&r->service, desired);
		if (step.at_s / 60 >= o->warm_up_s / 60)
			score_step(&score, &step, r->service.replicas.size);
		if (o->step != NULL)
			o->step(o->ctx, &step);
		trace_load_next(&r->load);
	}
	if (e == OK)
		*ret = score_result(&score);
	replica_set_fini(&r->service.replicas);
	return e;
}

static enum err
run_regent(struct run *r, struct sim_trace_result *ret, struct diag *diag)
{
	struct trace_agent *agent = trace_agent_new(r->options, r->service.replicas.size);
	enum err e = run_to_end(r, (struct trace_scaler){ trace_agent_decide, agent }, ret, diag);

	trace_agent_free(agent);
	return e;
}

/* The clairvoyant autoscaler */

struct optimal {
	struct trace_load future; /* It is `lead` steps ahead. */
	size_t lead;
	double per_replica; /* The rate at which SLOW_MAX of the requests are slow. */
	unsigned needed[LEAD_MAX]; /* Ring buffer for the next `lead` steps. */
};

static enum err
optimal_decide(void *state, const struct fluid_step *step, unsigned *ret_desired, struct diag *diag)
{
	struct optimal *o = state;

	UNUSED(diag);
	o->needed[(size_t)(step->at_s / SIM_TRACE_STEP_S) % o->lead] = (unsigned)
	    MIN(ceil(o->future.offered / o->per_replica), FLUID_REPLICAS_MAX);
	trace_load_next(&o->future);
	*ret_desired = 0;
	for (size_t i = 0; i < o->lead; i++)
		*ret_desired = MAX(*ret_desired, o->needed[i]);
	return OK;
}

static enum err
run_optimal(struct run *r, struct sim_trace_result *ret, struct diag *diag)
{
	struct optimal o = { .future = r->load,
		.lead = (size_t)(r->options->startup_s / SIM_TRACE_STEP_S) + 1,
		.per_replica = OPTIMAL_OVERCOMMIT *
		    (SIM_TRACE_CAPACITY + log(SLOW_MAX) * 1000 / (double)r->options->latency_ms) };

	for (size_t i = 0; i < o.lead; i++)
		trace_load_next(&o.future);
	return run_to_end(r, (struct trace_scaler){ optimal_decide, &o }, ret, diag);
}

/* The HPA */

struct hpa {
	struct sim_hpa *model;
	double utilization;
	double rates[HPA_STEPS]; /* Ring buffer of the offered load. */
};

static enum err
hpa_decide(void *state, const struct fluid_step *step, unsigned *ret_desired, struct diag *diag)
{
	struct hpa *h = state;
	int64_t now_s = step->at_s + SIM_TRACE_STEP_S;
	double rate = 0;

	UNUSED(diag);
	h->rates[step->at_s / SIM_TRACE_STEP_S % HPA_STEPS] = step->offered;
	*ret_desired = step->replicas;
	if (now_s <= SIM_HPA_RATE_S || now_s % SIM_HPA_S != 0)
		return OK;
	for (size_t i = 0; i < HPA_STEPS; i++)
		rate += h->rates[i] / HPA_STEPS;
	*ret_desired = sim_hpa_decide(h->model, now_s, step->replicas, rate,
	    h->utilization * SIM_TRACE_CAPACITY);
	return OK;
}

static struct sim_trace_result
run_hpa(const struct sim_trace *trace, const struct sim_trace_options *options, double utilization)
{
	struct hpa h = { .utilization = utilization };
	struct sim_trace_result result = { 0 };
	struct run r;

	run_init(&r, trace, options);
	h.model = sim_hpa_new(r.service.replicas.size, FLUID_REPLICAS_MAX, HPA_STABILIZATION_S);
	(void)run_to_end(&r, (struct trace_scaler){ hpa_decide, &h }, &result, NULL);
	sim_hpa_free(h.model);
	result.utilization = utilization;
	return result;
}

/* Returns the cost at which the HPA would use exactly the budget, between a run
 * that exceeds it and one that does not. Violations fall about exponentially
 * with the cost. */
static double
interpolate_cost(const struct sim_trace_result *over, const struct sim_trace_result *within,
    double budget)
{
	double share;

	if (over->violating <= budget || over->replica_hours >= within->replica_hours)
		return within->replica_hours;
	share = log(over->violating / budget) /
	    log(over->violating / MAX(within->violating, VIOLATING_MIN));
	return over->replica_hours + (within->replica_hours - over->replica_hours) * share;
}

/* Returns the cheapest run within the budget. If there is none, it returns the
 * run with the fewest violations. */
static struct sim_trace_result
tune_hpa(const struct sim_trace *trace, const struct sim_trace_options *options)
{
	struct sim_trace_options silent = *options;
	struct sim_trace_result best = { .violating = INFINITY }, previous = { 0 };
	double budget = options->budget;

	silent.step = NULL;
	for (int i = 0; i < HPA_TARGETS; i++) {
		struct sim_trace_result run = run_hpa(trace, &silent,
		    HPA_TARGET_MAX * exp(-HPA_TARGET_DECAY * i));
		struct sim_trace_result tuned = run;

		if (run.violating <= budget)
			tuned.replica_hours = interpolate_cost(&previous, &run, budget);
		if (best.violating > budget ?
			run.violating < best.violating :
			run.violating <= budget && tuned.replica_hours < best.replica_hours)
			best = tuned;
		if (run.violating <= MIN(budget, HPA_VIOLATING_ENOUGH))
			break;
		previous = run;
	}
	if (options->step != NULL)
		run_hpa(trace, options, best.utilization);
	return best;
}

/* Running a trace */

static enum err
check_options(const struct sim_trace *trace, const struct sim_trace_options *o, struct diag *diag)
{
	if (o->startup_s < 0 || o->startup_s > SIM_TRACE_STARTUP_MAX_S)
		return err_set(diag, ERR_INVAL, "the startup time must be from 0 to %d s",
		    SIM_TRACE_STARTUP_MAX_S);
	if (o->latency_ms < LATENCY_MIN_MS || o->latency_ms > LATENCY_MAX_MS)
		return err_set(diag, ERR_INVAL, "the SLO latency must be from %d to %d ms",
		    LATENCY_MIN_MS, LATENCY_MAX_MS);
	if (!(o->budget >= SPEC_BUDGET_MIN && o->budget <= SPEC_BUDGET_MAX))
		return err_set(diag, ERR_INVAL, "the SLO budget must be from %g%% to %g%%",
		    SPEC_BUDGET_MIN * 100, SPEC_BUDGET_MAX * 100);
	if (o->mean_replicas < 1 || o->mean_replicas > MEAN_REPLICAS_MAX)
		return err_set(diag, ERR_INVAL, "the mean replicas must be from 1 to %d",
		    MEAN_REPLICAS_MAX);
	if (o->warm_up_s < 0 || o->warm_up_s >= trace->length_s)
		return err_set(diag, ERR_INVAL,
		    "the trace lasts %" PRId64 " minutes, so the warm-up of %" PRId64
		    " minutes leaves nothing to score; use a shorter warm-up",
		    trace->length_s / 60, o->warm_up_s / 60);
	return OK;
}

enum err
sim_trace_run(const struct sim_trace *trace, enum sim_trace_scaler scaler,
    const struct sim_trace_options *options, struct sim_trace_result *ret, struct diag *diag)
{
	enum err e = check_options(trace, options, diag);
	struct run r;

	if (e != OK)
		return e;
	if (scaler == SIM_TRACE_HPA) {
		*ret = tune_hpa(trace, options);
		return OK;
	}
	run_init(&r, trace, options);
	return scaler == SIM_TRACE_REGENT ? run_regent(&r, ret, diag) : run_optimal(&r, ret, diag);
}
