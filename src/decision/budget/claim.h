/* A target's claim on the budgets of which it is a member.
 *
 *   budget["the GPUs"] := {"max": 12, "weight": 2} if input.labels.gpu == "yes"
 *
 * A rule sees only one target, so each evaluation ends with a claim: "this target has 3 replicas of
 * weight 2 in that budget, wants 5, and must keep 1". budget/division.h turns the claims of
 * all members into their allowances. The claim is stored in the target's status, so it also counts
 * while the target is not evaluated, and after a leader change. */
#pragma once

#include "api/row/row.h"
#include "decision/policy/rules.h"

struct budget_membership { /* Borrows its strings. */
	/* These three identify the budget among those that apply to the target. */
	enum scope_level level;
	struct str package, reason;
	struct budget_terms terms;
	enum row_terms source; /* Of `terms`. */
	uint32_t floor; /* This budget cannot reduce the target below it. */
	/* The part of `floor` for which someone with the role for the budget's scope is
	 * responsible. Only that part takes replicas from other members. */
	uint32_t approved;
};

struct budget_claim { /* In replicas. All zeros is a target that was not evaluated. */
	bool known;
	struct budget_membership *memberships; /* Those of outer scopes come first. */
	size_t n_memberships;
	uint32_t size; /* The current decision, or the size of a target that Regent observes. */
	uint32_t held; /* `size`, plus the replicas that are stopping or belong to an update. */
	uint32_t wanted; /* The count if the other members needed nothing. */
	uint32_t demand; /* The part of `wanted` that may preempt a lower priority. */
	/* The parts of `demand` that its work needs at full and at a safe utilization. They may
	 * also take the headroom of an equal priority (budget/work.c). */
	uint32_t work, safe;
	uint32_t reserved; /* The part of `wanted` that an equal priority cannot take. */
	uint32_t waits_from; /* Its size when it began to wait for a callee in trouble, or 0. */
	/* The replicas for which the budgets have had room. If `size` is higher, the rest is an
	 * overdraft, such as the replicas that another autoscaler has added. */
	uint32_t granted;
	uint32_t initial; /* The size with which a new target began, while that is an overdraft. */
	uint32_t unapplied; /* The part of `size` that the actuator fails to start. */
	int64_t failed_ns; /* When the actuator was last seen to keep failing, if recently; or 0. */
	/* budget/unready.c has an example of the next five. */
	uint32_t unready; /* The part of `size` that has missed ready_timeout. */
	uint32_t withheld; /* The part of `wanted` that is no demand until a replica starts. */
	uint32_t awaited; /* The ready replicas for which it waits since `awaited_ns`, or 0. */
	int64_t awaited_ns, timed_out_ns;
	bool is_observed; /* Regent does not set the size. */
};

/* Returns the claim in the status of a stored target, in `arena`. It borrows from the row, and has
 * no memberships if the target is in no budget. */
struct budget_claim budget_claim_read(struct arena *arena, const struct row_target *target);

/* Decodes a claim exactly as budget_claim_value() has encoded it. */
struct budget_claim budget_claim_parse(struct arena *arena, struct value stored);

/* Encodes a claim for the status. Returns undefined if it has no memberships. */
struct value budget_claim_value(struct arena *arena, const struct budget_claim *claim);

/* Returns a stored claim without its estimates and its timer, which a replay does not compare. Like
 * the guards' memory, they may differ between versions that decide the same. */
struct value budget_claim_comparable(struct arena *arena, struct value stored);

/* Returns a copy in `arena` that borrows nothing. */
struct budget_claim budget_claim_copy(struct arena *arena, const struct budget_claim *claim);

/* Returns the membership of `claim` in the budget that `other` names, or NULL. */
const struct budget_membership *budget_claim_find(const struct budget_claim *claim,
    const struct budget_membership *other);

/* Returns the match of `rules` that has given the membership, or NULL. */
struct rule_match *budget_find_match(const struct rule_results *rules,
    const struct budget_membership *membership);

/* Returns the budget's name in `arena`, such as `"the GPUs" (eu: gpus.rego:3)`. Without a match in
 * `rules`, which may be NULL, it names the package instead of the line. */
const char *budget_text(struct arena *arena, const struct rule_results *rules,
    const struct budget_membership *membership);

/* Encodes `allowance`. Returns undefined if it is not known. */
struct value allowance_value(struct arena *arena, const struct row_allowance *allowance);

/* Returns true if both have the same effect on a decision. */
bool allowance_eq(const struct row_allowance *a, const struct row_allowance *b);
