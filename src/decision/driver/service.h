/* Models of a service, with which the users of a driver close the loop. */
#pragma once

#include "decision/scaling.h"

struct past_size {
	int64_t end;
	uint32_t size;
};

/* Replicas with a start-up time. The newest are removed first, so the ready ones are the
 * lowest size within that time. The user chooses the unit of time. */
struct replica_set {
	uint32_t size, ready; /* Initialize both to the replicas that already run. */
	VEC(struct past_size) past; /* Oldest first; at most one per call within `startup`. */
};

/* Frees the past sizes. */
void replica_set_fini(struct replica_set *set);
/* Sets the size at `now`, which must not decrease, and updates `ready`. */
void replica_set_resize(struct replica_set *set, uint32_t size, int64_t now, int64_t startup);
/* Returns the range of the sizes after `since`, or within `startup` if that is shorter. */
struct size_range replica_set_range(const struct replica_set *set, int64_t since);

enum { FLUID_REPLICAS_MAX = 2000 };

/* A fluid model in which each replica is an M/M/1 queue. Load above the capacity builds a
 * backlog, and what does not fit there is dropped. The user frees `replicas`. */
struct fluid_service {
	int64_t now_s, step_s, startup_s;
	double capacity; /* Requests per second of one replica. */
	double backlog, backlog_max_s; /* Queued requests, and the longest wait for them. */
	double idle_cpu; /* Utilization of a replica without requests. */
	double idle_min; /* Share of the time; bounds the response time at saturation. */
	double slow_s; /* The latency of the SLO. */
	struct replica_set replicas; /* At least one must be ready. */
};

struct fluid_step { /* The service during one step. */
	int64_t at_s; /* Start of the step. */
	double offered, served, dropped; /* Requests per second. */
	double slow; /* Share of the requests that miss the SLO or are dropped. */
	double cpu; /* Measured utilization of the ready replicas. */
	/* A request waits for the backlog, and then for an exponentially
	 * distributed time with mean `response_s`. */
	double backlog_s, response_s;
	unsigned replicas, ready;
};

/* Starts replicas, or stops the newest ones at once. At least one remains. */
void fluid_service_resize(struct fluid_service *service, unsigned replicas);
/* Serves `offered` requests per second for a step. `cpu_error` multiplies the measured CPU. */
struct fluid_step fluid_service_step(struct fluid_service *service, double offered,
    double cpu_error);
