/* MessagePack decoding with projection pushdown: builds the wanted fields and
 * only validates the rest.
 *
 * This fast path handles maps with string keys, arrays and scalars, and reports
 * only success or failure. On invalid or unusual input, the full decoder starts
 * over and produces the error. */
#include "value/msgpack.h"
#include "value/projection.h"

enum {
	WALK_DEPTH = 64,
	WALK_KEYS = 48, /* most keys in an unsorted map */
};

enum kind { OTHER, SCALAR, FLOAT, STRING, ARRAY, MAP };

/* The type and length prefix of a value. */
struct head {
	enum kind kind;
	uint32_t n; /* payload bytes, or number of elements */
};

/* Reads a prefix. Returns OTHER for unusual types and truncated input. */
static ALWAYS_INLINE struct head
read_head(struct msgpack_reader *r)
{
	/* For type bytes from 0xc0 on: the size of the scalar or of the length
	 * field. */
	static const struct {
		uint8_t kind, size;
	} heads[32] = { [0x00] = { SCALAR },
		[0x02] = { SCALAR },
		[0x03] = { SCALAR },
		[0x0a] = { FLOAT, 4 },
		{ FLOAT, 8 },
		{ SCALAR, 1 },
		{ SCALAR, 2 },
		{ SCALAR, 4 },
		{ SCALAR, 8 },
		{ SCALAR, 1 },
		{ SCALAR, 2 },
		{ SCALAR, 4 },
		{ SCALAR, 8 },
		[0x19] = { STRING, 1 },
		{ STRING, 2 },
		{ STRING, 4 },
		{ ARRAY, 2 },
		{ ARRAY, 4 },
		{ MAP, 2 },
		{ MAP, 4 } };
	unsigned c = r->at < r->end ? *r->at++ : 0xc1, size;
	struct head head = { OTHER };

	if (c >= 0xa0 && c < 0xc0)
		return (struct head){ STRING, c & 0x1f };
	if (c < 0x80 || c >= 0xe0)
		return (struct head){ SCALAR, 0 };
	if (c < 0xa0)
		return (struct head){ c < 0x90 ? MAP : ARRAY, c & 0x0f };
	size = heads[c - 0xc0].size;
	if (size > (size_t)(r->end - r->at))
		return head;
	head.kind = heads[c - 0xc0].kind;
	if (head.kind <= FLOAT)
		return (struct head){ head.kind, size };
	while (size-- > 0)
		head.n = head.n << 8 | *r->at++;
	return head;
}

/* Skips a string and validates its UTF-8. Checks 8 bytes at a time, reading
 * past a short string if the input allows. */
static ALWAYS_INLINE bool
skip_string(struct msgpack_reader *r, uint32_t len, struct str *ret)
{
	size_t left = (size_t)(r->end - r->at);
	uint64_t all = 0, x;
	size_t i = 0;

	if (len > left)
		return false;
	*ret = str_from((const char *)r->at, len);
	r->at += len;
	if (left - len < sizeof(x))
		return utf8_valid(*ret);
	for (; i + sizeof(x) < len; i += sizeof(x)) {
		memcpy(&x, ret->p + i, sizeof(x));
		all |= x;
	}
	memcpy(&x, ret->p + i, sizeof(x));
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
	x <<= (0 - len) % 8 * 8;
#endif
	return ((all | x) & UINT64_C(0x8080808080808080)) == 0 ||
	    utf8_valid(*ret);
}

/* Duplicate detection for the keys of one map. */
struct keys {
	uint64_t marks[4]; /* Bloom filter that avoids most comparisons */
	struct str seen[WALK_KEYS];
};

static inline bool
is_new_key(struct keys *keys, uint32_t i, uint32_t n, struct str key)
{
	unsigned mark = (unsigned)key.len * 37;
	uint64_t bit;

	if (n > WALK_KEYS) {
		bool above = i == 0 || str_cmp(keys->seen[0], key) < 0;

		keys->seen[0] = key;
		return above;
	}
	if (key.len > 0)
		mark += (unsigned char)key.p[key.len / 2] * 11u +
		    (unsigned char)key.p[key.len - 1];
	bit = UINT64_C(1) << mark % 64;
	for (uint32_t k = 0; (keys->marks[mark / 64 % 4] & bit) != 0 && k < i;
	     k++)
		if (keys->seen[k].len == key.len && str_eq(keys->seen[k], key))
			return false;
	keys->marks[mark / 64 % 4] |= bit;
	keys->seen[i] = key;
	return true;
}

static bool walk_map(struct msgpack_reader *r, uint32_t n,
    const struct projection *parts, struct value *ret);
static bool walk_array(struct msgpack_reader *r, uint32_t n,
    const struct projection *parts, struct value *ret);

/* Validates and skips one value. */
static ALWAYS_INLINE bool
skip_value(struct msgpack_reader *r)
{
	const unsigned char *begin = r->at;
	struct head head = read_head(r);
	struct value ignored;
	struct str text;

	switch (head.kind) {
	case STRING:
		return skip_string(r, head.n, &text);
	case MAP:
		return walk_map(r, head.n, NULL, NULL);
	case ARRAY:
		return walk_array(r, head.n, NULL, NULL);
	case FLOAT: /* Only the largest exponents can be NaN or infinity. */
		if ((r->at[0] & 0x7f) == 0x7f)
			break;
		/* FALLTHROUGH */
	case SCALAR:
		r->at += head.n;
		return true;
	case OTHER:
		break;
	}
	r->at = begin;
	return msgpack_read_one(r, &ignored) == OK;
}

static bool
walk(struct msgpack_reader *r, const struct projection *parts,
    struct value *ret)
{
	const unsigned char *begin = r->at;
	struct head head = read_head(r);

	if (parts != NULL && head.kind == MAP)
		return walk_map(r, head.n, parts, ret);
	if (parts != NULL && head.kind == ARRAY)
		return walk_array(r, head.n, parts, ret);
	r->at = begin;
	return msgpack_read_one(r, ret) == OK;
}

/* Enters a collection of `n` values if the full decoder's limits allow it. */
static inline bool
enter(struct msgpack_reader *r, uint64_t n)
{
	if (n > (size_t)(r->end - r->at) || n > r->items_left ||
	    r->depth >= MIN(r->depth_max, (unsigned)WALK_DEPTH))
		return false;
	r->items_left -= (size_t)n;
	r->depth++;
	return true;
}

/* Allocates an array, or returns NULL if it exceeds the arena's budget. */
static void *
try_alloc(struct msgpack_reader *r, size_t n, size_t size)
{
	return arena_room(r->arena, n * size) ? arena_array(r->arena, n, size) :
						NULL;
}

/* walk_array() and walk_map() only validate if `ret` is NULL. */
static bool
walk_array(struct msgpack_reader *r, uint32_t n,
    const struct projection *parts, struct value *ret)
{
	uint32_t n_selected = ret != NULL && parts->others ? n : 0;
	struct value *items = NULL;

	if (!enter(r, n) ||
	    (n_selected > 0 && (items = try_alloc(r, n, sizeof(*items))) == NULL))
		return false;
	for (uint32_t i = 0; i < n; i++)
		if (!(n_selected > 0 ?
			    walk(r, parts->members[parts->n].parts, &items[i]) :
			    skip_value(r)))
			return false;
	r->depth--;
	if (ret != NULL)
		*ret = value_array(items, n_selected);
	return true;
}

static bool
walk_map(struct msgpack_reader *r, uint32_t n, const struct projection *parts,
    struct value *ret)
{
	struct value_pair *pairs = NULL;
	struct keys keys;
	size_t n_selected = 0;

	if (!enter(r, 2 * (uint64_t)n) ||
	    (ret != NULL &&
		(pairs = try_alloc(r, parts->others ? n : MIN(n, parts->n),
		     sizeof(*pairs))) == NULL))
		return false;
	memset(keys.marks, 0, sizeof(keys.marks));
	for (uint32_t i = 0, part = 0; i < n; i++) {
		struct head head = read_head(r);
		struct str key;

		if (head.kind != STRING || !skip_string(r, head.n, &key) ||
		    !is_new_key(&keys, i, n, key))
			return false;
		if (ret == NULL ||
		    ((part = projection_find(parts, key)) == parts->n &&
			!parts->others)) {
			if (!skip_value(r))
				return false;
			continue;
		}
		key.p = arena_memdup(r->arena, key.p, key.len);
		pairs[n_selected].key = value_string(key);
		if (!walk(r, parts->members[part].parts, &pairs[n_selected++].val))
			return false;
	}
	r->depth--;
	if (ret != NULL)
		*ret = value_object_from(pairs, n_selected);
	return true;
}

enum err
projection_from_msgpack(struct arena *arena, struct str bytes,
    const struct msgpack_limits *limits, const struct projection *parts,
    struct value *ret, struct value *ret_slots, struct diag *diag)
{
	struct msgpack_reader r;
	struct value v;
	bool done = parts != NULL &&
	    msgpack_begin(&r, arena, bytes, limits, NULL) == OK &&
	    walk(&r, parts, &v) && r.at == r.end;

	if (parts != NULL && ret_slots != NULL)
		projection_fill_slots(parts, done ? &v : &VALUE_UNDEF, ret_slots);
	if (!done)
		return value_from_msgpack(arena, bytes, limits, ret, diag);
	*ret = v;
	return OK;
}
