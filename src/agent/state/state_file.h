/* Checksummed on-disk snapshot of the state cache, and the data directory lock. */
#pragma once

#include "api/wire/wire.h"

struct state_snapshot {
	struct str cluster; /* Cluster ID in hexadecimal. */
	uint64_t timeline, revision;
	struct value rows; /* Array of {kind, key, value}. */
};

/* Appends the content of the file for `snapshot`. */
void state_file_encode(const struct state_snapshot *snapshot, struct buf *file);

/* Reads a snapshot into `arena`. Returns ERR_NOTFOUND if there is no file, ERR_LIMIT
 * if it exceeds `bytes_max`, and ERR_CORRUPT if its checksum, format version or
 * structure is wrong. The caller validates the rows. */
MUST_CHECK enum err state_file_read(const char *path, size_t bytes_max,
    struct arena *arena, struct state_snapshot *ret, struct diag *diag);

/* Locks `dir` with flock(2), because two agents would delete each other's files.
 * Closing `*ret_fd` releases the lock. Returns ERR_BUSY if the lock is held. */
MUST_CHECK enum err state_file_lock(const char *dir, int *ret_fd,
    struct diag *diag);
