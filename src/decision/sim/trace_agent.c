/* Connects the fluid model to Regent's autoscaler. It converts each step into
 * the measurements of an agent: completed and failed requests, a latency
 * histogram and CPU utilization. The offered load itself is not reported. */
#include "decision/sim/internal.h"

#include <inttypes.h>
#include <math.h>

/* The model resizes the service only between steps. They are shifted to end
 * when a decision takes effect: one second after its tick is evaluated. */
enum { OFFSET_S = TICK_LATE_S + 1 };
/* Responses faster than this share of the mean go to one histogram bucket. */
#define FASTEST 0.25

struct trace_agent {
	struct sim_scenario scenario;
	struct sim_run_options options;
	struct sim_ctx sim;
	void *scaler;
	double served, dropped; /* Fractions of a request that are not yet counted. */
	uint64_t unmeasured; /* Served requests whose latency is not yet reported. */
	double bounds_s[HIST_BUCKETS]; /* Upper bounds of the histogram buckets. */
};

static struct value
target_spec(struct arena *arena, const struct sim_trace_options *options)
{
	const char *text = arena_printf(arena,
	    "{\"min\": 1, \"max\": %d, \"slo\": {\"p99_latency\": \"%" PRId64
	    "ms\", \"budget\": \"%.10g%%\"}, "
	    "\"metrics\": [{\"name\": \"request_rate\", \"per_replica\": %g}]}",
	    FLUID_REPLICAS_MAX, options->latency_ms, options->budget * 100,
	    FORECAST_UTILIZATION * SIM_TRACE_CAPACITY);
	struct diag diag = { 0 };
	struct value spec = VALUE_UNDEF;

	(void)value_from_json(arena, str_from_c(text), &json_limits_default, &spec, &diag);
	return spec;
}

struct trace_agent *
trace_agent_new(const struct sim_trace_options *options, unsigned replicas)
{
	struct trace_agent *a = mem_zalloc(sizeof(*a));

	a->sim = (struct sim_ctx){ .scenario = &a->scenario,
		.options = &a->options,
		.arena = arena_new(),
		.circuit = VALUE_UNDEF };
	a->scenario = (struct sim_scenario){ .name = STR("trace"),
		.agents = 1,
		.instances = replicas,
		.circuit = VALUE_UNDEF,
		.target = target_spec(a->sim.arena, options) };
	a->options = (struct sim_run_options){ .policy = options->policy,
		.key = options->key,
		.circuit = VALUE_UNDEF,
		.target = VALUE_UNDEF };
	rng_seed(&a->sim.rng, options->seed);
	for (unsigned i = 0; i < HIST_BUCKETS; i++)
		a->bounds_s[i] = exp2((double)(i + 1) / (1 << HIST_SCALE)) / 1e6;
	a->scaler = scaler_regent.begin(&a->sim);
	return a;
}

void
trace_agent_free(struct trace_agent *a)
{
	scaler_regent.end(a->scaler);
	arena_free(a->sim.arena);
	mem_free(a);
}

/* Distributes the unmeasured requests over the step's latency distribution, and
 * returns the number of pairs. Randomized rounding keeps the tail unbiased. */
static size_t
measure_latency(struct trace_agent *a, const struct fluid_step *step,
    struct hist_pair pairs[HIST_BUCKETS])
{
	double all = (double)a->unmeasured, dither = rng_double(&a->sim.rng);
	double rate = 1 / step->response_s;
	unsigned i = hist_index((step->backlog_s + FASTEST * step->response_s) * 1e6);
	size_t n = 0;

	for (; a->unmeasured != 0; i++) {
		uint64_t slower = 0;

		if (i + 1 < HIST_BUCKETS)
			slower = (uint64_t)(all * exp((step->backlog_s - a->bounds_s[i]) * rate) +
			    dither);
		if (slower >= a->unmeasured)
			continue;
		pairs[n++] = (struct hist_pair){ (uint16_t)i, (uint32_t)(a->unmeasured - slower) };
		a->unmeasured = slower;
	}
	return n;
}

enum err
trace_agent_decide(void *agent, const struct fluid_step *step, unsigned *ret_desired,
    struct diag *diag)
{
	struct trace_agent *a = agent;
	int64_t start_s = step->at_s + OFFSET_S, end_s = start_s + SIM_TRACE_STEP_S;
	struct hist_pair latency[HIST_BUCKETS];
	enum err e = OK;

	a->sim.cpu = step->cpu;
	for (int64_t at_s = start_s + 1; e == OK && at_s <= end_s; at_s++) {
		uint64_t served = driver_count(&a->served, step->served);
		uint64_t dropped = driver_count(&a->dropped, step->dropped);
		struct report_series to;
		size_t n = 0;

		/* The store keeps one histogram per interval, so the latencies
		 * of several seconds can be reported together. */
		a->unmeasured += served;
		if (at_s == end_s || at_s % WINDOW_INTERVAL_S == 0)
			n = measure_latency(a, step, latency);
		a->sim.now_ms = (at_s - 1) * 1000;
		to = reporter_series(scaler_regent_reporter(a->scaler), 0, 0);
		buckets_mark_counted(to.buckets, to.key, false, to.now_s);
		(void)buckets_add_sums(to.buckets, to.key,
		    &(struct metric_sums){ .requests = served + dropped, .errors = dropped },
		    latency, n, to.now_s);
		e = scaler_regent.second(a->scaler, at_s, step->replicas, step->ready, ret_desired,
		    diag);
	}
	return e;
}
