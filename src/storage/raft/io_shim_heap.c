/* Zeroing allocator for libraft. Barrier entries contain uninitialized memory,
 * which would otherwise leak to disk and peers. Allocation failure stops the
 * process. */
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

void
shim_heap_install(void)
{
	/* libraft keeps this pointer. Only its own file storage needs aligned blocks. */
	static struct raft_heap heap = {
		.malloc = heap_malloc,
		.free = heap_free,
		.calloc = heap_calloc,
		.realloc = heap_realloc,
	};

	raft_heap_set(&heap);
}
