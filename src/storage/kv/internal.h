/* Internal types of the LMDB store, shared by its source files. */
#pragma once

#include <lmdb.h>
#include <pthread.h>
#include <stdatomic.h>

#include "storage/kv/store.h"

enum {
	STAMP_SIZE = 4 + 4 * 8 + SHA256_SIZE, /* bytes of the stamp's row */
};

/* The share of STORE_DEDUP in the stamp. It is kept in memory only. */
struct dedup_sums {
	struct store_stamp committed;
	/* A view can see a commit before mdb_txn_commit() returns, so the sum
	 * is published beforehand, with the id of its LMDB transaction. */
	struct store_stamp pending;
	size_t pending_id; /* 0 = no commit is in progress */
};

/* An open LMDB environment and its tables. */
struct store_env {
	MDB_env *env; /* NULL = closed */
	MDB_dbi tables[STORE__COUNT];
	struct dedup_sums dedup; /* protected by the store's mutex */
};

/* State of the free-list defragmentation. */
struct store_pages {
	unsigned n_commits; /* since the last run */
	unsigned run; /* pages to request */
	unsigned n_found; /* consecutive runs without file growth */
	size_t n_used; /* file size in pages at the last run */
};

struct store {
	struct store_env env;
	struct store_options options; /* constant after store_open() */
	atomic_size_t map_bytes; /* `options.map_bytes`, or more after store_grow() */
	char *dir, *db, *next; /* dir, dir/db, dir/db.new */
	int lock_fd;
	struct store_pages pages; /* writer thread only */

	pthread_mutex_t mutex; /* protects the fields below */
	pthread_cond_t changed;
	unsigned n_views;
	bool stopped; /* new views must wait */
	struct store_progress progress;
};

struct store_txn {
	struct store *store;
	MDB_txn *txn;
	bool write;
	struct store_stamp stamp;
	struct store_stamp dedup; /* the share of STORE_DEDUP in `stamp` */
	struct buf scratch; /* buffer for hashing a row */
};

/* Reports an LMDB error as ERR_CORRUPT or ERR_IO. */
enum err store_failed(struct diag *diag, const char *action, int rc);

/* Reports an LMDB error of a read like store_failed(), and calls `on_damage` if it is
 * ERR_CORRUPT. */
enum err store_read_failed(const struct store *store, enum store_table table, int rc,
    struct diag *diag);

/* Opens the environment at `path` and creates any missing tables. */
[[nodiscard]] enum err env_open(const char *path, const struct store_options *options,
    struct store_env *ret_env, struct diag *diag);

/* Records the progress for store_progress(). */
void progress_set(struct store *store, struct store_progress progress);

/* Extends the file of a map that has grown. */
void store_extend_file(struct store *store);

/* Makes the last commit durable, unless `options` has `no_sync`. */
[[nodiscard]] enum err env_sync(const struct store_env *env, const struct store_options *options,
    struct diag *diag);

/* Makes the closed and synced environment in `store->next` the database, atomically and durably. */
[[nodiscard]] enum err env_adopt_next(const struct store *store, struct diag *diag);

/* Closes the environment if it is open. */
void env_close(struct store_env *env);

/* Blocks new views and waits for the open ones to close. */
void views_pause(struct store *store);

/* Allows new views again. */
void views_resume(struct store *store);

/* Appends the encoded stamp to `out`. */
void stamp_encode(const struct store_stamp *stamp, struct buf *out);
/* Decodes a stamp. Returns ERR_VERSION or ERR_CORRUPT. */
[[nodiscard]] enum err stamp_decode(struct str bytes, struct store_stamp *ret_stamp,
    struct diag *diag);
/* Stores the stamp in the table `meta`. */
[[nodiscard]] enum err stamp_write(MDB_txn *txn, const struct store_env *env,
    const struct store_stamp *stamp, struct diag *diag);

/* Periodically defragments the free list. Call it just before a commit. */
[[nodiscard]] enum err freelist_defragment(struct store_txn *txn, struct diag *diag);

/* Adds a row to the stamp's hash, row count and size. */
void stamp_add(struct store_stamp *stamp, enum store_table table, struct str key, struct str value,
    struct buf *scratch);

/* Subtracts a row from the stamp's hash, row count and size. */
void stamp_remove(struct store_stamp *stamp, enum store_table table, struct str key,
    struct str value, struct buf *scratch);

/* stored_row.c. These functions return LMDB result codes, with MDB_CORRUPTED for a
 * damaged row. */

/* Writes a row with its checksum. `flags` are those of mdb_put(). */
int stored_row_put(MDB_txn *txn, const struct store_env *env, enum store_table table, MDB_val key,
    MDB_val value, unsigned flags);

/* Gets a verified value without its checksum, or verifies that there is none. */
int stored_row_get(MDB_txn *txn, const struct store_env *env, enum store_table table, MDB_val key,
    MDB_val *ret_value);

/* Verifies a row that a cursor returned, and removes the checksum from `value`. */
int stored_row_verify(enum store_table table, const MDB_val *key, MDB_val *value);

/* Verifies that a search for `key` ends at the right place. */
int stored_row_check_position(MDB_txn *txn, const struct store_env *env, enum store_table table,
    const MDB_val *key);
