/* Hash hints that choose the first probe of a binary search among a node's
 * sorted children. The first probe usually hits.
 *
 * A wrong hint costs only one extra step, so the hash can be cheap and need not
 * resist collisions. */
#pragma once

#include "value/value.h"

enum {
	SEARCH_HINT_MIN = 3, /* The minimum number of children. */
	SEARCH_HINT_MAX = 1 << 14,
};

struct search_hints {
	const uint16_t *indexes; /* Child indexes; NULL if there are no hints. */
	unsigned shift; /* Maps a hash to an index into the table. */
};

/* Hashes the length and up to 12 bytes of a name. */
static inline uint32_t
search_hint_hash(struct str name)
{
	const uint32_t golden = 0x9e3779b1; /* Fibonacci hashing. */
	uint32_t first = 0, middle = 0, last = 0;

	if (name.len >= sizeof(first)) {
		memcpy(&first, name.p, sizeof(first));
		memcpy(&middle, name.p + (name.len - sizeof(first)) / 2, sizeof(first));
		memcpy(&last, name.p + name.len - sizeof(first), sizeof(first));
	} else if (name.len > 0) {
		first = (unsigned char)name.p[0];
		last = (unsigned char)name.p[name.len - 1];
	}
	return (((first + (uint32_t)name.len) * golden + middle) * golden + last) * golden;
}

/* Returns the index to probe first. It is less than `n`, the number of
 * children, unless `n` is 0. */
static inline size_t
search_hint_index(struct search_hints guesses, struct value key, size_t n)
{
	if (guesses.indexes == NULL || key.tag != VALUE_STRING)
		return n / 2;
	return guesses.indexes[search_hint_hash(value_str(key)) >> guesses.shift];
}
