/* Where a search among the sorted children of a node looks first: mostly it ends there.
 *
 * A guess is no more than that. So the hash may be a cheap one: who makes names collide
 * gets a binary search, with one more step. */
#pragma once

#include "value/value.h"

enum {
	GUESS_FROM = 3, /* children */
	GUESS_UP_TO = 1 << 14,
};

struct guesses {
	const uint16_t *places; /* among the children; NULL = no guesses */
	unsigned shift; /* from a hash to one of these */
};

static inline uint32_t
guess_hash(struct str name)
{
	const uint32_t golden = 0x9e3779b1; /* spreads all bits to the highest */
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

/* Below `n`, the number of children, if there are any. */
static inline size_t
guess_place(struct guesses guesses, struct value key, size_t n)
{
	if (guesses.places == NULL || key.tag != VALUE_STRING)
		return n / 2;
	return guesses.places[guess_hash(value_str(key)) >> guesses.shift];
}
