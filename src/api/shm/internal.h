/* What the agent's side of circuit shares: files that are mapped. */
#pragma once

#include "base/base.h"
#include "api/shm/layout.h"

/* Writes "DIR/NAME" with `%u` of the name replaced; false where it does not
 * fit CIRCUIT_PATH_MAX. `name` is one of layout.h. */
bool circuit_path(char out[CIRCUIT_PATH_MAX], const char *dir, const char *name,
    unsigned number);

/* Makes the directory where it is missing, for all to enter. ERR_DENIED where
 * others than this user and root could put files into it. */
MUST_CHECK enum err circuit_dir_make(const char *dir, struct diag *diag);

struct circuit_file {
	int fd;
	void *map; /* of `size` bytes, to read and to write */
	size_t size;
	bool fresh; /* it is new, and zero */
};
/* Opens the file if it is exactly what would be made: regular, of this owner,
 * mode and size; or else puts a new one in its place. Its first `reserved` bytes
 * have room on their disk. */
MUST_CHECK enum err circuit_file_open(const char *path, unsigned uid,
    unsigned mode, size_t size, size_t reserved, struct circuit_file *ret,
    struct diag *diag);
/* Room for the first `size` bytes: memory without room is no memory, and who
 * touches it is killed. */
MUST_CHECK enum err circuit_file_reserve(const struct circuit_file *file,
    size_t size, struct diag *diag);
/* Is it still what whoever opens it finds? A removed one is not, nor is one that
 * was truncated. */
bool circuit_file_is_whole(const struct circuit_file *file);
void circuit_file_close(struct circuit_file *file); /* closed is fine */

/* A mapped file that its owner truncates is a trap: who touches what was there
 * gets SIGBUS. Guarded memory is replaced by zeros instead. */

enum { GUARDS_MAX = 32 };

/* ERR_LIMIT: too many. */
MUST_CHECK enum err guard_open(void *map, size_t size, unsigned *ret_guard,
    struct diag *diag);
/* Was it replaced? */
bool guard_was_hit(unsigned guard);
void guard_close(unsigned guard);
