/* Periodic health check of the cluster members, the disk and the state quota. */
#pragma once

#include "controller/replica/replica.h"

struct peer_health;

/* Starts a check every second. The result lives until the process exits. */
struct peer_health *peer_health_start(const struct runtime *rt, struct replica *replica);

/* Stops the checks. */
void peer_health_stop(struct peer_health *health);

/* Returns true if a state of this size warrants a warning. */
static inline bool
state_is_nearly_full(uint64_t bytes, uint64_t quota)
{
	return bytes > quota / 10 * 9;
}
