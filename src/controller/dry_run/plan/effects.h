/* The effects of a change on sizes, budgets, limits and circuits.
 *
 * The dry run asks whether a change is harmful, and so compares settled needs under the layers of
 * one scope. This decides the next tick itself, with and without the change: under all layers, with
 * each target's guards and override, and with its budgets divided among all their members. */
#pragma once

#include "controller/dry_run/process/job.h"

/* Returns the members of a PLAN_RESULT that describe effects, in `arena`. */
struct value plan_effects_find(const struct dry_run_job *job, struct tick *tick,
    struct arena *arena);
