/* Verifies OpenID Connect ID tokens, with the rules of kube-apiserver.
 *
 * A key set holds only public keys, so no HMAC algorithm can match one. Keys
 * and key URLs in a token's header (jwk, jku, x5c, x5u) are never used. */
#include "controller/runtime/oidc_token.h"

#include <openssl/evp.h>
#include <stdio.h>
#include <strings.h>

#include "rego/builtin/jwk.h"
#include "storage/state/state.h"

enum {
	JSON_NESTING_MAX = 16,
	RSA_BITS_MIN = 2048, /* RFC 7518, 3.3 */
	NOT_BEFORE_LEEWAY_S = 60, /* The provider's clock may be ahead. */
};

#define EXPIRY_MAX_S 9e9 /* Later times overflow as nanoseconds. */

static struct value
get_member(struct value object, const char *name)
{
	const struct value *found = value_object_find(object, name);

	return found == NULL ? VALUE_UNDEF : *found;
}

struct str
oidc_get_string(struct value object, const char *name)
{
	struct value member = get_member(object, name);

	return member.tag == VALUE_STRING ? value_str(member) : STR("");
}

struct value
oidc_parse_object(struct arena *arena, struct str json)
{
	const struct json_limits limits = { .bytes = OIDC_DOCUMENT_MAX, .depth = JSON_NESTING_MAX };
	struct diag diag = { 0 };
	struct value root;

	json.p = arena_strndup(arena, json.len == 0 ? "" : json.p, json.len);
	return value_from_json(arena, json, &limits, &root, &diag) == OK &&
		root.tag == VALUE_OBJECT ?
	    root :
	    VALUE_UNDEF;
}

/* Keys */

void
oidc_keys_fini(struct oidc_keys *keys)
{
	for (size_t i = 0; i < keys->n; i++)
		EVP_PKEY_free(keys->items[i].key.pkey);
	arena_free(keys->arena);
}

static EVP_PKEY *
read_signature_key(struct arena *arena, struct value jwk)
{
	struct str use = oidc_get_string(jwk, "use");
	EVP_PKEY *key = use.len == 0 || str_eq_c(use, "sig") ? jwk_read_public_key(arena, jwk) :
							       NULL;

	if (key == NULL || !EVP_PKEY_is_a(key, "RSA") || EVP_PKEY_get_bits(key) >= RSA_BITS_MIN)
		return key;
	EVP_PKEY_free(key);
	return NULL;
}

enum err
oidc_keys_load(struct oidc_keys *keys, struct str json, struct diag *diag)
{
	struct oidc_keys loaded = { .arena = arena_new() };
	struct value list = get_member(oidc_parse_object(loaded.arena, json), "keys");
	enum err e = list.tag == VALUE_ARRAY ?
	    OK :
	    err_set(diag, ERR_INVAL, "the response is not a JSON Web Key Set");

	for (uint32_t i = 0; e == OK && i < list.len; i++) {
		struct value jwk = list.items[i];
		EVP_PKEY *key = read_signature_key(loaded.arena, jwk);

		if (key != NULL && loaded.n == OIDC_KEYS_MAX) {
			EVP_PKEY_free(key);
			e = err_set(diag, ERR_LIMIT, "the key set has more than %d signature keys",
			    OIDC_KEYS_MAX);
		} else if (key != NULL) {
			loaded.items[loaded.n++] = (struct oidc_key){ oidc_get_string(jwk, "kid"),
				oidc_get_string(jwk, "alg"), { .pkey = key } };
		}
	}
	oidc_keys_fini(e == OK ? keys : &loaded);
	if (e == OK)
		*keys = loaded;
	return e;
}

/* Claims */

/* Returns a claim that holds one value or a list as an array. */
static struct value
get_list(struct value claims, const char *name)
{
	const struct value *claim = value_object_find(claims, name);

	if (claim == NULL || claim->tag == VALUE_NULL)
		return value_array(NULL, 0);
	return claim->tag == VALUE_ARRAY ? *claim : value_array(claim, 1);
}

static enum err
check_audience(const char *audience, struct value claims, struct diag *diag)
{
	struct value list = get_list(claims, "aud"), party = get_member(claims, "azp");

	/* Another client of the provider could otherwise act as each of its users. */
	if (value_defined(party) ? !value_eq(party, value_string_c(audience)) : list.len > 1)
		return err_set(diag, ERR_DENIED,
		    "the token was issued to another client, or has several audiences and no azp "
		    "claim: request one for the client %s",
		    audience);
	for (uint32_t i = 0; i < list.len; i++)
		if (value_eq(list.items[i], value_string_c(audience)))
			return OK;
	return err_set(diag, ERR_DENIED,
	    "the token is for another audience: request one for the client %s", audience);
}

/* Returns true if the member `name` is absent, or equals `expected` in any case. */
static bool
is_absent_or(struct value object, const char *name, const char *expected)
{
	struct str text = oidc_get_string(object, name);

	return !value_defined(get_member(object, name)) ||
	    (text.len == strlen(expected) && strncasecmp(text.p, expected, text.len) == 0);
}

/* A provider signs access, refresh and logout tokens with the same keys. They differ in the
 * header (RFC 8725, 3.11), or in the claims typ (Keycloak), token_use (Cognito) and events
 * (OpenID Connect Back-Channel Logout 1.0, 2.4). */
static enum err
check_type(struct value header, struct value claims, struct diag *diag)
{
	if ((is_absent_or(header, "typ", "JWT") ||
		is_absent_or(header, "typ", "application/jwt")) &&
	    is_absent_or(claims, "typ", "ID") && is_absent_or(claims, "token_use", "id") &&
	    !value_defined(get_member(claims, "events")))
		return OK;
	return err_set(diag, ERR_DENIED,
	    "the token is of another type, such as an access token: send the ID token");
}

static enum err
read_expiry(struct value claims, int64_t now_ns, int64_t *ret_ns, struct diag *diag)
{
	struct value exp = get_member(claims, "exp"), nbf = get_member(claims, "nbf");
	double now_s = (double)now_ns / (double)NS_PER_S, exp_s;

	if (!value_is_number(exp) || (value_defined(nbf) && !value_is_number(nbf)))
		return err_set(diag, ERR_DENIED,
		    "the token needs an exp claim, and exp and nbf must be numbers");
	exp_s = value_to_double(exp);
	if (exp_s <= now_s)
		return err_set(diag, ERR_DENIED, "the token has expired: sign in again");
	if (value_defined(nbf) && value_to_double(nbf) > now_s + NOT_BEFORE_LEEWAY_S)
		return err_set(diag, ERR_DENIED,
		    "the token is not valid yet: check the clocks of the provider and the "
		    "controller");
	*ret_ns = (int64_t)(MIN(exp_s, EXPIRY_MAX_S) * (double)NS_PER_S);
	return OK;
}

static enum err
read_name(const char *claim, struct value claims, struct http_user *user, struct diag *diag)
{
	struct value verified = get_member(claims, "email_verified");
	struct str name = oidc_get_string(claims, claim);

	_Static_assert(sizeof(STATE_OIDC_PREFIX) + STATE_OIDC_NAME_MAX <= HTTP_USER_NAME_MAX,
	    "truncation would make names collide");
	if (!state_oidc_name_is_valid(name))
		return err_set(diag, ERR_DENIED,
		    "the token's claim %s must be a user name of 1 to %d bytes without control "
		    "characters",
		    claim, STATE_OIDC_NAME_MAX);
	if (strcmp(claim, "email") == 0 && verified.tag != VALUE_TRUE)
		return err_set(diag, ERR_DENIED,
		    "the provider has not verified the token's email address: send email_verified, "
		    "or choose another oidc-username-claim");
	(void)snprintf(user->name, sizeof(user->name), STATE_OIDC_PREFIX STR_FMT, STR_ARG(name));
	return OK;
}

static enum err
read_groups(const char *claim, struct value claims, struct http_user *user, struct diag *diag)
{
	struct value list = get_list(claims, claim);
	size_t len = 0;

	for (uint32_t i = 0; i < list.len; i++) {
		struct value group = list.items[i];

		if (group.tag != VALUE_STRING)
			return err_set(diag, ERR_DENIED,
			    "the token's claim %s must be a string or a list of strings", claim);
		/* No role can be granted to a group with an invalid name. */
		if (!state_oidc_name_is_valid(value_str(group)))
			continue;
		if (len + group.len + 1 >= sizeof(user->groups))
			return err_set(diag, ERR_DENIED,
			    "the token's groups exceed %d bytes: filter them at the provider",
			    HTTP_USER_GROUPS_MAX);
		memcpy(user->groups + len, group.text, group.len);
		len += group.len;
		user->groups[len++] = '\n';
	}
	return OK;
}

enum err
oidc_claims_verify(const struct oidc_config *config, struct value claims, int64_t now_ns,
    struct http_user *ret, struct diag *diag)
{
	struct http_user user = { .expires_ns = 0 };
	enum err e = check_audience(config->audience, claims, diag);

	if (e == OK)
		e = read_expiry(claims, now_ns, &user.expires_ns, diag);
	if (e == OK)
		e = read_name(config->username_claim, claims, &user, diag);
	if (e == OK)
		e = read_groups(config->groups_claim, claims, &user, diag);
	if (e == OK)
		*ret = user;
	return e;
}

/* Tokens */

struct jwt {
	struct value header, claims;
	struct str signed_part, signature;
};

/* Decodes the bytes `from` to `to` of a token. Invalid base64url yields "". */
static struct str
decode_segment(struct arena *arena, struct str token, ptrdiff_t from, ptrdiff_t to)
{
	struct buf bytes = { 0 };
	struct str result = STR("");

	if (jws_decode(str_from(token.p + from, (size_t)(to - from)), &bytes) == OK)
		result = str_from(arena_strndup(arena, buf_str(&bytes).p, bytes.len), bytes.len);
	buf_fini(&bytes);
	return result;
}

static bool
jwt_parse(struct arena *arena, struct str token, struct jwt *ret)
{
	ptrdiff_t first = str_find(token, STR("."), 0);
	ptrdiff_t second = str_find(token, STR("."), (size_t)(first + 1));

	if (second < 0)
		return false;
	ret->header = oidc_parse_object(arena, decode_segment(arena, token, 0, first));
	ret->claims = oidc_parse_object(arena, decode_segment(arena, token, first + 1, second));
	ret->signed_part = str_from(token.p, (size_t)second);
	ret->signature = decode_segment(arena, token, second + 1, (ptrdiff_t)token.len);
	return true;
}

static enum err
check_signature(const struct oidc_keys *keys, const struct jwt *jwt, struct diag *diag)
{
	struct str name = oidc_get_string(jwt->header, "alg");
	struct str id = oidc_get_string(jwt->header, "kid");
	const struct jws_alg *alg = jws_alg_find(name);

	if (alg == NULL || str_starts_with(name, STR("HS")))
		return err_set(diag, ERR_DENIED,
		    "the token's algorithm must be RSA, ECDSA or EdDSA");
	if (value_defined(get_member(jwt->header, "crit")))
		return err_set(diag, ERR_DENIED,
		    "the token requires an unsupported extension (crit)");
	if (keys->n == 0)
		return err_set(diag, ERR_STALE,
		    "the controller has no keys of the OIDC provider: retry, or see the "
		    "controller's log");
	for (size_t i = 0; i < keys->n; i++) {
		const struct oidc_key *key = &keys->items[i];

		if ((id.len == 0 || str_eq(id, key->id)) &&
		    (key->alg.len == 0 || str_eq(name, key->alg)) &&
		    jws_verify_with(alg, &key->key, false, jwt->signed_part, jwt->signature))
			return OK;
	}
	return err_set(diag, ERR_STALE,
	    "the token's signature matches no key of the provider: after a key rotation, retry in "
	    "a few seconds");
}

enum err
oidc_token_verify(const struct oidc_config *config, const struct oidc_keys *keys, struct str token,
    int64_t now_ns, struct http_user *ret, struct diag *diag)
{
	struct jwt jwt = { .header = VALUE_UNDEF };
	struct arena *arena;
	enum err e;

	if (token.len > WIRE_TOKEN_MAX)
		return err_set(diag, ERR_DENIED, "the token is longer than %d bytes",
		    WIRE_TOKEN_MAX);
	arena = arena_new();
	if (jwt_parse(arena, token, &jwt) &&
	    str_eq_c(oidc_get_string(jwt.claims, "iss"), config->issuer))
		e = check_signature(keys, &jwt, diag);
	else
		e = err_set(diag, ERR_NOTFOUND, "the token is not an ID token of the issuer %s",
		    config->issuer);
	if (e == OK)
		e = check_type(jwt.header, jwt.claims, diag);
	if (e == OK)
		e = oidc_claims_verify(config, jwt.claims, now_ns, ret, diag);
	arena_free(arena);
	return e;
}
