/* Cross-thread wakeup of the event loop.
 *
 * This replaces uv_async_t. In libuv 1.44 the loop spins while a sender is
 * inside uv_async_send(), which costs 0.1 ms per message if both threads share
 * a core. */
#pragma once

#include <stdatomic.h>
#include <uv.h>

#include "base/base.h"

struct wakeup {
	uv_poll_t poll; /* close with uv_close(), then call wakeup_fini() */
	int fd;
	atomic_bool pending; /* signaled but not yet handled */
	void (*fn)(struct wakeup *wakeup);
	void *data;
};

/* Initializes a wakeup that calls `fn` on `loop`. Call this on the loop's thread. */
void wakeup_init(struct wakeup *wakeup, uv_loop_t *loop, void (*fn)(struct wakeup *wakeup),
    void *data);
/* Schedules the callback, from any thread. Earlier writes are visible to it,
 * and several signals may coalesce into one call. */
void wakeup_signal(struct wakeup *wakeup);
/* Closes the descriptor. Call this from the uv_close() callback, after all
 * senders have stopped. */
void wakeup_fini(struct wakeup *wakeup);
