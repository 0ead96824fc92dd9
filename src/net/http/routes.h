/* Lookups in an HTTP server's route table. */
#pragma once

#include "net/http/http.h"

/* Returns the first route that matches, and sets the request's `rest`. Otherwise sets a 404
 * or 405 response and returns NULL. */
const struct http_route *routes_find(const struct http_config *config, struct http_request *request,
    struct http_response *response);

/* Returns the status for an overloaded server. A proxy that fails open would forward the
 * request after a 5xx, so routes for proxies get 429. */
unsigned routes_overload_status(const struct http_config *config, const char *path);
