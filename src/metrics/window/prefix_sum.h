/* Ring buffer of prefix sums. The sum over any range of steps takes constant
 * time. Not thread-safe. */
#pragma once

#include "base/base.h"

enum { PREFIX_COLUMNS_MAX = 16 }; /* Their widths fill 64 bits. */

/* Each step holds the sums of all steps up to and including it, so a range is the
 * difference of two steps. That stays correct under wraparound, so a column needs only as
 * many bytes as its total within the ring, and none while that has always been 0. */
struct prefix {
	int64_t head; /* The newest step; 0 if empty. */
	/* `cap` steps, followed by the sums before the oldest. NULL while `size` is 0. */
	unsigned char *items;
	uint64_t widths; /* Bytes of each column, in four bits each. */
	uint16_t cap; /* In steps. */
	uint16_t at; /* Index of the newest step in `items`. */
	uint8_t n_columns;
	uint8_t size; /* Bytes of a step. */
};

/* Initializes an empty ring of `cap` steps, each with `n_columns` numbers. */
void prefix_init(struct prefix *prefix, uint32_t cap, size_t n_columns);

/* Frees the ring's memory. Accepts a zeroed ring. */
void prefix_fini(struct prefix *prefix);
/* Changes the capacity, keeping the newest `cap` steps. */
void prefix_resize(struct prefix *prefix, uint32_t cap);
/* Advances the ring to `step`, which must be positive, if that is newer. */
void prefix_advance(struct prefix *prefix, int64_t step);
/* Returns true if the step is in the ring. */
bool prefix_has(const struct prefix *prefix, int64_t step);
/* Advances to `step`, and adds one number to each of its columns if it is in the ring. */
void prefix_add(struct prefix *prefix, int64_t step, const uint64_t *numbers);
/* Does the same, but replaces the step's numbers. */
void prefix_set(struct prefix *prefix, int64_t step, const uint64_t *numbers);
/* Stores each column's sum over those of the steps [from, to) that are in the ring.
 * `ret_sums` must be zeroed. */
void prefix_sums(const struct prefix *prefix, int64_t from, int64_t to, uint64_t *ret_sums);

/* Returns that sum for the first column. */
static inline uint64_t
prefix_count(const struct prefix *prefix, int64_t from, int64_t to)
{
	uint64_t sums[PREFIX_COLUMNS_MAX] = { 0 };

	prefix_sums(prefix, from, to, sums);
	return sums[0];
}

/* Returns the bytes that the steps occupy. */
static inline size_t
prefix_bytes(const struct prefix *prefix)
{
	return ((size_t)prefix->cap + 1) * prefix->size;
}
