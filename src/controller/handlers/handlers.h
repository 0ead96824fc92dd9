/* The handlers of the admin commands, one file per resource.
 *
 * Reads are served from the local state. Writes run on the leader and are
 * answered once applied. The state machine validates a write when it applies
 * it, because a check in the handler could be overtaken by another command and
 * all members must reach the same verdict. */
#pragma once

#include "controller/agents/enrollment.h"
#include "controller/agents/lease_service.h"
#include "controller/admission/service.h"
#include "controller/evaluator/status_cache.h"
#include "controller/health/health.h"

struct handlers;

/* Creates the handlers and registers their commands with `rpc`. They live until
 * the process exits. */
struct handlers *handlers_new(const struct runtime *rt, struct replica *replica, struct rpc *rpc,
    struct windows *windows, struct prometheus *prometheus, const struct agent_registry *registry,
    const struct lease_service *leases, const struct enrollment *enrollment,
    struct bundle_service *bundles, struct status_cache *status_cache, struct health *health);
