/* The apply thread: applies committed Raft entries in order with group commit,
 * and reports completions to the event loop. Call these functions on the loop
 * thread unless noted. */
#pragma once

#include "storage/raft/cluster.h"

struct applier;
struct applier_view; /* state at one index, for a snapshot */

struct applier_events {
	/* Called on the loop, in log order. The callee owns `results`. */
	void (*on_applied)(uint64_t index, uint64_t term, struct cluster_results *results,
	    void *data);
	void (*on_restored)(uint64_t index, void *data);
	/* Called when no entry has followed the last one for a short time. */
	void (*on_idle)(void *data);
};

/* Starts the thread. `ops` and `owner` are the arguments of cluster_start(). */
struct applier *applier_new(uv_loop_t *loop, const struct cluster_ops *ops, void *owner,
    const struct applier_events *events, void *data);

/* Queues an entry, copying its bytes. */
void applier_entry(struct applier *applier, uint64_t index, uint64_t term, const void *bytes,
    size_t len);
/* Enables or disables lazy mode, in which a follower delays entries for a few
 * milliseconds to batch commits. */
void applier_set_lazy(struct applier *applier, bool lazy);
/* Queues a restore from the snapshot at `bytes + offset`. Takes ownership of
 * `bytes`, which come from raft_malloc(). */
void applier_restore(struct applier *applier, uint64_t index, void *bytes, size_t offset,
    size_t len);
/* Calls `fn(data)` on the loop after all previously queued jobs are done. */
void applier_after_queued(struct applier *applier, net_fn *fn, void *data);
/* Returns a view that opens after all previously queued jobs are done. */
struct applier_view *applier_view(struct applier *applier);

/* Waits for the view to open and appends its dump. Call once per view, on any
 * thread. */
[[nodiscard]] enum err applier_dump(struct applier_view *view, struct buf *bytes,
    struct diag *diag);
/* Frees the view, closing it if it was not dumped. Accepts NULL. */
void applier_view_free(struct applier_view *view);

/* Returns the bytes of the queued entries. */
size_t applier_backlog(const struct applier *applier);
/* Returns the total number of jobs queued. */
uint64_t applier_queued(const struct applier *applier);

/* Returns the total number of jobs whose completion the loop has seen. */
uint64_t applier_done(const struct applier *applier);
/* Stops the thread once its queue is empty, calls `on_quiesced` on the loop and frees
 * the applier. No more jobs may be queued. */
void applier_stop(struct applier *applier, net_fn *on_quiesced, void *data);
