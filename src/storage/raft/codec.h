/* Serialization of Raft RPC messages, with validation of untrusted input. */
#pragma once

#include "base/base.h"
#include "storage/raft/libraft.h"

enum {
	CODEC_ENTRIES_MAX = 65536, /* in one message */
	CODEC_ENTRY_MAX = 1 << 20, /* bytes of one entry */
	CODEC_SERVERS_MAX = 32, /* in a configuration */
	CODEC_ADDRESS_MAX = 256,
	CODEC_TERMS_AHEAD_MAX = 1 << 30, /* ten elections a second, for 3 years */
	CODEC_INDEX_BITS = 56, /* a million entries a second, for 2,000 years */
};

/* Appends the encoded message. AppendEntries is truncated to the entries that
 * fit in `max` bytes, but keeps at least one. InstallSnapshot omits the
 * snapshot data, which is streamed separately. */
void codec_write(const struct raft_message *message, size_t max, struct buf *buf);

/* Decodes a message into memory from raft_malloc(), to be released by
 * codec_free() or libraft. For InstallSnapshot, takes ownership of the snapshot
 * in `data` on success. Returns ERR_INVAL if the message is malformed or has
 * entries that libraft could not store. */
[[nodiscard]] enum err codec_read(const unsigned char *bytes, size_t len, struct buf *data,
    struct raft_message *ret_message, struct diag *diag);
/* Returns true if the message's terms and indexes are plausible for a member in
 * `term`. Terms are persistent and only increase, so accepting one near the
 * maximum would prevent all future elections. */
bool codec_is_plausible(const struct raft_message *message, uint64_t term);
/* Frees the memory of a decoded message. */
void codec_free(struct raft_message *message);
