/* SHA-256 digests and hexadecimal encoding. */
#pragma once

#include <stddef.h>

#include "base/err.h"
#include "base/str.h"

enum {
	SHA256_SIZE = 32,
	SHA256_HEX_SIZE = 2 * SHA256_SIZE + 1, /* including the NUL */
};

struct sha256; /* state of an incremental digest */

/* Computes the digest of `len` bytes. */
void sha256_bytes(const void *p, size_t len, unsigned char out[SHA256_SIZE]);
/* Computes the digest as lowercase hexadecimal, the form that identifies
 * bundles and documents. */
void sha256_hex(const void *p, size_t len, char out[SHA256_HEX_SIZE]);

/* Starts an incremental digest. Release it with sha256_finish() or sha256_free(). */
struct sha256 *sha256_new(void);

/* Adds `len` bytes to the digest. */
void sha256_add(struct sha256 *sha, const void *p, size_t len);
/* Writes the digest and frees `sha`. */
void sha256_finish(struct sha256 *sha, unsigned char out[SHA256_SIZE]);
void sha256_free(struct sha256 *sha); /* Accepts NULL. */

/* Writes lowercase hexadecimal and a NUL. `out` must hold 2 * len + 1 bytes. */
void hex_encode(const void *p, size_t len, char *out);
/* Decodes exactly 2 * len hexadecimal digits, or returns ERR_SYNTAX. */
[[nodiscard]] enum err hex_decode(struct str hex, void *out, size_t len);
