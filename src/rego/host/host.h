/* Network host functions for Rego: http.send and net.lookup_ip_addr.
 *
 * These block, so they serve only callers that can wait for an evaluation: the
 * command line, servers with a thread per request, and applications that opt
 * in. Evaluations that decide for a cluster have no `struct rego_net`, so a
 * tick or a check never waits on a remote server.
 *
 * Request parameters, responses, redirects, retries and caching follow OPA. The
 * limits below bound the response size. */
#pragma once

#include "rego/rego.h"

enum {
	FETCH_REPLY_MAX = 64 << 20, /* bytes of a decompressed response body */
	FETCH_HEAD_MAX = 64 << 10, /* bytes of response headers */
	FETCH_REDIRECTS_MAX = 50,
	FETCH_RETRIES_MAX = 1000,
	FETCH_CACHE_MAX = 64 << 20, /* default cache size in bytes */
	FETCH_TIMEOUT_MS = 5000, /* default timeout for a whole request */
};

struct fetch; /* thread-safe */

/* Creates the host functions. `hosts` is the egress allowlist (allow_net in
 * OPA's capabilities): a borrowed array of strings, or UNDEF to allow any host. */
struct fetch *fetch_new(struct value hosts);
/* Sets the response cache size in bytes. Call it before the first request. */
void fetch_set_cache(struct fetch *fetch, size_t bytes);

/* Frees the connections and the cache. Accepts NULL. */
void fetch_free(struct fetch *fetch);

/* Returns the callbacks for the engine. They are valid until fetch_free(). */
const struct rego_net *fetch_net(const struct fetch *fetch);
