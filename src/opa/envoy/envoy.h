/* Envoy's external authorization protocol (envoy.service.auth.v3), with the input and
 * result formats of the OPA-Envoy plugin. A server handles a Check call like this:
 *
 *   e = opa_envoy_parse_request(arena, message, &input, diag);
 *   if (e == OK)
 *       e = ... evaluate the policy ...;
 *   if (e == OK)
 *       e = opa_envoy_parse_result(arena, decision, &result, diag);
 *   if (e != OK)
 *       result = opa_envoy_denial(e);
 *   opa_envoy_respond(call, &result);
 *
 * Functions that take no call are thread-safe. */
#pragma once

#include "net/grpc/grpc.h"
#include "value/value.h"

struct opa_envoy_route {
	struct str circuit; /* Named by the proxy; "" selects authz-routes. */
	struct str key; /* Identifies the caller for sticky sampling; may be "". */
	struct str host, path; /* As the client sent them, with port and query. */
	struct str method;
	bool has_idempotency_key;
};

struct opa_envoy_path {
	struct str text;
	/* Names a construct that is invalid or that servers read differently, or is NULL.
	 * If it is set, `text` is only the most common reading. */
	const char *ambiguity;
};

/* Returns the path of a request target with percent escapes decoded, slashes merged and
 * dot segments resolved. The result borrows from `arena` and `target`. */
struct opa_envoy_path opa_envoy_normalize_path(struct arena *arena, struct str target);

/* Converts an authorization request over HTTP to a CheckRequest in `arena`, so that both
 * protocols share one parser. `target` is the original client's path and query. */
struct str opa_envoy_encode_request(struct arena *arena, const struct http_request *from,
    struct str target);

enum opa_list {
	OPA_HEADERS, /* Sent upstream, or to the client if denied. */
	OPA_CLIENT_HEADERS, /* Added to the upstream response. */
	OPA_REMOVED_HEADERS, /* Request header names. */
	OPA_PARAMETERS, /* Query parameters to set. */
	OPA_REMOVED_PARAMETERS,
	OPA_LIST__COUNT
};

struct opa_fields { /* Allocated in an arena. */
	struct http_field *items;
	size_t n, cap;
};

/* An authorization result. When zeroed, it allows the request unchanged. */
struct opa_authz_result {
	bool denied;
	unsigned status; /* HTTP status of a denial. */
	struct str body; /* Body of a denial. */
	struct opa_fields lists[OPA_LIST__COUNT];
	struct value metadata; /* Envoy dynamic metadata: an object. */
};

/* Parses a policy's result for the plugin: a boolean, or an object with
 * `allowed`. Returns ERR_INVAL, naming the invalid field. */
[[nodiscard]] enum err opa_envoy_parse_result(struct arena *arena, struct value decision,
    struct opa_authz_result *ret, struct diag *diag);

/* Builds a policy's input from a CheckRequest. The result borrows from `arena` and
 * `message`. Returns ERR_SYNTAX for a malformed or ambiguous request, and ERR_LIMIT for
 * one that is too large. */
[[nodiscard]] enum err opa_envoy_parse_request(struct arena *arena, struct str message,
    struct value *ret, struct diag *diag);

/* Works like opa_envoy_parse_request(), but omits parsed_body and truncated_body. */
[[nodiscard]] enum err opa_envoy_parse_head(struct arena *arena, struct str message,
    struct value *ret, struct diag *diag);

/* Returns the denial for a request whose parsing or evaluation failed with `e`. Never
 * fail the call instead: a client can provoke these errors, and a proxy may fail open. */
struct opa_authz_result opa_envoy_denial(enum err e);

/* Returns the milliseconds after which to deny a request, so that the denial reaches the
 * proxy before its monotonic `deadline_ns`. */
uint64_t opa_envoy_timeout_ms(int64_t deadline_ns);

/* Responds to a Check call whose message is too large, as a method's `on_oversized`. */
void opa_envoy_deny_oversized(struct grpc_call *call);

/* Ends a Check call with `result`. Call it on the event loop thread. */
void opa_envoy_respond(struct grpc_call *call, const struct opa_authz_result *result);

/* Decodes the routing fields of a CheckRequest. `*ret` borrows from `message`. Returns
 * ERR_SYNTAX for malformed protobuf, or a repeated host or circuit. */
[[nodiscard]] enum err opa_envoy_decode_route(struct str message, struct opa_envoy_route *ret,
    struct diag *diag);

/* Appends the CheckResponse for `ruling` to `out`. */
void opa_envoy_encode_response(const struct opa_authz_result *ruling, struct buf *out);
