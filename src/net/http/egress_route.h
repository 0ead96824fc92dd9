/* Decides whether a request goes through a proxy, and whether the egress policy permits that.
 *
 * libcurl could read the proxy variables itself, but would not report its choice before it
 * connects. The policy depends on that choice: a direct connection is judged by its address, and a
 * proxied one by its host name. Functions are thread-safe unless stated otherwise. */
#pragma once

#include "net/http/egress_allowlist.h"
#include "net/http/url.h"

#define HTTP_PROXY_NONE "none"
#define HTTP_PROXY_ENVIRONMENT "environment"

struct egress_route {
	const char *host; /* from http_url_host() */
	const char *proxy; /* NULL for a direct connection; may contain a password */
};

/* Returns true for a proxy's URL with its scheme, and for the two words above. */
bool http_proxy_is_valid(const char *proxy);

/* Finds the route to `url`, in `arena`. `proxy` is valid, or NULL for none. Loopback is always
 * reached directly. Returns ERR_INVAL for a malformed URL or proxy variable, and ERR_DENIED if
 * `allowlist`, which may be NULL, forbids the host. On a direct route, the caller must still check
 * each resolved address. Errors quote only the URL's host, because the rest may be secret. */
[[nodiscard]] enum err egress_route_find(const char *url, const char *proxy,
    const struct egress_allowlist *allowlist, struct arena *arena, struct egress_route *ret,
    struct diag *diag);

/* Adds loopback and the in-cluster Kubernetes API to no_proxy and NO_PROXY if a proxy is set, for
 * the hooks and plugins that inherit them. Not thread-safe: it changes the environment. */
void egress_route_exempt_local_hosts(void);
