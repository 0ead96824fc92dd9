/* The forecaster's state. Each part that is checkpointed has members of a
 * single width, so that checkpoint.c can encode it as an array. */
#pragma once

#include <math.h>

#include "decision/forecast/forecast.h"

enum {
	STEPS_PER_MINUTE = 60 / FORECAST_STEP_S,
	MINUTES_PER_DAY = 1440,
	STEPS_PER_DAY = MINUTES_PER_DAY * STEPS_PER_MINUTE,
	FEATURES = 10,
	ERROR_BUCKETS = 48,
	PENDING_MINUTES = 16, /* Exceeds the longest horizon. */
	HORIZON_STEPS_MAX = 14 * STEPS_PER_MINUTE,
	COLD_START_STEPS = 30 * STEPS_PER_MINUTE,
};
#define COLD_HEADROOM 1.3 /* Provisioned load / current load, while errors are unknown. */

#include <stdlib.h>
#define TUNE(name, x) ({ static double v_ = -1; if (v_ < 0) v_ = getenv(name) ? atof(getenv(name)) : (x); v_; })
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
	uint16_t daily[MINUTES_PER_DAY]; /* x by minute of the day, in UTC. */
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
	double level, mean_2m, mean_15m, peak_10m, minute_mean;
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
void load_model_step(struct load_model *model, int64_t step, double load,
    unsigned horizon);
/* Sets the loads and `cold_start` in `ret`. At a `price` of 10, a violation costs
 * as much as serving ten times the typical load for the same time. */
void load_model_provision(const struct load_model *model, double load, double price,
    unsigned horizon, struct forecast *ret);

/* Observing the service (observation.c) */

struct reading { /* Means over the last `steps` steps. Rates are totals per second. */
	double steps;
	double completed, good, rejected, slow;
	double in_service; /* The rate times the latency; 0 if the latency is unknown. */
	double cpu; /* Summed over the replicas; 0 if it is unknown. */
	double size; /* The most replicas that may have served the calls. */
	double calls; /* The number behind the means. */
};

struct observation {
	struct reading recent; /* The shortest period with enough calls to mean something. */
	struct reading usual; /* Some minutes. */
	double latency_s; /* Of `recent`, or the last known one. */
	double lag_steps; /* Until the samples describe only a new size. */
	double largest, largest_steps; /* The most replicas that `recent` may describe. */
	double last_ready, steady_steps; /* Since the size last changed. */
	struct reading load; /* Between the two: enough calls to size for. */
	double demand, demand_steps; /* Offered calls per second, and their age. */
	double period_sum, period_steps, period_mean, periods; /* Of the load, by minute. */
	double dispersion_s; /* The variance of the relative load, times its duration. */
};

/* Adds a sample whose call rate is known, and that has ready replicas. */
void observation_add(struct observation *o, const struct forecast_sample *sample);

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

/* The capacity of a replica (capacity.c) */

struct record { /* Calls per second that a replica has served, and their latency. */
	double rate, latency_s;
};
struct records {
	struct record best, slower; /* `slower` applies while calls take longer than in `best`. */
};
struct knees { /* The highest load per replica that meets the SLO. */
	double cpu, rate; /* The rate is 0 until the SLO has been violated. */
};
struct capacity {
	struct records peak; /* The highest throughput, which is at most the true limit. */
	struct records confirmed; /* Mean rates at which more replicas changed nothing. */
	double untested_rate; /* The initial rate, until a trial has tested it. */
	double is_tested, sees_queue; /* 0 or 1. The latter if latency has shown an overload. */
	double ceiling; /* A rate at which replicas were overloaded; 0 = none. */
	double latency_s; /* The latest that failed calls do not distort. */
	struct knees knees;
	double served, busy; /* Two-minute means of calls/s and of summed CPU. */
	double last_cpu;
	double probe_rate; /* The mean rate of the current experiment; 0 = none. */
	double probe_steps; /* Since its last step, or since the last experiment. */
	double probe_delay; /* Steps between experiments. */
};

/* Sets the initial estimates. */
void capacity_init(struct capacity *c);
/* Adds a rate per replica to the records. */
void records_add(struct records *records, double rate, double latency_s);
/* Returns the highest recorded rate that a replica can repeat at this latency. */
double records_rate(const struct records *records, double latency_s);
/* Returns the calls per second that a replica has recently served at least. */
double capacity_served_rate(const struct observation *o);
/* Learns the throughput and the CPU cost of a call. */
void capacity_learn(struct capacity *c, const struct observation *o,
    const struct forecast_sample *sample, bool in_trial);
/* Moves the knees toward the load at which the SLO is just met. */
void capacity_learn_knees(struct capacity *c, const struct observation *o,
    const struct forecast_sample *sample);
/* Returns the calls per second that a replica is known to be able to serve, or 0. */
double capacity_limit(const struct capacity *c);
/* Starts, continues or ends a scale-in experiment. */
void capacity_probe(struct capacity *c, const struct observation *o,
    const struct forecast_sample *sample, bool is_healthy, double utilization);
/* Sets the basis and the capacity per replica in `ret`, whose loads are set. Raises `provide`
 * so that the mean load uses at most `utilization` of the limit. */
void capacity_estimate(const struct capacity *c, const struct forecast_sample *sample,
    double utilization, struct forecast *ret);

/* Scale-out trials (trial.c) */

struct normal { /* What a service shows that needs no more replicas. */
	double latency_s, scrape_s;
	double failed, slow; /* Shares that more replicas did not lower. */
};
struct trial {
	struct normal normal;
	double replicas; /* The least that the trial needs; 0 = no trial. */
	double severity; /* The worst enum symptom of the trial. */
	struct reading before; /* At the size before the last step. */
	double before_latency_s;
	double first_size, first_load, first_good; /* Before the trial. */
	double best_goodput; /* Per replica, during the trial. */
	double arrived_steps; /* Since the replicas of the last step became ready. */
	double healthy_steps; /* Since the last symptom. */
	double helped; /* 1 if a step has improved something. */
	struct knees knees; /* Before the trial. */
	double retry_steps, retry_delay; /* Until, and between, trials of what did not help. */
	double undo_size; /* The size that the target had before it was autoscaled. */
};

/* Advances the trial by a step. Without a call rate, `o` is NULL. */
void trial_step(struct trial *t, struct capacity *c, const struct observation *o,
    const struct forecast_sample *sample);
/* Returns the fewest replicas that the trial allows, and sets what it is doing. */
double trial_floor(const struct trial *t, enum forecast_activity *ret_activity);

struct control {
	double step; /* The last step that had a sample; 0 = none. */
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
	int64_t seen_step; /* The last step that was observed, with or without a load. */
	double needed, surplus_steps; /* Replicas, and the steps for which they were fewer. */
	bool running; /* The model's short-term state is valid. */
	double calls, bad_calls, preventable_calls; /* Of the current minute. */
	uint32_t last_desired, ordered; /* `ordered` replicas are starting; 0 = none. */
	int64_t ordered_step;
};
_Static_assert(sizeof(struct forecaster) <= FORECAST_STATE_MAX, "state per target");
