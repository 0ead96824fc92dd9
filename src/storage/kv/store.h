/* Transactional key-value store on LMDB, with a single writer and MVCC read
 * views.
 *
 * Only this folder includes <lmdb.h>. Each commit also updates the stamp: the
 * index and term of the last applied Raft entry, and an order-independent hash
 * of all rows (checksum.c). Members compare store_state_hash().
 *
 * One thread writes. Views may be used on any thread, by one thread at a time.
 * A view sees one committed state and prevents page reuse, so close it
 * promptly. Once half of the map has been used, each write first waits for all
 * views to close.
 *
 * Every read verifies the row's checksum (stored_row.c), so a damaged row is never
 * returned. ERR_IO and ERR_CORRUPT mean that the disk or the map failed, and a
 * server must exit. */
#pragma once

#include <stdint.h>

#include "base/base.h"
#include "regent/version.h"

enum store_table {
#define X(ident, name, key, description) STORE_##ident,
#include "storage/kv/table.def"
#undef X
};
enum {
	STORE__COUNT = 0
#define X(ident, name, key, description) +1
#include "storage/kv/table.def"
#undef X
};

enum {
	STORE_SCHEMA = REGENT_FORMAT_SNAPSHOT, /* version of the tables and dumps */
	STORE_KEY_MAX = 511,
	STORE_VALUE_MAX = 1 << 20,
	STORE_VIEWS_MAX = 120, /* concurrent views */
	STORE_MAP_DEFAULT = 1 << 30,
	STORE_MAP_MIN = 1 << 20,
};

/* Returns a table's name as a static string. */
const char *store_table_name(enum store_table table);

/* Keys */

/* A composite key that sorts by its parts. Initialize it with zeros. A part
 * that overflows, or a string with a NUL, sets `bad`, and operations on a bad
 * key return ERR_LIMIT. */
struct store_key {
	unsigned char bytes[STORE_KEY_MAX];
	uint16_t len;
	bool bad;
};

/* Appends a string part to a key. */
void store_key_add_str(struct store_key *key, struct str part);

/* Appends a 64-bit number to a key. */
void store_key_add_u64(struct store_key *key, uint64_t part);

/* Appends a 32-bit number to a key. */
void store_key_add_u32(struct store_key *key, uint32_t part);

/* Appends `len` raw bytes to a key. */
void store_key_add_bytes(struct store_key *key, const void *p, size_t len);

/* Consumes a string part of an encoded key. Returns false if it is missing.
 * The part borrows from the key. */
bool store_key_read_str(struct str *key, struct str *ret_part);

/* Consumes a 64-bit number of an encoded key. Returns false if it is missing. */
bool store_key_read_u64(struct str *key, uint64_t *ret_part);

/* Consumes a 32-bit number of an encoded key. Returns false if it is missing. */
bool store_key_read_u32(struct str *key, uint32_t *ret_part);

/* Store */

struct store;
struct store_txn;

struct store_options {
	uint64_t map_bytes; /* 0 = STORE_MAP_DEFAULT; never shrinks a file */
	bool growable; /* may exceed `map_bytes`, up to STORE_MAP_DEFAULT */
	bool sparse; /* skip preallocation (simulations only) */
	bool no_sync; /* skip fsync (simulations only) */
	/* Called on the reading thread before a read returns ERR_CORRUPT. May be NULL. */
	void (*on_damage)(const char *reason, void *data);
	void *data;
};

/* Opens or creates the database in `dir`/db and removes the remains of an
 * interrupted restore. Returns ERR_EXISTS if it is already open in any process,
 * ERR_VERSION for an unsupported schema, and ERR_IO if the map cannot be
 * allocated. */
[[nodiscard]] enum err store_open(const char *dir, const struct store_options *options,
    struct store **ret_store, struct diag *diag);
/* Closes the store, which must have no open views or transactions. Accepts NULL. */
void store_close(struct store *store);

/* Renames the database file of the store in `dir` to "damaged.mdb", so that the next
 * store_open() starts empty. An open store keeps using the old file. Any thread may call it. */
[[nodiscard]] enum err store_set_aside(const char *dir, struct diag *diag);

struct store_stamp {
	uint64_t index, term; /* of the last applied entry; 0, 0 = none */
	uint64_t bytes; /* sum of store_row_size(); equal on all members */
	uint64_t rows;
	unsigned char hash[SHA256_SIZE];
};

/* Returns the size of the map in bytes. Any thread may call it, also during a
 * restore. */
uint64_t store_map_bytes(const struct store *store);

/* A job of the writer whose duration grows with the state. */
struct store_progress {
	enum store_job { STORE_JOB_NONE, STORE_JOB_BACKUP, STORE_JOB_SNAPSHOT } job;
	/* Of the backup or the snapshot. Once all is loaded, the job waits for the disk. */
	uint64_t done_bytes, total_bytes;
};

/* Returns the progress of the current job. Any thread may call it. */
struct store_progress store_progress(struct store *store);

/* Records the progress of a job that ends with the write transaction. */
void store_set_progress(struct store_txn *txn, struct store_progress progress);

/* Returns the size of the database file. Only the writer may call it. */
uint64_t store_file_bytes(const struct store *store);

/* Raises the size of a growable map to `map_bytes`, and preallocates it if the disk
 * has room to spare. Returns false if the size is unchanged. Only the writer may call
 * it, also in a transaction. */
bool store_grow(struct store *store, uint64_t map_bytes);

/* Gets the map's high-water mark, including free pages, and its total size, in
 * bytes. Only the writer may call it, because a restore closes the map. */
void store_usage(struct store *store, uint64_t *ret_used, uint64_t *ret_map);

/* Returns true if the high-water mark exceeds half of the map. Transactions
 * should then be short, because they hold both old and new pages. Only the
 * writer may call it. */
bool store_is_low_on_space(struct store *store);

/* Returns the estimated bytes that a row occupies in the map. */
uint64_t store_row_size(size_t key_len, size_t value_len);

/* Transactions */

/* Begins a write transaction, which this thread must also end. */
[[nodiscard]] enum err store_begin(struct store *store, struct store_txn **ret_txn,
    struct diag *diag);
/* Commits the writes with `index` and `term`, and frees the transaction even on
 * failure. New views see the commit at once, but a power failure can undo it as
 * a whole until store_sync() or the next commit. */
[[nodiscard]] enum err store_commit(struct store_txn *txn, uint64_t index, uint64_t term,
    struct diag *diag);
/* Makes the last commit durable. Call it on the writer thread, between transactions. */
[[nodiscard]] enum err store_sync(struct store *store, struct diag *diag);
/* Opens a read view, waiting during a restore. Returns ERR_BUSY if
 * STORE_VIEWS_MAX are open. */
[[nodiscard]] enum err store_view(struct store *store, struct store_txn **ret_view,
    struct diag *diag);
/* Aborts a write transaction or closes a view. Accepts NULL. */
void store_abort(struct store_txn *txn);

/* Returns the stamp, including this transaction's own writes. */
const struct store_stamp *store_stamp(const struct store_txn *txn);

/* Gets the hash that members compare, including this transaction's own writes.
 * It is the stamp's hash without the rows of STORE_DEDUP, because those contain
 * messages whose wording depends on the version that applied the entry. */
void store_state_hash(const struct store_txn *txn, unsigned char out[SHA256_SIZE]);

/* Gets a value, which is valid until the next write or the end of the
 * transaction. Returns ERR_NOTFOUND if it is absent. */
[[nodiscard]] enum err store_get(struct store_txn *txn, enum store_table table,
    const struct store_key *key, struct str *ret_value, struct diag *diag);
/* Inserts or replaces a row in any table except STORE_META. */
[[nodiscard]] enum err store_put(struct store_txn *txn, enum store_table table,
    const struct store_key *key, struct str value, struct diag *diag);
/* Deletes a row, or returns ERR_NOTFOUND. */
[[nodiscard]] enum err store_delete(struct store_txn *txn, enum store_table table,
    const struct store_key *key, struct diag *diag);
/* Gets the number of rows in a table. */
[[nodiscard]] enum err store_count(struct store_txn *txn, enum store_table table,
    uint64_t *ret_rows, struct diag *diag);

/* Cursors */

struct store_cursor;

/* Opens a scan of the keys with `prefix` (NULL = all): forward from the first
 * key >= `from`, or backward from the last key < `from` (NULL = from the end).
 * Close it before writing or ending the transaction. */
[[nodiscard]] enum err store_cursor_open(struct store_txn *txn, enum store_table table,
    const struct store_key *prefix, const struct store_key *from, bool backward,
    struct store_cursor **ret_cursor, struct diag *diag);
/* Gets the next row, or returns ERR_NOTFOUND at the end. */
[[nodiscard]] enum err store_cursor_next(struct store_cursor *cursor, struct str *ret_key,
    struct str *ret_value, struct diag *diag);

/* Closes the cursor. Accepts NULL. */
void store_cursor_close(struct store_cursor *cursor);

/* Dump and restore */

/* Recomputes the hash, row count and size from all rows. Returns ERR_CORRUPT if
 * they differ from the stamp. */
[[nodiscard]] enum err store_verify(struct store_txn *txn, struct diag *diag);

/* Appends a logical dump of all tables to `out`. Equal states give identical bytes. */
[[nodiscard]] enum err store_dump(struct store_txn *txn, struct buf *out, struct diag *diag);

/* Verifies a dump's rows against its stamp, like store_verify() but without
 * holding a view. */
[[nodiscard]] enum err store_dump_check(struct str dump, struct diag *diag);

/* Reads a dump's stamp without verifying the dump. Returns ERR_CORRUPT or
 * ERR_VERSION. */
[[nodiscard]] enum err store_dump_stamp(struct str dump, struct store_stamp *ret_stamp,
    struct diag *diag);

/* Atomically replaces all rows with a verified dump, by building a second
 * environment and renaming it. The disk needs room for the dump's rows. Waits for
 * views to close; no write transaction may be open. On ERR_CORRUPT or
 * ERR_VERSION the old state stays in use. After ERR_IO, views may fail. */
[[nodiscard]] enum err store_restore(struct store *store, struct str dump, struct diag *diag);
