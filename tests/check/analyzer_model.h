/* Models of base functions for the static analyzer, which includes this file before each source.
 *
 * The analyzer sees one file at a time, and assumes that a function of another file can return
 * anything. A model states what the real function guarantees. No program contains this code. */
#pragma once

#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/mem.h"

/* Without these, `return err_set(...)` could be a success that leaves its results unset. They are
 * macros because the analyzer does not follow calls of variadic functions. */
#define err_set(diag, e, ...) (err_set(diag, OK, __VA_ARGS__), (enum err)(e))
#define err_at(diag, e, ...) (err_at(diag, OK, __VA_ARGS__), (enum err)(e))
#define err_errno(diag, context) (err_errno(diag, context), (enum err)ERR_IO)

/* With these, the analyzer finds leaks, double frees and uses after free. */
#define NEVER_NULL(pointer) ((pointer) ?: (abort(), NULL))
#define mem_alloc(size) NEVER_NULL(malloc((size) ?: 1))
#define mem_zalloc(size) mem_calloc(1, size)
#define mem_calloc(n, size) NEVER_NULL(calloc((n) ?: 1, size))
#define mem_strdup(s) ((char *)NEVER_NULL(strdup(s)))
#define mem_free(p) free(p)
