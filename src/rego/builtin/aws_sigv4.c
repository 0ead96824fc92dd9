/* providers.aws.sign_req: signs an http.send request with AWS Signature Version
 * 4 (SigV4).
 *
 * The hash of the canonical request is signed with HMAC-SHA256, using a key
 * derived from the secret, date, region and service. */
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "rego/builtin/time.h"
#include "rego/builtin/uri.h"

/* Credentials and signing scope. */
struct signer {
	struct str service, access_key, secret_key, region, session;
	char day[16], time[32]; /* 20240131 and 20240131T235959Z */
};

/* Headers that are not signed, because proxies may change them. */
static const char *const ignored[] = { "authorization", "user-agent", "x-amzn-trace-id" };

/* -- operands -- */

static enum builtin_status
read_signer(struct builtin_ctx *ctx, struct value config, struct signer *ret)
{
	const struct {
		const char *name;
		struct str *text;
	} fields[] = { { "aws_service", &ret->service }, { "aws_access_key", &ret->access_key },
		{ "aws_secret_access_key", &ret->secret_key }, { "aws_region", &ret->region } };
	struct value missing[ARRAY_LEN(fields)], invalid[ARRAY_LEN(fields)];
	const struct value *session;
	size_t n_missing = 0, n_wrong = 0;

	for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
		const struct value *v = value_object_get_c(config, fields[i].name);

		if (v == NULL)
			missing[n_missing++] = value_string_c(fields[i].name);
		else if (v->tag != VALUE_STRING)
			invalid[n_wrong++] = value_string_c(fields[i].name);
		else
			*fields[i].text = value_str(*v);
	}
	if (n_missing > 0)
		return builtin_fields_fail(ctx, 2, "missing required AWS config", missing,
		    n_missing);
	if (n_wrong > 0)
		return builtin_fields_fail(ctx, 2, "invalid values for required AWS config",
		    invalid, n_wrong);
	session = value_object_get_c(config, "aws_session_token");
	if (session != NULL && session->tag == VALUE_STRING)
		ret->session = value_str(*session);
	return BUILTIN_OK;
}

static enum builtin_status
read_time(struct builtin_ctx *ctx, struct value time_ns, struct signer *ret)
{
	struct civil t;
	int64_t ns;

	if (!value_plain_int(time_ns, &ns))
		return builtin_type_fail(ctx,
		    "operand 3 could not convert time_ns value into a unix timestamp");
	t = civil_from_ns(ns, (struct tz_offset){ 0 });
	snprintf(ret->day, sizeof(ret->day), "%04d%02d%02d", (int)t.year, t.month, t.day);
	snprintf(ret->time, sizeof(ret->time), "%sT%02d%02d%02dZ", ret->day, t.hour, t.minute,
	    t.second);
	return BUILTIN_OK;
}

static enum builtin_status
check_request(struct builtin_ctx *ctx, struct value request)
{
	static const char *const texts[] = { "method", "url" };
	const struct value *headers = value_object_get_c(request, "headers");
	enum builtin_status status = http_check_request(ctx, request);
	struct value invalid[ARRAY_LEN(texts)];
	size_t n = 0;

	if (status != BUILTIN_OK)
		return status;
	if (headers != NULL && headers->tag != VALUE_OBJECT)
		return builtin_operand_fail(ctx, 0, "object", *headers);
	for (size_t i = 0; i < ARRAY_LEN(texts); i++)
		if (value_object_get_c(request, texts[i])->tag != VALUE_STRING)
			invalid[n++] = value_string_c(texts[i]);
	return n == 0 ?
	    BUILTIN_OK :
	    builtin_fields_fail(ctx, 1, "invalid values for required request", invalid, n);
}

/* Computes the payload's SHA-256 in hexadecimal. `raw_body` takes precedence
 * over `body`. */
static enum builtin_status
digest_body(struct builtin_ctx *ctx, struct value request, char ret[SHA256_HEX_SIZE])
{
	const struct value *raw = value_object_get_c(request, "raw_body");
	const struct value *body = value_object_get_c(request, "body");
	struct value text = value_string_c("");
	enum builtin_status status = BUILTIN_OK;

	if (raw != NULL && raw->tag == VALUE_STRING)
		text = *raw;
	else if (raw == NULL && body != NULL)
		status = builtin_json_marshal(ctx, body, &text);
	if (status != BUILTIN_OK)
		return status;
	if (!builtin_charge_steps(ctx, text.len))
		return BUILTIN_HALT;
	sha256_hex(text.text, text.len, ret);
	return BUILTIN_OK;
}

/* -- signing --------------------------------------------------------------- */

/* Returns `v` if it is a string, otherwise "", as OPA does for headers. */
static struct value
string_or_empty(struct value v)
{
	return v.tag == VALUE_STRING ? v : value_string_c("");
}

static struct value
lower_case(struct builtin_ctx *ctx, struct value text)
{
	struct value ret = text;

	/* This fails only at the memory limit, which the evaluation detects itself. */
	(void)builtin_lower(ctx, &text, &ret);
	return ret;
}

/* Builds the signed headers as an object keyed by lower-case name. */
static enum builtin_status
headers_to_sign(struct builtin_ctx *ctx, struct value required, struct value supplied,
    struct value *ret)
{
	struct value_pair *pairs = builtin_pairs(ctx, required.len + supplied.len);
	size_t n = required.len;

	if (pairs == NULL)
		return BUILTIN_HALT;
	for (size_t i = 0; i < required.len; i++)
		pairs[i] = required.pairs[i];
	for (size_t i = 0; i < supplied.len; i++) {
		struct value name = lower_case(ctx, string_or_empty(supplied.pairs[i].key));
		bool skip = false;

		for (size_t k = 0; k < ARRAY_LEN(ignored); k++)
			skip |= str_eq_c(value_str(name), ignored[k]);
		if (!skip)
			pairs[n++] = (struct value_pair){ name,
				string_or_empty(supplied.pairs[i].val) };
	}
	*ret = value_object_from(pairs, n);
	return BUILTIN_OK;
}

/* Writes the canonical request to `out` and the signed header names to `names`. */
static enum builtin_status
write_canonical_request(struct builtin_ctx *ctx, struct value request, struct value headers,
    const char *body, struct buf *names, struct buf *out)
{
	struct buf host = { 0 };
	struct str query = { 0 };
	bool ok;

	buf_add_str(out, value_str(*value_object_get_c(request, "method")));
	buf_add_byte(out, '\n');
	ok = uri_request(ctx, value_str(*value_object_get_c(request, "url")), &host, out, &query);
	buf_fini(&host);
	if (!ok)
		return BUILTIN_ERROR;
	buf_add_byte(out, '\n');
	buf_add_str(out, query);
	buf_add_byte(out, '\n');
	for (size_t i = 0; i < headers.len; i++) {
		struct str name = value_str(headers.pairs[i].key);

		buf_add_str(out, name);
		buf_add_byte(out, ':');
		buf_add_str(out, value_str(headers.pairs[i].val));
		buf_add_byte(out, '\n');
		if (i > 0)
			buf_add_byte(names, ';');
		buf_add_str(names, name);
	}
	buf_add_byte(out, '\n');
	buf_add_str(out, buf_str(names));
	buf_add_byte(out, '\n');
	buf_add_c(out, body);
	return BUILTIN_OK;
}

static void
mac(struct str key, struct str text, unsigned char out[SHA256_SIZE])
{
	unsigned char digest[EVP_MAX_MD_SIZE];
	unsigned len = 0;

	MUST(HMAC(EVP_sha256(), key.p, (int)key.len, (const unsigned char *)text.p, text.len,
		 digest, &len) != NULL);
	memcpy(out, digest, SHA256_SIZE);
}

/* Writes the value of the Authorization header. */
static void
write_authorization(const struct signer *signer, struct str request, struct str names,
    struct buf *out)
{
	const struct str scope[] = { str_from_c(signer->day), signer->region, signer->service,
		STR("aws4_request") };
	char digest[SHA256_HEX_SIZE], signature[SHA256_HEX_SIZE];
	unsigned char key[SHA256_SIZE];
	struct buf text = { 0 };

	buf_add_c(&text, "AWS4");
	buf_add_str(&text, signer->secret_key);
	mac(buf_str(&text), scope[0], key);
	for (size_t i = 1; i < ARRAY_LEN(scope); i++)
		mac(str_from((char *)key, sizeof(key)), scope[i], key);
	buf_clear(&text);
	sha256_hex(request.p, request.len, digest);
	buf_printf(&text, "AWS4-HMAC-SHA256\n%s\n%s/" STR_FMT "/" STR_FMT "/aws4_request\n%s",
	    signer->time, signer->day, STR_ARG(signer->region), STR_ARG(signer->service), digest);
	mac(str_from((char *)key, sizeof(key)), buf_str(&text), key);
	hex_encode(key, sizeof(key), signature);
	buf_printf(out,
	    "AWS4-HMAC-SHA256 Credential=" STR_FMT "/%s/" STR_FMT "/" STR_FMT
	    "/aws4_request,SignedHeaders=" STR_FMT ",Signature=%s",
	    STR_ARG(signer->access_key), signer->day, STR_ARG(signer->region),
	    STR_ARG(signer->service), STR_ARG(names), signature);
	buf_fini(&text);
}

/* Builds the headers that SigV4 requires. */
static enum builtin_status
required_headers(struct builtin_ctx *ctx, const struct signer *signer, struct str url,
    const char *body, struct value *ret)
{
	struct value_pair *pairs = builtin_pairs(ctx, 4);
	struct buf host = { 0 }, path = { 0 };
	struct str query;
	size_t n = 0;
	bool ok = pairs != NULL && uri_request(ctx, url, &host, &path, &query);

	if (ok) {
		pairs[n++] = (struct value_pair){ value_string_c("host"),
			value_string(str_from(arena_strndup(ctx->arena, buf_str(&host).p, host.len),
			    host.len)) };
		pairs[n++] = (struct value_pair){ value_string_c("x-amz-date"),
			value_string_c(arena_strdup(ctx->arena, signer->time)) };
	}
	if (ok && (str_eq_c(signer->service, "s3") || str_eq_c(signer->service, "glacier")))
		pairs[n++] = (struct value_pair){ value_string_c("x-amz-content-sha256"),
			value_string_c(arena_strdup(ctx->arena, body)) };
	if (ok && signer->session.len > 0)
		pairs[n++] = (struct value_pair){ value_string_c("x-amz-security-token"),
			value_string(signer->session) };
	buf_fini(&host);
	buf_fini(&path);
	if (ok)
		*ret = value_object_from(pairs, n);
	return ok ? BUILTIN_OK : pairs == NULL ? BUILTIN_HALT : BUILTIN_ERROR;
}

/* Returns the request's headers plus the required headers and Authorization. */
static enum builtin_status
sign(struct builtin_ctx *ctx, const struct signer *signer, struct value request, const char *body,
    struct value *ret)
{
	const struct value *supplied = value_object_get_c(request, "headers");
	struct value required, all, text,
	    headers = supplied == NULL ? value_object_from(NULL, 0) : *supplied;
	struct buf names = { 0 }, canonical = { 0 };
	enum builtin_status status;
	struct value_pair *pairs;
	struct sink sink;
	size_t n = 0;

	status = required_headers(ctx, signer, value_str(*value_object_get_c(request, "url")), body,
	    &required);
	if (status == BUILTIN_OK)
		status = headers_to_sign(ctx, required, headers, &all);
	if (status == BUILTIN_OK)
		status = write_canonical_request(ctx, request, all, body, &names, &canonical);
	if (status == BUILTIN_OK) {
		sink_init(&sink, ctx);
		write_authorization(signer, buf_str(&canonical), buf_str(&names), &sink.buf);
		status = sink_end(&sink, &text);
	}
	buf_fini(&names);
	buf_fini(&canonical);
	pairs = builtin_pairs(ctx, headers.len + required.len + 1);
	if (status != BUILTIN_OK || pairs == NULL)
		return status != BUILTIN_OK ? status : BUILTIN_HALT;
	for (size_t i = 0; i < headers.len; i++)
		pairs[n++] = (struct value_pair){ string_or_empty(headers.pairs[i].key),
			string_or_empty(headers.pairs[i].val) };
	pairs[n++] = (struct value_pair){ value_string_c("Authorization"), text };
	for (size_t i = 0; i < required.len; i++)
		pairs[n++] = required.pairs[i];
	*ret = value_object_from(pairs, n);
	return BUILTIN_OK;
}

enum builtin_status
builtin_providers_aws_sign_req(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	const struct value *unsigned_payload = value_object_get_c(args[1],
	    "disable_payload_signing");
	char body[SHA256_HEX_SIZE] = "";
	struct signer signer = { 0 };
	enum builtin_status status;
	struct value headers;

	status = read_signer(ctx, args[1], &signer);
	if (status == BUILTIN_OK)
		status = read_time(ctx, args[2], &signer);
	if (status == BUILTIN_OK)
		status = check_request(ctx, args[0]);
	if (status == BUILTIN_OK)
		status = digest_body(ctx, args[0], body);
	if (status == BUILTIN_OK && unsigned_payload != NULL && !value_is_bool(*unsigned_payload))
		return builtin_type_fail(ctx,
		    "operand 2 invalid value for 'disable_payload_signing' in AWS config");
	if (status == BUILTIN_OK)
		status = sign(ctx, &signer, args[0],
		    unsigned_payload != NULL && unsigned_payload->tag == VALUE_TRUE ?
			"UNSIGNED-PAYLOAD" :
			body,
		    &headers);
	if (status == BUILTIN_OK)
		*ret = value_object_with(ctx->arena, args[0], value_string_c("headers"), headers);
	return status;
}
