/* Rollback of the membership when the log is truncated.
 *
 * libraft 0.15.0 treats the last configuration that it loads as committed, so
 * it stays in effect even if it is truncated later. If the previous
 * configuration exists only in a snapshot, libraft fails to find it and aborts.
 * The I/O shim therefore installs the right configuration before a truncation.
 *
 * libraft also leaves a configuration uncommitted when an installed snapshot
 * covers or discards it, and a leader would then wait for it forever. */
#pragma once

#include "storage/raft/config_codec.h"

/* Marks an unapplied configuration as uncommitted after libraft has loaded its log. */
void conf_start(const struct conf *conf, struct raft *raft);
/* Returns the index at which `append` will truncate the log if that removes an
 * uncommitted configuration, or 0. */
raft_index conf_truncation_index(const struct raft *raft, const struct raft_append_entries *append);
/* Reinstates the latest configuration before `truncate_at`. */
void conf_rollback(const struct conf *conf, struct raft *raft, raft_index truncate_at);
/* Returns true if libraft waits to commit a configuration that is applied or no longer in its
 * log. */
bool conf_is_stuck(const struct raft *raft);
