/* ASN.1 DER decoding for certificates and keys, compatible with Go. Internal to
 * this folder. The readers advance `in` past the element and return false for
 * invalid input. */
#pragma once

#include "rego/builtin/value_builder.h"

/* The bytes that remain to be read. */
struct der {
	const unsigned char *p;
	size_t len;
};

enum der_tag {
	DER_BOOLEAN = 0x01,
	DER_INTEGER = 0x02,
	DER_BITS = 0x03,
	DER_OCTETS = 0x04,
	DER_OID = 0x06,
	DER_UTF8 = 0x0c,
	DER_NUMERIC = 0x12,
	DER_PRINTABLE = 0x13,
	DER_T61 = 0x14,
	DER_IA5 = 0x16,
	DER_UTC_TIME = 0x17,
	DER_TIME = 0x18,
	DER_BMP = 0x1e,
	DER_SEQUENCE = 0x30,
	DER_SET = 0x31,
	DER_CONTEXT = 0x80, /* ORed with the tag number */
	DER_CONSTRUCTED = 0x20,
};

/* Reads any element and returns its tag, its contents and, unless `ret_whole`
 * is NULL, its full encoding. Consumes nothing on failure. */
bool der_read_any(struct der *in, unsigned *ret_tag, struct der *ret_body, struct der *ret_whole);
/* Reads the contents of the next element if it has this tag. */
bool der_read(struct der *in, unsigned tag, struct der *ret_body);

/* Returns true if the next element has this tag. */
bool der_next_is(struct der in, unsigned tag);

/* Returns true if `a` equals the `len` bytes at `p`. */
static inline bool
der_equals(struct der a, const void *p, size_t len)
{
	return a.len == len && memcmp(a.p, p, len) == 0;
}

/* Reads a BOOLEAN. */
bool der_bool(struct der *in, bool *ret);

/* Reads an integer with this tag that fits in 64 bits. */
bool der_int(struct der *in, unsigned tag, int64_t *ret);
/* Reads an INTEGER that is small enough for a Rego number. Returns its
 * big-endian two's complement bytes and its sign. */
bool der_integer(struct der *in, struct der *ret, bool *ret_negative);
/* Reads a BIT STRING and shifts out its unused bits. */
bool der_bits(struct builtin_ctx *ctx, struct der *in, struct der *ret);
/* Reads a UTCTime or GeneralizedTime as Unix seconds and as an RFC 3339 string. */
bool der_time(struct builtin_ctx *ctx, struct der *in, int64_t *ret_s, struct value *ret);
/* Decodes the contents of an OBJECT IDENTIFIER into an array of arcs. */
bool der_oid(struct builtin_ctx *ctx, struct der body, struct value *ret);
/* Returns the arcs in dotted notation. */
struct value der_dotted(struct builtin_ctx *ctx, struct value arcs);
/* Decodes any ASN.1 string type to UTF-8. Sets `*ret_error` on failure. */
bool der_text(struct builtin_ctx *ctx, unsigned tag, struct der body, struct value *ret,
    const char **ret_error);

/* Records the error that Go's encoding/asn1 reports for a malformed structure. */
enum builtin_status der_fail(struct builtin_ctx *ctx, struct der in);

/* Converts unsigned big-endian bytes to a number. They must not be longer than
 * der_integer() allows. */
struct value der_number(struct builtin_ctx *ctx, struct der bytes);

/* Returns the bytes as a base64 string. */
struct value der_base64(struct builtin_ctx *ctx, struct der bytes);

/* Returns the bytes as a string, with invalid UTF-8 replaced by U+FFFD. */
struct value der_string(struct builtin_ctx *ctx, struct der bytes);
