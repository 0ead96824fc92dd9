/* Agent enrollment: exchanges a one-time join token for a certificate. Call all
 * functions on the event loop thread. */
#pragma once

#include "controller/agents/node_enrollment.h"
#include "controller/rpc/rpc.h"

struct enrollment;

/* Creates the service and registers the command that redeems tokens. It lives
 * until the process exits. `nodes` is NULL without the key node-agents. */
struct enrollment *enrollment_new(const struct runtime *rt, struct rpc *rpc,
    struct node_enrollment *nodes);

/* Stores a join token for an admin request, and responds with the enrollment
 * URL and the CA fingerprint. Fails the request with ERR_UNSUPPORTED if this
 * member has no issuer or no HTTP listener. */
void enrollment_create_token(const struct enrollment *enrollment, struct request *request);

/* Handles an agent's HTTP enrollment request. The response is deferred until
 * the leader has checked the token. A node agent's request goes to node_enrollment.h. */
void enrollment_serve(struct enrollment *enrollment, const struct http_request *http,
    struct http_response *response);
