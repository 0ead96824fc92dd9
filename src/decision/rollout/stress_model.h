/* The model of a service in the stress tests of a target. stress_target.c describes it. */
#pragma once

#include "decision/rollout/stress_internal.h"

enum {
	SLOT_S = TICK_SCALE_S, /* The resolution of a run. */
	MINUTE = 60 / SLOT_S,
	SLOTS_MAX = 50 * MINUTE,
	PEAK = 4, /* Multiple of the live load. */
	GAP_REPLICAS = 2, /* Rounding alone causes a difference of one. */
};

struct scenario {
	const char *name;
	const char *condition; /* For the summary; NULL describes the load. */
	int minutes, trough_minutes; /* Of the stress, and of the low load after it. */
	bool has_peak;
	double errors, latency_ms; /* Added by a dependency, at any size. */
	bool opens_circuit; /* The first circuit that the target depends on is open. */
};

/* The outputs of the model. Each metric is a multiple of one of them. */
enum signal { CONSTANT, LOAD, PER_REPLICA, CPU, LATENCY, ERRORS, SLOW, BACKLOG, SIGNALS };

struct metric_model {
	struct str name;
	enum signal signal;
	double factor;
	enum metric_from from;
	bool is_mean; /* Its sample is a sum over the pods. */
};

struct model {
	struct stress *stress;
	struct scale_settings settings[STRESS_VERSIONS]; /* Without valid lists. */
	struct row_target_spec spec;
	struct value forecast, capacity; /* The live ones. */
	VEC(struct metric_model) metrics;
	uint32_t replicas;
	/* One bucket per slot is faster, but rules would take the metrics for partial. */
	bool reports_each_second;
	bool has_cpu; /* `utilization` was measured. */
	double rate, utilization, latency_ms, errors, peak;
	int rise_slots[STRESS_VERSIONS]; /* At the first scenario's peak. */
};

struct run {
	const struct scenario *scenario;
	enum stress_version version;
	int64_t start_s;
	double severity; /* Multiplies the load, the latency and the errors. */
	uint32_t replicas[SLOTS_MAX];
	unsigned winners[SLOTS_MAX]; /* As in struct stress. */
	double headroom; /* The highest of the run. */
	uint32_t first_proposal; /* At the live load. */
	bool responds; /* The proposal changed during the run. */
	int64_t resized_s;
	double calls, errors, slow; /* Fractions that are not yet reported. */
};

/* Computes the model's outputs for `replicas` at `load` times the live load. */
void model_compute_signals(const struct model *m, double load, double severity, uint32_t replicas,
    double ret[SIGNALS]);

/* Starts a run whose windows are filled with `signals`, up to its first slot. */
void model_begin_run(const struct model *m, struct run *run, const double signals[SIGNALS]);

/* Reports the slot that ends at `end_s`, in as few buckets as keep both windows exact. */
void model_report_slot(const struct model *m, struct run *run, int64_t end_s,
    const double signals[SIGNALS]);

/* Runs a tick with the query results and samples of `signals`. The load was `earlier_load` a minute
 * before. Returns stress_is_running(). */
bool model_run_tick(const struct model *m, struct run *run, int slot, const double signals[SIGNALS],
    double earlier_load);

/* Fails the tests if a new rule keeps an idle target large by its own result (stress_idle.c). */
void stress_idle(const struct model *m, int64_t now_s);
