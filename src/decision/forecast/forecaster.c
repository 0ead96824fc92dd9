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
	REACTION_STEPS = 3, /* Added to the start-up time for the horizon. */
};
#define LOAD_MAX 1e9
/* The bounds of the price times the budget limit the spending. */
#define PRICE_MIN 0.001
#define PRICE_MAX 0.4
#define SCALE_OUT_ABOVE 1.02
#define SCALE_IN_BELOW 0.85

static void
forecaster_init(struct forecaster *f, enum forecast_signal signal, double startup_s)
{
	*f = (struct forecaster){ .control = { .signal = signal,
		.startup_s = startup_s } };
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
	return s->completed < 0 ? -1 : MIN(s->completed + s->rejected, LOAD_MAX);
}

/* Prefers calls, because CPU stops rising at saturation. Changing the signal
 * discards the history, so a call rate must be missing for an hour first. A few
 * calls, such as a worker's health checks, do not explain the CPU usage. */
static void
choose_signal(struct forecaster *f, const struct forecast_sample *s, int64_t step)
{
	enum forecast_signal signal = FORECAST_REQUEST_RATE;

	if (s->completed + s->rejected <= (s->cpu < 0 ? 0 : 2)) {
		bool lost = s->completed < 0 &&
		    (double)step - f->control.step > 60 * STEPS_PER_MINUTE;

		if (s->cpu < 0 || (f->model.stats.typical > 0.5 && !lost))
			return;
		signal = FORECAST_CPU;
	}
	if (signal != f->control.signal)
		forecaster_init(f, signal, f->control.startup_s);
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
	double *price = &f->capacity.now.price;
	double bad = s->completed * MAX(s->slow_share, 0) + s->rejected;
	bool violated, preventable;

	f->calls += s->completed + s->rejected;
	f->bad_calls += bad;
	if (!s->constrained && capacity_may_be_short(&f->capacity, s))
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
	*price *= 1 + MIN(0.0003 / s->budget, 0.1) * (violated - 0.7 * s->budget);
	*price = bounded(*price, PRICE_MIN, PRICE_MAX);
}

void
forecaster_observe(struct forecaster *f, const struct forecast_sample *s)
{
	int64_t step = s->time_s / FORECAST_STEP_S - 1, gap;
	double load;

	if (step <= 0 || (f->running && (double)step == f->control.step))
		return;
	choose_signal(f, s, step);
	load = get_load(f, s);
	if (load < 0)
		return;
	gap = step - (int64_t)bounded(f->control.step, 0, 0x1p52);
	if (gap < 0 || gap > GAP_STEPS_MAX)
		f->running = false;
	measure_startup(f, s, step);
	if (!f->running) {
		load_model_resume(&f->model, load, gap);
		f->history = (struct range_history){ 0 };
		gap = 1;
	}
	f->running = true;
	f->control.step = (double)step;
	for (int64_t i = step - gap + 1; i <= step; i++) {
		load_model_step(&f->model, i, load, horizon_steps(f));
		if (f->control.signal == FORECAST_CPU)
			continue;
		capacity_learn(&f->capacity, &f->history, s);
		if (s->budget > 0)
			adjust_price(f, s, i);
	}
}

/* Adds hysteresis, which trades about 3% more replicas for a quarter of the
 * reversals. An estimate from throughput already has a margin for noise. */
static uint32_t
choose_replicas(enum forecast_basis basis, double needed, double needed_now,
    uint32_t desired)
{
	double threshold = basis == FORECAST_BY_THROUGHPUT ? 1.1 : SCALE_OUT_ABOVE;
	/* The epsilon keeps rounding errors from adding a replica. */
	double replicas = ceil(needed - 1e-6);

	if (needed >= threshold * desired || needed_now > desired + 1e-6)
		replicas = ceil(SCALE_OUT_ABOVE * needed);
	else if (replicas > SCALE_IN_BELOW * desired)
		replicas = desired;
	return (uint32_t)bounded(replicas, 0, SCALE_REPLICAS_MAX);
}

bool
forecaster_recommend(const struct forecaster *f, const struct forecast_sample *s,
    struct forecast *ret)
{
	double load = get_load(f, s);
	double age = (double)(s->time_s / FORECAST_STEP_S - 1) - f->control.step;
	double budget = s->budget > 0 ? s->budget : SPEC_BUDGET_DEFAULT;
	const struct capacity *capacity = &f->capacity;
	struct forecast out = { .horizon_s = horizon_steps(f) * FORECAST_STEP_S,
		.signal = f->control.signal == FORECAST_CPU ? FORECAST_CPU :
		FORECAST_REQUEST_RATE };

	if (!f->running || load < 0 || fabs(age) > GAP_STEPS_MAX)
		return false;
	load_model_provision(&f->model, load, capacity->now.price / budget,
	    horizon_steps(f), &out);
	capacity_estimate(capacity, s, &out);
	out.budget_unmet = s->budget > 0 && f->control.violating > s->budget &&
	    (capacity->now.price > 0.9 * PRICE_MAX || f->control.unpreventable > 0.25);
	if (out.basis != FORECAST_NO_BASIS) {
		/* CPU also covers work that no call causes. */
		double by_cpu = s->cpu * s->ready / 0.95;
		double needed_now = MAX(load / out.per_replica, by_cpu);

		out.cpu_decides = by_cpu > out.provide / out.per_replica;
		out.replicas = choose_replicas(out.basis,
		    MAX(out.provide / out.per_replica, needed_now), needed_now, s->desired);
		if (load > 0 && capacity_is_in_doubt(capacity))
			out.replicas = MAX(out.replicas, s->desired);
	}
	*ret = out;
	return true;
}
