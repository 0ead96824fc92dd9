/* A fluid model of a service under recorded load.
 *
 * The load is interpolated between the rows of the trace, and gets
 * autocorrelated and Poisson noise. Each replica is an M/M/1 queue. Load above
 * the capacity builds a backlog of up to BACKLOG_MAX_S, and the rest is dropped.
 *
 * Results are comparable between versions only while the constants and the
 * sequence of random numbers stay the same. */
#include "decision/sim/internal.h"

#include <math.h>

enum { BACKLOG_MAX_S = 3 };
#define NOISE 0.03 /* Relative to the load. */
/* An AR(1) process with variance 1 and a correlation time of 30 s. */
#define WANDER_KEPT 0.85
#define WANDER_ADDED 0.527
#define CPU_NOISE 0.02
#define CPU_IDLE 0.05 /* Utilization of a replica without requests. */
#define INITIAL_UTILIZATION 0.6
#define IDLE_MIN 0.02 /* Bounds the response time of a saturated replica. */

/* The offered load */

/* Draws from Knuth's MMIX linear congruential generator. */
static double
draw_uniform(struct trace_load *load)
{
	load->random = load->random * UINT64_C(6364136223846793005) +
	    UINT64_C(1442695040888963407);
	return (double)(load->random >> 11) * 0x1p-53;
}

/* Approximates a standard normal variable by an Irwin-Hall sum. */
static double
draw_normal(struct trace_load *load)
{
	double sum = 0;

	for (int i = 0; i < 4; i++)
		sum += draw_uniform(load);
	return (sum - 2) * sqrt(3);
}

static double
interpolate(struct trace_load *load)
{
	double minute = (double)load->step / (60 / SIM_TRACE_STEP_S);
	const struct sim_trace_row *row;

	while (load->trace->rows[load->row + 1].minute <= minute)
		load->row++;
	row = &load->trace->rows[load->row];
	return row[0].load + (row[1].load - row[0].load) *
	    (minute - row[0].minute) / (row[1].minute - row[0].minute);
}

void
trace_load_next(struct trace_load *load)
{
	double rate;

	if (load->step * SIM_TRACE_STEP_S >= load->trace->length_s)
		return;
	rate = interpolate(load) * load->scale;
	load->wander = WANDER_KEPT * load->wander + WANDER_ADDED * draw_normal(load);
	rate *= 1 + NOISE * load->wander;
	rate += sqrt(MAX(rate, 0) / SIM_TRACE_STEP_S) * draw_normal(load);
	load->offered = MAX(rate, 0);
	load->cpu_error = 1 + CPU_NOISE * draw_normal(load);
	/* Each step has one spare number, so that a new source of noise does
	 * not change the load. */
	draw_uniform(load);
	load->step++;
}

struct trace_load
trace_load_init(const struct sim_trace *trace,
    const struct sim_trace_options *options)
{
	struct trace_load load = { .trace = trace, .random = options->seed,
		.scale = (double)options->mean_replicas * SIM_TRACE_CAPACITY /
		    trace->mean };

	trace_load_next(&load);
	return load;
}

/* The service */

void
fluid_service_init(struct fluid_service *s,
    const struct sim_trace_options *options, const struct trace_load *load)
{
	double needed = load->offered / SIM_TRACE_CAPACITY / INITIAL_UTILIZATION;

	*s = (struct fluid_service){ .options = options };
	s->replicas.size = s->replicas.ready = (unsigned)MIN(ceil(needed) + 1,
	    SIM_TRACE_REPLICAS_MAX);
}

void
fluid_service_resize(struct fluid_service *s, unsigned replicas)
{
	int64_t startup_s = s->options->startup_s;

	replica_set_resize(&s->replicas, MIN(MAX(replicas, 1), (unsigned)SIM_TRACE_REPLICAS_MAX),
	    s->now_s, startup_s - startup_s % SIM_TRACE_STEP_S);
}

struct sim_trace_step
fluid_service_step(struct fluid_service *s, const struct trace_load *load)
{
	struct sim_trace_step step = { .at_s = s->now_s, .offered = load->offered,
		.replicas = s->replicas.size, .ready = s->replicas.ready };
	double capacity = (double)s->replicas.ready * SIM_TRACE_CAPACITY;
	double idle = 1 - MIN(step.offered / capacity, 1);
	double queued = MAX(s->backlog +
	    (step.offered - capacity) * SIM_TRACE_STEP_S, 0);
	double left = MIN(queued, BACKLOG_MAX_S * capacity), exponent;

	step.served = step.offered + (s->backlog - queued) / SIM_TRACE_STEP_S;
	step.dropped = (queued - left) / SIM_TRACE_STEP_S;
	step.cpu = MIN((CPU_IDLE + (1 - CPU_IDLE) * step.served / capacity) *
	    load->cpu_error, 1);
	step.backlog_s = (s->backlog + left) / 2 / capacity;
	step.response_s = 1 / (SIM_TRACE_CAPACITY * MAX(idle, IDLE_MIN));
	/* In an M/M/1 queue, P(response > t) = exp(-t * spare capacity). */
	exponent = ((double)s->options->latency_ms / 1000 - step.backlog_s) *
	    SIM_TRACE_CAPACITY * idle;
	step.slow = exp(-MAX(exponent, 0));
	s->backlog = left;
	s->now_s += SIM_TRACE_STEP_S;
	return step;
}
