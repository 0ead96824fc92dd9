/* The hash chain of the audit log.
 *
 * Each record contains the hash of its predecessor. Retention leaves gaps in
 * that chain, so a record also contains an incremental multiset hash (AdHash,
 * Bellare and Micciancio, 1997) of all records that were stored when it was
 * appended. Records are deleted only while one is appended. The newest record
 * therefore determines exactly which others must exist. */
#include "storage/state/internal.h"

enum { RECORD_USUAL_BYTES = 1024 }; /* Most records fit without a reallocation. */

void
audit_hash(struct value record, unsigned char ret[SHA256_SIZE])
{
	struct value_pair *pairs = mem_alloc((record.len + 1) * sizeof(*pairs));
	struct buf canonical = { 0 };
	size_t n = 0;

	for (uint32_t i = 0; i < record.len; i++)
		if (!value_eq(record.pairs[i].key, value_string_c("hash")))
			pairs[n++] = record.pairs[i];
	buf_reserve(&canonical, RECORD_USUAL_BYTES);
	value_to_msgpack(value_object_sorted(pairs, n), &canonical);
	sha256_bytes(canonical.data, canonical.len, ret);
	buf_fini(&canonical);
	mem_free(pairs);
}

void
audit_sum_add(unsigned char sum[SHA256_SIZE], struct str hash, int sign)
{
	unsigned char digest[SHA256_SIZE];
	unsigned carry = sign < 0; /* two's complement */

	if (hex_decode(hash, digest, sizeof(digest)) != OK)
		return; /* verification reports such a record */
	for (size_t i = 0; i < SHA256_SIZE; i++) {
		carry += sum[i] + (digest[i] ^ (sign < 0 ? 0xffu : 0));
		sum[i] = (unsigned char)carry;
		carry >>= 8;
	}
}

enum err
state_audit_chain_add(struct state_audit_chain *chain, struct value record, struct diag *diag)
{
	char hash[SHA256_HEX_SIZE], sum[SHA256_HEX_SIZE];
	unsigned char digest[SHA256_SIZE];
	struct row_audit row;

	if (record.tag != VALUE_OBJECT)
		return err_set(diag, ERR_CORRUPT, "an audit record is not an object");
	row_audit_read(record, &row);
	audit_hash(record, digest);
	hex_encode(digest, SHA256_SIZE, hash);
	if (!str_eq_c(row.hash, hash))
		return err_set(diag, ERR_CORRUPT,
		    "audit record %llu was altered: it does not match its hash",
		    (unsigned long long)row.number);
	if (strcmp(hash, chain->hash) == 0)
		return OK;
	if (chain->n == 0)
		chain->first = row.number;
	else if (row.number <= chain->last ||
	    (row.number == chain->last + 1 && !str_eq_c(row.previous, chain->hash)))
		return err_set(diag, ERR_CORRUPT,
		    "audit record %llu does not follow record %llu: one of them was replaced",
		    (unsigned long long)row.number, (unsigned long long)chain->last);
	else if (row.number != chain->last + 1 && chain->missing == 0)
		chain->missing = chain->last + 1;
	hex_encode(chain->sum, SHA256_SIZE, sum);
	chain->complete = str_eq_c(row.retained, sum);
	audit_sum_add(chain->sum, row.hash, 1);
	memcpy(chain->hash, hash, sizeof(hash));
	chain->last = row.number;
	chain->n++;
	return OK;
}
