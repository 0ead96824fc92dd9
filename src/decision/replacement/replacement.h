/* Replaces a broken replica: names it, adds one, and removes it once the new one is ready.
 *
 * state.h has the phases, and outlier.h the judgment. Both changes of the size are the limit
 * `replacement`, which the rules, the bounds, budgets and overrides overrule. The decision's status
 * names the replica as its `victim`, and the actuator answers whether it can remove that one.
 *
 * Call the first three functions once for each decision, in their order. */
#pragma once

#include "decision/target_context.h"

/* Judges the calls by replica, and advances the phase. While a replacement is the better cure, it
 * also removes the steps from input.capacity. Call it when the input is complete. */
void target_judge_replicas(struct target_ctx *target, const struct pipeline_observed *observed);
/* Gives the guards the limit `replacement`. Call it after the limits of the rules are set. */
void target_set_replacement_limit(struct target_ctx *target);
/* Advances the phase if `decision` has followed that limit, and stores the state. */
void target_commit_replacement(struct target_ctx *target, const struct scale_decision *decision);

/* Returns true if the replicas are well, apart from the suspected one and one that follows it. */
bool replacement_covers_failures(const struct target_ctx *target);
/* Returns the name for the status, or NULL. */
const char *target_victim(const struct target_ctx *target);

/* Descriptions (description.c) */

/* Returns a clause such as "the replica web-7f9c fails most of its calls". */
const char *replacement_fault_clause(const struct target_ctx *target);
/* Returns a remark for the reason of a decision, or NULL if no replica is suspected. */
const char *replacement_remark(const struct target_ctx *target);
/* Describes the replica and its replacement for an incident. Call it after the commit. */
struct replacement_report replacement_describe(const struct target_ctx *target);
