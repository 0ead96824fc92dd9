/* State shared by the agent's HTTP and gRPC listeners. */
#pragma once

#include "agent/server/listeners.h"
#include "kubernetes/client/token_review.h"
#include "agent/server/watch.h"
#include "net/grpc/grpc.h"
#include "net/io/datagram.h"

struct agent_listeners {
	const struct agent_runtime *runtime;
	const struct agent_state *state;
	struct state_cache *cache;
	const struct bundle_cache *bundles;
	struct breakers *breakers;
	struct agent_ingest *ingest;
	struct agent_api *api;
	struct envoy *envoy;
	const struct agent_sync *sync;
	struct circuit_watches *watches;
	struct token_reviewer *reviewer; /* NULL without kubernetes-audience. */

	/* Each server is NULL if its address is not configured. */
	struct http_server *http, *http_unix, *http_pods;
	struct grpc_server *grpc;
	struct datagram_listener *proxy_log;
	struct buf unix_address; /* Borrowed by `http_unix`. */
};

/* Returns the authentication settings that all listeners share. Borrows `address`. */
struct http_listener_config agent_auth_config(struct agent_listeners *listeners,
    const char *address);

/* Starts the HTTP servers for http-address and the Unix socket. */
[[nodiscard]] enum err agent_http_listen(struct agent_listeners *listeners, struct diag *diag);

/* Starts the gRPC server if grpc-address is set. */
[[nodiscard]] enum err agent_grpc_listen(struct agent_listeners *listeners, struct diag *diag);
