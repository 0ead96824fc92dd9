/* Parses PEM private keys (PKCS #1, PKCS #8, SEC 1) and TLS key pairs into the
 * JSON form of Go's types or into JSON Web Keys. */
#include <openssl/bn.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/rsa.h>
#include <openssl/x509.h>

#include "base/jws.h"
#include "rego/builtin/encoding.h"
#include "rego/builtin/x509.h"

enum { KEY_WORK = 1 << 14, KEY_BYTES_MAX = 1 << 16 };

/* Private key encodings, and the Go function that parses each. */
enum form { FORM_NONE, FORM_PKCS1, FORM_PKCS8, FORM_SEC1 };
static const char *const readers[] = { NULL, "ParsePKCS1PrivateKey", "ParsePKCS8PrivateKey",
	"ParseECPrivateKey" };

/* The components of an RSA key in PKCS #1 order, and their JWK names. */
enum { RSA_N, RSA_E, RSA_D, RSA_P, RSA_Q, RSA_DP, RSA_DQ, RSA_QI, RSA_PARTS };
static const char *const rsa_names[RSA_PARTS] = { "n", "e", "d", "p", "q", "dp", "dq", "qi" };

static const struct {
	int type;
	const char *group, *crv; /* crv is NULL if JWK lacks the curve */
} curves[] = {
	{ EVP_PKEY_EC, "secp224r1", NULL },
	{ EVP_PKEY_EC, "prime256v1", "P-256" },
	{ EVP_PKEY_EC, "secp384r1", "P-384" },
	{ EVP_PKEY_EC, "secp521r1", "P-521" },
	{ EVP_PKEY_ED25519, NULL, "Ed25519" },
	{ EVP_PKEY_X25519, NULL, "X25519" },
};

struct private_key {
	enum x509_key_kind kind; /* X509_KEY_UNKNOWN for X25519 */
	struct der parts[RSA_PARTS];
	const char *crv;
	struct der x, y, d; /* curve keys; y only for ECDSA */
};

/* Detects the encoding from the type of the element after the version. */
static enum form
detect_form(struct der in)
{
	struct der body, version;

	if (!der_read(&in, DER_SEQUENCE, &body) || !der_read(&body, DER_INTEGER, &version))
		return FORM_NONE;
	return der_next_is(body, DER_INTEGER) ? FORM_PKCS1 :
	    der_next_is(body, DER_SEQUENCE)   ? FORM_PKCS8 :
	    der_next_is(body, DER_OCTETS)     ? FORM_SEC1 :
						FORM_NONE;
}

/* -- parsing -- */

static enum builtin_status
read_rsa(struct builtin_ctx *ctx, struct der in, struct private_key *ret)
{
	struct der whole = in, body, version;
	bool negative,
	    ok = der_read(&in, DER_SEQUENCE, &body) && der_read(&body, DER_INTEGER, &version);

	ret->kind = X509_KEY_RSA;
	for (size_t i = 0; i < RSA_PARTS && ok; i++)
		ok = der_integer(&body, &ret->parts[i], &negative) && !negative &&
		    ret->parts[i].len <= JWS_KEY_BITS_MAX / 8 + 1;
	if (!ok)
		return der_fail(ctx, whole);
	return body.len == 0 ?
	    BUILTIN_OK :
	    builtin_fail(ctx, "x509: an RSA key of more than two primes is not supported");
}

/* Gets a key parameter, padded to `len` bytes. Returns false if it is missing,
 * as for the point at infinity, or too long, which OpenSSL's parser allows. */
static bool
get_bn_param(struct builtin_ctx *ctx, EVP_PKEY *key, const char *name, size_t len, struct der *ret)
{
	unsigned char *bytes = arena_zalloc(ctx->arena, len);
	BIGNUM *n = NULL;
	bool ok;

	ok = EVP_PKEY_get_bn_param(key, name, &n) == 1 &&
	    BN_bn2binpad(n, bytes, (int)len) == (int)len;
	BN_clear_free(n);
	*ret = (struct der){ bytes, len };
	return ok;
}

/* Returns true if the private scalar is nonzero and below the curve's order. */
static bool
scalar_is_valid(EVP_PKEY *key)
{
	EVP_PKEY_CTX *ctx = EVP_PKEY_CTX_new_from_pkey(NULL, key, NULL);
	bool ok = ctx != NULL && EVP_PKEY_private_check(ctx) == 1;

	EVP_PKEY_CTX_free(ctx);
	return ok;
}

static enum builtin_status
read_ecdsa(struct builtin_ctx *ctx, EVP_PKEY *key, struct private_key *ret)
{
	size_t len = (size_t)(EVP_PKEY_get_bits(key) + 7) / 8;
	bool ok = scalar_is_valid(key) &&
	    get_bn_param(ctx, key, OSSL_PKEY_PARAM_EC_PUB_X, len, &ret->x) &&
	    get_bn_param(ctx, key, OSSL_PKEY_PARAM_EC_PUB_Y, len, &ret->y) &&
	    get_bn_param(ctx, key, OSSL_PKEY_PARAM_PRIV_KEY, len, &ret->d);

	ERR_clear_error();
	ret->kind = X509_KEY_ECDSA;
	return ok ? BUILTIN_OK :
		    builtin_fail(ctx, "x509: invalid elliptic curve private key value");
}

/* Reads an elliptic curve key. OpenSSL derives the public key if it is missing. */
static enum builtin_status
read_curve(struct builtin_ctx *ctx, EVP_PKEY *key, struct private_key *ret)
{
	size_t i = 0, n = 32;
	unsigned char *raw = arena_alloc(ctx->arena, 2 * n);
	char group[64] = "";

	if (EVP_PKEY_get_base_id(key) == EVP_PKEY_EC)
		(void)EVP_PKEY_get_group_name(key, group, sizeof(group), NULL);
	while (i < ARRAY_LEN(curves) &&
	    (curves[i].type != EVP_PKEY_get_base_id(key) ||
		(curves[i].group != NULL && strcmp(curves[i].group, group) != 0)))
		i++;
	if (i == ARRAY_LEN(curves))
		return builtin_fail(ctx, "x509: unknown elliptic curve");
	ret->crv = curves[i].crv;
	if (curves[i].group != NULL)
		return read_ecdsa(ctx, key, ret);
	if (curves[i].type == EVP_PKEY_ED25519)
		ret->kind = X509_KEY_ED25519;
	MUST(EVP_PKEY_get_raw_private_key(key, raw, &n) == 1 && n == 32 &&
	    EVP_PKEY_get_raw_public_key(key, raw + n, &n) == 1);
	ret->d = (struct der){ raw, n };
	ret->x = (struct der){ raw + n, n };
	return BUILTIN_OK;
}

/* Checks the algorithm of a PKCS #8 key and returns the wrapped key. */
static enum builtin_status
unwrap(struct builtin_ctx *ctx, struct der in, struct der *ret, bool *ret_rsa)
{
	static const struct {
		const char *oid;
		size_t len;
	} known[] = { { "\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01", 9 },
		{ "\x2a\x86\x48\xce\x3d\x02\x01", 7 }, { "\x2b\x65\x70", 3 },
		{ "\x2b\x65\x6e", 3 } };
	struct der body, version, algorithm, oid;
	struct value arcs;

	if (!der_read(&in, DER_SEQUENCE, &body) || !der_read(&body, DER_INTEGER, &version) ||
	    !der_read(&body, DER_SEQUENCE, &algorithm) || !der_read(&algorithm, DER_OID, &oid) ||
	    !der_oid(ctx, oid, &arcs) || !der_read(&body, DER_OCTETS, ret))
		return der_fail(ctx, in);
	for (size_t i = 0; i < ARRAY_LEN(known); i++) {
		if (!der_equals(oid, known[i].oid, known[i].len))
			continue;
		*ret_rsa = i == 0;
		return BUILTIN_OK;
	}
	return builtin_fail(ctx,
	    "x509: PKCS#8 wrapping contained private key with unknown algorithm: " STR_FMT,
	    STR_ARG(value_str(der_dotted(ctx, arcs))));
}

static enum builtin_status
read_key(struct builtin_ctx *ctx, struct der in, enum form want, struct private_key *ret)
{
	enum form form = detect_form(in);
	enum builtin_status status = BUILTIN_OK;
	const unsigned char *at = in.p;
	bool rsa = form == FORM_PKCS1;
	struct der inner = in;
	EVP_PKEY *key;

	*ret = (struct private_key){ 0 };
	if (in.len > KEY_BYTES_MAX)
		return builtin_fail(ctx, "x509: the private key is longer than %d bytes",
		    KEY_BYTES_MAX);
	if (!builtin_charge_steps(ctx, KEY_WORK))
		return BUILTIN_HALT;
	if (form == FORM_NONE)
		return der_fail(ctx, in);
	if (form != want)
		return builtin_fail(ctx,
		    "x509: failed to parse private key (use %s instead for this key format)",
		    readers[form]);
	if (form == FORM_PKCS8)
		status = unwrap(ctx, in, &inner, &rsa);
	if (status != BUILTIN_OK)
		return status;
	if (rsa)
		return read_rsa(ctx, inner, ret);
	key = d2i_AutoPrivateKey(NULL, &at, (long)in.len);
	ERR_clear_error();
	if (key == NULL)
		return builtin_fail(ctx, "x509: failed to parse EC private key");
	status = read_curve(ctx, key, ret);
	EVP_PKEY_free(key);
	return status;
}

/* -- conversion to values -- */

static struct value
rsa_value(struct builtin_ctx *ctx, const struct private_key *key)
{
	static const char *const computed[] = { "Dp", "Dq", "Qinv" };
	struct record record, numbers;
	struct list primes = { 0 };

	if (!record_new(ctx, 5, &record) || !record_new(ctx, 4, &numbers))
		return VALUE_NIL;
	list_add(ctx, &primes, der_number(ctx, key->parts[RSA_P]));
	list_add(ctx, &primes, der_number(ctx, key->parts[RSA_Q]));
	for (size_t i = 0; i < ARRAY_LEN(computed); i++)
		record_set(&numbers, computed[i], der_number(ctx, key->parts[RSA_DP + i]));
	record_set(&numbers, "CRTValues", value_array(NULL, 0));
	record_set(&record, "N", der_number(ctx, key->parts[RSA_N]));
	record_set(&record, "E", der_number(ctx, key->parts[RSA_E]));
	record_set(&record, "D", der_number(ctx, key->parts[RSA_D]));
	record_set(&record, "Primes", list_value(&primes));
	record_set(&record, "Precomputed", record_value(&numbers));
	return record_value(&record);
}

/* Returns the JSON form of Go's key type, which is {} for X25519. */
static struct value
key_value(struct builtin_ctx *ctx, const struct private_key *key)
{
	struct record record;

	if (key->kind == X509_KEY_RSA)
		return rsa_value(ctx, key);
	if (key->kind == X509_KEY_ED25519)
		return der_base64(ctx, (struct der){ key->d.p, key->d.len + key->x.len });
	if (key->kind != X509_KEY_ECDSA || !record_new(ctx, 4, &record))
		return value_object_from(NULL, 0);
	record_set(&record, "Curve", value_object_from(NULL, 0));
	record_set(&record, "X", der_number(ctx, key->x));
	record_set(&record, "Y", der_number(ctx, key->y));
	record_set(&record, "D", der_number(ctx, key->d));
	return record_value(&record);
}

static struct value
jwk_bytes(struct builtin_ctx *ctx, struct der bytes)
{
	struct buf text = { 0 };

	jws_encode(str_from((const char *)bytes.p, bytes.len), &text);
	return value_string_c(buf_move(ctx->arena, &text).p);
}

static enum builtin_status
jwk_value(struct builtin_ctx *ctx, const struct private_key *key, struct value *ret)
{
	struct record jwk;

	if (!record_new(ctx, RSA_PARTS + 1, &jwk))
		return BUILTIN_HALT;
	if (key->kind == X509_KEY_RSA) {
		record_set(&jwk, "kty", value_string_c("RSA"));
		for (size_t i = 0; i < RSA_PARTS; i++) {
			struct der n = key->parts[i];

			for (; n.len > 1 && n.p[0] == 0; n.p++)
				n.len--;
			record_set(&jwk, rsa_names[i], jwk_bytes(ctx, n));
		}
		*ret = record_value(&jwk);
		return BUILTIN_OK;
	}
	if (key->crv == NULL)
		return builtin_fail(ctx,
		    "failed to initialize *jwk.ecdsaPrivateKey from *ecdsa.PrivateKey: jwk: failed "
		    "to get algorithm for converting ECDSA private key to JWK");
	record_set(&jwk, "kty", value_string_c(key->y.p != NULL ? "EC" : "OKP"));
	record_set(&jwk, "crv", value_string_c(key->crv));
	record_set(&jwk, "x", jwk_bytes(ctx, key->x));
	record_set(&jwk, "d", jwk_bytes(ctx, key->d));
	if (key->y.p != NULL)
		record_set(&jwk, "y", jwk_bytes(ctx, key->y));
	*ret = record_value(&jwk);
	return BUILTIN_OK;
}

/* -- PEM input -- */

static enum form
form_from_pem_type(struct str type)
{
	return str_eq_c(type, "RSA PRIVATE KEY") ? FORM_PKCS1 :
	    str_eq_c(type, "PRIVATE KEY")	 ? FORM_PKCS8 :
	    str_eq_c(type, "EC PRIVATE KEY")	 ? FORM_SEC1 :
						   FORM_NONE;
}

/* Parses all private keys in a PEM text. With `jwk`, converts only the first,
 * to a JSON Web Key. */
static enum builtin_status
read_keys(struct builtin_ctx *ctx, struct str text, bool jwk, struct list *ret)
{
	enum builtin_status status = BUILTIN_OK;
	struct private_key key;
	struct value v;
	struct pem pem;

	while (status == BUILTIN_OK && ret->n < PEM_BLOCKS_MAX && pem_read(text, &pem)) {
		enum form form = form_from_pem_type(pem.type);

		if (form != FORM_NONE)
			status = read_key(ctx,
			    (struct der){ (unsigned char *)pem.bytes.data, pem.bytes.len }, form,
			    &key);
		if (form != FORM_NONE && status == BUILTIN_OK) {
			v = VALUE_NIL;
			if (!jwk)
				v = key_value(ctx, &key);
			else if (ret->n == 0)
				status = jwk_value(ctx, &key, &v);
			list_add(ctx, ret, v);
		}
		text = pem.rest;
		buf_fini(&pem.bytes);
	}
	return status;
}

/* Returns the decoded text if it is base64, otherwise the text itself. */
static struct str
decode_if_base64(struct str text, struct buf *bytes)
{
	size_t bad;

	return base64_read(text, false, bytes, &bad) ? buf_str(bytes) : text;
}

enum builtin_status
builtin_crypto_parse_private_keys(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	struct buf bytes = { 0 };
	struct list keys = { 0 };
	enum builtin_status status;

	*ret = VALUE_NIL;
	if (args[0].len == 0)
		return BUILTIN_OK;
	if (!builtin_charge_steps(ctx, args[0].len))
		return BUILTIN_HALT;
	status = read_keys(ctx, decode_if_base64(value_str(args[0]), &bytes), false, &keys);
	buf_fini(&bytes);
	*ret = value_array(keys.items, keys.n);
	return status;
}

enum builtin_status
builtin_crypto_x509_parse_rsa_private_key(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	struct str text = value_str(args[0]);
	struct buf bytes = { 0 }, again = { 0 };
	struct list keys = { 0 };
	enum builtin_status status;
	size_t bad;

	if (text.len == 0)
		return builtin_fail(ctx, "input PEM data was empty");
	if (!builtin_charge_steps(ctx, text.len))
		return BUILTIN_HALT;
	if (!str_starts_with(text, STR("-----BEGIN"))) {
		if (!base64_read(text, false, &bytes, &bad)) {
			buf_fini(&bytes);
			return builtin_fail(ctx, "illegal base64 data at input byte %zu", bad);
		}
		text = buf_str(&bytes);
	}
	status = read_keys(ctx, decode_if_base64(text, &again), true, &keys);
	buf_fini(&bytes);
	buf_fini(&again);
	*ret = keys.n == 0 ? VALUE_NIL : keys.items[0];
	return status;
}

/* -- key pairs -- */

/* Appends an operand that is PEM, or decodes it from base64. */
static enum builtin_status
decode_operand(struct builtin_ctx *ctx, struct value operand, struct buf *ret)
{
	size_t bad;

	if (!builtin_charge_steps(ctx, operand.len))
		return BUILTIN_HALT;
	if (str_starts_with(value_str(operand), STR("-----BEGIN "))) {
		buf_add_str(ret, value_str(operand));
		return BUILTIN_OK;
	}
	return base64_read(value_str(operand), false, ret, &bad) ?
	    BUILTIN_OK :
	    builtin_fail(ctx, "illegal base64 data at input byte %zu", bad);
}

/* Reads the certificate chain. `first` receives the leaf's DER. */
static enum builtin_status
read_chain(struct builtin_ctx *ctx, struct str text, struct list *raw, struct buf *first)
{
	bool any = false, key = false;
	struct pem pem;

	if (!str_starts_with(text, STR("-----BEGIN "))) {
		buf_add_str(first, text);
		list_add(ctx, raw,
		    der_base64(ctx, (struct der){ (const unsigned char *)text.p, text.len }));
		return BUILTIN_OK;
	}
	while (raw->n < PEM_BLOCKS_MAX && pem_read(text, &pem)) {
		any = true;
		key |= str_ends_with(pem.type, STR("PRIVATE KEY"));
		if (str_eq_c(pem.type, "CERTIFICATE")) {
			if (raw->n == 0)
				buf_add_str(first, buf_str(&pem.bytes));
			list_add(ctx, raw,
			    der_base64(ctx,
				(struct der){ (unsigned char *)pem.bytes.data, pem.bytes.len }));
		}
		text = pem.rest;
		buf_fini(&pem.bytes);
	}
	if (raw->n > 0)
		return BUILTIN_OK;
	if (!any)
		return builtin_fail(ctx, "tls: failed to find any PEM data in certificate input");
	return builtin_fail(ctx, "tls: failed to find %s",
	    key ?
		"certificate PEM data in certificate input, but did find a private key; PEM inputs "
		"may have been switched" :
		"\"CERTIFICATE\" PEM block in certificate input after skipping PEM blocks of other "
		"types");
}

static enum builtin_status
read_pair_key(struct builtin_ctx *ctx, struct str text, struct private_key *ret)
{
	struct pem pem = { .type = STR("PRIVATE KEY") };
	bool any = false, certificate = false;
	enum builtin_status status;
	struct der der;

	if (!str_starts_with(text, STR("-----BEGIN"))) {
		buf_add_str(&pem.bytes, text);
	} else {
		while (pem_read(text, &pem) && !str_ends_with(pem.type, STR("PRIVATE KEY"))) {
			any = true;
			certificate |= str_eq_c(pem.type, "CERTIFICATE");
			text = pem.rest;
			buf_fini(&pem.bytes);
		}
		if (pem.type.p == NULL)
			return builtin_fail(ctx,
			    !any ?
				"tls: failed to find any PEM data in key input" :
				certificate ?
				"tls: found a certificate rather than a key in the PEM for the "
				"private key" :
				"tls: failed to find PEM block with type ending in \"PRIVATE KEY\" "
				"in key input");
	}
	der = (struct der){ arena_memdup(ctx->arena, buf_str(&pem.bytes).p, pem.bytes.len),
		pem.bytes.len };
	buf_fini(&pem.bytes);
	status = read_key(ctx, der, detect_form(der), ret);
	return status == BUILTIN_ERROR ? builtin_fail(ctx, "tls: failed to parse private key") :
					 status;
}

/* Checks that the private key matches the certificate's public key. */
static enum builtin_status
check_pair(struct builtin_ctx *ctx, const struct certificate *cert, const struct private_key *key)
{
	struct value private = key_value(ctx, key), public = VALUE_NIL;
	const char *const parts[] = { key->kind == X509_KEY_RSA ? "N" : "X",
		key->kind == X509_KEY_RSA ? "E" : "Y" };
	bool ok = true;

	for (size_t i = 0; i < cert->fields.n; i++)
		if (str_eq_c(value_str(cert->fields.pairs[i].key), "PublicKey"))
			public = cert->fields.pairs[i].val;
	if (cert->key_kind == X509_KEY_UNKNOWN || cert->key_kind == X509_KEY_DSA)
		return builtin_fail(ctx, "tls: unknown public key algorithm");
	if ((int64_t)key->kind != cert->key_kind)
		return builtin_fail(ctx, "tls: private key type does not match public key type");
	if (key->kind == X509_KEY_ED25519)
		ok = value_eq(public, der_base64(ctx, key->x));
	for (size_t i = 0; key->kind != X509_KEY_ED25519 && i < 2; i++)
		ok = ok &&
		    value_eq(*value_object_get_c(private, parts[i]),
			*value_object_get_c(public, parts[i]));
	return ok ? BUILTIN_OK : builtin_fail(ctx, "tls: private key does not match public key");
}

static enum builtin_status
read_pair(struct builtin_ctx *ctx, const struct value *args, struct buf texts[3], struct value *ret)
{
	static const char *const nulls[] = { "OCSPStaple", "SignedCertificateTimestamps",
		"SupportedSignatureAlgorithms" };
	struct list chain = { 0 };
	struct certificate cert;
	struct private_key key;
	struct record pair;
	enum builtin_status status;
	struct der first;

	status = decode_operand(ctx, args[0], &texts[0]);
	if (status == BUILTIN_OK)
		status = decode_operand(ctx, args[1], &texts[1]);
	if (status == BUILTIN_OK)
		status = read_chain(ctx, buf_str(&texts[0]), &chain, &texts[2]);
	if (status == BUILTIN_OK)
		status = read_pair_key(ctx, buf_str(&texts[1]), &key);
	first = (struct der){ (const unsigned char *)buf_str(&texts[2]).p, texts[2].len };
	if (status == BUILTIN_OK)
		status = certificate_read(ctx, &first, &cert);
	if (status == BUILTIN_OK && first.len > 0)
		status = builtin_fail(ctx, "x509: trailing data");
	if (status == BUILTIN_OK)
		status = check_pair(ctx, &cert, &key);
	if (status != BUILTIN_OK)
		return status;
	if (!record_new(ctx, 6, &pair))
		return BUILTIN_HALT;
	for (size_t i = 0; i < ARRAY_LEN(nulls); i++)
		record_set(&pair, nulls[i], VALUE_NIL);
	record_set(&pair, "Certificate", list_value(&chain));
	record_set(&pair, "Leaf", certificate_value(ctx, &cert, false));
	record_set(&pair, "PrivateKey", key_value(ctx, &key));
	*ret = record_value(&pair);
	return BUILTIN_OK;
}

enum builtin_status
builtin_crypto_x509_parse_keypair(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	struct buf texts[3] = { 0 };
	enum builtin_status status = read_pair(ctx, args, texts, ret);

	for (size_t i = 0; i < ARRAY_LEN(texts); i++)
		buf_fini(&texts[i]);
	return status;
}
