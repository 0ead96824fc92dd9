/* Capacity doubling for dynamic arrays. */
#include "base/vec.h"

#include <stdckdint.h>
#include <stdint.h>
#include <string.h>

enum { VEC_FIRST = 4 };

static size_t
vec_next_cap(size_t cap, size_t item_size)
{
	size_t bytes;

	MUST(!ckd_mul(&bytes, cap, 4 * item_size));
	return cap == 0 ? VEC_FIRST : cap * 2;
}

void *
vec_grow(void *items, size_t *cap, size_t item_size)
{
	*cap = vec_next_cap(*cap, item_size);
	return mem_realloc(items, *cap * item_size);
}

void *
avec_grow(struct arena *arena, void *items, size_t *cap, size_t item_size)
{
	size_t old = *cap;
	void *grown;

	*cap = vec_next_cap(old, item_size);
	if (old != 0 && arena_extend(arena, items, old * item_size, *cap * item_size))
		return items;
	grown = arena_alloc(arena, *cap * item_size);
	if (old != 0)
		memcpy(grown, items, old * item_size);
	return grown;
}
