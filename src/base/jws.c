/* Table-driven JWS signing and verification: HMAC, RSA PKCS #1, RSA-PSS, ECDSA
 * and EdDSA. */
#include "base/jws.h"

#include <assert.h>
#include <limits.h>
#include <openssl/bn.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>
#include <openssl/x509.h>

enum jws_kind { JWS_HMAC, JWS_RSA, JWS_PSS, JWS_ECDSA, JWS_EDDSA };

struct jws_alg {
	const char *name;
	enum jws_kind kind;
	const char *digest; /* NULL if built into the algorithm */
	const char *curve; /* required curve, for ECDSA only */
};

static const struct jws_alg algs[] = {
	{ "ES256", JWS_ECDSA, "SHA256", "prime256v1" },
	{ "ES384", JWS_ECDSA, "SHA384", "secp384r1" },
	{ "ES512", JWS_ECDSA, "SHA512", "secp521r1" },
	{ "EdDSA", JWS_EDDSA, NULL, NULL },
	{ "HS256", JWS_HMAC, "SHA256", NULL },
	{ "HS384", JWS_HMAC, "SHA384", NULL },
	{ "HS512", JWS_HMAC, "SHA512", NULL },
	{ "PS256", JWS_PSS, "SHA256", NULL },
	{ "PS384", JWS_PSS, "SHA384", NULL },
	{ "PS512", JWS_PSS, "SHA512", NULL },
	{ "RS256", JWS_RSA, "SHA256", NULL },
	{ "RS384", JWS_RSA, "SHA384", NULL },
	{ "RS512", JWS_RSA, "SHA512", NULL },
};

/* For each kind: OpenSSL's key type, its name in messages, and OPA's
 * verification error. */
static const struct {
	const char *type, *name, *verify_error;
} kinds[] = {
	[JWS_HMAC] = { NULL, "a secret", "invalid HMAC signature" },
	[JWS_RSA] = { "RSA", "an RSA key", "crypto/rsa: verification error" },
	[JWS_PSS] = { "RSA", "an RSA key", "crypto/rsa: verification error" },
	[JWS_ECDSA] = { "EC", "an ECDSA key", "invalid ECDSA signature" },
	[JWS_EDDSA] = { "ED25519", "an Ed25519 key", "invalid EdDSA signature" },
};

const struct jws_alg *
jws_alg_find(struct str name)
{
	for (size_t i = 0; i < ARRAY_LEN(algs); i++)
		if (str_eq_c(name, algs[i].name))
			return &algs[i];
	return NULL;
}

/* -- base64url ------------------------------------------------------------- */

static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
			     "abcdefghijklmnopqrstuvwxyz0123456789-_";

void
jws_encode(struct str bytes, struct buf *out)
{
	const unsigned char *p = (const unsigned char *)bytes.p;

	for (size_t i = 0; i < bytes.len; i += 3) {
		size_t n = MIN(bytes.len - i, 3);
		unsigned word = (unsigned)p[i] << 16;

		if (n > 1)
			word |= (unsigned)p[i + 1] << 8;
		if (n > 2)
			word |= p[i + 2];
		for (size_t k = 0; k <= n; k++)
			buf_add_byte(out, digits[word >> (18 - 6 * k) & 63]);
	}
}

enum err
jws_decode(struct str text, struct buf *out)
{
	size_t before = out->len, bits = 0;
	unsigned word = 0;
	bool ok = text.len % 4 != 1;

	for (size_t i = 0; i < text.len && ok; i++) {
		const char *digit = memchr(digits, text.p[i], sizeof(digits) - 1);

		ok = digit != NULL;
		word = word << 6 | (unsigned)(ok ? digit - digits : 0);
		bits += 6;
		if (bits < 8)
			continue;
		bits -= 8;
		buf_add_byte(out, (char)(word >> bits & 0xff));
	}
	if (ok)
		return OK;
	out->len = before;
	return ERR_SYNTAX;
}

/* -- Keys ------------------------------------------------------------------ */

/* Rejects encrypted keys instead of prompting for a password. */
static int
no_password(char *out, int size, int writing, void *data)
{
	UNUSED(out);
	UNUSED(size);
	UNUSED(writing);
	UNUSED(data);
	return -1;
}

static EVP_PKEY *
read_key(struct str text, bool private_only)
{
	EVP_PKEY *key = NULL;
	X509 *certificate;
	BIO *bio;

	if (text.len == 0)
		return NULL;
	bio = BIO_new_mem_buf(text.p, (int)text.len);
	assert(bio != NULL);
	if (!private_only)
		key = PEM_read_bio_PUBKEY(bio, NULL, no_password, NULL);
	if (key == NULL) {
		(void)BIO_reset(bio);
		key = PEM_read_bio_PrivateKey(bio, NULL, no_password, NULL);
	}
	if (key == NULL && !private_only) {
		(void)BIO_reset(bio);
		certificate = PEM_read_bio_X509(bio, NULL, no_password, NULL);
		if (certificate != NULL)
			key = X509_get_pubkey(certificate);
		X509_free(certificate);
	}
	BIO_free(bio);
	return key;
}

static bool
has_curve(EVP_PKEY *key, const char *curve)
{
	char name[64];

	return EVP_PKEY_get_group_name(key, name, sizeof(name), NULL) == 1 &&
	    strcmp(name, curve) == 0;
}

/* Parses `text` and checks that the key matches the algorithm. */
[[nodiscard]] static enum err
parse_key(const struct jws_alg *alg, struct str text, bool private_only, struct jws_key *ret,
    struct diag *diag)
{
	EVP_PKEY *key;

	if (text.len > JWS_KEY_BYTES_MAX)
		return err_set(diag, ERR_LIMIT, "the key is too long");
	*ret = (struct jws_key){ 0 };
	if (alg->kind == JWS_HMAC) {
		ret->secret = text.len == 0 ? STR("") : text;
		return OK;
	}
	key = read_key(text, private_only);

	if (key == NULL)
		return err_set(diag, ERR_REFUSED, "failed to parse PEM block containing the key");
	if (!EVP_PKEY_is_a(key, kinds[alg->kind].type) ||
	    (alg->curve != NULL && !has_curve(key, alg->curve))) {
		EVP_PKEY_free(key);
		return err_set(diag, ERR_REFUSED, "wrong key type for %s: %s%s%s is required",
		    alg->name, kinds[alg->kind].name, alg->curve == NULL ? "" : " on the curve ",
		    alg->curve == NULL ? "" : alg->curve);
	}
	ret->pkey = key;
	return OK;
}

bool
jws_rsa_is_secure(EVP_PKEY *key)
{
	int bits = EVP_PKEY_get_bits(key);
	BIGNUM *e = NULL;
	bool ok;

	ok = bits >= JWS_KEY_BITS_MIN && bits <= JWS_KEY_BITS_MAX &&
	    EVP_PKEY_get_bn_param(key, OSSL_PKEY_PARAM_RSA_E, &e) == 1 && BN_is_odd(e) &&
	    !BN_is_one(e);
	BN_free(e);
	return ok;
}

/* Returns true if the algorithm can use the key. */
static bool
is_usable(const struct jws_alg *alg, const struct jws_key *key)
{
	const char *type = kinds[alg->kind].type;

	if (type == NULL || key->pkey == NULL)
		return type == NULL && key->secret.p != NULL && key->secret.len <= INT_MAX;
	return EVP_PKEY_is_a(key->pkey, type) &&
	    (strcmp(type, "RSA") != 0 || jws_rsa_is_secure(key->pkey));
}

/* Returns a context for signing or verifying once, or NULL. */
static EVP_MD_CTX *
digest_context_new(const struct jws_alg *alg, EVP_PKEY *key, bool verify, int salt)
{
	const EVP_MD *md = alg->digest == NULL ? NULL : EVP_get_digestbyname(alg->digest);
	EVP_MD_CTX *ctx = EVP_MD_CTX_new();
	EVP_PKEY_CTX *pctx = NULL;
	bool ok;

	assert(ctx != NULL);
	ok = (verify ? EVP_DigestVerifyInit(ctx, &pctx, md, NULL, key) :
		       EVP_DigestSignInit(ctx, &pctx, md, NULL, key)) == 1;
	if (ok && alg->kind == JWS_PSS)
		ok = EVP_PKEY_CTX_set_rsa_padding(pctx, RSA_PKCS1_PSS_PADDING) == 1 &&
		    EVP_PKEY_CTX_set_rsa_pss_saltlen(pctx, salt) == 1;
	if (ok)
		return ctx;
	EVP_MD_CTX_free(ctx);
	return NULL;
}

/* -- ECDSA ---------------------------------------------------------------- */

/* Size of r and s on the largest curve, P-521. */
enum { NUMBER_BITS_MAX = 521, NUMBER_BYTES_MAX = 66 };

static int
number_bytes(EVP_PKEY *key)
{
	return (EVP_PKEY_get_bits(key) + 7) / 8;
}

/* Converts OpenSSL's DER signature at offset `from`, in place, to the r || s
 * form of JWS. */
static bool
from_der(EVP_PKEY *key, struct buf *der, size_t from)
{
	const unsigned char *p = (unsigned char *)der->data + from;
	ECDSA_SIG *sig = d2i_ECDSA_SIG(NULL, &p, (long)(der->len - from));
	unsigned char raw[2 * NUMBER_BYTES_MAX];
	int n = number_bytes(key);
	bool ok;

	if (sig == NULL)
		return false;
	ok = n <= NUMBER_BYTES_MAX && BN_bn2binpad(ECDSA_SIG_get0_r(sig), raw, n) > 0 &&
	    BN_bn2binpad(ECDSA_SIG_get0_s(sig), raw + n, n) > 0;
	ECDSA_SIG_free(sig);
	der->len = from;
	if (ok)
		buf_add(der, raw, 2 * (size_t)n);
	return ok;
}

static bool
to_der(EVP_PKEY *key, bool lax, struct str raw, struct buf *out)
{
	const unsigned char *p = (const unsigned char *)raw.p;
	size_t half = raw.len / 2;
	unsigned char der[160], *at = der;
	ECDSA_SIG *sig;
	BIGNUM *r, *s;
	int len;

	if ((!lax && raw.len != 2 * (size_t)number_bytes(key)) || raw.len > JWS_KEY_BYTES_MAX)
		return false;
	sig = ECDSA_SIG_new();
	r = BN_bin2bn(p, (int)half, NULL);
	s = BN_bin2bn(p + half, (int)(raw.len - half), NULL);
	MUST(sig != NULL && r != NULL && s != NULL && ECDSA_SIG_set0(sig, r, s) == 1);
	if (BN_num_bits(r) > NUMBER_BITS_MAX || BN_num_bits(s) > NUMBER_BITS_MAX) {
		ECDSA_SIG_free(sig);
		return false;
	}
	len = i2d_ECDSA_SIG(sig, NULL);
	assert(len > 0 && (size_t)len <= sizeof(der));
	MUST(i2d_ECDSA_SIG(sig, &at) == len);
	ECDSA_SIG_free(sig);
	buf_add(out, der, (size_t)len);
	return true;
}

/* -- Signing and verification ---------------------------------------------- */

static void
hmac(const struct jws_alg *alg, struct str key, struct str input,
    unsigned char out[EVP_MAX_MD_SIZE], unsigned *ret_len)
{
	MUST(HMAC(EVP_get_digestbyname(alg->digest), key.p, (int)key.len,
		 (const unsigned char *)input.p, input.len, out, ret_len) != NULL);
}

static bool
sign(const struct jws_alg *alg, EVP_PKEY *key, struct str input, struct buf *out)
{
	const unsigned char *p = (const unsigned char *)input.p;
	EVP_MD_CTX *ctx = digest_context_new(alg, key, false, RSA_PSS_SALTLEN_DIGEST);
	size_t from = out->len, len = 0;
	bool ok;

	ok = ctx != NULL && EVP_DigestSign(ctx, NULL, &len, p, input.len) == 1;
	if (ok) {
		buf_reserve(out, len);
		ok = EVP_DigestSign(ctx, (unsigned char *)out->data + from, &len, p, input.len) ==
		    1;
	}
	if (ok) {
		out->len = from + len;
		ok = alg->kind != JWS_ECDSA || from_der(key, out, from);
	}
	EVP_MD_CTX_free(ctx);
	if (!ok)
		out->len = from;
	return ok;
}

enum err
jws_sign_with(const struct jws_alg *alg, const struct jws_key *key, struct str input,
    struct buf *out, struct diag *diag)
{
	unsigned char mac[EVP_MAX_MD_SIZE];
	bool ok = is_usable(alg, key);
	unsigned n;

	if (ok && alg->kind == JWS_HMAC) {
		hmac(alg, key->secret, input, mac, &n);
		buf_add(out, mac, n);
	} else if (ok) {
		ok = sign(alg, key->pkey, input, out);
	}
	ERR_clear_error();
	return ok ? OK : err_set(diag, ERR_REFUSED, "the key cannot sign with %s", alg->name);
}

static bool
verify(const struct jws_alg *alg, EVP_PKEY *key, bool lax, struct str input, struct str signature)
{
	EVP_MD_CTX *ctx = digest_context_new(alg, key, true,
	    lax ? RSA_PSS_SALTLEN_AUTO : RSA_PSS_SALTLEN_DIGEST);
	struct buf der = { 0 };
	bool ok = ctx != NULL;

	if (ok && alg->kind == JWS_ECDSA) {
		ok = to_der(key, lax, signature, &der);
		signature = buf_str(&der);
	}
	ok = ok &&
	    EVP_DigestVerify(ctx, (const unsigned char *)signature.p, signature.len,
		(const unsigned char *)input.p, input.len) == 1;
	EVP_MD_CTX_free(ctx);
	buf_fini(&der);
	return ok;
}

bool
jws_verify_with(const struct jws_alg *alg, const struct jws_key *key, bool lax, struct str input,
    struct str signature)
{
	unsigned char mac[EVP_MAX_MD_SIZE];
	bool ok = is_usable(alg, key);
	unsigned n;

	if (ok && alg->kind == JWS_HMAC) {
		hmac(alg, key->secret, input, mac, &n);
		ok = signature.len == n && CRYPTO_memcmp(signature.p, mac, n) == 0;
	} else if (ok) {
		ok = verify(alg, key->pkey, lax, input, signature);
	}
	ERR_clear_error();
	return ok;
}

enum err
jws_sign(const struct jws_alg *alg, struct str text, struct str input, struct buf *out,
    struct diag *diag)
{
	struct jws_key key;
	enum err e = parse_key(alg, text, true, &key, diag);

	if (e != OK)
		return e;
	e = jws_sign_with(alg, &key, input, out, diag);
	EVP_PKEY_free(key.pkey);
	return e;
}

enum err
jws_verify(const struct jws_alg *alg, struct str text, struct str input, struct str signature,
    struct diag *diag)
{
	struct jws_key key;
	enum err e = parse_key(alg, text, false, &key, diag);
	bool ok;

	if (e != OK)
		return e;
	ok = jws_verify_with(alg, &key, false, input, signature);
	EVP_PKEY_free(key.pkey);
	return ok ? OK :
		    err_set(diag, ERR_REFUSED, "failed to verify JWT signature: %s",
			kinds[alg->kind].verify_error);
}
