/* Crash-safe truncation of the Raft log with an intent file.
 *
 * raft_uv truncates in several steps: it writes a shorter segment, deletes the
 * original and then deletes later ones. It cannot start from the intermediate
 * states. The file `cut` therefore records the truncation from before the first
 * step until the next append. */
#pragma once

#include "base/base.h"

/* Durably records that the log in `dir` will be truncated from `index`, inclusive. */
MUST_CHECK enum err truncation_begin(const char *dir, uint64_t index, struct diag *diag);
/* Durably removes the record, so that new segments are not mistaken for leftovers. */
MUST_CHECK enum err truncation_end(const char *dir, struct diag *diag);
/* Repairs the segments after an interrupted truncation. Call it before raft_uv
 * opens the log. */
MUST_CHECK enum err truncation_recover(const char *dir, struct diag *diag);
