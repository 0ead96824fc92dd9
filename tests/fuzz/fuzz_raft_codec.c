/* Fuzzes the Raft message codec and the peers' hello. An accepted message must encode to the same
 * bytes. The first byte gives the length of the snapshot at the end of the input. */
#include <assert.h>
#include <stdint.h>
#include <string.h>

#include "storage/raft/codec.h"
#include "storage/raft/conn.h"
#include "storage/raft/io_shim.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct buf snapshot = { 0 }, encoded = { 0 };
	struct raft_message message;
	struct member_hello hello;
	size_t n;

	shim_heap_install();
	if (size == 0)
		return 0;
	if (peer_hello_decode(data, size, &hello))
		for (size_t i = 0; i < hello.n_members; i++)
			assert(strlen(hello.members[i].address) < NET_ADDRESS_TEXT_MAX);
	n = MIN(data[0], size - 1);
	buf_add(&snapshot, data + size - n, n);
	size -= 1 + n;
	if (codec_read(data + 1, size, &snapshot, &message, NULL) == OK) {
		codec_write(&message, SIZE_MAX, &encoded);
		assert(encoded.len == size);
		/* Vote messages have flags that are normalized to 0 or 1. */
		if (message.type != RAFT_REQUEST_VOTE && message.type != RAFT_REQUEST_VOTE_RESULT)
			assert(memcmp(encoded.data, data + 1, size) == 0);
		codec_free(&message);
	}
	buf_fini(&snapshot);
	buf_fini(&encoded);
	return 0;
}
