/* The store's metadata record (stamp) and its incremental multiset hash of all
 * rows.
 *
 * The hash is the sum, modulo 2^256, of one SHA-256 per row. Removing a row
 * subtracts its digest, so a write costs time proportional to the row, not the
 * table. An attacker who chooses many rows could forge the sum: it detects
 * divergence but does not authenticate. */
#include <assert.h>

#include "storage/kv/internal.h"

void
stamp_encode(const struct store_stamp *stamp, struct buf *out)
{
	buf_add_u32(out, STORE_SCHEMA);
	buf_add_u64(out, stamp->index);
	buf_add_u64(out, stamp->term);
	buf_add_u64(out, stamp->bytes);
	buf_add_u64(out, stamp->rows);
	buf_add(out, stamp->hash, sizeof(stamp->hash));
}

enum err
stamp_decode(struct str bytes, struct store_stamp *ret_stamp, struct diag *diag)
{
	const unsigned char *p = (const unsigned char *)bytes.p;

	if (bytes.len < 4)
		return err_set(diag, ERR_CORRUPT, "the database has no valid metadata record");
	if (bytes_get_u32(p) != STORE_SCHEMA)
		return err_set(diag, ERR_VERSION,
		    "the state has format %u, but this version supports %d",
		    (unsigned)bytes_get_u32(p), STORE_SCHEMA);
	if (bytes.len != STAMP_SIZE)
		return err_set(diag, ERR_CORRUPT, "the state's stamp has %zu bytes, expected %d",
		    bytes.len, STAMP_SIZE);
	ret_stamp->index = bytes_get_u64(p + 4);
	ret_stamp->term = bytes_get_u64(p + 12);
	ret_stamp->bytes = bytes_get_u64(p + 20);
	ret_stamp->rows = bytes_get_u64(p + 28);
	memcpy(ret_stamp->hash, p + 36, SHA256_SIZE);
	return OK;
}

enum err
stamp_write(MDB_txn *txn, const struct store_env *env, const struct store_stamp *stamp,
    struct diag *diag)
{
	struct buf bytes = { 0 };
	MDB_val key = { 5, (void *)(uintptr_t)"stamp" }, value;
	int rc;

	stamp_encode(stamp, &bytes);
	value = (MDB_val){ bytes.len, bytes.data };
	rc = stored_row_put(txn, env, STORE_META, key, value, 0);
	buf_fini(&bytes);
	return rc == 0 ? OK : store_failed(diag, "write the stamp", rc);
}

static void
row_digest(enum store_table table, struct str key, struct str value, struct buf *scratch,
    unsigned char out[SHA256_SIZE])
{
	buf_clear(scratch);
	buf_add_byte(scratch, (char)table);
	buf_add_u32(scratch, (uint32_t)key.len);
	buf_add_str(scratch, key);
	buf_add_str(scratch, value);
	sha256_bytes(scratch->data, scratch->len, out);
}

/* The estimate is identical on every host. It assumes that large values use
 * overflow pages and that other pages are two-thirds full. */
uint64_t
store_row_size(size_t key_len, size_t value_len)
{
	enum { PAGE = 4096, PAGE_HEAD = 16, NODE_HEAD = 10, NODE_MAX = 2040 };
	uint64_t overflow = 0, node = NODE_HEAD + key_len;

	if (node + value_len > NODE_MAX)
		overflow = (PAGE_HEAD + value_len + PAGE - 1) / PAGE * PAGE;
	else
		node += value_len;
	return overflow + MIN(node * 3 / 2, (uint64_t)NODE_MAX);
}

void
stamp_add(struct store_stamp *stamp, enum store_table table, struct str key, struct str value,
    struct buf *scratch)
{
	unsigned char digest[SHA256_SIZE];
	unsigned carry = 0;

	row_digest(table, key, value, scratch, digest);
	for (unsigned i = 0; i < SHA256_SIZE; i++) {
		carry += (unsigned)stamp->hash[i] + digest[i];
		stamp->hash[i] = (unsigned char)carry;
		carry >>= 8;
	}
	stamp->rows++;
	stamp->bytes += store_row_size(key.len, value.len);
}

static void
hash_subtract(unsigned char hash[SHA256_SIZE], const unsigned char part[SHA256_SIZE])
{
	unsigned borrow = 0;

	for (unsigned i = 0; i < SHA256_SIZE; i++) {
		unsigned subtrahend = part[i] + borrow;

		borrow = hash[i] < subtrahend;
		hash[i] = (unsigned char)(hash[i] - subtrahend);
	}
}

void
store_state_hash(const struct store_txn *txn, unsigned char out[SHA256_SIZE])
{
	memcpy(out, txn->stamp.hash, SHA256_SIZE);
	hash_subtract(out, txn->dedup.hash);
}

void
stamp_remove(struct store_stamp *stamp, enum store_table table, struct str key, struct str value,
    struct buf *scratch)
{
	unsigned char digest[SHA256_SIZE];

	row_digest(table, key, value, scratch, digest);
	hash_subtract(stamp->hash, digest);
	assert(stamp->rows > 0);
	stamp->rows--;
	stamp->bytes -= store_row_size(key.len, value.len);
}
