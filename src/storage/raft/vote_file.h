/* Checksummed copy of Raft's persistent term and vote (hard state), which
 * raft_uv stores without a checksum. */
#pragma once

#include "base/base.h"

struct vote {
	uint64_t term, voted_for;
};

/* Writes the vote durably to the log directory `dir`. Call it before raft_uv
 * writes its own. */
MUST_CHECK enum err vote_save(const char *dir, const struct vote *vote, struct diag *diag);
/* Reads the vote and rewrites raft_uv's metadata if it differs, setting
 * `*ret_repaired`. Returns ERR_CORRUPT if the file is damaged or missing. */
MUST_CHECK enum err vote_open(const char *dir, struct vote *ret_vote, bool *ret_repaired,
    struct diag *diag);
