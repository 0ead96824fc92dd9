/* Predictive, self-tuning autoscaling for one target.
 *
 * Every ten seconds the forecaster predicts the peak of the offered load until
 * a new replica could be ready (load_model.c), and learns the load that one
 * replica can serve (capacity.c). It provisions for the load at which the cost
 * of replicas plus the price of SLO violations is lowest, and adjusts that
 * price until the violations fit the budget (forecaster.c).
 *
 * The metrics do not show a replica's limit, so it is found by experiment: with more
 * replicas when a symptom may be overload (trial.c), and with fewer only as far as that
 * cannot fail calls (probe.c). `contrib/bench harm` searches for services that this harms.
 *
 * The arithmetic uses only + - * / and sqrt, so the same samples give the same
 * results on every processor. Nothing does I/O or reads a clock. No function is
 * thread-safe. */
#pragma once

#include "base/base.h"

enum {
	FORECAST_STEP_S = 10,
	FORECAST_CHECKPOINT_S = 600,
	FORECAST_STATE_MAX = 8 << 10, /* Bytes in memory. */
	/* Bytes of text. With the longest key, its row then fits one database page of 4 KiB. */
	FORECAST_CHECKPOINT_MAX = 3760,
	FORECAST_STABILIZATION_S = 120, /* The scale-in window that it is tuned for. */
};

/* The measurements of the last step. A negative number means unknown. */
struct forecast_sample {
	int64_t time_s; /* Unix time at the end of the step. */
	double completed; /* Calls per second, failed ones included. */
	double rejected; /* Calls per second that a circuit rejected; never unknown. */
	double error_share; /* Of the completed calls. */
	double slow_share; /* Completed calls that were slower than the SLO. */
	double latency_s; /* Mean latency. */
	bool is_tail_latency; /* The mean is unknown, and `latency_s` is the p99. */
	bool has_proxy_latency; /* A proxy measures it, so it includes every queue. */
	double scrape_s; /* The mean duration of a scrape of the replicas. */
	double cpu; /* Mean utilization of the ready replicas, 0 to 1. */
	/* The metric that the spec asks to forecast, and its target per replica; 0 = none. */
	double stated_load, stated_capacity;
	double backlog, drain_s; /* Waiting calls, and the time to work them off; 0 = none. */
	unsigned range_s; /* The calls are averaged over this time; 0 = over the step. */
	uint32_t ready; /* Replicas that serve. */
	uint32_t desired; /* The current decision. */
	double slo_s, budget; /* Both are 0 without an SLO. */
	/* The size is not the forecaster's choice, or a dependency is down.
	 * Violations are then no evidence of too little headroom. */
	bool constrained;
	bool is_passive; /* Recommendations are not applied, so they can test nothing. */
	uint32_t external; /* The count that another autoscaler asked for; 0 = none. */
};

enum forecast_signal { FORECAST_REQUEST_RATE, FORECAST_CPU, FORECAST_METRIC };
/* The evidence for a replica's capacity. */
enum forecast_basis {
	FORECAST_NO_BASIS,
	FORECAST_BY_CPU,
	FORECAST_BY_THROUGHPUT,
	FORECAST_BY_SPEC,
};

/* Why the recommendation may differ from what the load and the capacity give. */
enum forecast_activity {
	FORECAST_STEADY,
	FORECAST_TESTS_LIMIT, /* More replicas show whether throughput is at its limit. */
	FORECAST_RELIEVES, /* More replicas are tried against failures or a missed SLO. */
	FORECAST_OVERLOADED, /* They are tried because calls wait, or have raised the throughput. */
	FORECAST_NO_HELP, /* They did not help, and are tried again later. */
	FORECAST_RESTORES, /* Without a load, it returns to the size before its scale-ins. */
	FORECAST_PROBES, /* Fewer replicas show whether each can serve more. */
	FORECAST_UNKNOWN_LIMIT, /* No safe experiment can show that. */
};

/* Loads are offered calls per second, CPU utilization summed over replicas, or the values of
 * a metric. */
struct forecast {
	enum forecast_signal signal;
	double load; /* Negative if it is unknown, and only a trial asks for replicas. */
	double expected; /* The expected peak within the horizon. */
	double seasonal; /* The part of `expected` that the profiles predict. */
	double provide; /* The load to provision for; at least `load`. */
	double drain; /* The part of `provide` that works off the backlog. */
	bool cold_start; /* The headroom is fixed, because errors are not known yet. */
	unsigned horizon_s;
	enum forecast_basis basis; /* Without one, `per_replica` is 0 and the size is kept. */
	double per_replica;
	bool is_sized; /* `replicas` rests on a capacity, a trial or a backlog. */
	uint32_t replicas;
	bool cpu_decides; /* The current CPU needs more replicas than `provide`. */
	enum forecast_activity activity;
	bool budget_unmet; /* More headroom does not bring the SLO within budget. */
};

struct forecaster;

/* Creates a forecaster without history. Free it with mem_free(). */
struct forecaster *forecaster_new(void);

/* Learns from `sample` if it begins a new step. A sample without the load is a
 * gap, from which nothing is learned. */
void forecaster_observe(struct forecaster *forecaster, const struct forecast_sample *sample);

/* Computes the recommendation for `sample` from the last step's prediction.
 * Returns false if the load is unknown or that prediction is out of date. */
bool forecaster_recommend(const struct forecaster *forecaster, const struct forecast_sample *sample,
    struct forecast *ret);

/* Appends a checkpoint of the learned state, as text. Appends nothing if the
 * forecaster has had no sample. */
void forecaster_encode(const struct forecaster *forecaster, struct buf *out);

/* Restores a checkpoint into a new forecaster. Returns ERR_CORRUPT, and changes
 * nothing, if it is damaged or has an unknown format. */
MUST_CHECK enum err forecaster_decode(struct forecaster *forecaster, struct str text);
