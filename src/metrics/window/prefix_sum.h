/* Rings of running sums: the sum of any span of steps (seconds, or tens of
 * seconds) costs the same, however long it is. */
#pragma once

#include "base/base.h"

enum { PREFIX_SUMS_MAX = 16 }; /* numbers of 8 bytes in one step */

/* Each step holds the sums of all steps up to and with it, so that a span is
 * the difference of two; what overflows does so in both. What the sums are is
 * the owner's: an array of unsigned numbers of `size` bytes in all. */
struct prefix {
	int64_t head; /* the newest step; 0 = none yet */
	uint32_t cap; /* steps */
	uint32_t size;
	uint32_t at; /* where the newest stands in `items` */
	/* cap of them, and the sums before the oldest; NULL until there is a
	 * step: most keys are watched before anybody reports them, or never
	 * reported. */
	char *items;
};

void prefix_init(struct prefix *prefix, uint32_t cap, size_t size);
void prefix_fini(struct prefix *prefix); /* fine when zeroed */
/* Keeps the newest `cap` steps. */
void prefix_resize(struct prefix *prefix, uint32_t cap);
/* Makes `step`, which is above 0, the newest if it is newer. */
void prefix_advance(struct prefix *prefix, int64_t step);
/* Is the step one that can be changed? */
bool prefix_has(const struct prefix *prefix, int64_t step);
/* The sums at a step that it has. */
void *prefix_at(struct prefix *prefix, int64_t step);
/* The sums up to and with any step: those of the newest for later ones, and
 * what lies before the oldest for earlier ones. Here, since a window of many
 * agents is read by little else; and counted from the newest, since a remainder
 * would be much of what that costs. */
extern const uint64_t prefix_nothing[PREFIX_SUMS_MAX];
static inline const void *
prefix_sums(const struct prefix *prefix, int64_t step)
{
	int64_t back = MAX(prefix->head - step, 0), i;

	if (prefix->head == 0)
		return prefix_nothing;
	if (back >= (int64_t)prefix->cap || step <= 0)
		i = prefix->cap;
	else
		i = prefix->at - back + (back > prefix->at ? prefix->cap : 0);
	return prefix->items + (size_t)i * prefix->size;
}
