/* Ring buffer of prefix sums. The sum over any range of steps takes constant
 * time. Not thread-safe. */
#pragma once

#include "base/base.h"

enum { PREFIX_SUMS_MAX = 16 }; /* 64-bit words per step. */

/* Each step holds the sums of all steps up to and including it, so a range is
 * the difference of two steps, which stays correct under wraparound. A step is
 * an array of unsigned integers of `size` bytes in total. */
struct prefix {
	int64_t head; /* The newest step; 0 if empty. */
	uint32_t cap; /* In steps. */
	uint32_t size;
	uint32_t at; /* Index of the newest step in `items`. */
	/* `cap` steps, followed by the sums before the oldest. Allocated on
	 * first use, because many watched keys are never reported. */
	char *items;
};

/* Initializes an empty ring of `cap` steps of `size` bytes each. */
void prefix_init(struct prefix *prefix, uint32_t cap, size_t size);

/* Frees the ring's memory. Accepts a zeroed ring. */
void prefix_fini(struct prefix *prefix);
/* Changes the capacity, keeping the newest `cap` steps. */
void prefix_resize(struct prefix *prefix, uint32_t cap);
/* Advances the ring to `step`, which must be positive, if that is newer. */
void prefix_advance(struct prefix *prefix, int64_t step);
/* Returns true if the step is in the ring. */
bool prefix_has(const struct prefix *prefix, int64_t step);
/* Returns the mutable sums of a step, which must be in the ring. */
void *prefix_at(struct prefix *prefix, int64_t step);
/* The sums of an empty ring. */
extern const uint64_t prefix_zeros[PREFIX_SUMS_MAX];

/* Returns the sums up to and including `step`, clamped to the ring's range. It
 * is inline and avoids a modulo because it dominates reads of windows with many
 * agents. */
static inline const void *
prefix_sums(const struct prefix *prefix, int64_t step)
{
	int64_t back = MAX(prefix->head - step, 0), i;

	if (prefix->head == 0)
		return prefix_zeros;
	if (back >= (int64_t)prefix->cap || step <= 0)
		i = prefix->cap;
	else
		i = prefix->at - back + (back > prefix->at ? prefix->cap : 0);
	return prefix->items + (size_t)i * prefix->size;
}
