/* Arena (region) allocator: objects with the same lifetime are freed together,
 * never individually.
 *
 * An arena may have a memory budget. Allocation never fails. Instead,
 * arena_over() reports that the budget is exceeded, and code that lets input
 * determine a size calls arena_room() before it allocates. An arena is not
 * thread-safe. */
#pragma once

#include <stdckdint.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/macros.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#endif

enum {
	ARENA_ALIGN = 16,
	ARENA_LINE = 64, /* cache line size in bytes */
};

/* Hints are small caches, such as key positions, that survive arena_reset() and
 * speed up the next job on the same arena. They are only guesses, so every use
 * must verify them. */
enum arena_hints {
	ARENA_HINTS_JSON, /* used by the JSON parser */
	ARENA_HINTS_EVAL, /* used by the policy evaluator */
	ARENA_HINTS, /* number of hint kinds */
};
enum { ARENA_HINT_BYTES = 1056, ARENA_JSON_HINT_BYTES = 42 << 10 };

/* The struct is public only so that the allocation fast path can be inlined. Do
 * not access its fields elsewhere. */
struct arena {
	char *at, *end; /* free range of the current block */
	size_t bytes;
	size_t budget;
	struct arena_block *blocks; /* newest first; the head is the current block */
	uint32_t next_size, size_max; /* sizes of shared blocks */
	uint8_t *hints[ARENA_HINTS]; /* allocated on first use */
	/* Padding against false sharing: consecutively created arenas often
	 * belong to different threads. */
	char padding[ARENA_LINE];
};

/* Creates an empty arena without a budget. */
struct arena *arena_new(void);
void arena_free(struct arena *arena); /* Accepts NULL. */
/* Announces that about `bytes` will be allocated. A large arena then starts
 * with large blocks, which avoids many page faults. */
void arena_expect(struct arena *arena, size_t bytes);
/* Restricts the arena to small blocks. A huge page becomes resident as a whole,
 * so use this where memory matters more than page faults. */
void arena_use_small_blocks(struct arena *arena);
/* Makes an empty arena start with a tiny block. Use this for one of thousands that each hold
 * one small object. */
void arena_start_tiny(struct arena *arena);
/* Frees all allocations and keeps one block for reuse. */
void arena_reset(struct arena *arena);

/* Implements the slow path of arena_alloc(), taken when the block is full or
 * under AddressSanitizer. */
void *arena_alloc_slow(struct arena *arena, size_t size);

/* Returns uninitialized memory aligned to ARENA_ALIGN. Never returns NULL. */
static inline void *
arena_alloc(struct arena *arena, size_t size)
{
	size_t rounded = (size + ARENA_ALIGN - 1) & ~(size_t)(ARENA_ALIGN - 1);
	char *p = arena->at;

#ifdef __SANITIZE_ADDRESS__
	return arena_alloc_slow(arena, size);
#endif
	if (rounded < size || (size_t)(arena->end - p) < rounded)
		return arena_alloc_slow(arena, size);
	arena->at += rounded;
	arena->bytes += rounded;
	return p;
}

/* Allocates zeroed memory. */
static inline void *
arena_zalloc(struct arena *arena, size_t size)
{
	return memset(arena_alloc(arena, size), 0, size);
}

/* Allocates `n` uninitialized elements of `size` bytes. Aborts on overflow. */
static inline void *
arena_array(struct arena *arena, size_t n, size_t size)
{
	size_t bytes;

	MUST(!ckd_mul(&bytes, n, size));
	return arena_alloc(arena, bytes);
}

/* Copies `len` bytes into the arena. */
static inline void *
arena_memdup(struct arena *arena, const void *p, size_t len)
{
	void *copy = arena_alloc(arena, len);

	return len == 0 ? copy : memcpy(copy, p, len);
}

/* Allocates a small, pointer-aligned object from the far end of the block, so
 * that it does not separate objects that are read together. */
static inline void *
arena_alloc_back(struct arena *arena, size_t size)
{
	size_t rounded = (size + sizeof(void *) - 1) & ~(sizeof(void *) - 1);

#ifdef __SANITIZE_ADDRESS__
	rounded += ARENA_ALIGN; /* red zone */
#endif
	if (rounded < size || (size_t)(arena->end - arena->at) < rounded)
		return arena_alloc_slow(arena, size);
	arena->bytes += rounded;
	arena->end -= rounded;
#ifdef __SANITIZE_ADDRESS__
	ASAN_UNPOISON_MEMORY_REGION(arena->end, size);
#endif
	return arena->end;
}

/* Returns the number of bytes from `ptr` to the end of the latest front
 * allocation, or 0 if `ptr` is not in the current block. */
size_t arena_bytes_from(const struct arena *arena, const void *ptr);
/* Grows the allocation `p` in place from `size` to `more` bytes, leaving the
 * new bytes uninitialized. Returns false unless it is the latest allocation and
 * the block has room. */
bool arena_extend(struct arena *arena, void *p, size_t size, size_t more);
/* Copies `len` bytes and appends a NUL. */
char *arena_strndup(struct arena *arena, const char *s, size_t len);

/* Copies a C string. */
char *arena_strdup(struct arena *arena, const char *s);

/* Formats a NUL-terminated string in the arena. */
char *arena_printf(struct arena *arena, const char *fmt, ...) PRINTF_LIKE(2, 3);

/* Allocates a hint area of ARENA_HINT_BYTES zeroed bytes. The JSON area extends
 * to ARENA_JSON_HINT_BYTES, and that remainder is uninitialized. */
uint8_t *arena_hints_create(struct arena *arena, enum arena_hints kind);

/* Returns the hint area of this kind, allocating it on first use. */
static inline uint8_t *
arena_hints(struct arena *arena, enum arena_hints kind)
{
	return arena->hints[kind] != NULL ? arena->hints[kind] : arena_hints_create(arena, kind);
}

/* Returns the number of bytes allocated since the last reset. */
size_t arena_bytes(const struct arena *arena);
/* Sets the budget in bytes. 0, the default, means unlimited. */
static inline void
arena_set_budget(struct arena *arena, size_t bytes)
{
	arena->budget = bytes;
}
/* Returns true if `size` more bytes fit within the budget. */
static inline bool
arena_room(const struct arena *arena, size_t size)
{
	if (arena->budget == 0)
		return true;
	return arena->bytes <= arena->budget && size <= arena->budget - arena->bytes;
}

/* Returns true if `size` bytes would fit within the budget of the empty arena. */
bool arena_fits(const struct arena *arena, size_t size);

/* Returns true if the budget is exceeded. */
static inline bool
arena_over(const struct arena *arena)
{
	return arena->budget != 0 && arena->bytes > arena->budget;
}

/* Allocates a small multiple of ARENA_ALIGN if a budget is set and has room.
 * Otherwise returns NULL, and the caller falls back to arena_room(). */
static inline void *
arena_try_alloc(struct arena *arena, size_t size)
{
	return arena->bytes + size > arena->budget ? NULL : arena_alloc(arena, size);
}
