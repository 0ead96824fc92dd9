/* The last stage of a target's decision: the floors and ceilings that follow the guards. */
#pragma once

#include "decision/target_context.h"

/* The list of limits (limits.c) */

/* Beside the rules, a schedule gives up to three limits, the bounds two, and five sources one. */
enum { SCALE_LIMITS_MAX = SCALE_RULES_MAX + 3 + 2 + 5 };

/* Clamps the count in `g` by each limit, and records their effect in `decision` and its `trace`.
 * Call it once, after the guards. */
void limits_apply(struct guard_ctx *g, struct scale_decision *decision, const char **trace);
/* Returns the count in `g` after the limits that a policy or a spec states. */
uint32_t limits_apply_lasting(const struct guard_ctx *g);
/* Returns the highest count that the rules and the bounds allow. */
uint32_t limits_highest_count(const struct scale_input *in);
/* Returns the floor of the rules or of a rollback, as far as no ceiling overrules it, or 0. */
uint32_t limits_stated_floor(const struct scale_input *in);

/* The bounds (bounds.c) */

/* Reads the target's bounds from its spec and its schedule, and sets those of the guards. */
void target_read_bounds(struct target_ctx *d);
/* Sets the guards' bounds for a workload that has `size` replicas. */
void target_set_bounds(struct target_ctx *target, uint32_t size);
/* Returns the count that is nearest to `n` within the platform's bounds. */
uint32_t target_within_platform(const struct target_ctx *target, uint32_t n);
/* Raises a scheduled maximum to `floor`, but not beyond the spec's own. */
void target_raise_scheduled_max(struct target_ctx *target, uint32_t floor);
/* Passes the target's override to the guards. Call it only if there is one. */
void target_read_override(struct target_ctx *target);

/* Rules as limits (rule_limits.c) */

/* Adds the limits of `rules` to the guards' input. Call it after target_find_need(). */
void target_set_rule_limits(struct target_ctx *target);
/* Sets the effect that each matching rule has had on `decision`. */
void target_record_effects(struct target_ctx *target, const struct scale_decision *decision);

/* Groups (group_budget.c) */

/* Returns the claim of a target whose guards arrived at `wanted` replicas. */
struct group_claim target_group_claim(const struct target_ctx *target, uint32_t wanted);
/* Passes the tick's allowance, if there is one, to the guards. */
void target_apply_allowance(struct target_ctx *target);
/* Encodes `allowance`. Returns undefined if it is not known. */
struct value allowance_value(struct arena *arena, const struct row_allowance *allowance);

/* Circuits that affect a target (scale_in_freeze.c) */

/* Describes the circuit that blocks scale-in of the target, or returns NULL. Sets *ret_dependency
 * to the key of a circuit in `depends_on` that explains the target's failed calls, or to "". */
const char *freeze_find(const struct object *object, const struct scale_settings *settings,
    struct str *ret_dependency);

/* Returns the relevant fields of the circuits that affect the target, as an
 * array for pipeline_tick_circuits(). */
struct value related_circuits(const struct object *object);
