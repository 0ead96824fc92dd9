/* The crypto.x509.* builtins that parse and verify certificates and parse
 * certificate signing requests (CSR, PKCS #10). */
#include "rego/builtin/x509.h"

#include "rego/builtin/encoding.h"

enum { REQUESTED_MAX = 1000 }; /* extensions per request */

static struct der
der_from_str(struct str s)
{
	return (struct der){ (const unsigned char *)s.p, s.len };
}

/* -- certificates ---------------------------------------------------------- */

struct certificates {
	struct buf bytes; /* the DER that `items` point into */
	struct certificate *items;
	size_t n;
};

static void
certificates_fini(struct certificates *certs)
{
	buf_fini(&certs->bytes);
	mem_free(certs->items);
}

/* Concatenates the DER of all PEM blocks, which must be certificates. */
static enum builtin_status
join_blocks(struct builtin_ctx *ctx, struct str text, struct buf *out)
{
	enum builtin_status status = BUILTIN_OK;
	struct pem pem;

	while (status == BUILTIN_OK && pem_read(text, &pem)) {
		if (str_eq_c(pem.type, "CERTIFICATE"))
			buf_add_str(out, buf_str(&pem.bytes));
		else
			status = builtin_fail(ctx,
			    "PEM block type is '" STR_FMT "', expected CERTIFICATE",
			    STR_ARG(pem.type));
		text = pem.rest;
		buf_fini(&pem.bytes);
	}
	return status;
}

/* Decodes PEM, base64-encoded PEM or base64-encoded DER. */
static enum builtin_status
read_bytes(struct builtin_ctx *ctx, struct str text, struct buf *out)
{
	struct buf bytes = { 0 };
	enum builtin_status status;
	size_t bad;

	if (!builtin_charge_steps(ctx, text.len))
		return BUILTIN_HALT;
	if (str_starts_with(text, STR("-----BEGIN")))
		return join_blocks(ctx, text, out);
	if (!base64_read(text, false, &bytes, &bad)) {
		buf_fini(&bytes);
		return builtin_fail(ctx, "illegal base64 data at input byte %zu", bad);
	}
	if (!str_starts_with(buf_str(&bytes), STR("-----BEGIN"))) {
		*out = bytes;
		return BUILTIN_OK;
	}
	status = join_blocks(ctx, buf_str(&bytes), out);
	buf_fini(&bytes);
	return status;
}

static enum builtin_status
read_certificates(struct builtin_ctx *ctx, struct value text, struct certificates *ret)
{
	enum builtin_status status;
	struct der rest;
	size_t max = 0;

	*ret = (struct certificates){ 0 };
	status = read_bytes(ctx, value_str(text), &ret->bytes);
	rest = der_from_str(buf_str(&ret->bytes));
	while (status == BUILTIN_OK && rest.len > 0) {
		if (ret->n == X509_CERTIFICATES_MAX)
			return builtin_fail(ctx, "more than %d certificates",
			    X509_CERTIFICATES_MAX);
		if (ret->n == max) {
			max = MAX(4, 2 * max);
			ret->items = mem_realloc(ret->items, max * sizeof(*ret->items));
		}
		status = certificate_read(ctx, &rest, &ret->items[ret->n]);
		if (status == BUILTIN_OK)
			ret->n++;
	}
	return status;
}

enum builtin_status
builtin_crypto_x509_parse_certificates(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	struct certificates certs;
	enum builtin_status status = read_certificates(ctx, args[0], &certs);
	struct list list = { 0 };

	for (size_t i = 0; status == BUILTIN_OK && i < certs.n; i++)
		list_add(ctx, &list, certificate_value(ctx, &certs.items[i], true));
	certificates_fini(&certs);
	*ret = value_array(list.items, list.n);
	return status;
}

/* -- verifying ------------------------------------------------------------- */

/* Returns [valid, chain]. A problem with the certificates yields false, not an
 * error. */
static enum builtin_status
verify(struct builtin_ctx *ctx, struct certificates *certs, const struct verify_options *options,
    bool strings, struct value *ret)
{
	struct value *pair = builtin_items(ctx, 2);
	enum builtin_status status = BUILTIN_OK;
	struct list chain = { 0 };

	if (pair == NULL)
		return BUILTIN_HALT;
	if (certs->n >= 2)
		status = certificates_verify(ctx, certs->items, certs->n, options, strings, &chain);
	pair[0] = value_bool(chain.n > 0);
	pair[1] = value_array(chain.items, chain.n);
	*ret = value_array(pair, 2);
	return status;
}

static struct verify_options
options_at(int64_t ns)
{
	int64_t rest = ns % 1000000000;

	rest = rest < 0 ? rest + 1000000000 : rest;
	return (struct verify_options){ .now_s = (ns - rest) / 1000000000, .now_ns = rest };
}

enum builtin_status
builtin_crypto_x509_parse_and_verify_certificates(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	const struct verify_options options = options_at(ctx->now_ns);
	struct certificates certs;
	enum builtin_status status = read_certificates(ctx, args[0], &certs);

	if (status == BUILTIN_ERROR)
		certs.n = 0;
	if (status != BUILTIN_HALT)
		status = verify(ctx, &certs, &options, true, ret);
	certificates_fini(&certs);
	return status;
}

static struct str
unquote(struct value text)
{
	struct str s = value_str(text);

	while (s.len > 0 && s.p[0] == '"')
		s = str_tail(s, 1);
	while (s.len > 0 && s.p[s.len - 1] == '"')
		s.len--;
	return s;
}

/* In the order of Go's ExtKeyUsage constants. */
static const char *const usages[] = { "KeyUsageAny", "KeyUsageServerAuth", "KeyUsageClientAuth",
	"KeyUsageCodeSigning", "KeyUsageEmailProtection", "KeyUsageIPSECEndSystem",
	"KeyUsageIPSECTunnel", "KeyUsageIPSECUser", "KeyUsageTimeStamping", "KeyUsageOCSPSigning",
	"KeyUsageMicrosoftServerGatedCrypto", "KeyUsageNetscapeServerGatedCrypto",
	"KeyUsageMicrosoftCommercialCodeSigning", "KeyUsageMicrosoftKernelCodeSigning" };

static enum builtin_status
read_usages(struct builtin_ctx *ctx, struct value list, uint32_t *ret)
{
	struct buf invalid = { 0 };
	enum builtin_status status = BUILTIN_OK;

	if (list.tag != VALUE_ARRAY && list.tag != VALUE_SET)
		return builtin_fail(ctx, "'KeyUsages' should be an Array or Set");
	for (uint32_t i = 0; i < list.len; i++) {
		struct str name;
		size_t k = 0;

		if (list.items[i].tag != VALUE_STRING)
			continue;
		name = unquote(list.items[i]);
		while (k < ARRAY_LEN(usages) && !str_eq_c(name, usages[k]))
			k++;
		if (k < ARRAY_LEN(usages)) {
			*ret |= 1u << k;
			continue;
		}
		if (invalid.len > 0)
			buf_add_byte(&invalid, ' ');
		buf_add_str(&invalid, name);
	}
	if (invalid.len > 0)
		status = builtin_fail(ctx, "invalid entries for 'KeyUsages' found: [%s]",
		    buf_cstr(&invalid));
	buf_fini(&invalid);
	return status;
}

static enum builtin_status
read_option(struct builtin_ctx *ctx, struct str name, struct value v, struct verify_options *ret)
{
	bool time = str_eq_c(name, "CurrentTime");
	struct verify_options at;
	int64_t n;

	if (str_eq_c(name, "KeyUsages"))
		return read_usages(ctx, v, &ret->usages);
	if (str_eq_c(name, "DNSName")) {
		if (v.tag != VALUE_STRING)
			return builtin_fail(ctx, "'DNSName' should be a string");
		ret->host = unquote(v);
		return BUILTIN_OK;
	}
	/* Go no longer uses MaxConstraintComparisons. Here, fuel limits the
	 * comparisons. */
	if (!time && !str_eq_c(name, "MaxConstraintComparisons"))
		return builtin_fail(ctx, "invalid key option");
	if (!value_is_number(v))
		return builtin_fail(ctx, "'" STR_FMT "' should be a number", STR_ARG(name));
	if (!value_plain_int(v, &n))
		return builtin_fail(ctx, "'" STR_FMT "' should be a valid %s", STR_ARG(name),
		    time ? "int64 number" : "number");
	if (time) {
		at = options_at(n);
		ret->now_s = at.now_s;
		ret->now_ns = at.now_ns;
	}
	return BUILTIN_OK;
}

enum builtin_status
builtin_crypto_x509_parse_and_verify_certificates_with_options(struct builtin_ctx *ctx,
    const struct value *args, struct value *ret)
{
	struct verify_options options = options_at(ctx->now_ns);
	struct certificates certs;
	enum builtin_status status = read_certificates(ctx, args[0], &certs);

	if (status == BUILTIN_ERROR) {
		certs.n = 0;
		status = verify(ctx, &certs, &options, false, ret);
		certificates_fini(&certs);
		return status;
	}
	for (uint32_t i = 0; status == BUILTIN_OK && i < args[1].len; i++)
		if (args[1].pairs[i].key.tag == VALUE_STRING)
			status = read_option(ctx, value_str(args[1].pairs[i].key),
			    args[1].pairs[i].val, &options);
	if (status == BUILTIN_OK)
		status = verify(ctx, &certs, &options, false, ret);
	certificates_fini(&certs);
	return status;
}

/* -- requests -------------------------------------------------------------- */

#define EXTENSION_REQUEST "\x2a\x86\x48\x86\xf7\x0d\x01\x09\x0e"

/* Converts an extension to an attribute. As in Go, the value is the first
 * element after the OID. */
static enum builtin_status
extension_to_attribute(struct builtin_ctx *ctx, struct value extension, struct value *ret)
{
	bool critical = value_object_get_c(extension, "Critical")->tag == VALUE_TRUE;
	struct record pair;

	if (!record_new(ctx, 2, &pair))
		return BUILTIN_HALT;
	record_set(&pair, "Type", *value_object_get_c(extension, "Id"));
	record_set(&pair, "Value",
	    critical ? value_bool(true) : *value_object_get_c(extension, "Value"));
	*ret = record_value(&pair);
	return BUILTIN_OK;
}

/* Parses the requested extensions. Subject alternative names also become
 * separate fields. */
static enum builtin_status
read_extensions(struct builtin_ctx *ctx, struct der in, struct list *extensions, struct list *pairs,
    struct record *fields)
{
	enum builtin_status status = BUILTIN_OK;
	struct value extension, pair, id, uris;
	struct der value;
	bool critical;

	while (in.len > 0 && status == BUILTIN_OK) {
		status = extension_read(ctx, &in, &extension, &value, &critical);
		if (status != BUILTIN_OK)
			return status;
		id = *value_object_get_c(extension, "Id");
		if (extensions->n == REQUESTED_MAX)
			return builtin_fail(ctx, "x509: more than %d extensions are requested",
			    REQUESTED_MAX);
		for (size_t i = 0; i < extensions->n; i++)
			if (value_eq(id, *value_object_get_c(extensions->items[i], "Id")))
				return builtin_fail(ctx,
				    "x509: certificate request contains duplicate requested "
				    "extensions");
		list_add(ctx, extensions, extension);
		if (str_eq_c(value_str(der_dotted(ctx, id)), "2.5.29.17"))
			status = alternative_names(ctx, value, fields, &uris);
		if (status == BUILTIN_OK)
			status = extension_to_attribute(ctx, extension, &pair);
		if (status == BUILTIN_OK)
			list_add(ctx, pairs, pair);
	}
	return status;
}

static enum builtin_status
read_attributes(struct builtin_ctx *ctx, struct der in, struct record *fields)
{
	struct list extensions = { 0 }, attributes = { 0 };
	struct der attribute, oid, set, seq;
	enum builtin_status status = BUILTIN_OK;
	struct record read;
	struct value type;

	while (in.len > 0 && status == BUILTIN_OK) {
		struct list pairs = { 0 }, sets = { 0 };

		if (!der_read(&in, DER_SEQUENCE, &attribute) ||
		    !der_read(&attribute, DER_OID, &oid) || !der_oid(ctx, oid, &type) ||
		    !der_read(&attribute, DER_SET, &set))
			return builtin_fail(ctx, "asn1: structure error");
		if (!der_equals(oid, EXTENSION_REQUEST, 9) || !der_read(&set, DER_SEQUENCE, &seq))
			continue;
		status = read_extensions(ctx, seq, &extensions, &pairs, fields);
		if (!record_new(ctx, 2, &read))
			return BUILTIN_HALT;
		list_add(ctx, &sets, value_array(pairs.items, pairs.n));
		record_set(&read, "Type", type);
		record_set(&read, "Value", list_value(&sets));
		list_add(ctx, &attributes, record_value(&read));
	}
	record_set(fields, "Attributes", list_value(&attributes));
	record_set(fields, "Extensions", list_value(&extensions));
	return status;
}

/* Parses the CertificationRequestInfo: subject, public key and attributes. */
static enum builtin_status
read_request(struct builtin_ctx *ctx, struct der tbs, struct record *fields)
{
	struct der subject, whole, body;
	enum builtin_status status;
	struct value name, key;
	int64_t version, kind;
	unsigned tag;

	if (!der_int(&tbs, DER_INTEGER, &version) || !der_next_is(tbs, DER_SEQUENCE) ||
	    !der_read_any(&tbs, &tag, &subject, &whole))
		return builtin_fail(ctx, "asn1: structure error");
	status = distinguished_name(ctx, subject, true, &name);
	if (status != BUILTIN_OK)
		return status;
	record_set(fields, "Version", value_int(version));
	record_set(fields, "Subject", name);
	record_set(fields, "RawSubject", der_base64(ctx, whole));
	if (!der_next_is(tbs, DER_SEQUENCE) || !der_read_any(&tbs, &tag, &body, &whole))
		return builtin_fail(ctx, "asn1: structure error");
	status = public_key(ctx, whole, &kind, &key);
	if (status != BUILTIN_OK)
		return status;
	record_set(fields, "PublicKeyAlgorithm", value_int(kind));
	record_set(fields, "PublicKey", key);
	record_set(fields, "RawSubjectPublicKeyInfo", der_base64(ctx, whole));
	if (!der_read(&tbs, DER_CONTEXT | DER_CONSTRUCTED, &body))
		return builtin_fail(ctx, "asn1: structure error");
	return read_attributes(ctx, body, fields);
}

static enum builtin_status
parse_request(struct builtin_ctx *ctx, struct der in, struct value *ret)
{
	static const char *const nulls[] = { "DNSNames", "EmailAddresses", "ExtraExtensions",
		"IPAddresses", "URIs" };
	struct der outer, tbs, body, algorithm, signature, whole = in, all;
	enum builtin_status status;
	struct record fields;
	int64_t kind = 0;
	unsigned tag;

	if (!record_new(ctx, 20, &fields))
		return BUILTIN_HALT;
	for (size_t i = 0; i < ARRAY_LEN(nulls); i++)
		record_set(&fields, nulls[i], VALUE_NIL);
	if (!der_next_is(in, DER_SEQUENCE) || !der_read_any(&in, &tag, &outer, &all))
		return der_fail(ctx, whole);
	if (in.len > 0)
		return builtin_fail(ctx, "asn1: syntax error: trailing data");
	if (!der_next_is(outer, DER_SEQUENCE) || !der_read_any(&outer, &tag, &body, &tbs))
		return builtin_fail(ctx, "asn1: structure error");
	status = read_request(ctx, body, &fields);
	if (status != BUILTIN_OK)
		return status;
	if (!der_read(&outer, DER_SEQUENCE, &algorithm) || !der_bits(ctx, &outer, &signature))
		return builtin_fail(ctx, "asn1: structure error");
	status = signature_kind(ctx, algorithm, &kind);
	record_set(&fields, "Raw", der_base64(ctx, all));
	record_set(&fields, "RawTBSCertificateRequest", der_base64(ctx, tbs));
	record_set(&fields, "Signature", der_base64(ctx, signature));
	record_set(&fields, "SignatureAlgorithm", value_int(kind));
	*ret = record_value(&fields);
	return status;
}

enum builtin_status
builtin_crypto_x509_parse_certificate_request(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	struct str text = value_str(args[0]);
	struct buf bytes = { 0 };
	enum builtin_status status = BUILTIN_OK;
	bool request = true;
	struct pem pem;
	size_t bad;

	if (!builtin_charge_steps(ctx, text.len))
		return BUILTIN_HALT;
	if (str_starts_with(text, STR("-----BEGIN CERTIFICATE REQUEST-----")))
		buf_add_str(&bytes, text);
	else if (!base64_read(text, false, &bytes, &bad))
		status = builtin_fail(ctx, "illegal base64 data at input byte %zu", bad);
	if (status == BUILTIN_OK && pem_read(buf_str(&bytes), &pem)) {
		request = str_eq_c(pem.type, "CERTIFICATE REQUEST");
		buf_fini(&bytes);
		bytes = pem.bytes;
	}
	if (!request)
		status = builtin_fail(ctx, "invalid PEM-encoded certificate signing request");
	if (status == BUILTIN_OK)
		status = parse_request(ctx, der_from_str(buf_str(&bytes)), ret);
	buf_fini(&bytes);
	return status;
}
