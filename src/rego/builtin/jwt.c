/* io.jwt.*: JSON Web Tokens (RFC 7519), read, verified and made as OPA does.
 *
 * A token that does not hold is no error: the answer says so. Errors are texts
 * that are no tokens, and keys and constraints that are none. */
#include <openssl/evp.h>

#include "rego/builtin/encoding.h"
#include "rego/builtin/jwk.h"
#include "rego/builtin/support.h"

struct token {
	struct str header, payload, signature; /* as they stand in the text */
	struct value fields; /* the header's */
	/* Of them: "" where they are absent. */
	struct str alg, kid, cty;
	bool critical; /* a field must be understood that we do not know */
};

/* Says before the error in the context where it was found. */
static enum builtin_status
where(struct builtin_ctx *ctx, const char *what, enum builtin_status status)
{
	struct diag inner = ctx->diag;

	return status != BUILTIN_ERROR ? status :
	    builtin_fail(ctx, "%s: %s", what, inner.text);
}

/* -- the parts of a token -------------------------------------------------- */

static enum builtin_status
split(struct builtin_ctx *ctx, struct str text, struct token *ret)
{
	struct str parts[3] = { 0 };
	size_t n = 0;
	ptrdiff_t dot;

	for (struct str rest = text;; rest = str_tail(rest, (size_t)dot + 1)) {
		dot = str_find(rest, STR("."), 0);
		if (n < ARRAY_LEN(parts))
			parts[n] = str_from(rest.p,
			    dot < 0 ? rest.len : (size_t)dot);
		n++;
		if (dot < 0)
			break;
	}
	if (n == 1)
		return builtin_fail(ctx,
		    "encoded JWT had no period separators");
	if (n != ARRAY_LEN(parts))
		return builtin_fail(ctx,
		    "encoded JWT must have 3 sections, found %zu", n);
	*ret = (struct token){ .header = parts[0], .payload = parts[1],
		.signature = parts[2] };
	return BUILTIN_OK;
}

/* What a part stands for, in the evaluation's memory. */
static enum builtin_status
decode(struct builtin_ctx *ctx, struct str part, struct str *ret)
{
	struct buf bytes = { 0 };
	enum builtin_status status;

	if (!arena_room(ctx->arena, part.len))
		return builtin_no_room(ctx);
	if (!builtin_work(ctx, part.len))
		return BUILTIN_HALT;
	status = base64url_read(ctx, part, &bytes);
	if (status == BUILTIN_OK)
		*ret = str_from(arena_memdup(ctx->arena, buf_str(&bytes).p,
		    bytes.len), bytes.len);
	buf_fini(&bytes);
	return status;
}

static enum builtin_status
read_object(struct builtin_ctx *ctx, struct str json, struct value *ret)
{
	enum builtin_status status;

	status = where(ctx, "invalid JSON", builtin_read_json(ctx, json, ret));
	if (status == BUILTIN_OK && ret->tag != VALUE_OBJECT)
		return builtin_fail(ctx, "decoded JSON type was not an Object");
	return status;
}

static enum builtin_status
decode_header(struct builtin_ctx *ctx, struct token *token)
{
	enum builtin_status status;
	struct str json;

	status = where(ctx, "JWT header had invalid encoding",
	    decode(ctx, token->header, &json));
	if (status == BUILTIN_OK)
		status = where(ctx, "bad JWT header",
		    read_object(ctx, json, &token->fields));
	if (status == BUILTIN_OK &&
	    value_object_get_c(token->fields, "enc") != NULL)
		return builtin_fail(ctx,
		    "JWT is a JWE object, which is not supported");
	return status;
}

static enum builtin_status
decode_payload(struct builtin_ctx *ctx, const struct token *token,
    struct str *ret)
{
	return where(ctx, "JWT payload had invalid encoding",
	    decode(ctx, token->payload, ret));
}

/* Does the token name the field among those that must be understood? Only the texts
 * before the first element that is none count. */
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

/* The fields that say how to verify, in the order in which OPA looks at them. */
static enum builtin_status
read_header(struct builtin_ctx *ctx, struct token *token)
{
	struct str typ;
	const struct {
		const char *name;
		struct str *text;
	} known[] = { { "alg", &token->alg }, { "crit", NULL },
		{ "cty", &token->cty }, { "kid", &token->kid },
		{ "typ", &typ } };
	const struct value *crit = NULL;

	for (size_t i = 0; i < ARRAY_LEN(known); i++) {
		const struct value *v = value_object_get_c(token->fields,
		    known[i].name);

		if (v == NULL)
			continue;
		if (known[i].text != NULL && v->tag != VALUE_STRING)
			return builtin_fail(ctx, "%s: must be a string",
			    known[i].name);
		if (known[i].text != NULL) {
			*known[i].text = value_str(*v);
			continue;
		}
		if (v->tag != VALUE_ARRAY)
			return builtin_fail(ctx, "crit: must be a list");
		if (v->len == 0 || v->items[0].tag != VALUE_STRING)
			return builtin_fail(ctx,
			    "crit: must be a nonempty list");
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

/* A token in a token may be there as a text of JSON. */
static struct str
trim_quotes(struct str s)
{
	while (s.len > 0 && is_quote(s.p[0]))
		s = str_tail(s, 1);
	while (s.len > 0 && is_quote(s.p[s.len - 1]))
		s.len--;
	return s;
}

/* io.jwt.decode: of a token in a token, the inner one. */
enum builtin_status
builtin_io_jwt_decode(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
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
		if (cty == NULL || cty->tag != VALUE_STRING ||
		    !str_eq_c(value_str(*cty), "JWT"))
			break;
		text = trim_quotes(payload);
	}
	parts[0] = token.fields;
	status = read_object(ctx, payload, &parts[1]);
	if (status == BUILTIN_OK)
		status = where(ctx, "JWT signature had invalid encoding",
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

/* The header and the payload with the dot between: what is signed. */
static struct str
signed_part(const struct token *token)
{
	return str_from(token->header.p,
	    (size_t)(token->payload.p - token->header.p) + token->payload.len);
}

/* Steps that a signature costs: about the square of the key's length to verify, its
 * cube to sign. */
static bool
pay(struct builtin_ctx *ctx, const struct jws_key *key, bool signs,
    struct str input)
{
	enum { BITS_MIN = 2048 }; /* short keys are of slower kinds */
	uint64_t bits = key->pkey == NULL ? 0 :
	    (uint64_t)MAX(EVP_PKEY_get_bits(key->pkey), BITS_MIN);

	return builtin_work(ctx,
	    input.len + bits * bits / 64 * (signs ? bits / 512 : 1));
}

/* Does one of the keys verify the token? The one of the same name alone decides, if
 * there is one. `lax` are the builtins that name their algorithm. */
static enum builtin_status
check(struct builtin_ctx *ctx, const struct token *token,
    const struct token_keys *keys, const struct jws_alg *alg, bool lax,
    struct str signature, bool *ret)
{
	struct str input = signed_part(token);
	const struct token_key *named = NULL;

	*ret = false;
	for (size_t i = 0; i < keys->n && named == NULL; i++)
		if (token->kid.len > 0 &&
		    str_eq(buf_str(&keys->items[i].kid), token->kid))
			named = &keys->items[i];
	for (size_t i = 0; i < keys->n && !*ret; i++) {
		const struct token_key *key = &keys->items[i];

		if (named != NULL ? key != named : key->alg.len > 0 &&
		    !str_eq(buf_str(&key->alg), token->alg))
			continue;
		if (!pay(ctx, &key->key, false, input))
			return BUILTIN_HALT;
		*ret = (!lax || !key->private) &&
		    jws_verify_with(alg, &key->key, lax, input, signature);
	}
	return BUILTIN_OK;
}

static enum builtin_status
verify(struct builtin_ctx *ctx, const char *alg, const struct value *args,
    struct value *ret)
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
		status = check(ctx, &token, keys, jws_alg_find(str_from_c(alg)),
		    true, signature, &ok);
	return status == BUILTIN_OK ? builtin_bool(ok, ret) : status;
}

/* By a secret: what the header says does not matter. */
static enum builtin_status
verify_secret(struct builtin_ctx *ctx, const char *alg,
    const struct value *args, struct value *ret)
{
	const struct jws_key key = { .secret = args[1].len == 0 ? STR("") :
		value_str(args[1]) };
	struct token token;
	struct str signature;
	enum builtin_status status;

	status = split(ctx, value_str(args[0]), &token);
	if (status == BUILTIN_OK)
		status = decode(ctx, token.signature, &signature);
	if (status != BUILTIN_OK)
		return status;
	if (!pay(ctx, &key, false, signed_part(&token)))
		return BUILTIN_HALT;
	return builtin_bool(jws_verify_with(jws_alg_find(str_from_c(alg)),
	    &key, true, signed_part(&token), signature), ret);
}

#define VERIFY(name, how, alg) \
	enum builtin_status \
	builtin_io_jwt_verify_##name(struct builtin_ctx *ctx, \
	    const struct value *args, struct value *ret) \
	{ \
		return how(ctx, alg, args, ret); \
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

/* What a token must be. */
struct constraints {
	const struct token_keys *keys; /* NULL = the secret */
	struct str secret, alg, iss, aud; /* "" = whatever */
	double time_ns;
};

static enum builtin_status
read_time(struct builtin_ctx *ctx, struct value v, double *ret)
{
	if (!value_is_number(v))
		return builtin_fail(ctx,
		    "token time constraint: must be a number");
	*ret = value_to_double(v);
	if (*ret > 1e308 || *ret < -1e308)
		return builtin_fail(ctx,
		    "token time constraint: unvalid float64");
	if (*ret < 0)
		return builtin_fail(ctx,
		    "token time constraint: must not be negative");
	return BUILTIN_OK;
}

static enum builtin_status
read_constraint(struct builtin_ctx *ctx, struct value_pair pair,
    struct constraints *ret)
{
	struct str name = value_str(pair.key);
	const struct {
		const char *name;
		struct str *text;
	} texts[] = { { "alg", &ret->alg }, { "aud", &ret->aud },
		{ "iss", &ret->iss }, { "secret", &ret->secret } };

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
			return builtin_fail(ctx, "%s constraint: must be a "
			    "string", texts[i].name);
		*texts[i].text = value_str(pair.val);
		return BUILTIN_OK;
	}
	return builtin_fail(ctx,
	    "unknown token validation constraint: " STR_FMT, STR_ARG(name));
}

static enum builtin_status
read_constraints(struct builtin_ctx *ctx, struct value object,
    struct constraints *ret)
{
	enum builtin_status status = BUILTIN_OK;

	*ret = (struct constraints){ .time_ns = (double)ctx->now_ns };
	for (uint32_t i = 0; i < object.len && status == BUILTIN_OK; i++) {
		if (object.pairs[i].key.tag != VALUE_STRING)
			return builtin_type_fail(ctx, "operand 2 must be "
			    "object with string keys");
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

/* Is the token signed as the constraints want it? */
static enum builtin_status
check_signature(struct builtin_ctx *ctx, const struct token *token,
    const struct constraints *want, bool *ret)
{
	const struct jws_alg *alg = jws_alg_find(
	    str_eq_c(token->alg, "Ed25519") ? STR("EdDSA") : token->alg);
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
		return check(ctx, token, want->keys, alg, false, signature,
		    ret);
	if (!pay(ctx, &secret, false, signed_part(token)))
		return BUILTIN_HALT;
	*ret = jws_verify_with(alg, &secret, false, signed_part(token),
	    signature);
	return BUILTIN_OK;
}

static bool
is_text(const struct value *v, struct str text)
{
	return v->tag == VALUE_STRING && str_eq(value_str(*v), text);
}

/* A token for somebody is not for whoever names nobody. */
static bool
is_for(const struct value *aud, struct str who)
{
	if (aud == NULL)
		return who.len == 0;
	for (uint32_t i = 0; aud->tag == VALUE_ARRAY && i < aud->len; i++)
		if (is_text(&aud->items[i], who))
			return true;
	return is_text(aud, who);
}

/* Do the claims hold, for whom they are and at this time? */
static enum builtin_status
check_claims(struct builtin_ctx *ctx, struct value claims,
    const struct constraints *want, bool *ret)
{
	const struct value *iss = value_object_get_c(claims, "iss");
	const struct value *exp = value_object_get_c(claims, "exp");
	const struct value *nbf = value_object_get_c(claims, "nbf");
	struct value now = value_number_from_double(ctx->arena,
	    want->time_ns / 1e9);

	*ret = false;
	if ((want->iss.len > 0 && (iss == NULL || !is_text(iss, want->iss))) ||
	    !is_for(value_object_get_c(claims, "aud"), want->aud))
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

/* The header and the claims of the innermost token, if each around it is signed. */
static enum builtin_status
open_token(struct builtin_ctx *ctx, struct str text,
    const struct constraints *want, struct value ret[2], bool *ret_ok)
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
builtin_io_jwt_decode_verify(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	struct value *parts = builtin_items(ctx, 3);
	enum builtin_status status;
	struct constraints want;
	bool ok = false;

	if (parts == NULL)
		return BUILTIN_HALT;
	status = read_constraints(ctx, args[1], &want);
	if (status == BUILTIN_OK)
		status = open_token(ctx, value_str(args[0]), &want, parts + 1,
		    &ok);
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

/* -- making tokens --------------------------------------------------------- */

/* The algorithm of the header; an error where the payload is not what the header
 * says. */
static enum builtin_status
read_alg(struct builtin_ctx *ctx, struct str header, struct str payload,
    const struct jws_alg **ret)
{
	const struct value *alg = NULL, *typ = NULL;
	struct diag ignored = { 0 };
	struct value fields;

	if (value_from_json(ctx->arena, header, NULL, &fields, &ignored) ==
	    OK && fields.tag == VALUE_OBJECT) {
		alg = value_object_get_c(fields, "alg");
		typ = value_object_get_c(fields, "typ");
	}
	if (alg == NULL)
		return builtin_fail(ctx, "missing or invalid 'alg' header: "
		    "jwsbb: header \"alg\" not found");
	if (alg->tag != VALUE_STRING)
		return builtin_fail(ctx, "missing or invalid 'alg' header: "
		    "value doesn't contain string; it contains %s",
		    value_type_name(*alg));
	*ret = jws_alg_find(value_str(*alg));
	if (*ret == NULL)
		return builtin_fail(ctx, "unknown JWS algorithm: " STR_FMT,
		    STR_ARG(value_str(*alg)));
	if (typ != NULL && typ->tag == VALUE_STRING && !is_text(typ, STR("JWT")))
		return BUILTIN_OK;
	if (value_from_json(ctx->arena, payload, NULL, &fields, &ignored) != OK)
		return builtin_fail(ctx, "type is JWT but payload is not JSON");
	return BUILTIN_OK;
}

static enum builtin_status
sign(struct builtin_ctx *ctx, const struct jws_alg *alg,
    const struct token_key *key, struct str header, struct str payload,
    struct value *ret)
{
	struct buf signature = { 0 };
	enum builtin_status status;
	struct sink token;
	enum err e = ERR_REFUSED;

	sink_init(&token, ctx);
	jws_encode(header, &token.buf);
	buf_add_byte(&token.buf, '.');
	jws_encode(payload, &token.buf);
	if (!pay(ctx, &key->key, true, buf_str(&token.buf))) {
		sink_drop(&token);
		return BUILTIN_HALT;
	}
	if (key->flaw == NULL && (key->private || key->key.pkey == NULL))
		e = jws_sign_with(alg, &key->key, buf_str(&token.buf),
		    &signature, &ctx->diag);
	if (e == OK) {
		buf_add_byte(&token.buf, '.');
		jws_encode(buf_str(&signature), &token.buf);
		status = sink_end(&token, ret);
	} else {
		sink_drop(&token);
		status = builtin_fail(ctx, "jwsbb.Sign: invalid key type "
		    "*jwk.%s", key->kind);
	}
	buf_fini(&signature);
	return status;
}

static enum builtin_status
encode_sign(struct builtin_ctx *ctx, struct str header, struct str payload,
    struct str jwk, struct value *ret)
{
	const struct jws_alg *alg;
	struct token_keys *keys;
	enum builtin_status status;

	if (!arena_room(ctx->arena, 2 * (header.len + payload.len)))
		return builtin_no_room(ctx);
	status = token_keys_read(ctx, jwk, &keys);
	if (status != BUILTIN_OK)
		return status;
	if (keys->n == 0)
		status = builtin_fail(ctx, "no keys found in JWK set");
	if (status == BUILTIN_OK)
		status = read_alg(ctx, header, payload, &alg);
	if (status == BUILTIN_OK)
		status = sign(ctx, alg, &keys->items[0], header, payload, ret);
	token_keys_free(keys);
	return status;
}

enum builtin_status
builtin_io_jwt_encode_sign_raw(struct builtin_ctx *ctx,
    const struct value *args, struct value *ret)
{
	return encode_sign(ctx, value_str(args[0]), value_str(args[1]),
	    value_str(args[2]), ret);
}

enum builtin_status
builtin_io_jwt_encode_sign(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	enum builtin_status status = BUILTIN_OK;
	struct value texts[3];

	for (size_t i = 0; i < ARRAY_LEN(texts) && status == BUILTIN_OK; i++)
		status = builtin_json_marshal(ctx, &args[i], &texts[i]);
	return status == BUILTIN_OK ?
	    builtin_io_jwt_encode_sign_raw(ctx, texts, ret) : status;
}
