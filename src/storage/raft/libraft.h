/* The differences between the supported versions of libraft: 0.15 (Debian 12)
 * and 0.22 (Debian 13). configure compiles one of the directories v0_15 and
 * v0_22. Each implements this file, and the hooks at the end of
 * io_shim_internal.h. No other code depends on the version. */
#pragma once

#include <raft.h>

#ifdef RAFT_VERSION_MINOR /* 0.15 has no version macros */
#include "storage/raft/v0_22/compat.h"
#else
#include "storage/raft/v0_15/compat.h"
#endif

/* Runs `req->work` on another thread, then `cb` on the loop. Returns 0 or a
 * libraft error. */
typedef int libraft_async_fn(struct raft_io *io, struct raft_io_async_work *req,
    raft_io_async_work_cb cb);

/* Reports that a term and a vote are durable. */
typedef void libraft_vote_cb(raft_term term, raft_id voted_for, void *data);
/* Queues a write of the term and the vote, in order with the log's other writes, and later runs
 * `cb` on the loop. It replaces set_term and set_vote of struct raft_io, which would block. */
typedef void libraft_vote_fn(struct raft_io *io, raft_term term, raft_id voted_for,
    libraft_vote_cb *cb, void *data);

/* Returns the in-memory log. */
const struct raft_log *libraft_log(const struct raft *raft);
/* Returns the index of the latest committed configuration. */
raft_index libraft_conf_index(const struct raft *raft);
/* Returns true while a snapshot from the leader is being installed, during
 * which the core ignores entries. */
bool libraft_is_installing(const struct raft *raft);
/* Returns true while a snapshot is being taken or installed. */
bool libraft_is_writing_snapshot(const struct raft *raft);
/* Returns true if the result answers a pre-vote. */
bool libraft_is_pre_vote(const struct raft_request_vote_result *result);
/* Marks the result as the answer to a pre-vote or to a vote. */
void libraft_set_pre_vote(struct raft_request_vote_result *result, bool pre_vote);
