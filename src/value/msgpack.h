/* MessagePack extension types, and internals shared by the decoders. Private to
 * src/value. */
#pragma once

#include "value/value.h"

enum {
	MSGPACK_EXT_SET = 1, /* payload: an array of the elements */
	MSGPACK_EXT_NUMBER = 2, /* payload: the number's text */

	MSGPACK_UNPACK_DEPTH = 80, /* deepest nesting that msgpack_unpack() supports */
};

/* Decoder position and remaining limits. */
struct msgpack_reader {
	struct arena *arena;
	const unsigned char *begin, *at, *end;
	unsigned depth, depth_max;
	size_t items_left;
	struct diag *diag;
};

/* Initializes a reader at the start of `bytes`. `limits` may be NULL. Returns
 * ERR_LIMIT if the input is too large. */
MUST_CHECK enum err msgpack_begin(struct msgpack_reader *r, struct arena *arena,
    struct str bytes, const struct msgpack_limits *limits, struct diag *diag);
/* Decodes the value at the current position. */
MUST_CHECK enum err msgpack_read_one(struct msgpack_reader *r,
    struct value *ret);

/* Decodes one value that must span the whole input. */
MUST_CHECK enum err msgpack_read_value(struct msgpack_reader r,
    struct value *ret);

/* Works like msgpack_read_value() but uses msgpack-c's unpacker, which gives no
 * error details. Both accept the same inputs. `depth_max` must not exceed
 * MSGPACK_UNPACK_DEPTH. */
MUST_CHECK bool msgpack_unpack_value(struct msgpack_reader r,
    struct value *ret);

/* Helpers shared by both decoders. */

/* Decodes the string of `len` bytes at the current position. */
MUST_CHECK enum err msgpack_read_string(struct msgpack_reader *r, uint64_t len,
    struct value *ret);
/* Decodes an extension: a type byte followed by `len` bytes. */
MUST_CHECK enum err msgpack_read_ext(struct msgpack_reader *r, uint64_t len,
    struct value *ret);
/* Allocates `n` elements of `width` values each, after checking the limits and
 * the remaining input. */
MUST_CHECK enum err msgpack_begin_items(struct msgpack_reader *r, uint64_t n,
    unsigned width, struct value **ret);
