/* Prometheus gauges for targets, circuits and regions. Call all functions on
 * the event loop thread. */
#pragma once

#include "decision/pipeline/pipeline.h"
#include "net/http/http.h"

struct gauges;

/* Creates the gauges. They live until the process exits. */
struct gauges *gauges_new(struct metrics *metrics);

/* Exports a target's result for tick number `tick`, which must not be 0. */
void gauges_target(struct gauges *gauges, struct str key, uint64_t tick,
    const struct pipeline_result *result,
    const struct pipeline_observed *observed);

/* Exports a circuit's result for tick number `tick`, which must not be 0. */
void gauges_circuit(struct gauges *gauges, struct str key, uint64_t tick,
    const struct pipeline_result *result);
/* Exports a region's active bundle version and its CPU time in the tick. */
void gauges_region(struct gauges *gauges, enum row_object kind,
    const char *region, uint64_t tick, uint64_t version, int64_t spent_ns);
/* Keeps the series of an object that the tick skipped. */
void gauges_keep(struct gauges *gauges, enum row_object kind, struct str key,
    uint64_t tick);
/* Removes the series of the objects of `kind` that the tick did not visit, and
 * of regions without objects. */
void gauges_sweep(struct gauges *gauges, enum row_object kind, uint64_t tick);
/* Removes all series. Call when the leadership changes. */
void gauges_clear(struct gauges *gauges);
