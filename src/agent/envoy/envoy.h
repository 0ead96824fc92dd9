/* Envoy integration, which applies circuits and policies to unmodified applications.
 *
 * The component implements three Envoy services: external authorization (ext_authz.h),
 * the access log service (access_log.h) and runtime discovery (rtds.h). It also serves
 * nginx and HAProxy (http_proxies.h). A circuit that the agent does not know never blocks
 * traffic. Call on the event loop thread. */
#pragma once

#include "agent/api/api.h"
#include "agent/ingest/ingest.h"

struct envoy;

/* Creates the component and writes envoy-runtime-file from the saved state, replacing
 * what an earlier process left there. Borrows its dependencies. */
struct envoy *envoy_new(const struct agent_runtime *runtime, const struct agent_state *state,
    struct breakers *breakers, struct agent_ingest *ingest, struct agent_api *api);

/* Empties envoy-runtime-file, because Envoy never expires its contents, and stops
 * RTDS. Close the gRPC listener first. */
void envoy_stop(struct envoy *envoy);

/* Calls envoy_stop(), waits for running policy evaluations, and frees the component.
 * Accepts NULL. */
void envoy_free(struct envoy *envoy);

/* Publishes the runtime layer if it changed. Call after each change of the state
 * cache. Does nothing after envoy_stop(). */
void envoy_refresh(struct envoy *envoy);

/* Resends the runtime layer to renew its TTL. Call once per second until
 * envoy_stop(). */
void envoy_poll(struct envoy *envoy);
