/* Scale-out trials. The metrics cannot tell overload from a slow or failing dependency, so a
 * symptom adds replicas, and their effect decides:
 *
 *   throughput follows the replicas   They are still saturated; take a larger step.
 *   the symptom is gone               End the trial. The records now show the limit.
 *   the symptom is weaker             Take another step.
 *   nothing can be measured           Take another step, up to a bound.
 *   nothing changes                   Undo the last step, and try again later.
 *
 * No replica is removed during a trial. The first step against an overload also undoes every
 * scale-in, so that the target has at least the size that doing nothing would give it. */
#include "decision/forecast/internal.h"

enum symptom {
	HEALTHY,
	AT_LIMIT, /* Throughput is at its record, as it would be behind a hidden queue. */
	DEGRADED, /* Calls fail or miss the SLO. */
	OVERLOADED, /* Calls or scrapes wait. */
};

enum {
	END_STEPS = STEPS_PER_MINUTE, /* For which a result must last. */
	RETRY_STEPS_MIN = 15 * STEPS_PER_MINUTE, /* Two trials then fit into half an hour. */
	IDLE_TEST_STEPS = 10 * STEPS_PER_MINUTE, /* See is_at_limit(). */
	HOLD_STEPS_MAX = 20 * STEPS_PER_MINUTE, /* For a verdict that could hide an overload. */
	RELAPSE_STEPS = 3 * STEPS_PER_MINUTE, /* From a scale-in to a symptom that it caused. */
	RELIEF_STEPS = 15 * STEPS_PER_MINUTE, /* From a trial to the scale-in that ends it. */
	NORMAL_STEPS = 30 * STEPS_PER_MINUTE, /* A slower rise of latency is not a symptom. */
	BACKGROUND_STEPS = 6 * STEPS_PER_HOUR, /* Costs a few trials a day. */
	LIMIT_CALLS_MIN = 40, /* With fewer, noise exceeds what a step could show. */
};
#define SMALL_STEP 1.25 /* The least growth that stands out from the noise of a load. */
#define LIMIT_STEP 1.4 /* Restores a utilization of 70%. */
#define DRAIN_STEP 1.5 /* Replicas that just keep up then have a third left for the backlog. */
#define OVERLOAD_STEP 2.0 /* As in the HPA's default rate limit. */
/* Two steps must fit into the recovery time however slowly replicas start, and cover a fivefold
 * rise and the backlog that it leaves. */
#define STEP_MAX 4.0
#define ROUND_S 200.0 /* Each such time that a step takes adds 1 to the factor of the next. */
#define BLIND_GROWTH_MAX 12.0 /* A fourfold load whose calls are each tried three times. */
#define AT_LIMIT_SHARE 0.94 /* Halfway between the highest planned load and the limit. */
#define HELD_SHARE 0.87 /* A step must raise the goodput by 15% to count as having helped. */
#define SLOW_MIN_S 0.01 /* A smaller rise of latency may be the network's. */
#define STALL_S 1.0 /* A scrape normally takes milliseconds, and times out after ten seconds. */
#define IMPROVED 0.8 /* A metric that falls to this share has responded. */
#define FAILED_MOST 0.5 /* Beyond this, the goodput says little about the capacity. */

/* Symptoms */

/* Returns true if a share of bad calls exceeds the normal one by more than chance. */
static bool
exceeds(double share, double normal, double calls)
{
	double excess = share - normal / IMPROVED;

	return excess > SLO_SLOW_SHARE &&
	    excess * calls >= BAD_CALLS_MIN * sqrt(1 + normal * calls);
}

static bool
is_failing(const struct trial *t, const struct reading *r)
{
	return exceeds(reading_failed(r), MAX(t->normal.failed, t->normal.background), r->calls);
}

static bool
misses_slo(const struct trial *t, const struct reading *r)
{
	return exceeds(reading_slow(r), t->normal.slow, r->calls);
}

/* A scrape waits in the same socket backlog as the calls. */
static bool
scrapes_stall(const struct trial *t, const struct forecast_sample *s)
{
	return s->scrape_s > STALL_S + SLOW_FACTOR * t->normal.scrape_s;
}

/* The p99 of an exponential latency is 4.6 times its mean, so a mean below a quarter of the SLO
 * is what the operator has asked for. */
static bool
is_slow(const struct trial *t, const struct observation *o, const struct forecast_sample *s)
{
	double factor = SLOW_FACTOR + 3 * reading_error(&o->recent);

	return t->normal.latency_s > 0 &&
	    o->latency_s > factor * t->normal.latency_s + SLOW_MIN_S &&
	    o->latency_s > s->slo_s / (s->is_tail_latency ? 1 : 4);
}

static bool
serves_its_limit(const struct capacity *c, const struct observation *o, const struct reading *r)
{
	double limit = capacity_limit_at(c, o->latency_s);

	return limit > 0 &&
	    r->good / (r->steps > 1 ? r->size : MIN(o->mean_size, r->size)) >=
	    AT_LIMIT_SHARE * limit;
}

/* Returns true if load does not explain a few failures. Most services have some, and trials
 * against them would go on to the target's max. */
static bool
has_ample_replicas(const struct trial *t, const struct capacity *c, const struct observation *o)
{
	return reading_failed(&o->recent) < 1 - IMPROVED && o->ready >= round(t->undo_size) &&
	    OVERLOAD_STEP * o->demand / o->ready < record_rate(c->best, c->latency_s);
}

/* Behind a hidden queue every worker is busy, so a replica has a whole number of calls in
 * service, less the workers' overhead. */
static bool
has_idle_worker(const struct capacity *c, const struct reading *r)
{
	double busy = r->in_service / r->size;

	return busy + OVERHEAD_S * r->completed / r->size <
	    IMPROVED * ceil(AT_LIMIT_SHARE * c->workers);
}

/* The initial size is tested unless it is clearly below the limit. An idle worker only delays
 * that test, because replicas may differ in their workers. */
static bool
is_at_limit(const struct trial *t, const struct capacity *c, const struct observation *o,
    const struct forecast_sample *s)
{
	const struct reading *r = &o->load;

	if (s->is_passive || s->backlog >= 0 || s->stated_capacity > 0 || c->sees_queue != 0 ||
	    c->probe.rate != 0 || c->probed_size != 0 || r->calls < LIMIT_CALLS_MIN ||
	    reading_failed(r) > FAILED_MOST ||
	    (c->held.rate != 0 && t->retry_steps > 0 &&
		r->good / r->size < c->held.rate / IMPROVED) ||
	    (c->is_initial_tested == 0 && o->steps < IDLE_TEST_STEPS &&
		has_idle_worker(c, &o->usual)))
		return false;
	return serves_its_limit(c, o, r) ||
	    (c->is_initial_tested == 0 && capacity_limit(c) > 0 &&
		r->good / r->size > IMPROVED * capacity_limit(c));
}

static enum symptom
find_symptom(const struct trial *t, const struct capacity *c, const struct observation *o,
    const struct forecast_sample *s)
{
	if (scrapes_stall(t, s) || (o != NULL && is_slow(t, o, s)))
		return OVERLOADED;
	if (o == NULL)
		return HEALTHY;
	/* Replicas that fail what exceeds their limit are shedding load. */
	if (is_failing(t, &o->recent) && !has_ample_replicas(t, c, o))
		return reading_failed(&o->recent) > 1 - IMPROVED &&
			serves_its_limit(c, o, &o->recent) ?
		    OVERLOADED :
		    DEGRADED;
	if (misses_slo(t, &o->recent))
		return DEGRADED;
	return is_at_limit(t, c, o, s) ? AT_LIMIT : HEALTHY;
}

static void
learn_normal(struct normal *n, const struct observation *o, const struct forecast_sample *s)
{
	const struct reading *r = &o->recent;
	bool is_new = n->latency_s == 0 || o->usual.calls < LIMIT_CALLS_MIN;

	if (n->latency_s == 0 || reading_failed(r) < FAILED_FEW)
		blend(&n->latency_s, o->latency_s,
		    is_new			    ? (n->latency_s == 0 ? 1 : r->steps) :
			o->latency_s < n->latency_s ? MAX(END_STEPS, r->steps) :
						      NORMAL_STEPS);
	if (MAX(reading_failed(&o->usual), reading_failed(r)) < n->failed / 2)
		n->failed = 0;
	if (s->scrape_s >= 0)
		blend(&n->scrape_s, s->scrape_s, RELAPSE_STEPS);
	n->load = MAX(reading_offered(&o->usual), o->demand);
}

/* Steps */

static double
delay_steps(const struct observation *o)
{
	return o == NULL ? END_STEPS : observation_delay(o);
}

static void
remember(struct trial *t, const struct observation *o, const struct forecast_sample *s)
{
	t->before = o != NULL ? o->recent : (struct reading){ 0 };
	t->before.size = s->ready;
	t->before_latency_s = o != NULL ? o->latency_s : 0;
}

static void
grow(struct trial *t, double factor)
{
	t->replicas = MAX(t->replicas,
	    MIN(ceil(MAX(factor, 1) * t->before.size), SCALE_REPLICAS_MAX));
}

static void
begin(struct trial *t, const struct capacity *c, const struct observation *o,
    const struct forecast_sample *s)
{
	bool follows_trial = t->ended_steps > 0 && t->ended_steps < delay_steps(o) + RELIEF_STEPS;

	t->is_relapse = o != NULL && o->shrunk_steps > 0 &&
	    o->shrunk_steps < delay_steps(o) + RELAPSE_STEPS &&
	    (c->probe.rate != 0 || follows_trial);
	t->first_size = s->ready;
	t->first_knees = c->knees;
	t->first_best = c->best;
	t->symptom = HEALTHY;
	t->has_helped = t->was_saturated = t->has_stalled = t->first_good = 0;
	t->rounds = t->round_steps = t->arrived_steps = 0;
}

/* Delays a step beyond the replicas of the last trial, because a short fault that recurs would
 * otherwise multiply them each time. */
static double
unproven_factor(const struct trial *t, double factor)
{
	const struct reading *b = &t->before;
	double limit = record_rate(t->first_best, t->normal.latency_s);
	double needed = MAX(t->normal.load, reading_offered(b)) / MAX(limit, 1e-9);

	if (t->ended_steps == 0 || t->ended_steps > RELIEF_STEPS || t->round_steps > RELAPSE_STEPS)
		return factor;
	return MIN(factor, MAX(factor * needed, t->last_replicas) / b->size);
}

static void
take_first_step(struct trial *t, const struct capacity *c, enum symptom symptom)
{
	const struct reading *b = &t->before;
	double shortfall = b->good > 0 ? t->normal.load / b->good : 0;

	t->symptom = MAX(t->symptom, symptom);
	if (symptom == OVERLOADED) {
		grow(t, unproven_factor(t, OVERLOAD_STEP));
		t->replicas = MAX(t->replicas, round(t->undo_size));
	} else if (symptom == AT_LIMIT) {
		grow(t,
		    bounded(1 + 3 * reading_error(b),
			c->is_initial_tested != 0 ? LIMIT_STEP : SMALL_STEP, 1.5));
	} else {
		grow(t, unproven_factor(t, SMALL_STEP));
	}
	/* Slower calls have lowered the throughput, but not the demand. */
	if (symptom == AT_LIMIT && t->normal.latency_s > 0)
		shortfall = MIN(shortfall, t->before_latency_s / t->normal.latency_s);
	if (symptom != DEGRADED && reading_failed(b) < FAILED_MOST &&
	    shortfall * (0.9 - 2 * reading_error(b)) > 1)
		grow(t, MIN(shortfall * LIMIT_STEP, STEP_MAX));
}

/* Results */

/* Continues from the latency at the end of the trial. */
static void
end(struct trial *t, struct capacity *c, const struct observation *o)
{
	t->last_replicas = t->replicas;
	t->replicas = 0;
	if (o != NULL && t->symptom == DEGRADED && t->has_helped == 0)
		t->normal.background = MIN(reading_failed(&o->usual), FAILED_FEW);
	if (c->is_initial_tested == 0) {
		double after = o != NULL && o->load.good > 0 ? o->load.good : INFINITY;

		/* Throughput that rose with the replicas had been held back by as much. */
		c->initial = (struct record){ MIN(after, t->first_good * t->first_good / after) /
			    t->first_size,
			o != NULL ? o->latency_s : 0 };
		c->is_initial_tested = 1;
		/* Unlike a record, this rate is not the highest of many, and needs no discount. */
		if (t->symptom == AT_LIMIT && t->has_helped == 0 && c->initial.rate > c->best.rate)
			c->best = c->initial;
	}
	if (o != NULL && reading_failed(&o->recent) <= FAILED_MOST) {
		c->latency_s = o->latency_s;
		t->normal.latency_s = MAX(t->normal.latency_s, o->latency_s);
	}
	/* The records of an overload include its wait. */
	if (t->symptom != AT_LIMIT || t->has_helped != 0) {
		c->best.latency_s = MIN(c->best.latency_s, c->latency_s);
		c->slower.latency_s = MIN(c->slower.latency_s, c->latency_s);
	}
}

/* Keeps the load per replica from before the last step. A saturated dependency slows the calls
 * in proportion to the replicas, so following their latency would add replicas without end. */
static void
hold(struct trial *t, struct capacity *c, const struct observation *o)
{
	c->held.rate = MAX(c->held.rate,
	    HELD_SHARE * MIN(t->before.good, o->recent.good) / t->before.size);
	c->held.latency_s = o->latency_s;
	t->retry_steps = t->retry_delay = HOLD_STEPS_MAX;
}

/* Returns how far a relapse may lower the limit. Only replicas that held the throughput back
 * can lower it again and again, and those that clearly served every call not at all. */
static double
lowest_blamed_rate(const struct trial *t, const struct capacity *c, const struct observation *o)
{
	double noise = 2 * (reading_error(&t->before) + reading_error(&o->recent));
	double record = record_rate(c->best, c->latency_s);

	if (t->was_saturated != 0)
		return capacity_limit(c) / 2;
	return t->symptom == OVERLOADED && reading_failed(&t->before) <= SLO_SLOW_SHARE &&
		fabs(t->before.good / MAX(o->recent.good, 1e-9) - 1) + noise < 1 - IMPROVED ?
	    record :
	    record / 2;
}

/* A fault may also end by itself during a trial. A rate below the known limit is therefore
 * blamed only if returning to it brought the symptom back. */
static void
end_relieved(struct trial *t, struct capacity *c, const struct observation *o)
{
	double rate = MAX(t->normal.load, o->demand) / t->first_size, least;
	struct record *knee = &c->knees.throughput;

	end(t, c, o);
	if (c->held.rate != 0)
		hold(t, c, o);
	if (c->held.rate != 0 || (t->symptom == AT_LIMIT && t->has_helped == 0))
		return;
	if (t->before_latency_s > SLOW_FACTOR * c->latency_s && t->is_relapse == 0 &&
	    t->before.good / t->before.size > AT_LIMIT_SHARE * capacity_limit(c))
		c->sees_queue = 1;
	/* A record that saturated replicas set refutes the throughput assumed of a worker. */
	if (t->was_saturated != 0 && c->best.rate > t->first_best.rate &&
	    capacity_limit(c) * (1 - 4 * reading_error(&o->recent)) > c->best.rate)
		c->ceiling = c->best.rate * (1 + 2 * reading_error(&o->recent));
	/* An overload or a sudden slowdown violates the SLO at any load. */
	if (t->symptom == OVERLOADED)
		c->knees.throughput = t->first_knees.throughput;
	c->initial = (struct record){ 0 };
	c->probe_delay = STEPS_PER_DAY;
	t->normal.failed = 0;
	t->ended_steps = 1;
	if (t->is_relapse == 0 || t->symptom == AT_LIMIT ||
	    (t->has_helped == 0 && t->symptom == DEGRADED &&
		reading_slow(&t->before) <= SLO_SLOW_SHARE))
		return;
	least = lowest_blamed_rate(t, c, o);
	if (t->symptom == OVERLOADED || reading_failed(&t->before) > SLO_SLOW_SHARE)
		c->ceiling = MIN(MAX(rate, least), capacity_limit(c));
	else if (knee->rate == 0 || MAX(rate, least) < knee->rate)
		*knee = (struct record){ knee->rate == 0 ? rate : MAX(rate, least), c->latency_s };
}

/* Accepts the symptom as normal for a while, and returns to the size before the last step. */
static void
end_unrelieved(struct trial *t, struct capacity *c, const struct observation *o,
    const struct forecast_sample *s)
{
	end(t, c, o);
	c->knees = t->first_knees;
	t->normal.scrape_s = MAX(s->scrape_s, 0);
	t->ended_steps = 1;
	t->retry_delay = bounded(3 * t->retry_delay, RETRY_STEPS_MIN, STEPS_PER_DAY);
	t->retry_steps = t->retry_delay;
	if (o == NULL)
		return;
	t->normal.latency_s = MAX(t->normal.latency_s, o->latency_s);
	t->normal.failed = reading_failed(&o->recent) > SLO_SLOW_SHARE ?
	    reading_failed(&o->recent) :
	    0;
	t->normal.slow = MAX(reading_slow(&o->recent), reading_slow(&t->before));
	if (t->normal.failed < FAILED_MOST && (t->symptom == OVERLOADED || c->held.rate != 0))
		hold(t, c, o);
	if (t->normal.failed > FAILED_FEW)
		t->retry_steps = t->retry_delay = MIN(t->retry_delay, HOLD_STEPS_MAX);
}

struct effect { /* Of the last step. */
	bool follows; /* Throughput has grown like the size. */
	bool gains; /* Throughput has grown. */
	bool is_faster;
	bool is_slower; /* Latency has grown like the size, as behind a saturated dependency. */
	bool is_ending; /* Few calls still fail, and fewer than before. */
	bool improves;
	bool is_blind; /* More replicas could help without any metric showing it yet. */
};

/* Replicas that serve only calls whose clients have left show no effect until they outnumber
 * the load with its retries. */
static struct effect
measure_effect(const struct trial *t, const struct observation *o, const struct forecast_sample *s)
{
	const struct reading *r, *b = &t->before;
	double growth, noise, gain, work;
	struct effect e = { .is_blind = true };

	if (o == NULL)
		return e;
	r = &o->recent;
	growth = o->mean_size / b->size;
	noise = sqrt(2) * (reading_error(r) + (b->good > 0 ? reading_error(b) : 0));
	gain = r->good / MAX(b->good, 1e-9);
	/* Without a symptom, the longer reading is the better baseline. */
	if (t->symptom == AT_LIMIT && t->rounds == 0)
		gain = MIN(gain, r->good / MAX(t->first_good, 1e-9));
	/* Failures that have ended leave no sign that the new replicas are saturated too. */
	work = is_failing(t, r) ? gain : MIN(gain, r->completed / MAX(b->completed, 1e-9));
	e.follows = b->good > 0 && growth > 1.1 &&
	    work > MAX(1.1 + noise, growth * (0.9 - noise / 2));
	e.is_faster = o->latency_s < (IMPROVED - noise / 2) * t->before_latency_s ||
	    (t->has_stalled != 0 && s->scrape_s >= 0 && !scrapes_stall(t, s));
	e.is_ending = reading_failed(r) < MIN(IMPROVED * reading_failed(b), 2 * FAILED_FEW);
	e.gains = e.follows || gain > 1.15 + noise;
	e.is_slower = !e.gains &&
	    o->latency_s > MAX(sqrt(growth), 1.1 + noise) * t->before_latency_s;
	e.improves = e.gains || e.is_faster ||
	    (!e.is_slower && reading_failed(r) < IMPROVED * reading_failed(b) &&
		reading_failed(b) - reading_failed(r) > 1.5 * noise * sqrt(reading_failed(b)));
	e.is_blind = reading_failed(r) > FAILED_MOST &&
	    (is_slow(t, o, s) || r->cpu / s->ready > MAX(IMPROVED * b->cpu / b->size, 0.1));
	return e;
}

/* Returns the factor of the next step, or 0 if there is no reason for one. */
static double
next_factor(const struct trial *t, const struct capacity *c, const struct observation *o,
    const struct forecast_sample *s, enum symptom symptom, struct effect e)
{
	double large = MIN(OVERLOAD_STEP + t->round_steps * FORECAST_STEP_S / ROUND_S, STEP_MAX);

	/* Throughput also rises while a backlog drains, and while a late average catches up. */
	if (e.follows && symptom == HEALTHY &&
	    (s->backlog >= 0 ? o->backlog_growth <= 0 : t->symptom > AT_LIMIT))
		return 0;
	if (e.follows && s->backlog >= 0 && o->backlog_growth <= 0)
		return SMALL_STEP;
	if (e.follows &&
	    (e.is_faster || e.is_ending || (symptom <= AT_LIMIT && t->symptom > AT_LIMIT)))
		return DRAIN_STEP;
	/* A late average shows only the replicas that it covers to be saturated. */
	if (e.follows)
		return MAX(large * MIN(o->mean_size / s->ready, 1), DRAIN_STEP);
	if (t->arrived_steps <= delay_steps(o) || symptom == HEALTHY)
		return 0;
	if (e.is_blind)
		return s->ready < BLIND_GROWTH_MAX * t->first_size ? MAX(large, 3) : 0;
	/* The reading before the first step may have mixed old and slower calls. */
	if (t->rounds == 0 && o->latency_s > 1.1 * t->before_latency_s && c->sees_queue == 0 &&
	    serves_its_limit(c, o, &o->recent))
		return OVERLOAD_STEP;
	if (e.improves && (is_failing(t, &o->recent) || scrapes_stall(t, s)))
		return reading_failed(&o->recent) > 1 - IMPROVED || scrapes_stall(t, s) ?
		    OVERLOAD_STEP :
		    SMALL_STEP;
	if (t->symptom == DEGRADED && misses_slo(t, &o->recent) &&
	    reading_slow(&o->recent) < reading_slow(&t->before) / 2)
		return SMALL_STEP;
	return symptom > t->symptom ? SMALL_STEP : 0;
}

static void
judge(struct trial *t, struct capacity *c, const struct observation *o,
    const struct forecast_sample *s, enum symptom symptom)
{
	struct effect e = measure_effect(t, o, s);
	double factor = next_factor(t, c, o, s, symptom, e);

	t->has_helped = MAX(t->has_helped, e.improves);
	t->was_saturated = MAX(t->was_saturated, e.follows);
	if (t->arrived_steps > delay_steps(o) ? e.gains || e.is_faster : e.follows)
		c->held = (struct record){ 0 };
	if (factor != 0 && s->ready > t->before.size) {
		t->symptom = MAX(t->symptom, symptom);
		t->rounds++;
		t->healthy_steps = t->round_steps = t->arrived_steps = t->has_stalled = 0;
		remember(t, o, s);
		if (o != NULL)
			t->before.good *= s->ready / MIN(o->mean_size, s->ready);
		grow(t, factor);
	} else if (symptom > AT_LIMIT && t->arrived_steps > delay_steps(o) + END_STEPS) {
		if (e.improves && !is_failing(t, &o->recent) && !misses_slo(t, &o->recent) &&
		    !scrapes_stall(t, s)) {
			end_relieved(t, c, o);
			return;
		}
		if (e.improves)
			remember(t, o, s);
		if (e.is_slower && t->was_saturated == 0)
			t->before.size = t->first_size;
		end_unrelieved(t, c, o, s);
	}
}

/* The trial */

/* A replica that never starts, or the target's max, must not block the trial. */
static bool
has_arrived(const struct trial *t, const struct forecast_sample *s)
{
	return s->ready > t->first_size &&
	    (s->ready >= t->before.size + IMPROVED * (t->replicas - t->before.size) ||
		(s->ready >= s->desired && s->constrained && !s->is_passive));
}

static void
advance(struct trial *t, struct capacity *c, const struct observation *o,
    const struct forecast_sample *s, enum symptom symptom)
{
	bool is_waiting = s->ready <= (t->replicas == 0 ? t->first_size : t->before.size);
	bool has_worsened = symptom == OVERLOADED && t->symptom != OVERLOADED &&
	    t->arrived_steps > 0;

	t->healthy_steps = symptom == HEALTHY || (symptom == AT_LIMIT && !is_waiting) ?
	    t->healthy_steps + 1 :
	    0;
	t->has_stalled = MAX(t->has_stalled, scrapes_stall(t, s));
	if (has_worsened)
		t->round_steps = t->arrived_steps = 0;
	if (has_worsened || (is_waiting && symptom != HEALTHY && t->arrived_steps == 0))
		remember(t, o, s);
	if (is_waiting && symptom != HEALTHY && t->rounds == 0 && o != NULL)
		t->first_good = t->symptom == DEGRADED ? o->load.completed : o->load.good;
	if ((is_waiting && symptom != HEALTHY && t->rounds == 0) ||
	    (symptom == OVERLOADED && t->symptom != OVERLOADED))
		take_first_step(t, c, symptom);
	t->round_steps++;
	t->arrived_steps = has_arrived(t, s) ? t->arrived_steps + 1 : 0;
	if (t->arrived_steps > (o != NULL ? o->lag_steps / 2 : 0))
		judge(t, c, o, s, symptom);
	if (t->replicas == 0 || o == NULL || t->healthy_steps < END_STEPS)
		return;
	if (t->arrived_steps > delay_steps(o) || (is_waiting && t->has_helped != 0))
		end_relieved(t, c, o);
	else if (is_waiting && (c->is_initial_tested != 0 || s->constrained))
		t->replicas = 0;
}

void
trial_step(struct trial *t, struct capacity *c, const struct observation *o,
    const struct forecast_sample *s)
{
	enum symptom symptom;

	t->undo_size = t->undo_size == 0 ? s->ready : t->undo_size;
	blend(&t->undo_size, MIN(s->ready, t->undo_size), STEPS_PER_DAY);
	blend(&t->normal.background, 0, BACKGROUND_STEPS);
	t->ended_steps += t->ended_steps > 0;
	if (t->retry_steps > 0 && --t->retry_steps <= 0)
		t->normal.failed = t->normal.slow = t->normal.scrape_s = 0;
	if (o != NULL && (t->normal.latency_s == 0 || t->normal.load == 0))
		learn_normal(&t->normal, o, s);
	symptom = find_symptom(t, c, o, s);
	if (o == NULL && symptom == HEALTHY)
		return;
	if (t->replicas == 0 && symptom != HEALTHY)
		begin(t, c, o, s);
	if (o != NULL && t->normal.slow <= SLO_SLOW_SHARE &&
	    (t->replicas == 0 || s->ready <= t->first_size))
		capacity_learn_knees(c, o, s);
	if (t->replicas == 0 && symptom == HEALTHY)
		learn_normal(&t->normal, o, s);
	else
		advance(t, c, o, s, symptom);
}

double
trial_floor(const struct trial *t, enum forecast_activity *ret_activity)
{
	bool is_failing = t->normal.failed > (t->has_helped != 0 ? 0 : FAILED_FEW) ||
	    t->normal.scrape_s > STALL_S;

	if (t->replicas != 0) {
		*ret_activity = t->symptom == OVERLOADED || t->was_saturated != 0 ?
		    FORECAST_OVERLOADED :
		    t->symptom == AT_LIMIT ? FORECAST_TESTS_LIMIT :
					     FORECAST_RELIEVES;
		return t->replicas;
	}
	*ret_activity = is_failing ? FORECAST_NO_HELP : FORECAST_STEADY;
	return !is_failing ? 0 : t->has_helped != 0 ? t->before.size : t->first_size;
}
