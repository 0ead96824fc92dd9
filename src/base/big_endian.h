/* Big-endian integer encoding, used in files, database keys and messages. */
#pragma once

#include <stdint.h>

#include "base/str.h"

/* Stores `n` in the 8 bytes at `p`. */
static inline void
bytes_put_u64(unsigned char *p, uint64_t n)
{
	for (int i = 7; i >= 0; i--, n >>= 8)
		p[i] = (unsigned char)n;
}

/* Loads a 32-bit integer from `p`. */
static inline uint32_t
bytes_get_u32(const unsigned char *p)
{
	return (uint32_t)p[0] << 24 | (uint32_t)p[1] << 16 | (uint32_t)p[2] << 8 | p[3];
}

/* Loads a 64-bit integer from `p`. */
static inline uint64_t
bytes_get_u64(const unsigned char *p)
{
	return (uint64_t)bytes_get_u32(p) << 32 | bytes_get_u32(p + 4);
}

/* Appends `n` as 8 bytes. */
static inline void
buf_add_u64(struct buf *buf, uint64_t n)
{
	unsigned char bytes[8];

	bytes_put_u64(bytes, n);
	buf_add(buf, bytes, sizeof(bytes));
}

/* Appends `n` as 4 bytes. */
static inline void
buf_add_u32(struct buf *buf, uint32_t n)
{
	unsigned char bytes[8];

	bytes_put_u64(bytes, n);
	buf_add(buf, bytes + 4, 4);
}
