/* Metric ingestion in the agent: accepts call outcomes and gauges from applications
 * (push_api.h) and from collectors such as StatsD, scrapes and OTLP, and adds them to
 * the metric buckets.
 *
 * Only circuits and targets in the state cache are accepted. Outcomes also settle
 * probe permits and end in-flight calls. Call on the event loop thread. */
#pragma once

#include "agent/actuator/actuator.h"
#include "agent/breaker/breakers.h"
#include "metrics/collect/collect.h"

struct agent_ingest;

/* Creates the component and starts the collectors configured under `sources`. Borrows
 * its dependencies. Fails if a collector is misconfigured or cannot listen. */
[[nodiscard]] enum err agent_ingest_open(const struct agent_runtime *runtime,
    const struct agent_state *state, struct breakers *breakers, struct actuator *actuator,
    struct agent_ingest **ret, struct diag *diag);

/* Stops the collectors, so that the last report is complete. */
void agent_ingest_stop(struct agent_ingest *ingest);

/* Stops the collectors and frees the component. Accepts NULL. */
void agent_ingest_close(struct agent_ingest *ingest);

/* Returns the collectors, which receive remote write and OTLP requests. They are valid
 * until agent_ingest_stop(). */
struct collector_set *agent_ingest_collectors(const struct agent_ingest *ingest);

/* Replaces the collectors with those in `sources`, which is borrowed. Changes nothing if
 * it is invalid or a socket cannot be bound. */
[[nodiscard]] enum err agent_ingest_set_sources(struct agent_ingest *ingest, struct value sources,
    struct diag *diag);
