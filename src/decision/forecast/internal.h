/* The forecaster's state. Each part that is checkpointed has members of a
 * single width, so that checkpoint.c can encode it as an array. */
#pragma once

#include "decision/forecast/forecast.h"

enum {
	STEPS_PER_MINUTE = 60 / FORECAST_STEP_S,
	MINUTES_PER_DAY = 1440,
	STEPS_PER_DAY = MINUTES_PER_DAY * STEPS_PER_MINUTE,
	FEATURES = 10,
	ERROR_BUCKETS = 48,
	PENDING_MINUTES = 16, /* Exceeds the longest horizon. */
	HORIZON_STEPS_MAX = 14 * STEPS_PER_MINUTE,
	RANGE_SLOTS = 30,
	COLD_START_STEPS = 30 * STEPS_PER_MINUTE,
};
#define COLD_HEADROOM 1.3 /* Provisioned load / current load, while errors are unknown. */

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

struct tuning { /* The values that congestion changes. */
	double knee; /* The highest CPU utilization that meets the SLO. */
	double safe_rate; /* Calls per second that one replica is trusted with. */
	double proven_rate; /* The highest that it has served well. */
	double probe_delay; /* In steps; 0 until congestion occurs at low CPU. */
	double price; /* Of a violation, times the budget. */
};
struct congestion {
	double rate; /* Offered calls per second and replica; 0 = no congestion. */
	double good_share, latency_s;
};
struct capacity {
	struct tuning now, saved; /* `saved` is from before the congestion. */
	double served, busy; /* Two-minute means of calls/s and of summed CPU. */
	double last_cpu, last_completed;
	double calls_2m, rate_2m; /* Calls per second, in total and per replica. */
	double latency_s, base_latency_s; /* Recent and uncongested means. */
	double healthy_steps; /* Since the last congested step. */
	double low_cpu_steps; /* Consecutive steps of congestion at low or unknown CPU. */
	struct congestion worst; /* At the highest rate since the last improvement. */
	double unrelieved_steps; /* Congested steps despite much more capacity. */
};
struct range_history { /* For samples that are averaged over a range. */
	float ready[RANGE_SLOTS]; /* Past sizes, newest first; 0 = unknown. */
	unsigned steps;
	/* Of the current episode of congestion; 0 = none. The goodput is per replica. */
	double first_size, peak_load, best_goodput;
};

/* Sets the initial estimates. */
void capacity_init(struct capacity *capacity);
/* Learns from a sample whose call rate is known. */
void capacity_learn(struct capacity *capacity, struct range_history *history,
    const struct forecast_sample *sample);
/* Returns true during congestion that more replicas might relieve. */
bool capacity_is_in_doubt(const struct capacity *capacity);
/* Returns false if more replicas did not help, or if CPU is high enough to be
 * evidence and clearly below the knee. */
bool capacity_may_be_short(const struct capacity *capacity,
    const struct forecast_sample *sample);
/* Sets the basis and the capacity per replica in `ret`, whose loads are set.
 * Raises `provide` if the basis needs a margin. */
void capacity_estimate(const struct capacity *capacity,
    const struct forecast_sample *sample, struct forecast *ret);

struct control {
	double step; /* The last step that had a sample; 0 = none. */
	double signal; /* An enum forecast_signal. */
	double startup_s; /* Time until new replicas are ready; negative = unknown. */
	double violating; /* Share of violating minutes over about a day. */
	double unpreventable; /* Share, over half an hour, that headroom could not prevent. */
};
struct forecaster {
	struct load_model model;
	struct capacity capacity;
	struct control control;
	/* The rest is not checkpointed. */
	struct range_history history;
	bool running; /* The model's short-term state is valid. */
	double calls, bad_calls, preventable_calls; /* Of the current minute. */
	uint32_t last_desired, ordered; /* `ordered` replicas are starting; 0 = none. */
	int64_t ordered_step;
};
_Static_assert(sizeof(struct forecaster) <= FORECAST_STATE_MAX, "state per target");
