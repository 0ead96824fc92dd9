/* Term and vote, beside those of raft_uv, which has no checksum for them. */
#pragma once

#include "base/base.h"

struct vote {
	uint64_t term, voted_for;
};

/* Writes it to the directory `dir` of the log, durably. Before raft_uv does. */
MUST_CHECK enum err vote_save(const char *dir, const struct vote *vote,
    struct diag *diag);
/* Reads it, and has raft_uv's files say the same: a crash between the two
 * writes, or damage, may have left something else there, which `*ret_mended`
 * tells. `old`: a directory of a version that had no such file gets one.
 * ERR_CORRUPT where this file is damaged, or gone. */
MUST_CHECK enum err vote_open(const char *dir, bool old, struct vote *ret_vote,
    bool *ret_mended, struct diag *diag);
