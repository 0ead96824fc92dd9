/* The load and the service of a trace run. The load is interpolated between the rows of
 * the trace, and gets autocorrelated and Poisson noise.
 *
 * Results are comparable between versions only while the constants and the
 * sequence of random numbers stay the same. */
#include "decision/sim/internal.h"

#include <math.h>

#define NOISE 0.03 /* Relative to the load. */
/* An AR(1) process with variance 1 and a correlation time of 30 s. */
#define WANDER_KEPT 0.85
#define WANDER_ADDED 0.527
#define CPU_NOISE 0.02
#define INITIAL_UTILIZATION 0.6

/* Draws from Knuth's MMIX linear congruential generator. */
static double
draw_uniform(struct trace_load *load)
{
	load->random = load->random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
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
	return row[0].load +
	    (row[1].load - row[0].load) * (minute - row[0].minute) /
	    (row[1].minute - row[0].minute);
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
trace_load_init(const struct sim_trace *trace, const struct sim_trace_options *options)
{
	struct trace_load load = { .trace = trace,
		.random = options->seed,
		.scale = (double)options->mean_replicas * SIM_TRACE_CAPACITY / trace->mean };

	trace_load_next(&load);
	return load;
}

struct fluid_service
trace_service_init(const struct sim_trace_options *options, double offered)
{
	uint32_t n = (uint32_t)MIN(ceil(offered / SIM_TRACE_CAPACITY / INITIAL_UTILIZATION) + 1,
	    FLUID_REPLICAS_MAX);

	return (struct fluid_service){ .step_s = SIM_TRACE_STEP_S,
		.capacity = SIM_TRACE_CAPACITY,
		.startup_s = options->startup_s - options->startup_s % SIM_TRACE_STEP_S,
		.backlog_max_s = 3,
		.idle_cpu = 0.05,
		.idle_min = 0.02,
		.slow_s = (double)options->latency_ms / 1000,
		.replicas = { n, n } };
}
