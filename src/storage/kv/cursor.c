/* Forward and backward prefix scans over a table with LMDB cursors. */
#include "storage/kv/internal.h"

struct store_cursor {
	const struct store *store;
	enum store_table table;
	MDB_cursor *cursor;
	struct store_key prefix;
	MDB_cursor_op step; /* MDB_NEXT or MDB_PREV */
	bool started; /* positioned on a row that was not returned yet */
	bool ended;
};

/* Computes the smallest key above all keys with `prefix`. Returns false if
 * there is none. */
static bool
prefix_upper_bound(const struct store_key *prefix, struct store_key *ret_key)
{
	struct store_key key = *prefix;

	while (key.len > 0 && key.bytes[key.len - 1] == 0xff)
		key.len--;
	if (key.len == 0)
		return false;
	key.bytes[key.len - 1]++;
	*ret_key = key;
	return true;
}

/* Positions the cursor on the first row to return. */
static int
seek_first(struct store_cursor *cursor, const struct store_key *from, bool backward)
{
	const struct store_key *start = from;
	struct store_key upper;
	MDB_val k, v;
	int rc;

	if (start == NULL && backward)
		start = prefix_upper_bound(&cursor->prefix, &upper) ? &upper : NULL;
	else if (start == NULL && cursor->prefix.len > 0)
		start = &cursor->prefix;
	if (start == NULL)
		return mdb_cursor_get(cursor->cursor, &k, &v, backward ? MDB_LAST : MDB_FIRST);
	k = (MDB_val){ start->len, (void *)(uintptr_t)start->bytes };
	rc = stored_row_check_position(mdb_cursor_txn(cursor->cursor), &cursor->store->env,
	    cursor->table, &k);
	if (rc != 0)
		return rc;
	rc = mdb_cursor_get(cursor->cursor, &k, &v, MDB_SET_RANGE);
	if (!backward)
		return rc;
	if (rc == MDB_NOTFOUND)
		return mdb_cursor_get(cursor->cursor, &k, &v, MDB_LAST);
	return rc != 0 ? rc : mdb_cursor_get(cursor->cursor, &k, &v, MDB_PREV);
}

enum err
store_cursor_open(struct store_txn *txn, enum store_table table, const struct store_key *prefix,
    const struct store_key *from, bool backward, struct store_cursor **ret_cursor,
    struct diag *diag)
{
	struct store_cursor *cursor;
	int rc;

	if ((prefix != NULL && prefix->bad) || (from != NULL && (from->bad || from->len == 0)))
		return err_set(diag, ERR_LIMIT, "a key of table %s is too long",
		    store_table_name(table));
	cursor = mem_zalloc(sizeof(*cursor));
	cursor->store = txn->store;
	cursor->table = table;
	if (prefix != NULL)
		cursor->prefix = *prefix;
	cursor->step = backward ? MDB_PREV : MDB_NEXT;
	rc = mdb_cursor_open(txn->txn, txn->store->env.tables[table], &cursor->cursor);
	if (rc == 0) {
		rc = seek_first(cursor, from, backward);
		cursor->started = rc == 0;
		cursor->ended = rc == MDB_NOTFOUND;
	}
	if (rc != 0 && rc != MDB_NOTFOUND) {
		store_cursor_close(cursor);
		return store_read_failed(txn->store, table, rc, diag);
	}
	*ret_cursor = cursor;
	return OK;
}

enum err
store_cursor_next(struct store_cursor *cursor, struct str *ret_key, struct str *ret_value,
    struct diag *diag)
{
	MDB_val k, v;
	int rc = MDB_NOTFOUND;

	if (!cursor->ended)
		rc = mdb_cursor_get(cursor->cursor, &k, &v,
		    cursor->started ? MDB_GET_CURRENT : cursor->step);
	cursor->started = false;
	if (rc == 0)
		rc = stored_row_verify(cursor->table, &k, &v);
	if (rc == 0 &&
	    (k.mv_size < cursor->prefix.len ||
		memcmp(k.mv_data, cursor->prefix.bytes, cursor->prefix.len) != 0))
		rc = MDB_NOTFOUND;
	if (rc == MDB_NOTFOUND) {
		cursor->ended = true;
		return err_set(diag, ERR_NOTFOUND, "no more rows");
	}
	if (rc != 0)
		return store_read_failed(cursor->store, cursor->table, rc, diag);
	*ret_key = str_from(k.mv_data, k.mv_size);
	*ret_value = str_from(v.mv_data, v.mv_size);
	return OK;
}

void
store_cursor_close(struct store_cursor *cursor)
{
	if (cursor == NULL)
		return;
	if (cursor->cursor != NULL)
		mdb_cursor_close(cursor->cursor);
	mem_free(cursor);
}
