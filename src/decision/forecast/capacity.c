/* Learns the load that one replica can serve.
 *
 * 1. The limit is a lower bound, never an extrapolation: the highest throughput that a replica
 *    has had, or else that of a single worker. Low CPU says nothing about it.
 * 2. Slower calls hold more workers (Little's law), so they lower the limit in proportion.
 *    Faster calls do not raise it, because the time that they save may have been a wait.
 * 3. The planned load stays clearly below the limit. A replica that saturates behind a hidden
 *    queue therefore exceeds its planned load, which adds replicas.
 * 4. CPU and the SLO can only lower the planned load. Their knee is the highest load at which
 *    the SLO is met. */
#include "decision/forecast/internal.h"

enum {
	CPU_COST_STEPS = 2 * STEPS_PER_MINUTE,
	INITIAL_STEPS = 20 * STEPS_PER_MINUTE, /* Twice the longest delay of the initial test. */
	/* A reading of few calls is already long, and would lag twice. */
	LATENCY_STEPS_MAX = 2 * STEPS_PER_MINUTE,
	QUEUES_MIN = 4, /* Fewer workers wait almost as long at a shared queue. */
	/* An untested ceiling and knee grow by a factor of e in these times. */
	CEILING_STEPS = 3 * STEPS_PER_HOUR,
	KNEE_STEPS = 2 * STEPS_PER_DAY,
};
/* Below this utilization, CPU is mostly overhead or not the limit. Above the maximum, a replica
 * is saturated. The initial knee is the HPA's customary target. */
#define KNEE_MIN 0.3
#define KNEE_MAX 0.95
#define KNEE_INITIAL 0.7
#define KNEE_WITHOUT_SLO 0.8 /* An M/M/1 queue then waits four times as long as it works. */
/* Calls of constant duration wait less than in an M/M/1 queue, whose formula then overestimates
 * the limit by up to 17% (Pollaczek-Khinchine). */
#define QUEUE_SHARE 0.85
#define WAIT_FACTOR_MAX 1.67 /* An M/M/1 queue's latency from 50% to 70% utilization. */
#define STALE_SHARE 0.8 /* A limit that is this far off is still above the planned load. */
/* The initial rate is kept up to this share of the limit. The rest is the least excess that
 * stands out from the hysteresis (invariant 3). */
#define INITIAL_UTILIZATION_MAX 0.87

void
capacity_init(struct capacity *c)
{
	*c = (struct capacity){ .knees.cpu = KNEE_INITIAL };
}

/* The limit */

static double
recorded_rate(const struct capacity *c, double latency_s)
{
	return MAX(record_rate(c->best, latency_s), record_rate(c->slower, latency_s));
}

double
capacity_limit_at(const struct capacity *c, double latency_s)
{
	double worker = latency_s > 0 ? 1 / (latency_s + OVERHEAD_S) : 0;
	double limit = MAX(recorded_rate(c, latency_s), worker), queue = c->queued_rate + worker;

	/* A record stands while the wait in a replica's own queue explains the latency. */
	if (c->queued_rate != 0)
		limit = MAX(limit, bounded(c->best.rate, QUEUE_SHARE * queue, queue));
	return c->ceiling != 0 ? MIN(limit, c->ceiling) : limit;
}

double
capacity_limit(const struct capacity *c)
{
	return capacity_limit_at(c, c->latency_s);
}

/* A record is the maximum of many readings, so each counts with two standard errors less. */
static double
served_rate(const struct reading *r)
{
	return r->good / r->size * MAX(1 - 2 * reading_error(r), 0);
}

static void
learn_records(struct capacity *c, const struct observation *o, const struct forecast_sample *s,
    bool in_trial)
{
	struct record now = { MAX(served_rate(&o->recent), served_rate(&o->load)), o->latency_s };

	/* Without a latency or a backlog, an almost idle replica shows nothing of its limit. */
	if (now.latency_s == 0 && now.rate < 1 && s->backlog <= 0)
		return;
	if (now.rate > c->best.rate)
		c->best = now;
	else if (now.rate > recorded_rate(c, now.latency_s))
		c->slower = now;
	if (c->ceiling != 0)
		c->ceiling = MAX(c->ceiling * (1 + 1.0 / CEILING_STEPS), in_trial ? 0 : now.rate);
	if (in_trial && o->steady_steps < o->steps)
		return;
	/* The time that calls have since saved may have held no worker, and would then mask a
	 * later slowdown. */
	if (!in_trial && c->sees_queue == 0 && o->usual.in_service > 0) {
		double latency_s = MAX(c->latency_s, o->usual.in_service / o->usual.completed);

		c->best.latency_s = MIN(c->best.latency_s, latency_s / STALE_SHARE);
		c->slower.latency_s = MIN(c->slower.latency_s, latency_s / STALE_SHARE);
	}
	c->workers = MAX(c->workers, now.rate * MIN(now.latency_s, c->latency_s));
	/* Someone else's size cannot be tested, so it gets the full headroom. */
	if (s->is_passive)
		c->initial = (struct record){ 0 };
	if (c->is_initial_tested != 0 || s->is_passive)
		return;
	/* A size that needed no test, or had too few calls for one, must still follow the load. */
	c->is_initial_tested = o->steps > INITIAL_STEPS;
	c->initial = (struct record){ o->demand / o->load.size,
		c->is_initial_tested != 0 ? c->latency_s : 0 };
}

/* An M/M/1 queue serves at most its rate plus the inverse of its latency. A scale-in leaves
 * that sum unchanged only if each replica has its own queue: workers that share one hardly
 * wait while a quarter of them are idle. Busy CPU bounds the load if that is mistaken. */
static void
learn_queue(struct capacity *c, const struct observation *o, bool in_trial)
{
	struct record was = c->settled, now = { o->recent.good / o->ready, o->latency_s };
	double added = now.rate - was.rate, noise = 3 * reading_error(&o->recent);

	if (c->queued_rate != 0 && !in_trial)
		c->queued_rate = MAX(o->recent.good / o->recent.size, 1e-9);
	/* The wait that a scale-in adds must not lower the limit, or the size would oscillate. */
	if (c->sees_queue != 0 && o->ready < c->settled_size && !in_trial &&
	    now.latency_s < WAIT_FACTOR_MAX * MIN(was.latency_s, c->best.latency_s))
		c->best.latency_s = MAX(c->best.latency_s, now.latency_s);
	if (o->steady_steps < observation_delay(o) || now.latency_s == 0)
		return;
	if (!in_trial && o->ready < c->settled_size && o->ready >= QUEUES_MIN &&
	    added * was.latency_s > 0.1 + noise &&
	    (now.rate * was.latency_s < 0.75 || o->recent.cpu / o->ready >= CPU_BUSY) &&
	    fabs((1 / was.latency_s - 1 / now.latency_s) / added - 1) < 0.3) {
		c->queued_rate = now.rate;
		c->sees_queue = 1;
	}
	c->settled = now;
	c->settled_size = o->ready;
}

/* CPU and the SLO */

/* Near idle, CPU is mostly overhead and the ratio is too low. It is then used only if it
 * clearly raises the estimate; otherwise more replicas would add more idle CPU and call for
 * still more. Calls that fail use little CPU. Saturated replicas that finish only calls that
 * have timed out are assumed to be at most five times short. */
static void
learn_cpu_cost(struct capacity *c, const struct reading *r)
{
	double cpu = r->cpu / r->size;
	double served = cpu < KNEE_MAX ? r->good : MAX(r->good, 0.2 * r->completed);

	if (r->cpu <= 0 || served == 0 || (cpu < KNEE_MAX && reading_failed(r) > 4 * FAILED_FEW))
		return;
	if (c->busy == 0 || served * c->busy > 1.5 * c->served * r->cpu) {
		c->served = served;
		c->busy = r->cpu;
	} else if (cpu > c->knees.cpu / 2 || served * c->busy > 1.25 * c->served * r->cpu) {
		blend(&c->served, served, CPU_COST_STEPS);
		blend(&c->busy, r->cpu, CPU_COST_STEPS);
	}
}

void
capacity_learn(struct capacity *c, const struct observation *o, const struct forecast_sample *s,
    bool in_trial)
{
	const struct reading *r = &o->recent;

	if ((reading_failed(r) < FAILED_FEW && !in_trial) || c->latency_s == 0) {
		bool has_jumped = fabs(o->latency_s - c->latency_s) >
		    (0.1 + 3 * reading_error(r)) * c->latency_s;

		/* A larger jump may be a wait, and begins a trial that finds out. */
		blend(&c->latency_s,
		    c->latency_s == 0 ? o->latency_s :
					MIN(o->latency_s, SLOW_FACTOR * c->latency_s),
		    has_jumped ? 1 : MIN(3 * r->steps, LATENCY_STEPS_MAX));
	}
	learn_records(c, o, s, in_trial);
	learn_queue(c, o, in_trial);
	/* This knee describes calls that have since become much faster. */
	if (c->latency_s < c->knees.throughput.latency_s / 2)
		c->knees.throughput = (struct record){ 0 };
	/* A verdict ends when calls are fast again, or slower than in its trial. */
	if (!in_trial &&
	    (c->held.rate < STALE_SHARE * record_rate(c->best, c->latency_s) ||
		STALE_SHARE * c->latency_s > c->held.latency_s))
		c->held = (struct record){ 0 };
	/* CPU is prompt, so it matches late call counts only at a steady size. */
	if (o->steady_steps >= o->lag_steps - 1 || o->lag_steps < 2)
		learn_cpu_cost(c, r);
}

/* A knee rises within a minute, and falls within three. One violation may have other causes,
 * whereas a load that met the SLO is proof. */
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
	struct record *knee = &c->knees.throughput;
	double slow = reading_slow(r), rate = r->completed / r->size;
	bool is_met = slow <= SLO_SLOW_SHARE && reading_failed(r) <= SLO_SLOW_SHARE;
	bool is_violated = slow > SLO_SLOW_SHARE && slow * r->calls >= BAD_CALLS_MIN;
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
	/* An average over a change of load or size understates the rate that violated the SLO. */
	is_violated &= reading_failed(r) < FAILED_FEW && r->size < 1.1 * s->ready &&
	    (s->range_s == 0 || r->completed < (1.1 + 2 * reading_error(r)) * o->usual.completed);
	if (is_violated && s->cpu < KNEE_MIN && (knee->rate == 0 || rate < knee->rate)) {
		knee->rate = knee->rate == 0 ? rate : knee->rate;
		knee->latency_s = MIN(o->usual.in_service / o->usual.completed, s->slo_s / 10);
	}
	if (knee->rate == 0)
		return;
	move_knee(&knee->rate, rate, is_met, is_violated);
	knee->rate = MAX(knee->rate * (1 + 1.0 / KNEE_STEPS), KNEE_MIN * capacity_limit(c));
}

/* Returns the rate at which a replica's own queue meets the SLO, or INFINITY if hardly any does.
 * The p99 of an M/M/1 queue is 4.6 divided by its spare rate. */
static double
queue_knee(const struct capacity *c, double slo_s)
{
	double limit = c->queued_rate + 1 / (c->latency_s + OVERHEAD_S), knee = limit - 4.6 / slo_s;

	return knee > KNEE_MIN * limit ? knee : INFINITY;
}

/* The estimate */

double
capacity_planned_rate(const struct capacity *c, const struct observation *o, double utilization)
{
	double limit = capacity_limit(c), initial = record_rate(c->initial, c->latency_s);

	if (c->is_initial_tested != 0)
		initial = MIN(initial, (INITIAL_UTILIZATION_MAX - reading_error(&o->load)) * limit);
	return MAX(MAX(utilization * limit, initial), c->held.rate);
}

void
capacity_estimate(const struct capacity *c, const struct observation *o,
    const struct forecast_sample *s, double utilization, struct forecast *ret)
{
	double rate = MAX(capacity_planned_rate(c, o, utilization), c->probe.rate);

	if (ret->signal == FORECAST_CPU) {
		ret->basis = FORECAST_BY_CPU;
		ret->per_replica = KNEE_WITHOUT_SLO;
		return;
	}
	if (rate == 0)
		return;
	ret->basis = FORECAST_BY_THROUGHPUT;
	ret->per_replica = rate / utilization;
	if (c->knees.throughput.rate != 0)
		ret->per_replica = MIN(ret->per_replica, c->knees.throughput.rate);
	if (c->queued_rate != 0 && s->slo_s > 0 && s->cpu < KNEE_MIN)
		ret->per_replica = MIN(ret->per_replica, queue_knee(c, s->slo_s));
	if (c->busy > 0 && s->cpu >= 0 && c->knees.cpu * c->served / c->busy < ret->per_replica) {
		ret->basis = FORECAST_BY_CPU;
		ret->per_replica = c->knees.cpu * c->served / c->busy;
	}
	ret->provide = MAX(ret->provide, ret->load * ret->per_replica / rate);
}
