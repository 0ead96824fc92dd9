/* Fuzzes the decoders of the Raft log's rows and of snapshot files. The input gets a valid
 * checksum, so that it reaches the code behind that check. An accepted row must encode to the same
 * bytes. */
#include <assert.h>
#include <stdint.h>
#include <string.h>
#include <zlib.h>

#include "storage/raft/io_shim.h"
#include "storage/raft/log_row.h"
#include "storage/raft/snapshot_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
make_row(uint64_t key, const uint8_t *data, size_t size, struct buf *row)
{
	unsigned char key_bytes[8];

	bytes_put_u64(key_bytes, key);
	buf_add_u32(row, (uint32_t)crc32_z(crc32_z(0, key_bytes, sizeof(key_bytes)), data, size));
	buf_add(row, data, size);
}

static void
fuzz_entry(const uint8_t *data, size_t size)
{
	struct buf row = { 0 }, encoded = { 0 };
	struct raft_entry entry;

	make_row(7, data, size, &row);
	if (log_row_decode_entry(7, buf_str(&row), &entry) == OK) {
		log_row_encode_entry(7, &entry, &encoded);
		assert(str_eq(buf_str(&encoded), buf_str(&row)));
		raft_free(entry.buf.base);
	}
	assert(log_row_decode_entry(8, buf_str(&row), &entry) == ERR_CORRUPT);
	buf_fini(&row);
	buf_fini(&encoded);
}

static void
fuzz_state(const uint8_t *data, size_t size)
{
	struct buf row = { 0 }, encoded = { 0 };
	struct log_state_row state;

	make_row(LOG_STATE_KEY, data, size, &row);
	if (log_row_decode_state(buf_str(&row), &state) == OK) {
		log_row_encode_state(&state, &encoded);
		assert(str_eq(buf_str(&encoded), buf_str(&row)));
	}
	buf_fini(&row);
	buf_fini(&encoded);
}

static void
fuzz_snapshot(const uint8_t *data, size_t size)
{
	struct buf file = { 0 };

	buf_add(&file, data, size);
	buf_add_u32(&file, (uint32_t)crc32_z(0, data, size));
	snapshot_free(snapshot_decode(buf_str(&file)));
	buf_fini(&file);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	shim_heap_install();
	if (size == 0)
		return 0;
	fuzz_entry(data, size);
	fuzz_state(data, size);
	fuzz_snapshot(data, size);
	return 0;
}
