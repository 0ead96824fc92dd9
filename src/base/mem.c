/* The heap: malloc that stops the process instead of failing. */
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

static _Thread_local uint64_t taken;

uint64_t
mem_count(void)
{
	return taken;
}

void
must_failed(const char *what, const char *file, int line)
{
	fprintf(stderr, "%s:%d: failed: %s\n", file, line, what);
	abort();
}

static NORETURN void
mem_exhausted(size_t size)
{
	fprintf(stderr, "out of memory: %zu bytes asked for\n", size);
	abort();
}

void *
mem_alloc(size_t size)
{
	void *p = malloc(size == 0 ? 1 : size);

	if (p == NULL)
		mem_exhausted(size);
	taken++;
	return p;
}

/* -- large blocks ------------------------------------------------------------ */

/* Cut out of malloc's heaps, where small pieces settle between them, such blocks
 * would be lost to everybody once they are free. And who evaluates a policy each
 * second takes and frees the same ones again: a few are kept, since the kernel
 * has to zero each new one. */
#ifdef HAS_ADDRESS_SANITIZER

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
huge_take(void)
{
	return NULL;
}

#else

/* Nobody waits for the mutex: a process that was forked while another thread had it
 * would do so for ever. */
static struct {
	pthread_mutex_t mutex;
	void *items[MEM_HUGE_KEPT];
	size_t n;
} kept = { .mutex = PTHREAD_MUTEX_INITIALIZER };

/* Twice as much is mapped, and what is not at the right place given back. */
static void *
huge_map(void)
{
	char *p = mmap(NULL, 2 * MEM_HUGE, PROT_READ | PROT_WRITE,
	    MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	size_t before;

	if (p == MAP_FAILED)
		return NULL;
	before = -(uintptr_t)p % MEM_HUGE;
	if (before != 0)
		MUST(munmap(p, before) == 0);
	MUST(munmap(p + before + MEM_HUGE, MEM_HUGE - before) == 0);
	IGNORE_RESULT(madvise(p + before, MEM_HUGE, MADV_HUGEPAGE));
	return p + before;
}

void
mem_free_huge(void *p)
{
	if (pthread_mutex_trylock(&kept.mutex) == 0) {
		if (kept.n < MEM_HUGE_KEPT) {
			kept.items[kept.n++] = p;
			p = NULL;
		}
		MUST(pthread_mutex_unlock(&kept.mutex) == 0);
	}
	MUST(p == NULL || munmap(p, MEM_HUGE) == 0);
}

static void *
huge_take(void)
{
	void *p;

	if (pthread_mutex_trylock(&kept.mutex) != 0)
		return NULL;
	p = kept.n == 0 ? NULL : kept.items[--kept.n];
	MUST(pthread_mutex_unlock(&kept.mutex) == 0);
	return p;
}

#endif

void *
mem_alloc_huge(void)
{
	void *p = huge_take();

	if (p == NULL)
		p = huge_map();
	if (p == NULL)
		mem_exhausted(MEM_HUGE);
	taken++;
	return p;
}

/* glibc raises the size from which on it maps blocks, and so keeps them, with each
 * that is freed; a value that was set stays. */
void
mem_settle(void)
{
#ifdef __GLIBC__
	enum { MAPPED_FROM = 1 << 20, LEFT_AT_END = 4 << 20 };

	/* Sanitizers have an allocator of their own, which says no. */
	IGNORE_RESULT(mallopt(M_MMAP_THRESHOLD, MAPPED_FROM) == 0 ||
	    mallopt(M_TRIM_THRESHOLD, LEFT_AT_END) == 0);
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
	taken++;
	return p;
}

void *
mem_realloc(void *p, size_t size)
{
	p = realloc(p, size == 0 ? 1 : size);
	if (p == NULL)
		mem_exhausted(size);
	taken++;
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
	if (p != NULL) /* half of them are, and the call is a far one */
		free(p);
}
