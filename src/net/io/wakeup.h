/* A bell that any thread may ring, to have something called on the loop soon.
 *
 * As uv_async_t, of which libuv 1.44 makes the loop spin while a thread is still
 * ringing; where that one wakes the loop on its own core it stands still meanwhile,
 * and each message cost 0.1 ms. */
#pragma once

#include <stdatomic.h>
#include <uv.h>

#include "base/base.h"

struct net_bell {
	uv_poll_t poll; /* to be closed with uv_close(), then net_bell_fini() */
	int fd;
	atomic_bool rung; /* and not heard yet */
	void (*fn)(struct net_bell *bell);
	void *data;
};

void net_bell_init(struct net_bell *bell, uv_loop_t *loop,
    void (*fn)(struct net_bell *bell), void *data);
/* Any thread. What was written before is seen by the call that follows; some rings may
 * be heard as one. */
void net_bell_ring(struct net_bell *bell);
/* In the callback of its uv_close(); nobody rings any more. */
void net_bell_fini(struct net_bell *bell);
