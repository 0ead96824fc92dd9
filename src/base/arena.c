/* Arena allocator: bump allocation from a linked list of blocks.
 *
 * Block sizes double from ARENA_BLOCK_MIN to ARENA_BLOCK_MAX. An allocation
 * larger than half a block gets a dedicated block, to limit waste. Under
 * AddressSanitizer, unallocated bytes are poisoned so that overruns inside a
 * block are detected. */
#include "base/arena.h"

#include <assert.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"

#ifdef __SANITIZE_ADDRESS__
#define POISON(p, n) ASAN_POISON_MEMORY_REGION(p, n)
#define UNPOISON(p, n) ASAN_UNPOISON_MEMORY_REGION(p, n)
enum { ARENA_GAP = 16 };
#else
#define POISON(p, n) ((void)0)
#define UNPOISON(p, n) ((void)0)
enum { ARENA_GAP = 0 };
#endif

enum {
	ARENA_BLOCK_TINY = 512,
	ARENA_BLOCK_MIN = 4096,
	ARENA_BLOCK_MAX = MEM_HUGE, /* one huge page, so one page fault */
	ARENA_BLOCK_SMALL = MEM_HUGE / 8,
	ARENA_LARGE = MEM_HUGE / 2, /* expected size that justifies a huge page */
};

struct arena_block {
	struct arena_block *next;
	size_t size; /* usable bytes after this header */
};

static char *
block_data(struct arena_block *block)
{
	return (char *)block + ARENA_ALIGN;
}

static struct arena_block *
block_new(size_t size)
{
	struct arena_block *block = ARENA_ALIGN + size == MEM_HUGE ? mem_alloc_huge() :
								     mem_alloc(ARENA_ALIGN + size);

	assert(sizeof(struct arena_block) <= ARENA_ALIGN);
	block->size = size;
	block->next = NULL;
	POISON(block_data(block), size);
	return block;
}

static void
block_free(struct arena_block *block)
{
	UNPOISON(block_data(block), block->size);
	if (ARENA_ALIGN + block->size == MEM_HUGE)
		mem_free_huge(block);
	else
		mem_free(block);
}

struct arena *
arena_new(void)
{
	struct arena *arena = mem_alloc(sizeof(*arena));

	/* Zero-byte allocations point at the arena itself, so they are never NULL. */
	*arena = (struct arena){ .at = (char *)arena,
		.end = (char *)arena,
		.next_size = ARENA_BLOCK_MIN,
		.size_max = ARENA_BLOCK_MAX };
	return arena;
}

void
arena_expect(struct arena *arena, size_t bytes)
{
	if (bytes >= ARENA_LARGE)
		arena->next_size = arena->size_max;
}

void
arena_start_tiny(struct arena *arena)
{
	arena->next_size = ARENA_BLOCK_TINY;
}

void
arena_use_small_blocks(struct arena *arena)
{
	arena->size_max = ARENA_BLOCK_SMALL;
	arena->next_size = MIN(arena->next_size, arena->size_max);
}

static __attribute__((noinline)) void
arena_free_blocks(struct arena_block *block)
{
	while (block != NULL) {
		struct arena_block *next = block->next;

		block_free(block);
		block = next;
	}
}

void
arena_free(struct arena *arena)
{
	if (arena == NULL)
		return;
	arena_free_blocks(arena->blocks);
	for (int i = 0; i < ARENA_HINTS; i++)
		mem_free(arena->hints[i]);
	mem_free(arena);
}

void
arena_reset(struct arena *arena)
{
	struct arena_block *keep = arena->blocks, *rest;

	arena->bytes = 0;
	if (keep == NULL)
		return;
	rest = keep->next;
	keep->next = NULL;
	arena->at = block_data(keep);
	arena->end = arena->at + keep->size;
	POISON(arena->at, keep->size);
	if (rest != NULL)
		arena_free_blocks(rest);
}

/* Hints are not thread-local variables, because a program that loads libregent
 * with dlopen() has only a few hundred bytes of static TLS to spare. */
uint8_t *
arena_hints_create(struct arena *arena, enum arena_hints kind)
{
	size_t size = kind == ARENA_HINTS_JSON ? ARENA_JSON_HINT_BYTES : ARENA_HINT_BYTES;

	assert(arena->hints[kind] == NULL);
	arena->hints[kind] = memset(mem_alloc(size), 0, ARENA_HINT_BYTES);
	return arena->hints[kind];
}

/* Allocates a dedicated block and links it behind the current one. */
static void *
arena_alloc_dedicated(struct arena *arena, size_t size)
{
	struct arena_block *block = block_new(size);

	if (arena->blocks == NULL) {
		arena->blocks = block;
		arena->at = arena->end = block_data(block) + size;
	} else {
		block->next = arena->blocks->next;
		arena->blocks->next = block;
	}
	UNPOISON(block_data(block), size);
	return block_data(block);
}

static void
arena_add_block(struct arena *arena)
{
	struct arena_block *block = block_new(arena->next_size - ARENA_ALIGN);

	block->next = arena->blocks;
	arena->blocks = block;
	arena->at = block_data(block);
	arena->end = arena->at + block->size;
	if (arena->next_size < arena->size_max)
		arena->next_size *= 2;
}

/* Returns `size` rounded up to the alignment, plus the red zone. */
static size_t
padded_size(size_t size)
{
	assert(size <= SIZE_MAX / 2);
	return ((size + ARENA_ALIGN - 1) & ~(size_t)(ARENA_ALIGN - 1)) + ARENA_GAP;
}

bool
arena_extend(struct arena *arena, void *p, size_t size, size_t more)
{
	size_t old = padded_size(size), grown = padded_size(more);

	assert(more >= size);
	if ((char *)p + old != arena->at || (size_t)(arena->end - arena->at) < grown - old)
		return false;
	arena->bytes += grown - old;
	arena->at += grown - old;
	UNPOISON(p, more);
	return true;
}

void *
arena_alloc_slow(struct arena *arena, size_t size)
{
	size_t rounded = padded_size(size);
	bool fits = (size_t)(arena->end - arena->at) >= rounded;

	arena->bytes += rounded;
	if (!fits && rounded > arena->next_size / 2)
		return arena_alloc_dedicated(arena, rounded);
	if (!fits)
		arena_add_block(arena);
	UNPOISON(arena->at, size);
	arena->at += rounded;
	return arena->at - rounded;
}

size_t
arena_bytes_from(const struct arena *arena, const void *ptr)
{
	uintptr_t from = (uintptr_t)ptr, to = (uintptr_t)arena->at;

	return from >= (uintptr_t)block_data(arena->blocks) && from <= to ? to - from : 0;
}

char *
arena_strndup(struct arena *arena, const char *s, size_t len)
{
	char *copy = arena_alloc(arena, len + 1);

	if (len != 0)
		memcpy(copy, s, len);
	copy[len] = '\0';
	return copy;
}

char *
arena_strdup(struct arena *arena, const char *s)
{
	return arena_strndup(arena, s, strlen(s));
}

char *
arena_printf(struct arena *arena, const char *fmt, ...)
{
	char small[128], *text; /* Short strings are formatted only once. */
	va_list ap, again;
	int len;

	va_start(ap, fmt);
	va_copy(again, ap);
	len = vsnprintf(small, sizeof(small), fmt, ap);
	va_end(ap);
	assert(len >= 0);
	text = arena_alloc(arena, (size_t)len + 1);
	if ((size_t)len < sizeof(small))
		memcpy(text, small, (size_t)len + 1);
	else
		(void)vsnprintf(text, (size_t)len + 1, fmt, again);
	va_end(again);
	return text;
}

size_t
arena_bytes(const struct arena *arena)
{
	return arena->bytes;
}

bool
arena_fits(const struct arena *arena, size_t size)
{
	return arena->budget == 0 || size <= arena->budget;
}
