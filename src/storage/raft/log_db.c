/* The LMDB environment of the Raft log: transactions, growth, and the checks at the start.
 *
 * A commit syncs its data pages and then its meta page. The environment of storage/kv omits the
 * second sync, so the log cannot share it.
 *
 * A value that exceeds a page would need adjacent free pages. Small commits scatter those, so the
 * file would keep growing. A large entry is therefore split into rows of one page, with the keys
 * (index, 0), (index, 1) and so on.
 *
 * LMDB has two meta pages without checksums. A commit overwrites the older one, and a start uses
 * the one with the higher transaction number. If that number is damaged, LMDB thus falls back to
 * the previous commit, whose rows are all intact:
 *
 *                               page 0         page 1   LMDB uses
 *   crash during commit 8       commit 6       commit 7    7, which is right
 *   commit 8, and then damage   8, damaged     commit 7    7, and 8 is lost
 *
 * To tell these apart, each commit records a checksum of the meta page that it leaves alone. Commit
 * 7 has that of commit 6, and the start refuses any other content of page 0.
 *
 * Only the rows have checksums. A damaged page header or list of free pages can pass the checks at
 * the start, and then make LMDB crash or overwrite entries. Each start therefore copies the
 * verified rows to a new file, which also returns the space that a burst of writes has taken.
 *
 * The environment has no lock file (MDB_NOLOCK). It has no readers after the start, and only one
 * thread writes. */
#include "storage/raft/log_db.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <lmdb.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

#include "storage/kv/crash_handler.h"
#include "storage/raft/log_row.h"
#include "storage/raft/member_file.h"

#define FILE_NAME "log.mdb"
#define NEW_FILE_NAME "log.mdb.new"

enum {
	MAP_BYTES_MIN = 1 << 20, /* the map doubles whenever it is full */
	KEY_SIZE = 8 + 4, /* the index and the number of the part, both big-endian */
	PART_BYTES = 4096 - 16, /* the smallest page, without LMDB's header */
	WRITE_OUT_OF_ORDER = MDB_KEYEXIST, /* result of a write that would break invariant 2 */
};

/* The used part of a meta page, which is 152 bytes on a 64-bit machine and less on others. */
struct meta {
	unsigned char bytes[152];
};

struct log_db {
	char path[PATH_MAX];
	size_t spare_bytes;
	MDB_env *env;
	MDB_dbi table;
	int fd; /* belongs to LMDB */
	size_t allocated_bytes;
	int allocation_error; /* of the last attempt to allocate more */
	struct log_state_row committed;
	struct meta older_meta; /* the next commit overwrites it */
	bool failed;
	struct buf scratch;
};

/* A write transaction, and the state row that it will commit. */
struct log_txn {
	struct log_db *db;
	MDB_txn *mdb;
	struct log_state_row row;
};

static struct str
val_to_str(MDB_val val)
{
	return str_from(val.mv_data, val.mv_size);
}

/* Keys */

struct key {
	unsigned char bytes[KEY_SIZE];
};

/* Encodes a key into `key`, and returns a value that points to it. */
static MDB_val
key_encode(struct key *key, raft_index index, uint32_t part)
{
	unsigned char part_bytes[8];

	bytes_put_u64(key->bytes, index);
	bytes_put_u64(part_bytes, part);
	memcpy(key->bytes + 8, part_bytes + 4, 4);
	return (MDB_val){ sizeof(key->bytes), key->bytes };
}

static bool
key_equals(MDB_val key, raft_index index, uint32_t part)
{
	struct key expected;

	return str_eq(val_to_str(key), val_to_str(key_encode(&expected, index, part)));
}

/* Meta pages */

static size_t
page_size(const struct log_db *db)
{
	MDB_stat stat;

	mdb_env_stat(db->env, &stat);
	return stat.ms_psize;
}

/* Returns the position in the file of the meta page that transaction `txn_id` writes. */
static off_t
meta_offset(const struct log_db *db, uint64_t txn_id)
{
	return (off_t)(txn_id % 2 * page_size(db));
}

/* Reads the meta page that transaction `txn_id` wrote. Returns an LMDB result code. */
static int
meta_read(const struct log_db *db, uint64_t txn_id, struct meta *ret_meta)
{
	ssize_t n = pread(db->fd, ret_meta, sizeof(*ret_meta), meta_offset(db, txn_id));

	return n == sizeof(*ret_meta) ? 0 : n < 0 ? errno : MDB_INVALID;
}

static uint64_t
meta_checksum(const struct meta *meta)
{
	return crc32_z(0, meta->bytes, sizeof(meta->bytes));
}

/* Undoes the write of a meta page after a failed commit. LMDB undoes only a part of it, which the
 * next start would take for damage. If this write fails too, that start is refused. */
static void
meta_restore(const struct log_db *db)
{
	IGNORE_RESULT(pwrite(db->fd, &db->older_meta, sizeof(db->older_meta),
	    meta_offset(db, db->committed.txn_id + 1)));
}

/* Writes. These functions return an LMDB result code. */

/* Stores the value in `db->scratch`, in as many rows as it needs. */
static int
put_value(struct log_txn *txn, raft_index index)
{
	const struct buf *value = &txn->db->scratch;
	int rc = 0;

	for (size_t at = 0; rc == 0 && at < value->len; at += PART_BYTES) {
		struct key bytes;
		MDB_val key = key_encode(&bytes, index, (uint32_t)(at / PART_BYTES));
		MDB_val part = { MIN(value->len - at, (size_t)PART_BYTES), value->data + at };

		rc = mdb_put(txn->mdb, txn->db->table, &key, &part, 0);
	}
	return rc;
}

static int
append_entries(struct log_txn *txn, const struct log_write *write)
{
	struct log_state *state = &txn->row.state;
	struct buf *value = &txn->db->scratch;
	int rc = write->index == state->next ? 0 : WRITE_OUT_OF_ORDER;

	for (unsigned i = 0; rc == 0 && i < write->n_entries; i++) {
		buf_clear(value);
		log_row_encode_entry(state->next, &write->entries[i], value);
		txn->row.checksum_sum += log_row_checksum(buf_str(value));
		rc = put_value(txn, state->next++);
	}
	return rc;
}

/* Deletes all rows of an entry, which must exist. */
static int
delete_entry(struct log_txn *txn, raft_index index)
{
	struct key bytes;
	MDB_val key = key_encode(&bytes, index, 0), value;
	int rc = mdb_get(txn->mdb, txn->db->table, &key, &value);

	if (rc != 0)
		return rc;
	txn->row.checksum_sum -= log_row_checksum(val_to_str(value));
	for (uint32_t part = 0; rc == 0; part++) {
		key = key_encode(&bytes, index, part);
		rc = mdb_del(txn->mdb, txn->db->table, &key, NULL);
	}
	return rc == MDB_NOTFOUND ? 0 : rc;
}

/* Deletes the entries from `from` to `end` - 1. */
static int
delete_entries(struct log_txn *txn, raft_index from, raft_index end)
{
	int rc = 0;

	for (raft_index index = from; rc == 0 && index < end; index++)
		rc = delete_entry(txn, index);
	return rc;
}

static int
truncate_entries(struct log_txn *txn, raft_index index)
{
	struct log_state *state = &txn->row.state;
	raft_index end = state->next;

	if (index <= state->snapshot_index || index > end)
		return WRITE_OUT_OF_ORDER;
	state->next = index;
	return delete_entries(txn, index, end);
}

static int
name_snapshot(struct log_txn *txn, raft_index index, unsigned trailing)
{
	struct log_state *state = &txn->row.state;
	const struct log_state before = *state;

	if (index <= state->snapshot_index)
		return WRITE_OUT_OF_ORDER;
	state->snapshot_index = index;
	if (trailing == 0) {
		state->first = state->next = index + 1;
		return delete_entries(txn, before.first, before.next);
	}
	if (index >= state->next)
		return WRITE_OUT_OF_ORDER;
	if (index >= state->first + trailing)
		state->first = index + 1 - trailing;
	return delete_entries(txn, before.first, state->first);
}

static int
apply_write(struct log_txn *txn, const struct log_write *write)
{
	switch (write->kind) {
	case LOG_WRITE_VOTE:
		txn->row.state.term = write->term;
		txn->row.state.voted_for = write->voted_for;
		return 0;
	case LOG_WRITE_APPEND:
		return append_entries(txn, write);
	case LOG_WRITE_TRUNCATE:
		return truncate_entries(txn, write->index);
	case LOG_WRITE_SNAPSHOT:
		return name_snapshot(txn, write->index, write->trailing);
	}
	return EINVAL;
}

static int
commit_writes(struct log_db *db, const struct log_write *writes)
{
	struct log_txn txn = { .db = db, .row = db->committed };
	struct meta current_meta;
	int rc = meta_read(db, db->committed.txn_id, &current_meta);

	if (rc == 0)
		rc = mdb_txn_begin(db->env, NULL, 0, &txn.mdb);
	if (rc != 0)
		return rc;
	/* LMDB chooses a meta page for each transaction, so it can also fall back now. */
	if (mdb_txn_id(txn.mdb) != ++txn.row.txn_id)
		rc = MDB_CORRUPTED;
	for (const struct log_write *write = writes; rc == 0 && write != NULL; write = write->next)
		rc = apply_write(&txn, write);
	if (rc == 0) {
		txn.row.older_meta_checksum = meta_checksum(&current_meta);
		buf_clear(&db->scratch);
		log_row_encode_state(&txn.row, &db->scratch);
		rc = put_value(&txn, LOG_STATE_KEY);
	}
	if (rc != 0) {
		mdb_txn_abort(txn.mdb);
		return rc;
	}
	rc = mdb_txn_commit(txn.mdb);
	if (rc != 0) {
		meta_restore(db);
		return rc;
	}
	db->committed = txn.row;
	db->older_meta = current_meta;
	return 0;
}

/* A deletion also needs new pages, so a map with a limit could be too full to trim. */
static int
grow_map(struct log_db *db)
{
	MDB_envinfo info;

	mdb_env_info(db->env, &info);
	return mdb_env_set_mapsize(db->env, 2 * info.me_mapsize);
}

static size_t
used_bytes(const struct log_db *db)
{
	MDB_envinfo info;

	mdb_env_info(db->env, &info);
	return (info.me_last_pgno + 1) * page_size(db);
}

/* Allocates the spare part of the file, in steps of half its size. On a full disk this fails, and
 * commits use up what is left of it. */
static void
allocate_spare(struct log_db *db)
{
	size_t used = used_bytes(db), wanted;
	struct stat st;

	if (db->spare_bytes == 0 || used + db->spare_bytes <= db->allocated_bytes ||
	    fstat(db->fd, &st) != 0)
		return;
	wanted = used + db->spare_bytes + db->spare_bytes / 2;
	db->allocation_error = posix_fallocate(db->fd, (off_t)used, (off_t)(wanted - used));
	if (db->allocation_error == 0)
		db->allocated_bytes = wanted;
	else /* ext4 keeps what it could allocate, and other files need the last blocks too. */
		IGNORE_RESULT(ftruncate(db->fd, st.st_size));
}

static enum err
commit_and_allocate(struct log_db *db, const struct log_write *writes, struct diag *diag)
{
	int rc;

	if (db->failed)
		return err_set(diag, ERR_IO, "%s: an earlier write has failed", db->path);
	while ((rc = commit_writes(db, writes)) == MDB_MAP_FULL && (rc = grow_map(db)) == 0)
		;
	if (rc == WRITE_OUT_OF_ORDER)
		return err_set(diag, ERR_INVAL,
		    "%s: a write does not continue the log, whose next entry is %llu", db->path,
		    db->committed.state.next);
	/* LMDB reports a short write as EIO, which would suggest a hardware fault. */
	if (rc == EIO && db->allocation_error != 0)
		rc = db->allocation_error;
	if (rc != 0)
		return err_set(diag, ERR_IO, "%s: %s", db->path, mdb_strerror(rc));
	allocate_spare(db);
	return OK;
}

enum err
log_db_commit(struct log_db *db, const struct log_write *writes, struct diag *diag)
{
	enum err e = commit_and_allocate(db, writes, diag);

	db->failed = e != OK;
	return e;
}

struct log_state
log_db_state(const struct log_db *db)
{
	return db->committed.state;
}

/* The environment */

static struct log_db *
db_new(const char *dir, const char *name)
{
	struct log_db *db = mem_zalloc(sizeof(*db));

	snprintf(db->path, sizeof(db->path), "%s/%s", dir, name);
	return db;
}

/* Opens or creates the environment. Returns an LMDB result code. */
static int
open_env(struct log_db *db)
{
	MDB_txn *txn;
	int rc = mdb_env_create(&db->env);

	if (rc == 0)
		rc = mdb_env_set_mapsize(db->env, MAP_BYTES_MIN);
	/* Readahead fills the page cache with large folios, which the kernel marks dirty as a
	 * whole when one of their pages is written. */
	if (rc == 0)
		rc = mdb_env_open(db->env, db->path, MDB_NOSUBDIR | MDB_NOLOCK | MDB_NORDAHEAD,
		    0600);
	if (rc == 0)
		rc = mdb_env_get_fd(db->env, &db->fd);
	if (rc == 0 && fcntl(db->fd, F_SETFD, FD_CLOEXEC) != 0)
		rc = errno;
	if (rc == 0)
		rc = mdb_txn_begin(db->env, NULL, MDB_RDONLY, &txn);
	if (rc != 0)
		return rc;
	rc = mdb_dbi_open(txn, NULL, 0, &db->table);
	mdb_txn_abort(txn);
	return rc;
}

void
log_db_close(struct log_db *db)
{
	if (db == NULL)
		return;
	if (db->env != NULL)
		mdb_env_close(db->env);
	buf_fini(&db->scratch);
	mem_free(db);
}

/* Creates the environment, and commits `state` and its entries. */
static enum err
fill_new_env(struct log_db *db, const struct log_state *state, const struct raft_entry entries[],
    struct diag *diag)
{
	const struct log_write append = {
		.kind = LOG_WRITE_APPEND,
		.index = state->first,
		.entries = entries,
		.n_entries = (unsigned)(state->next - state->first),
	};
	int rc = open_env(db);

	if (rc == 0)
		rc = meta_read(db, 1, &db->older_meta);
	if (rc != 0)
		return err_set(diag, ERR_IO, "cannot create %s: %s", db->path, mdb_strerror(rc));
	db->committed.state = *state;
	db->committed.state.next = state->first;
	return log_db_commit(db, &append, diag);
}

/* Writes a complete database beside the current one. After an error, it leaves no file. */
static enum err
write_new_file(const char *dir, const struct log_state *state, const struct raft_entry entries[],
    struct diag *diag)
{
	struct log_db *db = db_new(dir, NEW_FILE_NAME);
	enum err e = file_remove_tree(db->path, diag); /* left by a crash */

	if (e == OK)
		e = fill_new_env(db, state, entries, diag);
	if (e != OK)
		(void)unlink(db->path);
	log_db_close(db);
	return e;
}

/* Makes the new file the database, atomically and durably. */
static enum err
adopt_new_file(const char *dir, struct diag *diag)
{
	char from[PATH_MAX], to[PATH_MAX];

	snprintf(from, sizeof(from), "%s/" NEW_FILE_NAME, dir);
	snprintf(to, sizeof(to), "%s/" FILE_NAME, dir);
	return rename(from, to) == 0 ? file_sync_dir(dir, diag) : err_errno(diag, to);
}

enum err
log_db_create(const char *dir, const struct raft_configuration *conf, struct diag *diag)
{
	const struct log_state state = { .term = 1, .first = 1, .next = conf != NULL ? 2 : 1 };
	struct raft_entry entry = { .term = 1, .type = RAFT_CHANGE };
	enum err e = file_remove_tree(dir, diag);

	if (conf != NULL)
		MUST(raft_configuration_encode(conf, &entry.buf) == 0);
	if (e == OK)
		e = file_make_dirs(dir, diag);
	if (e == OK)
		e = write_new_file(dir, &state, &entry, diag);
	if (e == OK)
		e = adopt_new_file(dir, diag);
	raft_free(entry.buf.base);
	return e;
}

/* The checks at the start */

struct loaded_entries {
	struct raft_entry *items; /* from raft_calloc() */
	size_t n;
};

static enum err damaged(const struct log_db *db, struct diag *diag, const char *fmt, ...)
    PRINTF_LIKE(3, 4);

static enum err
damaged(const struct log_db *db, struct diag *diag, const char *fmt, ...)
{
	char problem[256];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(problem, sizeof(problem), fmt, ap);
	va_end(ap);
	return err_set(diag, ERR_CORRUPT, "the log is damaged: %s: %s. " MEMBER_REJOIN_HINT,
	    db->path, problem);
}

/* Reports an LMDB result code. LMDB's own codes are negative. It can also return EINVAL or ENOMEM
 * if a meta page has an absurd size. */
static enum err
open_failed(const struct log_db *db, int rc, struct diag *diag)
{
	if (rc == ENOMEM)
		return err_set(diag, ERR_IO,
		    "cannot map the log %s. If this process does not lack memory, the file is "
		    "damaged. " MEMBER_REJOIN_HINT,
		    db->path);
	if (rc < 0 || rc == EINVAL)
		return damaged(db, diag, "%s", mdb_strerror(rc));
	return err_set(diag, ERR_IO, "cannot open the log %s: %s", db->path, mdb_strerror(rc));
}

enum err
log_db_check_format(const char *dir, struct diag *diag)
{
	char vote_path[PATH_MAX];

	snprintf(vote_path, sizeof(vote_path), "%s/vote", dir);
	if (access(vote_path, F_OK) != 0)
		return OK;
	return err_set(diag, ERR_VERSION,
	    "%s has the Raft log of an earlier development build, which this version cannot read. "
	    "While the other members run, use `regentd rejoin` on one member at a time. Otherwise "
	    "take a backup with that build, move the data directory aside, and restore the backup "
	    "into a new cluster",
	    dir);
}

/* Checks that the file exists, because LMDB would create an empty database. */
static enum err
check_file(const struct log_db *db, struct diag *diag)
{
	struct stat st;

	if (stat(db->path, &st) == 0)
		return st.st_size != 0 ? OK : damaged(db, diag, "the file is empty");
	return errno == ENOENT ? damaged(db, diag, "the file is missing") :
				 err_errno(diag, db->path);
}

/* Loads the state row, and checks that it is the one of the last commit. */
static enum err
load_state(struct log_db *db, MDB_txn *txn, struct diag *diag)
{
	struct log_state_row *row = &db->committed;
	struct key bytes;
	MDB_val key = key_encode(&bytes, LOG_STATE_KEY, 0), value;
	int rc = mdb_get(txn, db->table, &key, &value);
	enum err e;

	if (rc != 0)
		return open_failed(db, rc, diag);
	e = log_row_decode_state(val_to_str(value), row);
	if (e == ERR_VERSION)
		return err_set(diag, e, "%s has a format that this version does not know",
		    db->path);
	if (e != OK)
		return damaged(db, diag, "the row with the term and the vote has a wrong checksum");
	rc = meta_read(db, row->txn_id - 1, &db->older_meta);
	if (rc != 0)
		return open_failed(db, rc, diag);
	if (row->txn_id != mdb_txn_id(txn) ||
	    row->older_meta_checksum != meta_checksum(&db->older_meta))
		return damaged(db, diag, "a meta page is wrong, so the last commit may be lost");
	return OK;
}

/* A cursor, and the row that it has read but not yet consumed. */
struct row_reader {
	MDB_cursor *cursor;
	MDB_val key, value;
};

/* Moves to the next row. At the end or after an error, the key matches no row. */
static void
reader_advance(struct row_reader *reader)
{
	if (mdb_cursor_get(reader->cursor, &reader->key, &reader->value, MDB_NEXT) != 0)
		reader->key.mv_size = 0;
}

/* Replaces `value` with the joined rows of the entry at `index`, which may be none. */
static void
reader_join_parts(struct row_reader *reader, raft_index index, struct buf *value)
{
	buf_clear(value);
	for (uint32_t part = 0;
	    key_equals(reader->key, index, part) && reader->value.mv_size <= PART_BYTES; part++) {
		buf_add_str(value, val_to_str(reader->value));
		reader_advance(reader);
	}
}

/* Loads the entries that the state row promises, and checks that there are no others. */
static enum err
load_entries(struct log_db *db, MDB_cursor *cursor, struct loaded_entries *entries,
    struct diag *diag)
{
	const struct log_state *state = &db->committed.state;
	struct row_reader reader = { .cursor = cursor };
	struct buf *value = &db->scratch;
	uint64_t checksum_sum = 0;

	/* The map has no readahead, so a cold start would wait for each page in turn. */
	(void)posix_fadvise(db->fd, 0, (off_t)used_bytes(db), POSIX_FADV_WILLNEED);
	if (state->next != state->first)
		entries->items = raft_calloc(state->next - state->first, sizeof(*entries->items));
	reader_advance(&reader);
	for (raft_index index = state->first; index < state->next; index++) {
		reader_join_parts(&reader, index, value);
		if (value->len == 0)
			return damaged(db, diag, "entry %llu is missing", index);
		if (log_row_decode_entry(index, buf_str(value), &entries->items[entries->n]) != OK)
			return damaged(db, diag, "entry %llu has a wrong checksum", index);
		entries->n++;
		checksum_sum += log_row_checksum(buf_str(value));
	}
	if (!key_equals(reader.key, LOG_STATE_KEY, 0))
		return damaged(db, diag, "an unknown row follows the last entry");
	if (checksum_sum != db->committed.checksum_sum)
		return damaged(db, diag, "a page has outdated entries");
	return OK;
}

/* Opens the environment and loads the state row, and also the entries unless `entries` is NULL. */
static enum err
load(struct log_db *db, struct loaded_entries *entries, struct diag *diag)
{
	MDB_cursor *cursor;
	MDB_txn *txn;
	enum err e;
	int rc = open_env(db);

	if (rc == 0)
		rc = mdb_txn_begin(db->env, NULL, MDB_RDONLY, &txn);
	if (rc != 0)
		return open_failed(db, rc, diag);
	e = load_state(db, txn, diag);
	if (e == OK && entries != NULL) {
		rc = mdb_cursor_open(txn, db->table, &cursor);
		e = rc == 0 ? load_entries(db, cursor, entries, diag) : open_failed(db, rc, diag);
		if (rc == 0)
			mdb_cursor_close(cursor);
	}
	mdb_txn_abort(txn);
	return e;
}

/* Keeps the verified file, so that a member can start on a disk without room for a copy. */
static enum err
sync_in_place(const struct log_db *db, const char *dir, struct diag *diag)
{
	return fdatasync(db->fd) == 0 ? file_sync_dir(dir, diag) : err_errno(diag, db->path);
}

/* Verifies the database, loads its entries, and makes them durable. After a crash, the last commit
 * may be only in the page cache, and this member is about to acknowledge it. */
static enum err
verify_and_copy(const char *dir, struct loaded_entries *entries, struct diag *diag)
{
	struct log_db *db = db_new(dir, FILE_NAME);
	enum err e = check_file(db, diag);

	if (e == OK) {
		crash_handler_install("regentd: the log is damaged: %s: LMDB cannot read a page. "
				      "%s\n",
		    db->path, MEMBER_REJOIN_HINT);
		e = load(db, entries, diag);
		crash_handler_remove();
	}
	if (e == OK)
		e = write_new_file(dir, &db->committed.state, entries->items, NULL) == OK ?
		    adopt_new_file(dir, diag) :
		    sync_in_place(db, dir, diag);
	log_db_close(db);
	return e;
}

enum err
log_db_open(const char *dir, size_t spare_bytes, struct log_db **ret_db,
    struct raft_entry **ret_entries, struct diag *diag)
{
	struct loaded_entries entries = { 0 };
	struct log_db *db = db_new(dir, FILE_NAME);
	enum err e = verify_and_copy(dir, &entries, diag);

	if (e == OK)
		e = load(db, NULL, diag);
	if (e != OK) {
		log_entries_free(entries.items, entries.n);
		log_db_close(db);
		return e;
	}
	db->spare_bytes = spare_bytes;
	allocate_spare(db);
	*ret_db = db;
	*ret_entries = entries.items;
	return OK;
}

void
log_entries_free(struct raft_entry entries[], size_t n)
{
	for (size_t i = 0; i < n; i++)
		raft_free(entries[i].buf.base);
	raft_free(entries);
}
