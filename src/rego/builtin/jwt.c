/* The io.jwt.* builtins: decode, verify and sign JSON Web Tokens (JWT, RFC
 * 7519) in JWS compact serialization (RFC 7515), as OPA does.
 *
 * A token that fails verification is a result, not an error. Malformed tokens,
 * keys and constraints are errors. */
#include <openssl/evp.h>

#include "rego/builtin/encoding.h"
#include "rego/builtin/eval_cache.h"
#include "rego/builtin/jwk.h"
#include "rego/builtin/helpers.h"

struct token {
	struct str header, payload, signature; /* still base64url-encoded */
	struct value fields; /* the decoded header */
	/* Header fields; empty if absent. */
	struct str alg, kid, cty;
	bool critical; /* "crit" lists an unsupported field */
};

/* -- decoding -- */

static enum builtin_status
split(struct builtin_ctx *ctx, struct str text, struct token *ret)
{
	struct str parts[3] = { 0 };
	size_t n = 0;
	ptrdiff_t dot;

	for (struct str rest = text;; rest = str_tail(rest, (size_t)dot + 1)) {
		dot = str_find(rest, STR("."), 0);
		if (n < ARRAY_LEN(parts))
			parts[n] = str_from(rest.p, dot < 0 ? rest.len : (size_t)dot);
		n++;
		if (dot < 0)
			break;
	}
	if (n == 1)
		return builtin_fail(ctx, "encoded JWT had no period separators");
	if (n != ARRAY_LEN(parts))
		return builtin_fail(ctx, "encoded JWT must have 3 sections, found %zu", n);
	*ret = (struct token){ .header = parts[0], .payload = parts[1], .signature = parts[2] };
	return BUILTIN_OK;
}

/* Decodes a base64url section into the evaluation's arena. */
static enum builtin_status
decode(struct builtin_ctx *ctx, struct str part, struct str *ret)
{
	struct buf bytes = { 0 };
	enum builtin_status status;

	if (!arena_room(ctx->arena, part.len))
		return builtin_memory_exceeded(ctx);
	if (!builtin_charge_steps(ctx, part.len))
		return BUILTIN_HALT;
	status = base64url_read(ctx, part, &bytes);
	if (status == BUILTIN_OK)
		*ret = str_from(arena_memdup(ctx->arena, buf_str(&bytes).p, bytes.len), bytes.len);
	buf_fini(&bytes);
	return status;
}

static enum builtin_status
read_object(struct builtin_ctx *ctx, struct str json, struct value *ret)
{
	enum builtin_status status;

	status = token_wrap_error(ctx, "invalid JSON", builtin_read_json(ctx, json, ret));
	if (status == BUILTIN_OK && ret->tag != VALUE_OBJECT)
		return builtin_fail(ctx, "decoded JSON type was not an Object");
	return status;
}

static enum builtin_status
decode_header(struct builtin_ctx *ctx, struct token *token)
{
	enum builtin_status status;
	struct str json;

	status = token_wrap_error(ctx, "JWT header had invalid encoding",
	    decode(ctx, token->header, &json));
	if (status == BUILTIN_OK)
		status = token_wrap_error(ctx, "bad JWT header",
		    read_object(ctx, json, &token->fields));
	if (status == BUILTIN_OK && value_object_get_c(token->fields, "enc") != NULL)
		return builtin_fail(ctx, "JWT is a JWE object, which is not supported");
	return status;
}

static enum builtin_status
decode_payload(struct builtin_ctx *ctx, const struct token *token, struct str *ret)
{
	return token_wrap_error(ctx, "JWT payload had invalid encoding",
	    decode(ctx, token->payload, ret));
}

/* Returns true if "crit" lists the field. The list ends at its first non-string
 * element. */
static bool
is_critical(struct value crit, struct value field)
{
	for (uint32_t i = 0; i < crit.len; i++) {
		if (crit.items[i].tag != VALUE_STRING)
			return false;
		if (value_eq(crit.items[i], field))
			return true;
	}
	return false;
}

/* Reads the header fields that control verification, in OPA's order. */
static enum builtin_status
read_header(struct builtin_ctx *ctx, struct token *token)
{
	struct str typ;
	const struct {
		const char *name;
		struct str *text;
	} known[] = { { "alg", &token->alg }, { "crit", NULL }, { "cty", &token->cty },
		{ "kid", &token->kid }, { "typ", &typ } };
	const struct value *crit = NULL;

	for (size_t i = 0; i < ARRAY_LEN(known); i++) {
		const struct value *v = value_object_get_c(token->fields, known[i].name);

		if (v == NULL)
			continue;
		if (known[i].text != NULL && v->tag != VALUE_STRING)
			return builtin_fail(ctx, "%s: must be a string", known[i].name);
		if (known[i].text != NULL) {
			*known[i].text = value_str(*v);
			continue;
		}
		if (v->tag != VALUE_ARRAY)
			return builtin_fail(ctx, "crit: must be a list");
		if (v->len == 0 || v->items[0].tag != VALUE_STRING)
			return builtin_fail(ctx, "crit: must be a nonempty list");
		crit = v;
	}
	for (uint32_t i = 0; crit != NULL && i < token->fields.len; i++) {
		struct value key = token->fields.pairs[i].key;
		bool is_known = false;

		for (size_t k = 0; k < ARRAY_LEN(known); k++)
			is_known |= str_eq_c(value_str(key), known[k].name);
		token->critical |= !is_known && is_critical(*crit, key);
	}
	return BUILTIN_OK;
}

static bool
is_quote(char c)
{
	return c == '"' || c == '\'';
}

/* Strips the quotes of a nested token that is encoded as a JSON string. */
static struct str
trim_quotes(struct str s)
{
	while (s.len > 0 && is_quote(s.p[0]))
		s = str_tail(s, 1);
	while (s.len > 0 && is_quote(s.p[s.len - 1]))
		s.len--;
	return s;
}

/* Implements io.jwt.decode. For nested tokens it returns the innermost. */
enum builtin_status
builtin_io_jwt_decode(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct str text = value_str(args[0]), payload, signature;
	struct value *parts = builtin_items(ctx, 3);
	enum builtin_status status;
	const struct value *cty;
	struct token token;
	char *hex;

	if (parts == NULL)
		return BUILTIN_HALT;
	for (;;) {
		status = split(ctx, text, &token);
		if (status == BUILTIN_OK)
			status = decode_header(ctx, &token);
		if (status == BUILTIN_OK)
			status = decode_payload(ctx, &token, &payload);
		if (status != BUILTIN_OK)
			return status;
		cty = value_object_get_c(token.fields, "cty");
		if (cty == NULL || cty->tag != VALUE_STRING || !str_eq_c(value_str(*cty), "JWT"))
			break;
		text = trim_quotes(payload);
	}
	parts[0] = token.fields;
	status = read_object(ctx, payload, &parts[1]);
	if (status == BUILTIN_OK)
		status = token_wrap_error(ctx, "JWT signature had invalid encoding",
		    decode(ctx, token.signature, &signature));
	if (status != BUILTIN_OK)
		return status;
	hex = arena_alloc(ctx->arena, 2 * signature.len + 1);
	hex_encode(signature.p, signature.len, hex);
	parts[2] = value_string(str_from(hex, 2 * signature.len));
	*ret = value_array(parts, 3);
	return BUILTIN_OK;
}

/* -- verifying ------------------------------------------------------------- */

/* Returns the signing input: header, dot and payload. */
static struct str
signed_part(const struct token *token)
{
	return str_from(token->header.p,
	    (size_t)(token->payload.p - token->header.p) + token->payload.len);
}

/* Spends fuel for a signature. Verifying is about quadratic in the key size,
 * and signing cubic. */
static bool
charge_signature(struct builtin_ctx *ctx, const struct jws_key *key, bool signs, struct str input)
{
	enum { BITS_MIN = 2048 }; /* shorter keys belong to slower algorithms */
	uint64_t bits = key->pkey == NULL ? 0 :
					    (uint64_t)MAX(EVP_PKEY_get_bits(key->pkey), BITS_MIN);

	return builtin_charge_steps(ctx, input.len + bits * bits / 64 * (signs ? bits / 512 : 1));
}

/* Tests whether any key verifies the token. If a key has the token's "kid",
 * only that key is tried. `lax` is set for the builtins that name their
 * algorithm. */
static enum builtin_status
verify_with_keys(struct builtin_ctx *ctx, const struct token *token, const struct token_keys *keys,
    const struct jws_alg *alg, bool lax, struct str signature, bool *ret)
{
	struct str input = signed_part(token);
	size_t named = SIZE_MAX; /* index of the key that the token names */

	*ret = false;
	for (size_t i = 0; i < keys->n && named == SIZE_MAX; i++)
		if (token->kid.len > 0 && str_eq(buf_str(&keys->items[i].kid), token->kid))
			named = i;
	for (size_t i = 0; i < keys->n && !*ret; i++) {
		const struct token_key *key = &keys->items[i];

		if (named != SIZE_MAX ? i != named :
					key->alg.len > 0 && !str_eq(buf_str(&key->alg), token->alg))
			continue;
		if (!charge_signature(ctx, &key->key, false, input))
			return BUILTIN_HALT;
		*ret = (!lax || !key->private) &&
		    jws_verify_with(alg, &key->key, lax, input, signature);
	}
	return BUILTIN_OK;
}

static enum builtin_status
verify(struct builtin_ctx *ctx, const char *alg, const struct value *args, struct value *ret)
{
	const struct token_keys *keys;
	struct token token;
	struct str signature;
	enum builtin_status status;
	bool ok = false;

	status = split(ctx, value_str(args[0]), &token);
	if (status == BUILTIN_OK)
		status = token_keys_find(ctx, value_str(args[1]), &keys);
	if (status == BUILTIN_OK)
		status = decode(ctx, token.signature, &signature);
	if (status == BUILTIN_OK)
		status = decode_header(ctx, &token);
	if (status == BUILTIN_OK)
		status = read_header(ctx, &token);
	if (status == BUILTIN_OK)
		status = verify_with_keys(ctx, &token, keys, jws_alg_find(str_from_c(alg)), true,
		    signature, &ok);
	return status == BUILTIN_OK ? builtin_bool(ok, ret) : status;
}

/* Verifies an HMAC signature and ignores the header's contents. */
static enum builtin_status
verify_secret(struct builtin_ctx *ctx, const char *alg, const struct value *args, struct value *ret)
{
	const struct jws_key key = { .secret = args[1].len == 0 ? STR("") : value_str(args[1]) };
	struct token token;
	struct str signature;
	enum builtin_status status;

	status = split(ctx, value_str(args[0]), &token);
	if (status == BUILTIN_OK)
		status = decode(ctx, token.signature, &signature);
	if (status != BUILTIN_OK)
		return status;
	if (!charge_signature(ctx, &key, false, signed_part(&token)))
		return BUILTIN_HALT;
	return builtin_bool(jws_verify_with(jws_alg_find(str_from_c(alg)), &key, true,
				signed_part(&token), signature),
	    ret);
}

#define VERIFY(name, impl, alg) \
	enum builtin_status builtin_io_jwt_verify_##name(struct builtin_ctx *ctx, \
	    const struct value *args, struct value *ret) \
	{ \
		return impl(ctx, alg, args, ret); \
	}
VERIFY(eddsa, verify, "EdDSA")
VERIFY(es256, verify, "ES256")
VERIFY(es384, verify, "ES384")
VERIFY(es512, verify, "ES512")
VERIFY(hs256, verify_secret, "HS256")
VERIFY(hs384, verify_secret, "HS384")
VERIFY(hs512, verify_secret, "HS512")
VERIFY(ps256, verify, "PS256")
VERIFY(ps384, verify, "PS384")
VERIFY(ps512, verify, "PS512")
VERIFY(rs256, verify, "RS256")
VERIFY(rs384, verify, "RS384")
VERIFY(rs512, verify, "RS512")

/* -- decode_verify --------------------------------------------------------- */

/* The constraints operand of io.jwt.decode_verify. */
struct constraints {
	const struct token_keys *keys; /* NULL = use `secret` */
	struct str secret, alg, iss, aud; /* empty = not specified */
	double time_ns;
};

static enum builtin_status
read_time(struct builtin_ctx *ctx, struct value v, double *ret)
{
	if (!value_is_number(v))
		return builtin_fail(ctx, "token time constraint: must be a number");
	*ret = value_to_double(v);
	if (*ret > 1e308 || *ret < -1e308)
		return builtin_fail(ctx, "token time constraint: unvalid float64");
	if (*ret < 0)
		return builtin_fail(ctx, "token time constraint: must not be negative");
	return BUILTIN_OK;
}

static enum builtin_status
read_constraint(struct builtin_ctx *ctx, struct value_pair pair, struct constraints *ret)
{
	struct str name = value_str(pair.key);
	const struct {
		const char *name;
		struct str *text;
	} texts[] = { { "alg", &ret->alg }, { "aud", &ret->aud }, { "iss", &ret->iss },
		{ "secret", &ret->secret } };

	if (str_eq_c(name, "time"))
		return read_time(ctx, pair.val, &ret->time_ns);
	if (str_eq_c(name, "cert"))
		return pair.val.tag != VALUE_STRING ?
		    builtin_fail(ctx, "cert constraint: must be a string") :
		    token_keys_find(ctx, value_str(pair.val), &ret->keys);
	for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
		if (!str_eq_c(name, texts[i].name))
			continue;
		if (pair.val.tag != VALUE_STRING)
			return builtin_fail(ctx, "%s constraint: must be a string", texts[i].name);
		*texts[i].text = value_str(pair.val);
		return BUILTIN_OK;
	}
	return builtin_fail(ctx, "unknown token validation constraint: " STR_FMT, STR_ARG(name));
}

static enum builtin_status
read_constraints(struct builtin_ctx *ctx, struct value object, struct constraints *ret)
{
	enum builtin_status status = BUILTIN_OK;

	*ret = (struct constraints){ .time_ns = (double)ctx->now_ns };
	for (uint32_t i = 0; i < object.len && status == BUILTIN_OK; i++) {
		if (object.pairs[i].key.tag != VALUE_STRING)
			return builtin_type_fail(ctx, "operand 2 must be object with string keys");
		status = read_constraint(ctx, object.pairs[i], ret);
	}
	if (status != BUILTIN_OK)
		return status;
	if (ret->keys != NULL && ret->secret.len > 0)
		return builtin_fail(ctx, "duplicate key constraints");
	if (ret->keys == NULL && ret->secret.len == 0)
		return builtin_fail(ctx, "no key constraint");
	return BUILTIN_OK;
}

/* Verifies the signature and algorithm against the constraints. */
static enum builtin_status
check_signature(struct builtin_ctx *ctx, const struct token *token, const struct constraints *want,
    bool *ret)
{
	const struct jws_alg *alg = jws_alg_find(str_eq_c(token->alg, "Ed25519") ? STR("EdDSA") :
										   token->alg);
	const struct jws_key secret = { .secret = want->secret };
	enum builtin_status status;
	struct str signature;

	*ret = false;
	if (token->alg.len == 0 || token->critical ||
	    (want->alg.len > 0 && !str_eq(want->alg, token->alg)))
		return BUILTIN_OK;
	status = decode(ctx, token->signature, &signature);
	if (status != BUILTIN_OK || alg == NULL)
		return status;
	if (want->keys != NULL)
		return verify_with_keys(ctx, token, want->keys, alg, false, signature, ret);
	if (!charge_signature(ctx, &secret, false, signed_part(token)))
		return BUILTIN_HALT;
	*ret = jws_verify_with(alg, &secret, false, signed_part(token), signature);
	return BUILTIN_OK;
}

static bool
equals_string(const struct value *v, struct str text)
{
	return v->tag == VALUE_STRING && str_eq(value_str(*v), text);
}

/* Checks the "aud" claim. A token with an audience requires a matching
 * constraint, and a token without one requires none. */
static bool
audience_matches(const struct value *aud, struct str audience)
{
	if (aud == NULL)
		return audience.len == 0;
	for (uint32_t i = 0; aud->tag == VALUE_ARRAY && i < aud->len; i++)
		if (equals_string(&aud->items[i], audience))
			return true;
	return equals_string(aud, audience);
}

/* Checks the "iss", "aud", "exp" and "nbf" claims. */
static enum builtin_status
check_claims(struct builtin_ctx *ctx, struct value claims, const struct constraints *want,
    bool *ret)
{
	const struct value *iss = value_object_get_c(claims, "iss");
	const struct value *exp = value_object_get_c(claims, "exp");
	const struct value *nbf = value_object_get_c(claims, "nbf");
	struct value now = value_number_from_double(ctx->arena, want->time_ns / 1e9);

	*ret = false;
	if ((want->iss.len > 0 && (iss == NULL || !equals_string(iss, want->iss))) ||
	    !audience_matches(value_object_get_c(claims, "aud"), want->aud))
		return BUILTIN_OK;
	if (exp != NULL && !value_is_number(*exp))
		return builtin_fail(ctx, "exp value must be a number");
	if (exp != NULL && value_cmp(now, *exp) >= 0)
		return BUILTIN_OK;
	if (nbf != NULL && !value_is_number(*nbf))
		return builtin_fail(ctx, "nbf value must be a number");
	*ret = nbf == NULL || value_cmp(now, *nbf) >= 0;
	return BUILTIN_OK;
}

/* Verifies each nested token and returns the header and claims of the innermost. */
static enum builtin_status
verify_nested(struct builtin_ctx *ctx, struct str text, const struct constraints *want,
    struct value ret[2], bool *ret_ok)
{
	enum builtin_status status;
	struct token token;
	struct str payload;

	for (;; text = payload) {
		status = split(ctx, text, &token);
		if (status == BUILTIN_OK)
			status = decode_header(ctx, &token);
		if (status == BUILTIN_OK)
			status = read_header(ctx, &token);
		if (status == BUILTIN_OK)
			status = check_signature(ctx, &token, want, ret_ok);
		if (status != BUILTIN_OK || !*ret_ok)
			return status;
		status = decode_payload(ctx, &token, &payload);
		if (status != BUILTIN_OK)
			return status;
		if (token.cty.len != 3 || strncasecmp(token.cty.p, "JWT", 3) != 0)
			break;
	}
	ret[0] = token.fields;
	return read_object(ctx, payload, &ret[1]);
}

enum builtin_status
builtin_io_jwt_decode_verify(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value *parts = builtin_items(ctx, 3);
	enum builtin_status status;
	struct constraints want;
	bool ok = false;

	if (parts == NULL)
		return BUILTIN_HALT;
	status = read_constraints(ctx, args[1], &want);
	if (status == BUILTIN_OK)
		status = verify_nested(ctx, value_str(args[0]), &want, parts + 1, &ok);
	if (status == BUILTIN_OK && ok)
		status = check_claims(ctx, parts[2], &want, &ok);
	if (status != BUILTIN_OK)
		return status;
	parts[0] = value_bool(ok);
	if (!ok)
		parts[1] = parts[2] = value_object_from(NULL, 0);
	*ret = value_array(parts, 3);
	return BUILTIN_OK;
}

/* -- signing -- */

/* OPA's parser of headers takes any sequence of these characters for a number. */
static bool
resembles_number(struct str text)
{
	static const char characters[] = "0123456789+-.eE";

	for (size_t i = 0; i < text.len; i++)
		if (memchr(characters, text.p[i], sizeof(characters) - 1) == NULL)
			return false;
	return text.len > 0;
}

/* Returns the header's algorithm. Fails if the type is JWT but the payload is
 * not JSON. */
static enum builtin_status
read_alg(struct builtin_ctx *ctx, struct str header, struct str payload, const struct jws_alg **ret)
{
	const struct value *alg = NULL, *typ = NULL;
	struct diag ignored = { 0 };
	struct value fields;
	bool is_json = value_from_json(ctx->arena, header, NULL, &fields, &ignored) == OK;

	if (!is_json && !resembles_number(header))
		return builtin_fail(ctx, "missing or invalid 'alg' header: cannot parse JSON%s",
		    header.len == 0 ? ": cannot parse empty string" : "");
	if (is_json && fields.tag == VALUE_OBJECT) {
		alg = value_object_get_c(fields, "alg");
		typ = value_object_get_c(fields, "typ");
	}
	if (alg == NULL)
		return builtin_fail(ctx,
		    "missing or invalid 'alg' header: jwsbb: header \"alg\" not found");
	if (alg->tag != VALUE_STRING)
		return builtin_fail(ctx,
		    "missing or invalid 'alg' header: value doesn't contain string; it contains %s",
		    value_type_name(*alg));
	*ret = jws_alg_find(value_str(*alg));
	if (*ret == NULL)
		return builtin_fail(ctx, "unknown JWS algorithm: " STR_FMT,
		    STR_ARG(value_str(*alg)));
	if (typ != NULL && typ->tag == VALUE_STRING && !equals_string(typ, STR("JWT")))
		return BUILTIN_OK;
	if (value_from_json(ctx->arena, payload, NULL, &fields, &ignored) != OK)
		return builtin_fail(ctx, "type is JWT but payload is not JSON");
	return BUILTIN_OK;
}

static enum builtin_status
sign(struct builtin_ctx *ctx, const struct jws_alg *alg, struct str jwk,
    const struct token_key *key, struct str header, struct str payload, struct value *ret)
{
	struct buf signature = { 0 };
	enum builtin_status status;
	struct sink token;
	enum err e = ERR_REFUSED;

	sink_init(&token, ctx);
	jws_encode(header, &token.buf);
	buf_add_byte(&token.buf, '.');
	jws_encode(payload, &token.buf);
	if (!charge_signature(ctx, &key->key, true, buf_str(&token.buf))) {
		sink_drop(&token);
		return BUILTIN_HALT;
	}
	if (key->error == NULL && (key->private || key->key.pkey == NULL))
		e = jws_sign_with(alg, &key->key, buf_str(&token.buf), &signature, &ctx->diag);
	if (e == OK) {
		if (key->key.pkey != NULL)
			builtin_memoize_signature(ctx, jwk, buf_str(&token.buf), &signature);
		buf_add_byte(&token.buf, '.');
		jws_encode(buf_str(&signature), &token.buf);
		status = sink_end(&token, ret);
	} else {
		sink_drop(&token);
		status = builtin_fail(ctx, "jwsbb.Sign: invalid key type *jwk.%s", key->kind);
	}
	buf_fini(&signature);
	return status;
}

static enum builtin_status
encode_sign(struct builtin_ctx *ctx, struct str header, struct str payload, struct str jwk,
    struct value *ret)
{
	const struct jws_alg *alg;
	struct token_keys *keys;
	enum builtin_status status;

	if (!arena_room(ctx->arena, 2 * (header.len + payload.len)))
		return builtin_memory_exceeded(ctx);
	status = token_keys_read(ctx, jwk, &keys);
	if (status != BUILTIN_OK)
		return status;
	if (keys->n == 0)
		status = builtin_fail(ctx, "no keys found in JWK set");
	if (status == BUILTIN_OK)
		status = read_alg(ctx, header, payload, &alg);
	if (status == BUILTIN_OK)
		status = sign(ctx, alg, jwk, &keys->items[0], header, payload, ret);
	token_keys_free(keys);
	return status;
}

enum builtin_status
builtin_io_jwt_encode_sign_raw(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return encode_sign(ctx, value_str(args[0]), value_str(args[1]), value_str(args[2]), ret);
}

enum builtin_status
builtin_io_jwt_encode_sign(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	enum builtin_status status = BUILTIN_OK;
	struct value texts[3];

	for (size_t i = 0; i < ARRAY_LEN(texts) && status == BUILTIN_OK; i++)
		status = builtin_json_marshal(ctx, &args[i], &texts[i]);
	return status == BUILTIN_OK ? builtin_io_jwt_encode_sign_raw(ctx, texts, ret) : status;
}
