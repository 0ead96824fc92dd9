/* Parses JSON Web Keys (JWK; RFC 7517, RFC 7518 section 6, RFC 8037) and PEM
 * public keys for the JWT builtins, with the validation rules of OPA's JOSE
 * library. */
#include "rego/builtin/jwk.h"

#include <assert.h>
#include <openssl/bn.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <openssl/x509.h>

#include "rego/builtin/eval_cache.h"
#include "rego/builtin/encoding.h"
#include "rego/builtin/helpers.h"
#include "rego/builtin/x509.h"

enum {
	KEY_WORK = 1 << 14, /* steps charged per key */
	KEY_BYTES = 4096, /* approximate memory per key */
	NUMBER_BYTES_MAX = JWS_KEY_BITS_MAX / 8,
};

/* The key types and their required fields. "d" is required only for private keys. */
static const struct kind {
	const char *kty, *names[2]; /* public and private type name */
	const char *fields[4];
} kinds[] = {
	{ "RSA", { "rsaPublicKey", "rsaPrivateKey" }, { "d", "e", "n" } },
	{ "EC", { "ecdsaPublicKey", "ecdsaPrivateKey" }, { "crv", "d", "x", "y" } },
	{ "OKP", { "okpPublicKey", "okpPrivateKey" }, { "crv", "d", "x" } },
	{ "oct", { "symmetricKey" }, { "k" } },
};

/* Valid values of "alg" that Regent cannot sign or verify with. */
static const char *const other_algs[] = { "A128CBC-HS256", "A128GCM", "A128GCMKW", "A128KW",
	"A192CBC-HS384", "A192GCM", "A192GCMKW", "A192KW", "A256CBC-HS512", "A256GCM", "A256GCMKW",
	"A256KW", "ECDH-ES", "ECDH-ES+A128KW", "ECDH-ES+A192KW", "ECDH-ES+A256KW", "ES256K",
	"Ed25519", "PBES2-HS256+A128KW", "PBES2-HS384+A192KW", "PBES2-HS512+A256KW", "RSA-OAEP",
	"RSA-OAEP-256", "RSA-OAEP-384", "RSA-OAEP-512", "RSA1_5", "dir", "none" };

/* JWK curve names, their OpenSSL names, and the size of a coordinate. */
static const struct {
	const char *crv, *group;
	size_t bytes;
} curves[] = {
	{ "P-256", "prime256v1", 32 },
	{ "P-384", "secp384r1", 48 },
	{ "P-521", "secp521r1", 66 },
};

static void
key_fini(struct token_key *key)
{
	buf_fini(&key->alg);
	buf_fini(&key->kid);
	buf_fini(&key->secret);
	EVP_PKEY_free(key->key.pkey);
}

void
token_keys_free(struct token_keys *keys)
{
	if (keys == NULL)
		return;
	for (size_t i = 0; i < keys->n; i++)
		key_fini(&keys->items[i]);
	mem_free(keys->items);
	mem_free(keys);
}

static struct token_keys *
keys_new(size_t n)
{
	struct token_keys *keys = mem_zalloc(sizeof(*keys));

	keys->items = mem_calloc(n, sizeof(*keys->items));
	keys->n = n;
	return keys;
}

/* -- fields ---------------------------------------------------------------- */

/* Reads a string field. As in Go, null or a missing field yields "". */
static enum builtin_status
read_text(struct builtin_ctx *ctx, struct value jwk, const char *name, struct str *ret)
{
	const struct value *v = value_object_get_c(jwk, name);

	*ret = v == NULL || v->tag == VALUE_NULL ? STR("") : value_str(*v);
	if (v == NULL || v->tag == VALUE_NULL || v->tag == VALUE_STRING)
		return BUILTIN_OK;
	return builtin_fail(ctx,
	    "failed to decode value for key %s: error reading next value: json: cannot unmarshal "
	    "%s into Go value of type string",
	    name,
	    value_is_number(*v)	  ? "number" :
		value_is_bool(*v) ? "bool" :
				    value_type_name(*v));
}

/* Reads a base64 field in either alphabet, with or without padding. */
static enum builtin_status
read_bytes(struct builtin_ctx *ctx, struct value jwk, const char *name, struct str *ret)
{
	struct buf padded = { 0 }, bytes = { 0 };
	enum builtin_status status;
	struct str text;
	bool url, ok;
	size_t bad;

	status = read_text(ctx, jwk, name, &text);
	if (status != BUILTIN_OK)
		return status;
	url = str_find(text, STR("+"), 0) < 0 && str_find(text, STR("/"), 0) < 0;
	for (size_t i = 0; i < text.len; i++)
		if (text.p[i] != '\n' && text.p[i] != '\r')
			buf_add_byte(&padded, text.p[i]);
	if (!str_ends_with(text, STR("=")) && padded.len % 4 != 0)
		buf_add(&padded, "===", MIN(4 - padded.len % 4, 2));
	ok = base64_read(buf_str(&padded), url, &bytes, &bad);
	*ret = str_from(arena_memdup(ctx->arena, buf_str(&bytes).p, bytes.len), bytes.len);
	buf_fini(&padded);
	buf_fini(&bytes);
	return ok ?
	    BUILTIN_OK :
	    builtin_fail(ctx,
		"failed to decode value for key %s: expected base64 encoded []byte (string)", name);
}

/* Strips the leading zero bytes of a big-endian number. */
static struct str
trim_zeros(struct str s)
{
	while (s.len > 0 && s.p[0] == '\0')
		s = str_tail(s, 1);
	return s;
}

/* -- keys ------------------------------------------------------------------ */

/* Builds a key from the parameters, or returns NULL. Frees `parts`. */
static EVP_PKEY *
build_pkey(const char *type, OSSL_PARAM_BLD *parts, bool private)
{
	EVP_PKEY_CTX *ctx = EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
	OSSL_PARAM *params = OSSL_PARAM_BLD_to_param(parts);
	EVP_PKEY *key = NULL;

	MUST(ctx != NULL && params != NULL);
	if (EVP_PKEY_fromdata_init(ctx) != 1 ||
	    EVP_PKEY_fromdata(ctx, &key, private ? EVP_PKEY_KEYPAIR : EVP_PKEY_PUBLIC_KEY,
		params) != 1)
		key = NULL;
	ERR_clear_error();
	OSSL_PARAM_free(params);
	OSSL_PARAM_BLD_free(parts);
	EVP_PKEY_CTX_free(ctx);
	return key;
}

/* Adds a number to the parameters. The caller frees it after building the key. */
static BIGNUM *
push_number(OSSL_PARAM_BLD *parts, const char *name, struct str bytes)
{
	BIGNUM *n = BN_bin2bn((const unsigned char *)bytes.p, (int)bytes.len, NULL);

	MUST(n != NULL && OSSL_PARAM_BLD_push_BN(parts, name, n) == 1);
	return n;
}

static enum builtin_status
check_rsa(struct builtin_ctx *ctx, struct str n, struct str e)
{
	if (n.len == 0 || e.len == 0)
		return builtin_fail(ctx, "missing \"%s\" value", n.len == 0 ? "n" : "e");
	if ((e.p[e.len - 1] & 1) == 0)
		return builtin_fail(ctx,
		    "invalid rsa public exponent: must be a positive odd integer");
	if (e.len > 8 || (e.len == 8 && (e.p[0] & 0x80) != 0))
		return builtin_fail(ctx, "rsa public exponent too large for this platform");
	if (n.len > NUMBER_BYTES_MAX)
		return builtin_fail(ctx, "the modulus is longer than %d bits", JWS_KEY_BITS_MAX);
	return BUILTIN_OK;
}

static enum builtin_status
read_rsa(struct builtin_ctx *ctx, struct value jwk, struct token_key *key)
{
	struct str n, e, d = { 0 };
	OSSL_PARAM_BLD *parts;
	BIGNUM *numbers[3] = { 0 };
	enum builtin_status status;

	status = read_bytes(ctx, jwk, "e", &e);
	if (status == BUILTIN_OK)
		status = read_bytes(ctx, jwk, "n", &n);
	if (status == BUILTIN_OK && key->private)
		status = read_bytes(ctx, jwk, "d", &d);
	if (status != BUILTIN_OK)
		return status;
	n = trim_zeros(n);
	e = trim_zeros(e);
	status = check_rsa(ctx, n, e);
	if (status != BUILTIN_OK)
		return status;
	if (key->private && (d.len == 0 || d.len > NUMBER_BYTES_MAX))
		return builtin_fail(ctx, "missing \"d\" value");
	if (key->private && value_object_get_c(jwk, "q") == NULL)
		key->error = "missing \"q\" value";
	else if (key->private && value_object_get_c(jwk, "p") == NULL)
		key->error = "missing \"p\" value";
	parts = OSSL_PARAM_BLD_new();
	MUST(parts != NULL);
	numbers[0] = push_number(parts, OSSL_PKEY_PARAM_RSA_N, n);
	numbers[1] = push_number(parts, OSSL_PKEY_PARAM_RSA_E, e);
	if (key->private)
		numbers[2] = push_number(parts, OSSL_PKEY_PARAM_RSA_D, d);
	key->key.pkey = build_pkey("RSA", parts, key->private);
	for (size_t i = 0; i < ARRAY_LEN(numbers); i++)
		BN_clear_free(numbers[i]);
	return key->key.pkey != NULL ? BUILTIN_OK : builtin_fail(ctx, "invalid RSA key");
}

static enum builtin_status
read_point(struct builtin_ctx *ctx, struct value jwk, const char *name, const char *crv,
    size_t bytes, struct str *ret)
{
	enum builtin_status status = read_bytes(ctx, jwk, name, ret);

	if (status == BUILTIN_OK && ret->len != bytes)
		return builtin_fail(ctx, "invalid \"%s\" length (%zu) for curve \"%s\"", name,
		    ret->len, crv);
	return status;
}

static enum builtin_status
read_ecdsa(struct builtin_ctx *ctx, struct value jwk, struct token_key *key)
{
	unsigned char point[1 + 2 * 66] = { 4 }; /* uncompressed */
	struct str crv, x, y, d = { 0 };
	BIGNUM *secret = NULL;
	enum builtin_status status;
	OSSL_PARAM_BLD *parts;
	size_t i = 0;

	status = read_text(ctx, jwk, "crv", &crv);
	if (status != BUILTIN_OK)
		return status;
	while (i < ARRAY_LEN(curves) && !str_eq_c(crv, curves[i].crv))
		i++;
	if (i == ARRAY_LEN(curves))
		return builtin_fail(ctx, "invalid curve algorithm \"" STR_FMT "\"", STR_ARG(crv));
	status = read_point(ctx, jwk, "x", curves[i].crv, curves[i].bytes, &x);
	if (status == BUILTIN_OK)
		status = read_point(ctx, jwk, "y", curves[i].crv, curves[i].bytes, &y);
	if (status == BUILTIN_OK && key->private)
		status = read_point(ctx, jwk, "d", curves[i].crv, curves[i].bytes, &d);
	if (status != BUILTIN_OK)
		return status;
	memcpy(point + 1, x.p, x.len);
	memcpy(point + 1 + x.len, y.p, y.len);
	parts = OSSL_PARAM_BLD_new();
	MUST(parts != NULL &&
	    OSSL_PARAM_BLD_push_utf8_string(parts, OSSL_PKEY_PARAM_GROUP_NAME, curves[i].group,
		0) == 1 &&
	    OSSL_PARAM_BLD_push_octet_string(parts, OSSL_PKEY_PARAM_PUB_KEY, point,
		1 + x.len + y.len) == 1);
	if (key->private)
		secret = push_number(parts, OSSL_PKEY_PARAM_PRIV_KEY, d);
	key->key.pkey = build_pkey("EC", parts, key->private);
	BN_clear_free(secret);
	return key->key.pkey != NULL ?
	    BUILTIN_OK :
	    builtin_fail(ctx, "invalid ECDSA public key: point is not on the curve");
}

static enum builtin_status
read_okp(struct builtin_ctx *ctx, struct value jwk, struct token_key *key)
{
	enum { BYTES = 32 };
	unsigned char public[BYTES];
	struct str crv, x, d = { 0 };
	enum builtin_status status;
	size_t len = BYTES;
	bool signs;

	status = read_text(ctx, jwk, "crv", &crv);
	if (status == BUILTIN_OK)
		status = read_bytes(ctx, jwk, "x", &x);
	if (status == BUILTIN_OK && key->private)
		status = read_bytes(ctx, jwk, "d", &d);
	if (status != BUILTIN_OK)
		return status;
	signs = str_eq_c(crv, "Ed25519");
	if (str_eq_c(crv, "Ed448") || str_eq_c(crv, "X448")) {
		key->error = "invalid curve algorithm";
		return BUILTIN_OK;
	}
	if (!signs && !str_eq_c(crv, "X25519"))
		return builtin_fail(ctx, "invalid curve algorithm \"" STR_FMT "\"", STR_ARG(crv));
	if (x.len != BYTES || (key->private && d.len != BYTES))
		return builtin_fail(ctx, "%s: wrong %s key size", signs ? "ed25519" : "x25519",
		    x.len != BYTES ? "public" : "private");
	if (!signs)
		return BUILTIN_OK; /* X25519 is only for key agreement */
	if (!key->private) {
		key->key.pkey = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL,
		    (const unsigned char *)x.p, x.len);
		return BUILTIN_OK;
	}
	key->key.pkey = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL,
	    (const unsigned char *)d.p, d.len);
	if (key->key.pkey == NULL ||
	    EVP_PKEY_get_raw_public_key(key->key.pkey, public, &len) != 1 ||
	    memcmp(public, x.p, BYTES) != 0)
		key->error = "ed25519: invalid x value given d value";
	return BUILTIN_OK;
}

static enum builtin_status
read_secret(struct builtin_ctx *ctx, struct value jwk, struct token_key *key)
{
	struct str k;
	enum builtin_status status = read_bytes(ctx, jwk, "k", &k);

	if (status != BUILTIN_OK)
		return status;
	if (k.len == 0)
		return builtin_fail(ctx, "missing \"k\" field");
	buf_add_str(&key->secret, k);
	key->key.secret = buf_str(&key->secret);
	return BUILTIN_OK;
}

static bool
is_string_array(struct value list)
{
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++)
		if (list.items[i].tag != VALUE_STRING)
			return false;
	return list.tag == VALUE_ARRAY;
}

/* Validates the "x5c" certificates, which are otherwise unused. */
static enum builtin_status
check_certificates(struct builtin_ctx *ctx, struct value jwk)
{
	const struct value *list = value_object_get_c(jwk, "x5c");
	enum builtin_status status = BUILTIN_OK;

	if (list != NULL && !is_string_array(*list))
		return builtin_fail(ctx,
		    "failed to decode value for key x5c: failed to unmarshal certificate chain");
	for (uint32_t i = 0; list != NULL && i < list->len && status == BUILTIN_OK; i++) {
		struct certificate cert;
		struct buf bytes = { 0 };
		struct der in;
		size_t bad;
		bool ok = base64_read(value_str(list->items[i]), false, &bytes, &bad);

		in = (struct der){ (const unsigned char *)buf_str(&bytes).p, bytes.len };
		if (ok)
			status = certificate_read(ctx, &in, &cert);
		buf_fini(&bytes);
		if (status != BUILTIN_HALT && (!ok || status != BUILTIN_OK || in.len > 0))
			status = builtin_fail(ctx,
			    "failed to decode value for key x5c: failed to decode certificate at "
			    "index %u",
			    i);
	}
	return status;
}

/* Reads the fields common to all key types. */
static enum builtin_status
read_common(struct builtin_ctx *ctx, struct value jwk, struct token_key *key)
{
	static const char *const texts[] = { "kid", "use", "x5t", "x5t#S256", "x5u" };
	const struct value *uses = value_object_get_c(jwk, "key_ops");
	enum builtin_status status = BUILTIN_OK;
	struct str text = { 0 };
	bool known;

	for (size_t i = 0; i < ARRAY_LEN(texts) && status == BUILTIN_OK; i++) {
		status = read_text(ctx, jwk, texts[i], &text);
		if (status == BUILTIN_OK && i == 0)
			buf_add_str(&key->kid, text);
	}
	if (status == BUILTIN_OK && uses != NULL && uses->tag != VALUE_NULL &&
	    !is_string_array(*uses))
		return builtin_fail(ctx,
		    "failed to decode value for key key_ops: expected an array of strings");
	if (status == BUILTIN_OK)
		status = check_certificates(ctx, jwk);
	if (status != BUILTIN_OK || value_object_get_c(jwk, "alg") == NULL)
		return status;
	status = read_text(ctx, jwk, "alg", &text);
	known = status == BUILTIN_OK && jws_alg_find(text) != NULL;
	for (size_t i = 0; i < ARRAY_LEN(other_algs) && !known; i++)
		known = str_eq_c(text, other_algs[i]);
	if (status == BUILTIN_OK && !known)
		return builtin_fail(ctx,
		    "failed to decode value for key alg: invalid key value: \"" STR_FMT
		    "\": invalid key algorithm",
		    STR_ARG(text));
	buf_add_str(&key->alg, text);
	return status;
}

static enum builtin_status
read_key(struct builtin_ctx *ctx, struct value jwk, struct token_key *key)
{
	static enum builtin_status (*const readers[])(struct builtin_ctx *, struct value,
	    struct token_key *) = { read_rsa, read_ecdsa, read_okp, read_secret };
	enum builtin_status status;
	struct str kty;
	size_t kind = 0;

	_Static_assert(ARRAY_LEN(readers) == ARRAY_LEN(kinds), "each key type needs a reader");
	if (!builtin_charge_steps(ctx, KEY_WORK))
		return BUILTIN_HALT;
	if (jwk.tag != VALUE_OBJECT)
		return builtin_fail(ctx,
		    "jwk.Parse: failed to probe data: probe: failed to unmarshal data: expected an "
		    "object");
	status = read_text(ctx, jwk, "kty", &kty);
	if (status != BUILTIN_OK)
		return status;
	while (kind < ARRAY_LEN(kinds) && !str_eq_c(kty, kinds[kind].kty))
		kind++;
	if (kind == ARRAY_LEN(kinds))
		return builtin_fail(ctx, "invalid key type from JSON (" STR_FMT ")", STR_ARG(kty));
	key->private = value_object_get_c(jwk, "d") != NULL && readers[kind] != read_secret;
	key->kind = kinds[kind].names[key->private];
	status = read_common(ctx, jwk, key);
	for (size_t i = 0; i < ARRAY_LEN(kinds[kind].fields) && status == BUILTIN_OK; i++) {
		const char *field = kinds[kind].fields[i];

		if (field != NULL && value_object_get_c(jwk, field) == NULL &&
		    (key->private || strcmp(field, "d") != 0))
			status = builtin_fail(ctx, "required field %s is missing", field);
	}
	return status == BUILTIN_OK ? readers[kind](ctx, jwk, key) : status;
}

EVP_PKEY *
jwk_read_public_key(struct arena *arena, struct value jwk)
{
	struct builtin_ctx ctx = { .arena = arena };
	struct token_key key = { .private = false };
	EVP_PKEY *result = NULL;

	if (read_key(&ctx, jwk, &key) == BUILTIN_OK && !key.private && key.error == NULL) {
		result = key.key.pkey;
		key.key.pkey = NULL;
	}
	key_fini(&key);
	return result;
}

/* -- key sets -- */

enum builtin_status
token_wrap_error(struct builtin_ctx *ctx, const char *prefix, enum builtin_status status)
{
	struct diag inner = ctx->diag;

	return status != BUILTIN_ERROR ? status : builtin_fail(ctx, "%s: %s", prefix, inner.text);
}

enum builtin_status
token_keys_read(struct builtin_ctx *ctx, struct str json, struct token_keys **ret)
{
	enum builtin_status status;
	const struct value *list;
	struct token_keys *keys;
	struct value root;
	size_t i;

	status = builtin_read_json(ctx, json, &root);
	if (status != BUILTIN_OK)
		return token_wrap_error(ctx,
		    "jwk.Parse: failed to parse sole key: jwk.ParseKey: jwk.Parse: failed to probe "
		    "data: probe: failed to unmarshal data",
		    status);
	list = root.tag == VALUE_OBJECT ? value_object_get_c(root, "keys") : NULL;
	if (list != NULL && list->tag != VALUE_ARRAY)
		return builtin_fail(ctx,
		    "jwk.Parse: failed to unmarshal JWK set: failed to decode \"keys\": expected "
		    "an array");
	if (list != NULL && list->len > TOKEN_KEYS_MAX)
		return builtin_fail(ctx,
		    "jwk.Parse: failed to unmarshal JWK set: too many keys in \"keys\" array: max "
		    "%d",
		    TOKEN_KEYS_MAX);
	keys = keys_new(list == NULL ? 1 : list->len);
	for (i = 0; i < keys->n && status == BUILTIN_OK; i++)
		status = read_key(ctx, list == NULL ? root : list->items[i], &keys->items[i]);
	if (status == BUILTIN_OK) {
		*ret = keys;
		return BUILTIN_OK;
	}
	token_keys_free(keys);
	return token_wrap_error(ctx,
	    list == NULL ?
		"jwk.Parse: failed to parse sole key: jwk.ParseKey" :
		arena_printf(ctx->arena,
		    "jwk.Parse: failed to unmarshal JWK set: failed to decode key #%zu in "
		    "\"keys\": jwk.ParseKey",
		    i - 1),
	    status);
}

/* Validates a certificate or public key as Go does. */
static enum builtin_status
check_pem(struct builtin_ctx *ctx, bool is_certificate, struct der in, EVP_PKEY *key)
{
	struct certificate cert;
	enum builtin_status status;
	struct value ignored;
	int64_t kind = X509_KEY_UNKNOWN;

	if (is_certificate) {
		status = certificate_read(ctx, &in, &cert);
		if (status == BUILTIN_OK && in.len > 0)
			status = builtin_fail(ctx, "x509: trailing data");
		return token_wrap_error(ctx, "failed to parse a PEM certificate", status);
	}
	if (!der_next_is(in, DER_SEQUENCE))
		status = der_fail(ctx, in);
	else
		status = public_key(ctx, in, &kind, &ignored);
	if (status == BUILTIN_OK &&
	    (key == NULL ||
		(kind == X509_KEY_UNKNOWN && EVP_PKEY_get_base_id(key) != EVP_PKEY_X25519)))
		status = builtin_fail(ctx, "x509: unknown public key algorithm");
	return token_wrap_error(ctx, "failed to parse a PEM public key", status);
}

/* Reads the key of a certificate or public key block, which must end the text. */
static enum builtin_status
read_pem(struct builtin_ctx *ctx, const struct pem *pem, struct token_keys **ret)
{
	const struct der in = { (const unsigned char *)buf_str(&pem->bytes).p, pem->bytes.len };
	bool is_certificate = str_eq_c(pem->type, "CERTIFICATE");
	const unsigned char *at = in.p;
	enum builtin_status status;
	EVP_PKEY *key = NULL;
	X509 *cert;

	if (pem->rest.len > 0)
		return builtin_fail(ctx, "extra data after a PEM certificate block");
	if (!is_certificate && !str_eq_c(pem->type, "PUBLIC KEY"))
		return builtin_fail(ctx, "failed to extract a Key from the PEM certificate");
	if (is_certificate) {
		cert = d2i_X509(NULL, &at, (long)in.len);
		key = cert == NULL ? NULL : X509_get_pubkey(cert);
		X509_free(cert);
	} else {
		key = d2i_PUBKEY(NULL, &at, (long)in.len);
	}
	ERR_clear_error();
	status = check_pem(ctx, is_certificate, in, key);
	if (status != BUILTIN_OK) {
		EVP_PKEY_free(key);
		return status;
	}
	*ret = keys_new(1);
	(*ret)->items[0].key.pkey = key;
	return BUILTIN_OK;
}

/* Fails for an unusable key, and drops keys whose algorithm is not a signature
 * algorithm. */
static enum builtin_status
select_signature_keys(struct builtin_ctx *ctx, struct token_keys *keys)
{
	size_t n = 0;

	for (size_t i = 0; i < keys->n; i++) {
		struct token_key key = keys->items[i];
		struct str alg = buf_str(&key.alg);

		if (key.error != NULL)
			return builtin_fail(ctx,
			    "jwk.Export: failed to export jwk.Key to raw format: %s", key.error);
		if (alg.len > 0 && jws_alg_find(alg) == NULL)
			continue;
		keys->items[i] = keys->items[n];
		keys->items[n++] = key;
	}
	while (keys->n > n)
		key_fini(&keys->items[--keys->n]);
	return BUILTIN_OK;
}

static void
free_keys(void *keys)
{
	token_keys_free(keys);
}

enum builtin_status
token_keys_find(struct builtin_ctx *ctx, struct str text, const struct token_keys **ret)
{
	struct token_keys *keys = NULL;
	enum builtin_status status;
	struct buf name = { 0 };
	struct pem pem;

	buf_add_byte(&name, 'k');
	buf_add_str(&name, text);
	*ret = cache_find_pattern(ctx, buf_str(&name));
	if (*ret != NULL) {
		buf_fini(&name);
		return BUILTIN_OK;
	}
	if (!builtin_charge_steps(ctx, KEY_WORK + text.len)) {
		status = BUILTIN_HALT;
	} else if (pem_read(text, &pem)) {
		status = read_pem(ctx, &pem, &keys);
		buf_fini(&pem.bytes);
	} else {
		status = token_wrap_error(ctx,
		    "failed to parse a JWK key (set): jwk.ParseString: failed to parse string",
		    token_keys_read(ctx, text, &keys));
		if (status == BUILTIN_OK)
			status = select_signature_keys(ctx, keys);
	}
	if (status == BUILTIN_OK) {
		cache_add_pattern(ctx, buf_str(&name), (struct cached_object){ keys, free_keys },
		    sizeof(*keys) + keys->n * KEY_BYTES + text.len);
		*ret = keys;
	} else {
		token_keys_free(keys);
	}
	buf_fini(&name);
	return status;
}
