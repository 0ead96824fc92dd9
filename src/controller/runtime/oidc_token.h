/* Verification of OpenID Connect ID tokens (OpenID Connect Core 1.0, 3.1.3.7)
 * against a JSON Web Key Set (JWKS). This module does no I/O. */
#pragma once

#include "base/jws.h"
#include "controller/config/config.h"

enum {
	OIDC_KEYS_MAX = 32, /* signature keys in a key set */
	OIDC_DOCUMENT_MAX = 256 << 10, /* bytes of a key set or discovery document */
};

struct oidc_keys { /* Zero-initialize. */
	struct arena *arena;
	struct oidc_key {
		struct str id, alg; /* empty if absent */
		struct jws_key key;
	} items[OIDC_KEYS_MAX];
	size_t n;
};

/* Parses a JSON object from a provider or a token into `arena`. Returns
 * undefined for any other input. */
struct value oidc_parse_object(struct arena *arena, struct str json);

/* Returns the member `name` of `object` if it is a string, and otherwise "". */
struct str oidc_get_string(struct value object, const char *name);

/* Replaces `keys` with the public signature keys of a JWKS. Other keys are
 * skipped (RFC 7517, 5). Returns ERR_INVAL or ERR_LIMIT with `keys` unchanged. */
[[nodiscard]] enum err oidc_keys_load(struct oidc_keys *keys, struct str json, struct diag *diag);

/* Frees the keys. */
void oidc_keys_fini(struct oidc_keys *keys);

/* Verifies `token` at the Unix time `now_ns`, and stores its user. Returns
 * ERR_NOTFOUND if it is not a JWT of the configured issuer, ERR_STALE if none
 * of `keys` signed it, and otherwise ERR_DENIED. Errors never quote the token. */
[[nodiscard]] enum err oidc_token_verify(const struct oidc_config *config,
    const struct oidc_keys *keys, struct str token, int64_t now_ns, struct http_user *ret,
    struct diag *diag);

/* Does the part of oidc_token_verify() that follows the signature check. */
[[nodiscard]] enum err oidc_claims_verify(const struct oidc_config *config, struct value claims,
    int64_t now_ns, struct http_user *ret, struct diag *diag);
