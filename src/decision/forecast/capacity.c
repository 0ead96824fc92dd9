/* Learns the load that one replica can serve. */
#include <math.h>

#include "decision/forecast/internal.h"

enum {
	SETTLE_STEPS = 2 * STEPS_PER_MINUTE,
	PROBE_DELAY_STEPS = 10 * STEPS_PER_MINUTE,
};
#define KNEE_MIN 0.3
#define KNEE_MAX 0.95
#define KNEE_WITHOUT_SLO 0.8
#define OVERHEAD_S 0.003

void
capacity_init(struct capacity *c)
{
	*c = (struct capacity){ .knees.cpu = 0.7 };
}

static double
record_rate(struct record r, double latency_s)
{
	return r.latency_s > 0 && latency_s > r.latency_s ? r.rate * r.latency_s / latency_s : r.rate;
}

double
records_rate(const struct records *r, double latency_s)
{
	return MAX(record_rate(r->best, latency_s), record_rate(r->slower, latency_s));
}

void
records_add(struct records *r, double rate, double latency_s)
{
	if (rate > r->best.rate)
		r->best = (struct record){ rate, latency_s };
	else if (rate > records_rate(r, latency_s))
		r->slower = (struct record){ rate, latency_s };
}

static double
one_worker_rate(const struct capacity *c)
{
	return c->latency_s > 0 ? 1 / (c->latency_s + OVERHEAD_S) : 0;
}

double
capacity_limit(const struct capacity *c)
{
	double limit = MAX(records_rate(&c->peak, c->latency_s), one_worker_rate(c));

	return c->ceiling != 0 ? MIN(limit, c->ceiling) : limit;
}

static void
learn_cpu_cost(struct capacity *c, const struct reading *r)
{
	double cpu = r->cpu / r->size;
	double served = cpu < KNEE_MAX ? r->good : MAX(r->good, 0.2 * r->completed);

	if (r->cpu <= 0 || served == 0 || (cpu < KNEE_MAX && reading_failed(r) > 0.2))
		return;
	if (c->busy == 0 || served * c->busy > 1.5 * c->served * r->cpu) {
		c->served = served;
		c->busy = r->cpu;
	} else if (cpu > c->knees.cpu / 2 || served * c->busy > 1.25 * c->served * r->cpu) {
		blend(&c->served, served, SETTLE_STEPS);
		blend(&c->busy, r->cpu, SETTLE_STEPS);
	}
}

/* The records are maxima over many readings, so each must be a lower confidence bound. */
static double
served_rate(const struct reading *r)
{
	return r->good / r->size * MAX(1 - TUNE("Z", 2) * reading_error(r), 0);
}

double
capacity_served_rate(const struct observation *o)
{
	return MAX(served_rate(&o->recent), served_rate(&o->load));
}

void
capacity_learn(struct capacity *c, const struct observation *o, const struct forecast_sample *s,
    bool in_trial)
{
	const struct reading *r = &o->recent;
	double rate = capacity_served_rate(o);

	if ((reading_failed(r) < 0.05 && !in_trial) || c->latency_s == 0) {
		if (fabs(o->latency_s - c->latency_s) > (0.1 + 3 * reading_error(r)) * c->latency_s)
			c->latency_s = o->latency_s;
		blend(&c->latency_s, o->latency_s, MIN(3 * r->steps, o->usual.steps));
	}
	if (o->latency_s > 0 || rate >= 1) {
		records_add(&c->peak, rate, c->latency_s);
		if (!in_trial && c->is_tested == 0)
			c->untested_rate = o->demand / o->load.size;
	}
	if (c->ceiling != 0)
		c->ceiling = MAX(c->ceiling * (1 + 1.0 / (6 * 60 * STEPS_PER_MINUTE)), rate);
	if (o->steady_steps >= o->lag_steps - 1 || o->lag_steps < 2)
		learn_cpu_cost(c, r);
}

static void
move_knee(double *knee, double load, bool is_met, bool is_violated)
{
	if (load > *knee && is_met)
		blend(knee, load, 4);
	else if (load < *knee && is_violated)
		blend(knee, load, 16);
}

/* Learns only in a steady state, because a backlog distorts CPU and latency. */
void
capacity_learn_knees(struct capacity *c, const struct observation *o,
    const struct forecast_sample *s)
{
	const struct reading *r = &o->recent;
	double slow = r->slow / MAX(r->completed, 1e-9), rate = r->completed / r->size;
	bool is_met = slow <= 0.01 && reading_failed(r) <= 0.01;
	bool is_violated = slow > 0.01 && slow * r->calls >= 3;
	bool is_steady = fabs(s->cpu - c->last_cpu) < 0.05 && slow < 0.2;

	c->last_cpu = s->cpu;
	if (s->slo_s == 0 || s->slow_share < 0) {
		c->knees = (struct knees){ .cpu = KNEE_WITHOUT_SLO };
		return;
	}
	if (!is_steady)
		return;
	if (s->cpu >= KNEE_MIN)
		move_knee(&c->knees.cpu, s->cpu, is_met, is_violated);
	c->knees.cpu = bounded(c->knees.cpu, KNEE_MIN, KNEE_MAX);
	if (c->knees.rate == 0 && is_violated)
		c->knees.rate = rate;
	if (c->knees.rate != 0)
		move_knee(&c->knees.rate, rate, is_met, is_violated);
}

static double
usual_rate(const struct capacity *c, double utilization)
{
	return MAX(utilization * capacity_limit(c),
	    c->is_tested != 0 ? records_rate(&c->confirmed, c->latency_s) : c->untested_rate);
}

/* Returns the highest mean rate that an experiment may try. */
static double
next_probe_rate(const struct capacity *c, const struct observation *o,
    const struct forecast_sample *s)
{
	double limit = capacity_limit(c), rate = o->demand / s->ready;
	double workers = ceil(limit * c->latency_s * TUNE("WM", 0.99)) / (c->latency_s + OVERHEAD_S);
	double unqueued = rate * (1 + TUNE("BETA", 0.7) / sqrt(MAX(o->demand * c->latency_s, 1)));
	double slack_s = MAX(s->slo_s - 2 * c->latency_s, c->latency_s);
	double margin = MAX(TUNE("V", 2.3) * o->dispersion_s / slack_s, TUNE("MM", 0.02));

	return MAX(limit, MIN(workers, unqueued)) * (1 - margin);
}

void
capacity_probe(struct capacity *c, const struct observation *o, const struct forecast_sample *s,
    bool is_healthy, double utilization)
{
	double next, dwell = o->lag_steps + 2 * o->recent.steps + STEPS_PER_MINUTE;
	bool is_flat = fabs(o->demand - reading_offered(&o->usual)) < 0.1 * o->demand;

	c->probe_steps++;
	if (!is_healthy || s->is_passive || s->is_tail_latency || c->latency_s == 0 ||
	    c->ceiling != 0 || c->knees.rate != 0 || !is_flat || TUNE("PROBE", 1) == 0) {
		c->probe_rate = c->probe_steps = 0;
		return;
	}
	if (o->periods < 4 || (c->probe_rate == 0 && c->probe_steps < c->probe_delay) ||
	    o->steady_steps < dwell || (c->probe_rate != 0 && c->probe_steps < dwell +
	    FORECAST_STABILIZATION_S / FORECAST_STEP_S))
		return;
	next = next_probe_rate(c, o, s);
	if (ceil(o->demand / next) < s->ready && next > usual_rate(c, utilization) &&
	    next * (1 + 2 * sqrt(o->dispersion_s / 20)) > capacity_limit(c)) {
		c->probe_rate = next;
		c->probe_steps = 0;
	} else if (c->probe_rate != 0) {
		c->probe_rate = c->probe_steps = 0;
		c->probe_delay = bounded(4 * c->probe_delay, PROBE_DELAY_STEPS, STEPS_PER_DAY);
	}
}

void
capacity_estimate(const struct capacity *c, const struct forecast_sample *s, double utilization,
    struct forecast *ret)
{
	double rate = MAX(usual_rate(c, utilization), c->probe_rate), limit = capacity_limit(c);

	if (ret->signal == FORECAST_CPU) {
		ret->basis = FORECAST_BY_CPU;
		ret->per_replica = KNEE_WITHOUT_SLO;
		return;
	}
	if (s->is_passive)
		rate = MAX(rate, 0.95 * limit);
	if (rate == 0)
		return;
	ret->basis = FORECAST_BY_THROUGHPUT;
	ret->per_replica = rate / utilization;
	if (c->knees.rate != 0 && s->cpu < TUNE("KC", 0.3))
		ret->per_replica = MIN(ret->per_replica, c->knees.rate);
	if (c->busy > 0 && s->cpu >= 0 && c->knees.cpu * c->served / c->busy < ret->per_replica) {
		ret->basis = FORECAST_BY_CPU;
		ret->per_replica = c->knees.cpu * c->served / c->busy;
	}
	ret->provide = MAX(ret->provide, ret->load * ret->per_replica / rate);
}
