/* Envoy external authorization (envoy.service.auth.v3) over gRPC and HTTP: decides by
 * policy and circuit whether a proxy may forward a request.
 *
 * Call all functions on the event loop thread. */
#pragma once

#include "agent/envoy/envoy.h"
#include "net/grpc/grpc.h"
#include "opa/envoy/envoy.h"

/* Checks the request's circuit as for a real call, and updates `ruling` with data from
 * `arena`. `ruling` holds the policy's decision, or is zeroed; a denial stays. Unless
 * `namespace` is empty, the circuits of all others are unknown. */
void ext_authz_check_circuit(struct envoy *envoy, struct arena *arena, struct str namespace,
    const struct opa_envoy_route *request, struct opa_authz_result *ruling);

/* Returns the status that conveys a ruling over HTTP. A denial is never 2xx, which
 * proxies treat as allowed, and never 5xx, which they treat as an agent failure. */
unsigned ext_authz_http_status(const struct opa_authz_result *ruling);

/* Handles the gRPC method Authorization/Check, possibly asynchronously. */
void ext_authz_handle_check(struct envoy *envoy, struct grpc_call *call, struct str message);

/* Cancels the evaluation of a Check call that the proxy has abandoned. */
void ext_authz_handle_cancel(struct grpc_call *call);

/* Handles /v1/authz, possibly asynchronously. The rest of the request target is the
 * client's path. */
void ext_authz_handle_http(struct envoy *envoy, const struct http_request *request,
    struct http_response *response);
