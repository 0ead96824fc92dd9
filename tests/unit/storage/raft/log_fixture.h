/* What the tests of the Raft log share: a directory with a new log, entries whose content follows
 * from their index and term, and a disk that fails on request. */
#pragma once

#include <sys/types.h>

#include "storage/raft/log_db.h"
#include "unit/harness.h"

extern char log_dir[64], log_path[128]; /* the directory, and its file log.mdb */

/* The calls of fsync(), fdatasync(), pwrite() and writev() in this program, including LMDB's. */
extern struct disk_calls {
	unsigned n;
	unsigned n_syncs; /* syncs, and writes to a descriptor with O_DSYNC */
	unsigned fail_at; /* the call with this number fails with EIO; 0 = none */
} disk_calls;

/* Creates the log, whose entry 1 is a configuration, before each test. */
int log_setup(void **state);
/* Removes the directory, after each test. */
int log_teardown(void **state);

/* Returns `n` entries of `len` bytes for the indexes from `index` on. The caller frees them with
 * log_entries_free(). */
struct raft_entry *entries_new(raft_index index, raft_term term, unsigned n, size_t len);
/* Returns true if entries_new() made `entry` for `index`. */
bool entry_is_intact(const struct raft_entry *entry, raft_index index);
/* Inverts the bits of `mask` in one byte of a file. */
void flip_bits(const char *path, off_t offset, unsigned char mask);
