/* Inside of value/: the extension types of our MessagePack, and what its two
 * readers share. */
#pragma once

#include "value/value.h"

enum {
	MSGPACK_EXT_SET = 1, /* its payload is the array of its members */
	MSGPACK_EXT_NUMBER = 2, /* its payload is the number's text */

	MSGPACK_UNPACK_DEPTH = 80, /* nesting that msgpack_unpack() can hold */
};

/* Where a reader stands. */
struct msgpack_reader {
	struct arena *arena;
	const unsigned char *begin, *at, *end;
	unsigned depth, depth_max;
	size_t items_left;
	struct diag *diag;
};

/* Makes one that stands at the first of `bytes`; `limits` may be NULL. ERR_LIMIT. */
MUST_CHECK enum err msgpack_begin(struct msgpack_reader *r, struct arena *arena,
    struct str bytes, const struct msgpack_limits *limits, struct diag *diag);
/* The value that begins at `at`. */
MUST_CHECK enum err msgpack_read_one(struct msgpack_reader *r,
    struct value *ret);

/* One value that fills the reader's bytes, by our reader, and by msgpack-c's
 * unpacker: that knows no more than `false` about an error, and `depth_max` is
 * at most MSGPACK_UNPACK_DEPTH. Both accept the same. */
MUST_CHECK enum err msgpack_read_value(struct msgpack_reader r,
    struct value *ret);
MUST_CHECK bool msgpack_unpack_value(struct msgpack_reader r,
    struct value *ret);

/* What both are made of. */

/* The string of `len` bytes that begins at `at`. */
MUST_CHECK enum err msgpack_read_string(struct msgpack_reader *r, uint64_t len,
    struct value *ret);
/* The extension whose type stands at `at`, before `len` bytes. */
MUST_CHECK enum err msgpack_read_ext(struct msgpack_reader *r, uint64_t len,
    struct value *ret);
/* Room for `n` elements of `width` values each, if so many can follow. */
MUST_CHECK enum err msgpack_begin_items(struct msgpack_reader *r, uint64_t n,
    unsigned width, struct value **ret);
