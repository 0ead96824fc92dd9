/* Protocol Buffers wire format: varints, fixed-width integers and
 * length-delimited fields. */
#include "base/protobuf.h"

static bool
proto_fail(struct proto *proto)
{
	proto->malformed = true;
	proto->p = proto->end;
	return false;
}

bool
proto_next_number(struct proto *proto, uint64_t *ret)
{
	const unsigned char *p = proto->p;
	uint64_t n = 0;
	unsigned shift;

	if (p == proto->end)
		return false;
	for (shift = 0; shift < 64 && p < proto->end; shift += 7) {
		n |= (uint64_t)(*p & 0x7f) << shift;
		if (*p++ < 0x80) {
			proto->p = p;
			*ret = n;
			return true;
		}
	}
	return proto_fail(proto);
}

/* Reads a little-endian integer of `size` bytes. */
static bool
read_fixed(struct proto *proto, unsigned size, uint64_t *ret)
{
	uint64_t n = 0;
	unsigned i;

	if ((size_t)(proto->end - proto->p) < size)
		return proto_fail(proto);
	for (i = 0; i < size; i++)
		n |= (uint64_t)proto->p[i] << 8 * i;
	proto->p += size;
	*ret = n;
	return true;
}

bool
proto_next_fixed64(struct proto *proto, uint64_t *ret)
{
	return proto->p != proto->end && read_fixed(proto, 8, ret);
}

static bool
read_bytes(struct proto *proto, struct str *ret)
{
	uint64_t len;

	if (!proto_next_number(proto, &len) || len > (size_t)(proto->end - proto->p))
		return proto_fail(proto);
	*ret = str_from((const char *)proto->p, (size_t)len);
	proto->p += len;
	return true;
}

bool
proto_next(struct proto *proto, struct proto_field *ret)
{
	uint64_t tag;

	if (!proto_next_number(proto, &tag))
		return false;
	if (tag >> 3 == 0 || tag > UINT32_MAX)
		return proto_fail(proto);
	*ret = (struct proto_field){ .tag = (uint32_t)tag };
	switch (tag & 7) {
	case PROTO_IS_NUMBER:
		return proto_next_number(proto, &ret->n) || proto_fail(proto);
	case PROTO_IS_64:
		return read_fixed(proto, 8, &ret->n);
	case PROTO_IS_BYTES:
		return read_bytes(proto, &ret->bytes);
	case PROTO_IS_32:
		return read_fixed(proto, 4, &ret->n);
	default: /* deprecated groups */
		return proto_fail(proto);
	}
}

bool
proto_pair(struct str message, struct str *ret_key, struct str *ret_value)
{
	struct proto in = proto_from(message);
	struct proto_field f;

	*ret_key = *ret_value = STR("");
	while (proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(1))
			*ret_key = f.bytes;
		else if (f.tag == PROTO_BYTES(2))
			*ret_value = f.bytes;
	return !in.malformed;
}

/* Writes a varint and returns its length in bytes. */
static size_t
write_varint(char *to, uint64_t n)
{
	size_t len = 0;

	for (; n >= 0x80; n >>= 7)
		to[len++] = (char)(n | 0x80);
	to[len] = (char)n;
	return len + 1;
}

void
proto_add_number(struct buf *out, uint64_t n)
{
	enum { BYTES_MAX = 10 };

	if (out->cap - out->len < BYTES_MAX)
		buf_reserve(out, BYTES_MAX);
	out->len += write_varint(out->data + out->len, n);
}

void
proto_add_fixed64(struct buf *out, uint64_t n)
{
	unsigned i;

	for (i = 0; i < 8; i++)
		buf_add_byte(out, (char)(n >> 8 * i));
}

void
proto_add_bytes(struct buf *out, unsigned field, struct str bytes)
{
	proto_add_number(out, PROTO_BYTES(field));
	proto_add_number(out, bytes.len);
	buf_add_str(out, bytes);
}

void
proto_put_number(struct buf *out, unsigned field, uint64_t n)
{
	proto_add_number(out, PROTO_NUMBER(field));
	proto_add_number(out, n);
}

/* One byte is reserved for the length. proto_end() moves the payload if it
 * needs more. */
size_t
proto_begin(struct buf *out, unsigned field)
{
	proto_add_number(out, PROTO_BYTES(field));
	buf_add_byte(out, 0);
	return out->len;
}

void
proto_end(struct buf *out, size_t start)
{
	size_t len = out->len - start, more = 0, n;

	for (n = len; n >= 0x80; n >>= 7)
		more++;
	if (more > 0) {
		buf_reserve(out, more);
		memmove(out->data + start + more, out->data + start, len);
		out->len += more;
	}
	write_varint(out->data + start - 1, len);
}
