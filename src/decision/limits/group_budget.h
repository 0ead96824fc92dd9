/* Shared budgets: divides the maximum of a group among its targets, by strict
 * priority and max-min fairness, with preemption.
 *
 * A tick first evaluates every target without a limit, and adds the result
 * here. It then evaluates again those that must be limited, with their
 * allowance in tick. No state is kept between ticks.
 *
 * Invariants:
 * 1. A target grows only into capacity that is free before the tick. A replica
 *    is free once it is neither requested nor observed, so the maximum holds
 *    even if another target's scale-in is dropped or slow.
 * 2. No target is reduced below its minimum, its override or its last replica.
 * 3. While the group is within its maximum, a target loses replicas only to a
 *    higher priority.
 * 4. The result depends only on the members and their order. */
#pragma once

#include "decision/policy/tick.h"

struct group_member {
	struct str key;
	size_t index; /* The caller's number for the target. */
	struct group_claim claim;
	struct row_allowance allowance; /* Known if the group limits the target. */
	/* The remaining fields are private. */
	struct str name;
	uint64_t max, weight;
	int64_t priority;
	uint32_t entitled; /* The share once all preemptions are complete. */
	uint32_t share, limit; /* The state and the upper bound of a division. */
};

struct group_budgets { /* The grouped targets of one tick; zero-initialize. */
	VEC(struct group_member) members;
};

/* Adds the target `row` if it belongs to a group, allocating in `arena`.
 * `result` is its unlimited result, or NULL if it was not evaluated at this
 * tick, in which case it keeps its size. */
void group_budgets_add(struct group_budgets *budgets, struct arena *arena, struct value row,
    const struct tick_result *result, size_t index);

/* Adds a target that is in a group, as if it wanted to keep its size. */
void group_budgets_add_steady(struct group_budgets *budgets, struct arena *arena,
    const struct row_target *target);

/* Returns true if two members have the same claim on the same group, under the same terms. */
bool group_member_eq(const struct group_member *a, const struct group_member *b);

/* Sorts the members and sets their allowances, in O(n log n) time. If the
 * members of a group disagree on its maximum, the lowest applies. */
void group_budgets_divide(struct group_budgets *budgets);
