/* Learns what a healthy replica serves, and measures its limit when an incident refutes the spec.
 *
 * 1. The baseline stands still during an overload, because a queue distorts the time of a call.
 * 2. A limit is measured only after more replicas have ended a symptom, and only if a scale-in or
 *    a higher load explains that symptom. A fault that ends by itself teaches nothing.
 * 3. A measured limit never exceeds the statement, and rises again while it works. */
#include "decision/forecast/internal.h"

enum {
	CALL_STEPS = 2 * STEPS_PER_MINUTE, /* A sudden slowdown is a symptom before this ends. */
	RATE_STEPS = 5 * STEPS_PER_MINUTE, /* Outlasts a few steps of a scale-in. */
	NORMAL_STEPS = 30 * STEPS_PER_MINUTE, /* Outlasts a whole descent. */
	SUSPECT_STEPS = 3 * STEPS_PER_MINUTE, /* For a queue to build up after a scale-in. */
	HEALTHY_STEPS = 3, /* They end an incident, and span two scrapes. */
	PAUSE_STEPS = TRIAL_PAUSE_S / FORECAST_STEP_S,
	/* A first measurement may be a coincidence. After a second, a rise is likely to fail, which
	 * costs about three bad minutes. Four of those a day fit a budget of 1%. */
	FIRST_RISE_STEPS = STEPS_PER_HOUR,
	LATER_RISE_STEPS = 6 * STEPS_PER_HOUR,
	RECURRENCE_STEPS = 5 * STEPS_PER_MINUTE, /* A longer fault outlasts a trial of its own. */
};
#define SAME_LOAD 1.25 /* Up to this change, the load is not what has caused a symptom. */
/* A measured limit rises by this factor at a time. That removes 1 - 1 / 1.1 = 9% of the replicas,
 * so a rise risks no more than one step into untried load, which removes 10%. */
#define LIMIT_RISE 1.1

/* The baseline */

/* Moves a mean toward `value`. One that is unknown adopts it. */
static void
follow(double *mean, double value, double steps)
{
	blend(mean, value, *mean > 0 ? steps : 1);
}

/* A limit rises only while the replicas work near its plan, so that each rise is tested. */
static void
raise_limit(struct baseline *b, double in_service, uint32_t size)
{
	double needed = in_service / (FORECAST_UTILIZATION * b->measured_limit);

	if (ceil(SAME_LOAD * needed) < size || ++b->limit_steps < b->rise_steps)
		return;
	b->limit_steps = 0;
	b->measured_limit *= LIMIT_RISE;
	if (b->concurrency > 0 && b->measured_limit >= b->concurrency)
		b->measured_limit = 0;
}

static void
learn_baseline(struct baseline *b, const struct observation *o)
{
	const struct reading *r = &o->load;
	double call_s = o->recent.call_s > 0 ? o->recent.call_s : r->call_s;
	/* The first readings have few calls, and must not linger in the means. */
	double age = b->proven > 0 ? INFINITY : o->known_steps;

	follow(&b->rate, o->demand, MIN(age, RATE_STEPS));
	if (call_s == 0)
		return;
	follow(&b->call_s, call_s, MIN(age, CALL_STEPS));
	follow(&b->normal_s, b->call_s,
	    b->proven == 0		? 1 :
		b->call_s < b->normal_s ? CALL_STEPS :
					  NORMAL_STEPS);
	if (!observation_is_settled(o) || o->steady_steps < STEPS_PER_MINUTE)
		return;
	/* A peak that is shorter than the mean rate may have been served from a queue. */
	b->proven = MAX(b->proven,
	    MIN(r->good, b->rate) * MIN(r->call_s, b->normal_s) / MAX(r->size, o->size));
	if (b->measured_limit > 0)
		raise_limit(b, r->good * b->call_s, o->size);
}

static void
track_scale_in(struct capacity *c, const struct observation *o)
{
	const struct baseline *b = &c->baseline;

	if (o->size < c->size) {
		/* A platform may take several steps to remove the replicas of one decision. */
		bool continues = o->recent.size > c->size + 1e-6;

		c->scale_in = (struct scale_in){
			.from = continues ? MAX(c->scale_in.from, c->size) : c->size,
			.rate = o->demand,
			.call_s = b->call_s,
			.is_untried = o->demand * b->normal_s > o->size * capacity_proven(c) &&
			    o->demand > SHORTFALL * b->rate,
		};
	} else if (o->size >= c->scale_in.from ||
	    o->steady_steps > observation_delay(o) + SUSPECT_STEPS) {
		c->scale_in = (struct scale_in){ 0 };
	}
}

/* Measuring the limit */

/* Returns the limit that the incident shows now that it has ended, or 0. */
static double
measure_limit(const struct capacity *c, const struct observation *o,
    const struct forecast_sample *s)
{
	const struct incident *i = &c->incident;
	const struct baseline *b = &c->baseline;
	/* Saturated replicas hide a rise, and a burst may be over by now. */
	double rate = MAX(o->demand, i->peak_rate), call_s = MAX(o->recent.call_s, b->normal_s);
	double size = MAX(i->size, 1), failed_load = rate * call_s / size;
	double plan = FORECAST_UTILIZATION * capacity_limit(c);
	bool is_single_stall = i->steps - i->healthy_steps <= observation_span(o);
	bool was_cured = o->size > i->size && c->symptom < i->worst;
	/* The policy asks for more replicas at that load anyway, and they only came late. */
	bool was_above_plan = (plan > 0 && failed_load > POLICY_TOLERANCE * plan) ||
	    s->goal_replicas * rate > POLICY_TOLERANCE * size * o->demand;
	/* Saturated replicas make calls wait, or else serve as many as they ever did. */
	bool looks_saturated = i->has_waited || i->throughput * call_s > SATURATED * b->proven;
	/* Without a healthy time to compare with, a statement is the better knowledge. */
	bool is_premature = b->proven == 0 && (plan > 0 || s->goal_replicas > 0);

	if (is_single_stall || !was_cured || was_above_plan || !looks_saturated || is_premature)
		return 0;
	/* The load from before a scale-in becomes the plan. A large scale-in shows only that the
	 * limit lies below the load after it. */
	if (i->undo_size != 0 && rate * call_s < SAME_LOAD * i->cause.rate * i->cause.call_s)
		return MAX(rate * call_s / i->undo_size / FORECAST_UTILIZATION,
		    MIN(failed_load, b->proven));
	if (failed_load <= PROVEN_MARGIN * MAX(b->proven, b->rate * b->normal_s / size))
		return 0;
	return bounded(i->throughput * call_s, MAX(b->proven, rate * call_s / o->size),
	    failed_load);
}

static void
end_incident(struct capacity *c, const struct observation *o, const struct forecast_sample *s)
{
	struct baseline *b = &c->baseline;
	double limit = measure_limit(c, o, s);

	if (limit > 0 && (capacity_limit(c) == 0 || limit < capacity_limit(c))) {
		b->rise_steps = b->measured_limit > 0 ? LATER_RISE_STEPS : FIRST_RISE_STEPS;
		b->measured_limit = limit;
		b->limit_steps = 0;
		b->proven = MIN(b->proven, FORECAST_UTILIZATION * limit);
	}
	if (c->incident.tried == s->desired) {
		c->resting = c->incident.desired;
		c->surplus = s->desired;
	}
	if (c->incident.is_confirmed && o->recent.call_s > 0) {
		b->rate = o->demand;
		b->call_s = b->normal_s = o->recent.call_s;
	}
	c->incident = (struct incident){ 0 };
	c->healthy_steps = 0;
	c->symptom = SYMPTOM_NONE;
}

/* Incidents */

/* Returns true if the symptom calls for action.
 * A small step can be judged only against a reading that the symptom has filled, so it is ordered
 * such that its replicas become ready at that time. */
static bool
is_confirmed(const struct capacity *c, const struct observation *o, double startup_s)
{
	double lasted = c->incident.steps, span = observation_span(o);

	if (!symptom_is_overload(c->symptom))
		return capacity_has_lasting_symptom(c, o);
	return !symptom_is_only_slowness(c, o) || lasted + startup_s / FORECAST_STEP_S >= span - 1;
}

/* Returns true if replicas do not cure a mild symptom, or cannot be tried against it. */
static bool
is_incurable(const struct capacity *c, const struct observation *o, const struct forecast_sample *s)
{
	bool has_failed = s->trial.phase == TRIAL_PAUSED && c->tolerated.steps == 0;

	return capacity_has_lasting_symptom(c, o) && observation_is_settled(o) &&
	    (has_failed || c->incident.untried_steps >= PAUSE_STEPS);
}

/* Returns true if a symptom that seemed cured is back, although the step's replicas still run. */
static bool
has_symptom_returned(const struct capacity *c, const struct observation *o,
    const struct forecast_sample *s)
{
	const struct incident *i = &c->incident;

	if (i->worst != SYMPTOM_NONE)
		return i->has_stepped && i->healthy_steps > 0 && observation_is_settled(o);
	return c->resting != 0 && s->desired == c->surplus && c->healthy_steps < RECURRENCE_STEPS;
}

static void
note_symptom(struct capacity *c, const struct observation *o, const struct forecast_sample *s,
    double startup_s)
{
	struct incident *i = &c->incident;
	const struct reading *r = &o->recent;
	bool has_returned = has_symptom_returned(c, o, s);

	if (i->worst == SYMPTOM_NONE)
		*i = (struct incident){ .size = r->smallest_size,
			.measured_size = r->smallest_size,
			.desired = c->resting != 0 ? c->resting : s->desired,
			.tried = has_returned ? s->desired : 0,
			.peak_rate = r->offered,
			.cause = c->scale_in };
	i->worst = MAX(i->worst, c->symptom);
	i->healthy_steps = 0;
	if (has_returned)
		i->recurrence_steps = RECURRENCE_STEPS;
	if (r->call_s >= WAITING_FACTOR * c->baseline.normal_s || r->slow_share > SLO_SLOW_SHARE ||
	    o->is_stalled)
		i->has_waited = true;
	if (symptom_is_overload(c->symptom))
		i->mild_steps = 0;
	i->is_confirmed = i->is_confirmed || is_confirmed(c, o, startup_s);
	if (o->size <= i->size || (observation_is_settled(o) && c->symptom == SYMPTOM_AT_LIMIT))
		i->throughput = r->good / r->size;
	/* An average shows the whole rise only when the new replicas already run. Calls that fail
	 * after the first reading may be retries. */
	if (r->smallest_size <= i->size)
		i->peak_rate = MAX(i->peak_rate, r->good);
	/* Replicas that keep up have no backlog, so the time of their calls is real. */
	if (capacity_has_lasting_symptom(c, o) && observation_is_settled(o) && r->call_s > 0)
		c->baseline.call_s = r->call_s;
	if (trial_has_failed(&s->trial) && symptom_is_overload(c->symptom))
		i->cause = (struct scale_in){ 0 };
	i->undo_size = i->cause.from == 0 ? 0 : MAX(i->undo_size, i->cause.from);
	/* If one small step fails many calls, the size before it has no room for their queue. */
	if (i->cause.is_untried && symptom_is_overload(c->symptom) && r->failed_share > BAD_FEW)
		i->undo_size = (uint32_t)ceil(SMALL_STEP * i->cause.from);
}

/* Returns the goodput of a saturated replica, or 0 if it is unknown. After a rise of the load, the
 * old replicas' readings understate it, because they also covered the time before the rise. */
static double
saturated_throughput(const struct capacity *c, const struct observation *o)
{
	const struct baseline *b = &c->baseline;

	if (b->call_s > 0 && o->recent.good > SMALL_STEP * b->rate)
		return MAX(c->incident.throughput, capacity_limit(c) / b->call_s);
	return c->incident.throughput;
}

/* Returns true if half of the range already shows that the new replicas are saturated too: each
 * serves as much as it can. */
static bool
has_saturated_new_replicas(const struct capacity *c, const struct observation *o)
{
	const struct incident *i = &c->incident;
	const struct reading *r = &o->recent;

	return c->symptom == SYMPTOM_AT_LIMIT && i->worst == SYMPTOM_AT_LIMIT &&
	    2 * o->steady_steps >= observation_delay(o) && i->throughput > 0 &&
	    RATE_NOISE * r->good > saturated_throughput(c, o) * r->size &&
	    r->good > RATE_NOISE * i->throughput * i->measured_size;
}

static void
track_measured_size(struct capacity *c, const struct observation *o, const struct trial *trial)
{
	struct incident *i = &c->incident;
	uint32_t size = o->size;

	if (!observation_is_settled(o) && !has_saturated_new_replicas(c, o) &&
	    size >= i->measured_size) {
		/* A size that keeps changing, as on a ramp, must not block the next step. */
		if (++i->measured_steps <= 2 * observation_span(o))
			return;
		size = MAX(o->recent.smallest_size, i->measured_size);
	}
	/* In the other phases, only the load can have changed the size. */
	if (i->tried != 0 && size > i->measured_size &&
	    (trial->phase == TRIAL_MEASURING || trial->phase == TRIAL_IDLE))
		i->has_stepped = true;
	i->measured_size = size;
	i->measured_steps = 0;
}

static void
continue_incident(struct capacity *c, const struct observation *o, const struct forecast_sample *s)
{
	struct incident *i = &c->incident;

	i->steps++;
	i->mild_steps++;
	i->untried_steps++;
	if (i->recurrence_steps > 0)
		i->recurrence_steps--;
	track_measured_size(c, o, &s->trial);
	if (trial_is_running(&s->trial)) {
		i->untried_steps = 0;
		i->tried = s->trial.to;
	} else if (s->trial.phase == TRIAL_UNDOING) {
		i->tried = s->trial.from;
		i->has_stepped = false;
		c->tolerated.steps = 0;
	}
	if (c->symptom == SYMPTOM_NONE) {
		if (o->recent.steps == 0 || ++i->healthy_steps < HEALTHY_STEPS)
			return;
		i->mild_steps = 0; /* A stall that follows must not count as a lasting symptom. */
		/* The readings must first lose the wait, or it would become the normal time. */
		if (i->healthy_steps >= observation_span(o))
			end_incident(c, o, s);
	} else if (is_incurable(c, o, s)) {
		c->tolerated = (struct tolerated){ .failed_share = o->recent.failed_share,
			.slow_share = o->recent.slow_share,
			.steps = PAUSE_STEPS };
		end_incident(c, o, s);
	}
}

void
capacity_learn(struct capacity *c, const struct observation *o, const struct forecast_sample *s,
    double startup_s)
{
	struct baseline *b = &c->baseline;

	/* An edit of the statement is newer knowledge than any measurement. */
	if (b->concurrency != s->concurrency) {
		b->concurrency = s->concurrency;
		b->measured_limit = 0;
	}
	if (s->desired > c->surplus || s->desired <= c->resting)
		c->resting = 0;
	if (c->incident.worst == SYMPTOM_NONE)
		track_scale_in(c, o);
	else
		c->scale_in = (struct scale_in){ 0 };
	c->size = o->size;
	c->symptom = symptom_find(c, o, s);
	if (c->symptom != SYMPTOM_NONE)
		note_symptom(c, o, s, startup_s);
	if (c->incident.worst != SYMPTOM_NONE) {
		continue_incident(c, o, s);
	} else if (o->recent.steps != 0) {
		learn_baseline(b, o);
		c->healthy_steps++;
		/* The tolerated symptom is about to return, and no scale-in has caused it. */
		if (c->tolerated.steps != 0 && --c->tolerated.steps == 0) {
			c->tolerated = (struct tolerated){ 0 };
			c->scale_in = (struct scale_in){ 0 };
		}
	}
}
