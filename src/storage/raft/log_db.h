/* Raft's persistent state in an LMDB environment of its own: the log, the term and the vote.
 *
 *   DIR/log.mdb         the entries, keyed by their index, and the state row
 *   DIR/snapshot-INDEX  the snapshot that the state row names (snapshot_file.h)
 *
 * Invariants:
 * 1. A commit is atomic, and durable when it returns.
 * 2. The entries have no gap, and each follows an entry or the snapshot.
 * 3. A database that is damaged, or may lack a commit that has returned, does not open.
 * 4. After an error, no later commit succeeds.
 *
 * These functions block, and only one thread at a time may use a database. log_store.h
 * keeps them off the event loop. */
#pragma once

#include "base/base.h"
#include "storage/raft/libraft.h"

struct log_db;

struct log_state {
	raft_term term;
	raft_id voted_for; /* 0 = no vote in this term */
	raft_index first, next; /* the log has the entries from `first` to `next` - 1 */
	raft_index snapshot_index; /* 0 = no snapshot */
};

/* One change of the database. */
struct log_write {
	struct log_write *next; /* the following write of the same commit */
	enum log_write_kind {
		LOG_WRITE_VOTE, /* stores `term` and `voted_for` */
		LOG_WRITE_APPEND, /* adds `entries` at `index`, which must be the next one */
		LOG_WRITE_TRUNCATE, /* removes the entries from `index` on */
		/* Names the snapshot at `index`, whose file must be durable. Of the entries
		 * that it covers, the last `trailing` stay. With 0, the snapshot comes from the
		 * leader, and replaces the whole log. */
		LOG_WRITE_SNAPSHOT,
	} kind;
	raft_term term;
	raft_id voted_for;
	raft_index index;
	const struct raft_entry *entries;
	unsigned n_entries, trailing;
};

/* Creates the directory `dir` with a database in term 1, replacing whatever is there. Its first
 * entry is `conf`. With NULL, it has no entry. */
[[nodiscard]] enum err log_db_create(const char *dir, const struct raft_configuration *conf,
    struct diag *diag);

/* Returns ERR_VERSION if `dir` has the files of libraft's own storage. It changes nothing. */
[[nodiscard]] enum err log_db_check_format(const char *dir, struct diag *diag);

/* Verifies, compacts and opens the database, and returns its `next` - `first` entries.
 * The caller must exclude other processes from `dir`, and passes the entries to libraft or to
 * log_entries_free(). `spare_bytes` of the file stay allocated beyond the pages in use, so that
 * commits continue for a while on a full disk.
 *
 * Returns ERR_CORRUPT for damage, ERR_VERSION for another format, or ERR_IO. If LMDB crashes on a
 * damaged page, the process ends with a message. */
[[nodiscard]] enum err log_db_open(const char *dir, size_t spare_bytes, struct log_db **ret_db,
    struct raft_entry **ret_entries, struct diag *diag);
/* Closes the database, which no thread may be using. Accepts NULL. */
void log_db_close(struct log_db *db);
/* Frees `n` entries from log_db_open(). */
void log_entries_free(struct raft_entry entries[], size_t n);

/* Applies the list of writes in one transaction. After an error, the transaction may or may not
 * be on the disk. */
[[nodiscard]] enum err log_db_commit(struct log_db *db, const struct log_write *writes,
    struct diag *diag);
/* Returns the state of the last commit. */
struct log_state log_db_state(const struct log_db *db);
