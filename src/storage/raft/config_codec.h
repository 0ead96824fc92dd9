/* Decoding of Raft configuration entries, and lookup of the configuration that
 * is in effect at a log index. */
#pragma once

#include <raft.h>

#include "base/base.h"

struct conf {
	struct buf snapshot; /* encoded configuration of the latest snapshot */
	raft_index index; /* its index; 0 = no snapshot */
};

/* Frees the saved configuration. */
void conf_fini(struct conf *conf);
/* Saves the configuration of a snapshot that is loaded or written. Accepts NULL. */
void conf_save_snapshot(struct conf *conf, const struct raft_snapshot *snapshot);
/* Returns the index of the latest configuration entry before `end`, or 0. */
raft_index conf_newest_below(const struct raft *raft, raft_index end);
/* Replaces `configuration` with the latest one before `end`, from the log or
 * the snapshot, and returns its index. Returns 0 if there is none. */
raft_index conf_load(const struct conf *conf, const struct raft *raft, raft_index end,
    struct raft_configuration *configuration);
/* Decodes a configuration entry, which the caller closes. Returns false if it
 * is malformed. */
bool conf_decode(const void *bytes, size_t len, struct raft_configuration *ret);
/* Returns the server with this id, or NULL. */
const struct raft_server *conf_find(const struct raft_configuration *configuration, raft_id id);
/* Returns true if `id` is a voter and no other server is. */
bool conf_is_sole_voter(const struct raft_configuration *configuration, raft_id id);
