/* Logical dump, verification and atomic restore of the store, used for Raft
 * snapshots.
 *
 *   dump:  "RGNTDUMP" | stamp | table count (4) | table... | SHA-256
 *   table: name length (1) | name | row count (8) | row...
 *   row:   key length (2) | value length (4) | key | value
 *
 * Numbers are big-endian. The stamp replaces the table `meta`. A dump contains
 * no LMDB pages, so equal rows give equal bytes and a restore defragments the
 * file.
 *
 * Members of two versions exchange dumps, and the later version may have more tables. Those come
 * last, and stay empty until the cluster format is raised. A missing table therefore counts as
 * empty, and an unknown empty one is skipped. */
#include <assert.h>
#include <stdio.h>
#include <unistd.h>

#include "storage/kv/internal.h"

#define DUMP_MAGIC STR("RGNTDUMP")

enum {
	DUMP_HEADER = 8 + STAMP_SIZE + 4,
	DUMP_TABLES = STORE__COUNT - 1, /* without meta */
};

/* Verification */

enum err
store_verify(struct store_txn *txn, struct diag *diag)
{
	const struct store_stamp *stamp = store_stamp(txn);
	struct store_stamp found = { .index = stamp->index };
	struct buf scratch = { 0 };
	enum err e = OK;

	for (int i = STORE_META + 1; e == OK && i < STORE__COUNT; i++) {
		struct store_cursor *cursor;
		struct str key, value;

		e = store_cursor_open(txn, (enum store_table)i, NULL, NULL, false, &cursor, diag);
		if (e != OK)
			break;
		while ((e = store_cursor_next(cursor, &key, &value, diag)) == OK)
			stamp_add(&found, (enum store_table)i, key, value, &scratch);
		store_cursor_close(cursor);
		if (e == ERR_NOTFOUND)
			e = OK;
	}
	buf_fini(&scratch);
	if (e != OK)
		return e;
	if (found.rows != stamp->rows || found.bytes != stamp->bytes ||
	    memcmp(found.hash, stamp->hash, SHA256_SIZE) != 0)
		return err_set(diag, ERR_CORRUPT,
		    "the rows of the state (%llu) do not match their stamp (%llu rows) at index "
		    "%llu",
		    (unsigned long long)found.rows, (unsigned long long)stamp->rows,
		    (unsigned long long)stamp->index);
	if (diag != NULL)
		*diag = (struct diag){ 0 };
	return OK;
}

/* Dump */

static enum err
dump_table(struct store_txn *txn, enum store_table table, struct buf *out, struct diag *diag)
{
	const char *name = store_table_name(table);
	struct store_cursor *cursor;
	struct str key, value;
	uint64_t rows;
	enum err e;

	e = store_count(txn, table, &rows, diag);
	if (e != OK)
		return e;
	buf_add_byte(out, (char)strlen(name));
	buf_add_c(out, name);
	buf_add_u64(out, rows);
	e = store_cursor_open(txn, table, NULL, NULL, false, &cursor, diag);
	if (e != OK)
		return e;
	while ((e = store_cursor_next(cursor, &key, &value, diag)) == OK) {
		buf_add_byte(out, (char)(key.len >> 8));
		buf_add_byte(out, (char)key.len);
		buf_add_u32(out, (uint32_t)value.len);
		buf_add_str(out, key);
		buf_add_str(out, value);
	}
	store_cursor_close(cursor);
	return e == ERR_NOTFOUND ? OK : e;
}

enum err
store_dump(struct store_txn *txn, struct buf *out, struct diag *diag)
{
	unsigned char digest[SHA256_SIZE];
	size_t begin = out->len;
	enum err e = OK;

	buf_reserve(out, txn->stamp.bytes + DUMP_HEADER + SHA256_SIZE);
	buf_add_str(out, DUMP_MAGIC);
	stamp_encode(&txn->stamp, out);
	buf_add_u32(out, DUMP_TABLES);
	for (int i = STORE_META + 1; e == OK && i < STORE__COUNT; i++)
		e = dump_table(txn, (enum store_table)i, out, diag);
	if (e != OK) {
		out->len = begin;
		return e;
	}
	sha256_bytes(out->data + begin, out->len - begin, digest);
	buf_add(out, digest, sizeof(digest));
	return OK;
}

enum err
store_dump_stamp(struct str dump, struct store_stamp *ret_stamp, struct diag *diag)
{
	if (dump.len < DUMP_HEADER + SHA256_SIZE || !str_starts_with(dump, DUMP_MAGIC))
		return err_set(diag, ERR_CORRUPT, "not a state dump: invalid header in %zu bytes",
		    dump.len);
	return stamp_decode(str_from(dump.p + DUMP_MAGIC.len, STAMP_SIZE), ret_stamp, diag);
}

/* Restore */

struct loader {
	struct str rest; /* unread bytes, excluding the digest */
	uint32_t n_tables; /* in the dump */
	size_t total_bytes; /* `rest` at the start */
	struct store *store; /* NULL, like the next two, if the dump is only verified */
	MDB_txn *txn;
	const struct store_env *env;
	struct store_stamp stamp; /* of the rows loaded so far */
	struct buf scratch;
};

/* Initializes the loader for a dump whose stamp has been validated. */
static void
loader_init(struct loader *loader, struct str dump)
{
	*loader = (struct loader){
		.rest = str_from(dump.p + DUMP_HEADER, dump.len - DUMP_HEADER - SHA256_SIZE),
		.n_tables = bytes_get_u32((const unsigned char *)dump.p + DUMP_HEADER - 4),
	};
	loader->total_bytes = loader->rest.len;
}

static void
report_progress(const struct loader *loader)
{
	progress_set(loader->store,
	    (struct store_progress){ .job = STORE_JOB_SNAPSHOT,
		.done_bytes = loader->total_bytes - loader->rest.len,
		.total_bytes = loader->total_bytes });
}

static enum err
truncated_error(struct diag *diag)
{
	return err_set(diag, ERR_CORRUPT, "the state dump is truncated inside a table");
}

static bool
consume(struct str *rest, size_t len, struct str *ret)
{
	if (rest->len < len)
		return false;
	*ret = str_from(rest->p, len);
	*rest = str_from(rest->p + len, rest->len - len);
	return true;
}

static enum err
load_row(struct loader *loader, enum store_table table, struct diag *diag)
{
	struct str head, key, value;
	const unsigned char *p;
	MDB_val k, v;
	int rc;

	if (!consume(&loader->rest, 6, &head))
		return truncated_error(diag);
	p = (const unsigned char *)head.p;
	if (!consume(&loader->rest, (size_t)(p[0] << 8 | p[1]), &key) ||
	    !consume(&loader->rest, bytes_get_u32(p + 2), &value))
		return truncated_error(diag);
	if (key.len == 0 || key.len > STORE_KEY_MAX || value.len > STORE_VALUE_MAX)
		return err_set(diag, ERR_CORRUPT, "the state dump has an oversized row in table %s",
		    store_table_name(table));
	stamp_add(&loader->stamp, table, key, value, &loader->scratch);
	if (loader->txn == NULL)
		return OK; /* verify only */
	report_progress(loader);
	k = (MDB_val){ key.len, (void *)(uintptr_t)key.p };
	v = (MDB_val){ value.len, (void *)(uintptr_t)value.p };
	rc = stored_row_put(loader->txn, loader->env, table, k, v, MDB_APPEND);
	if (rc == MDB_KEYEXIST)
		return err_set(diag, ERR_CORRUPT, "the state dump has unsorted rows in table %s",
		    store_table_name(table));
	return rc == 0 ? OK : store_failed(diag, "restore", rc);
}

static enum err
load_table(struct loader *loader, uint32_t position, struct diag *diag)
{
	enum store_table table;
	struct str head, name, count;
	uint64_t rows;
	enum err e = OK;

	if (!consume(&loader->rest, 1, &head) ||
	    !consume(&loader->rest, (unsigned char)head.p[0], &name) ||
	    !consume(&loader->rest, 8, &count))
		return truncated_error(diag);
	rows = bytes_get_u64((const unsigned char *)count.p);
	if (position >= DUMP_TABLES && rows != 0)
		return err_set(diag, ERR_VERSION,
		    "the state dump has rows in the unknown table \"" STR_FMT
		    "\": a newer version wrote it",
		    STR_ARG(name));
	if (position >= DUMP_TABLES)
		return OK;
	table = (enum store_table)(STORE_META + 1 + position);
	if (!str_eq_c(name, store_table_name(table)))
		return err_set(diag, ERR_VERSION,
		    "the state dump has table \"" STR_FMT "\" instead of \"%s\"", STR_ARG(name),
		    store_table_name(table));
	for (uint64_t i = 0; e == OK && i < rows; i++)
		e = load_row(loader, table, diag);
	return e;
}

static enum err
load_rows(struct loader *loader, const struct store_stamp *stamp, struct diag *diag)
{
	enum err e = OK;

	for (uint32_t i = 0; e == OK && i < loader->n_tables; i++)
		e = load_table(loader, i, diag);
	if (e != OK)
		return e;
	if (loader->rest.len != 0 || loader->stamp.rows != stamp->rows ||
	    loader->stamp.bytes != stamp->bytes ||
	    memcmp(loader->stamp.hash, stamp->hash, SHA256_SIZE) != 0)
		return err_set(diag, ERR_CORRUPT,
		    "the rows of the state dump do not match its stamp");
	if (loader->txn == NULL)
		return OK;
	report_progress(loader);
	loader->stamp.index = stamp->index;
	loader->stamp.term = stamp->term;
	return stamp_write(loader->txn, loader->env, &loader->stamp, diag);
}

/* Loads the dump into a new LMDB environment beside the current one and syncs it. */
static enum err
build_new_env(struct store *store, struct loader *loader, const struct store_stamp *stamp,
    struct diag *diag)
{
	struct store_options options = store->options;
	struct store_env env = { 0 };
	enum err e;
	int rc;

	options.sparse = true; /* It is allocated once the old file is deleted. */
	e = env_open(store->next, &options, &env, diag);
	if (e != OK)
		return e;
	loader->env = &env;
	rc = mdb_txn_begin(env.env, NULL, 0, &loader->txn);
	if (rc != 0) {
		e = store_failed(diag, "begin a restore", rc);
		goto out;
	}
	e = load_rows(loader, stamp, diag);
	if (e != OK) {
		mdb_txn_abort(loader->txn);
		goto out;
	}
	rc = mdb_txn_commit(loader->txn);
	e = rc == 0 ? env_sync(&env, &options, diag) : store_failed(diag, "commit a restore", rc);
out:
	buf_fini(&loader->scratch);
	env_close(&env);
	return e == OK ? file_sync_dir(store->next, diag) : e;
}

/* Switches to the new environment with one atomic rename. */
static enum err
swap_files(struct store *store, struct diag *diag)
{
	enum err e;

	env_close(&store->env);
	e = env_adopt_next(store, diag);
	if (e == OK)
		e = env_open(store->db, &store->options, &store->env, diag);
	if (e == OK)
		store_extend_file(store);
	return e;
}

enum err
store_dump_check(struct str dump, struct diag *diag)
{
	struct loader loader;
	struct store_stamp stamp;
	enum err e = store_dump_stamp(dump, &stamp, diag);

	if (e != OK)
		return e;
	loader_init(&loader, dump);
	e = load_rows(&loader, &stamp, diag);
	buf_fini(&loader.scratch);
	return e;
}

enum err
store_restore(struct store *store, struct str dump, struct diag *diag)
{
	unsigned char digest[SHA256_SIZE];
	struct store_stamp stamp;
	struct loader loader;
	enum err e;

	e = store_dump_stamp(dump, &stamp, diag);
	if (e != OK)
		return e;
	sha256_bytes(dump.p, dump.len - SHA256_SIZE, digest);
	if (memcmp(digest, dump.p + dump.len - SHA256_SIZE, SHA256_SIZE) != 0)
		return err_set(diag, ERR_CORRUPT, "the state dump does not match its digest");
	loader_init(&loader, dump);
	loader.store = store;
	report_progress(&loader);
	e = file_remove_tree(store->next, diag);
	if (e == OK)
		e = build_new_env(store, &loader, &stamp, diag);
	if (e == OK) {
		views_pause(store);
		e = swap_files(store, diag);
		views_resume(store);
	} else {
		(void)file_remove_tree(store->next, NULL);
	}
	progress_set(store, (struct store_progress){ STORE_JOB_NONE });
	return e;
}
