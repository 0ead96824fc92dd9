/* The digest of one row in the change feed. Agents and controllers add up those of a
 * region's rows (a multiset hash), and compare the sums. */
#include "api/wire/wire.h"

#include "base/big_endian.h"
#include "base/sha256.h"

/* A target's status determines these fields, and can change without a publication. */
static bool
is_unversioned(struct str kind, struct value name)
{
	return str_eq_c(kind, "target") &&
	    (value_eq(name, value_string_c("size")) || value_eq(name, value_string_c("takeover")));
}

uint64_t
wire_change_digest(struct str kind, struct str key, struct value row)
{
	unsigned char digest[SHA256_SIZE];
	struct buf bytes = { 0 };

	value_to_msgpack(value_string(kind), &bytes);
	value_to_msgpack(value_string(key), &bytes);
	for (uint32_t i = 0; row.tag == VALUE_OBJECT && i < row.len; i++) {
		if (is_unversioned(kind, row.pairs[i].key))
			continue;
		value_to_msgpack(row.pairs[i].key, &bytes);
		value_to_msgpack(row.pairs[i].val, &bytes);
	}
	sha256_bytes(bytes.data, bytes.len, digest);
	buf_fini(&bytes);
	return bytes_get_u64(digest);
}
