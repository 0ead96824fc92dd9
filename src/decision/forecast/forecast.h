/* The measurements from which the default policy sizes one target. README.md explains the rules.
 *
 * Every ten seconds the forecaster predicts the peak of the load until a new replica could be
 * ready (load_model.c), and chooses the headroom that fits the SLO's budget (forecaster.c). It
 * also checks the spec's statement of what a replica can serve: it finds symptoms (symptom.c), and
 * measures a limit where they refute the statement (capacity.c).
 *
 * The arithmetic uses only + - * / and sqrt, so the same samples give the same
 * results on every processor. Nothing does I/O or reads a clock. No function is
 * thread-safe. */
#pragma once

#include "decision/scaling/trial.h"

enum {
	FORECAST_STEP_S = 10,
	FORECAST_CHECKPOINT_S = 600,
	FORECAST_STATE_MAX = 8 << 10, /* Bytes in memory. */
	/* Bytes of text. With the longest key, its row then fits one database page of 4 KiB. */
	FORECAST_CHECKPOINT_MAX = 3760,
	FORECAST_STABILIZATION_S = 120, /* The scale-in window that it is tuned for. */
};
/* The share of a replica's limit that the default policy plans to use, as Knative does. */
#define FORECAST_UTILIZATION 0.7

/* The facts of the last step. A negative measurement is unknown. */
struct forecast_sample {
	int64_t time_s; /* Unix time at the end of the step. */

	/* The calls */
	double completed; /* Calls per second, failed ones included. */
	double rejected; /* Calls per second that a circuit rejected; never unknown. */
	double error_share; /* Of the completed calls. */
	double slow_share; /* Completed calls that were certainly slower than the SLO. */
	double latency_s; /* The mean time of a successful call. */
	unsigned range_s; /* The calls are averaged over this time; 0 = over the step. */
	unsigned late_s; /* That time ended this long ago. */
	/* The instances whose last scrape gave the histogram, and those whose scrape timed out.
	 * Both are 0 unless Prometheus scrapes the service itself. */
	uint32_t scrapes_answered, scrapes_timed_out;
	bool has_arrivals; /* Calls are also counted when they begin. */
	bool is_queue_empty; /* The proxy reports a queue, which was empty in the last seconds. */
	bool has_queued; /* Calls have recently waited there, so the proxy has a limit. */
	double least_demand; /* Calls per second that are no retries, although they may fail. */
	bool is_service_time; /* `latency_s` omits that wait, and all failed calls. */

	/* The spec */
	double concurrency; /* 0 = not stated. */
	double goal_replicas; /* The most replicas that a goal in `metrics` needs; 0 = no goal. */
	bool forecasts_metric; /* The spec asks to forecast `metric_load` instead of the calls. */
	double metric_load; /* That metric, summed over the replicas. */
	double backlog, drain_s; /* Waiting calls, and the time to work them off; 0 s = none. */
	double budget; /* Of the SLO; 0 = no SLO. */

	/* The replicas */
	uint32_t ready, existing;
	int64_t changed_s; /* When `existing` last changed, which may be between two steps. */
	bool is_rolling; /* The platform reports a rolling update. */
	uint32_t desired; /* The current decision. */
	uint32_t external; /* The count that another autoscaler asked for; 0 = none. */
	bool is_capped; /* A limit, such as `max`, a rule or an override, allows no more. */
	/* The size is not the policy's choice, or a dependency is down.
	 * Violations are then no evidence of too little headroom. */
	bool constrained;
	uint32_t size_before_burst; /* As `from` in struct burst. */
	struct trial trial; /* As the last tick left it. */
};

/* Loads are offered calls per second, or the values of a metric. */
struct forecast {
	double load;
	double expected; /* The expected peak within the horizon. */
	double provide; /* The load to provision for; at least `load`. */
	unsigned horizon_s;
	bool budget_unmet; /* More headroom does not bring the SLO within budget. */
};

/* The fields of input.capacity, which policy/schema/scaling-input.json describes. A number that
 * is unknown or does not apply is 0. */
struct capacity_report {
	double rate, call_s;
	double proven, measured_limit;
	enum symptom symptom;
	double goodput, severity;
	bool has_free_workers;
	unsigned delay_s;
	uint32_t min_replicas, undo_replicas, step_replicas, resting_replicas;
};

struct forecaster;

/* Creates a forecaster without history. Free it with mem_free(). */
struct forecaster *forecaster_new(void);

/* Learns from `sample` if it begins a new step. A sample without the load is a
 * gap, from which nothing is learned. */
void forecaster_observe(struct forecaster *forecaster, const struct forecast_sample *sample);

/* Computes the load to provision for, from `sample` and the last step's prediction.
 * Returns false if the load is unknown or that prediction is out of date. */
bool forecaster_predict(const struct forecaster *forecaster, const struct forecast_sample *sample,
    struct forecast *ret);

/* Describes the calls and the replicas' limit as of the last step. Returns false if that step had
 * neither calls nor a symptom, or is out of date. */
bool forecaster_capacity(const struct forecaster *forecaster, const struct forecast_sample *sample,
    struct capacity_report *ret);

/* Returns the calls per second as of the last step that knew them, or 0. */
double forecaster_call_rate(const struct forecaster *forecaster);

/* Appends a checkpoint of the learned state, as text. Appends nothing if the
 * forecaster has had no sample. */
void forecaster_encode(const struct forecaster *forecaster, struct buf *out);

/* Restores a checkpoint into a new forecaster. Returns ERR_CORRUPT, and changes
 * nothing, if it is damaged or has an unknown format. */
MUST_CHECK enum err forecaster_decode(struct forecaster *forecaster, struct str text);
