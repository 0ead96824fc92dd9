/* MessagePack decoding with msgpack-c's unpacker, for rows, log entries and
 * messages.
 *
 * The prebuilt library builds its own tree, supports only 32 levels, and
 * allocates whatever a count claims before it sees any element. Untrusted input
 * would need a validation pass before it and a copy after it. This file instead
 * instantiates the unpacker from the template in msgpack-c's headers. The
 * template allocates nothing; the callbacks below build values directly in the
 * arena and apply the checks of msgpack_read.c. */
#include <assert.h>
#include <math.h>

#include "value/msgpack.h"

#define MSGPACK_EMBED_STACK_SIZE MSGPACK_UNPACK_DEPTH
#include <msgpack/unpack.h>
#include <msgpack/unpack_define.h>

#define msgpack_unpack_struct(name) struct unpack##name
#define msgpack_unpack_func(type, name) static inline type unpack##name
#define msgpack_unpack_callback(name) build##name
#define msgpack_unpack_object struct value
#define msgpack_unpack_user struct msgpack_reader

/* Callbacks for the template. A negative result aborts decoding. */
#define SCALARS(X) \
	X(uint8, uint8_t) X(uint16, uint16_t) X(uint32, uint32_t) \
	X(int8, int8_t) X(int16, int16_t) X(int32, int32_t) X(int64, int64_t)
#define X(name, type) \
static inline int \
build_##name(struct msgpack_reader *r, type i, struct value *ret) \
{ \
	UNUSED(r); \
	*ret = value_int(i); \
	return 0; \
}
SCALARS(X)
#undef X

static inline int
build_uint64(struct msgpack_reader *r, uint64_t u, struct value *ret)
{
	*ret = value_number_from_u64(r->arena, u);
	return 0;
}

static int
build_double(struct msgpack_reader *r, double d, struct value *ret)
{
	if (!isfinite(d))
		return -1;
	*ret = value_number_from_double(r->arena, d);
	return 0;
}

static int
build_float(struct msgpack_reader *r, float f, struct value *ret)
{
	return build_double(r, (double)f, ret);
}

static inline int
build_nil(struct msgpack_reader *r, struct value *ret)
{
	UNUSED(r);
	*ret = VALUE_NIL;
	return 0;
}

static inline int
build_true(struct msgpack_reader *r, struct value *ret)
{
	UNUSED(r);
	*ret = value_bool(true);
	return 0;
}

static inline int
build_false(struct msgpack_reader *r, struct value *ret)
{
	UNUSED(r);
	*ret = value_bool(false);
	return 0;
}

/* For an empty string, `p` is invalid. */
static inline int
build_str(struct msgpack_reader *r, const char *begin, const char *p,
    unsigned len, struct value *ret)
{
	UNUSED(begin);
	if (len == 0) {
		*ret = value_string(STR(""));
		return 0;
	}
	r->at = (const unsigned char *)p;
	return msgpack_read_string(r, len, ret) == OK ? 0 : -1;
}

static inline int
build_bin(struct msgpack_reader *r, const char *begin, const char *p,
    unsigned len, struct value *ret)
{
	UNUSED(r), UNUSED(begin), UNUSED(p), UNUSED(len), UNUSED(ret);
	return -1;
}

/* `len` includes the type byte, and is 0 after a 32-bit overflow. */
static inline int
build_ext(struct msgpack_reader *r, const char *begin, const char *p,
    unsigned len, struct value *ret)
{
	UNUSED(begin);
	if (len == 0)
		return -1;
	r->at = (const unsigned char *)p;
	return msgpack_read_ext(r, len - 1, ret) == OK ? 0 : -1;
}

static inline struct value
build_root(struct msgpack_reader *r)
{
	UNUSED(r);
	return VALUE_UNDEF;
}

/* Allocates a collection. Its extent is set when its last item arrives. */
static inline int
build_items(struct msgpack_reader *r, size_t n, enum value_tag tag,
    struct value *ret)
{
	struct value *items = NULL;

	if (msgpack_begin_items(r, n, tag == VALUE_OBJECT ? 2 : 1, &items) !=
	    OK)
		return -1;
	*ret = (struct value){ .tag = (uint8_t)tag, .len = (uint32_t)n,
		.items = items };
	r->depth += n > 0; /* An empty collection gets no item callback. */
	return 0;
}

static inline int
build_array(struct msgpack_reader *r, size_t n, struct value *ret)
{
	return build_items(r, n, VALUE_ARRAY, ret);
}

static inline int
build_map(struct msgpack_reader *r, size_t n, struct value *ret)
{
	return build_items(r, n, VALUE_OBJECT, ret);
}

static int build_array_item(struct msgpack_reader *r, struct value *array,
    struct value item);
static int build_map_item(struct msgpack_reader *r, struct value *map,
    struct value key, struct value val);

#include <msgpack/unpack_template.h>

/* Returns the number of items still to come, including the current one. This
 * relies on the collection being the first field of the template's stack frame. */
static inline size_t
items_left(const struct value *collection)
{
	return ((const struct unpack_stack *)(const void *)collection)->count;
}

static inline int
build_array_item(struct msgpack_reader *r, struct value *array,
    struct value item)
{
	struct value *items = (struct value *)(uintptr_t)array->items;
	size_t left = items_left(array);

	items[array->len - left] = item;
	if (left == 1) {
		*array = value_array(items, array->len);
		r->depth--;
	}
	return 0;
}

static inline int
build_map_item(struct msgpack_reader *r, struct value *map, struct value key,
    struct value val)
{
	struct value_pair *pairs = (struct value_pair *)(uintptr_t)map->pairs;
	size_t left = items_left(map), n = map->len;

	pairs[n - left] = (struct value_pair){ key, val };
	if (left == 1) {
		*map = value_object_from(pairs, n);
		r->depth--;
	}
	return map->len == n ? 0 : -1; /* reject duplicate keys */
}

bool
msgpack_unpack_value(struct msgpack_reader r, struct value *ret)
{
	size_t len = (size_t)(r.end - r.at), off = 0;
	struct unpack_context context;

	assert(r.depth_max <= MSGPACK_UNPACK_DEPTH);
	context.user = r;
	context.user.diag = NULL;
	/* The callbacks do not know their position, so the input length bounds
	 * the sum of all counts. */
	context.user.items_left = MIN(r.items_left, len);
	unpack_init(&context);
	if (unpack_execute(&context, (const char *)r.at, len, &off) != 1 ||
	    off != len)
		return false;
	*ret = unpack_data(&context);
	return true;
}
