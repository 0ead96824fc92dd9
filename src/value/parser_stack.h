/* Parser stack that holds the elements of open collections until they close. */
#pragma once

#include "value/value.h"

struct value_stack { /* Use with vec_push() and vec_fini(). */
	struct value *items;
	size_t n, cap;
};

/* Pops everything above `base` into an array of values or pairs in `arena`.
 * Returns false if that exceeds the arena's budget. */
static inline bool
value_stack_pop(struct arena *arena, struct value_stack *stack, size_t base, void *ret_items)
{
	size_t bytes = (stack->n - base) * sizeof(struct value);

	if (!arena_room(arena, bytes))
		return false;
	*(void **)ret_items = bytes == 0 ? NULL : arena_memdup(arena, &stack->items[base], bytes);
	stack->n = base;
	return true;
}
