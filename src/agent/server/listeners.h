/* The agent's HTTP and gRPC listeners. They authenticate clients and route requests to
 * the other components; no handler waits for a controller. Call on the event loop
 * thread. */
#pragma once

#include "agent/envoy/envoy.h"
#include "agent/sync/sync.h"

struct agent_listeners;

/* Listens on http-address, socket and grpc-address, as far as they are set. Borrows its
 * dependencies. Fails if an address cannot be bound, or is remote and not secured. */
[[nodiscard]] enum err agent_listeners_open(const struct agent_runtime *runtime,
    const struct agent_state *state, struct breakers *breakers, struct agent_ingest *ingest,
    struct agent_api *api, struct envoy *envoy, const struct agent_sync *sync,
    struct agent_listeners **ret, struct diag *diag);

/* Closes all listeners and their connections. Accepts NULL. */
void agent_listeners_close(struct agent_listeners *listeners);

/* Makes the HTTP listener use the rotated certificate. A failure is only logged. */
void agent_listeners_reload_tls(struct agent_listeners *listeners);

/* Returns the port bound for http-address, which must be set. */
unsigned agent_listeners_http_port(const struct agent_listeners *listeners);
