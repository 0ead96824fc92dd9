/* Adapter for libraft's raft_fsm: queues committed entries for the apply thread
 * and triggers snapshots for log compaction. */
#pragma once

#include <raft.h>

#include "storage/raft/applier.h"
#include "storage/raft/io_shim.h"

struct fsm {
	struct raft_fsm raft_fsm; /* for raft_init() */
	struct raft *raft;
	struct raft_shim *shim;
	struct applier *applier;
	const struct cluster_ops *ops;
	void *owner;
	uint64_t applied; /* the store's applied index at startup */
	uint64_t queued; /* last index queued to the applier */
	unsigned snapshot_entries, snapshot_trailing;
	size_t snapshot_bytes, log_bytes; /* since the last snapshot */
	bool snapshot_requested; /* the next committed entry starts a snapshot */
	struct applier_view *view; /* view of the snapshot in progress */
	struct raft_buffer buffers[1];
	uint64_t view_index, view_term;
};

/* Initializes the callbacks. The caller sets the other fields before raft_start(). */
void fsm_init(struct fsm *fsm);
/* Makes libraft take a snapshot, at the latest after the next committed entry. */
void fsm_request_snapshot(struct fsm *fsm);
