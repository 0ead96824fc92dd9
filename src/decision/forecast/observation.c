/* Turns samples into readings that mean something at any call rate and duration.
 *
 * A step of a busy service has thousands of calls. One of a job queue has none or one, and
 * its rate is noise. A reading therefore covers as many steps as it needs, and restarts when
 * a step differs from it by more than chance. */
#include <math.h>

#include "decision/forecast/internal.h"

enum {
	CALLS_ENOUGH = 100, /* A Poisson count then has an error of 10%. */
	LOAD_CALLS_ENOUGH = 400,
	STEPS_MAX = 15 * STEPS_PER_MINUTE,
	USUAL_STEPS = 3 * STEPS_PER_MINUTE,
};

/* A rate covers the range less one scrape interval, which is usually a quarter of it. */
static double
sample_span_s(const struct forecast_sample *s)
{
	return MAX(s->range_s * 0.75, FORECAST_STEP_S);
}

static void
reading_add(struct reading *r, const struct observation *o, const struct forecast_sample *s,
    double steps)
{
	double span_s;

	r->steps = MIN(r->steps + 1, steps);
	blend(&r->completed, s->completed, r->steps);
	blend(&r->good, s->completed * (1 - MAX(s->error_share, 0)), r->steps);
	blend(&r->rejected, s->rejected, r->steps);
	blend(&r->slow, s->completed * MAX(s->slow_share, 0), r->steps);
	blend(&r->in_service, s->completed * MAX(s->latency_s, 0), r->steps);
	blend(&r->cpu, MAX(s->cpu, 0) * s->ready, r->steps);
	blend(&r->size, o->largest, r->steps);
	span_s = MAX(sample_span_s(s), FORECAST_STEP_S * r->steps * (r->steps < steps ? 1 : 1.5));
	r->calls = reading_offered(r) * (r->steps > 1 ? span_s : sample_span_s(s));
}

/* Returns the steps of a mean that covers `calls` calls and the duration of one. */
static double
steps_for(const struct observation *o, const struct forecast_sample *s, double calls)
{
	double span_s = calls / MAX(MAX(reading_offered(&o->usual), reading_offered(&o->recent)), 1e-9);

	return span_s <= sample_span_s(s) ? 1 : bounded(span_s / FORECAST_STEP_S / 1.5, 1, STEPS_MAX);
}

static bool
differs(double rate, double expected, double span_s)
{
	return fabs(sqrt(rate * span_s + 0.375) - sqrt(expected * span_s + 0.375)) > 2;
}

static void
track_size(struct observation *o, const struct forecast_sample *s)
{
	o->lag_steps = (s->range_s + 1.5 * MIN(o->latency_s, TUNE("LAGW", 600))) / FORECAST_STEP_S + 1;
	o->steady_steps = s->ready == o->last_ready ? o->steady_steps + 1 : 0;
	if (s->ready < o->last_ready)
		o->largest_steps = o->lag_steps + 1;
	o->largest_steps = MAX(o->largest_steps - 1, 0);
	o->largest = o->largest_steps > 0 ? MAX(o->largest, s->ready) : s->ready;
	o->last_ready = s->ready;
}

static void
track_dispersion(struct observation *o, const struct forecast_sample *s)
{
	double period_s = MAX(s->range_s, 60), mean, change;

	o->period_sum += s->completed + s->rejected;
	if (++o->period_steps * FORECAST_STEP_S < period_s)
		return;
	mean = o->period_sum / o->period_steps;
	change = 2 * (mean - o->period_mean) / MAX(mean + o->period_mean, 1e-9);
	if (o->period_mean != 0)
		blend(&o->dispersion_s, period_s * change * change / 2, MIN(++o->periods, 10));
	o->periods = o->period_mean == 0 ? 0 : o->periods;
	o->period_mean = mean;
	o->period_sum = o->period_steps = 0;
}

/* Calls that become slower complete later, and hung calls not at all, which looks like a
 * falling load. */
static void
track_demand(struct observation *o)
{
	double load = reading_offered(&o->load);
	double calls = reading_offered(&o->recent) < 0.1 * o->demand ? 40 : TUNE("HOLD", 4);

	if (load >= (1 - 0.1 - 2 * reading_error(&o->load)) * o->demand) {
		o->demand_steps = 0;
		blend(&o->demand, load, load > o->demand ? 1 : MAX(o->latency_s / FORECAST_STEP_S, 1));
	} else if (++o->demand_steps * FORECAST_STEP_S > MIN(calls * o->latency_s, 3600)) {
		o->demand = load;
	}
}

void
observation_add(struct observation *o, const struct forecast_sample *s)
{
	double offered = s->completed + s->rejected;

	if (o->last_ready == 0) {
		o->last_ready = o->largest = s->ready;
		o->demand = offered;
		return;
	}
	track_size(o, s);
	if (differs(offered, reading_offered(&o->recent), sample_span_s(s)))
		o->recent.steps = 0;
	reading_add(&o->recent, o, s, steps_for(o, s, CALLS_ENOUGH));
	reading_add(&o->load, o, s, steps_for(o, s, LOAD_CALLS_ENOUGH));
	reading_add(&o->usual, o, s, MAX(USUAL_STEPS, steps_for(o, s, LOAD_CALLS_ENOUGH)));
	if (fabs(reading_offered(&o->recent) - reading_offered(&o->load)) >
	    3 * reading_error(&o->recent) * reading_offered(&o->recent))
		o->load = o->recent;
	if (o->recent.in_service > 0 && s->completed > 0)
		o->latency_s = o->recent.in_service / o->recent.completed;
	if (o->usual.steps <= 3)
		o->demand = 0;
	track_demand(o);
	track_dispersion(o, s);
}
