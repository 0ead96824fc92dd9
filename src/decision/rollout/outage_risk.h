/* Finds the changes of a circuit whose harm shows only in an outage, so that no healthy
 * traffic is evidence for them. Threading is as in decision/pipeline/pipeline.h. */
#pragma once

#include "decision/rollout/setting_changes.h"

/* Compares normalized call settings. Returns the changes that allow more retries or remove a
 * limit, as in setting_changes(), in `arena`. Returns NULL if there are none. */
const char *outage_risk_of_call_settings(struct value before, struct value after,
    struct arena *arena);

/* Returns a static text if the per-request rules of the circuit `key` may admit other calls
 * while it is open, and otherwise NULL. The tick gives the time, and is charged the fuel. */
const char *outage_risk_of_request_rules(const struct tick *tick, struct str key,
    const struct object_version *before, const struct object_version *after, struct arena *arena);
