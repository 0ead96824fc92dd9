/* A small fleet of targets and circuits in closed loop, for the rollout benchmark.
 *
 * Calls are simulated in batches of one second. Their errors, latency and rejections follow
 * from the stored decisions, and reach the production pipeline through its window store.
 * Objects are independent, and each faces the same load and faults under every policy. */
#pragma once

#include "decision/breaker/trip.h"
#include "decision/sim/internal.h"

enum { FLEET_OBJECTS_MAX = 16, FLEET_AGENTS = 3 };

struct fleet_conditions { /* Of one object in one second. */
	double load; /* Multiple of its usual rate. */
	double errors, delay_ms; /* Caused by a fault, at any load. */
	double capacity; /* Of a circuit's dependency, in usual rates; 0 = unlimited. */
};

struct fleet_totals {
	double calls, bad; /* Bad calls are rejected, fail, or miss the latency objective. */
	double replica_s;
	double dead_calls, dead_sent; /* While the dependency cannot answer any call. */
};

struct fleet_agent { /* One agent's enforcement of a circuit. */
	struct trip trip;
	int64_t probed_ns;
	uint64_t generation, probes;
};

struct fleet_object {
	const char *key;
	struct driver driver;
	double rate, latency_ms, errors; /* When it is healthy. */
	bool has_cpu, skipped;
	struct fleet_conditions conditions;
	struct fleet_totals totals;
	uint64_t seed;
	struct rng rng;
	double load_noise, health_noise; /* Autocorrelated, with variance 1. */
	/* A target. */
	struct fluid_service service;
	struct fluid_step step;
	struct pipeline_observed observed;
	/* A circuit. */
	const struct policy *policy; /* The agents' version. */
	struct breaker_settings settings;
	struct fleet_agent agents[FLEET_AGENTS];
};

struct fleet {
	struct arena *scratch; /* Reset every second. */
	struct window_store *windows;
	int64_t now_s;
	uint64_t reports;
	double noise; /* Standard deviation of the load, relative to its mean. */
	struct fleet_object objects[FLEET_OBJECTS_MAX];
	size_t n;
};

/* Returns a numeric member of `object`, or 0. */
double fleet_number(struct value object, const char *name);

/* Creates the fleet {seed, noise, objects}. It borrows `config`, and is never freed. */
void fleet_init(struct fleet *fleet, struct value config, struct arena *arena);

/* Subscribes to the metrics that either policy needs. */
void fleet_subscribe(struct fleet *fleet, const struct policy *baseline,
    const struct policy *candidate);

/* Gives the agents a policy for their own decisions. */
void fleet_distribute(struct fleet *fleet, const struct policy *policy);

/* Serves and reports the calls of one second, and advances the time. */
void fleet_serve(struct fleet *fleet);

/* Decides one object, with effect on the next calls. The result is allocated in `arena`. */
void fleet_decide(struct fleet_object *object, const struct tick *tick, struct arena *arena,
    struct tick_result *ret);
