/* Inside of value/: what a collection's parts come to, summed up while they are at
 * hand. */
#pragma once

#include "value/value.h"

enum {
	EXTENT_UNIT = 16, /* bytes: a value's own */
	EXTENT_BULK_BITS = 13, /* of `extent`; the depth stands above them */
	/* Most collections are so small and flat that `extent` has both as they are. */
	EXTENT_SMALL_BULK = 512,
	EXTENT_SMALL_DEPTH = 8,
};

struct extent {
	unsigned depth;
	uint64_t bulk;
};

/* One that is a collection. */
void extent_add_collection(struct extent *extent, struct value v);
/* extent_close() of any collection. */
struct value extent_close_large(struct value v, struct extent extent);

static inline void
extent_add(struct extent *extent, struct value v)
{
	if (v.tag < VALUE_ARRAY)
		extent->bulk += 1 +
		    v.len / EXTENT_UNIT; /* 0 of what is no text */
	else
		extent_add_collection(extent, v);
}

/* value_bulk() of a collection. */
static inline uint64_t
extent_bulk(struct value v)
{
	unsigned bulk = v.extent & ((1u << EXTENT_BULK_BITS) - 1);

	return bulk < EXTENT_SMALL_BULK ? bulk : value_bulk(v);
}

/* The collection `v` of such parts. */
static inline struct value
extent_close(struct value v, struct extent extent)
{
	if (extent.depth + 1 >= EXTENT_SMALL_DEPTH ||
	    extent.bulk + 1 >= EXTENT_SMALL_BULK)
		return extent_close_large(v, extent);
	v.flags = 0;
	v.extent = (uint16_t)((extent.depth + 1) << EXTENT_BULK_BITS |
	    (extent.bulk + 1));
	return v;
}
