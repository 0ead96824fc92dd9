/* Fuzzes the MessagePack decoder. Tight limits must hold, the canonical encoding
 * must be a fixed point, and the prebuilt msgpack-c library must repack it
 * unchanged. The library trusts declared sizes, so it gets only canonical bytes. */
#include <assert.h>
#include <msgpack.h>

#include "value/value.h"

enum { LIBRARY_DEPTH = 32 }; /* msgpack-c's compiled-in limit; empty containers count */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
check_limits(struct arena *arena, struct str bytes)
{
	const struct msgpack_limits tight = { 1 << 20, 3, 20 };
	struct diag diag = { 0 };
	struct value v;
	enum err e = value_from_msgpack(arena, bytes, &tight, &v, &diag);

	assert(e == OK ? value_depth(v) <= tight.depth : diag.code == e);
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
	found = msgpack_unpack_next(&unpacked, canonical.p, canonical.len, &off);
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

	check_limits(arena, bytes);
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
