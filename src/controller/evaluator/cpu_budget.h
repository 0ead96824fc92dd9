/* The CPU budget of a region or a namespace, so that its slow or numerous objects cannot
 * delay the others of a tick (fair scheduling).
 *
 * One that exceeds LIMIT_REGION_CPU_MS is suspended for four times the
 * time that it used, and then resumes after its last evaluated object. Skipped
 * objects keep their last decision. Not thread-safe. */
#pragma once

#include "base/base.h"

struct cpu_budget { /* of one region or namespace, and tick kind; zero-initialize */
	int64_t allowance_max_ns; /* limits what its objects add to the budget, unless 0 */
	uint64_t tick; /* number of the current tick */
	int64_t spent_ns, suspended_until_ns; /* monotonic */
	unsigned n; /* objects evaluated in this tick */
	bool suspended;
	struct buf from, after; /* resume keys for this tick and the next */
};

/* Returns true if the object may be evaluated in tick number `tick`. Call in
 * key order. */
bool cpu_budget_allows(struct cpu_budget *budget, uint64_t tick, struct str key, int64_t now_ns);
/* Charges an object's CPU time. Returns true if the budget is now exhausted for
 * this tick. */
bool cpu_budget_charge(struct cpu_budget *budget, struct str key, int64_t elapsed_ns,
    int64_t now_ns);

/* Frees the resume keys. */
void cpu_budget_fini(struct cpu_budget *budget);
