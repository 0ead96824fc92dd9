/* The OPA-compatible REST API of a controller, served from each region's active
 * bundle and documents. Call the functions on the event loop thread unless
 * noted otherwise. */
#pragma once

#include "controller/rpc/rpc.h"
#include "opa/server/opa.h"

struct opa_api;

/* Creates the API. Starts its threads only if HTTP or the decision log is
 * enabled. Borrows `log`, which may be NULL. */
struct opa_api *opa_api_new(const struct runtime *rt, struct replica *replica, struct rpc *rpc,
    struct decision_logger *log);

/* Stops the threads and frees the compiled policies. Call after the HTTP server
 * is closed. The struct stays allocated, because a running tick may still call
 * opa_api_log_pool(). */
void opa_api_close(struct opa_api *api);

/* Returns the thread pool that logs the decisions of ticks, or NULL if logging
 * is disabled or the API is closed. `data` is the struct opa_api. */
struct net_pool *opa_api_log_pool(void *data);

/* Logs a decision, applying the mask rules of the region's policy. Call on the
 * log pool. `data` is the struct opa_api. */
void opa_api_log_decision(void *data, struct str region, const struct opa_decision *decision);

/* Returns true if any region has an active bundle. */
bool opa_api_has_bundle(struct opa_api *api);

/* Handles a request to the OPA REST API. The response may be deferred. */
void opa_api_serve(struct opa_api *api, const struct http_request *request,
    struct http_response *response);

/* Serves /bundles/REGION.tar.gz following OPA's Bundle Service API, with ETag
 * support. */
void opa_api_serve_bundle(struct opa_api *api, const struct http_request *request,
    struct http_response *response);
