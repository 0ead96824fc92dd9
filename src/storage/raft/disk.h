/* Raft log storage: libraft's raft_uv backend with its network disabled, plus
 * checksummed votes and crash-safe truncation. */
#pragma once

#include <raft/uv.h>

#include "base/base.h"
#include "storage/raft/libraft.h"
#include "storage/raft/vote_file.h"

struct disk {
	struct raft_io io;
	struct raft_uv_transport transport;
	struct raft_tracer tracer;
	uv_loop_t *loop;
	/* Ends the process on a write error that no request reports. Set it
	 * before raft_start(). */
	void (*die)(const char *reason, void *data);
	void *die_data;
	const char *dir;
	struct vote vote;
	uint64_t n_truncations; /* number of truncations so far */
	raft_index
	    truncated_at; /* lowest truncation index not yet followed by an append; 0 = none */
	/* The original raft_uv methods, which the wrappers call. */
	int (*set_term)(struct raft_io *io, raft_term term);
	int (*set_vote)(struct raft_io *io, raft_id server_id);
	int (*truncate)(struct raft_io *io, raft_index index);
	int (*append)(struct raft_io *io, struct raft_io_append *req,
	    const struct raft_entry entries[], unsigned n, raft_io_append_cb cb);
	int (*snapshot_put)(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
	    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb);
};

/* Initializes the backend. `disk` and `dir` must stay at their addresses.
 * `vote` comes from vote_open(). */
MUST_CHECK enum err disk_init(struct disk *disk, uv_loop_t *loop, const char *dir,
    const struct vote *vote, struct diag *diag);
/* Closes the backend. Call it only after raft_close(). */
void disk_fini(struct disk *disk);
/* Runs a job in libuv's pool. `io` belongs to a struct disk. */
libraft_async_fn disk_async_work;

/* Hook, in v0_15 and v0_22: initializes `disk->io` with raft_uv, such that
 * snapshots get a checksum. Returns 0 or a libraft error. */
int disk_version_init(struct disk *disk, uv_loop_t *loop, const char *dir);
