/* Scale-in experiments, which find out whether a replica can serve more than it ever has.
 *
 * An experiment cannot be undone faster than a replica starts, so each step must be harmless
 * even if the limit lies just beyond the known one. It therefore keeps the mean load below the
 * known limit, and lets the peaks of the load prove more.
 *
 * A step goes further only if the latency is known to include the queue. That latency would have
 * risen if fewer than about sqrt(L) workers were idle, where L calls are in service (square-root
 * staffing; Halfin and Whitt 1981). Any other latency gives no warning: saturated replicas then
 * complete fewer calls after each step, which looks like a falling load. Nor do 1.3 calls in
 * service prove a second worker, because part of the latency may hold none. */
#include "decision/forecast/internal.h"

enum {
	DELAY_STEPS_MIN = 10 * STEPS_PER_MINUTE,
	PERIODS_MIN = 4, /* For an estimate of the dispersion. */
	STABILIZATION_STEPS = FORECAST_STABILIZATION_S / FORECAST_STEP_S,
};
#define IDLE_WORKERS 0.7 /* Times sqrt(L). With fewer, over a third of the calls would wait. */
#define WAIT_MIN_S 2.0 /* Hardly any client gives up sooner. */
#define WAIT_MAX_CALLS 3.0 /* Durations of a call. An SLO may exceed the clients' timeout. */
#define MARGIN_MIN 0.02 /* The error of a rate from a histogram's buckets. */
#define CHANGE_MAX 0.1 /* Of the load or the latency, beyond which an experiment ends. */
#define KEPT_SHARE 0.93 /* Of the limit. The rest is three standard errors of a load. */
#define QUEUE_GROWTH_MAX 0.03 /* Per step, as a share of the load. */

/* Returns the share of the limit that must stay free. In heavy traffic, the mean wait is
 * v / (2 * margin), where v is the dispersion of arrivals and service (Kingman 1962), and its
 * p99 is 4.6 times that. Calls that wait for their own replica fluctuate more. */
static double
safety_margin(const struct capacity *c, const struct observation *o,
    const struct forecast_sample *s)
{
	double wait_s = bounded(s->slo_s - 2 * c->latency_s, WAIT_MIN_S,
	    MAX(WAIT_MAX_CALLS * c->latency_s, WAIT_MIN_S));
	double pooled_s = MAX(o->dispersion_s, 1 / o->demand);
	double own_s = c->latency_s / MAX(ceil(c->workers), 1) / 8;

	return MAX(2.3 * MAX(pooled_s, own_s) / wait_s, MARGIN_MIN);
}

/* Returns the highest mean rate per replica that the next step may try. */
static double
next_rate(const struct capacity *c, const struct observation *o, const struct forecast_sample *s)
{
	double proven = capacity_limit(c) * (1 - safety_margin(c, o, s));
	double idle = MIN(IDLE_WORKERS / sqrt(o->demand * c->latency_s), 0.5);

	if (c->sees_queue == 0 && !s->has_proxy_latency)
		return proven;
	return MAX(proven, o->demand / s->ready * (1 + MAX(idle, QUEUE_GROWTH_MAX)));
}

/* Returns true if the peaks of the load at this rate would exceed the known limit. The peak of
 * a few minutes is about two standard deviations above the mean. */
static bool
can_prove_more(const struct capacity *c, const struct observation *o,
    const struct forecast_sample *s, double rate)
{
	double span_s = MAX(s->range_s, FORECAST_STEP_S) * o->recent.steps;

	return rate * (1 + 2 * sqrt(o->dispersion_s / span_s)) >
	    MAX(capacity_limit(c), 1 / c->latency_s);
}

static void
end_probe(struct capacity *c)
{
	if (c->probe.rate != 0)
		c->probe_delay = bounded(4 * c->probe_delay, DELAY_STEPS_MIN, STEPS_PER_DAY);
	c->probe = (struct record){ 0 };
	c->probe_steps = 0;
}

/* With low CPU, the limit may be just beyond the rate that was served, so the target returns to
 * its usual headroom. Otherwise CPU is the likely limit and has its own headroom. The rate is
 * then kept, as long as a saturated replica would stand out from it. */
static void
conclude_probe(struct capacity *c, const struct observation *o, const struct forecast_sample *s)
{
	struct record served = { reading_offered(&o->usual) / s->ready, c->probe.latency_s };
	bool is_busy = o->usual.cpu / s->ready >= CPU_BUSY;

	if (is_busy && served.rate < KEPT_SHARE * capacity_limit(c))
		return;
	if (is_busy && c->is_initial_tested != 0)
		c->initial = served;
	c->probed_size = s->ready;
	end_probe(c);
}

/* Returns true if calls have begun to queue, or the load or the calls have changed. */
static bool
is_disturbed(const struct capacity *c, const struct observation *o)
{
	double noise = 2 * reading_error(&o->load);

	return fabs(o->demand - reading_offered(&o->usual)) > (CHANGE_MAX + noise) * o->demand ||
	    (c->probe.rate != 0 && c->latency_s > (1 + CHANGE_MAX + noise) * c->probe.latency_s);
}

bool
probe_step(struct capacity *c, const struct observation *o, const struct forecast_sample *s,
    bool is_healthy, double utilization)
{
	double dwell = observation_delay(o) + STEPS_PER_MINUTE, rate;
	double load = reading_offered(&o->usual);
	bool is_known = c->ceiling != 0 || c->knees.throughput.rate != 0 || c->sees_queue != 0 ||
	    s->cpu >= 0.9 * utilization * c->knees.cpu;

	c->probe_steps++;
	if (c->probed_size != s->ready || s->desired <= s->ready)
		c->probed_size = 0;
	if (!is_healthy || s->is_passive || s->is_tail_latency || c->latency_s == 0 ||
	    o->demand == 0 || c->ceiling != 0 || c->knees.throughput.rate != 0 ||
	    c->held.rate != 0 || c->queued_rate != 0 || is_disturbed(c, o)) {
		end_probe(c);
		return is_healthy && !is_known && (s->is_tail_latency || c->latency_s == 0);
	}
	if (o->periods < PERIODS_MIN || o->steady_steps < dwell ||
	    c->probe_steps < (c->probe.rate == 0 ? c->probe_delay : dwell + STABILIZATION_STEPS))
		return c->probe.rate == 0 && c->probe_delay != 0 && !is_known;
	rate = next_rate(c, o, s);
	if (!can_prove_more(c, o, s, load / ceil(load / rate)))
		rate = o->usual.cpu * rate / load < CPU_BUSY ?
		    0 :
		    MIN(rate, KEPT_SHARE * capacity_limit(c) * (1 + 2 * reading_error(&o->load)));
	if (rate <= MAX(capacity_planned_rate(c, o, utilization), c->probe.rate) ||
	    ceil(load / rate) >= s->ready) {
		if (c->probe.rate != 0)
			conclude_probe(c, o, s);
		return !is_known;
	}
	c->probe = (struct record){ rate, c->probe.rate == 0 ? c->latency_s : c->probe.latency_s };
	c->probe_steps = 0;
	return false;
}
