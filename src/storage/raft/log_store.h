/* The storage methods of libraft's raft_io, on top of log_db.h and snapshot_file.h.
 *
 * Two workers keep the disk off the event loop:
 *
 *   vote, append, truncate ------------------+
 *                                            v
 *   snapshot_put --> snapshot worker --> log writer --> callbacks, in order
 *                    writes the file     commits all waiting writes in one transaction
 *
 * Invariants:
 * 1. Writes reach the database in the order in which they were queued. None is skipped.
 * 2. A callback runs only when its write is durable.
 * 3. Any error ends the process. libraft never sees one, because it would continue with a log that
 *    differs from the disk.
 *
 * The store has no thread and no clock, so that the simulator can run it. Its owner runs the
 * workers. All functions but log_store_work() belong to the event loop. */
#pragma once

#include "storage/raft/log_db.h"

enum log_worker {
	LOG_WORKER_WRITER,
	LOG_WORKER_SNAPSHOTS, /* writes, reads and removes snapshot files, one at a time */
};
enum { LOG_WORKER__COUNT = LOG_WORKER_SNAPSHOTS + 1 };

struct log_store_options {
	const char *dir; /* from log_db_create(); must outlive the store */
	size_t spare_bytes; /* see log_db_open() */
	/* Arranges for log_store_work() on another thread, and then for log_store_complete().
	 * It is not called again for that worker until then. */
	void (*start_worker)(enum log_worker worker, void *data);
	/* Reports a write that has become durable, before libraft's callback. May be NULL. */
	void (*on_durable)(const struct log_write *write, void *data);
	/* Ends the process after a storage error. It must not return. */
	void (*die)(const char *reason, void *data);
	void *data;
};

struct log_store;

/* Opens the store and verifies all of its content. Sets `io->impl` and the methods load, append,
 * truncate, snapshot_put and snapshot_get. Fails like log_db_open(). */
[[nodiscard]] enum err log_store_open(const struct log_store_options *options, struct raft_io *io,
    struct log_store **ret_store, struct diag *diag);
/* Closes the store as a crash would: it drops the waiting requests without their callbacks. No
 * worker may be inside log_store_work(). Accepts NULL. */
void log_store_close(struct log_store *store);

/* Does the job for which `worker` was started. It blocks, and may run on any thread. */
void log_store_work(struct log_store *store, enum log_worker worker);
/* Runs the callbacks of that job, and starts the next one. */
void log_store_complete(struct log_store *store, enum log_worker worker);

/* Queues a write of the term and the vote. `io` is that of log_store_open(). */
libraft_vote_fn log_store_vote;

/* Returns the total number of writes that were queued for the writer. */
uint64_t log_store_commits_queued(const struct log_store *store);
/* Returns how many of the writer's writes have had their callbacks. */
uint64_t log_store_commits_done(const struct log_store *store);
/* Returns the bytes of the entries that are not yet durable. */
size_t log_store_backlog(const struct log_store *store);
