/* Loading shared libraries. */
#include "base/library.h"

#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static enum err
load(struct library *library, struct diag *diag)
{
	void *handle = dlopen(library->file, RTLD_NOW | RTLD_LOCAL);

	if (handle == NULL)
		return err_set(diag, ERR_NOTFOUND, "cannot load %s", dlerror());
	for (size_t i = 0; library->names != NULL && library->names[i] != NULL;
	    i++) {
		void *function = dlsym(handle, library->names[i]);

		if (function == NULL) {
			IGNORE_RESULT(dlclose(handle));
			return err_set(diag, ERR_NOTFOUND, "%s has no %s",
			    library->file, library->names[i]);
		}
		memcpy((char *)library->pointers + i * sizeof(function),
		    &function, sizeof(function));
	}
	library->handle = handle;
	atomic_store(&library->loaded, true);
	return OK;
}

enum err
library_load(struct library *library, struct diag *diag)
{
	static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
	enum err e;

	if (atomic_load(&library->loaded))
		return OK;
	MUST(pthread_mutex_lock(&mutex) == 0);
	e = atomic_load(&library->loaded) ? OK : load(library, diag);
	MUST(pthread_mutex_unlock(&mutex) == 0);
	return e;
}

void *
library_find(struct library *library, const char *name, _Atomic(void *) *kept)
{
	struct diag diag = { 0 };
	int error = errno; /* which the caller may be about to tell of */
	void *found;

	if (library_load(library, &diag) != OK) {
		fprintf(stderr, "%s\n", diag.text);
		abort();
	}
	found = dlsym(library->handle, name);
	if (found == NULL) {
		fprintf(stderr, "%s has no %s\n", library->file, name);
		abort();
	}
	atomic_store(kept, found);
	errno = error;
	return found;
}
