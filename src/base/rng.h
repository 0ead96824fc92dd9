/* Deterministic pseudorandom numbers (xoshiro256**), and secure random bytes
 * from the kernel. A seed gives the same sequence on every platform. Never use
 * `struct rng` for secrets. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct rng {
	uint64_t s[4];
};

/* Initializes the generator from `seed`. */
void rng_seed(struct rng *rng, uint64_t seed);

/* Returns the next 64 pseudorandom bits. */
uint64_t rng_u64(struct rng *rng);
/* Returns an unbiased integer in [0, n). `n` must be positive. */
uint64_t rng_below(struct rng *rng, uint64_t n);
/* Returns a double in [0, 1) with 53 random bits. */
double rng_double(struct rng *rng);
/* Hashes a 64-bit word with one step of SplitMix64. */
uint64_t rng_mix(uint64_t x);
/* Fills `out` with at most 256 secure random bytes from getrandom(). Not for
 * deterministic code. */
void rng_os_bytes(void *out, size_t len);

/* Returns 64 secure random bits. */
uint64_t rng_os_u64(void);
