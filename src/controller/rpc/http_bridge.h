/* Runs admin commands on behalf of HTTP and gRPC clients, with the same routing
 * and RBAC as on the admin socket. Call all functions on the event loop thread. */
#pragma once

#include "controller/rpc/internal.h"
#include "controller/rpc/rbac.h"

struct http_bridge;

/* Builds a message for request_start() in `arena`. A `timeout_ms` of 0 selects
 * the default. */
struct wire_message request_build_message(struct arena *arena, const char *command,
    struct value args, unsigned timeout_ms);

/* Sets the caller of a request. NULL stands for a client that may read
 * everything. */
void request_set_principal(struct request *request, const struct rpc_principal *principal);

/* Converts the outcome of a command to an HTTP response. `text` describes an
 * error. */
typedef void http_bridge_done_fn(void *data, enum err code, const char *text, struct value result,
    struct http_response *response);

/* Defers the response to `http` and prepares a command. `principal` may be
 * NULL, as for request_set_principal(). */
struct http_bridge *http_bridge_new(struct rpc *rpc, const struct http_request *http,
    const struct rpc_principal *principal, http_bridge_done_fn *done, void *data);

/* Returns an arena for the arguments, which lives until the response is sent. */
struct arena *http_bridge_arena(const struct http_bridge *bridge);

/* Starts the command after the HTTP handler has returned. Copies `body` and
 * takes ownership of `bridge`. */
void http_bridge_start(struct http_bridge *bridge, const char *command, struct value args,
    struct str body, unsigned timeout_ms);
