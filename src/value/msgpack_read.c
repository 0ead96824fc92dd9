/* Bounds-checked MessagePack decoder for untrusted input. It decodes documents
 * that may nest too deeply for msgpack-c's unpacker, and provides the checks,
 * extensions and error messages for that unpacker too.
 *
 * Every count is checked against the remaining bytes before anything is
 * allocated. Depth and the total number of values are limited, so memory use is
 * proportional to the input. */
#include <assert.h>
#include <math.h>

#include "value/msgpack.h"
#include "value/number.h"

const struct msgpack_limits msgpack_limits_default = {
	.bytes = (size_t)64 << 20,
	.depth = VALUE_DEPTH_MAX,
	.items = (size_t)16 << 20,
};

static enum err
fail(struct msgpack_reader *r, enum err e, const char *message)
{
	return err_set(r->diag, e, "MessagePack, byte %zu: %s",
	    (size_t)(r->at - r->begin), message);
}

static inline size_t
left(const struct msgpack_reader *r)
{
	return (size_t)(r->end - r->at);
}

/* Reads a big-endian integer of `n` bytes. */
static MUST_CHECK enum err
read_uint(struct msgpack_reader *r, unsigned n, uint64_t *ret)
{
	uint64_t u = 0;

	if (left(r) < n)
		return fail(r, ERR_SYNTAX, "truncated input");
	for (unsigned i = 0; i < n; i++)
		u = u << 8 | *r->at++;
	*ret = u;
	return OK;
}

static MUST_CHECK enum err
read_bytes(struct msgpack_reader *r, uint64_t len, struct str *ret)
{
	if (left(r) < len)
		return fail(r, ERR_SYNTAX, "truncated input");
	if (!arena_room(r->arena, (size_t)len))
		return fail(r, ERR_LIMIT, "the value needs too much memory");
	*ret = str_from((const char *)r->at, (size_t)len);
	r->at += len;
	return OK;
}

enum err
msgpack_read_string(struct msgpack_reader *r, uint64_t len, struct value *ret)
{
	struct str s;
	enum err e;

	e = read_bytes(r, len, &s);
	if (e != OK)
		return e;
	if (!utf8_valid(s))
		return fail(r, ERR_SYNTAX, "a string is not UTF-8");
	*ret = value_string(str_from(arena_memdup(r->arena, s.p, s.len),
	    s.len));
	return OK;
}

enum err
msgpack_begin_items(struct msgpack_reader *r, uint64_t n, unsigned width,
    struct value **ret)
{
	if (n > left(r) / width)
		return fail(r, ERR_SYNTAX, "element count exceeds the "
		    "remaining input");
	if (n * width > r->items_left)
		return fail(r, ERR_LIMIT, "too many values");
	if (!arena_room(r->arena, (size_t)n * width * sizeof(**ret)))
		return fail(r, ERR_LIMIT, "the value needs too much memory");
	if (r->depth >= r->depth_max)
		return fail(r, ERR_LIMIT, "nested too deeply");
	r->items_left -= (size_t)n * width;
	*ret = arena_array(r->arena, (size_t)n * width, sizeof(**ret));
	return OK;
}

static MUST_CHECK enum err
read_items(struct msgpack_reader *r, uint64_t n, unsigned width,
    struct value **ret)
{
	struct value *items = NULL;
	enum err e;

	e = msgpack_begin_items(r, n, width, &items);
	if (e != OK)
		return e;
	r->depth++;
	for (size_t i = 0; i < n * width && e == OK; i++)
		e = msgpack_read_one(r, &items[i]);
	r->depth--;
	if (e == OK)
		*ret = items;
	return e;
}

static MUST_CHECK enum err
read_array(struct msgpack_reader *r, uint64_t n, struct value *ret)
{
	struct value *items = NULL;
	enum err e;

	e = read_items(r, n, 1, &items);
	if (e == OK)
		*ret = value_array(items, (size_t)n);
	return e;
}

static MUST_CHECK enum err
read_map(struct msgpack_reader *r, uint64_t n, struct value *ret)
{
	struct value *items = NULL;
	enum err e;

	e = read_items(r, n, 2, &items);
	if (e != OK)
		return e;
	*ret = value_object_from((struct value_pair *)(void *)items, (size_t)n);
	if (ret->len != n)
		return fail(r, ERR_SYNTAX, "duplicate map key");
	return OK;
}

static bool
is_array_head(unsigned char c)
{
	return (c & 0xf0) == 0x90 || c == 0xdc || c == 0xdd;
}

/* Decodes a set, whose payload is exactly one array. The payload type is
 * checked first because only the array counts as a level; directly nested sets
 * would escape the depth limit. */
static MUST_CHECK enum err
read_set(struct msgpack_reader *r, uint64_t len, struct value *ret)
{
	const unsigned char *end = r->end;
	struct value v;
	size_t n;
	enum err e;

	if (len > 0 && !is_array_head(*r->at))
		return fail(r, ERR_SYNTAX, "set payload is not an array");
	r->end = r->at + len;
	e = msgpack_read_one(r, &v);
	if (e == OK && r->at != r->end)
		e = fail(r, ERR_SYNTAX, "invalid set length");
	r->end = end;
	if (e != OK)
		return e;
	n = v.len; /* The array is new, so it can be sorted in place. */
	v = value_set_from((struct value *)(uintptr_t)v.items, n);
	if (v.len != n)
		return fail(r, ERR_SYNTAX, "duplicate set element");
	*ret = v;
	return OK;
}

enum err
msgpack_read_ext(struct msgpack_reader *r, uint64_t len, struct value *ret)
{
	struct str text;
	uint64_t type = 0;
	enum err e;

	e = read_uint(r, 1, &type);
	if (e != OK)
		return e;
	if (len > left(r))
		return fail(r, ERR_SYNTAX, "truncated input");
	if (type == MSGPACK_EXT_SET)
		return read_set(r, len, ret);
	if (type != MSGPACK_EXT_NUMBER)
		return fail(r, ERR_SYNTAX, "unknown extension type");
	e = read_bytes(r, len, &text);
	if (e == OK && value_number_parse(r->arena, text, ret, NULL) != OK)
		e = fail(r, ERR_SYNTAX, "invalid number text");
	return e;
}

static MUST_CHECK enum err
read_float(struct msgpack_reader *r, unsigned size, struct value *ret)
{
	uint64_t bits = 0;
	uint32_t half;
	float narrow;
	double d;
	enum err e;

	e = read_uint(r, size, &bits);
	if (e != OK)
		return e;
	if (size == 4) {
		half = (uint32_t)bits;
		memcpy(&narrow, &half, sizeof(narrow));
		d = (double)narrow;
	} else {
		memcpy(&d, &bits, sizeof(d));
	}
	if (!isfinite(d))
		return fail(r, ERR_SYNTAX, "a number is not finite");
	*ret = value_number_from_double(r->arena, d);
	return OK;
}

static MUST_CHECK enum err
read_int(struct msgpack_reader *r, unsigned size, bool is_signed,
    struct value *ret)
{
	unsigned unused = 64 - 8 * size;
	uint64_t u = 0;
	enum err e;

	e = read_uint(r, size, &u);
	if (e != OK)
		return e;
	if (is_signed) /* sign extension */
		*ret = value_int((int64_t)(u << unused) >> unused);
	else
		*ret = value_number_from_u64(r->arena, u);
	return OK;
}

/* Decodes extensions and the types whose length follows the type byte. */
static MUST_CHECK enum err
read_sized(struct msgpack_reader *r, unsigned char c, struct value *ret)
{
	uint64_t len;
	enum err e;

	switch (c) {
	case 0xc7: case 0xc8: case 0xc9:
		e = read_uint(r, 1u << (c - 0xc7), &len);
		return e != OK ? e : msgpack_read_ext(r, len, ret);
	case 0xd4: case 0xd5: case 0xd6: case 0xd7: case 0xd8:
		return msgpack_read_ext(r, UINT64_C(1) << (c - 0xd4), ret);
	case 0xd9: case 0xda: case 0xdb:
		e = read_uint(r, 1u << (c - 0xd9), &len);
		return e != OK ? e : msgpack_read_string(r, len, ret);
	case 0xdc: case 0xdd:
		e = read_uint(r, 2u << (c - 0xdc), &len);
		return e != OK ? e : read_array(r, len, ret);
	case 0xde: case 0xdf:
		e = read_uint(r, 2u << (c - 0xde), &len);
		return e != OK ? e : read_map(r, len, ret);
	default: /* 0xc1, and bin: 0xc4 to 0xc6 */
		r->at--;
		return fail(r, ERR_SYNTAX, "unsupported type");
	}
}

enum err
msgpack_read_one(struct msgpack_reader *r, struct value *ret)
{
	unsigned char c;

	if (r->at == r->end)
		return fail(r, ERR_SYNTAX, "truncated input");
	c = *r->at++;
	if (c <= 0x7f || c >= 0xe0) {
		*ret = value_int(c <= 0x7f ? c : (int)c - 256);
		return OK;
	}
	if (c <= 0x8f)
		return read_map(r, c & 0x0f, ret);
	if (c <= 0x9f)
		return read_array(r, c & 0x0f, ret);
	if (c <= 0xbf)
		return msgpack_read_string(r, c & 0x1f, ret);
	switch (c) {
	case 0xc0:
		*ret = VALUE_NIL;
		return OK;
	case 0xc2: case 0xc3:
		*ret = value_bool(c == 0xc3);
		return OK;
	case 0xca: case 0xcb:
		return read_float(r, 4u << (c - 0xca), ret);
	case 0xcc: case 0xcd: case 0xce: case 0xcf:
		return read_int(r, 1u << (c - 0xcc), false, ret);
	case 0xd0: case 0xd1: case 0xd2: case 0xd3:
		return read_int(r, 1u << (c - 0xd0), true, ret);
	default:
		return read_sized(r, c, ret);
	}
}

enum err
msgpack_read_value(struct msgpack_reader r, struct value *ret)
{
	struct value v;
	enum err e = msgpack_read_one(&r, &v);

	if (e == OK && r.at != r.end)
		e = fail(&r, ERR_SYNTAX, "bytes after the value");
	if (e == OK)
		*ret = v;
	return e;
}

enum err
msgpack_begin(struct msgpack_reader *r, struct arena *arena, struct str bytes,
    const struct msgpack_limits *limits, struct diag *diag)
{
	const unsigned char *begin = (const unsigned char *)(bytes.len == 0 ?
		"" :
		bytes.p);

	if (limits == NULL)
		limits = &msgpack_limits_default;
	assert(limits->bytes <= UINT32_MAX);
	if (bytes.len > limits->bytes)
		return err_set(diag, ERR_LIMIT,
		    "MessagePack of %zu bytes is too long", bytes.len);
	*r = (struct msgpack_reader){ .arena = arena,
		.begin = begin,
		.at = begin,
		.end = begin + bytes.len,
		.depth_max = MIN(limits->depth, (unsigned)VALUE_DEPTH_MAX),
		.items_left = limits->items,
		.diag = diag };
	return OK;
}

enum err
value_from_msgpack(struct arena *arena, struct str bytes,
    const struct msgpack_limits *limits, struct value *ret, struct diag *diag)
{
	struct msgpack_reader r;
	enum err e = msgpack_begin(&r, arena, bytes, limits, diag);

	if (e != OK)
		return e;
	if (r.depth_max <= MSGPACK_UNPACK_DEPTH && msgpack_unpack_value(r, ret))
		return OK;
	return msgpack_read_value(r, ret); /* also produces the error message */
}
