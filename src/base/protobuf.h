/* Protocol Buffers wire format, read and written field by field without
 * generated code. To read:
 *
 *   struct proto in = proto_from(message);
 *   struct proto_field f;
 *
 *   while (proto_next(&in, &f))
 *       switch (f.tag) {
 *       case PROTO_BYTES(1): ... f.bytes ...
 *       case PROTO_DOUBLE(2): ... proto_double(&f) ...
 *       }
 *   if (in.malformed) ...
 *
 * A tag includes the wire type, so a field of an unexpected type is skipped
 * like an unknown field. To write a nested message:
 *
 *   size_t status = proto_begin(&out, 1);
 *   proto_put_number(&out, 1, 14);
 *   proto_end(&out, status); */
#pragma once

#include <stdint.h>

#include "base/str.h"

enum proto_type { PROTO_IS_NUMBER, PROTO_IS_64, PROTO_IS_BYTES, PROTO_IS_32 = 5 };
#define PROTO_NUMBER(field) ((field) << 3 | PROTO_IS_NUMBER)
#define PROTO_DOUBLE(field) ((field) << 3 | PROTO_IS_64)
#define PROTO_FIXED64(field) PROTO_DOUBLE(field)
#define PROTO_BYTES(field) ((field) << 3 | PROTO_IS_BYTES)

struct proto {
	const unsigned char *p, *end;
	bool malformed; /* set after a decoding error */
};

struct proto_field {
	uint32_t tag;
	uint64_t n; /* raw value of a varint or fixed-width field */
	struct str bytes; /* length-delimited payload, borrowed from the message */
};

/* Returns a reader that borrows `message`. */
static inline struct proto
proto_from(struct str message)
{
	const unsigned char *p = (const unsigned char *)(message.p == NULL ? "" : message.p);

	return (struct proto){ p, p + message.len, false };
}

/* Reads the next field. Returns false at the end or on malformed input. */
bool proto_next(struct proto *proto, struct proto_field *ret);

/* Decodes a map entry; a missing key or value is "". Returns false on malformed
 * input. */
bool proto_pair(struct str message, struct str *ret_key, struct str *ret_value);

/* Reads an untagged varint of a packed field. Returns false at the end or on
 * malformed input. */
bool proto_next_number(struct proto *proto, uint64_t *ret);

/* Reads an untagged fixed64, like proto_next_number(). */
bool proto_next_fixed64(struct proto *proto, uint64_t *ret);

/* Reinterprets fixed64 bits as a double. */
static inline double
proto_as_double(uint64_t bits)
{
	double d;

	memcpy(&d, &bits, sizeof(d));
	return d;
}

/* Returns the value of a double field. */
static inline double
proto_double(const struct proto_field *field)
{
	return proto_as_double(field->n);
}

/* Appends an untagged varint. */
void proto_add_number(struct buf *out, uint64_t n);

/* Appends an untagged fixed64. */
void proto_add_fixed64(struct buf *out, uint64_t n);

/* Appends a length-delimited field with its tag. */
void proto_add_bytes(struct buf *out, unsigned field, struct str bytes);
/* Appends a varint field with its tag, even if the value is 0. */
void proto_put_number(struct buf *out, unsigned field, uint64_t n);
/* Starts a nested message. Returns the offset to pass to proto_end(). */
size_t proto_begin(struct buf *out, unsigned field);

/* Ends a nested message by filling in its length. */
void proto_end(struct buf *out, size_t start);

/* Decodes a ZigZag-encoded sint32 or sint64. */
static inline int64_t
proto_zigzag(uint64_t n)
{
	return (int64_t)(n >> 1) ^ -(int64_t)(n & 1);
}
