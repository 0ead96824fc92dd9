/* Canonical MessagePack encoder. It uses the shortest form of every type and
 * writes keys and set elements in sorted order. Equal values give equal bytes,
 * except that numbers keep their original text. */
#include <assert.h>
#include <msgpack/pack_define.h>
#include <msgpack/timestamp.h>

#include "value/msgpack.h"

/* Appends bytes and never fails. With a constant length, this compiles to one store. */
static inline int
append(struct buf *out, const void *bytes, size_t len)
{
	if (len == 0)
		return 0;
	if (out->cap - out->len < len)
		buf_reserve(out, len);
	memcpy(out->data + out->len, bytes, len);
	out->len += len;
	return 0;
}

/* The packer is instantiated from msgpack-c's template. The prebuilt one calls
 * a function pointer for every write and takes twice as long. */
#define msgpack_pack_inline_func(name) static inline int msgpack_pack##name
#define msgpack_pack_user struct buf *
#define msgpack_pack_append_buffer(out, bytes, len) return append(out, bytes, len)
#include <msgpack/pack_template.h>

static void
write_items(struct value v, struct buf *out)
{
	msgpack_pack_array(out, v.len);
	for (uint32_t i = 0; i < v.len; i++)
		value_to_msgpack(v.items[i], out);
}

static void
write_pairs(struct value v, struct buf *out)
{
	msgpack_pack_map(out, v.len);
	for (uint32_t i = 0; i < v.len; i++) {
		value_to_msgpack(v.pairs[i].key, out);
		value_to_msgpack(v.pairs[i].val, out);
	}
}

static void
write_ext(int8_t type, struct str payload, struct buf *out)
{
	assert(payload.len <= UINT32_MAX);
	msgpack_pack_ext(out, payload.len, type);
	msgpack_pack_ext_body(out, payload.p, payload.len);
}

/* Encodes into a temporary buffer, because the length precedes the payload. */
static void
write_set(struct value v, struct buf *out)
{
	struct buf payload = { 0 };

	write_items(v, &payload);
	write_ext(MSGPACK_EXT_SET, buf_str(&payload), out);
	buf_fini(&payload);
}

void
value_to_msgpack(struct value v, struct buf *out)
{
	char scratch[VALUE_NUMBER_TEXT];

	switch ((enum value_tag)v.tag) {
	case VALUE_NULL:
		msgpack_pack_nil(out);
		break;
	case VALUE_FALSE:
		msgpack_pack_false(out);
		break;
	case VALUE_TRUE:
		msgpack_pack_true(out);
		break;
	case VALUE_INT:
		msgpack_pack_int64(out, v.i);
		break;
	case VALUE_NUM:
		write_ext(MSGPACK_EXT_NUMBER, value_number_text(v, scratch), out);
		break;
	case VALUE_STRING:
		msgpack_pack_str(out, v.len);
		msgpack_pack_str_body(out, v.text, v.len);
		break;
	case VALUE_ARRAY:
		write_items(v, out);
		break;
	case VALUE_OBJECT:
		write_pairs(v, out);
		break;
	case VALUE_SET:
		write_set(v, out);
		break;
	case VALUE_UNDEFINED:
		assert(v.tag != VALUE_UNDEFINED);
		break;
	}
}
