/* Learns the load that one replica can serve.
 *
 * With CPU, that is the calls per unit of CPU times the knee: the highest
 * utilization that meets the SLO. Without CPU, or if the service congests at
 * low CPU, it is the throughput that a replica has served well. As in TCP
 * congestion control, that estimate is probed upward while latency is flat,
 * and cut on congestion.
 *
 * A slow dependency looks like congestion. The estimates are therefore rolled
 * back if congestion persists although each replica has much less load. */
#include <math.h>

#include "decision/forecast/internal.h"

enum {
	EPISODE_END_STEPS = STEPS_PER_MINUTE, /* Healthy steps that end congestion. */
	SETTLE_STEPS = 2 * STEPS_PER_MINUTE,
	PROBE_DELAY_STEPS = 10 * STEPS_PER_MINUTE, /* After the first congestion. */
	BAD_CALLS_MIN = 3, /* Fewer in one step can be chance. */
};
#define KNEE_MIN 0.3
#define KNEE_MAX 0.95
#define KNEE_WITHOUT_SLO 0.8
#define TRIAL_DONE 0.93 /* The share of a trial's relief that allows a verdict. */
#define PROBE 1.26 /* A probe allows five replicas to become four. */
#define BACKOFF 0.8
#define SURGE 1.5 /* Load / safe load; more than a probe or hysteresis allows. */
#define BUSY_WORKER 0.6 /* Concurrent calls that even one worker serves well. */

void
capacity_init(struct capacity *c)
{
	*c = (struct capacity){ .now = { .knee = 0.7, .price = 0.02 },
		.healthy_steps = EPISODE_END_STEPS };
}

/* Returns true while congestion persists that more replicas did not relieve. */
static bool
is_unrelieved(const struct capacity *c)
{
	return c->unrelieved_steps >= SETTLE_STEPS;
}

/* Returns true if CPU explains any congestion. Otherwise workers, connections or
 * a dependency may be the limit. */
static bool
is_cpu_bound(const struct capacity *c, const struct forecast_sample *s)
{
	return s->cpu >= 0.9 * c->now.knee;
}

bool
capacity_is_in_doubt(const struct capacity *c)
{
	return c->healthy_steps == 0 && !is_unrelieved(c);
}

bool
capacity_may_be_short(const struct capacity *c, const struct forecast_sample *s)
{
	return !is_unrelieved(c) && (s->cpu < KNEE_MIN || is_cpu_bound(c, s));
}

static unsigned
range_steps(const struct forecast_sample *s)
{
	return (s->range_s + FORECAST_STEP_S - 1) / FORECAST_STEP_S;
}

static double
goodput(const struct forecast_sample *s)
{
	return s->completed * (1 - MAX(s->error_share, 0));
}

static bool
is_significant(const struct forecast_sample *s, double share)
{
	return share > 0.01 && share * s->completed * FORECAST_STEP_S >= BAD_CALLS_MIN;
}

/* Tracks the latency without queueing: a minimum that drifts up over a day, or
 * within minutes if load does not explain the latency. */
static void
learn_latency(struct capacity *c, const struct forecast_sample *s)
{
	double calls = s->completed * FORECAST_STEP_S;

	if (s->latency_s <= 0 || calls < 1)
		return;
	/* A high first latency may already be congestion, which a trial reveals. */
	if (c->base_latency_s == 0) {
		c->latency_s = s->latency_s;
		c->base_latency_s = MIN(s->latency_s, 0.5);
	}
	blend(&c->latency_s, s->latency_s, MAX(1, 50 / calls));
	blend(&c->base_latency_s, c->latency_s,
	    c->latency_s < c->base_latency_s ? SETTLE_STEPS :
	    is_unrelieved(c) ? 60 : STEPS_PER_DAY);
}

/* Some queueing is normal for replicas that use their CPU. */
static bool
is_slow(const struct capacity *c, const struct forecast_sample *s)
{
	double normal_s = (s->cpu < KNEE_MIN ? 2 : 4) * c->base_latency_s + 0.01;

	return is_significant(s, s->slow_share) || (!is_cpu_bound(c, s) &&
	    s->latency_s > 0 && c->latency_s > MAX(normal_s, s->slo_s / 5));
}

/* Busy replicas show their load through CPU, so only the SLO matters for them.
 * For others, queueing delay, rejections and errors are the only evidence. */
static bool
is_congested(const struct capacity *c, const struct forecast_sample *s)
{
	return is_slow(c, s) || (!is_cpu_bound(c, s) &&
	    (is_significant(s, s->error_share) || s->rejected >=
		MAX((double)BAD_CALLS_MIN / FORECAST_STEP_S, 0.01 * s->completed)));
}

/* Returns the factor by which one trial adds replicas. Errors alone rarely mean
 * overload, so they get a small one. */
static double
trial_factor(const struct capacity *c, const struct forecast_sample *s)
{
	return is_slow(c, s) ? 1.5 : 1.2;
}

/* Follows an episode of congestion. Returns false while the estimates must not
 * change, because the replicas added for it have not been shown to help. */
static bool
track_episode(struct capacity *c, const struct forecast_sample *s, bool congested)
{
	double offered = s->completed + s->rejected;
	struct congestion now = { offered / s->ready, goodput(s) / offered, c->latency_s };
	struct congestion *worst = &c->worst;

	c->healthy_steps = congested ? 0 : c->healthy_steps + 1;
	c->low_cpu_steps = congested && !is_cpu_bound(c, s) ? c->low_cpu_steps + 1 : 0;
	if (c->healthy_steps >= EPISODE_END_STEPS)
		worst->rate = c->unrelieved_steps = 0;
	if (!congested || is_unrelieved(c))
		return !is_unrelieved(c);
	if (worst->rate == 0)
		c->saved = c->now;
	if (now.rate > worst->rate)
		*worst = now;
	if (now.rate * TRIAL_DONE * trial_factor(c, s) > worst->rate)
		return true;
	/* A partial improvement justifies another step. */
	if (now.good_share > 1.1 * worst->good_share + 0.03 ||
	    now.latency_s < 0.75 * worst->latency_s) {
		*worst = now;
		c->unrelieved_steps = 0;
	} else {
		/* Relief shows only once the congestion has left the range. */
		c->unrelieved_steps += (double)SETTLE_STEPS / (SETTLE_STEPS + range_steps(s));
		if (is_unrelieved(c))
			c->now = c->saved;
	}
	return false;
}

/* Near idle, CPU is mostly overhead and the ratio is too low. It is then used
 * only if it raises the estimate; otherwise more replicas would add more idle
 * CPU and call for still more. Calls that are dropped at saturation, or that fail
 * or hang in an outage, use no CPU and must not raise it. */
static void
learn_cpu_cost(struct capacity *c, const struct forecast_sample *s, bool congested)
{
	double served = s->cpu < KNEE_MAX ? s->completed :
	    MAX(goodput(s), 0.2 * s->completed);
	double busy = s->cpu * s->ready;

	if (s->cpu <= 0 || served == 0 ||
	    (congested && !is_cpu_bound(c, s) && served * c->busy > c->served * busy))
		return;
	if (c->busy == 0 || served * c->busy > 1.5 * c->served * busy) {
		c->served = served;
		c->busy = busy;
	} else if (s->cpu > c->now.knee / 2 || served * c->busy > 1.25 * c->served * busy) {
		blend(&c->served, served, SETTLE_STEPS);
		blend(&c->busy, busy, SETTLE_STEPS);
	}
}

/* Learns only in a steady state, because a backlog distorts CPU and latency. */
static void
learn_knee(struct capacity *c, const struct forecast_sample *s)
{
	double *knee = &c->now.knee;

	if (s->slo_s == 0 || s->slow_share < 0) {
		*knee = KNEE_WITHOUT_SLO;
		return;
	}
	if (fabs(s->cpu - c->last_cpu) >= 0.05 || s->slow_share >= 0.2)
		return;
	if (s->cpu > *knee && s->slow_share <= 0.01 && s->error_share <= 0.01 &&
	    s->rejected == 0)
		blend(knee, s->cpu, 4);
	else if (s->cpu < *knee && is_significant(s, s->slow_share))
		blend(knee, s->cpu, 16);
	*knee = bounded(*knee, KNEE_MIN, KNEE_MAX);
}

/* Lowers the safe rate, and postpones the next probe with exponential backoff.
 * An open circuit or an outage makes the goodput meaningless, so one step asks
 * for only one trial. Faults that come and go look as if each trial had helped,
 * so only lasting congestion takes the rate below half of the proven one. */
static void
back_off(struct capacity *c, const struct forecast_sample *s)
{
	struct tuning *t = &c->now;
	double limit = MAX(BACKOFF * goodput(s) / s->ready,
	    c->worst.rate / trial_factor(c, s));

	if (c->low_cpu_steps > 2 * SETTLE_STEPS + range_steps(s))
		t->proven_rate = MIN(t->proven_rate, 2 * limit);
	t->safe_rate = MIN(t->safe_rate, MAX(limit, t->proven_rate / 2));
	c->rate_2m = MIN(c->rate_2m, t->safe_rate);
	t->probe_delay = bounded(4 * c->saved.probe_delay, PROBE_DELAY_STEPS,
	    STEPS_PER_DAY);
}

static void
learn_throughput(struct capacity *c, const struct forecast_sample *s)
{
	double rate = s->completed / s->ready;
	struct tuning *t = &c->now;

	/* Without latency, an almost idle replica shows nothing of its capacity. */
	if (t->safe_rate == 0 && s->latency_s <= 0 && rate < 1)
		return;
	if (t->safe_rate == 0) {
		c->rate_2m = t->safe_rate = t->proven_rate = rate;
		c->saved = *t;
	}
	blend(&c->rate_2m, rate, SETTLE_STEPS);
	/* CPU is also low while a circuit recovers, so that evidence must last. */
	if (c->low_cpu_steps > (s->cpu >= 0 ? STEPS_PER_MINUTE : is_slow(c, s) ? 0 : 2))
		back_off(c, s);
	if (c->healthy_steps >= SETTLE_STEPS && s->latency_s > 0)
		t->safe_rate = MAX(t->safe_rate, c->rate_2m);
	if (c->healthy_steps > 0)
		t->proven_rate = MAX(t->proven_rate, MIN(c->rate_2m, t->safe_rate));
	/* By Little's law, the concurrent calls are the rate times the latency. */
	if (c->healthy_steps > 0 && t->probe_delay == 0 && c->latency_s > 0)
		t->safe_rate = MAX(t->safe_rate, BUSY_WORKER / c->latency_s);
}

/* Records the size, and returns its mean over the sample's range. For a long
 * range, each slot covers several steps. */
static double
track_size(struct range_history *h, const struct forecast_sample *s)
{
	unsigned steps = range_steps(s);
	unsigned stride = (steps + RANGE_SLOTS - 1) / RANGE_SLOTS, n = 0;
	double sum = 0;

	if (h->steps++ % stride == 0)
		memmove(h->ready + 1, h->ready, sizeof(h->ready) - sizeof(*h->ready));
	h->ready[0] = (float)s->ready;
	while (n < steps / stride && h->ready[n] != 0)
		sum += h->ready[n++];
	return sum / n;
}

/* Over a range, the p99 rises at once and the rate only gradually, so back_off()
 * cuts too deep. That makes up for the late rate while replicas are short, and is
 * corrected when the episode ends: the mean goodput divided by the mean size is
 * a rate that a replica has really served. A surge far beyond an estimate that
 * congestion had already tested is no evidence against that estimate. */
static void
revise_back_off(struct capacity *c, struct range_history *h,
    const struct forecast_sample *s)
{
	double size = track_size(h, s), rate = c->saved.safe_rate;

	if (c->worst.rate != 0) {
		if (h->first_size == 0)
			h->first_size = size;
		h->peak_load = MAX(h->peak_load, s->completed + s->rejected);
		h->best_goodput = MAX(h->best_goodput, goodput(s) / size);
	} else if (h->first_size != 0) {
		if (c->saved.probe_delay != 0 && h->peak_load > SURGE * rate * h->first_size)
			c->now.probe_delay = c->saved.probe_delay;
		else
			rate = MIN(rate, BACKOFF * h->best_goodput);
		c->now.safe_rate = MAX(c->now.safe_rate, rate);
		h->first_size = h->peak_load = h->best_goodput = 0;
	}
}

void
capacity_learn(struct capacity *c, struct range_history *history,
    const struct forecast_sample *s)
{
	/* The calls may have begun, or become visible, late in the step. */
	bool is_partial = c->last_completed == 0 && s->completed > 0, congested;

	c->last_completed = s->completed;
	if (s->ready == 0 || is_partial)
		return;
	learn_latency(c, s);
	blend(&c->calls_2m, s->completed, c->calls_2m == 0 ? 1 : SETTLE_STEPS);
	congested = is_congested(c, s);
	learn_cpu_cost(c, s, congested);
	if (s->completed + s->rejected > 0 && track_episode(c, s, congested)) {
		if (s->cpu >= KNEE_MIN)
			learn_knee(c, s);
		if (s->completed > 0)
			learn_throughput(c, s);
	}
	if (s->range_s != 0)
		revise_back_off(c, history, s);
	c->last_cpu = s->cpu;
}

/* A probe needs evidence that latency is flat, and a load that is not rising. */
static bool
may_probe(const struct capacity *c, const struct forecast_sample *s)
{
	return s->latency_s > 0 &&
	    c->healthy_steps >= EPISODE_END_STEPS + SETTLE_STEPS + c->now.probe_delay &&
	    c->latency_s <= MAX(1.3 * c->base_latency_s + 0.005, s->slo_s / 10) &&
	    s->completed <= 1.15 * c->calls_2m;
}

void
capacity_estimate(const struct capacity *c, const struct forecast_sample *s,
    struct forecast *ret)
{
	double by_throughput = COLD_HEADROOM * c->now.safe_rate *
	    (may_probe(c, s) ? PROBE : 1);

	if (ret->signal == FORECAST_CPU) {
		ret->basis = FORECAST_BY_CPU;
		ret->per_replica = KNEE_WITHOUT_SLO;
		return;
	}
	if (c->busy > 0 && s->cpu >= 0) {
		ret->basis = FORECAST_BY_CPU;
		ret->per_replica = c->now.knee * c->served / c->busy;
		if (c->now.probe_delay == 0 || ret->per_replica <= by_throughput)
			return;
	}
	if (by_throughput > 0) {
		/* The safe rate is known only for the mean load. With this
		 * margin, the mean load per replica does not exceed it. */
		ret->basis = FORECAST_BY_THROUGHPUT;
		ret->per_replica = by_throughput;
		ret->provide = MAX(ret->provide, COLD_HEADROOM * ret->load);
		/* A busy replica whose limit is unknown may be close to it, so
		 * it does not serve alone. */
		if (c->now.probe_delay == 0 && ret->load * c->latency_s > BUSY_WORKER)
			ret->provide = MAX(ret->provide, MIN(1.15 * by_throughput,
			    COLD_HEADROOM * COLD_HEADROOM * ret->load));
	}
}
