/* Scale-out trials. */
#include <math.h>

#include "decision/forecast/internal.h"

enum symptom { HEALTHY, AT_LIMIT, DEGRADED, OVERLOADED };
enum {
	END_STEPS = STEPS_PER_MINUTE,
	RETRY_STEPS = 10 * STEPS_PER_MINUTE,
	BAD_CALLS_MIN = 3,
};

static bool
exceeds(double share, double normal, double calls)
{
	double excess = share - 1.25 * normal;

	return excess > 0.01 && excess * calls >= BAD_CALLS_MIN * sqrt(1 + normal * calls);
}

static bool
scrapes_stall(const struct trial *t, const struct forecast_sample *s)
{
	return s->scrape_s > 1 + 2 * t->normal.scrape_s;
}

static bool
is_slow(const struct trial *t, const struct observation *o, const struct forecast_sample *s)
{
	return t->normal.latency_s > 0 && o->latency_s > 0.01 +
	    (TUNE("SLOW", 2) + 3 * reading_error(&o->recent)) * t->normal.latency_s &&
	    o->latency_s > s->slo_s / (s->is_tail_latency ? 1 : 4);
}

static double
slow_share(const struct reading *r)
{
	return r->slow / MAX(r->completed, 1e-9);
}

static bool
is_failing(const struct trial *t, const struct reading *r)
{
	return exceeds(reading_failed(r), t->normal.failed, r->calls);
}

static bool
is_at_limit(const struct capacity *c, const struct observation *o)
{
	double rate = o->load.good / o->load.size, error = reading_error(&o->load);

	if (c->sees_queue != 0 || c->probe_rate != 0 || capacity_limit(c) == 0 ||
	    o->load.calls < 20 || rate < TUNE("AL", 0.87) * capacity_limit(c))
		return false;
	return c->is_tested == 0 || MAX(o->usual.good / o->usual.size / 1.06, rate / 1.2) >
	    (1 + error) * records_rate(&c->confirmed, c->latency_s);
}

static enum symptom
find_symptom(const struct trial *t, const struct capacity *c, const struct observation *o,
    const struct forecast_sample *s)
{
	if (scrapes_stall(t, s) || (o != NULL && is_slow(t, o, s)))
		return OVERLOADED;
	if (o == NULL)
		return HEALTHY;
	if (is_failing(t, &o->recent))
		return reading_failed(&o->recent) > 0.2 &&
		    o->recent.good / o->recent.size > 0.9 * capacity_limit(c) ? OVERLOADED : DEGRADED;
	if (exceeds(slow_share(&o->recent), t->normal.slow, o->recent.calls))
		return DEGRADED;
	return !s->is_passive && is_at_limit(c, o) ? AT_LIMIT : HEALTHY;
}

static double
o_lag(const struct observation *o)
{
	return o == NULL ? 6 : o->lag_steps + 2 * (o->recent.steps - 1);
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
	t->replicas = MAX(t->replicas, ceil(factor * t->before.size));
	t->arrived_steps = 0;
}

static void
first_step(struct trial *t, const struct observation *o, enum symptom symptom)
{
	const struct reading *b = &t->before;

	t->severity = MAX(t->severity, symptom);
	if (o != NULL)
		t->first_good = o->load.good;
	grow(t, symptom == OVERLOADED ? TUNE("G1", 2) :
	    bounded(1 + 3 * reading_error(b) * (symptom == AT_LIMIT), 1.25, 1.5));
	if (symptom == OVERLOADED)
		t->replicas = MAX(t->replicas, ceil(t->undo_size * TUNE("UNDO", 1)));
	if (symptom != DEGRADED && reading_failed(b) < 0.5 && b->good > 0 &&
	    b->good < (0.9 - 2 * reading_error(b)) * t->first_load)
		grow(t, MIN(t->first_load / b->good / 0.7, 4));
}

static void
begin(struct trial *t, const struct capacity *c, const struct forecast_sample *s)
{
	t->first_size = s->ready;
	t->severity = t->best_goodput = t->helped = t->first_good = 0;
	t->knees = c->knees;
}

/* Continues from the latency at the end of a trial. */
static void
end(struct trial *t, struct capacity *c, const struct observation *o)
{
	t->replicas = 0;
	c->is_tested = 1;
	if (o == NULL || reading_failed(&o->recent) > 0.5)
		return;
	c->latency_s = o->latency_s;
	t->normal.latency_s = MAX(t->normal.latency_s, o->latency_s);
	records_add(&c->peak, t->best_goodput, c->latency_s);
}

static void
end_relieved(struct trial *t, struct capacity *c, const struct observation *o)
{
	double before = t->first_good / t->first_size, rise = MAX(o->load.good / t->first_good, 1);
	bool was_tested = c->is_tested != 0, has_grown = t->arrived_steps > 0 || t->helped != 0;

	if (!has_grown) {
		t->replicas = 0;
		return;
	}
	end(t, c, o);
	if (t->severity == AT_LIMIT && t->helped == 0) {
		if (!was_tested)
			records_add(&c->confirmed, before / rise, c->latency_s);
		return;
	}
	c->confirmed = (struct records){ 0 };
	c->peak.best.latency_s = MIN(c->peak.best.latency_s, c->latency_s);
	c->probe_delay = STEPS_PER_DAY;
	if (t->before_latency_s > 2 * c->latency_s && t->best_goodput > 0.9 * capacity_limit(c))
		c->sees_queue = 1;
	if (t->best_goodput > 0 && t->best_goodput < 0.85 * capacity_limit(c) &&
	    (t->severity != DEGRADED || reading_failed(&t->before) > 0.01))
		c->ceiling = MAX(t->best_goodput, records_rate(&c->peak, c->latency_s) / 2);
}

static void
end_unrelieved(struct trial *t, struct capacity *c, const struct observation *o,
    const struct forecast_sample *s)
{
	end(t, c, o);
	if (o != NULL) {
		const struct reading *r = &o->recent;

		t->normal.latency_s = MAX(t->normal.latency_s, o->latency_s);
		t->normal.failed = reading_failed(r) > 0.008 ? reading_failed(r) : 0;
		t->normal.slow = MAX(slow_share(r), slow_share(&t->before));
		if (reading_failed(r) < 0.5)
			records_add(&c->confirmed, MIN(MIN(t->before.good, r->good) / t->before.size,
			    t->first_load / t->first_size), c->latency_s);
	}
	t->normal.scrape_s = MAX(s->scrape_s, 0);
	c->knees = t->knees;
	t->retry_steps = t->retry_delay = bounded(3 * t->retry_delay, RETRY_STEPS, STEPS_PER_DAY);
}

static void
judge(struct trial *t, struct capacity *c, const struct observation *o,
    const struct forecast_sample *s, enum symptom symptom)
{
	static const struct reading lost;
	const struct reading *r = o != NULL ? &o->recent : &lost, *b = &t->before;
	double growth = s->ready / b->size, noise = 2 * reading_error(r), gain = r->good / MAX(b->good, 1e-9);
	bool follows = b->good > 0 && gain > MAX(1 + noise, growth * (0.9 - noise / 2)) && growth > 1.1;
	bool is_faster = o != NULL && o->latency_s < (0.8 - noise / 2) * t->before_latency_s;
	bool fails_less = o != NULL && reading_failed(r) < (0.8 - noise) * reading_failed(b);
	bool is_blind = o == NULL || (reading_failed(r) > 0.5 && (is_slow(t, o, s) ||
	    r->cpu / s->ready > MAX(0.8 * b->cpu / b->size, 0.1)));
	bool improves = is_faster || fails_less || (r->good > 0 && gain > 1.1 + noise);
	double factor = 0;

	if (follows)
		factor = is_faster ? 1.5 : t->helped != 0 || symptom == OVERLOADED ? TUNE("G2", 3) : 2;
	else if (is_blind && symptom != HEALTHY && s->ready < TUNE("BLIND", 12) * t->first_size)
		factor = 3;
	else if (symptom > AT_LIMIT && improves && (is_failing(t, r) || scrapes_stall(t, s)))
		factor = reading_failed(r) > 0.2 || scrapes_stall(t, s) ? 2 : 1.25;
	else if (symptom > AT_LIMIT && exceeds(slow_share(r), t->normal.slow, r->calls) &&
	    slow_share(r) < 0.5 * slow_share(b) && t->severity == DEGRADED)
		factor = 1.25;
	else if (symptom > t->severity)
		factor = symptom == OVERLOADED ? 2 : 1.25;
	if (improves && (t->severity > AT_LIMIT || gain > 1.15 + noise))
		t->helped = 1;
	if (factor != 0 && growth > 1) {
		t->severity = MAX(t->severity, symptom);
		t->healthy_steps = 0;
		remember(t, o, s);
		grow(t, factor);
	} else if (symptom > AT_LIMIT && t->arrived_steps > o_lag(o) + END_STEPS) {
		if (improves)
			remember(t, o, s);
		if (improves && !is_failing(t, r) && slow_share(r) < 0.01 && o != NULL)
			end_relieved(t, c, o);
		else
			end_unrelieved(t, c, o, s);
	}
}

static void
learn_normal(struct trial *t, const struct observation *o, const struct forecast_sample *s)
{
	struct normal *n = &t->normal;
	const struct reading *r = &o->recent;

	if (n->latency_s == 0)
		n->latency_s = o->latency_s;
	if (reading_failed(r) < 0.05)
		blend(&n->latency_s, o->latency_s, o->latency_s < n->latency_s ?
		    6 * MIN(r->steps, 3) : r->calls < 30 ? r->steps : 180);
	if (reading_failed(&o->usual) < n->failed / 2 && reading_failed(r) < n->failed / 2)
		n->failed = 0;
	if (s->scrape_s >= 0)
		blend(&n->scrape_s, s->scrape_s, 18);
	t->first_load = MAX(reading_offered(&o->usual), o->demand);
}

void
trial_step(struct trial *t, struct capacity *c, const struct observation *o,
    const struct forecast_sample *s)
{
	enum symptom symptom;
	bool is_first_step = t->replicas == 0 || s->ready <= t->first_size;

	if (t->undo_size == 0)
		t->undo_size = s->ready;
	blend(&t->undo_size, MIN(s->ready, t->undo_size), STEPS_PER_DAY);
	if (t->retry_steps > 0 && --t->retry_steps == 0)
		t->normal.failed = t->normal.slow = t->normal.scrape_s = 0;
	if (o != NULL && (t->normal.latency_s == 0 || t->first_load == 0))
		learn_normal(t, o, s);
	symptom = find_symptom(t, c, o, s);
	if (o == NULL && symptom == HEALTHY)
		return;
	if (t->replicas == 0 && symptom != HEALTHY)
		begin(t, c, s);
	if (o != NULL && t->normal.slow <= 0.01 && is_first_step)
		capacity_learn_knees(c, o, s);
	t->healthy_steps = symptom == HEALTHY || (symptom == AT_LIMIT && !is_first_step) ? t->healthy_steps + 1 : 0;
	if (t->replicas == 0 && symptom == HEALTHY) {
		learn_normal(t, o, s);
		return;
	}
	if (is_first_step && symptom != HEALTHY) {
		if (symptom > t->severity && t->severity != HEALTHY)
			t->best_goodput = 0;
		remember(t, o, s);
		first_step(t, o, symptom);
	} else if (s->ready <= t->before.size && symptom != HEALTHY && t->arrived_steps == 0) {
		remember(t, o, s);
	}
	if (o != NULL && (!is_first_step || o->latency_s > 0))
		t->best_goodput = MAX(t->best_goodput * 0.995, capacity_served_rate(o));
	if (s->ready >= t->before.size + 0.8 * (t->replicas - t->before.size) ||
	    (s->ready >= s->desired && s->constrained && !s->is_passive && s->ready > t->first_size))
		t->arrived_steps++;
	if (t->arrived_steps > o_lag(o))
		judge(t, c, o, s, symptom);
	if (t->replicas != 0 && o != NULL && t->healthy_steps >= END_STEPS &&
	    (t->arrived_steps == 0 ? s->ready <= t->before.size && (c->is_tested != 0 || s->constrained) : t->arrived_steps > o_lag(o)))
		end_relieved(t, c, o);
}

double
trial_floor(const struct trial *t, enum forecast_activity *ret_activity)
{
	bool is_failing = t->normal.failed > 0.05 || t->normal.scrape_s > 1;

	*ret_activity = t->replicas == 0 ? (is_failing ? FORECAST_NO_HELP : FORECAST_STEADY) :
	    t->severity == AT_LIMIT ? FORECAST_TESTS_LIMIT : FORECAST_RELIEVES;
	return t->replicas != 0 ? t->replicas : is_failing ? t->first_size : 0;
}
