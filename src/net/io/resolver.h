/* Asynchronous DNS resolution for outbound connections.
 *
 * uv_getaddrinfo() is unsuitable: it runs on the pool that writes the Raft log, and
 * a lookup in progress delays shutdown. Each lookup here has a detached thread. */
#pragma once

#include <uv.h>

#include "net/io/address.h"

enum { NET_LOOKUPS_MAX = 64 }; /* per process, including canceled ones that still run */

struct net_lookup;

/* Receives either an address or the reason for a failure; the other is NULL. Both are
 * valid only during the call, which also ends the lookup. */
typedef void net_lookup_fn(const struct sockaddr *address, const char *error, void *data);

/* Resolves the DNS name in `address`, and later calls `fn` on `loop`. Of several
 * results it picks one at random, so that a caller that retries reaches them all.
 * Returns ERR_LIMIT above NET_LOOKUPS_MAX, or ERR_IO. */
MUST_CHECK enum err net_lookup_start(uv_loop_t *loop, const struct net_address *address,
    net_lookup_fn *fn, void *data, struct net_lookup **ret_lookup, struct diag *diag);

/* Frees a lookup whose callback has not run, without waiting for it. Accepts NULL. */
void net_lookup_cancel(struct net_lookup *lookup);
