/* The summary of a target: what an agent needs to accept metrics for a target that it does
 * not scale, and to wake it. Decisions leave it unchanged, except those to and from zero. */
#pragma once

#include "value/value.h"

/* Returns {summary: true, spec, qualified, desired} in `arena`, which refers to `row`.
 * `desired` is 0 for a target at zero replicas without an override, and otherwise 1.
 * Returns `row` itself if it is not a map. */
struct value row_target_summary(struct arena *arena, struct value row);

/* Returns true if a target's row is a summary. */
bool row_is_summary(struct value row);

/* Returns true if two rows of a target have the same summary. */
bool row_same_summary(struct arena *arena, struct value a, struct value b);

/* Returns a change {kind, key, value} as the summary feed has it. */
struct value row_change_summary(struct arena *arena, struct value change);
