/* Host and Origin header checks against cross-site request forgery (CSRF) and
 * DNS rebinding. */
#pragma once

#include "base/base.h"

/* Returns true if HOST[:PORT] is localhost or a loopback address. */
bool origin_is_loopback(struct str host);
/* Returns true if an Origin ("http://HOST:PORT") has a loopback host. */
bool origin_url_is_loopback(struct str url);

/* Returns the host without its port or IPv6 brackets. */
struct str origin_host(struct str host);
/* Compares a host with `name`, ignoring case. */
bool origin_is_name(struct str host, const char *name);
/* Returns true if external DNS cannot control the host: it is an IP address or
 * a name without dots. */
bool origin_is_rebinding_safe(struct str host);
/* Returns true if the Origin `url` matches the Host header `host`. */
bool origin_url_matches(struct str url, struct str host);
