/* Asynchronous DNS resolution for outbound connections.
 *
 * uv_getaddrinfo() is unsuitable: it runs on the pool that writes the Raft log, and
 * a lookup in progress delays shutdown. Each lookup here has its own thread. */
#pragma once

#include <uv.h>

#include "net/io/address.h"

enum {
	NET_LOOKUPS_MAX = 64, /* per process, including canceled ones that still run */
	NET_ADDRESSES_MAX = 32, /* per name: more than an IPv4 and IPv6 address per member */
};

struct net_addresses {
	struct sockaddr_storage items[NET_ADDRESSES_MAX];
	size_t n; /* at least 1 */
};

/* Resolves a host for a program without an event loop, and blocks at most until
 * `deadline_ns` on the monotonic clock. Returns ERR_NOTFOUND if the lookup fails or
 * times out, or an error of net_lookup_start(). */
[[nodiscard]] enum err net_resolve(const char *host, const char *port, int64_t deadline_ns,
    struct net_addresses *ret, struct diag *diag);

struct net_lookup;

/* Receives either an address or the reason for a failure; the other is NULL. Both are
 * valid only during the call, which also ends the lookup. */
typedef void net_lookup_fn(const struct sockaddr *address, const char *error, void *data);

/* Resolves the DNS name in `address`, and later calls `fn` on `loop`. Of several
 * results it picks one at random, so that a caller that retries reaches them all.
 * Returns ERR_LIMIT above NET_LOOKUPS_MAX, or ERR_IO. */
[[nodiscard]] enum err net_lookup_start(uv_loop_t *loop, const struct net_address *address,
    net_lookup_fn *fn, void *data, struct net_lookup **ret_lookup, struct diag *diag);

/* Frees a lookup whose callback has not run, without waiting for it. Accepts NULL. */
void net_lookup_cancel(struct net_lookup *lookup);
