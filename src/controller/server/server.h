/* The controller's HTTP and gRPC listeners. They serve health checks, metrics,
 * the dashboard, enrollment, the OPA REST API and the Kubernetes autoscaler
 * APIs. Call all functions on the event loop thread. */
#pragma once

#include "controller/agents/enrollment.h"
#include "controller/dashboard/dashboard.h"
#include "controller/server/opa_api.h"

struct api_server;

/* Listens on the HTTP and gRPC addresses that are configured. The server lives
 * until the process exits. */
[[nodiscard]] enum err api_server_open(const struct runtime *rt, struct replica *replica,
    struct rpc *rpc, struct dashboard *dashboard, struct enrollment *enrollment,
    struct opa_api *opa_api, const struct health *health, struct api_server **ret,
    struct diag *diag);

/* Closes both listeners. */
void api_server_close(struct api_server *server);

/* Returns the advertised HTTP base URL, such as "https://10.0.0.1:7413", or
 * NULL without a TCP listener. */
const char *api_server_url(const struct api_server *server);

/* Switches the HTTP listener to reloaded TLS credentials. Logs a failure. */
void api_server_reload_credentials(struct api_server *server);
