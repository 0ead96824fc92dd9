/* What libraft's core calls a state machine: queues for the applier, and
 * decides when a snapshot is due. */
#pragma once

#include <raft.h>

#include "storage/raft/applier.h"
#include "storage/raft/io_shim.h"

struct fsm {
	struct raft_fsm raft_fsm; /* for raft_init() */
	struct raft *raft;
	struct guard *guard;
	struct applier *applier;
	const struct cluster_ops *ops;
	void *owner;
	uint64_t applied; /* what the store held when the member started */
	uint64_t queued; /* the last index that was handed to the applier */
	unsigned snapshot_entries, snapshot_trailing;
	size_t snapshot_bytes, log_bytes; /* since the last snapshot */
	struct applier_view *view; /* of the snapshot in the making */
	struct raft_buffer buffers[1];
	uint64_t view_index, view_term;
};

/* The other fields are the caller's to set before raft_start(). */
void fsm_init(struct fsm *fsm);
