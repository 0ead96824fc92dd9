/* Accumulates a collection's nesting depth and total size (its extent) while it
 * is built. Private to src/value. */
#pragma once

#include "value/value.h"

enum {
	EXTENT_UNIT = 16, /* bytes per size unit: one struct value */
	EXTENT_SIZE_BITS = 13, /* low bits of `extent`; the depth is above them */
	/* Below these bounds, which cover most collections, `extent` holds the
	 * size and depth exactly. */
	EXTENT_SMALL_SIZE = 512,
	EXTENT_SMALL_DEPTH = 8,
};

struct extent {
	unsigned depth;
	uint64_t size;
};

/* Adds a child that is itself a collection. */
void extent_add_collection(struct extent *extent, struct value v);
/* Implements the slow path of extent_close(). */
struct value extent_close_large(struct value v, struct extent extent);

/* Adds the child `v`. */
static inline void
extent_add(struct extent *extent, struct value v)
{
	if (v.tag < VALUE_ARRAY)
		extent->size += 1 + v.len / EXTENT_UNIT; /* `len` is 0 unless there is text. */
	else
		extent_add_collection(extent, v);
}

/* Returns value_total_size() of a collection, inline for small ones. */
static inline uint64_t
extent_size(struct value v)
{
	unsigned total_size = v.extent & ((1u << EXTENT_SIZE_BITS) - 1);

	return total_size < EXTENT_SMALL_SIZE ? total_size : value_total_size(v);
}

/* Stores the accumulated extent in the collection `v` and returns it. */
static inline struct value
extent_close(struct value v, struct extent extent)
{
	if (extent.depth + 1 >= EXTENT_SMALL_DEPTH || extent.size + 1 >= EXTENT_SMALL_SIZE)
		return extent_close_large(v, extent);
	v.flags = 0;
	v.extent = (uint16_t)((extent.depth + 1) << EXTENT_SIZE_BITS | (extent.size + 1));
	return v;
}
