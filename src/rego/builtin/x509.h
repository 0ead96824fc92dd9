/* X.509 certificates (RFC 5280), parsed as in Go's crypto/x509 and verified
 * with OpenSSL. Internal to this folder. */
#pragma once

#include "rego/builtin/der.h"

struct evp_pkey_st;

enum { X509_CERTIFICATES_MAX = 1000 }; /* per input */

/* The values of Go's SignatureAlgorithm. */
enum x509_signature {
	X509_SIGNATURE_UNKNOWN,
	X509_SHA256_RSA = 4, /* lower values are insecure */
	X509_SHA512_RSA = 6,
	X509_ECDSA_SHA1 = 9, /* insecure, like DSA */
	X509_ED25519 = 16,
};
enum x509_key_kind {
	X509_KEY_UNKNOWN,
	X509_KEY_RSA,
	X509_KEY_DSA,
	X509_KEY_ECDSA,
	X509_KEY_ED25519
};

/* A parsed certificate. It borrows the DER that it was parsed from. */
struct certificate {
	struct der raw;
	struct record fields; /* the JSON form */
	int64_t version, not_before_s, not_after_s;
	int64_t signature, key_kind;
	uint32_t usages; /* bit set of Go's ExtKeyUsage */
	bool has_usages; /* lists extended key usages, known or not */
	bool is_ca;
	bool unhandled; /* has an unknown critical extension */
};

/* Parses one certificate from the start of `in`. */
enum builtin_status certificate_read(struct builtin_ctx *ctx, struct der *in,
    struct certificate *ret);
/* Returns the certificate's JSON form, with the "URIStrings" field if `strings`
 * is set. */
struct value certificate_value(struct builtin_ctx *ctx, const struct certificate *cert,
    bool strings);
/* Parses the contents of a certificate's Extensions sequence into `cert`. */
enum builtin_status certificate_extensions(struct builtin_ctx *ctx, struct certificate *cert,
    struct der extensions);
/* Parses one extension (OID, critical flag and value) from the start of `in`. */
enum builtin_status extension_read(struct builtin_ctx *ctx, struct der *in, struct value *ret,
    struct der *ret_value, bool *ret_critical);
/* Parses subject alternative names into `fields`. Also returns the URIs as strings. */
enum builtin_status alternative_names(struct builtin_ctx *ctx, struct der body,
    struct record *fields, struct value *ret_uris);
/* Returns true if a domain has only printable ASCII, no spaces and no empty
 * labels. A constraint may start with a dot. */
bool domain_is_valid(struct str s, bool constraint);

/* Parses a name into the JSON form of Go's pkix.Name. With `any`, as for
 * requests, non-primitive attribute values become null. */
enum builtin_status distinguished_name(struct builtin_ctx *ctx, struct der body, bool any,
    struct value *ret);
/* Maps an AlgorithmIdentifier to an enum x509_signature value. */
enum builtin_status signature_kind(struct builtin_ctx *ctx, struct der body, int64_t *ret);
/* Parses a SubjectPublicKeyInfo and returns the key's type and JSON form. */
enum builtin_status public_key(struct builtin_ctx *ctx, struct der body, int64_t *ret_kind,
    struct value *ret);
/* Sets the Curve, X and Y fields from an uncompressed ECDSA point. */
void record_set_point(struct builtin_ctx *ctx, struct record *record, struct der point);

/* Options for chain verification. */
struct verify_options {
	struct str host; /* empty = any host */
	int64_t now_s;
	int64_t now_ns; /* nanoseconds within now_s */
	uint32_t usages; /* bit set of Go's ExtKeyUsage; 0 = serverAuth */
};
/* Builds a chain from the last certificate (the leaf) to the first (the trusted
 * root), using the others as intermediates. `*ret` stays empty if there is no
 * valid chain. */
enum builtin_status certificates_verify(struct builtin_ctx *ctx, const struct certificate *certs,
    size_t n, const struct verify_options *options, bool strings, struct list *ret);
