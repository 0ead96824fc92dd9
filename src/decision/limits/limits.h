/* The last stage of a target's decision: the floors and ceilings that follow the guards. */
#pragma once

#include "decision/target_context.h"

/* The list of limits (limits.c) */

/* Beside the rules, a schedule and the bounds give up to two limits each, and seven sources one. */
enum { SCALE_LIMITS_MAX = SCALE_RULES_MAX + 2 + 2 + 7 };

/* Clamps the count in `g` by each limit, and records their effect in `decision` and its `trace`.
 * Call it once, after the guards. */
void limits_apply(struct guard_ctx *g, struct scale_decision *decision, const char **trace);
/* Returns the count in `g` after the limits that a policy or a spec states. */
uint32_t limits_apply_lasting(const struct guard_ctx *g);
/* Returns the highest count that the rules and the bounds allow. */
uint32_t limits_highest_count(const struct scale_input *in);
/* Returns the floor of the rules or of a rollback, as far as no ceiling overrules it, or 0. */
uint32_t limits_stated_floor(const struct scale_input *in);
/* Returns the sizes that a rule allows, if all replicas are Regent's own. */
struct size_range limits_rule_range(const struct scale_input *in, const struct scale_rule *rule);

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
/* Returns true if a user has just changed the target, and it no longer expects the metric. */
bool target_metric_was_removed(const struct target_ctx *target, struct str name);

/* Circuits that affect a target (scale_in_freeze.c) */

/* Describes the circuit that blocks scale-in of the target, or returns NULL. Sets *ret_dependency
 * to the key of a circuit in `depends_on` that explains the target's failed calls, or to "". */
const char *freeze_find(const struct object *object, const struct scale_settings *settings,
    struct str *ret_dependency);

/* Returns the relevant fields of the circuits that affect the target, as an
 * array for pipeline_tick_circuits(). */
struct value related_circuits(const struct object *object);
