/* Raft's messages as bytes. */
#pragma once

#include <raft.h>

#include "base/base.h"

enum {
	CODEC_ENTRIES_MAX = 65536, /* in one message */
	CODEC_ENTRY_MAX = 1 << 20, /* bytes of one entry */
	CODEC_SERVERS_MAX = 32, /* in a configuration */
	CODEC_ADDRESS_MAX = 256,
	CODEC_TERMS_AHEAD_MAX = 1 << 30, /* ten elections a second, for 3 years */
	CODEC_INDEX_BITS = 56, /* a million entries a second, for 2,000 years */
};

/* Appends the message. AppendEntries is cut to as many entries as stay within
 * `max` bytes, but at least one; InstallSnapshot is written without the
 * snapshot's data, which travel behind it. */
void codec_write(const struct raft_message *message, size_t max,
    struct buf *buf);

/* Reads a message; what it holds comes from raft_malloc, and is the reader's
 * (codec_free or the core). `data` is the snapshot's, taken over on success
 * where the message is InstallSnapshot. ERR_INVAL for anything malformed:
 * lengths that do not add up, entries that libraft could not store. */
MUST_CHECK enum err codec_read(const unsigned char *bytes, size_t len,
    struct buf *data, struct raft_message *ret_message, struct diag *diag);
/* Could it be true for a member in `term`? Terms only grow, and are on disk: one
 * that jumps near the last there is would end elections for ever. */
bool codec_is_likely(const struct raft_message *message, uint64_t term);
/* Frees what codec_read made. */
void codec_free(struct raft_message *message);
