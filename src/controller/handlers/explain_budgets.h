/* The part of an explanation that describes the budgets of a target.
 *
 *   the GPUs (eu: gpus.rego:3): 12 of 12 in use, by 3 targets.
 *   This target uses 4, with a weight of 2 and a priority of 0.
 *   Waiting: this target (2 of 5 replicas), and 1 other target.
 *
 * Whoever may read a member sees the totals of its budgets. Another member is named only to a
 * caller who may read that target too, and is otherwise only counted. */
#pragma once

#include "controller/handlers/explain_rules.h"
#include "controller/replica/replica.h"

/* Sets `*ret` to an array in `arena` with one item for each budget of the stored target `row`, or
 * to undefined if it has none. `rules` may be NULL, and gives the files and the lines. Returns the
 * errors of reading the state. Call it on a worker, because it reads all targets of the region. */
[[nodiscard]] enum err explain_budgets(struct arena *arena, const struct replica *replica,
    struct explain_viewer viewer, struct value row, const struct rule_results *rules,
    struct value *ret, struct diag *diag);
