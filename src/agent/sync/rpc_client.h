/* Request/response client for one controller socket, with an authenticated session if
 * the agent has credentials. Call on the event loop thread. */
#pragma once

#include "agent/runtime/runtime.h"

struct rpc_client;

/* Receives a response, which is valid during the call. If `received` is false, the
 * request was lost with its session and may be sent again. */
typedef void rpc_response_fn(void *arg, bool received, struct str bytes);

/* Creates a client that is not connected yet. Borrows `runtime`. */
MUST_CHECK enum err rpc_client_open(const struct agent_runtime *runtime,
    struct rpc_client **ret, struct diag *diag);

/* Closes the socket and frees the client. Accepts NULL. */
void rpc_client_close(struct rpc_client *client);

/* Ends the current session and dials `url`, which must outlive the client. */
MUST_CHECK enum err rpc_client_dial(struct rpc_client *client, const char *url,
    struct diag *diag);

/* Sends a request. Returns ERR_BUSY if too many requests are pending or the controller
 * has not authenticated yet. `on_response` is not called after an error. */
MUST_CHECK enum err rpc_client_send(struct rpc_client *client, struct str bytes,
    rpc_response_fn *on_response, void *arg);

/* Verifies a publication against the session and appends its plaintext to `plain`.
 * `from_member` means that it arrived on a connection with a controller's certificate.
 * Returns false if it is not authentic or is meant for other agents. */
bool rpc_client_verify_publication(struct rpc_client *client,
    struct str publication, bool from_member, struct buf *plain);
