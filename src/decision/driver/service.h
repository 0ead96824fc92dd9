/* Models of a service, with which the users of a driver close the loop. */
#pragma once

#include "decision/decision.h"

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
