/* MessagePack decoding with msgpack-c's unpacker, safe for untrusted input.
 *
 * The prebuilt unpacker supports only 32 levels, fewer than stored rows may
 * have. This file therefore instantiates it from the template in msgpack-c's
 * headers, with a deeper stack and callbacks that build values in the arena.
 *
 * The unpacker checks the lengths of strings, but trusts the sizes of arrays and
 * maps. check_bounds() runs before each of them is allocated, so that memory use
 * is proportional to the input. */
#include <assert.h>
#include <math.h>

#include "value/msgpack.h"

/* The extra level lets check_bounds() report the limit before the template does. */
#define MSGPACK_EMBED_STACK_SIZE (VALUE_DEPTH_MAX + 1)
#include <msgpack/unpack.h>
#include <msgpack/unpack_define.h>

const struct msgpack_limits msgpack_limits_default = {
	.bytes = (size_t)64 << 20,
	.depth = VALUE_DEPTH_MAX,
	.items = (size_t)16 << 20,
};

struct reader {
	struct arena *arena;
	struct str input;
	size_t items, items_max; /* values that collections have claimed */
	unsigned depth, depth_max;
	struct unpacker *unpacker; /* the one that is running */
	enum err error;
	const char *error_text, *error_at;
};

/* Records an error, and returns the result with which a callback aborts. */
static int
fail(struct reader *r, enum err e, const char *text)
{
	r->error = e;
	r->error_text = text;
	return -1;
}

static inline int
check_room(struct reader *r, size_t bytes)
{
	return arena_room(r->arena, bytes) ? 0 :
					     fail(r, ERR_LIMIT, "the value needs too much memory");
}

/* Admits a collection of `n` values. Every value takes at least one byte, so the
 * length of the input bounds the sum of all counts. */
static inline int
check_bounds(struct reader *r, uint64_t n)
{
	if (n > r->input.len - r->items)
		return fail(r, ERR_SYNTAX, "element count exceeds the input");
	r->items += (size_t)n;
	if (r->items > r->items_max)
		return fail(r, ERR_LIMIT, "too many values");
	if (r->depth >= r->depth_max)
		return fail(r, ERR_LIMIT, "nested too deeply");
	return check_room(r, (size_t)n * sizeof(struct value));
}

/* -- Callbacks for the template -------------------------------------------- */

#define msgpack_unpack_struct(name) struct unpack##name
#define msgpack_unpack_func(type, name) static inline type unpack##name
#define msgpack_unpack_callback(name) build##name
#define msgpack_unpack_object struct value
#define msgpack_unpack_user struct reader *

#define INTEGERS(X) \
	X(uint8, uint8_t) \
	X(uint16, uint16_t) \
	X(uint32, uint32_t) X(int8, int8_t) X(int16, int16_t) X(int32, int32_t) X(int64, int64_t)
#define X(name, type) \
	static inline int build_##name(struct reader **r, type i, struct value *ret) \
	{ \
		UNUSED(r); \
		*ret = value_int(i); \
		return 0; \
	}
INTEGERS(X)
#undef X

/* clang-format off */
#define CONSTANTS(X) \
	X(build_nil, VALUE_NIL) X(build_true, value_bool(true)) \
	X(build_false, value_bool(false))
/* clang-format on */
#define X(name, constant) \
	static inline int name(struct reader **r, struct value *ret) \
	{ \
		UNUSED(r); \
		*ret = constant; \
		return 0; \
	}
CONSTANTS(X)
#undef X

static inline struct value
build_root(struct reader **r)
{
	UNUSED(r);
	return VALUE_UNDEF;
}

static inline int
build_uint64(struct reader **r, uint64_t u, struct value *ret)
{
	*ret = value_number_from_u64((*r)->arena, u);
	return 0;
}

static int
build_double(struct reader **r, double d, struct value *ret)
{
	if (!isfinite(d))
		return fail(*r, ERR_SYNTAX, "a number is not finite");
	*ret = value_number_from_double((*r)->arena, d);
	return 0;
}

static int
build_float(struct reader **r, float f, struct value *ret)
{
	return build_double(r, (double)f, ret);
}

/* For an empty string, `p` is invalid. */
static inline int
build_str(struct reader **r, const char *begin, const char *p, unsigned len, struct value *ret)
{
	UNUSED(begin);
	if (len == 0) {
		*ret = value_string(STR(""));
		return 0;
	}
	if (check_room(*r, len) < 0)
		return -1;
	if (!utf8_valid(str_from(p, len)))
		return fail(*r, ERR_SYNTAX, "a string is not UTF-8");
	*ret = value_string(str_from(arena_memdup((*r)->arena, p, len), len));
	return 0;
}

static inline int
build_bin(struct reader **r, const char *begin, const char *p, unsigned len, struct value *ret)
{
	UNUSED(begin), UNUSED(p), UNUSED(len), UNUSED(ret);
	return fail(*r, ERR_SYNTAX, "binary data is not supported");
}

static int read_set(struct reader *r, struct str payload, struct value *ret);

/* `len` includes the type byte, and is 0 after a 32-bit overflow. */
static int
build_ext(struct reader **r, const char *begin, const char *p, unsigned len, struct value *ret)
{
	struct str payload;

	UNUSED(begin);
	if (len == 0)
		return fail(*r, ERR_SYNTAX, "truncated input");
	payload = str_from(p + 1, len - 1);
	if (p[0] == MSGPACK_EXT_SET)
		return read_set(*r, payload, ret);
	if (p[0] != MSGPACK_EXT_NUMBER)
		return fail(*r, ERR_SYNTAX, "unknown extension type");
	if (check_room(*r, payload.len) < 0)
		return -1;
	return value_number_parse((*r)->arena, payload, ret, NULL) == OK ?
	    0 :
	    fail(*r, ERR_SYNTAX, "invalid number text");
}

/* Allocates a collection. Its extent is set when its last item arrives. */
static inline int
build_items(struct reader *r, size_t n, enum value_tag tag, struct value *ret)
{
	uint64_t values = (uint64_t)n * (tag == VALUE_OBJECT ? 2 : 1);

	if (check_bounds(r, values) < 0)
		return -1;
	*ret = (struct value){ .tag = (uint8_t)tag,
		.len = (uint32_t)n,
		.items = arena_array(r->arena, (size_t)values, sizeof(*ret)) };
	r->depth += n > 0; /* An empty collection gets no item callback. */
	return 0;
}

static inline int
build_array(struct reader **r, size_t n, struct value *ret)
{
	return build_items(*r, n, VALUE_ARRAY, ret);
}

static inline int
build_map(struct reader **r, size_t n, struct value *ret)
{
	return build_items(*r, n, VALUE_OBJECT, ret);
}

static int build_array_item(struct reader **r, struct value *array, struct value item);
static int build_map_item(struct reader **r, struct value *map, struct value key, struct value val);

#include <msgpack/unpack_template.h>

static_assert(offsetof(struct unpack_stack, obj) == 0,
    "items_left() finds the template's stack frame from its collection");

/* Returns the number of items still to come, including the current one. */
static inline size_t
items_left(const struct value *collection)
{
	return ((const struct unpack_stack *)(const void *)collection)->count;
}

static inline int
build_array_item(struct reader **r, struct value *array, struct value item)
{
	struct value *items = (struct value *)(uintptr_t)array->items;
	size_t left = items_left(array);

	items[array->len - left] = item;
	if (left == 1) {
		*array = value_array(items, array->len);
		(*r)->depth--;
	}
	return 0;
}

static inline int
build_map_item(struct reader **r, struct value *map, struct value key, struct value val)
{
	struct value_pair *pairs = (struct value_pair *)(uintptr_t)map->pairs;
	size_t left = items_left(map), n = map->len;

	pairs[n - left] = (struct value_pair){ key, val };
	if (left == 1) {
		*map = value_object_from(pairs, n);
		(*r)->depth--;
	}
	return map->len == n ? 0 : fail(*r, ERR_SYNTAX, "duplicate map key");
}

/* -- Unpacking ------------------------------------------------------------- */

/* The payload of a set needs an unpacker of its own. At 48 KiB each, these are
 * too large for a recursion on the call stack, so they are allocated once per
 * level of nested sets. */
struct unpacker {
	struct unpacker *inner;
	struct unpack_context context;
};

/* Decodes one value that spans all of `bytes`. */
static int
unpack(struct reader *r, struct str bytes, struct value *ret)
{
	struct unpack_context *context = &r->unpacker->context;
	size_t off = 0;
	int result;

	context->user = r;
	unpack_init(context);
	result = unpack_execute(context, bytes.p, bytes.len, &off);
	if (result > 0 && off == bytes.len) {
		*ret = unpack_data(context);
		return 0;
	}
	if (r->error_at == NULL) /* The innermost position is the most exact. */
		r->error_at = bytes.p + off;
	return r->error != OK ? -1 :
				fail(r, ERR_SYNTAX,
				    result > 0	    ? "bytes after the value" :
					result == 0 ? "truncated input" :
						      "unsupported type");
}

static bool
is_array_head(unsigned char c)
{
	return (c & 0xf0) == 0x90 || c == 0xdc || c == 0xdd;
}

/* Decodes a set, whose payload is exactly one array. The payload type is
 * checked first because only the array counts as a level; directly nested sets
 * would escape the depth limit. */
static int
read_set(struct reader *r, struct str payload, struct value *ret)
{
	struct unpacker *outer = r->unpacker;
	struct value array;

	if (payload.len == 0 || !is_array_head((unsigned char)payload.p[0]))
		return fail(r, ERR_SYNTAX, "set payload is not an array");
	if (outer->inner == NULL) {
		outer->inner = mem_alloc(sizeof(*outer));
		outer->inner->inner = NULL;
	}
	r->unpacker = outer->inner;
	if (unpack(r, payload, &array) < 0)
		return -1;
	r->unpacker = outer;
	/* The array is new, so it can be sorted in place. */
	*ret = value_set_from((struct value *)(uintptr_t)array.items, array.len);
	return ret->len == array.len ? 0 : fail(r, ERR_SYNTAX, "duplicate set element");
}

enum err
value_from_msgpack(struct arena *arena, struct str bytes, const struct msgpack_limits *limits,
    struct value *ret, struct diag *diag)
{
	struct unpacker first;
	struct reader r = {
		.arena = arena, .unpacker = &first, .input = bytes.len == 0 ? STR("") : bytes
	};

	if (limits == NULL)
		limits = &msgpack_limits_default;
	assert(limits->bytes <= UINT32_MAX);
	if (bytes.len > limits->bytes)
		return err_set(diag, ERR_LIMIT, "MessagePack of %zu bytes is too long", bytes.len);
	r.items_max = limits->items;
	r.depth_max = MIN(limits->depth, (unsigned)VALUE_DEPTH_MAX);
	first.inner = NULL;
	if (unpack(&r, r.input, ret) < 0)
		err_set(diag, r.error, "MessagePack, byte %zu: %s",
		    (size_t)(r.error_at - r.input.p), r.error_text);
	while (first.inner != NULL) {
		struct unpacker *used = first.inner;

		first.inner = used->inner;
		mem_free(used);
	}
	return r.error;
}
