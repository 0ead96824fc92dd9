/* Estimates of the load of replicas and agents that do not report. unreported_load.c says which
 * estimate applies where. */
#pragma once

#include "decision/target_context.h"

/* Returns the load of `n_all` replicas, of which `n_reporting` have reported `load` together. Each
 * of the others counts as their mean. */
double unreported_load_of_all(double load, double n_reporting, double n_all);

/* Returns true if calls or gauges of a missing agent were imputed in `stats`. */
bool unreported_is_imputed(const struct window_stats *stats);
/* Describes the input's missing agents in the guards' evidence. */
void unreported_note_missing_agents(struct target_ctx *target);
/* Returns `metrics` with imputed values for missing agents. Query results stay unchanged. */
struct value unreported_imputed_metrics(struct target_ctx *target, struct value metrics);
/* Returns the `metrics` of `window` with a request rate that allows for late agents. `last_rate` is
 * the rate of the previous step. */
struct value unreported_with_late_calls(const struct target_ctx *target,
    const struct window_stats *window, struct value metrics, double last_rate);

/* Raises the scale-in in `g` to what the unreported load may need, but not above the current
 * decision. */
void unreported_limit_scale_in(struct guard_ctx *g);
