/* Certificates as Go reads them (RFC 5280). An inner header of this folder. */
#pragma once

#include "rego/builtin/der.h"

struct evp_pkey_st;

enum { X509_CERTIFICATES_MAX = 1000 }; /* of one text */

/* As Go numbers them. */
enum x509_signature {
	X509_SIGNATURE_UNKNOWN,
	X509_SHA256_RSA = 4, /* what is before is not trusted any more */
	X509_ECDSA_SHA1 = 9, /* nor are DSA, and this one */
	X509_ED25519 = 16,
};
enum x509_key_kind { X509_KEY_UNKNOWN, X509_KEY_RSA, X509_KEY_DSA,
	X509_KEY_ECDSA, X509_KEY_ED25519 };
enum { X509_KEY_USAGE_SIGNS = 1 << 5 }; /* other certificates */

/* One certificate, whose bytes live as long as the text they were read from. */
struct certificate {
	struct der raw, key_info, subject, issuer;
	struct der subject_id, issuer_id; /* of their keys; may be empty */
	struct der names; /* of the subject beside its own; p is NULL without */
	struct record fields; /* what it is as JSON */
	int64_t version, key_usage, path_max; /* -1 = any */
	int64_t from_s, until_s;
	int64_t signature, key_kind;
	bool has_constraints, is_authority;
	bool unhandled; /* has a critical extension that we do not know */
	bool limits_policies;
};

/* One certificate off the front of `in`. */
enum builtin_status certificate_read(struct builtin_ctx *ctx, struct der *in,
    struct certificate *ret);
/* What it is as JSON; the URIs of its names as texts, too, where they are asked
 * for. */
struct value certificate_value(struct builtin_ctx *ctx,
    const struct certificate *cert, bool strings);
/* x509_extension.c: those of a certificate, from what stands in their sequence. */
enum builtin_status certificate_extensions(struct builtin_ctx *ctx,
    struct certificate *cert, struct der extensions);
/* Reads {oid, critical, value} off the front. */
enum builtin_status extension_read(struct builtin_ctx *ctx, struct der *in,
    struct value *ret, struct der *ret_value, bool *ret_critical);
/* The names beside a subject's own, as fields of the record; URIs as texts, too. */
enum builtin_status alternative_names(struct builtin_ctx *ctx, struct der body,
    struct record *fields, struct value *ret_uris);
/* No blanks, no empty labels, no dot at the end; a constraint may begin with one. */
bool domain_is_valid(struct str s, bool constraint);

/* A name, as Go's pkix.Name.
 * With `any`, as in requests, what is none of the plain types of ASN.1 is null. */
enum builtin_status distinguished_name(struct builtin_ctx *ctx, struct der body,
    bool any, struct value *ret);
/* Which algorithm the identifier names. */
enum builtin_status signature_kind(struct builtin_ctx *ctx, struct der body,
    int64_t *ret);
/* A public key, with the algorithm before it: its kind, and what it is as JSON. */
enum builtin_status public_key(struct builtin_ctx *ctx, struct der body,
    int64_t *ret_kind, struct value *ret);
/* The numbers of an ECDSA key's point, as fields of the record. */
void record_set_point(struct builtin_ctx *ctx, struct record *record,
    struct der point);

/* x509_verify.c */
struct verify_options {
	struct str host; /* "" = of any */
	int64_t now_s;
	int64_t now_ns; /* of that second */
	uint32_t usages; /* a bit for each of Go's; 0 = of a server */
};
/* From the last of the certificates up to the first, which is trusted; the others may
 * stand between. *ret is the chain, or has no items. */
enum builtin_status certificates_verify(struct builtin_ctx *ctx,
    const struct certificate *certs, size_t n,
    const struct verify_options *options, bool strings, struct list *ret);
