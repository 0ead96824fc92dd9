/* Zeroing allocator for libraft. Barrier entries contain uninitialized memory,
 * which would otherwise leak to disk and peers. Allocation failure stops the
 * process. */
#include <stdlib.h>
#include <string.h>

#include "storage/raft/io_shim.h"

static void *
heap_malloc(void *data, size_t size)
{
	UNUSED(data);
	return mem_zalloc(size);
}

static void
heap_free(void *data, void *p)
{
	UNUSED(data);
	mem_free(p);
}

static void *
heap_calloc(void *data, size_t n, size_t size)
{
	UNUSED(data);
	return mem_calloc(n, size);
}

static void *
heap_realloc(void *data, void *p, size_t size)
{
	UNUSED(data);
	return mem_realloc(p, size);
}

static void *
heap_aligned_alloc(void *data, size_t alignment, size_t size)
{
	void *p;

	UNUSED(data);
	/* raft_uv uses these buffers for O_DIRECT writes. */
	p = aligned_alloc(alignment, (size + alignment - 1) / alignment * alignment);
	if (p != NULL)
		memset(p, 0, size);
	return p;
}

static void
heap_aligned_free(void *data, size_t alignment, void *p)
{
	UNUSED(data);
	UNUSED(alignment);
	free(p);
}

void
shim_heap_install(void)
{
	/* libraft keeps this pointer. */
	static struct raft_heap heap = {
		.malloc = heap_malloc,
		.free = heap_free,
		.calloc = heap_calloc,
		.realloc = heap_realloc,
		.aligned_alloc = heap_aligned_alloc,
		.aligned_free = heap_aligned_free,
	};

	raft_heap_set(&heap);
}
