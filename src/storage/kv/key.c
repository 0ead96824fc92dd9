/* Order-preserving encoding of composite keys. Numbers are big-endian. Strings
 * end with a NUL, so "a" sorts before "a b" and parts cannot run together. */
#include "storage/kv/store.h"

void
store_key_add_bytes(struct store_key *key, const void *p, size_t len)
{
	if (key->bad || len > sizeof(key->bytes) - key->len) {
		key->bad = true;
		return;
	}
	if (len > 0)
		memcpy(key->bytes + key->len, p, len);
	key->len = (uint16_t)(key->len + len);
}

void
store_key_add_str(struct store_key *key, struct str part)
{
	if (part.len > 0 && memchr(part.p, '\0', part.len) != NULL)
		key->bad = true;
	store_key_add_bytes(key, part.p, part.len);
	store_key_add_bytes(key, "", 1);
}

static void
add_number(struct store_key *key, uint64_t part, unsigned size)
{
	unsigned char bytes[8];

	for (unsigned i = 0; i < size; i++)
		bytes[i] = (unsigned char)(part >> (8 * (size - 1 - i)));
	store_key_add_bytes(key, bytes, size);
}

void
store_key_add_u64(struct store_key *key, uint64_t part)
{
	add_number(key, part, 8);
}

void
store_key_add_u32(struct store_key *key, uint32_t part)
{
	add_number(key, part, 4);
}

bool
store_key_read_str(struct str *key, struct str *ret_part)
{
	const char *end;

	end = key->len == 0 ? NULL : memchr(key->p, '\0', key->len);
	if (end == NULL)
		return false;
	*ret_part = str_from(key->p, (size_t)(end - key->p));
	*key = str_from(end + 1, key->len - ret_part->len - 1);
	return true;
}

static bool
read_number(struct str *key, unsigned size, uint64_t *ret_part)
{
	uint64_t part = 0;

	if (key->len < size)
		return false;
	for (unsigned i = 0; i < size; i++)
		part = part << 8 | (unsigned char)key->p[i];
	*key = str_from(key->p + size, key->len - size);
	*ret_part = part;
	return true;
}

bool
store_key_read_u64(struct str *key, uint64_t *ret_part)
{
	return read_number(key, 8, ret_part);
}

bool
store_key_read_u32(struct str *key, uint32_t *ret_part)
{
	uint64_t part;

	if (!read_number(key, 4, &part))
		return false;
	*ret_part = (uint32_t)part;
	return true;
}
