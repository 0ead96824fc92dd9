/* SHA-256 through OpenSSL, and hexadecimal encoding.
 *
 * This uses the deprecated SHA256_* functions because the EVP interface
 * allocates for every digest, which makes short digests about 50% slower. Every
 * command computes several of them. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include "base/sha256.h"

#include <openssl/sha.h>

#include "base/ascii.h"
#include "base/mem.h"

struct sha256 {
	SHA256_CTX ctx;
};

void
sha256_bytes(const void *p, size_t len, unsigned char out[SHA256_SIZE])
{
	struct sha256 sha;

	MUST(SHA256_Init(&sha.ctx) == 1 && SHA256_Update(&sha.ctx, p, len) == 1 &&
	    SHA256_Final(out, &sha.ctx) == 1);
}

void
sha256_hex(const void *p, size_t len, char out[SHA256_HEX_SIZE])
{
	unsigned char digest[SHA256_SIZE];

	sha256_bytes(p, len, digest);
	hex_encode(digest, sizeof(digest), out);
}

struct sha256 *
sha256_new(void)
{
	struct sha256 *sha = mem_alloc(sizeof(*sha));

	MUST(SHA256_Init(&sha->ctx) == 1);
	return sha;
}

void
sha256_add(struct sha256 *sha, const void *p, size_t len)
{
	MUST(SHA256_Update(&sha->ctx, p, len) == 1);
}

void
sha256_finish(struct sha256 *sha, unsigned char out[SHA256_SIZE])
{
	MUST(SHA256_Final(out, &sha->ctx) == 1);
	sha256_free(sha);
}

void
sha256_free(struct sha256 *sha)
{
	mem_free(sha);
}

void
hex_encode(const void *p, size_t len, char *out)
{
	static const char digits[] = "0123456789abcdef";
	const unsigned char *at = p;
	size_t i;

	for (i = 0; i < len; i++) {
		out[2 * i] = digits[at[i] >> 4];
		out[2 * i + 1] = digits[at[i] & 15];
	}
	out[2 * len] = '\0';
}

enum err
hex_decode(struct str hex, void *out, size_t len)
{
	unsigned char *bytes = out;
	size_t i;

	if (hex.len != 2 * len)
		return ERR_SYNTAX;
	for (i = 0; i < len; i++) {
		int high = ascii_hex(hex.p[2 * i]);
		int low = ascii_hex(hex.p[2 * i + 1]);

		if (high < 0 || low < 0)
			return ERR_SYNTAX;
		bytes[i] = (unsigned char)(high << 4 | low);
	}
	return OK;
}
