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
 * After library_load(&libzip, diag), zip.open() is zip_open(). Where the library's own
 * macros call its functions, they keep their names: see LIBRARY_LATE.
 *
 * No tool sees that a program needs such a library: deploy/debian/control names each. */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>

#include "base/err.h"

struct library {
	const char *file;
	const char *const *names; /* of its functions, NULL behind the last; or NULL */
	void *pointers; /* a struct that has one for each, in their order */
	void *handle; /* once it is loaded */
	atomic_bool loaded;
};

#define LIBRARY_POINTER(prefix, name) __typeof__(prefix##name) *name;
#define LIBRARY_NAME(prefix, name) #prefix #name,
#define LIBRARY(name, file, pointers, FUNCTIONS) \
	static const char *const name##_names[] = { FUNCTIONS(LIBRARY_NAME) NULL }; \
	static struct library name = { file, name##_names, &(pointers) }

/* Fills the pointers, once, whichever threads ask; the library stays. ERR_NOTFOUND where
 * it or one of the functions is not to be had, which is tried again the next time. */
MUST_CHECK enum err library_load(struct library *library, struct diag *diag);

/* The address of a function or variable, which `*kept` has afterwards. Loads the library
 * if need be, and stops the process where that fails, as the dynamic linker would. */
void *library_find(struct library *library, const char *name,
    _Atomic(void *) *kept);

/* What the library calls so, with its type, found when it is first used in this place.
 * Behind the library's header, `#define zip_open LIBRARY_LATE(libzip, zip_open)`. */
#define LIBRARY_LATE(library, name) \
	(*({ \
		static _Atomic(void *) late_kept; \
		void *late_found = late_kept; \
\
		(__typeof__(name) *)(late_found != NULL ? late_found : \
		    library_find(&(library), #name, &late_kept)); \
	}))
