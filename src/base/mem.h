/* Heap allocation that aborts when memory runs out, so callers never check for
 * NULL. All functions are thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Allocates uninitialized memory. A size of 0 is allowed. */
void *mem_alloc(size_t size);

/* Allocates zeroed memory. */
void *mem_zalloc(size_t size);
/* Allocates `n` zeroed elements of `size` bytes. Aborts on overflow. */
void *mem_calloc(size_t n, size_t size);

/* Resizes an allocation like realloc(). */
void *mem_realloc(void *p, size_t size);
/* Size of a huge page, and the number of freed huge blocks cached per process. */
enum { MEM_HUGE = 2 << 20, MEM_HUGE_KEPT = 8 };

/* Maps MEM_HUGE bytes aligned to that size, as a transparent huge page if available. */
void *mem_alloc_huge(void);

/* Caches or unmaps a block from mem_alloc_huge(). */
void mem_free_huge(void *p);
/* Configures malloc to return large blocks to the kernel when they are freed.
 * Daemons call this once at startup. */
void mem_tune_for_daemon(void);

/* Copies a C string. */
char *mem_strdup(const char *s);

/* Copies `len` bytes and appends a NUL. */
char *mem_memdup0(const void *p, size_t len);
void mem_free(void *p); /* Accepts NULL. */

/* Returns the number of allocations made by the calling thread, for benchmarks. */
uint64_t mem_count(void);
