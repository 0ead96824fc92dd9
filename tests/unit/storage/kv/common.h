/* Test fixture: stores in temporary directories. */
#pragma once

#include <stdlib.h>
#include <unistd.h>

#include "storage/kv/store.h"
#include "unit/harness.h"

static const struct store_options small = { .map_bytes = 8 << 20 };

static inline char *
temporary_dir(void)
{
	const char *base = getenv("TMPDIR");
	struct buf path = { 0 };

	buf_printf(&path, "%s/regent-store-XXXXXX", base == NULL ? "/tmp" : base);
	(void)buf_cstr(&path);
	assert_non_null(mkdtemp(path.data));
	return buf_take(&path);
}

static inline void
remove_dir(char *dir)
{
	assert_int_equal(file_remove_tree(dir, NULL), OK);
	mem_free(dir);
}

static inline struct store *
open_store(const char *dir)
{
	struct store *store = NULL;
	struct diag diag = { 0 };

	if (store_open(dir, &small, &store, &diag) != OK)
		fail_msg("open: %s", diag.text);
	return store;
}

static inline struct store_key
key_of(const char *text)
{
	struct store_key key = { 0 };

	store_key_add_str(&key, str_from_c(text));
	return key;
}

static inline void
put(struct store_txn *txn, enum store_table table, const char *key, const char *value)
{
	struct store_key k = key_of(key);

	assert_int_equal(store_put(txn, table, &k, str_from_c(value), NULL), OK);
}

/* Commits one row in its own transaction. */
static inline void
put_one(struct store *store, uint64_t index, const char *key, const char *value)
{
	struct store_txn *txn;

	assert_int_equal(store_begin(store, &txn, NULL), OK);
	put(txn, STORE_TARGET, key, value);
	assert_int_equal(store_commit(txn, index, 1, NULL), OK);
}

static inline struct store_stamp
stamp_of(struct store *store)
{
	struct store_stamp stamp;
	struct store_txn *view;

	assert_int_equal(store_view(store, &view, NULL), OK);
	assert_int_equal(store_verify(view, NULL), OK);
	stamp = *store_stamp(view);
	store_abort(view);
	return stamp;
}
