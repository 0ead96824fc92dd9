/* A recurring job with a thread of its own, for work that may block for a long time, such
 * as disk I/O. It has at most one run in progress, so it needs no queue, and a run that
 * hangs delays nothing else. Call all functions on the loop's thread.
 *
 * From net_task_start() until `done`, the fields that `run` uses belong to the thread. */
#pragma once

#include "net/io/worker_pool.h"

struct net_task;

/* Starts the thread. Each run calls `run(data)` there, and then `done(data)` on the loop. */
struct net_task *net_task_new(uv_loop_t *loop, net_fn *run, net_fn *done, void *data);

/* Starts a run, unless one is in progress. `done` may call it. */
void net_task_start(struct net_task *task);

/* Returns true while a run is in progress. */
bool net_task_is_running(const struct net_task *task);

/* Waits for a run in progress, without calling `done`, and frees the task. Accepts NULL. */
void net_task_free(struct net_task *task);
