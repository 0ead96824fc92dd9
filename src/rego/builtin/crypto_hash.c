/* The crypto.* hash and HMAC builtins (MD5, SHA-1, SHA-2), using OpenSSL. */
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "rego/builtin/helpers.h"

static enum builtin_status
hex_result(struct builtin_ctx *ctx, const unsigned char *bytes, size_t n, struct value *ret)
{
	char *text = arena_alloc(ctx->arena, 2 * n + 1);

	hex_encode(bytes, n, text);
	*ret = value_string(str_from(text, 2 * n));
	return BUILTIN_OK;
}

static enum builtin_status
digest(struct builtin_ctx *ctx, const EVP_MD *md, const struct value *args, struct value *ret)
{
	unsigned char out[EVP_MAX_MD_SIZE];
	unsigned len = 0;

	if (!builtin_charge_steps(ctx, args[0].len))
		return BUILTIN_HALT;
	if (EVP_Digest(args[0].text, args[0].len, out, &len, md, NULL) != 1)
		return builtin_fail(ctx, "the digest is not available");
	return hex_result(ctx, out, len, ret);
}

static enum builtin_status
hmac(struct builtin_ctx *ctx, const EVP_MD *md, const struct value *args, struct value *ret)
{
	unsigned char out[EVP_MAX_MD_SIZE];
	unsigned len = 0;

	if (!builtin_charge_steps(ctx, args[0].len))
		return BUILTIN_HALT;
	if (HMAC(md, args[1].text, (int)args[1].len, (const unsigned char *)args[0].text,
		args[0].len, out, &len) == NULL)
		return builtin_fail(ctx, "the digest is not available");
	return hex_result(ctx, out, len, ret);
}

#define DIGEST(name, impl, md) \
	enum builtin_status builtin_##name(struct builtin_ctx *ctx, const struct value *args, \
	    struct value *ret) \
	{ \
		return impl(ctx, md(), args, ret); \
	}
DIGEST(crypto_md5, digest, EVP_md5)
DIGEST(crypto_sha1, digest, EVP_sha1)
DIGEST(crypto_sha256, digest, EVP_sha256)
DIGEST(crypto_hmac_md5, hmac, EVP_md5)
DIGEST(crypto_hmac_sha1, hmac, EVP_sha1)
DIGEST(crypto_hmac_sha256, hmac, EVP_sha256)
DIGEST(crypto_hmac_sha512, hmac, EVP_sha512)

enum builtin_status
builtin_crypto_hmac_equal(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	UNUSED(ctx);
	return builtin_bool(args[0].len == args[1].len &&
		CRYPTO_memcmp(args[0].text, args[1].text, args[0].len) == 0,
	    ret);
}
