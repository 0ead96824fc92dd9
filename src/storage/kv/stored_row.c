/* Per-row checksums. LMDB has none, and the state hash reveals a damaged row only
 * after the member has used it.
 *
 * Each stored value ends with a CRC-32 of its table, key and value. Dumps, sizes and
 * the state hash exclude it, so it is local to one member's file.
 *
 * A damaged key makes a search miss intact rows. A binary search that it misleads ends
 * next to it, so a key counts as absent only between two intact rows that enclose it. */
#include <zlib.h>

#include "storage/kv/internal.h"

enum { CHECKSUM_SIZE = 4 };

static uint32_t
checksum(enum store_table table, const MDB_val *key, const MDB_val *value)
{
	uLong crc = crc32_z((uLong)table, key->mv_data, key->mv_size);

	/* A null pointer would reset the sum. */
	return (uint32_t)(value->mv_size == 0 ? crc : crc32_z(crc, value->mv_data, value->mv_size));
}

int
stored_row_put(MDB_txn *txn, const struct store_env *env, enum store_table table, MDB_val key,
    MDB_val value, unsigned flags)
{
	uint32_t crc = checksum(table, &key, &value);
	MDB_val room = { value.mv_size + CHECKSUM_SIZE, NULL };
	int rc = mdb_put(txn, env->tables[table], &key, &room, flags | MDB_RESERVE);
	unsigned char *bytes = room.mv_data;

	if (rc != 0)
		return rc;
	if (value.mv_size != 0)
		memcpy(bytes, value.mv_data, value.mv_size);
	for (size_t i = 0; i < CHECKSUM_SIZE; i++)
		bytes[value.mv_size + i] = (unsigned char)(crc >> (24 - 8 * i));
	return 0;
}

int
stored_row_verify(enum store_table table, const MDB_val *key, MDB_val *value)
{
	if (key->mv_size > STORE_KEY_MAX || value->mv_size < CHECKSUM_SIZE ||
	    value->mv_size > STORE_VALUE_MAX + CHECKSUM_SIZE)
		return MDB_CORRUPTED;
	value->mv_size -= CHECKSUM_SIZE;
	return bytes_get_u32((const unsigned char *)value->mv_data + value->mv_size) ==
		checksum(table, key, value) ?
	    0 :
	    MDB_CORRUPTED;
}

/* Moves the cursor, and checks that a row there is intact and on the given side of `key`. */
static int
check_neighbor(MDB_cursor *cursor, enum store_table table, MDB_cursor_op op, const MDB_val *key,
    bool below)
{
	MDB_val k = *key, v;
	int rc = mdb_cursor_get(cursor, &k, &v, op);

	if (rc == 0)
		rc = stored_row_verify(table, &k, &v);
	if (rc == 0 &&
	    (mdb_cmp(mdb_cursor_txn(cursor), mdb_cursor_dbi(cursor), &k, key) < 0) != below)
		rc = MDB_CORRUPTED;
	return rc;
}

/* A cursor that has been used searches differently, so this one is new. */
int
stored_row_check_position(MDB_txn *txn, const struct store_env *env, enum store_table table,
    const MDB_val *key)
{
	MDB_cursor *cursor;
	int rc = mdb_cursor_open(txn, env->tables[table], &cursor);

	if (rc != 0)
		return rc;
	rc = check_neighbor(cursor, table, MDB_SET_RANGE, key, false);
	if (rc == 0 || rc == MDB_NOTFOUND)
		rc = check_neighbor(cursor, table, rc == 0 ? MDB_PREV : MDB_LAST, key, true);
	mdb_cursor_close(cursor);
	return rc == MDB_NOTFOUND ? 0 : rc;
}

int
stored_row_get(MDB_txn *txn, const struct store_env *env, enum store_table table, MDB_val key,
    MDB_val *ret_value)
{
	int rc = mdb_get(txn, env->tables[table], &key, ret_value);

	if (rc != MDB_NOTFOUND)
		return rc == 0 ? stored_row_verify(table, &key, ret_value) : rc;
	rc = stored_row_check_position(txn, env, table, &key);
	return rc == 0 ? MDB_NOTFOUND : rc;
}
