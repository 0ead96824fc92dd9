/* Parses X.509 certificates, names and public keys (RFC 5280) into the JSON
 * form of Go's crypto/x509 types. */
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/x509.h>

#include "rego/builtin/x509.h"

enum { FIELDS = 64, CERTIFICATE_WORK = 1 << 12 };

/* -- names ----------------------------------------------------------------- */

/* The name attributes 2.5.4.N. Each is a single string or a list. */
static const struct {
	int arc;
	const char *name;
	bool one;
} attributes[] = {
	{ 3, "CommonName", true },
	{ 5, "SerialNumber", true },
	{ 6, "Country", false },
	{ 7, "Locality", false },
	{ 8, "Province", false },
	{ 9, "StreetAddress", false },
	{ 10, "Organization", false },
	{ 11, "OrganizationalUnit", false },
	{ 17, "PostalCode", false },
};

static enum builtin_status
read_attribute(struct builtin_ctx *ctx, struct der *set, bool any, struct record *ret)
{
	const char *error = NULL;
	struct der pair, oid, text;
	struct value type, value;
	unsigned tag;

	if (!der_read(set, DER_SEQUENCE, &pair))
		return builtin_fail(ctx, "x509: invalid RDNSequence: invalid attribute");
	if (!der_read(&pair, DER_OID, &oid) || !der_oid(ctx, oid, &type))
		return builtin_fail(ctx, "x509: invalid RDNSequence: invalid attribute type");
	if (!der_read_any(&pair, &tag, &text, NULL))
		return builtin_fail(ctx, "x509: invalid RDNSequence: invalid attribute value");
	if (any && tag >= DER_CONSTRUCTED)
		value = VALUE_NIL;
	else if (!der_text(ctx, tag, text, &value, &error))
		return builtin_fail(ctx, "x509: invalid RDNSequence: invalid attribute value: %s",
		    error);
	if (!record_new(ctx, 2, ret))
		return BUILTIN_HALT;
	record_set(ret, "Type", type);
	record_set(ret, "Value", value);
	return BUILTIN_OK;
}

enum builtin_status
distinguished_name(struct builtin_ctx *ctx, struct der body, bool any, struct value *ret)
{
	struct list lists[ARRAY_LEN(attributes)] = { 0 }, names = { 0 };
	struct record name, pair;
	enum builtin_status status;
	struct der set;

	if (!record_new(ctx, ARRAY_LEN(attributes) + 2, &name))
		return BUILTIN_HALT;
	for (size_t i = 0; i < ARRAY_LEN(attributes); i++)
		record_set(&name, attributes[i].name,
		    attributes[i].one ? value_string_c("") : VALUE_NIL);
	while (body.len > 0) {
		if (!der_read(&body, DER_SET, &set))
			return builtin_fail(ctx, "x509: invalid RDNSequence");
		while (set.len > 0) {
			status = read_attribute(ctx, &set, any, &pair);
			if (status != BUILTIN_OK)
				return status;
			struct value type = pair.pairs[0].val;
			struct value text = pair.pairs[1].val;

			list_add(ctx, &names, record_value(&pair));
			for (size_t i = 0; i < ARRAY_LEN(attributes); i++) {
				if (text.tag != VALUE_STRING || type.len != 4 ||
				    type.items[0].i != 2 || type.items[1].i != 5 ||
				    type.items[2].i != 4 || type.items[3].i != attributes[i].arc)
					continue;
				list_add(ctx, &lists[i], text);
				record_set(&name, attributes[i].name,
				    attributes[i].one ? text : list_value(&lists[i]));
			}
		}
	}
	record_set(&name, "Names", list_value(&names));
	record_set(&name, "ExtraNames", VALUE_NIL);
	*ret = record_value(&name);
	return BUILTIN_OK;
}

/* -- algorithms and keys --------------------------------------------------- */

#define OID(bytes) bytes, sizeof(bytes) - 1

/* Signature algorithm OIDs and their values in Go. */
static const struct {
	const char *oid;
	size_t len;
	int64_t kind;
} signatures[] = {
	{ OID("\x2a\x86\x48\x86\xf7\x0d\x01\x01\x04"), 2 }, /* MD5, RSA */
	{ OID("\x2a\x86\x48\x86\xf7\x0d\x01\x01\x05"), 3 }, /* SHA-1, RSA */
	{ OID("\x2b\x0e\x03\x02\x1d"), 3 },
	{ OID("\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0b"), X509_SHA256_RSA },
	{ OID("\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0c"), 5 },
	{ OID("\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0d"), X509_SHA512_RSA },
	{ OID("\x2a\x86\x48\xce\x38\x04\x03"), 7 }, /* DSA */
	{ OID("\x60\x86\x48\x01\x65\x03\x04\x03\x02"), 8 },
	{ OID("\x2a\x86\x48\xce\x3d\x04\x01"), X509_ECDSA_SHA1 },
	{ OID("\x2a\x86\x48\xce\x3d\x04\x03\x02"), 10 },
	{ OID("\x2a\x86\x48\xce\x3d\x04\x03\x03"), 11 },
	{ OID("\x2a\x86\x48\xce\x3d\x04\x03\x04"), 12 },
	{ OID("\x2b\x65\x70"), X509_ED25519 },
};

/* Identifies the RSA-PSS parameters that Go supports: one hash for the message
 * and the mask, and a salt of the hash's length. */
static int64_t
pss_kind(struct der params)
{
	static const unsigned char sha2[] = { 0x60, 0x86, 0x48, 0x01, 0x65, 0x03, 0x04, 0x02 };
	static const unsigned char salts[] = { 0, 32, 48, 64 };
	struct der seq, tagged, hash, oid, mask, inner, mask_oid;
	int64_t salt = 20;
	unsigned which;

	if (!der_read(&params, DER_SEQUENCE, &seq) ||
	    !der_read(&seq, DER_CONTEXT | DER_CONSTRUCTED, &tagged) ||
	    !der_read(&tagged, DER_SEQUENCE, &hash) || !der_read(&hash, DER_OID, &oid) ||
	    !der_read(&seq, DER_CONTEXT | DER_CONSTRUCTED | 1, &tagged) ||
	    !der_read(&tagged, DER_SEQUENCE, &mask) || !der_read(&mask, DER_OID, &inner) ||
	    !der_equals(inner, "\x2a\x86\x48\x86\xf7\x0d\x01\x01\x08", 9) ||
	    !der_read(&mask, DER_SEQUENCE, &inner) || !der_read(&inner, DER_OID, &mask_oid) ||
	    !der_equals(mask_oid, oid.p, oid.len))
		return X509_SIGNATURE_UNKNOWN;
	if (der_read(&seq, DER_CONTEXT | DER_CONSTRUCTED | 2, &tagged) &&
	    !der_int(&tagged, DER_INTEGER, &salt))
		return X509_SIGNATURE_UNKNOWN;
	if (seq.len > 0 || oid.len != sizeof(sha2) + 1 || memcmp(oid.p, sha2, sizeof(sha2)) != 0)
		return X509_SIGNATURE_UNKNOWN;
	which = oid.p[sizeof(sha2)];
	return which >= 1 && which <= 3 && salt == salts[which] ? 12 + (int64_t)which :
								  X509_SIGNATURE_UNKNOWN;
}

/* Parses an AlgorithmIdentifier into its OID and raw parameters. */
static enum builtin_status
read_algorithm(struct builtin_ctx *ctx, struct der body, struct der *ret_oid,
    struct der *ret_params)
{
	struct value arcs;
	struct der inner;
	unsigned tag;

	if (!der_read(&body, DER_OID, ret_oid) || !der_oid(ctx, *ret_oid, &arcs))
		return builtin_fail(ctx, "x509: malformed OID");
	*ret_params = body;
	if (body.len > 0 && !der_read_any(&body, &tag, &inner, ret_params))
		return builtin_fail(ctx, "x509: malformed parameters");
	return BUILTIN_OK;
}

enum builtin_status
signature_kind(struct builtin_ctx *ctx, struct der body, int64_t *ret)
{
	struct der oid, params;
	enum builtin_status status = read_algorithm(ctx, body, &oid, &params);

	if (status != BUILTIN_OK)
		return status;
	*ret = X509_SIGNATURE_UNKNOWN;
	if (der_equals(oid, OID("\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a")))
		*ret = pss_kind(params);
	for (size_t i = 0; i < ARRAY_LEN(signatures); i++)
		if (der_equals(oid, signatures[i].oid, signatures[i].len))
			*ret = signatures[i].kind;
	if (*ret == X509_ED25519 && params.len > 0)
		*ret = X509_SIGNATURE_UNKNOWN;
	return BUILTIN_OK;
}

void
record_set_point(struct builtin_ctx *ctx, struct record *record, struct der point)
{
	size_t half = point.len / 2; /* rounding down drops the format byte */

	record_set(record, "Curve", value_object_from(NULL, 0));
	record_set(record, "X", der_number(ctx, (struct der){ point.p + 1, half }));
	record_set(record, "Y", der_number(ctx, (struct der){ point.p + 1 + half, half }));
}

static enum builtin_status
rsa_key(struct builtin_ctx *ctx, struct der params, struct der bits, struct record *key)
{
	bool n_negative, e_negative;
	struct der seq, n, e;

	if (!der_equals(params, "\x05\x00", 2))
		return builtin_fail(ctx, "x509: RSA key missing NULL parameters");
	if (!der_read(&bits, DER_SEQUENCE, &seq))
		return builtin_fail(ctx, "x509: invalid RSA public key");
	if (!der_integer(&seq, &n, &n_negative))
		return builtin_fail(ctx, "x509: invalid RSA modulus");
	if (!der_integer(&seq, &e, &e_negative) || e.len > 8)
		return builtin_fail(ctx, "x509: invalid RSA public exponent");
	if (n_negative || der_equals(n, "\0", 1))
		return builtin_fail(ctx, "x509: RSA modulus is not a positive number");
	if (e_negative || der_equals(e, "\0", 1))
		return builtin_fail(ctx, "x509: RSA public exponent is not a positive number");
	record_set(key, "N", der_number(ctx, n));
	record_set(key, "E", der_number(ctx, e));
	return BUILTIN_OK;
}

/* Parses an ECDSA key. OpenSSL checks that the point is on the curve. */
static enum builtin_status
ecdsa_key(struct builtin_ctx *ctx, struct der whole, struct der params, struct der bits,
    struct record *key)
{
	static const struct {
		const char *oid;
		size_t len;
	} curves[] = { { OID("\x2b\x81\x04\x00\x21") }, { OID("\x2a\x86\x48\xce\x3d\x03\x01\x07") },
		{ OID("\x2b\x81\x04\x00\x22") }, { OID("\x2b\x81\x04\x00\x23") } };
	const unsigned char *at = whole.p;
	bool known = false;
	EVP_PKEY *pkey;
	struct der oid;

	if (!der_read(&params, DER_OID, &oid))
		return builtin_fail(ctx, "x509: invalid ECDSA parameters");
	for (size_t i = 0; i < ARRAY_LEN(curves); i++)
		known |= der_equals(oid, curves[i].oid, curves[i].len);
	if (!known)
		return builtin_fail(ctx, "x509: unsupported elliptic curve");
	pkey = bits.len > 0 && bits.p[0] == 4 ? d2i_PUBKEY(NULL, &at, (long)whole.len) : NULL;
	EVP_PKEY_free(pkey);
	ERR_clear_error();
	if (pkey == NULL)
		return builtin_fail(ctx, "ecdsa: invalid public key");
	record_set_point(ctx, key, bits);
	return BUILTIN_OK;
}

static enum builtin_status
dsa_key(struct builtin_ctx *ctx, struct der params, struct der bits, struct record *key)
{
	static const char *const names[] = { "P", "Q", "G" };
	struct der seq, n;
	bool negative;

	if (!der_integer(&bits, &n, &negative))
		return builtin_fail(ctx, "x509: invalid DSA public key");
	record_set(key, "Y", der_number(ctx, n));
	if (!der_read(&params, DER_SEQUENCE, &seq))
		return builtin_fail(ctx, "x509: invalid DSA parameters");
	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		if (!der_integer(&seq, &n, &negative))
			return builtin_fail(ctx, "x509: invalid DSA parameters");
		if (negative || der_equals(n, "\0", 1))
			return builtin_fail(ctx, "x509: zero or negative DSA parameter");
		record_set(key, names[i], der_number(ctx, n));
	}
	return BUILTIN_OK;
}

enum builtin_status
public_key(struct builtin_ctx *ctx, struct der whole, int64_t *ret_kind, struct value *ret)
{
	struct der in = whole, body, algorithm, oid, params, bits;
	enum builtin_status status;
	struct record key;

	if (!der_read(&in, DER_SEQUENCE, &body))
		return builtin_fail(ctx, "x509: malformed spki");
	if (!der_read(&body, DER_SEQUENCE, &algorithm))
		return builtin_fail(ctx, "x509: malformed public key algorithm identifier");
	status = read_algorithm(ctx, algorithm, &oid, &params);
	if (status != BUILTIN_OK)
		return status;
	if (!der_bits(ctx, &body, &bits))
		return builtin_fail(ctx, "x509: malformed subjectPublicKey");
	if (!record_new(ctx, 4, &key))
		return BUILTIN_HALT;
	*ret_kind = X509_KEY_UNKNOWN;
	*ret = VALUE_NIL;
	if (der_equals(oid, OID("\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01"))) {
		*ret_kind = X509_KEY_RSA;
		status = rsa_key(ctx, params, bits, &key);
	} else if (der_equals(oid, OID("\x2a\x86\x48\xce\x38\x04\x01"))) {
		*ret_kind = X509_KEY_DSA;
		status = dsa_key(ctx, params, bits, &key);
	} else if (der_equals(oid, OID("\x2a\x86\x48\xce\x3d\x02\x01"))) {
		*ret_kind = X509_KEY_ECDSA;
		status = ecdsa_key(ctx, whole, params, bits, &key);
	} else if (der_equals(oid, OID("\x2b\x65\x70"))) {
		*ret_kind = X509_KEY_ED25519;
		if (params.len != 0)
			return builtin_fail(ctx,
			    "x509: Ed25519 key encoded with illegal parameters");
		if (bits.len != 32)
			return builtin_fail(ctx, "x509: wrong Ed25519 public key size");
		*ret = der_base64(ctx, bits);
	}
	if (status == BUILTIN_OK && key.n > 0)
		*ret = record_value(&key);
	return status;
}

/* -- certificates ---------------------------------------------------------- */

/* Sets Go's zero values for the optional fields. */
static void
set_defaults(struct record *fields)
{
	static const char *const nulls[] = { "AuthorityKeyId", "CRLDistributionPoints", "DNSNames",
		"EmailAddresses", "ExcludedDNSDomains", "ExcludedEmailAddresses",
		"ExcludedIPRanges", "ExcludedURIDomains", "ExtKeyUsage", "Extensions",
		"ExtraExtensions", "IPAddresses", "IssuingCertificateURL", "OCSPServer",
		"PermittedDNSDomains", "PermittedEmailAddresses", "PermittedIPRanges",
		"PermittedURIDomains", "Policies", "PolicyIdentifiers", "PolicyMappings",
		"SubjectKeyId", "URIStrings", "URIs", "UnhandledCriticalExtensions",
		"UnknownExtKeyUsage" };
	static const char *const zeros[] = { "InhibitAnyPolicy", "InhibitPolicyMapping", "KeyUsage",
		"MaxPathLen", "RequireExplicitPolicy" };
	static const char *const flags[] = { "BasicConstraintsValid", "InhibitAnyPolicyZero",
		"InhibitPolicyMappingZero", "IsCA", "MaxPathLenZero", "PermittedDNSDomainsCritical",
		"RequireExplicitPolicyZero" };

	for (size_t i = 0; i < ARRAY_LEN(nulls); i++)
		record_set(fields, nulls[i], VALUE_NIL);
	for (size_t i = 0; i < ARRAY_LEN(zeros); i++)
		record_set(fields, zeros[i], value_int(0));
	for (size_t i = 0; i < ARRAY_LEN(flags); i++)
		record_set(fields, flags[i], value_bool(false));
}

static enum builtin_status
read_name(struct builtin_ctx *ctx, struct der *in, const char *raw, const char *name,
    struct record *fields)
{
	enum builtin_status status;
	struct der body, whole;
	struct value v;
	unsigned tag;

	if (!der_next_is(*in, DER_SEQUENCE) || !der_read_any(in, &tag, &body, &whole))
		return builtin_fail(ctx, "x509: malformed issuer");
	status = distinguished_name(ctx, body, false, &v);
	record_set(fields, raw, der_base64(ctx, whole));
	record_set(fields, name, v);
	return status;
}

static enum builtin_status
read_time(struct builtin_ctx *ctx, struct der *in, const char *name, struct record *fields,
    int64_t *ret)
{
	bool utc = der_next_is(*in, DER_UTC_TIME);
	struct value v;

	if (!utc && !der_next_is(*in, DER_TIME))
		return builtin_fail(ctx, "x509: unsupported time format");
	if (!der_time(ctx, in, ret, &v))
		return builtin_fail(ctx, "x509: malformed %s", utc ? "UTCTime" : "GeneralizedTime");
	record_set(fields, name, v);
	return BUILTIN_OK;
}

/* Parses the version, serial number and signature algorithm. */
static enum builtin_status
read_head(struct builtin_ctx *ctx, struct der *in, struct der algorithm, struct certificate *cert)
{
	struct der tagged, serial, inner;
	enum builtin_status status;
	bool negative;

	cert->version = 1;
	if (der_next_is(*in, DER_CONTEXT | DER_CONSTRUCTED)) {
		if (!der_read(in, DER_CONTEXT | DER_CONSTRUCTED, &tagged) ||
		    !der_int(&tagged, DER_INTEGER, &cert->version) || tagged.len > 0 ||
		    cert->version < 0)
			return builtin_fail(ctx, "x509: malformed version");
		if (cert->version++ > 2)
			return builtin_fail(ctx, "x509: invalid version");
	}
	if (!der_integer(in, &serial, &negative))
		return builtin_fail(ctx, "x509: malformed serial number");
	if (negative)
		return builtin_fail(ctx, "x509: negative serial number");
	if (!der_read(in, DER_SEQUENCE, &inner))
		return builtin_fail(ctx, "x509: malformed signature algorithm identifier");
	if (!der_equals(inner, algorithm.p, algorithm.len))
		return builtin_fail(ctx,
		    "x509: inner and outer signature algorithm identifiers don't match");
	status = signature_kind(ctx, inner, &cert->signature);
	record_set(&cert->fields, "Version", value_int(cert->version));
	record_set(&cert->fields, "SerialNumber", der_number(ctx, serial));
	record_set(&cert->fields, "SignatureAlgorithm", value_int(cert->signature));
	return status;
}

/* Parses the issuer, validity, subject and public key. */
static enum builtin_status
read_identity(struct builtin_ctx *ctx, struct der *in, struct certificate *cert)
{
	struct record *fields = &cert->fields;
	struct der validity, body, key_info;
	enum builtin_status status;
	struct value key;
	unsigned tag;

	status = read_name(ctx, in, "RawIssuer", "Issuer", fields);
	if (status != BUILTIN_OK)
		return status;
	if (!der_read(in, DER_SEQUENCE, &validity))
		return builtin_fail(ctx, "x509: malformed validity");
	status = read_time(ctx, &validity, "NotBefore", fields, &cert->not_before_s);
	if (status == BUILTIN_OK)
		status = read_time(ctx, &validity, "NotAfter", fields, &cert->not_after_s);
	if (status == BUILTIN_OK)
		status = read_name(ctx, in, "RawSubject", "Subject", fields);
	if (status != BUILTIN_OK)
		return status;
	if (!der_next_is(*in, DER_SEQUENCE) || !der_read_any(in, &tag, &body, &key_info))
		return builtin_fail(ctx, "x509: malformed spki");
	status = public_key(ctx, key_info, &cert->key_kind, &key);
	record_set(fields, "RawSubjectPublicKeyInfo", der_base64(ctx, key_info));
	record_set(fields, "PublicKeyAlgorithm", value_int(cert->key_kind));
	record_set(fields, "PublicKey", key);
	return status;
}

/* Parses the unique IDs and the extensions. */
static enum builtin_status
read_rest(struct builtin_ctx *ctx, struct der *in, struct certificate *cert)
{
	struct der ignored, tagged, extensions;

	for (unsigned i = 1; i <= 2 && cert->version > 1; i++)
		if (der_next_is(*in, DER_CONTEXT | i) && !der_read(in, DER_CONTEXT | i, &ignored))
			return builtin_fail(ctx, "x509: malformed %sUniqueID",
			    i == 1 ? "issuer" : "subject");
	if (cert->version < 3 || !der_next_is(*in, DER_CONTEXT | DER_CONSTRUCTED | 3))
		return BUILTIN_OK;
	if (!der_read(in, DER_CONTEXT | DER_CONSTRUCTED | 3, &tagged) ||
	    !der_read(&tagged, DER_SEQUENCE, &extensions))
		return builtin_fail(ctx, "x509: malformed extensions");
	return certificate_extensions(ctx, cert, extensions);
}

enum builtin_status
certificate_read(struct builtin_ctx *ctx, struct der *in, struct certificate *cert)
{
	struct der outer, tbs, body, algorithm, signature;
	enum builtin_status status;
	unsigned tag;

	*cert = (struct certificate){ 0 };
	if (!builtin_charge_steps(ctx, CERTIFICATE_WORK + in->len) ||
	    !record_new(ctx, FIELDS, &cert->fields))
		return BUILTIN_HALT;
	set_defaults(&cert->fields);
	if (!der_next_is(*in, DER_SEQUENCE) || !der_read_any(in, &tag, &outer, &cert->raw))
		return builtin_fail(ctx, "x509: malformed certificate");
	if (!der_next_is(outer, DER_SEQUENCE) || !der_read_any(&outer, &tag, &body, &tbs))
		return builtin_fail(ctx, "x509: malformed tbs certificate");
	if (!der_read(&outer, DER_SEQUENCE, &algorithm))
		return builtin_fail(ctx, "x509: malformed algorithm identifier");
	status = read_head(ctx, &body, algorithm, cert);
	if (status == BUILTIN_OK)
		status = read_identity(ctx, &body, cert);
	if (status == BUILTIN_OK)
		status = read_rest(ctx, &body, cert);
	if (status != BUILTIN_OK)
		return status;
	if (!der_bits(ctx, &outer, &signature))
		return builtin_fail(ctx, "x509: malformed signature");
	record_set(&cert->fields, "Raw", der_base64(ctx, cert->raw));
	record_set(&cert->fields, "RawTBSCertificate", der_base64(ctx, tbs));
	record_set(&cert->fields, "Signature", der_base64(ctx, signature));
	return BUILTIN_OK;
}

struct value
certificate_value(struct builtin_ctx *ctx, const struct certificate *cert, bool strings)
{
	struct value_pair *pairs = arena_array(ctx->arena, cert->fields.n, sizeof(*pairs));
	size_t n = 0;

	for (size_t i = 0; i < cert->fields.n; i++)
		if (strings || !str_eq_c(value_str(cert->fields.pairs[i].key), "URIStrings"))
			pairs[n++] = cert->fields.pairs[i];
	return value_object_from(pairs, n);
}
