/* Memory-mapped files and SIGBUS protection, shared by the agent's circuit
 * table and rings. */
#pragma once

#include "base/base.h"
#include "api/shm/layout.h"

/* Formats "DIR/NAME", replacing `%u` in `name` (a constant from layout.h) with
 * `number`. Returns false if the path exceeds CIRCUIT_PATH_MAX. */
bool circuit_path(char out[CIRCUIT_PATH_MAX], const char *dir, const char *name, unsigned number);

/* Creates `dir` and its parents with mode 0755 if they are missing. Returns
 * ERR_DENIED if a user other than the current one or root can write to it. */
MUST_CHECK enum err circuit_dir_create(const char *dir, struct diag *diag);

struct circuit_file {
	int fd;
	void *map; /* read-write mapping of `size` bytes */
	size_t size;
	bool fresh; /* newly created and zero-filled */
};
/* Maps the file at `path` if it is a regular file with this owner, mode and
 * size, and otherwise replaces it with a new one. Preallocates the first
 * `reserved` bytes. */
MUST_CHECK enum err circuit_file_open(const char *path, unsigned uid, unsigned mode, size_t size,
    size_t reserved, struct circuit_file *ret, struct diag *diag);
/* Preallocates the first `size` bytes. Touching an unallocated page on a full
 * file system would raise SIGBUS. */
MUST_CHECK enum err circuit_file_reserve(const struct circuit_file *file, size_t size,
    struct diag *diag);
/* Returns false if the file has been unlinked or resized. */
bool circuit_file_is_intact(const struct circuit_file *file);

/* Unmaps and closes the file. Accepts a closed file. */
void circuit_file_close(struct circuit_file *file);

/* A process that touches a mapping after its file was truncated gets SIGBUS.
 * For guarded mappings, a signal handler substitutes zero pages instead. */

enum { SIGBUS_GUARDS_MAX = 32 };

/* Guards a mapping against SIGBUS. Returns ERR_LIMIT if SIGBUS_GUARDS_MAX mappings are
 * guarded already. */
MUST_CHECK enum err sigbus_guard_open(void *map, size_t size, unsigned *ret_guard,
    struct diag *diag);
/* Returns true if the handler has replaced the mapping with zero pages. */
bool sigbus_guard_triggered(unsigned guard);

/* Stops guarding the mapping. */
void sigbus_guard_close(unsigned guard);
