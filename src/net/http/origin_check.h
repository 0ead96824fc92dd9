/* Who led a browser here? */
#pragma once

#include <stdbool.h>

#include "base/base.h"

/* Does "HOST" or "HOST:PORT" name this machine's loopback: localhost, 127.0.0.1,
 * [::1]? */
bool origin_is_here(struct str host);
/* The same of the URL that an Origin header is ("http://HOST:PORT"). */
bool origin_url_is_here(struct str url);

/* Without the port, and an address without its brackets. */
struct str origin_host(struct str host);
/* Is it that name? No matter in which case it is written. */
bool origin_is_name(struct str host, const char *name);
/* Can nobody elsewhere let this name lead here: is it an address, or a name without
 * a dot, which only this network's own servers of names know? */
bool origin_is_plain(struct str host);
/* Is the page of this URL the server's own, which was asked as `host`? */
bool origin_url_is_of(struct str url, struct str host);
