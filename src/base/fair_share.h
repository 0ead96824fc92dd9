/* Sharing of a bounded resource between regions or namespaces, with dynamic thresholds
 * (Choudhury and Hahne, "Dynamic Queue Length Thresholds for Shared-Memory Packet Switches",
 * 1998). */
#pragma once

#include <stdint.h>

#include "base/resource_limits.h"

/* The number of tenants if more may arrive at any time, so that no equal part is known. */
#define FAIR_ANY_NUMBER UINT64_MAX

/* Returns how much of `capacity` one of `n_tenants` may hold while the rest hold
 * `others`: LIMIT_REGION_SHARE of what they leave, and at least an equal part. The
 * caller enforces the capacity itself. */
static inline uint64_t
fair_share(uint64_t capacity, uint64_t others, uint64_t n_tenants)
{
	uint64_t left = others < capacity ? capacity - others : 0;
	uint64_t share = left * LIMIT_REGION_SHARE / 100;

	return share > capacity / n_tenants ? share : capacity / n_tenants;
}
