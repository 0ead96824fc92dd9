/* Divides budgets among their members, by strict priority and max-min fairness, with preemption.
 *
 * With a maximum of 12:
 *
 *   member   priority   size   wanted   entitled   allowance
 *   train    0          9      10       5          5
 *   rank     1          3      7        7          3, and 7 once the other replicas have stopped
 *
 * Within one priority, each member's work precedes the headroom of all.
 *
 * The division is a pure function of the claims (budget/claim.h), whatever their order.
 *
 * Invariants:
 * 1. A member grows only into room that is free in all of its budgets, unless its floor overdraws
 *    one. A replica is free once it is neither requested nor observed, so the maximum holds even if
 *    another member's scale-in is dropped or slow.
 * 2. No budget reduces a member below its floor in that budget.
 * 3. A member loses its reserved, granted and ready replicas only to the demand of a higher
 *    priority, to an approved floor, or to a lower maximum. It also loses its headroom to the work
 *    of an equal priority. An overdraft and stopping replicas only delay growth.
 * 4. A member loses no replica for which all of its budgets still have room. */
#pragma once

#include "decision/budget/claim.h"

struct budget_member;
struct budget;

struct budget_share { /* The part of one member in one budget. */
	struct budget *budget;
	struct budget_member *member;
	const struct budget_membership *membership;
	bool overdraws; /* The budget is overdrawn, and this member's floor is a cause. */
	/* The remaining fields are private. */
	uint32_t replicas, limit; /* The state and the upper bound of a progressive filling. */
	int64_t step; /* The rise of its level that gives the share one replica. */
	uint32_t kept; /* Of the existing replicas, those for which the budget has room. */
};

struct budget { /* Amounts are in BUDGET_UNIT. */
	VEC(struct budget_share *) shares; /* By falling priority, and then by key. */
	/* The lowest and the highest `max` that the members give. They differ while a change
	 * reaches one member after another. The lowest limits growth, and only the highest cuts. */
	double max, highest_max;
	double held; /* The amount in use, including stopping replicas. */
	double entitled; /* The amount in use once all members have their entitlements. */
	/* The share that holds most with unready, stopping or extra replicas, or NULL. */
	const struct budget_share *idlest;
	struct str name; /* Unique in the cluster, and not meant for users. */
};

struct budget_member {
	struct str key;
	struct budget_claim claim;
	bool must_wait; /* Only its floor may grow in this division. */
	/* budget_division_run() sets the remaining fields. */
	struct budget_share *shares; /* Parallel to the claim's memberships. */
	uint32_t entitled; /* Its size once all replicas have moved. */
	uint32_t allowed; /* Its size now. */
	struct row_allowance allowance; /* Known if it gets less than it claims. */
	/* The remaining fields are private. */
	uint32_t ceiling; /* Other budgets have no room for more. */
	size_t limiting; /* The position of the membership that has limited it last. */
};

struct budget_division { /* Initialize only `arena`. */
	struct arena *arena;
	VEC(struct budget_member *) members;
	VEC(struct budget *) budgets; /* Inner scopes come first. */
};

/* Adds the target `key`, and returns it. Returns NULL if the claim has no memberships. The division
 * borrows the key and the memberships. */
struct budget_member *budget_division_add(struct budget_division *division, struct str key,
    const struct budget_claim *claim);

/* Sets the results in all members, in O(n log n) time. Call it only once. */
void budget_division_run(struct budget_division *division);

/* Returns the entitlement of a member after the division, plus the further replicas for which all
 * of its budgets have room. */
uint32_t budget_member_room(const struct budget_member *member);

/* Returns an amount in BUDGET_UNIT as a number in the user's unit. */
static inline double
budget_amount(double units)
{
	return units / BUDGET_UNIT;
}

/* Aborts if a finished division violates an invariant, where base/invariant.h enables that. */
void budget_division_assert(const struct budget_division *division);
