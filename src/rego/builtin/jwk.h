/* Keys for signing and verifying JWTs, from PEM or JSON Web Keys (RFC 7517).
 * Only jwk_read_public_key() is for use outside this folder. */
#pragma once

#include "base/jws.h"
#include "rego/builtin/builtin.h"

struct token_key {
	struct buf alg, kid; /* empty if absent */
	struct buf secret;
	struct jws_key key;
	bool private;
	const char *kind; /* type name in errors, such as "rsaPublicKey" */
	const char *error; /* the reason that the key is unusable, or NULL */
};

struct token_keys {
	struct token_key *items;
	size_t n;
};

enum { TOKEN_KEYS_MAX = 1000 }; /* per key set */

/* Returns the verification keys in a PEM certificate, PEM public key, JWK or
 * JWK set. The evaluation's cache owns them. */
enum builtin_status token_keys_find(struct builtin_ctx *ctx, struct str text,
    const struct token_keys **ret);
/* Parses a JWK or JWK set, whatever the keys' purpose. The caller frees the
 * result with token_keys_free(). */
enum builtin_status token_keys_read(struct builtin_ctx *ctx, struct str json,
    struct token_keys **ret);

/* Prefixes the context's error message if `status` is BUILTIN_ERROR, and returns `status`. */
enum builtin_status token_wrap_error(struct builtin_ctx *ctx, const char *prefix,
    enum builtin_status status);

/* Frees a key set. Accepts NULL. */
void token_keys_free(struct token_keys *keys);

/* Parses one JWK outside an evaluation, with `arena` as scratch space. Returns
 * NULL unless it is a valid public key. Free the result with EVP_PKEY_free(). */
struct evp_pkey_st *jwk_read_public_key(struct arena *arena, struct value jwk);
