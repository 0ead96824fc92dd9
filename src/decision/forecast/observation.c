/* Turns samples into readings that mean something at any call rate and duration.
 *
 * A step of a busy service has thousands of calls. One of a job queue has none or one, and
 * its rate is noise. A reading therefore covers as many steps as it needs, and restarts when
 * a step differs from it by more than chance. */
#include "decision/forecast/internal.h"

enum {
	RECENT_CALLS = 100, /* An error of 10%, which is small beside a symptom. */
	LOAD_CALLS = 400, /* An error of 5%, which is within the hysteresis. */
	READING_STEPS_MAX = 15 * STEPS_PER_MINUTE, /* Load changes more than noise beyond this. */
	USUAL_STEPS = 3 * STEPS_PER_MINUTE, /* Outlasts the detection of a symptom. */
	/* A release may make calls five times slower, and the first of them then end after
	 * this many of the old durations. */
	SLOWER_CALLS = 4,
	HUNG_CALLS = 40, /* Durations after which even a generous timeout has ended a call. */
	DEMAND_HOLD_MAX_S = 3600,
	DISPERSION_PERIODS = 10,
};
/* An exponentially weighted mean over n steps has the variance of a plain one over about 2n.
 * Samples of a range overlap, so less is assumed. */
#define MEAN_SPAN 1.5
#define DEMAND_FALL 0.85 /* Smaller changes are within the hysteresis. */

/* Readings */

/* A rate covers the range less one scrape interval, which is usually a quarter of it. */
static double
sample_span_s(const struct forecast_sample *s)
{
	return MAX(s->range_s * 0.75, FORECAST_STEP_S);
}

/* Returns the steps of a mean that covers `calls` calls. */
static double
steps_for(const struct observation *o, const struct forecast_sample *s, double calls)
{
	double rate = MAX(reading_offered(&o->usual), reading_offered(&o->recent));

	return calls <= rate * sample_span_s(s) ?
	    1 :
	    bounded(calls / MAX(rate, 1e-9) / FORECAST_STEP_S / MEAN_SPAN, 1, READING_STEPS_MAX);
}

static void
reading_add(struct reading *r, const struct observation *o, const struct forecast_sample *s,
    double steps)
{
	r->steps = MIN(r->steps + 1, steps);
	blend(&r->completed, s->completed, r->steps);
	blend(&r->good, s->completed * (1 - MAX(s->error_share, 0)), r->steps);
	blend(&r->rejected, s->rejected, r->steps);
	blend(&r->slow, s->completed * MAX(s->slow_share, 0), r->steps);
	blend(&r->in_service, s->completed * MAX(s->latency_s, 0), r->steps);
	blend(&r->cpu, MAX(s->cpu, 0) * s->ready, r->steps);
	blend(&r->size, o->largest, r->steps);
	r->calls = reading_offered(r) *
	    MAX(sample_span_s(s),
		FORECAST_STEP_S * r->steps * (r->steps < steps || steps == 1 ? 1 : MEAN_SPAN));
}

/* Returns true if two rates differ by four standard errors. The Anscombe transform gives a
 * Poisson count an error of 1/2. */
static bool
differs(double rate, double expected, double span_s)
{
	return fabs(sqrt(rate * span_s + 0.375) - sqrt(expected * span_s + 0.375)) > 2;
}

/* The size, the demand and the backlog */

/* A call that ends now started up to 1.5 durations ago. A wait in the queue does not count,
 * and the service time is assumed to have at most doubled. */
static void
track_size(struct observation *o, const struct forecast_sample *s, double service_s)
{
	o->lag_steps = (s->range_s + 1.5 * MIN(o->latency_s, 2 * service_s)) / FORECAST_STEP_S + 1;
	o->steady_steps = s->ready == o->ready ? o->steady_steps + 1 : 0;
	o->shrunk_steps = s->ready < o->ready ? 1 : o->shrunk_steps + (o->shrunk_steps > 0);
	o->largest_steps = s->ready < o->ready ? o->lag_steps : MAX(o->largest_steps - 1, 0);
	o->largest = o->largest_steps > 0 ? MAX(o->largest, s->ready) : s->ready;
	blend(&o->mean_size, s->ready, MAX(o->lag_steps / 2, 1));
	o->ready = s->ready;
}

/* Calls that become slower end later, and hung calls not at all. Both look like a falling
 * load until the first of them end. */
static void
track_demand(struct observation *o)
{
	double load = reading_offered(&o->load);
	double durations = reading_offered(&o->recent) < o->demand / 10 ? HUNG_CALLS : SLOWER_CALLS;

	if (load > o->demand || (o->usual.calls < RECENT_CALLS && o->usual.steps < USUAL_STEPS)) {
		o->demand = load;
		o->demand_steps = 0;
	} else if (load >= DEMAND_FALL * o->demand) {
		blend(&o->demand, load, MAX(2 * o->latency_s / FORECAST_STEP_S, 1));
		o->demand_steps = 0;
	} else if (++o->demand_steps * FORECAST_STEP_S >
	    MIN(durations * o->latency_s, DEMAND_HOLD_MAX_S)) {
		o->demand = load;
	}
}

/* Half of the squared difference of consecutive means estimates their variance, and is
 * hardly affected by a trend (von Neumann 1941). */
static void
track_dispersion(struct observation *o, const struct forecast_sample *s)
{
	double period_s = MAX(s->range_s, 60), mean, change;

	o->period_sum += s->completed + s->rejected;
	if (++o->period_steps * FORECAST_STEP_S < period_s)
		return;
	mean = o->period_sum / o->period_steps;
	change = 2 * (mean - o->period_mean) / MAX(mean + o->period_mean, 1e-9);
	o->periods = o->period_mean == 0 ? 0 : MIN(o->periods + 1, DISPERSION_PERIODS);
	if (o->periods != 0)
		blend(&o->dispersion_s, period_s * change * change / 2, o->periods);
	o->period_mean = mean;
	o->period_sum = o->period_steps = 0;
}

/* The growth is averaged like the completions, so that their sum is the arrival rate. */
static void
track_backlog(struct observation *o, const struct forecast_sample *s)
{
	if (s->backlog >= 0 && o->backlog >= 0)
		blend(&o->backlog_growth, (s->backlog - o->backlog) / FORECAST_STEP_S,
		    MAX(o->load.steps + o->lag_steps / 2, STEPS_PER_MINUTE / 2));
	if (s->backlog == 0)
		o->backlog_growth = 0;
	o->backlog = s->backlog;
}

void
observation_add(struct observation *o, const struct forecast_sample *s, double service_s)
{
	double offered = s->completed + s->rejected;

	/* The calls may have begun, or become visible, late in the first step. */
	if (o->ready == 0) {
		o->ready = o->largest = o->mean_size = s->ready;
		o->demand = offered;
		o->backlog = s->backlog;
		return;
	}
	o->steps++;
	track_size(o, s, service_s);
	if (differs(offered, reading_offered(&o->recent), sample_span_s(s)))
		o->recent.steps = 0;
	reading_add(&o->recent, o, s, steps_for(o, s, RECENT_CALLS));
	reading_add(&o->load, o, s, steps_for(o, s, LOAD_CALLS));
	reading_add(&o->usual, o, s, MAX(steps_for(o, s, LOAD_CALLS), USUAL_STEPS));
	if (fabs(reading_offered(&o->recent) - reading_offered(&o->load)) >
	    3 * reading_error(&o->recent) * reading_offered(&o->recent))
		o->load = o->recent;
	if (o->recent.in_service > 0 && s->completed > 0)
		o->latency_s = o->recent.in_service / o->recent.completed;
	track_demand(o);
	track_dispersion(o, s);
	track_backlog(o, s);
}
