/* Envoy external authorization (envoy.service.auth.v3) over gRPC and HTTP: decides by
 * policy and circuit whether a proxy may forward a request.
 *
 * The encode and decode functions are thread-safe. Call the others on the event loop
 * thread. */
#pragma once

#include "agent/envoy/envoy.h"
#include "net/grpc/grpc.h"

struct authz_request {
	struct str circuit; /* Named by the proxy; "" selects authz-routes. */
	struct str key; /* Identifies the caller for sticky sampling; may be "". */
	struct str host, path; /* As the client sent them, with port and query. */
};

/* Checks the request's circuit as for a real call, and updates `ruling` with data from
 * `arena`. `ruling` holds the policy's decision, or is zeroed; a denial stays. */
void ext_authz_check_circuit(struct envoy *envoy, struct arena *arena,
    const struct authz_request *request, struct opa_authz_result *ruling);

/* Returns the status that conveys a ruling over HTTP. A denial is never 2xx, which
 * proxies treat as allowed, and never 5xx, which they treat as an agent failure. */
unsigned ext_authz_http_status(const struct opa_authz_result *ruling);

/* Handles the gRPC method Authorization/Check, possibly asynchronously. */
void ext_authz_handle_check(struct envoy *envoy, struct grpc_call *call,
    struct str message);

/* Cancels the evaluation of a Check call that the proxy has abandoned. */
void ext_authz_handle_cancel(struct grpc_call *call);

/* Denies a request whose CheckRequest exceeds GRPC_MESSAGE_MAX. */
void ext_authz_handle_oversized(struct grpc_call *call);

/* Handles /v1/authz, possibly asynchronously. The rest of the request target is the
 * client's path. */
void ext_authz_handle_http(struct envoy *envoy,
    const struct http_request *request, struct http_response *response);

/* Decodes the routing fields of a CheckRequest. `*ret` borrows from `message`. Returns
 * ERR_SYNTAX for malformed protobuf. */
MUST_CHECK enum err ext_authz_decode_request(struct str message,
    struct authz_request *ret, struct diag *diag);

/* Converts a CheckRequest's attributes to the JSON form that policies see. Skips
 * malformed fields. The result borrows from `arena` and `message`. */
struct value ext_authz_decode_attributes(struct arena *arena, struct str message);

/* Appends the CheckResponse for `ruling` to `out`. */
void ext_authz_encode_response(const struct opa_authz_result *ruling,
    struct buf *out);
