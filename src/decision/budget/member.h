/* A member's side of its budgets: the stage of a decision that makes its claim (claim.h), and
 * applies its allowance (division.h). */
#pragma once

#include "decision/target_context.h"

/* The limit (limit.c) */

/* Begins the target's claim, and gives the guards the limit of its budgets and of the tick's
 * allowance. Call it just before scale_decide(). */
void target_set_budget_limit(struct target_ctx *target);
/* Adds to the claim what the target wants. */
void target_complete_claim(struct target_ctx *target, const struct scale_decision *decision);
/* Encodes the claim as it stands once `decision` is committed, or returns undefined. */
struct value target_stored_claim(const struct target_ctx *target,
    const struct scale_decision *decision);

/* Replicas of a budget's member that do not become ready (unready.c) */

/* After a lasting failure of its actuator or of its new replicas, a member displaces no other for
 * this long. A platform that refuses only growth would otherwise cost another member its replicas
 * at every second tick. */
enum { BUDGET_PREEMPTION_PAUSE_S = 180 };

/* Continues the wait of the `previous` claim for its replicas. Call it once the size is set. */
void target_track_unready(struct target_ctx *target, const struct budget_claim *previous);
/* Returns the size up to which the member is trusted to start replicas. Needs its `wanted`. */
uint32_t target_startable_replicas(const struct target_ctx *target);

/* The work of a budget's member (work.c) */

/* Continues the `previous` claim's work, and its wait for a callee. Needs the claim's size. */
void target_begin_work(struct target_ctx *target, const struct budget_claim *previous);
/* Sets the claim's `work`, `safe` and `reserved`. Needs its `wanted` and `demand`. */
void target_claim_work(struct target_ctx *target);
