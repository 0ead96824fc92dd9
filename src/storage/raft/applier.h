/* The store thread: applies committed entries in order, commits those that wait
 * together, and tells the loop. */
#pragma once

#include <stdbool.h>

#include "storage/raft/node.h"

struct applier;
struct applier_view; /* what was applied at one index, for a snapshot */

struct applier_events {
	/* On the loop, in order. The results are given away. */
	void (*on_applied)(uint64_t index, uint64_t term,
	    struct cluster_results *results, void *data);
	void (*on_restored)(uint64_t index, void *data);
	/* The last entry was applied a moment ago, and none came since. */
	void (*on_rested)(void *data);
};

/* `ops` and `owner` are those of cluster_start. */
struct applier *applier_new(uv_loop_t *loop, const struct cluster_ops *ops,
    void *owner, const struct applier_events *events, void *data);

/* All of these queue, on the loop's thread. */

/* Takes a copy of the bytes. */
void applier_entry(struct applier *applier, uint64_t index, uint64_t term,
    const void *bytes, size_t len);
/* A follower's pace: entries wait a few milliseconds for others. */
void applier_pace(struct applier *applier, bool at_leisure);
/* Replaces the state by the dump at `bytes + offset`; `bytes` come from
 * raft_malloc and are taken. */
void applier_restore(struct applier *applier, uint64_t index, void *bytes,
    size_t offset, size_t len);
/* Calls `fn(data)` on the loop when all that was queued before is done. */
void applier_marker(struct applier *applier, net_fn *fn, void *data);
/* A view of what is applied when all that was queued before is done. */
struct applier_view *applier_view(struct applier *applier);

/* Any thread: waits for the view, and appends its dump. Once for each view. */
MUST_CHECK enum err applier_dump(struct applier_view *view, struct buf *bytes,
    struct diag *diag);
/* Closes it if it was not dumped. NULL is fine. */
void applier_view_free(struct applier_view *view);

/* Bytes of entries that wait. */
size_t applier_backlog(const struct applier *applier);
/* Jobs that were queued, and those of them that were reported. */
uint64_t applier_queued(const struct applier *applier);
uint64_t applier_done(const struct applier *applier);
/* Ends the thread when the queue is empty, calls `quiet` on the loop, and is
 * gone after that call. Nothing may be queued any more. */
void applier_stop(struct applier *applier, net_fn *quiet, void *data);
