/* Shared libraries that are loaded when they are needed. A door of its own.
 *
 * libcurl, libmicrohttpd and libarchive bring forty others, and to load them takes
 * longer than all that `regent test` does for a small policy. So nothing is linked
 * with them: their functions are called through a struct of pointers.
 *
 *	#define ZIP_FUNCTIONS(X) X(zip_, open) X(zip_, close)
 *	static struct { ZIP_FUNCTIONS(LIBRARY_POINTER) } zip;
 *	LIBRARY(libzip, "libzip.so.4", zip, ZIP_FUNCTIONS);
 *
 * After library_load(&libzip, diag), zip.open() is zip_open(). No tool sees that a
 * program needs such a library: deploy/debian/control names each. */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>

#include "base/err.h"

struct library {
	const char *file;
	const char *const *names; /* of its functions; NULL behind the last */
	void *pointers; /* a struct that has one for each, in their order */
	atomic_bool loaded;
};

#define LIBRARY_POINTER(prefix, name) __typeof__(prefix##name) *name;
#define LIBRARY_NAME(prefix, name) #prefix #name,
#define LIBRARY(name, file, pointers, FUNCTIONS) \
	static const char *const name##_names[] = { FUNCTIONS(LIBRARY_NAME) NULL }; \
	static struct library name = { file, name##_names, &(pointers), false }

/* Fills the pointers, once, whichever threads ask; the library stays. ERR_NOTFOUND where
 * it or one of the functions is not to be had, which is tried again the next time. */
MUST_CHECK enum err library_load(struct library *library, struct diag *diag);
