/* Computes input.capacity: the load to size for, and the next step in each direction. */
#include "decision/capacity/internal.h"

#define SCALE_IN_STEP 0.9
#define LARGE_STEP 2.0
/* A callee's slower work at once multiplies its own size, and that of its callers, by at most this.
 * From 70%, that serves all calls which have become four times as slow. */
#define CALLEE_STEP 3.0
/* A caller is sized for at most this multiple of its normal time, however long it waits for a
 * callee. With a slow database and retries, a bound of 3 lost a quarter more calls. */
#define WAITING_TIME_MAX 6.0

static uint32_t
to_replicas(double n)
{
	/* The epsilon keeps rounding errors from adding a replica. */
	return (uint32_t)bounded(ceil(n - 1e-6), 0, SCALE_REPLICAS_MAX);
}

/* Returns the time to size for if callees make a call take `call_s`: at most `most` times the
 * normal one. The added time counts only for the usual calls, because retries multiply both the
 * time and the calls at every tier. */
static double
time_with_callees_s(const struct capacity *c, const struct observation *o, double call_s,
    double most)
{
	const struct baseline *b = &c->baseline;
	double added_s = bounded(call_s, b->normal_s, most * b->normal_s) - b->normal_s;

	return b->normal_s + (o->demand > b->rate ? b->rate / o->demand : 1) * added_s;
}

/* Returns the time of a call to size for. A target that has never been healthy has only a time
 * that includes its queue, which counts up to the replicas' limit. */
static double
call_time_s(const struct capacity *c, const struct observation *o, const struct forecast_sample *s)
{
	const struct reading *r = &o->recent;

	/* The policy has no formula without this time. */
	if (!rule_acts(CONTROL_RULE_FORMULA, true))
		return 0;
	if (capacity_has_slower_callee(c, s))
		return MAX(c->baseline.call_s,
		    time_with_callees_s(c, o, s->slowed_call_s, CALLEE_STEP));
	if (c->baseline.call_s > 0 || r->offered == 0)
		return c->baseline.call_s;
	return MIN(r->call_s, capacity_limit(c) * c->record.size / r->offered);
}

/* Returns true if the current size has been measured, and shows no sign of being near the limit. */
static bool
may_try_more_load(const struct capacity *c, const struct observation *o)
{
	double noise = reading_error(&o->load);
	bool has_wait = o->load.call_s > (WAITING_FACTOR + noise) * c->baseline.normal_s;
	bool is_measured = observation_is_settled(o) && o->steady_steps >= STEPS_PER_MINUTE;

	return is_measured && c->tolerated.failed_share < BAD_FEW &&
	    !rule_acts(CONTROL_RULE_WAIT_PAUSES_DESCENT, has_wait);
}

/* Returns the fewest replicas that the next scale-in may leave. */
static uint32_t
scale_in_floor(const struct capacity *c, const struct observation *o,
    const struct forecast_sample *s)
{
	double in_service = o->demand * c->baseline.call_s;
	uint32_t least = to_replicas(in_service / capacity_proven(c));

	/* The size before a burst has served the present load, unless calls have become slower. */
	if (s->size_before_burst != 0 && !capacity_has_normal_time(c, s))
		return SCALE_REPLICAS_MAX;
	if (s->size_before_burst != 0 && s->size_before_burst < s->desired)
		return s->size_before_burst;
	if (episode_is_open(&c->episode) || saturation_is_suspected(&c->saturation))
		return SCALE_REPLICAS_MAX;
	if (may_try_more_load(c, o))
		least = MIN(least, (uint32_t)(SCALE_IN_STEP * o->size));
	if (!rule_acts(CONTROL_RULE_GRADUAL_DESCENT, least > 1))
		least = MIN(least, 1u);
	return least;
}

/* Returns true if calls have waited inside the replicas, and a proxy without a queue shows that
 * they no longer do. Their durations stay in the metrics for a while. The stated limit may be too
 * high, so the calls in flight must also have halved. */
static bool
has_backlog_drained(const struct capacity *c, const struct forecast_sample *s)
{
	double workers = s->ready * capacity_limit(c);

	return !s->has_queued && s->peak_active > workers &&
	    s->active <= MIN(workers, s->peak_active / 2);
}

/* Returns true if more replicas would have nothing to do. The symptom then has another cause, or
 * has just ended.
 *
 * A proxy without a limit also has an empty queue. Calls then wait inside the replicas, and take
 * longer. Or the replicas refuse their excess at once, which only a step can tell from a faulty
 * dependency. An empty queue therefore withholds the step only for a while, and again when the
 * symptom is ending by itself. */
static bool
has_free_workers(const struct capacity *c, const struct observation *o,
    const struct forecast_sample *s)
{
	enum { PATIENCE_STEPS = 3 * STEPS_PER_MINUTE }; /* Outlasts a surge and most failovers. */

	/* An overload can take replicas out of service, and a proxy then fails calls at once. */
	if (s->ready < FORECAST_UTILIZATION * o->size)
		return false;
	if (capacity_fails_fast(c, s))
		return true;
	if (c->symptom != SYMPTOM_NONE && c->episode.steps >= PATIENCE_STEPS &&
	    !observation_is_recovering(o))
		return false;
	if (has_backlog_drained(c, s))
		return true;
	return s->is_queue_empty && (s->has_queued || capacity_has_normal_time(c, s));
}

/* Returns the replicas for the present time of a call, or 0 if that time includes a queue. */
static double
measured_need(const struct capacity *c, const struct observation *o,
    const struct forecast_sample *s)
{
	double plan = FORECAST_UTILIZATION * capacity_limit(c);
	double rate = capacity_held_rate(c, o);

	return plan > 0 && sample_omits_wait(s) ? rate * o->recent.call_s / plan : 0;
}

static bool
is_step_due(const struct capacity *c, const struct observation *o, const struct forecast_sample *s)
{
	const struct episode_record *record = &c->record;
	const struct mitigation *m = &c->mitigation;
	/* The undo of a scale-in is the first step, unless the load has grown as well. */
	bool awaits_undo = rule_acts(CONTROL_RULE_UNDO,
	    m->measured_size < record->cause.undo_size &&
		o->demand < SMALL_STEP * record->cause.rate);
	bool has_doubled_twice = m->measured_size >= LARGE_STEP * LARGE_STEP * MAX(record->size, 1);
	/* Full callers hold calls back, so the symptom pauses until they have grown too. */
	bool was_hidden_by_callers = rule_acts(CONTROL_RULE_PROMPT_CALLEE,
	    s->has_waiting_callers && measured_need(c, o, s) > s->tolerance * m->measured_size);

	/* A fault that comes and goes seems to yield to every step, and would multiply the size. */
	if (m->recurrence_steps > 0 && o->recent.good < SMALL_STEP * c->baseline.rate &&
	    !was_hidden_by_callers)
		return false;
	/* Calls that fail at once leave no queue, which could hide the effect of a step. */
	if (symptom_is_collapse(c->symptom))
		return !rule_acts(CONTROL_RULE_COLLAPSE_WITHOUT_WAIT,
		    !record->has_waited && has_doubled_twice);
	return !awaits_undo &&
	    (symptom_is_overload(c->symptom) ? episode_is_confirmed(&c->episode) :
					       capacity_has_lasting_symptom(c, o));
}

/* Returns the size to try against the symptom. It is a multiple of the size that the readings
 * describe, so it stays the same until the replicas of the last step have reported. */
static uint32_t
next_step(const struct capacity *c, const struct observation *o)
{
	const struct reading *r = &o->recent;
	bool is_first = c->mitigation.phase != MITIGATION_IN_PLACE, is_small;
	bool keeps_up = r->failed_share < BAD_FEW && RATE_NOISE * r->good > c->baseline.rate;

	if (symptom_is_only_slowness(c, o))
		is_small = is_first || keeps_up;
	else if (symptom_is_overload(c->symptom))
		is_small = false;
	else
		is_small = r->failed_share < BAD_FEW && (is_first || r->slow_share < BAD_FEW);
	is_small = rule_acts(CONTROL_RULE_SMALL_STEP, is_small);
	return to_replicas((is_small ? SMALL_STEP : LARGE_STEP) * c->mitigation.measured_size);
}

/* Returns the step against a symptom that a callee explains, or 0. At first, only the callee takes
 * one. If the trouble lasts, more workers let those calls succeed that do not need the callee. The
 * trial shows whether there are such calls. */
static uint32_t
step_while_waiting(const struct capacity *c, const struct observation *o,
    const struct forecast_sample *s)
{
	double plan = FORECAST_UTILIZATION * capacity_limit(c), need;

	if (!rule_acts(CONTROL_RULE_LASTING_WAIT, s->callee == CALLEE_KEEPS_WORKERS))
		return 0;
	if (plan == 0 || c->baseline.normal_s == 0)
		return next_step(c, o);
	need = capacity_held_rate(c, o) *
	    time_with_callees_s(c, o, s->waiting_call_s, WAITING_TIME_MAX) / plan;
	return need >= SMALL_STEP * c->mitigation.measured_size ? to_replicas(need) : 0;
}

/* Returns next_step(), unless a measurement shows a better size. */
static uint32_t
choose_step(const struct capacity *c, const struct observation *o, const struct forecast_sample *s)
{
	double plan = FORECAST_UTILIZATION * capacity_limit(c), size = c->mitigation.measured_size;
	double need = measured_need(c, o, s);
	double most = (symptom_stalls_callers(c, o, s) ? CALLEE_STEP : LARGE_STEP) * size;

	if (rule_acts(CONTROL_RULE_DEEPEST_STEP, s->callee != CALLEE_CALM))
		return step_while_waiting(c, o, s);
	/* A time without the queue shows at once how many replicas the calls need. It includes the
	 * wait for a saturated dependency, so the step is bounded, and a trial judges it. */
	if (rule_acts(CONTROL_RULE_MEASURED_STEP, need > s->tolerance * size))
		return to_replicas(bounded(need, SMALL_STEP * size, most));
	/* With few workers, an ordinary wait for one of them makes healthy replicas look full. */
	if (rule_acts(CONTROL_RULE_COMPUTED_LOAD, symptom_is_only_computed(c, o, s)))
		return MIN(next_step(c, o),
		    to_replicas(o->recent.offered * o->recent.call_s / plan));
	return next_step(c, o);
}

struct capacity_report
steps_report(const struct capacity *c, const struct observation *o, const struct forecast_sample *s)
{
	double bad_share = MAX(o->recent.failed_share, o->recent.slow_share);
	double weight = call_mix_weight(c);
	struct capacity_report report = { .rate = o->demand / weight,
		.call_s = call_time_s(c, o, s) * weight,
		.proven = c->baseline.proven,
		.measured_limit = capacity_measured_limit(c),
		.symptom = c->symptom,
		.goodput = o->recent.good,
		.has_free_workers = rule_acts(CONTROL_RULE_FREE_WORKERS, has_free_workers(c, o, s)),
		.severity = 100 * (bad_share + reading_error(&o->recent)),
		.delay_s = observation_delay(o) * FORECAST_STEP_S,
		.min_replicas = MIN(scale_in_floor(c, o, s), s->desired),
		.resting_replicas = c->resting };
	bool is_unstated = capacity_limit(c) == 0 && s->goal_replicas == 0;
	bool is_serious = episode_is_confirmed(&c->episode) || symptom_is_overload(c->symptom);

	/* The alternative to keeping the size is to descend until a symptom shows the limit. */
	if (is_unstated && !rule_acts(CONTROL_RULE_KEPT_SIZE, true))
		report.resting_replicas = report.min_replicas;
	if (c->symptom == SYMPTOM_NONE)
		return report;
	if (rule_acts(CONTROL_RULE_UNDO, is_serious && c->record.cause.undo_size != 0))
		report.undo_replicas = c->record.cause.undo_size;
	if (rule_acts(CONTROL_RULE_STEPS, is_step_due(c, o, s) && !report.has_free_workers))
		report.step_replicas = choose_step(c, o, s);
	return report;
}
