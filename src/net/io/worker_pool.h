/* Worker thread pool, a cross-thread mailbox for the event loop, and timers.
 *
 * libuv's own pool is not used, because its queue is unbounded and is shared by
 * the whole process. Call all functions on the loop's thread unless
 * stated otherwise. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "base/base.h"

enum {
	NET_POOL_THREADS_MAX = 16,
	NET_POOL_QUEUE_MAX = 4096, /* jobs that are queued, running or awaiting `done` */
};

typedef void net_fn(void *data);

/* A FIFO queue through which any thread can run callbacks on the loop. */
struct net_mailbox;

/* Creates a mailbox for `loop`. */
struct net_mailbox *net_mailbox_new(uv_loop_t *loop);
/* Schedules `fn(data)` on the loop, from any thread. Posting threads must stop
 * before net_mailbox_close(). */
void net_mailbox_post(struct net_mailbox *mailbox, net_fn *fn, void *data);
/* Runs the pending callbacks and closes the mailbox. Accepts NULL. */
void net_mailbox_close(struct net_mailbox *mailbox);

/* Worker threads that share a bounded queue. */
struct net_pool;

/* Starts 1 to NET_POOL_THREADS_MAX threads, with room for 1 to
 * NET_POOL_QUEUE_MAX jobs. */
struct net_pool *net_pool_new(uv_loop_t *loop, unsigned n_threads, unsigned queue_max);
/* Runs `run(data)` on a worker and then `done(data)` on the loop. Returns
 * ERR_BUSY if the queue is full, or ERR_CLOSED during shutdown. */
[[nodiscard]] enum err net_pool_submit(struct net_pool *pool, net_fn *run, net_fn *done,
    void *data);
/* Submits a job as net_pool_submit() does, with fair queuing. The jobs of one `tenant`,
 * such as a region, run in order and one at a time, and tenants take turns. Returns
 * ERR_BUSY if the tenant has filled its share of the queue. Jobs with a tenant and jobs
 * without one each have room for `queue_max`. */
[[nodiscard]] enum err net_pool_submit_for(struct net_pool *pool, struct str tenant, net_fn *run,
    net_fn *done, void *data);
/* Finishes all queued jobs, calls their `done` callbacks and joins the threads.
 * Accepts NULL. */
void net_pool_close(struct net_pool *pool);

/* Requests a short scheduler time slice for the calling thread, so that it
 * preempts busy workers. New threads and children do not inherit it. Has no
 * effect before Linux 6.12. */
void net_loop_set_low_latency(void);

/* A timer on the loop. Its callback may free it. */
struct net_timer;

/* Creates a stopped timer that calls `fn(data)`. */
struct net_timer *net_timer_new(uv_loop_t *loop, net_fn *fn, void *data);
/* Starts or restarts the timer. It fires after `ms` and then every `repeat_ms`,
 * unless that is 0. */
void net_timer_start(struct net_timer *timer, uint64_t ms, uint64_t repeat_ms);

/* Stops the timer. */
void net_timer_stop(struct net_timer *timer);
void net_timer_free(struct net_timer *timer); /* Accepts NULL. */
