/* The front door of store: tables of rows in LMDB, one transaction at a time.
 *
 * The only code that includes <lmdb.h>. Besides rows it keeps a stamp: the
 * index and term of the last applied Raft entry, moved in the same transaction
 * as the rows, and the *set hash*: the sum, modulo 2^256, of the SHA-256 of
 * each row. The hash does not depend on the order of writes, costs two digests
 * per write, and is equal on two members exactly when their rows are.
 *
 * One thread writes. Any thread may read through a view, and a view may move
 * between threads, but is used by one at a time. A view sees one committed
 * state; while it lives, pages that change are not reused: close it soon. Where
 * half of the map was used once, the next write waits for all views to end, and
 * new ones for that write to begin.
 *
 * Anything but OK, ERR_NOTFOUND and ERR_LIMIT from here means that the disk or
 * the map failed (ERR_IO, ERR_CORRUPT): a server ends its process then. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/base.h"
#include "regent/version.h"

enum store_table {
#define X(ident, name, key, what) STORE_##ident,
#include "storage/kv/table.def"
#undef X
};
enum {
	STORE__COUNT = 0
#define X(ident, name, key, what) +1
#include "storage/kv/table.def"
#undef X
};

enum {
	STORE_SCHEMA = REGENT_FORMAT_SNAPSHOT, /* of tables and dump */
	STORE_KEY_MAX = 511,
	STORE_VALUE_MAX = 1 << 20,
	STORE_VIEWS_MAX = 120, /* views at one time */
	STORE_MAP_DEFAULT = 1 << 30,
	STORE_MAP_SMALL = 64 << 20, /* for development and tests */
	STORE_MAP_MIN = 1 << 20,
};

const char *store_table_name(enum store_table table);

/* -- keys ----------------------------------------------------------------- */

/* Composite keys that sort by their parts. A part that does not fit, or a text
 * that holds a NUL, makes the key bad; reading and writing with a bad key is
 * ERR_LIMIT. Starts zeroed. */
struct store_key {
	unsigned char bytes[STORE_KEY_MAX];
	uint16_t len;
	bool bad;
};

void store_key_add_str(struct store_key *key, struct str part);
void store_key_add_u64(struct store_key *key, uint64_t part);
void store_key_add_u32(struct store_key *key, uint32_t part);
void store_key_add_bytes(struct store_key *key, const void *p, size_t len);

/* Takes a key apart, in the same order; false where it does not have that
 * part. The slice borrows from the key's bytes. */
bool store_key_take_str(struct str *key, struct str *ret_part);
bool store_key_take_u64(struct str *key, uint64_t *ret_part);
bool store_key_take_u32(struct str *key, uint32_t *ret_part);

/* -- the store ------------------------------------------------------------ */

struct store;
struct store_txn;

struct store_options {
	uint64_t map_bytes; /* 0 = STORE_MAP_DEFAULT; never shrinks a file */
	bool sparse; /* do not allocate the map on disk (simulations only) */
	bool no_sync; /* do not wait for the disk (simulations only) */
};

/* Opens or creates the tables in the directory `dir`/db. What a crash left of
 * a restore is removed. ERR_EXISTS when another process or this one has them
 * open, ERR_VERSION for another schema, ERR_IO when the disk is too small. */
MUST_CHECK enum err store_open(const char *dir,
    const struct store_options *options, struct store **ret_store,
    struct diag *diag);
/* No view and no transaction may be open. NULL is fine. */
void store_close(struct store *store);

struct store_stamp {
	uint64_t index, term; /* of the last applied entry; 0, 0 = none */
	uint64_t bytes; /* of the map that rows take: the same on every member */
	uint64_t rows;
	unsigned char hash[SHA256_SIZE];
};

/* Bytes of the map up to the last page ever used, free ones among them (see
 * pages.c), and the map's size. */
void store_usage(struct store *store, uint64_t *ret_used, uint64_t *ret_map);

/* Was more than half of the map used once? Then transactions should be short:
 * until they end they take as much again as they change. */
bool store_is_tight(struct store *store);

/* What a row takes of the map; the stamp's `bytes` are the sum of it. */
uint64_t store_room(size_t key_len, size_t value_len);

/* -- transactions --------------------------------------------------------- */

/* A write transaction; the thread that begins it ends it. */
MUST_CHECK enum err store_begin(struct store *store, struct store_txn **ret_txn,
    struct diag *diag);
/* Commits the writes, together with `index` and `term`, and frees the
 * transaction, also when it fails. Views see them then. What the machine's crash
 * may take back is the last commit as a whole, until it is settled. */
MUST_CHECK enum err store_commit(struct store_txn *txn, uint64_t index,
    uint64_t term, struct diag *diag);
/* Makes the last commit durable. On the thread that writes, between
 * transactions. */
MUST_CHECK enum err store_settle(struct store *store, struct diag *diag);
/* A view. ERR_BUSY when too many are open. Waits while a restore swaps files. */
MUST_CHECK enum err store_view(struct store *store, struct store_txn **ret_view,
    struct diag *diag);
/* Ends a write transaction without its writes, or a view. NULL is fine. */
void store_abort(struct store_txn *txn);

/* The stamp as this transaction sees it, its own writes included. */
const struct store_stamp *store_stamp(const struct store_txn *txn);

/* The value lives until the next write or the end of the transaction. */
MUST_CHECK enum err store_get(struct store_txn *txn, enum store_table table,
    const struct store_key *key, struct str *ret_value, struct diag *diag);
/* Inserts or replaces. Not for STORE_META. */
MUST_CHECK enum err store_put(struct store_txn *txn, enum store_table table,
    const struct store_key *key, struct str value, struct diag *diag);
/* ERR_NOTFOUND where there is no such row. */
MUST_CHECK enum err store_delete(struct store_txn *txn, enum store_table table,
    const struct store_key *key, struct diag *diag);
/* Rows of a table. */
MUST_CHECK enum err store_count(struct store_txn *txn, enum store_table table,
    uint64_t *ret_rows, struct diag *diag);

/* -- cursors -------------------------------------------------------------- */

struct store_cursor;

/* Over the rows whose keys begin with `prefix` (NULL = all), forward from the
 * first one >= `from`, or backward from the last one < `from` (NULL = the
 * respective end). Close it before the transaction ends and before writing. */
MUST_CHECK enum err store_cursor_open(struct store_txn *txn,
    enum store_table table, const struct store_key *prefix,
    const struct store_key *from, bool backward,
    struct store_cursor **ret_cursor, struct diag *diag);
/* The next row; ERR_NOTFOUND at the end. */
MUST_CHECK enum err store_cursor_next(struct store_cursor *cursor,
    struct str *ret_key, struct str *ret_value, struct diag *diag);
void store_cursor_close(struct store_cursor *cursor); /* NULL is fine */

/* -- whole states --------------------------------------------------------- */

/* Computes the set hash from all rows and compares it with the stamp's:
 * ERR_CORRUPT when they differ, or when bytes or rows do. */
MUST_CHECK enum err store_verify(struct store_txn *txn, struct diag *diag);

/* Appends a logical dump of all tables: header, tables in order, rows in key
 * order, SHA-256 of it all. Equal states give equal bytes. */
MUST_CHECK enum err store_dump(struct store_txn *txn, struct buf *out,
    struct diag *diag);

/* Computes the set hash from the dump's rows and compares it, as store_verify
 * does, but nobody waits for it: no view is open. */
MUST_CHECK enum err store_dump_check(struct str dump, struct diag *diag);

/* What a dump says of itself, without checking its digest. ERR_CORRUPT,
 * ERR_VERSION. */
MUST_CHECK enum err store_dump_stamp(struct str dump,
    struct store_stamp *ret_stamp, struct diag *diag);

/* Replaces all rows by those of the dump: checks the digest, builds a second
 * environment beside, checks its set hash, syncs, renames it over the old one.
 * After a crash at any point there is the old state or the new one, whole.
 * While it builds, the disk must have room for a second map.
 * Waits until no view is open; no transaction may be. ERR_CORRUPT or
 * ERR_VERSION leave the old state in use. */
MUST_CHECK enum err store_restore(struct store *store, struct str dump,
    struct diag *diag);
