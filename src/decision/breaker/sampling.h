/* Deterministic sampling of the calls that a partly open circuit admits.
 *
 * Each call has a position below CIRCUIT_ALL and is admitted if the position is
 * below the circuit's share. Admitted callers therefore stay admitted as the
 * share grows. The functions are pure and give identical results on every host. */
#pragma once

#include "base/base.h"

#define CIRCUIT_ALL (UINT64_C(1) << 32)

/* Converts a percentage to a share of CIRCUIT_ALL. NaN yields 0. */
uint64_t circuit_share(double percent);

/* Returns the hash seed of a circuit, so that each circuit samples different
 * callers. */
uint64_t circuit_seed(struct str circuit);

/* Returns the position of all calls with one caller key, such as a session or
 * user id. */
uint64_t circuit_sample_by_caller(uint64_t seed, struct str caller);

/* Returns the position of the `n`-th call without a caller key. Admitted calls
 * are evenly spaced, even among every second or third call. */
uint64_t circuit_sample_by_sequence(uint64_t n);
