/* Cuts of the log that a crash may interrupt.
 *
 * raft_uv makes a log shorter in steps: it writes the file that is left beside the
 * one that was, removes that one, and then those behind it. It does not start with
 * what is there in between. So a file of ours says what is being cut, from before
 * the first step until something was written behind the last. */
#pragma once

#include "base/base.h"

/* The log in `dir` is about to be cut at entry `index`, which goes. Durable. */
MUST_CHECK enum err cut_begin(const char *dir, uint64_t index,
    struct diag *diag);
/* It was cut. Durable: what is written from now on must not be taken for a rest. */
MUST_CHECK enum err cut_end(const char *dir, struct diag *diag);
/* Before raft_uv looks at it: was a cut interrupted, the log is again as before the
 * cut, but for what was removed already. */
MUST_CHECK enum err cut_mend(const char *dir, struct diag *diag);
