/* Describes the replicas that use a budget without serving, for the health model. */
#pragma once

#include "decision/budget/division.h"
#include "decision/pipeline/pipeline.h"

/* Sets two sentences in the `result` of a divided `member`, in `arena`, where they apply.
 * `budget_excess` is about its own extra replicas, if they take a budget beyond its maximum.
 * `budget_holder` names a member whose idle replicas hold the room for which it waits. */
void budget_describe_use(struct arena *arena, const struct budget_member *member,
    struct tick_result *result);
