/* Counts the terminating pods of a workload, from its status and from the pod cache.
 *
 * After a scale-in from 4 to 2, a Deployment reports 2 replicas at once, and 2 more are stopping.
 * A StatefulSet reports 4 until its pods have gone, so none is added. The functions do no I/O. */
#pragma once

#include "agent/kubernetes/pods.h"

/* The pod cache is assumed to lag behind a workload's status by at most this time. */
enum { DEPARTURES_S = 10 };

/* The pods that have recently left a workload's status. Initialize it with zeros. */
struct departures {
	uint64_t n;
	uint64_t existing; /* At the last update. */
	int64_t last_ns; /* When that count last fell. */
};

/* Records the status's count at the monotonic time `now_ns`. Forgets the departures once the count
 * has not fallen for DEPARTURES_S. */
void departures_update(struct departures *departures, uint64_t existing, int64_t now_ns);

struct status_counts {
	uint64_t requested, existing;
	uint64_t departed; /* From struct departures. */
	bool omits_terminating; /* The kind is known to leave such pods out of `existing`. */
};

/* Returns the number of pods that are stopping, and that `existing` does not include. */
uint64_t stopping_pods_count(const struct status_counts *status, const struct pod_summary *pods);

/* Returns the number of overdue pods that `existing` includes beyond the requested count. */
uint64_t stopping_pods_lost(const struct status_counts *status, const struct pod_summary *pods);
