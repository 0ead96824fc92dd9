/* Document writes through the OPA REST API. */
#pragma once

#include "controller/rpc/rpc.h"

/* Handles a PUT or DELETE under /v1/data/external/, possibly with a deferred
 * response. Returns false for any other request. Call on the event loop thread. */
bool opa_api_handle_write(const struct runtime *rt, struct rpc *rpc,
    const struct http_request *request, struct http_response *response);
