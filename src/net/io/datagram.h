/* Datagram listener for a UDP port or a Unix socket. Call on the event loop thread. */
#pragma once

#include <uv.h>

#include "net/io/address.h"

struct datagram_listener;
typedef void datagram_fn(void *owner, struct str packet);

/* Listens on `address`, a UDP HOST:PORT or "unix:PATH", and calls `fn` for each
 * datagram. Returns ERR_DENIED for a non-local address without `insecure`. */
[[nodiscard]] enum err datagram_open(uv_loop_t *loop, const char *address, bool insecure,
    datagram_fn *fn, void *owner, struct datagram_listener **ret, struct diag *diag);

/* Closes the listener asynchronously. Accepts NULL. */
void datagram_close(struct datagram_listener *listener);

/* Returns the bound UDP port, or 0 for a Unix socket. */
unsigned datagram_port(const struct datagram_listener *listener);

/* Replaces the `owner` that the callback receives. */
void datagram_set_owner(struct datagram_listener *listener, void *owner);

/* Parses and validates an address as datagram_open() does, without binding it. */
[[nodiscard]] enum err datagram_parse_address(const char *text, bool insecure,
    struct net_address *address, struct diag *diag);
