/* Prometheus gauges for targets, circuits and regions. Call all functions on
 * the event loop thread. */
#pragma once

#include "decision/pipeline/pipeline.h"
#include "net/http/http.h"

struct tick_metrics;

/* Creates the gauges. They live until the process exits. */
struct tick_metrics *tick_metrics_new(struct metrics *metrics);

/* Exports a target's result for tick number `tick`, which must not be 0. */
void tick_metrics_target(struct tick_metrics *gauges, struct str key, uint64_t tick,
    const struct tick_result *result, const struct pipeline_observed *observed);

/* Exports a circuit's result for tick number `tick`, which must not be 0. */
void tick_metrics_circuit(struct tick_metrics *gauges, struct str key, uint64_t tick,
    const struct tick_result *result);
/* Exports a region's CPU time in the tick. */
void tick_metrics_region(struct tick_metrics *gauges, enum row_object kind, const char *region,
    uint64_t tick, int64_t spent_ns);
/* Keeps the series of an object that the tick skipped. */
void tick_metrics_keep(struct tick_metrics *gauges, enum row_object kind, struct str key,
    uint64_t tick);
/* Removes the series of the objects of `kind` that the tick did not visit, and
 * of regions without objects. */
void tick_metrics_sweep(struct tick_metrics *gauges, enum row_object kind, uint64_t tick);
/* Removes all series. Call when the leadership changes. */
void tick_metrics_clear(struct tick_metrics *gauges);
/* Exports the active versions, and the rollouts that need attention, given all rows of the active
 * table. Uses `arena` for temporary values. */
void tick_metrics_bundles(struct tick_metrics *gauges, struct arena *arena, struct value rows);
