/* Generic dynamic arrays, on the heap or in an arena.
 *
 *   VEC(int) numbers = { 0 };
 *
 *   vec_push(&numbers, 42);          heap: release with vec_fini()
 *   avec_push(arena, &numbers, 42);  arena: released with the arena
 *
 * Never mix the two on one vector. */
#pragma once

#include <stddef.h>

#include "base/arena.h"
#include "base/mem.h"

#define VEC(type) \
	struct { \
		type *items; \
		size_t n, cap; \
	}

#define vec_push(v, item) \
	((v)->n == (v)->cap ? \
		(void)((v)->items = vec_grow((v)->items, &(v)->cap, sizeof(*(v)->items))) : \
		(void)0, \
	    (v)->items[(v)->n++] = (item))

#define avec_push(arena, v, item) \
	((v)->n == (v)->cap ? (void)((v)->items = avec_grow(arena, (v)->items, &(v)->cap, \
					 sizeof(*(v)->items))) : \
			      (void)0, \
	    (v)->items[(v)->n++] = (item))

#define vec_pop(v) ((v)->items[--(v)->n])
#define vec_last(v) ((v)->items[(v)->n - 1])
#define vec_fini(v) (mem_free((v)->items), (v)->items = NULL, (v)->n = (v)->cap = 0)

/* Doubles the capacity, starting at 4, and returns the new array. Only for
 * vec_push(). */
void *vec_grow(void *items, size_t *cap, size_t item_size);

/* Works like vec_grow() in an arena. Only for avec_push(). */
void *avec_grow(struct arena *arena, void *items, size_t *cap, size_t item_size);
