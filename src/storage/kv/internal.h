/* Inside of store/: what the store, its cursors and its dumps share. */
#pragma once

#include <lmdb.h>
#include <pthread.h>

#include "storage/kv/store.h"

enum {
	STAMP_SIZE = 4 + 4 * 8 + SHA256_SIZE, /* bytes of the stamp's row */
	SCHEMA_OLDEST = 1, /* that is read; it counted bytes, not pages */
};

/* An open environment and its tables. */
struct store_env {
	MDB_env *env; /* NULL = closed */
	MDB_dbi tables[STORE__COUNT];
};

/* What gather_pages knows. */
struct store_pages {
	unsigned n_commits; /* since the last time */
	unsigned run; /* pages to ask for */
	unsigned n_found; /* times in a row that the file did not grow */
	size_t n_used; /* pages of the file, the last time */
};

struct store {
	struct store_env env;
	struct store_options options;
	char *dir, *db, *next; /* dir, dir/db, dir/db.new */
	int lock_fd;
	struct store_pages pages; /* of the thread that writes */

	pthread_mutex_t mutex; /* over what follows */
	pthread_cond_t changed;
	unsigned n_views;
	bool stopped; /* no new view may begin */
};

struct store_txn {
	struct store *store;
	MDB_txn *txn;
	bool write;
	struct store_stamp stamp;
	struct buf scratch; /* a row as it is hashed */
};

/* ERR_IO with LMDB's own words. */
enum err store_failed(struct diag *diag, const char *what, int rc);

/* Opens an environment in `path`, creates what tables are missing. */
MUST_CHECK enum err env_open(const char *path,
    const struct store_options *options, struct store_env *ret_env,
    struct diag *diag);
void env_close(struct store_env *env);

/* Waits until no view is open; new ones wait until they may go on. */
void views_stop(struct store *store);
void views_go_on(struct store *store);


void stamp_encode(const struct store_stamp *stamp, struct buf *out);
/* Was it written when `bytes` were not what rows take of the map? */
bool stamp_is_old(struct str bytes);
/* ERR_VERSION or ERR_CORRUPT. */
MUST_CHECK enum err stamp_decode(struct str bytes,
    struct store_stamp *ret_stamp, struct diag *diag);
/* Writes the stamp's row. */
MUST_CHECK enum err stamp_write(MDB_txn *txn, const struct store_env *env,
    const struct store_stamp *stamp, struct diag *diag);

/* Now and then, within a transaction that is about to commit: has LMDB take its
 * next pages from where many free ones lie together. */
MUST_CHECK enum err gather_pages(struct store_txn *txn, struct diag *diag);

/* Adds a row to (or takes it from) hash, rows and bytes. */
void stamp_add(struct store_stamp *stamp, enum store_table table,
    struct str key, struct str value, struct buf *scratch);
void stamp_remove(struct store_stamp *stamp, enum store_table table,
    struct str key, struct str value, struct buf *scratch);
