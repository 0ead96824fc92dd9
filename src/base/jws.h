/* JSON Web Signatures (JWS; RFC 7515, 7518, 8037) through OpenSSL, for bundle
 * signing and the JWT builtins. */
#pragma once

#include "base/err.h"
#include "base/str.h"

enum {
	JWS_KEY_BYTES_MAX = 64 << 10, /* size of a PEM file or HMAC secret */
	JWS_KEY_BITS_MIN = 1024, /* shorter RSA keys are insecure */
	JWS_KEY_BITS_MAX = 16384, /* largest RSA key that OpenSSL verifies with */
};

struct jws_alg;
struct evp_pkey_st; /* OpenSSL's EVP_PKEY */

/* A parsed key: asymmetric or an HMAC secret. Verification fails if it has neither. */
struct jws_key {
	struct evp_pkey_st *pkey;
	struct str secret; /* HMAC secret; `p` is NULL if absent */
};

/* Returns the algorithm with this name, such as "RS256", or NULL. */
const struct jws_alg *jws_alg_find(struct str name);

/* Appends the raw signature of `input` to `out`. `key` is a PEM private key or
 * an HMAC secret. Returns ERR_REFUSED if the key is invalid or does not match
 * the algorithm, and ERR_LIMIT if it is too long. */
[[nodiscard]] enum err jws_sign(const struct jws_alg *alg, struct str key, struct str input,
    struct buf *out, struct diag *diag);
/* Verifies `signature` over `input`. `key` is a PEM public key, private key or
 * certificate, or an HMAC secret. Returns ERR_REFUSED for a bad key or
 * signature. */
[[nodiscard]] enum err jws_verify(const struct jws_alg *alg, struct str key, struct str input,
    struct str signature, struct diag *diag);

/* Works like jws_sign() with a parsed key. An ECDSA key on a different curve
 * than the algorithm specifies is accepted and used with the algorithm's
 * digest. */
[[nodiscard]] enum err jws_sign_with(const struct jws_alg *alg, const struct jws_key *key,
    struct str input, struct buf *out, struct diag *diag);
/* Returns true if the key matches the algorithm and the signature is valid.
 * `lax` allows any PSS salt length and unpadded ECDSA integers. */
bool jws_verify_with(const struct jws_alg *alg, const struct jws_key *key, bool lax,
    struct str input, struct str signature);

/* Returns true if the RSA key has an acceptable size and an odd public exponent
 * above 1. With exponent 1, signatures can be forged. */
bool jws_rsa_is_secure(struct evp_pkey_st *key);

/* Appends unpadded base64url (RFC 4648 §5). */
void jws_encode(struct str bytes, struct buf *out);

/* Decodes unpadded base64url and appends the bytes. Returns ERR_SYNTAX, with
 * `out` unchanged, for invalid input. */
[[nodiscard]] enum err jws_decode(struct str text, struct buf *out);
