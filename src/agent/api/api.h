/* The agent's policy APIs for applications: per-request circuit checks, and the OPA
 * REST API over the region's bundle.
 *
 * Call all functions on the event loop thread. Policies are evaluated on worker
 * threads, and the HTTP response is then sent asynchronously. */
#pragma once

#include "agent/breaker/breakers.h"
#include "net/http/http.h"

struct agent_api;

/* Creates the component and opens the decision log. Borrows its dependencies. Fails if
 * the decision log cannot be set up or no timer is available. */
[[nodiscard]] enum err agent_api_open(const struct agent_runtime *runtime,
    const struct agent_state *state, struct breakers *breakers, struct agent_api **ret,
    struct diag *diag);

/* Completes pending requests and frees the component. Close the HTTP listeners first.
 * Accepts NULL. */
void agent_api_close(struct agent_api *api);

/* Handles POST /v1/circuits/NAME/check. Returns true if the response is sent later.
 * Otherwise fills `response`; the caller counts it unless its status is 200. */
bool request_policy_handle_check(struct agent_api *api, struct str name,
    const struct http_request *request, struct http_response *response);

/* Handles any route of the OPA REST API except /health. */
void agent_opa_handle_request(struct agent_api *api, const struct http_request *request,
    struct http_response *response);

/* Returns the handle for opa_log_decision(), loaded with the current bundle, or NULL
 * if decision logging is off. It lives as long as `api`. */
struct opa *agent_opa_decision_logger(struct agent_api *api);
