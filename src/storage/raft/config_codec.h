/* The members as the core's log has them, and what is left of that when the log
 * is cut.
 *
 * libraft 0.15.0 takes the last configuration that it reads at its start for
 * one that is committed. Cut off later, it would stay in force; and where the
 * one before it was only in a snapshot, the core looks for it in its log and
 * ends. So the guard puts the right one in place before the core cuts.
 *
 * And one that was not committed stays so, for the core, when a snapshot from the
 * leader passes it: whoever leads then waits for it for ever. */
#pragma once

#include <raft.h>
#include <stdbool.h>

#include "base/base.h"

struct conf {
	struct buf snapshot; /* that of the newest snapshot, as in a log */
	raft_index index; /* where it stood; 0 = there is no snapshot */
};

void conf_fini(struct conf *conf);
/* A snapshot was read, or is being written. NULL is fine. */
void conf_keep(struct conf *conf, const struct raft_snapshot *snapshot);
/* The core read its log: what it has not applied may not be committed. */
void conf_start(const struct conf *conf, struct raft *raft);
/* Where the core will cut its log when it sees this, and a configuration with it;
 * 0 = it will not. */
raft_index conf_cut(const struct raft *raft,
    const struct raft_append_entries *append);
/* Goes back to the members that are left then. */
void conf_go_back(const struct conf *conf, struct raft *raft, raft_index cut);
/* Does the core wait for a configuration although it applied what is behind? */
bool conf_is_passed(const struct raft *raft);
/* Reads a configuration as libraft writes it; false where it is none. The
 * caller closes it. */
bool conf_decode(const void *bytes, size_t len, struct raft_configuration *ret);
