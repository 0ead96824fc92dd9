/* Circuit breaking for nginx and HAProxy, which have no gRPC client. They read a
 * circuit's state from response headers, and report outcomes as syslog datagrams.
 * src/cli/integrate has their configurations. Call on the event loop thread. */
#pragma once

#include "agent/envoy/envoy.h"
#include "agent/ingest/push_api.h"

/* Handles GET /v1/proxy/nginx, which admits or rejects one request. */
void proxy_handle_nginx(struct envoy *envoy, const struct http_request *request,
    struct http_response *response);

/* Handles GET /v1/proxy/haproxy, which returns the state for all requests until the
 * next poll. */
void proxy_handle_haproxy(struct envoy *envoy, const struct http_request *request,
    struct http_response *response);

/* Parses and classifies an access log datagram. `*ret` borrows from `packet`. Returns
 * false if it is malformed. Thread-safe. */
bool proxy_log_parse(struct str packet, struct reported_outcome *ret);

/* Counts the outcome in an access log datagram. `owner` is the struct envoy. */
void proxy_log_handle(void *owner, struct str packet);
