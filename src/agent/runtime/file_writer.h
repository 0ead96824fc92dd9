/* Write-behind queue for files, which keeps the event loop from waiting for a disk.
 *
 * Files are written in the order of their requests. A request replaces a waiting one for the
 * same path, and goes to the end of the queue, so a stalled disk costs at most two versions
 * of each file in memory. Directories that may be on different disks get different writers.
 * Call all functions on the event loop thread. */
#pragma once

#include <uv.h>

#include "base/base.h"

enum { FILE_WRITER_WAITING_MAX = 1 << 16 }; /* Files; more than a region has rows. */

enum file_write_mode {
	FILE_WRITE_ATOMIC, /* As file_write_atomic(). */
	FILE_WRITE_PUBLIC, /* As file_write_public(). */
	/* Overwrites the start of the file. It survives a crash of the process only. */
	FILE_WRITE_UNSYNCED,
	/* Appends to an existing file, and syncs it. The caller must not submit this while
	 * another request for the path is pending, because it would replace that. */
	FILE_WRITE_APPEND,
	FILE_WRITE_REMOVE, /* Deletes the file, if it exists. */
};

/* Receives the result of a request. `error` is NULL on success. */
typedef void file_written_fn(void *owner, const struct diag *error);

struct file_write {
	const char *path; /* Copied. */
	enum file_write_mode mode;
	struct buf content; /* The writer takes ownership. */
	file_written_fn *done; /* May be NULL. Not called for a request that was replaced. */
	void *owner;
};

struct file_writer;

/* Starts a writer and its thread. */
struct file_writer *file_writer_new(uv_loop_t *loop);

/* Completes all requests, and frees the writer. Blocks. The callbacks that it runs must not
 * submit requests. Accepts NULL. */
void file_writer_close(struct file_writer *writer);

/* Queues a request. If the queue is full, calls `done` at once with ERR_BUSY. */
void file_writer_submit(struct file_writer *writer, struct file_write request);

/* Returns true if a request for `path` is waiting or in progress. */
bool file_writer_is_pending(const struct file_writer *writer, const char *path);

/* Cancels the callbacks of the requests for `path`. The file is still written. */
void file_writer_detach(struct file_writer *writer, const char *path);

/* Returns for how long the current write has been in progress, or 0. */
int64_t file_writer_wait_ns(const struct file_writer *writer);
