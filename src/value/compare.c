/* Total ordering and hashing of values.
 *
 * Both recurse into collections. The recursion is bounded because parsers and
 * builders limit nesting to about JSON_DEPTH_MAX levels. */
#include <assert.h>

#include "value/number.h"

/* Returns the type's rank: null < booleans < numbers < strings < arrays <
 * objects < sets. The tags are in this order, but numbers have two tags. */
static inline unsigned
rank(struct value v)
{
	return v.tag == VALUE_NUM ? VALUE_INT : v.tag;
}

const char *
value_type_name(struct value v)
{
	static const char *const names[] = {
		[VALUE_UNDEFINED] = "undefined",
		[VALUE_NULL] = "null",
		[VALUE_FALSE] = "boolean",
		[VALUE_TRUE] = "boolean",
		[VALUE_INT] = "number",
		[VALUE_NUM] = "number",
		[VALUE_STRING] = "string",
		[VALUE_ARRAY] = "array",
		[VALUE_OBJECT] = "object",
		[VALUE_SET] = "set",
	};

	assert(v.tag < ARRAY_LEN(names));
	return names[v.tag];
}

/* Loads four bytes as a big-endian integer, which preserves their order. */
static inline uint64_t
load_be32(const char *text)
{
	const unsigned char *p = (const unsigned char *)text;

	return (uint32_t)p[0] << 24 | (uint32_t)p[1] << 16 | (uint32_t)p[2] << 8 | p[3];
}

/* This is out of line to keep value_cmp() cheap. Strings of up to 16 bytes are
 * compared as two overlapping words, which is faster than memcmp(). */
static __attribute__((noinline)) int
string_cmp(struct value a, struct value b)
{
	uint32_t n = MIN(a.len, b.len);
	uint64_t x = 0, y = 0;

	if (n > 2 * sizeof(x)) {
		int c = a.text == b.text ? 0 : memcmp(a.text, b.text, n);

		if (c != 0)
			return c;
	} else if (n > sizeof(x)) {
		size_t at = memcmp(a.text, b.text, sizeof(x)) != 0 ? 0 : n - sizeof(x);

		x = load_be32(a.text + at) << 32 | load_be32(a.text + at + 4);
		y = load_be32(b.text + at) << 32 | load_be32(b.text + at + 4);
	} else if (n >= 4) {
		x = load_be32(a.text) << 32 | load_be32(a.text + n - 4);
		y = load_be32(b.text) << 32 | load_be32(b.text + n - 4);
	} else {
		for (uint32_t i = 0; i < n; i++) {
			x = x << 8 | (unsigned char)a.text[i];
			y = y << 8 | (unsigned char)b.text[i];
		}
	}
	if (x == y) {
		x = a.len;
		y = b.len;
	}
	return (x > y) - (x < y);
}

static int
items_cmp(struct value a, struct value b)
{
	uint32_t n = MIN(a.len, b.len);

	for (uint32_t i = 0; a.items != b.items && i < n; i++) {
		int c = value_cmp(a.items[i], b.items[i]);

		if (c != 0)
			return c;
	}
	return (a.len > b.len) - (a.len < b.len);
}

static int
pairs_cmp(struct value a, struct value b)
{
	uint32_t n = MIN(a.len, b.len);

	for (uint32_t i = 0; a.pairs != b.pairs && i < n; i++) {
		int c = value_cmp(a.pairs[i].key, b.pairs[i].key);

		if (c == 0)
			c = value_cmp(a.pairs[i].val, b.pairs[i].val);
		if (c != 0)
			return c;
	}
	return (a.len > b.len) - (a.len < b.len);
}

static __attribute__((noinline)) int
other_cmp(struct value a, struct value b)
{
	unsigned x = rank(a), y = rank(b);

	if (x != y)
		return x < y ? -1 : 1;
	switch (x) {
	case VALUE_INT:
		return value_number_cmp(a, b);
	case VALUE_ARRAY:
	case VALUE_SET:
		return items_cmp(a, b);
	case VALUE_OBJECT:
		return pairs_cmp(a, b);
	default:
		return 0;
	}
}

int
value_cmp(struct value a, struct value b)
{
	if (a.tag == VALUE_INT && b.tag == VALUE_INT)
		return (a.i > b.i) - (a.i < b.i);
	if (a.tag != VALUE_STRING || b.tag != VALUE_STRING)
		return other_cmp(a, b);
	/* Most keys differ in their first byte. */
	if (a.len != 0 && b.len != 0 && a.text[0] != b.text[0])
		return (unsigned char)a.text[0] - (unsigned char)b.text[0];
	return string_cmp(a, b);
}

uint64_t
value_hash(struct value v)
{
	uint64_t hash = rank(v);

	switch (rank(v)) {
	case VALUE_INT:
		return value_number_hash(v);
	case VALUE_STRING:
		return hash_bytes(v.text, v.len);
	case VALUE_ARRAY:
	case VALUE_SET:
		for (uint32_t i = 0; i < v.len; i++)
			hash = rng_mix(hash ^ value_hash(v.items[i]));
		break;
	case VALUE_OBJECT:
		for (uint32_t i = 0; i < v.len; i++) {
			hash = rng_mix(hash ^ value_hash(v.pairs[i].key));
			hash = rng_mix(hash ^ value_hash(v.pairs[i].val));
		}
		break;
	default:
		break;
	}
	return hash_bytes(&hash, sizeof(hash));
}
