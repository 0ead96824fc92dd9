/* raft_uv for the disk alone: its network is never opened. */
#pragma once

#include <raft.h>
#include <raft/uv.h>

#include "base/base.h"
#include "storage/raft/vote_file.h"

struct disk {
	struct raft_io io;
	struct raft_uv_transport transport;
	const char *dir;
	struct vote vote;
	uint64_t cuts; /* of the log, so far */
	raft_index cut_at; /* of those behind which nothing was written yet, the
			    * lowest; 0 = none */
	/* raft_uv's own: ours write the vote first, and what is being cut. */
	int (*set_term)(struct raft_io *io, raft_term term);
	int (*set_vote)(struct raft_io *io, raft_id server_id);
	int (*truncate)(struct raft_io *io, raft_index index);
	int (*append)(struct raft_io *io, struct raft_io_append *req,
	    const struct raft_entry entries[], unsigned n,
	    raft_io_append_cb cb);
};

/* `disk` must stay where it is, and `dir`; `vote` is what vote_open said. */
MUST_CHECK enum err disk_init(struct disk *disk, uv_loop_t *loop,
    const char *dir, const struct vote *vote, struct diag *diag);
/* After raft_close() only. */
void disk_fini(struct disk *disk);
