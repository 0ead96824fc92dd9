/* Combines the load model and the capacity estimate into a replica count. It
 * also measures the start-up time, and adjusts the price of a violation with
 * integral control. */
#include <math.h>

#include "api/row/scaling_spec.h"
#include "decision/decision.h"
#include "decision/forecast/internal.h"

enum {
	GAP_STEPS_MAX = STEPS_PER_MINUTE, /* A shorter gap repeats the next sample. */
	STARTUP_DEFAULT_S = 60,
	SURPLUS_STEPS = 15 * STEPS_PER_MINUTE,
	REACTION_STEPS = 3, /* Added to the start-up time for the horizon. */
};
#define LOAD_MAX 1e9
/* The bounds of the price times the budget limit the spending. */
#define PRICE_INITIAL 0.02
#define PRICE_MIN 0.001
#define PRICE_MAX 1.0
#define SCALE_OUT_ABOVE 1.02
#define SCALE_IN_BELOW 0.85

static void
forecaster_init(struct forecaster *f, enum forecast_signal signal, double startup_s)
{
	*f = (struct forecaster){ .control = { .signal = signal,
		.startup_s = startup_s, .price = PRICE_INITIAL } };
	capacity_init(&f->capacity);
}

struct forecaster *
forecaster_new(void)
{
	struct forecaster *f = mem_alloc(sizeof(*f));

	forecaster_init(f, FORECAST_REQUEST_RATE, -1);
	return f;
}

/* Returns the load in the forecaster's signal, or -1 if it is unknown. */
static double
get_load(const struct forecaster *f, const struct forecast_sample *s)
{
	if (f->control.signal == FORECAST_CPU)
		return s->cpu < 0 || s->ready == 0 ? -1 : MIN(s->cpu * s->ready, LOAD_MAX);
	if (s->completed < 0)
		return -1;
	return MIN(s->ready == 0 ? s->completed + s->rejected : f->observation.demand, LOAD_MAX);
}

/* Prefers calls, because CPU stops rising at saturation. Changing the signal
 * discards the history, so a call rate must be missing for an hour first. A few
 * calls, such as a worker's health checks, do not explain the CPU usage. */
static void
choose_signal(struct forecaster *f, const struct forecast_sample *s, int64_t step)
{
	bool on_calls = f->control.signal == FORECAST_REQUEST_RATE;
	bool is_lost = s->completed < 0 && f->control.step != 0 &&
	    (double)step - f->control.step > 60 * STEPS_PER_MINUTE;
	bool had_calls = f->model.stats.typical > 0.5 || f->capacity.latency_s >= 1 ||
	    f->observation.latency_s >= 1 || (s->completed < 0 && s->range_s != 0);

	if (s->completed + s->rejected > (s->cpu < 0 ? 0 : 2) || s->latency_s >= 1) {
		if (!on_calls)
			forecaster_init(f, FORECAST_REQUEST_RATE, f->control.startup_s);
	} else if (on_calls && s->cpu >= 0 && (!had_calls || is_lost)) {
		forecaster_init(f, FORECAST_CPU, f->control.startup_s);
	}
}

static unsigned
horizon_steps(const struct forecaster *f)
{
	double startup_s = f->control.startup_s < 0 ? STARTUP_DEFAULT_S :
	    f->control.startup_s;

	return (unsigned)MIN(startup_s / FORECAST_STEP_S + 0.5 + REACTION_STEPS,
	    HORIZON_STEPS_MAX);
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

/* Raises the price after a violating minute and lowers it slightly after any
 * other, which balances at 70% of the budget. Violations that headroom cannot
 * prevent are counted, but do not change the price. */
static void
adjust_price(struct forecaster *f, const struct forecast_sample *s, int64_t step)
{
	double *price = &f->control.price;
	double bad = s->completed * MAX(s->slow_share, 0) + s->rejected;
	bool violated, preventable;

	f->calls += s->completed + s->rejected;
	f->bad_calls += bad;
	if (!s->constrained && f->trial.normal.slow == 0 && f->trial.normal.failed == 0)
		f->preventable_calls += bad;
	if (step % STEPS_PER_MINUTE != STEPS_PER_MINUTE - 1)
		return;
	violated = f->bad_calls > 0.01 * f->calls;
	preventable = f->preventable_calls > f->bad_calls / 2;
	f->calls = f->bad_calls = f->preventable_calls = 0;
	blend(&f->control.violating, violated, MINUTES_PER_DAY);
	blend(&f->control.unpreventable, violated && !preventable, 30);
	if (s->constrained || (violated && !preventable))
		return;
	*price *= 1 + MIN(0.001 / s->budget, 0.33) * (violated - 0.7 * s->budget);
	*price = bounded(*price, PRICE_MIN, PRICE_MAX);
}

/* Returns the share of a replica's limit that the mean load may use. */
static double
utilization(const struct forecaster *f)
{
	return f->model.stats.steps < STEPS_PER_DAY ? TUNE("U1", 0.7) : TUNE("U2", 0.85);
}

/* Sets the loads and the capacity in `out`, and the replicas that they need. Returns false if
 * the capacity is unknown. */
static bool
size_for_load(const struct forecaster *f, const struct forecast_sample *s, struct forecast *out,
    double *ret_needed)
{
	double budget = s->budget > 0 ? s->budget : SPEC_BUDGET_DEFAULT;
	/* CPU also covers work that no call causes. */
	double by_cpu = s->cpu * s->ready / 0.95;

	load_model_provision(&f->model, get_load(f, s), f->control.price / budget,
	    horizon_steps(f), out);
	capacity_estimate(&f->capacity, s, utilization(f), out);
	if (out->basis == FORECAST_NO_BASIS)
		return false;
	out->cpu_decides = by_cpu > out->provide / out->per_replica;
	*ret_needed = MAX(out->provide / out->per_replica, by_cpu);
	if (out->signal == FORECAST_CPU && out->load > 0)
		*ret_needed = MAX(*ret_needed, MIN(f->trial.undo_size,
		    out->load / utilization(f) / f->capacity.peak.best.rate));
	return true;
}

static void
learn_capacity(struct forecaster *f, const struct forecast_sample *s)
{
	struct observation *o = &f->observation;

	if (s->ready == 0)
		return;
	if (f->control.signal == FORECAST_CPU) {
		records_add(&f->capacity.peak, s->cpu, 0);
		f->trial.undo_size = MAX(f->trial.undo_size, s->ready);
		return;
	}
	capacity_learn(&f->capacity, o, s, f->trial.replicas != 0);
	trial_step(&f->trial, &f->capacity, o, s);
	capacity_probe(&f->capacity, o, s, f->trial.replicas == 0 && f->trial.normal.failed < 0.05,
	    utilization(f));
}

void
forecaster_observe(struct forecaster *f, const struct forecast_sample *s)
{
	int64_t step = s->time_s / FORECAST_STEP_S - 1, gap;
	bool is_partial;

	if (step <= 0 || step == f->seen_step)
		return;
	choose_signal(f, s, step);
	f->seen_step = step;
	if (get_load(f, s) < 0) {
		if (f->control.signal == FORECAST_REQUEST_RATE && s->ready != 0)
			trial_step(&f->trial, &f->capacity, NULL, s);
		return;
	}
	gap = step - (int64_t)bounded(f->control.step, 0, 0x1p52);
	if (gap < 0 || gap > GAP_STEPS_MAX)
		f->running = false;
	measure_startup(f, s, step);
	if (!f->running)
		f->observation = (struct observation){ 0 };
	/* The calls may have begun, or become visible, late in the step. */
	is_partial = f->observation.steady_steps == 0 && f->observation.usual.steps == 0;
	if (f->control.signal == FORECAST_REQUEST_RATE && s->ready != 0)
		observation_add(&f->observation, s);
	if (!f->running) {
		load_model_resume(&f->model, get_load(f, s), gap);
		gap = 1;
	}
	f->running = true;
	f->control.step = (double)step;
	if (!is_partial || f->control.signal == FORECAST_CPU)
		learn_capacity(f, s);
	for (int64_t i = step - gap + 1; i <= step; i++) {
		load_model_step(&f->model, i, get_load(f, s), horizon_steps(f));
		if (f->control.signal != FORECAST_CPU && s->budget > 0)
			adjust_price(f, s, i);
	}
	f->surplus_steps = f->needed <= s->desired - 1.0 ? f->surplus_steps + 1 : 0;
	f->needed = INFINITY;
	if (size_for_load(f, s, &(struct forecast){ 0 }, &f->needed))
		f->needed *= SCALE_OUT_ABOVE;
}

/* Adds hysteresis, which trades about 3% more replicas for a quarter of the
 * reversals. A surplus that lasts is removed, however small it is. */
static uint32_t
choose_replicas(const struct forecaster *f, const struct forecast *out, double needed,
    uint32_t desired)
{
	double threshold = out->provide * utilization(f) < out->load * 1.001 ? TUNE("OUT", 1.1) :
	    SCALE_OUT_ABOVE;
	/* The epsilon keeps rounding errors from adding a replica. */
	double replicas = ceil(needed - 1e-6);

	if (f->capacity.probe_rate != 0 && replicas < desired)
		return (uint32_t)replicas;
	if (needed >= threshold * desired || out->load > (desired + 1e-6) * out->per_replica)
		replicas = ceil(SCALE_OUT_ABOVE * needed);
	else if (replicas > desired || (replicas > SCALE_IN_BELOW * desired &&
	    f->surplus_steps < SURPLUS_STEPS))
		replicas = desired;
	return (uint32_t)bounded(replicas, 0, SCALE_REPLICAS_MAX);
}

bool
forecaster_recommend(const struct forecaster *f, const struct forecast_sample *s,
    struct forecast *ret)
{
	double age = (double)(s->time_s / FORECAST_STEP_S - 1) - f->control.step, needed, floor;
	struct forecast out = { .horizon_s = horizon_steps(f) * FORECAST_STEP_S,
		.signal = f->control.signal == FORECAST_CPU ? FORECAST_CPU :
		FORECAST_REQUEST_RATE, .replicas = s->desired };

	floor = trial_floor(&f->trial, &out.activity);
	if (!f->running || get_load(f, s) < 0 || fabs(age) > GAP_STEPS_MAX) {
		if (out.activity != FORECAST_RELIEVES)
			return false;
	} else if (size_for_load(f, s, &out, &needed)) {
		out.replicas = choose_replicas(f, &out, needed, s->desired);
	}
	out.budget_unmet = s->budget > 0 && f->control.violating > s->budget &&
	    (f->control.price > 0.9 * PRICE_MAX || f->control.unpreventable > 0.25);
	if (out.activity == FORECAST_RELIEVES || out.activity == FORECAST_TESTS_LIMIT)
		floor = MAX(floor, s->desired);
	out.replicas = (uint32_t)bounded(floor, out.replicas, SCALE_REPLICAS_MAX);
	*ret = out;
	return true;
}
