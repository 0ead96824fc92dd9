/* Differential fuzzer for MessagePack: Regent's reader and the unpacker based
 * on msgpack-c must accept the same inputs and produce the same values. The
 * canonical encoding must be a fixed point, and the msgpack-c library must
 * repack it unchanged. The library trusts declared sizes, so it gets only
 * canonical bytes. */
#include <assert.h>
#include <msgpack.h>

#include "value/msgpack.h"

enum { LIBRARY_DEPTH = 32 }; /* msgpack-c's compiled-in limit; empty containers count */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Runs both readers with the same limits and compares their results. */
static void
compare_readers(struct arena *arena, struct str bytes)
{
	struct msgpack_limits limits = msgpack_limits_default;
	struct msgpack_reader r = {
		.arena = arena,
		.begin = (const unsigned char *)bytes.p,
		.at = (const unsigned char *)bytes.p,
		.end = (const unsigned char *)bytes.p + bytes.len,
		.depth_max = MSGPACK_UNPACK_DEPTH,
		.items_left = limits.items,
	};
	struct value ours, theirs;
	bool accepted, unpacked;

	accepted = msgpack_read_value(r, &ours) == OK;
	unpacked = msgpack_unpack_value(r, &theirs);
	assert(accepted == unpacked);
	assert(!accepted || value_eq(ours, theirs));
}

static int
append(void *out, const char *bytes, size_t len)
{
	buf_add(out, bytes, len);
	return 0;
}

static void
check_with_library(struct str canonical)
{
	msgpack_unpack_return found;
	msgpack_unpacked unpacked;
	msgpack_packer packer;
	struct buf packed = { 0 };
	size_t off = 0;

	msgpack_unpacked_init(&unpacked);
	found = msgpack_unpack_next(&unpacked, canonical.p, canonical.len,
	    &off);
	assert(found == MSGPACK_UNPACK_SUCCESS && off == canonical.len);
	msgpack_packer_init(&packer, &packed, append);
	msgpack_pack_object(&packer, unpacked.data);
	assert(str_eq(buf_str(&packed), canonical));
	msgpack_unpacked_destroy(&unpacked);
	buf_fini(&packed);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str bytes = str_from(size == 0 ? "" : (const char *)data, size);
	struct arena *arena = arena_new();
	struct buf first = { 0 }, second = { 0 };
	struct value v, w;
	struct diag diag;
	enum err e;

	compare_readers(arena, bytes);
	if (value_from_msgpack(arena, bytes, NULL, &v, &diag) == OK) {
		value_to_msgpack(v, &first);
		e = value_from_msgpack(arena, buf_str(&first), NULL, &w, &diag);
		assert(e == OK);
		assert(value_eq(v, w));
		value_to_msgpack(w, &second);
		assert(str_eq(buf_str(&first), buf_str(&second)));
		if (value_depth(v) < LIBRARY_DEPTH)
			check_with_library(buf_str(&first));
	}
	buf_fini(&first);
	buf_fini(&second);
	arena_free(arena);
	return 0;
}
