/* Cross-thread wakeup of the event loop.
 *
 * This replaces uv_async_t. In libuv 1.44 the loop spins while a sender is
 * inside uv_async_send(), which costs 0.1 ms per message if both threads share
 * a core. */
#pragma once

#include <stdatomic.h>
#include <uv.h>

#include "base/base.h"

struct net_bell {
	uv_poll_t poll; /* close with uv_close(), then call wakeup_fini() */
	int fd;
	atomic_bool rung; /* signaled but not yet handled */
	void (*fn)(struct net_bell *wakeup);
	void *data;
};

/* Initializes a wakeup that calls `fn` on `loop`. Call this on the loop's thread. */
void net_bell_init(struct net_bell *wakeup, uv_loop_t *loop,
    void (*fn)(struct net_bell *wakeup), void *data);
/* Schedules the callback, from any thread. Earlier writes are visible to it,
 * and several signals may coalesce into one call. */
void net_bell_ring(struct net_bell *wakeup);
/* Closes the descriptor. Call this from the uv_close() callback, after all
 * senders have stopped. */
void net_bell_fini(struct net_bell *wakeup);
