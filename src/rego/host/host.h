/* The front door of fetch: how policies ask other machines, by http.send and
 * net.lookup_ip_addr.
 *
 * It is for who evaluates once and waits for it: the command line, servers whose every
 * request has a thread, applications that say so. What decides for a cluster has no
 * `struct rego_net`, so that no tick and no check ever waits for somebody else.
 *
 * A request has OPA's parameters, and its answer, redirects, retries and caching are
 * those of OPA. What a server says is bounded: FETCH_REPLY_MAX. */
#pragma once

#include "rego/rego.h"

enum {
	FETCH_REPLY_MAX = 64 << 20, /* bytes of a body, unpacked */
	FETCH_HEAD_MAX = 64 << 10, /* bytes of an answer's headers */
	FETCH_REDIRECTS_MAX = 50,
	FETCH_RETRIES_MAX = 1000,
	FETCH_CACHE_MAX = 64 << 20, /* default: bytes of answers that are kept */
	FETCH_TIMEOUT_MS = 5000, /* default: for all of a request */
};

struct fetch; /* for any number of threads */

/* `hosts`: the only ones that may be asked, an array of texts that outlives it, as
 * allow_net of OPA's capabilities has them; UNDEF = any. */
struct fetch *fetch_new(struct value hosts);
/* So many bytes of answers are kept. Before it is used. */
void fetch_set_cache(struct fetch *fetch, size_t bytes);
void fetch_free(struct fetch *fetch); /* NULL is fine */
const struct rego_net *fetch_net(const struct fetch *fetch);
