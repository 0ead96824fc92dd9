/* malloc wrappers that abort on failure, and an allocator for huge pages. */
#include "base/mem.h"

#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#ifdef __GLIBC__
#include <malloc.h>
#endif

#include "base/macros.h"

static _Thread_local uint64_t n_allocations;

uint64_t
mem_count(void)
{
	return n_allocations;
}

void
must_failed(const char *expression, const char *file, int line)
{
	fprintf(stderr, "%s:%d: failed: %s\n", file, line, expression);
	abort();
}

[[noreturn]] static void
mem_exhausted(size_t size)
{
	fprintf(stderr, "out of memory: cannot allocate %zu bytes\n", size);
	abort();
}

void *
mem_alloc(size_t size)
{
	void *p = malloc(size == 0 ? 1 : size);

	if (p == NULL)
		mem_exhausted(size);
	n_allocations++;
	return p;
}

/* -- Huge pages ------------------------------------------------------------ */

/* Huge blocks bypass malloc, where small allocations between them would
 * fragment the heap. A few are cached, because periodic policy evaluation
 * allocates and frees them repeatedly and the kernel must zero each new
 * mapping. */
#ifdef __SANITIZE_ADDRESS__

static void *
huge_map(void)
{
	return aligned_alloc(MEM_HUGE, MEM_HUGE);
}

void
mem_free_huge(void *p)
{
	free(p);
}

static void *
huge_cache_pop(void)
{
	return NULL;
}

#else

/* The mutex is only ever taken with trylock: a child forked while another
 * thread held it would otherwise deadlock. */
static struct {
	pthread_mutex_t mutex;
	void *items[MEM_HUGE_KEPT];
	size_t n;
} huge_cache = { .mutex = PTHREAD_MUTEX_INITIALIZER };

/* Maps twice the size and unmaps the unaligned ends. */
static void *
huge_map(void)
{
	char *p = mmap(NULL, 2 * MEM_HUGE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1,
	    0);
	size_t before;

	if (p == MAP_FAILED)
		return NULL;
	before = -(uintptr_t)p % MEM_HUGE;
	if (before != 0)
		MUST(munmap(p, before) == 0);
	MUST(munmap(p + before + MEM_HUGE, MEM_HUGE - before) == 0);
	(void)madvise(p + before, MEM_HUGE, MADV_HUGEPAGE);
	return p + before;
}

void
mem_free_huge(void *p)
{
	if (pthread_mutex_trylock(&huge_cache.mutex) == 0) {
		if (huge_cache.n < MEM_HUGE_KEPT) {
			huge_cache.items[huge_cache.n++] = p;
			p = NULL;
		}
		MUST(pthread_mutex_unlock(&huge_cache.mutex) == 0);
	}
	MUST(p == NULL || munmap(p, MEM_HUGE) == 0);
}

static void *
huge_cache_pop(void)
{
	void *p;

	if (pthread_mutex_trylock(&huge_cache.mutex) != 0)
		return NULL;
	p = huge_cache.n == 0 ? NULL : huge_cache.items[--huge_cache.n];
	MUST(pthread_mutex_unlock(&huge_cache.mutex) == 0);
	return p;
}

#endif

void *
mem_alloc_huge(void)
{
	void *p = huge_cache_pop();

	if (p == NULL)
		p = huge_map();
	if (p == NULL)
		mem_exhausted(MEM_HUGE);
	n_allocations++;
	return p;
}

/* glibc raises its mmap threshold as large blocks are freed, and then retains
 * such blocks. Setting the threshold explicitly disables this. */
void
mem_tune_for_daemon(void)
{
#ifdef __GLIBC__
	enum { MMAP_THRESHOLD = 1 << 20, TRIM_THRESHOLD = 4 << 20 };

	/* Sanitizers replace the allocator and reject these options. */
	(void)mallopt(M_MMAP_THRESHOLD, MMAP_THRESHOLD);
	(void)mallopt(M_TRIM_THRESHOLD, TRIM_THRESHOLD);
#endif
}

void *
mem_zalloc(size_t size)
{
	return mem_calloc(1, size);
}

void *
mem_calloc(size_t n, size_t size)
{
	void *p = calloc(n == 0 ? 1 : n, size == 0 ? 1 : size);

	if (p == NULL)
		mem_exhausted(size);
	n_allocations++;
	return p;
}

void *
mem_realloc(void *p, size_t size)
{
	p = realloc(p, size == 0 ? 1 : size);
	if (p == NULL)
		mem_exhausted(size);
	n_allocations++;
	return p;
}

char *
mem_strdup(const char *s)
{
	return mem_memdup0(s, strlen(s));
}

char *
mem_memdup0(const void *p, size_t len)
{
	char *copy = mem_alloc(len + 1);

	if (len != 0)
		memcpy(copy, p, len);
	copy[len] = '\0';
	return copy;
}

void
mem_free(void *p)
{
	if (p != NULL) /* Half of all calls pass NULL; skip the library call. */
		free(p);
}
