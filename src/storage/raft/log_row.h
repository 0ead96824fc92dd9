/* The values in the Raft log's database, and their checksums. */
#pragma once

#include "storage/raft/log_db.h"

/* The state row sorts last. It thus shares a page with the newest entries, and a commit writes
 * one leaf page instead of two. */
#define LOG_STATE_KEY UINT64_MAX

struct log_state_row {
	struct log_state state;
	uint64_t txn_id; /* the LMDB transaction that wrote this row */
	uint64_t older_meta_checksum; /* log_db.c says why */
	/* The sum of all entries' checksums. It exposes an outdated page, whose entries are
	 * intact but have been truncated and replaced since. */
	uint64_t checksum_sum;
};

/* Appends the value of the state row. */
void log_row_encode_state(const struct log_state_row *row, struct buf *out);
/* Decodes the state row. Returns ERR_CORRUPT, or ERR_VERSION if it has another format. */
[[nodiscard]] enum err log_row_decode_state(struct str value, struct log_state_row *ret_row);

/* Appends the value of the entry at `index`. */
void log_row_encode_entry(raft_index index, const struct raft_entry *entry, struct buf *out);
/* Decodes the entry at `index` into a buffer of its own, from raft_malloc(). Returns ERR_CORRUPT
 * if the value is damaged or belongs to another index. */
[[nodiscard]] enum err log_row_decode_entry(raft_index index, struct str value,
    struct raft_entry *ret_entry);

/* Returns the checksum that a value carries, without verifying it, or 0 if it is too short. */
uint32_t log_row_checksum(struct str value);
