/* Tracking allocator for libraft. Each block is linked into the heap that was
 * current when it was allocated, so that a simulated crash can free all of a
 * node's memory, as process exit would. New memory is zeroed, as with
 * shim_heap_install(). */
#include <stdlib.h>
#include <string.h>

#include "sim.h"

enum { HEADER = 32 }; /* holds a heap_block and keeps malloc's alignment */

static struct heap *current_heap;

static void *
block_link(struct heap_block *block)
{
	block->prev = &current_heap->head;
	block->next = current_heap->head.next;
	block->prev->next = block;
	block->next->prev = block;
	return (char *)block + HEADER;
}

static struct heap_block *
block_unlink(void *p)
{
	struct heap_block *block = (void *)((char *)p - HEADER);

	block->prev->next = block->next;
	block->next->prev = block->prev;
	return block;
}

static void *
on_malloc(void *data, size_t size)
{
	UNUSED(data);
	return block_link(mem_zalloc(HEADER + size));
}

static void
on_free(void *data, void *p)
{
	UNUSED(data);
	if (p != NULL)
		mem_free(block_unlink(p));
}

static void *
on_calloc(void *data, size_t n, size_t size)
{
	return on_malloc(data, n * size);
}

static void *
on_realloc(void *data, void *p, size_t size)
{
	if (p == NULL)
		return on_malloc(data, size);
	return block_link(mem_realloc(block_unlink(p), HEADER + size));
}

void
heap_install(void)
{
	static struct raft_heap functions = {
		.malloc = on_malloc,
		.free = on_free,
		.calloc = on_calloc,
		.realloc = on_realloc,
	};

	raft_heap_set(&functions);
}

void
heap_init(struct heap *heap)
{
	heap->head.prev = heap->head.next = &heap->head;
}

void
heap_use(struct heap *heap)
{
	current_heap = heap;
}

void
heap_fini(struct heap *heap)
{
	if (heap->head.next == NULL)
		return;
	while (heap->head.next != &heap->head)
		mem_free(block_unlink((char *)heap->head.next + HEADER));
}
