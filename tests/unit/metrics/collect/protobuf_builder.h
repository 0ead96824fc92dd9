/* Helpers that build Protocol Buffers messages for decoder tests. */
#pragma once

#include "base/base.h"
#include "base/protobuf.h"

static inline void
put_number(struct buf *out, unsigned field, uint64_t n)
{
	proto_add_number(out, PROTO_NUMBER(field));
	proto_add_number(out, n);
}

static inline void
put_fixed(struct buf *out, unsigned field, uint64_t n)
{
	proto_add_number(out, PROTO_FIXED64(field));
	proto_add_fixed64(out, n);
}

static inline void
put_double(struct buf *out, unsigned field, double d)
{
	uint64_t bits;

	memcpy(&bits, &d, sizeof(bits));
	put_fixed(out, field, bits);
}

/* Appends `message` as a field and frees it. */
static inline void
put_message(struct buf *out, unsigned field, struct buf *message)
{
	proto_add_bytes(out, field, buf_str(message));
	buf_fini(message);
	*message = (struct buf){ 0 };
}
