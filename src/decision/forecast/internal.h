/* The forecaster's state. Each part that is checkpointed has members of a single width, so
 * that checkpoint.c can encode it as an array. Its flags are therefore doubles, 0 or 1. */
#pragma once

#include <math.h>

#include "api/row/row.h"
#include "decision/forecast/forecast.h"

enum {
	STEPS_PER_MINUTE = 60 / FORECAST_STEP_S,
	STEPS_PER_HOUR = 60 * STEPS_PER_MINUTE,
	MINUTES_PER_DAY = 1440,
	STEPS_PER_DAY = MINUTES_PER_DAY * STEPS_PER_MINUTE,
	FEATURES = 10, /* Listed in predict(). */
	ERROR_BUCKETS = 48, /* See bucket_edge(). */
	PENDING_MINUTES = 16, /* Exceeds the longest horizon. */
	HORIZON_STEPS_MAX = 14 * STEPS_PER_MINUTE,
	COLD_START_STEPS = 30 * STEPS_PER_MINUTE, /* Two refits of the regression. */
	BAD_CALLS_MIN = 3, /* Fewer can be chance. */
};
#define SLO_SLOW_SHARE 0.01 /* An SLO limits the p99. */
/* Provisioned load / current load, while errors are unknown. It is just below the headroom
 * of the HPA at its customary target of 70%. */
#define COLD_HEADROOM 1.3

/* Moves an exponentially weighted mean over about `samples` toward `value`. */
static inline void
blend(double *mean, double value, double samples)
{
	*mean += (value - *mean) / samples;
}

static inline double
bounded(double x, double low, double high)
{
	return MIN(MAX(x, low), high);
}

/* The load model works on x = sqrt(load), which stabilizes the variance. */
struct load_statistics {
	double steps; /* Steps learned so far. */
	double typical; /* Mean load over three days; not a square root. */
	double mean_1h;
	double error_15m, error_1d; /* Mean prediction errors. */
	double xx[FEATURES][FEATURES], xy[FEATURES]; /* The normal equations. */
};
struct load_errors { /* A decaying histogram of error / spread. */
	float count[ERROR_BUCKETS];
};
struct load_profiles { /* 16-bit floats. 0 means unknown. */
	uint16_t daily[MINUTES_PER_DAY]; /* x by minute of the day, in UTC; see update_daily(). */
	uint16_t hourly[60]; /* x - mean_1h by minute of the hour. */
	uint16_t error_daily[MINUTES_PER_DAY / 5], error_hourly[60];
};
struct prediction { /* Kept until its horizon has passed. */
	float feature[FEATURES], level, expected, spread, actual;
	uint32_t remaining; /* Steps until it is scored; 0 = unused. */
};
struct load_model {
	struct load_statistics stats;
	struct load_errors errors;
	struct load_profiles profiles;
	/* The rest is rebuilt after a gap. */
	double recent[3]; /* x of the last steps, newest first. */
	double level, mean_2m, mean_15m, peak_10m, minute_mean, last_minute_mean;
	double daily_last, hourly_last; /* The profiles' values for the last minute. */
	double weight[FEATURES];
	float above[ERROR_BUCKETS]; /* Share of the errors above each bucket. */
	struct prediction pending[PENDING_MINUTES];
	double expected, seasonal, spread; /* The latest prediction. */
};

/* Restarts the short-term state at `load`, for the first step or after a gap. */
void load_model_resume(struct load_model *model, double load, int64_t gap_steps);
/* Learns the load of `step`, counted from the epoch, and predicts the peak of
 * the next `horizon` steps. */
void load_model_step(struct load_model *model, int64_t step, double load, unsigned horizon);
/* Sets the loads and `cold_start` in `ret`. At a `price` of 10, a violation costs
 * as much as serving ten times the typical load for the same time. */
void load_model_provision(const struct load_model *model, double load, double price,
    unsigned horizon, struct forecast *ret);

/* Observing the calls (observation.c) */

struct reading { /* Exponentially weighted means. Rates are totals per second. */
	double steps; /* The length of the mean. */
	double completed, good, rejected, slow;
	double in_service; /* The rate times the latency (Little's law); 0 if that is unknown. */
	double cpu; /* Summed over the replicas; 0 if it is unknown. */
	double size; /* The most replicas that may have served the calls. */
	double calls; /* The number behind the means. */
};

struct observation {
	struct reading recent; /* As short as possible, to find symptoms. */
	struct reading load; /* Precise enough to size for. */
	struct reading usual; /* At least some minutes. */
	double latency_s; /* Of `recent`, or the last known one; 0 = none. */
	double demand; /* Offered calls per second. It rises at once, and falls with a delay. */
	double demand_steps; /* Since the load last matched it. */
	double backlog, backlog_growth; /* Calls, and calls per second. */
	double lag_steps; /* Until the samples describe only a new size. */
	double ready; /* In the last sample; 0 = there was none. */
	double largest, largest_steps; /* The largest size within the lag, and its expiry. */
	double mean_size; /* Over the lag. */
	double steps; /* Since the first sample. */
	double steady_steps; /* Since the size last changed. */
	double shrunk_steps; /* Since the size last fell; 0 = never. */
	double period_sum, period_steps, period_mean, periods; /* Of the load, by minute. */
	/* The relative variance of the load's mean over a period, times that period. */
	double dispersion_s;
};

/* Adds a sample whose call rate is known and that has ready replicas. `service_s` is the
 * latency without a queue, or 0. */
void observation_add(struct observation *o, const struct forecast_sample *sample, double service_s);

/* Returns the steps after a change of size until `recent` describes only the new one. */
static inline double
observation_delay(const struct observation *o)
{
	return o->lag_steps + 2 * (o->recent.steps - 1);
}

/* Returns the relative standard error of the rate and the latency, as for a Poisson count. */
static inline double
reading_error(const struct reading *r)
{
	return 1 / sqrt(MAX(r->calls, 1));
}

static inline double
reading_offered(const struct reading *r)
{
	return r->completed + r->rejected;
}

/* Returns the share of the offered calls that failed or were rejected. */
static inline double
reading_failed(const struct reading *r)
{
	return r->good < reading_offered(r) ? 1 - r->good / reading_offered(r) : 0;
}

/* Returns the share of the completed calls that were slower than the SLO. */
static inline double
reading_slow(const struct reading *r)
{
	return r->completed > 0 ? r->slow / r->completed : 0;
}

/* The capacity of a replica (capacity.c) */

/* Up to this share of failed calls, the rest still show the latency and cost of a call. */
#define FAILED_FEW 0.05
#define SLOW_FACTOR 2.0 /* Calls that take this much longer wait as long as they are served. */
#define CPU_BUSY 0.45 /* The HPA's customary target is then about half as high again. */
/* A worker also accepts, parses and writes, which the application's timer does not cover. */
#define OVERHEAD_S 0.003

struct record { /* Calls per second that a replica has served, and their latency. */
	double rate, latency_s;
};
struct knees { /* The highest load per replica that meets the SLO. */
	double cpu;
	struct record throughput; /* Its rate is 0 until the SLO has been violated. */
};
struct capacity {
	/* The highest throughput ever, and the highest since calls became slower than that. */
	struct record best, slower;
	struct record initial; /* The mean rate before Regent changed the size; 0 = void. */
	double is_initial_tested;
	struct record held; /* The rate above which more replicas did not help; 0 = none. */
	double ceiling; /* A rate at which a scale-in caused a symptom; 0 = none. */
	double workers; /* The most concurrent calls of a replica without a symptom. */
	double sees_queue; /* The latency has shown an overload. */
	struct record settled; /* At the last size that the readings described fully. */
	double settled_size;
	double queued_rate; /* The rate of a replica that has its own queue; 0 = it has none. */
	double latency_s; /* The latest that neither failures nor a trial distort. */
	struct knees knees;
	double served, busy; /* Two-minute means of calls/s and of summed CPU. */
	double last_cpu;
	struct record probe; /* The mean rate of the current scale-in experiment; 0 = none. */
	double probed_size; /* At which an experiment has concluded, until that size changes. */
	double probe_steps; /* Since its last step, or since the last experiment. */
	double probe_delay; /* Steps between experiments. */
};

/* Returns the rate of a record, lowered if calls now take longer and so hold more workers. */
static inline double
record_rate(struct record r, double latency_s)
{
	return r.latency_s > 0 && latency_s > r.latency_s ? r.rate * r.latency_s / latency_s :
							    r.rate;
}

/* Sets the initial estimates. */
void capacity_init(struct capacity *c);
/* Learns the throughput, the latency and the CPU cost of a call. */
void capacity_learn(struct capacity *c, const struct observation *o,
    const struct forecast_sample *sample, bool in_trial);
/* Moves the knees toward the load at which the SLO is just met. */
void capacity_learn_knees(struct capacity *c, const struct observation *o,
    const struct forecast_sample *sample);
/* Returns the calls per second that a replica is known to be able to serve if they take
 * `latency_s`, or 0. */
double capacity_limit_at(const struct capacity *c, double latency_s);
/* Returns that limit for the current latency. */
double capacity_limit(const struct capacity *c);
/* Returns the mean calls per second to plan for a replica, if it may use `utilization` of
 * its limit. */
double capacity_planned_rate(const struct capacity *c, const struct observation *o,
    double utilization);
/* Sets the basis and the capacity per replica in `ret`, whose loads are set. Raises `provide`
 * so that the mean load does not exceed the planned rate. */
void capacity_estimate(const struct capacity *c, const struct observation *o,
    const struct forecast_sample *sample, double utilization, struct forecast *ret);

/* Scale-in experiments (probe.c) */

/* Starts, continues or ends an experiment. Returns true if a replica may have spare capacity
 * that no safe experiment can show. */
bool probe_step(struct capacity *c, const struct observation *o,
    const struct forecast_sample *sample, bool is_healthy, double utilization);

/* Scale-out trials (trial.c) */

struct normal { /* What a service shows that needs no more replicas. */
	double latency_s, scrape_s;
	double failed, slow; /* Shares that more replicas did not lower. */
	double background; /* A small share of failures that outlasts such a verdict. */
	double load; /* Offered calls per second. */
};
struct trial {
	struct normal normal;
	double replicas; /* The least that the trial needs; 0 = no trial. */
	double last_replicas; /* Those of the trial before. */
	double symptom; /* The worst enum symptom of the trial. */
	double first_size, first_good; /* Replicas and goodput before the first step. */
	struct knees first_knees;
	struct record first_best;
	struct reading before; /* At the size before the last step. */
	double before_latency_s;
	double has_stalled; /* Scrapes have, since the last step was taken. */
	double rounds; /* Steps that have been judged. */
	double round_steps, arrived_steps; /* Since the last step was taken, and was ready. */
	double healthy_steps; /* Since the last symptom. */
	double has_helped, was_saturated; /* A step had an effect; throughput followed it. */
	double is_relapse; /* A scale-in caused the symptom. */
	double ended_steps; /* Since a trial last found a symptom's cause; 0 = never. */
	double retry_steps, retry_delay; /* Until, and between, trials of what did not help. */
	double undo_size; /* The size that the target had before it was autoscaled. */
};

/* Advances the trial by a step. Without a call rate, `o` is NULL. */
void trial_step(struct trial *t, struct capacity *c, const struct observation *o,
    const struct forecast_sample *sample);
/* Returns the fewest replicas that the trial allows, and sets what it is doing. */
double trial_floor(const struct trial *t, enum forecast_activity *ret_activity);

/* The whole (forecaster.c) */

struct control {
	double step; /* The last step that had a load; 0 = none. */
	double signal; /* An enum forecast_signal. */
	double startup_s; /* Time until new replicas are ready; negative = unknown. */
	double price; /* Of a violation, times the budget. */
	double violating; /* Share of violating minutes over about a day. */
	double unpreventable; /* Share, over half an hour, that headroom could not prevent. */
};
struct forecaster {
	struct load_model model;
	struct capacity capacity;
	struct trial trial;
	struct control control;
	/* The rest is not checkpointed. */
	struct observation observation;
	int64_t seen_step; /* The last step that had a sample. */
	unsigned blind_steps; /* Consecutive steps without a load, after one with a load. */
	unsigned surplus_steps; /* Consecutive steps that needed fewer replicas. */
	bool running; /* The model's short-term state is valid. */
	bool is_limit_unknown; /* The last result of probe_step(). */
	double calls, bad_calls, preventable_calls; /* Of the current minute. */
	uint32_t last_desired, ordered; /* `ordered` replicas are starting; 0 = none. */
	int64_t ordered_step;
};
_Static_assert(sizeof(struct forecaster) <= FORECAST_STATE_MAX, "state per target");
