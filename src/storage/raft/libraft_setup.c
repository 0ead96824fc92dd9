/* Prepares the process for libraft: checks the loaded release, and installs an allocator. */
#include <dlfcn.h>

#include "storage/raft/cluster.h"
#include "storage/raft/io_shim.h"

/* The release */

#ifdef RAFT_VERSION_MINOR
enum { BUILT = RAFT_VERSION_NUMBER };
#else
enum { BUILT = 1500 };
#endif

/* Looks the version up at run time, because libraft 0.15 has no function for it. */
enum err
cluster_check_libraft(struct diag *diag)
{
	int (*version_number)(void) = (int (*)(void))dlsym(RTLD_DEFAULT, "raft_version_number");
	int loaded = version_number != NULL ? version_number() : BUILT;

	if (loaded == BUILT)
		return OK;
	return err_set(diag, ERR_UNSUPPORTED,
	    "libraft %d.%d.%d is loaded, but this program was built for 0.%d.%d: install that "
	    "release, or a build of Regent for this system",
	    loaded / 10000, loaded / 100 % 100, loaded % 100, BUILT / 100, BUILT % 100);
}

/* The allocator
 *
 * It zeroes each block, because barrier entries contain uninitialized memory, which would otherwise
 * leak to disk and peers. Allocation failure stops the process. */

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
