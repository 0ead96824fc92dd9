/* Arenas: memory that lives and dies together, named for its lifetime.
 *
 * Nothing in an arena is freed singly. An arena may have a budget: allocation
 * never fails, but arena_over() tells that the budget is spent, and who lets
 * input decide a size asks arena_room() before it allocates. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/macros.h"

#ifdef HAS_ADDRESS_SANITIZER
#include <sanitizer/asan_interface.h>
#endif

enum {
	ARENA_ALIGN = 16,
	ARENA_LINE = 64, /* bytes of the cache */
};

/* What one piece of work learnt and the next one on the same arena may try first,
 * such as where keys stood: no more than guesses, which every use verifies. */
enum arena_hints {
	ARENA_HINTS_JSON, /* of who reads JSON */
	ARENA_HINTS_EVAL, /* of who evaluates policies */
	ARENA_HINTS, /* how many there are */
};
enum { ARENA_HINT_BYTES = 1056, ARENA_JSON_HINT_BYTES = 42 << 10 };

/* It stands here for what takes less time than a call. */
struct arena {
	char *at, *end; /* the free part of the newest shared block */
	size_t bytes;
	size_t budget;
	struct arena_block *blocks; /* newest first; the head is the shared one */
	uint32_t next_size, size_max; /* of shared blocks */
	uint8_t *hints[ARENA_HINTS]; /* NULL until somebody asks */
	/* Two that are made one after the other are often of two threads, which
	 * would wait for each other to write in one line of the cache. */
	char apart[ARENA_LINE];
};

struct arena *arena_new(void);
void arena_free(struct arena *arena); /* NULL is fine */
/* Tells about how many bytes will be taken, so that an arena that is going to be large
 * need not get there by small blocks: each of their pages is a fault. */
void arena_expect(struct arena *arena, size_t bytes);
/* It gets no large blocks, of which all counts as used from the first byte on: for where
 * memory matters more than a few faults. */
void arena_spare(struct arena *arena);
/* Forgets everything allocated; keeps one block for reuse. */
void arena_reset(struct arena *arena);

/* What arena_alloc() does where the block is full, or a sanitizer looks on. */
void *arena_alloc_slow(struct arena *arena, size_t size);

/* Aligned to ARENA_ALIGN, not initialised. Never NULL. */
static inline void *
arena_alloc(struct arena *arena, size_t size)
{
	size_t rounded = (size + ARENA_ALIGN - 1) & ~(size_t)(ARENA_ALIGN - 1);
	char *p = arena->at;

#ifdef HAS_ADDRESS_SANITIZER
	return arena_alloc_slow(arena, size);
#endif
	if (rounded < size || (size_t)(arena->end - p) < rounded)
		return arena_alloc_slow(arena, size);
	arena->at += rounded;
	arena->bytes += rounded;
	return p;
}

static inline void *
arena_zalloc(struct arena *arena, size_t size)
{
	return memset(arena_alloc(arena, size), 0, size);
}

/* n * size with the overflow checked (it stops the process). */
static inline void *
arena_array(struct arena *arena, size_t n, size_t size)
{
	size_t bytes;

	MUST(!__builtin_mul_overflow(n, size, &bytes));
	return arena_alloc(arena, bytes);
}

static inline void *
arena_memdup(struct arena *arena, const void *p, size_t len)
{
	void *copy = arena_alloc(arena, len);

	return len == 0 ? copy : memcpy(copy, p, len);
}

/* A small piece, aligned for pointers only. It comes from the other end of the block, and
 * so does not stand between pieces that are read together. */
static inline void *
arena_alloc_aside(struct arena *arena, size_t size)
{
	size_t rounded = (size + sizeof(void *) - 1) & ~(sizeof(void *) - 1);

#ifdef HAS_ADDRESS_SANITIZER
	rounded += ARENA_ALIGN; /* stays poisoned */
#endif
	if (rounded < size || (size_t)(arena->end - arena->at) < rounded)
		return arena_alloc_slow(arena, size);
	arena->bytes += rounded;
	arena->end -= rounded;
#ifdef HAS_ADDRESS_SANITIZER
	ASAN_UNPOISON_MEMORY_REGION(arena->end, size);
#endif
	return arena->end;
}

/* The bytes from a piece on up to the end of the last one that was not put aside; 0
 * where a new block was begun since. */
size_t arena_bytes_from(const struct arena *arena, const void *piece);
/* Makes a piece larger where it stands, if it was the last and there is room;
 * else false. What is added is not initialised. */
bool arena_extend(struct arena *arena, void *p, size_t size, size_t more);
/* A copy with a NUL behind it. */
char *arena_strndup(struct arena *arena, const char *s, size_t len);
char *arena_strdup(struct arena *arena, const char *s);
char *arena_printf(struct arena *arena, const char *fmt, ...) PRINTF_LIKE(2, 3);

/* ARENA_HINT_BYTES, zeroed at first; they outlive resets. Those of JSON go on to
 * ARENA_JSON_HINT_BYTES, which are not initialised. */
uint8_t *arena_hints_first(struct arena *arena, enum arena_hints whose);
static inline uint8_t *
arena_hints(struct arena *arena, enum arena_hints whose)
{
	return arena->hints[whose] != NULL ? arena->hints[whose] :
					     arena_hints_first(arena, whose);
}

/* Bytes handed out since the last reset. */
size_t arena_bytes(const struct arena *arena);
/* 0 means no budget, which is how an arena starts. */
static inline void
arena_set_budget(struct arena *arena, size_t bytes)
{
	arena->budget = bytes;
}
/* Would `size` more bytes stay within the budget? */
static inline bool
arena_room(const struct arena *arena, size_t size)
{
	if (arena->budget == 0)
		return true;
	return arena->bytes <= arena->budget &&
	    size <= arena->budget - arena->bytes;
}

/* Would `size` bytes, if there were nothing else? */
bool arena_fits(const struct arena *arena, size_t size);
static inline bool
arena_over(const struct arena *arena)
{
	return arena->budget != 0 && arena->bytes > arena->budget;
}

/* A few bytes, a multiple of ARENA_ALIGN, within a budget that is set. Else NULL: then
 * arena_room() knows more. */
static inline void *
arena_take(struct arena *arena, size_t size)
{
	return arena->bytes + size > arena->budget ? NULL : arena_alloc(arena, size);
}
