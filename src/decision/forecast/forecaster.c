/* Combines the load model and the capacity estimate into a replica count. It
 * also measures the start-up time, and adjusts the price of a violation with
 * integral control. */
#include "api/row/scaling_spec.h"
#include "decision/forecast/internal.h"

enum {
	GAP_STEPS_MAX = STEPS_PER_MINUTE, /* A shorter gap repeats the next sample. */
	BLIND_STEPS_MAX = 5 * STEPS_PER_MINUTE, /* Outlasts a restart of the monitoring. */
	STARTUP_DEFAULT_S = 60,
	REACTION_STEPS = 3, /* A step to measure, one to decide and one to apply. */
	SURPLUS_STEPS = 15 * STEPS_PER_MINUTE, /* Gains 1% to 2% on the load traces. */
	FEW_CALLS = 2, /* Per second. Health checks and scrapes of an idle service reach this. */
	LONG_CALL_S = 1, /* Calls this long are work, however few they are. */
};
#define LOAD_MAX 1e9
/* The price of a violation times the budget. The bounds limit the spending. All three, and the
 * gain, were fitted on the load traces of `contrib/bench traces`. */
#define PRICE_INITIAL 0.02
#define PRICE_MIN 0.001
#define PRICE_MAX 1.0
#define PRICE_GAIN 0.001
#define BUDGET_SPENT 0.7 /* The rest is for incidents that no headroom prevents. */
/* Hysteresis trades about 3% more replicas for a quarter of the reversals. */
#define SCALE_OUT_ABOVE 1.02
#define SCALE_IN_BELOW 0.85
#define MEAN_TOLERANCE 1.1 /* The HPA's, for a size that follows the mean load. */
/* The share of a replica's limit that the mean load may use: the HPA's customary target, until a
 * day of forecast errors determines the headroom. */
#define UTILIZATION_FIRST_DAY 0.7
#define UTILIZATION_MAX 0.85
#define CPU_SATURATED 0.95

static void
forecaster_init(struct forecaster *f, enum forecast_signal signal, double startup_s)
{
	*f = (struct forecaster){
		.control = { .signal = signal, .startup_s = startup_s, .price = PRICE_INITIAL }
	};
	capacity_init(&f->capacity);
}

struct forecaster *
forecaster_new(void)
{
	struct forecaster *f = mem_alloc(sizeof(*f));

	forecaster_init(f, FORECAST_REQUEST_RATE, -1);
	return f;
}

/* The load */

static bool
observes_calls(const struct forecaster *f, const struct forecast_sample *s)
{
	return f->control.signal != FORECAST_CPU && s->completed >= 0 && s->ready != 0;
}

/* Returns the load of one call per second, in the forecaster's signal. */
static double
load_per_call(const struct forecaster *f, const struct forecast_sample *s)
{
	double calls = f->observation.recent.completed;

	return f->control.signal == FORECAST_METRIC && observes_calls(f, s) && calls > 0 ?
	    s->stated_load / calls :
	    1;
}

/* Returns the arriving load in the forecaster's signal, or -1 if it is unknown. Calls count when
 * they end, so those that only join the backlog are added. */
static double
get_load(const struct forecaster *f, const struct forecast_sample *s)
{
	double load = observes_calls(f, s) ? f->observation.demand : s->completed + s->rejected;

	if (f->control.signal == FORECAST_CPU)
		return s->cpu < 0 || s->ready == 0 ? -1 : MIN(s->cpu * s->ready, LOAD_MAX);
	if (f->control.signal == FORECAST_METRIC)
		load = s->stated_load;
	if (f->control.signal == FORECAST_METRIC ? load < 0 : s->completed < 0)
		return -1;
	if (observes_calls(f, s))
		load += f->observation.backlog_growth * load_per_call(f, s);
	return bounded(load, 0, LOAD_MAX);
}

/* Prefers calls to CPU, which stops rising at saturation. Changing the signal discards the
 * history, so a call rate must be missing for an hour first. */
static enum forecast_signal
choose_signal(const struct forecaster *f, const struct forecast_sample *s, int64_t step)
{
	bool is_lost = s->completed < 0 && f->control.step != 0 &&
	    (double)step - f->control.step > STEPS_PER_HOUR;
	bool expects_calls = f->model.stats.typical > FEW_CALLS / 4.0 ||
	    MAX(f->capacity.latency_s, f->observation.latency_s) >= LONG_CALL_S ||
	    (s->completed < 0 && s->range_s != 0);

	if (s->stated_capacity > 0)
		return FORECAST_METRIC;
	if (s->completed + s->rejected > (s->cpu < 0 ? 0 : FEW_CALLS) || s->drain_s > 0 ||
	    s->latency_s >= LONG_CALL_S || f->control.signal == FORECAST_METRIC)
		return FORECAST_REQUEST_RATE;
	if (f->control.signal == FORECAST_CPU || (s->cpu >= 0 && (!expects_calls || is_lost)))
		return FORECAST_CPU;
	return FORECAST_REQUEST_RATE;
}

/* The start-up time */

static unsigned
horizon_steps(const struct forecaster *f)
{
	double startup_s = f->control.startup_s < 0 ? STARTUP_DEFAULT_S : f->control.startup_s;

	return (unsigned)MIN(startup_s / FORECAST_STEP_S + 0.5 + REACTION_STEPS, HORIZON_STEPS_MAX);
}

/* Times one scale-out at a time, from the decision until its replicas are
 * ready. One slow start, such as on a full cluster, has a limited effect. */
static void
measure_startup(struct forecaster *f, const struct forecast_sample *s, int64_t step)
{
	double *startup_s = &f->control.startup_s, elapsed_s;
	uint32_t desired = s->external != 0 ? s->external : s->desired;

	if (!f->running || desired < f->ordered || (s->constrained && s->external == 0)) {
		f->ordered = 0;
	} else if (f->ordered == 0 && desired > f->last_desired) {
		f->ordered = desired;
		f->ordered_step = step - 1;
	}
	f->last_desired = desired;
	if (f->ordered == 0 || s->ready < f->ordered)
		return;
	f->ordered = 0;
	/* The replicas became ready at some time in the last step. */
	elapsed_s = (double)(step - f->ordered_step - 1) * FORECAST_STEP_S;
	if (*startup_s < 0)
		*startup_s = elapsed_s;
	blend(startup_s, MIN(elapsed_s, 2 * *startup_s + 60), 4);
}

/* The size */

static double
utilization(const struct forecaster *f)
{
	return f->model.stats.steps < STEPS_PER_DAY ? UTILIZATION_FIRST_DAY : UTILIZATION_MAX;
}

/* Returns the load that works off the backlog in time. One that has grown while replicas started
 * gets at least twice as long, so it adds at most half of the load that caused it. */
static double
drain_load(const struct forecaster *f, const struct forecast_sample *s)
{
	return s->backlog <= 0 ? 0 :
				 s->backlog * load_per_call(f, s) /
		MAX(s->drain_s, 2.0 * horizon_steps(f) * FORECAST_STEP_S);
}

/* Sets the loads and the capacity in `out`. Returns the replicas that they need, or -1 if the
 * capacity is unknown. */
static double
size_for_load(const struct forecaster *f, const struct forecast_sample *s, struct forecast *out)
{
	double budget = s->budget > 0 ? s->budget : SPEC_BUDGET_DEFAULT, needed;

	out->signal = (enum forecast_signal)bounded(f->control.signal, 0, FORECAST_METRIC);
	load_model_provision(&f->model, get_load(f, s), f->control.price / budget, horizon_steps(f),
	    out);
	if (out->signal == FORECAST_METRIC) {
		/* The spec's target value has its own headroom. */
		out->basis = FORECAST_BY_SPEC;
		out->per_replica = s->stated_capacity;
		out->provide = MAX(out->load, out->expected);
	} else {
		capacity_estimate(&f->capacity, &f->observation, s, utilization(f), out);
	}
	if (out->basis == FORECAST_NO_BASIS || !(out->per_replica > 0))
		return -1;
	out->drain = drain_load(f, s);
	out->provide += out->drain;
	needed = out->provide / out->per_replica;
	/* CPU also covers work that no call causes. */
	out->cpu_decides = out->signal != FORECAST_METRIC &&
	    s->cpu * s->ready / CPU_SATURATED > needed;
	if (out->cpu_decides)
		needed = s->cpu * s->ready / CPU_SATURATED;
	return needed;
}

/* Returns the size below which the metrics cannot justify a scale-in. */
static double
scale_in_floor(const struct forecaster *f, double needed)
{
	const struct reading *r = &f->observation.load;
	double workers = 0;

	/* Without calls, workers that wait for a dependency look like a falling load. */
	if (f->control.signal == FORECAST_CPU)
		return f->trial.undo_size;
	if (f->control.signal == FORECAST_METRIC || r->steps == 0 || f->capacity.probe.rate != 0)
		return 0;
	/* Long calls must rarely wait for a worker (square-root staffing; see probe.c). */
	if (f->capacity.latency_s >= LONG_CALL_S)
		workers = r->in_service + 2 * sqrt(r->in_service);
	/* Few calls can make the load look low. The usual headroom covers an error of 10%. */
	return MAX(floor(needed * (2 - MEAN_TOLERANCE + 2 * reading_error(r))),
	    round(MIN(workers / MAX(f->capacity.workers, 1), f->trial.undo_size)));
}

/* Adds hysteresis. A surplus that lasts is removed, however small it is. */
static double
choose_replicas(const struct forecaster *f, const struct forecast *out, double needed,
    uint32_t desired)
{
	bool follows_mean = out->basis != FORECAST_BY_CPU &&
	    out->provide * utilization(f) < 1.001 * out->load;
	/* The epsilon keeps rounding errors from adding a replica. */
	double replicas = ceil(needed - 1e-6);

	if (f->capacity.probe.rate != 0 && replicas < desired)
		return replicas;
	if (needed >= (follows_mean ? MEAN_TOLERANCE : SCALE_OUT_ABOVE) * desired ||
	    out->load > (desired + 1e-6) * out->per_replica)
		return ceil(SCALE_OUT_ABOVE * needed);
	if (f->surplus_steps >= SURPLUS_STEPS)
		return MIN(ceil(SCALE_OUT_ABOVE * needed), desired);
	return replicas > SCALE_IN_BELOW * desired ? desired : replicas;
}

/* Learning */

/* Raises the price after a violating minute and lowers it slightly after any other. Violations
 * that headroom cannot prevent are counted, but do not change the price. */
static void
adjust_price(struct forecaster *f, const struct forecast_sample *s, int64_t step)
{
	double *price = &f->control.price;
	double bad = s->completed * MAX(s->slow_share, 0) + s->rejected;
	bool violated, preventable;

	f->calls += s->completed + s->rejected;
	f->bad_calls += bad;
	if (!s->constrained && f->trial.normal.slow <= SLO_SLOW_SHARE &&
	    f->trial.normal.failed == 0)
		f->preventable_calls += bad;
	if (step % STEPS_PER_MINUTE != STEPS_PER_MINUTE - 1)
		return;
	violated = f->bad_calls > SLO_SLOW_SHARE * f->calls;
	preventable = f->preventable_calls > f->bad_calls / 2;
	f->calls = f->bad_calls = f->preventable_calls = 0;
	blend(&f->control.violating, violated, MINUTES_PER_DAY);
	blend(&f->control.unpreventable, violated && !preventable, 30);
	if (s->constrained || (violated && !preventable))
		return;
	/* One minute changes the price by at most a third. */
	*price *= 1 + MIN(PRICE_GAIN / s->budget, 0.33) * (violated - BUDGET_SPENT * s->budget);
	*price = bounded(*price, PRICE_MIN, PRICE_MAX);
}

static void
learn_capacity(struct forecaster *f, const struct forecast_sample *s)
{
	struct observation *o = &f->observation;
	struct trial *t = &f->trial;

	if (f->control.signal == FORECAST_CPU) {
		t->undo_size = t->undo_size == 0 ? s->ready : MIN(t->undo_size, s->desired);
		f->is_limit_unknown = s->ready > 1 && s->ready <= t->undo_size && s->cpu < CPU_BUSY;
	}
	if (!observes_calls(f, s))
		return;
	observation_add(o, s, f->capacity.latency_s);
	if (o->recent.steps == 0)
		return;
	capacity_learn(&f->capacity, o, s, t->replicas != 0);
	trial_step(t, &f->capacity, o, s);
	f->is_limit_unknown = f->control.signal == FORECAST_REQUEST_RATE &&
	    probe_step(&f->capacity, o, s, t->replicas == 0 && t->normal.failed < FAILED_FEW,
		utilization(f)) &&
	    s->ready > 1;
}

void
forecaster_observe(struct forecaster *f, const struct forecast_sample *s)
{
	int64_t step = s->time_s / FORECAST_STEP_S - 1, gap;
	enum forecast_signal signal;
	double needed;

	if (step <= 0 || step == f->seen_step)
		return;
	signal = choose_signal(f, s, step);
	if (signal != f->control.signal)
		forecaster_init(f, signal, f->control.startup_s);
	f->seen_step = step;
	if (s->completed < 0 && s->ready != 0 && signal != FORECAST_CPU)
		trial_step(&f->trial, &f->capacity, NULL, s);
	f->blind_steps = get_load(f, s) < 0 && f->control.step != 0 ? f->blind_steps + 1 : 0;
	if (get_load(f, s) < 0)
		return;
	gap = step - (int64_t)bounded(f->control.step, 0, 0x1p52);
	if (gap < 0 || gap > GAP_STEPS_MAX)
		f->running = false;
	measure_startup(f, s, step);
	if (!f->running)
		f->observation = (struct observation){ 0 };
	learn_capacity(f, s);
	if (!f->running) {
		load_model_resume(&f->model, get_load(f, s), gap);
		gap = 1;
	}
	f->running = true;
	f->control.step = (double)step;
	for (int64_t i = step - gap + 1; i <= step; i++) {
		load_model_step(&f->model, i, get_load(f, s), horizon_steps(f));
		if (signal == FORECAST_REQUEST_RATE && s->budget > 0)
			adjust_price(f, s, i);
	}
	needed = size_for_load(f, s, &(struct forecast){ 0 });
	f->surplus_steps = needed >= 0 && SCALE_OUT_ABOVE * needed <= s->desired - 1.0 ?
	    f->surplus_steps + 1 :
	    0;
	/* Hysteresis must not keep a step that did not help. */
	if (f->trial.replicas != 0)
		f->surplus_steps = SURPLUS_STEPS;
}

bool
forecaster_recommend(const struct forecaster *f, const struct forecast_sample *s,
    struct forecast *ret)
{
	double age = (double)(s->time_s / FORECAST_STEP_S - 1) - f->control.step;
	struct forecast out = { .horizon_s = horizon_steps(f) * FORECAST_STEP_S, .load = -1 };
	double least = trial_floor(&f->trial, &out.activity), replicas = s->desired, needed;

	if (f->running && get_load(f, s) >= 0 && fabs(age) <= GAP_STEPS_MAX) {
		needed = size_for_load(f, s, &out);
		if (needed >= 0)
			replicas = MAX(choose_replicas(f, &out, needed, s->desired),
			    MIN(scale_in_floor(f, needed), s->desired));
		else if (s->backlog > 0)
			replicas = MAX(replicas, 1);
	} else if (out.activity != FORECAST_RELIEVES && out.activity != FORECAST_OVERLOADED) {
		if (f->blind_steps < BLIND_STEPS_MAX || s->ready == 0 ||
		    round(f->trial.undo_size) <= s->desired)
			return false;
		out.activity = FORECAST_RESTORES;
		least = round(f->trial.undo_size);
	}
	if (f->trial.replicas != 0)
		least = MAX(least, s->desired);
	else if (out.activity == FORECAST_STEADY)
		out.activity = f->capacity.held.rate != 0 ? FORECAST_NO_HELP :
		    f->capacity.probe.rate != 0		  ? FORECAST_PROBES :
		    f->is_limit_unknown			  ? FORECAST_UNKNOWN_LIMIT :
							    FORECAST_STEADY;
	out.is_sized = out.basis != FORECAST_NO_BASIS || least > 0 || s->backlog > 0;
	out.replicas = (uint32_t)bounded(MAX(replicas, least), 0, SCALE_REPLICAS_MAX);
	out.budget_unmet = s->budget > 0 && f->control.violating > s->budget &&
	    (f->control.price > 0.9 * PRICE_MAX || f->control.unpreventable > 0.25);
	*ret = out;
	return true;
}
