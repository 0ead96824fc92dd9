/* Turns the calls of a target's `histogram` into its query results. */
#pragma once

#include "metrics/promql/call_rates.h"

/* Returns the result with this name, which scaling_spec_queries() derives from the histogram, or
 * TICK_QUERY_COVERED. It is a number, an error text, or undefined with nothing to measure.
 * `is_mixed` is the result of the counter_check. */
struct value histogram_result(struct arena *arena, const struct call_rates *rates, bool is_mixed,
    struct str name, double slo_ms);

/* Returns the value of HISTOGRAM_DETAILS. `long_route` is undefined, an error text, or the result
 * of histogram_long_route(). `health_check` is undefined, or that of histogram_health_check(). */
struct value histogram_details(struct arena *arena, const struct call_rates *rates,
    struct value long_route, struct value health_check);

/* Returns a copy in `arena` of what call_rates_find_long_route() finds, or undefined. */
struct value histogram_long_route(struct arena *arena, const struct call_source *source,
    struct value series);

/* Returns a copy in `arena` of what call_rates_find_busy_health_check() finds, or undefined. */
struct value histogram_health_check(struct arena *arena, const struct call_source *source,
    struct value series);
