/* Storage encoding of the state's keys, rows (MessagePack) and counters. */
#include <assert.h>

#include "storage/state/internal.h"

/* Keys */

struct store_key
key_from_text(struct str text)
{
	struct store_key key = { 0 };

	store_key_add_str(&key, text);
	return key;
}

struct store_key
key_from_object(const struct state_key *parts)
{
	struct store_key key = { 0 };

	store_key_add_str(&key, parts->region);
	store_key_add_str(&key, parts->space);
	store_key_add_str(&key, parts->kind);
	store_key_add_str(&key, parts->name);
	return key;
}

struct store_key
key_from_version(struct scope scope, uint64_t version)
{
	struct store_key key = key_from_scope(scope);

	store_key_add_u64(&key, version);
	return key;
}

struct store_key
key_from_pair(struct str region, struct str path)
{
	struct store_key key = key_from_text(region);

	store_key_add_str(&key, path);
	return key;
}

struct store_key
key_from_chunk(struct str sha256, uint32_t chunk)
{
	unsigned char digest[SHA256_SIZE];
	struct store_key key = { 0 };
	enum err e = hex_decode(sha256, digest, sizeof(digest));

	assert(e == OK);
	store_key_add_bytes(&key, digest, sizeof(digest));
	store_key_add_u32(&key, chunk);
	return key;
}

/* Rows */

enum { ROW_USUAL_BYTES = 1024 }; /* Most rows fit, which saves four reallocations. */

void
row_encode(struct value row, struct buf *out)
{
	buf_reserve(out, ROW_USUAL_BYTES);
	buf_add_byte(out, STATE_ROW_FORMAT);
	value_to_msgpack(row, out);
}

enum err
row_decode(struct arena *arena, struct str bytes, struct value *ret, struct diag *diag)
{
	static const struct msgpack_limits limits = {
		.bytes = STORE_VALUE_MAX,
		.depth = STATE_DEPTH_MAX + 8,
		.items = STORE_VALUE_MAX,
	};
	enum err e;

	if (bytes.len == 0)
		return err_set(diag, ERR_CORRUPT, "a row is empty");
	if (bytes.p[0] != STATE_ROW_FORMAT)
		return err_set(diag, ERR_CORRUPT,
		    "a row has format %u, but this version supports %d", (unsigned char)bytes.p[0],
		    STATE_ROW_FORMAT);
	e = value_from_msgpack(arena, str_from(bytes.p + 1, bytes.len - 1), &limits, ret, diag);
	if (e != OK && diag != NULL)
		diag->code = ERR_CORRUPT;
	return e == OK ? OK : ERR_CORRUPT;
}

enum err
row_get(struct store_txn *txn, enum store_table table, const struct store_key *key,
    struct arena *arena, struct value *ret, struct diag *diag)
{
	struct str bytes;
	enum err e = store_get(txn, table, key, &bytes, diag);

	return e == OK ? row_decode(arena, bytes, ret, diag) : e;
}

enum err
row_put(struct store_txn *txn, enum store_table table, const struct store_key *key,
    struct value row, struct diag *diag)
{
	struct buf bytes = { 0 };
	enum err e;

	row_encode(row, &bytes);
	if (bytes.len > STATE_ROW_MAX)
		e = err_set(diag, ERR_LIMIT,
		    "a row of table %s would have %zu bytes; the limit is %d",
		    store_table_name(table), bytes.len, STATE_ROW_MAX);
	else
		e = store_put(txn, table, key, buf_str(&bytes), diag);
	buf_fini(&bytes);
	return e;
}

/* The key is the ID followed by the region, so an ID alone is a key prefix. */
enum err
agent_row_find(struct store_txn *txn, enum store_table table, struct str region, struct str id,
    struct arena *arena, struct agent_row *found, struct diag *diag)
{
	const struct store_key prefix = region.len == 0 ? key_from_text(id) :
							  key_from_pair(id, region);
	struct store_cursor *cursor = NULL;
	struct str key, bytes;
	size_t n = 0;
	enum err e = store_cursor_open(txn, table, &prefix, NULL, false, &cursor, diag);

	*found = (struct agent_row){ .row = VALUE_UNDEF };
	while (e == OK && (e = store_cursor_next(cursor, &key, &bytes, diag)) == OK) {
		e = row_decode(arena, bytes, &found->row, diag);
		n++;
		found->key = (struct store_key){ 0 };
		store_key_add_bytes(&found->key, key.p, key.len);
	}
	store_cursor_close(cursor);
	if (e != ERR_NOTFOUND || n == 0)
		return e;
	return n == 1 ?
	    OK :
	    err_set(diag, ERR_CONFLICT,
		"several regions have an agent " STR_FMT ": select one with REGION/" STR_FMT,
		STR_ARG(id), STR_ARG(id));
}

enum err
rows_delete(struct apply *a, enum store_table table, const struct store_key *prefix,
    row_filter_fn *filter, void *data, size_t *ret_n)
{
	struct store_key position = { 0 };
	size_t n = 0;
	enum err e;

	do {
		struct store_cursor *cursor;
		struct str key, bytes;
		bool selected = true;

		e = store_cursor_open(a->txn, table, prefix, position.len == 0 ? NULL : &position,
		    false, &cursor, a->diag);
		if (e != OK)
			return e;
		e = store_cursor_next(cursor, &key, &bytes, a->diag);
		if (e == OK) {
			position = (struct store_key){ 0 };
			store_key_add_bytes(&position, key.p, key.len);
			if (filter != NULL)
				e = filter(data, key, bytes, &selected);
		}
		store_cursor_close(cursor);
		if (e == OK && selected) {
			e = store_delete(a->txn, table, &position, a->diag);
			n++;
		}
		store_key_add_bytes(&position, "", 1); /* smallest greater key */
	} while (e == OK);
	*ret_n = n;
	return e == ERR_NOTFOUND ? OK : e;
}

/* Counters */

enum { COUNTERS_SIZE = 1 + 8 * COUNTER__COUNT + SHA256_SIZE };

enum err
counters_read(struct store_txn *txn, struct counters *ret, struct diag *diag)
{
	struct store_key key = key_from_text(STR("state"));
	struct counters counters = { .n = { [COUNTER_TIMELINE] = 1 } };
	struct str bytes;
	enum err e = store_get(txn, STORE_COUNTER, &key, &bytes, diag);

	if (e != OK && e != ERR_NOTFOUND)
		return e;
	if (e == OK && (bytes.len != COUNTERS_SIZE || bytes.p[0] != STATE_ROW_FORMAT))
		return err_set(diag, ERR_CORRUPT, "the counters row has an unknown format");
	if (e == OK) {
		struct str rest = str_from(bytes.p + 1, bytes.len - 1);

		for (int i = 0; i < COUNTER__COUNT; i++)
			(void)store_key_read_u64(&rest, &counters.n[i]);
		memcpy(counters.audit_hash, rest.p, SHA256_SIZE);
	}
	*ret = counters;
	return OK;
}

enum err
counters_write(struct store_txn *txn, const struct counters *counters, struct diag *diag)
{
	struct store_key key = key_from_text(STR("state"));
	struct store_key bytes = { 0 }; /* used as a big-endian buffer */
	unsigned char format = STATE_ROW_FORMAT;

	store_key_add_bytes(&bytes, &format, 1);
	for (int i = 0; i < COUNTER__COUNT; i++)
		store_key_add_u64(&bytes, counters->n[i]);
	store_key_add_bytes(&bytes, counters->audit_hash, SHA256_SIZE);
	assert(!bytes.bad && bytes.len == COUNTERS_SIZE);
	return store_put(txn, STORE_COUNTER, &key, str_from((const char *)bytes.bytes, bytes.len),
	    diag);
}
