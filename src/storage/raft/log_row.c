/* Encoding of the values of the Raft log. Numbers are big-endian, and each value begins with a
 * CRC-32 of its index and the rest of the value:
 *
 *   entry  u32 checksum, u64 term, u8 type, data
 *   state  u32 checksum, u64 each: format, term, vote, first index, next index, snapshot index,
 *          transaction, checksum of the older meta page, sum of the entries' checksums */
#include "storage/raft/log_row.h"

#include <string.h>
#include <zlib.h>

#include "storage/raft/codec.h"

enum {
	LOG_FORMAT = 1,
	CHECKSUM_SIZE = 4,
	ENTRY_HEADER_SIZE = CHECKSUM_SIZE + 8 + 1,
	STATE_SIZE = CHECKSUM_SIZE + 9 * 8,
};

static uint32_t
compute_checksum(uint64_t key, const char *value, size_t len)
{
	unsigned char key_bytes[8];

	bytes_put_u64(key_bytes, key);
	return (uint32_t)crc32_z(crc32_z(0, key_bytes, sizeof(key_bytes)),
	    (const unsigned char *)value + CHECKSUM_SIZE, len - CHECKSUM_SIZE);
}

/* Fills in the checksum of the value that begins at `start` and ends the buffer. */
static void
set_checksum(uint64_t key, struct buf *out, size_t start)
{
	unsigned char bytes[8];

	bytes_put_u64(bytes, compute_checksum(key, out->data + start, out->len - start));
	memcpy(out->data + start, bytes + sizeof(bytes) - CHECKSUM_SIZE, CHECKSUM_SIZE);
}

uint32_t
log_row_checksum(struct str value)
{
	return value.len < CHECKSUM_SIZE ? 0 : bytes_get_u32((const unsigned char *)value.p);
}

/* Returns true if the value has a header, a plausible length and the right checksum. The length
 * comes first, because a damaged one would lead beyond the map. */
static bool
is_intact(uint64_t key, struct str value)
{
	return value.len >= ENTRY_HEADER_SIZE && value.len <= ENTRY_HEADER_SIZE + CODEC_ENTRY_MAX &&
	    log_row_checksum(value) == compute_checksum(key, value.p, value.len);
}

void
log_row_encode_state(const struct log_state_row *row, struct buf *out)
{
	size_t start = out->len;

	buf_add_u32(out, 0);
	buf_add_u64(out, LOG_FORMAT);
	buf_add_u64(out, row->state.term);
	buf_add_u64(out, row->state.voted_for);
	buf_add_u64(out, row->state.first);
	buf_add_u64(out, row->state.next);
	buf_add_u64(out, row->state.snapshot_index);
	buf_add_u64(out, row->txn_id);
	buf_add_u64(out, row->older_meta_checksum);
	buf_add_u64(out, row->checksum_sum);
	set_checksum(LOG_STATE_KEY, out, start);
}

enum err
log_row_decode_state(struct str value, struct log_state_row *ret_row)
{
	const unsigned char *p;

	if (!is_intact(LOG_STATE_KEY, value))
		return ERR_CORRUPT;
	p = (const unsigned char *)value.p + CHECKSUM_SIZE;
	if (bytes_get_u64(p) != LOG_FORMAT)
		return ERR_VERSION;
	if (value.len != STATE_SIZE)
		return ERR_CORRUPT;
	*ret_row = (struct log_state_row){
		.state.term = bytes_get_u64(p + 8),
		.state.voted_for = bytes_get_u64(p + 16),
		.state.first = bytes_get_u64(p + 24),
		.state.next = bytes_get_u64(p + 32),
		.state.snapshot_index = bytes_get_u64(p + 40),
		.txn_id = bytes_get_u64(p + 48),
		.older_meta_checksum = bytes_get_u64(p + 56),
		.checksum_sum = bytes_get_u64(p + 64),
	};
	return OK;
}

void
log_row_encode_entry(raft_index index, const struct raft_entry *entry, struct buf *out)
{
	size_t start = out->len;

	buf_add_u32(out, 0);
	buf_add_u64(out, entry->term);
	buf_add_byte(out, (char)entry->type);
	buf_add(out, entry->buf.base, entry->buf.len);
	set_checksum(index, out, start);
}

enum err
log_row_decode_entry(raft_index index, struct str value, struct raft_entry *ret_entry)
{
	const unsigned char *p = (const unsigned char *)value.p;
	size_t len;

	if (!is_intact(index, value))
		return ERR_CORRUPT;
	len = value.len - ENTRY_HEADER_SIZE;
	/* Entries must not share a buffer (a batch). libraft frees a batch once its log has
	 * none of those entries, even if one of them is still being sent. */
	*ret_entry = (struct raft_entry){
		.term = bytes_get_u64(p + CHECKSUM_SIZE),
		.type = p[CHECKSUM_SIZE + 8],
		.buf = { memcpy(raft_malloc(len), p + ENTRY_HEADER_SIZE, len), len },
	};
	return OK;
}
