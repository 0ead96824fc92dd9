/* Threads beside the loop: a mailbox into it, workers, and timers.
 *
 * libuv's own pool is not used for our jobs: the Raft log is written through
 * it, and a long job there would stall the disk. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "base/base.h"

enum {
	NET_POOL_THREADS_MAX = 16,
	NET_POOL_QUEUE_MAX = 4096, /* jobs that wait or run or are to be reported */
};

typedef void net_fn(void *data);

/* A way for any thread to have something called on the loop, in the order in
 * which it was posted. */
struct net_mailbox;

struct net_mailbox *net_mailbox_new(uv_loop_t *loop);
/* Any thread. `fn(data)` runs on the loop soon. After net_mailbox_close it is
 * dropped: threads that post must have ended before. */
void net_mailbox_post(struct net_mailbox *mailbox, net_fn *fn, void *data);
/* On the loop. What was posted before still runs, here. NULL is fine. */
void net_mailbox_close(struct net_mailbox *mailbox);

/* Worker threads with one bounded queue. */
struct net_pool;

/* `n_threads` in 1..NET_POOL_THREADS_MAX, `queue_max` in
 * 1..NET_POOL_QUEUE_MAX. */
struct net_pool *net_pool_new(uv_loop_t *loop, unsigned n_threads,
    unsigned queue_max);
/* Runs `run(data)` on a worker and then `done(data)` on the loop. ERR_BUSY
 * when the queue is full, ERR_CLOSED when the pool is being closed. */
MUST_CHECK enum err net_pool_submit(struct net_pool *pool, net_fn *run,
    net_fn *done, void *data);
/* Waits for all jobs, those in the queue too, calls their `done`, and ends
 * the threads. NULL is fine. */
void net_pool_close(struct net_pool *pool);

/* Asks the kernel to let this thread, the loop's, run as soon as it has
 * something to do, even on a core where another computes; its threads and
 * children from then on are scheduled as usual. A kernel without such slices
 * (before 6.12) goes on as it did. */
void net_loop_prompt(void);

/* A timer on the loop. It may be freed in its own call. */
struct net_timer;

struct net_timer *net_timer_new(uv_loop_t *loop, net_fn *fn, void *data);
/* Calls after `ms`, then every `repeat_ms` (0 = once). Starting again sets
 * the time anew. */
void net_timer_start(struct net_timer *timer, uint64_t ms, uint64_t repeat_ms);
void net_timer_stop(struct net_timer *timer);
void net_timer_free(struct net_timer *timer); /* NULL is fine */
