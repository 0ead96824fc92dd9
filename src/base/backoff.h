/* Capped exponential backoff, and jitter. Delays have the caller's unit. */
#pragma once

#include "base/macros.h"
#include "base/rng.h"

/* Returns `first`, doubled `doublings` times, but at most `max`. It cannot overflow. */
static inline uint64_t
backoff_delay(uint64_t first, uint64_t max, unsigned doublings)
{
	unsigned shift = MIN(doublings, 63u);

	return first > max >> shift ? max : first << shift;
}

/* Returns a random delay from `min` to `max` inclusive, so that clients that failed together do
 * not retry together. Not for deterministic code. */
static inline uint64_t
backoff_jitter(uint64_t min, uint64_t max)
{
	return min + rng_os_u64() % (max - min + 1);
}
