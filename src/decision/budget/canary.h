/* The budgets of a target in a canary, which are those of the active version.
 *
 * A budget limits a sum, so its members must agree on its name, its maximum and their weights. If
 * the candidate renamed one, the canary and the other targets would each get all of it. The active
 * version therefore divides all budgets until the promotion. The candidate's `budget` rules are
 * evaluated only to find their failures.
 *
 * A decision records the candidate's layers, and so also needs the memberships for its replay. */
#pragma once

#include "decision/target_context.h"

/* Replaces the matches of `budget` with those from the tick's `budgets`, and sets the target's
 * `given`. Does nothing outside a canary. Call it just after target_evaluate_rules(). */
void target_take_active_budgets(struct target_ctx *target);
