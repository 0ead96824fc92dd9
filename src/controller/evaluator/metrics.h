/* What /metrics says of targets and circuits: for ticks.c. */
#pragma once

#include "decision/pipeline/pipeline.h"
#include "net/http/http.h"

struct gauges; /* lives until the process ends */
struct gauges *gauges_new(struct metrics *metrics);

/* What came of an object at the tick of this number (not 0). */
void gauges_target(struct gauges *gauges, struct str key, uint64_t tick,
    const struct pipeline_result *result,
    const struct pipeline_observed *observed);
void gauges_circuit(struct gauges *gauges, struct str key, uint64_t tick,
    const struct pipeline_result *result);
/* What the region's objects of that kind took at the tick, and which version of its
 * bundle decided. */
void gauges_region(struct gauges *gauges, enum row_object kind,
    const char *region, uint64_t tick, uint64_t version, int64_t spent_ns);
/* What was said of the object before still holds at this tick. */
void gauges_stay(struct gauges *gauges, enum row_object kind, struct str key,
    uint64_t tick);
/* Forgets the targets, or circuits, that this tick did not meet, and regions that have
 * neither. */
void gauges_sweep(struct gauges *gauges, enum row_object kind, uint64_t tick);
/* Forgets all: another member leads. */
void gauges_clear(struct gauges *gauges);
