/* uuid.rfc4122 and uuid.parse: generates version 4 UUIDs and decodes UUID
 * fields (RFC 4122). */
#include "rego/builtin/helpers.h"

enum { UUID_SIZE = 16 };

/* The number of 100 ns intervals from the start of the Gregorian calendar to 1970. */
#define GREGORIAN_TO_UNIX INT64_C(122192928000000000)

enum builtin_status
builtin_uuid_rfc4122(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct buf name = { 0 };
	unsigned char b[16];
	struct rng rng;
	uint64_t word;
	unsigned i;

	value_to_rego(args[0], &name);
	builtin_rng(ctx, 0, buf_str(&name), &rng);
	buf_fini(&name);
	for (i = 0; i < 2; i++) {
		word = rng_u64(&rng);
		memcpy(b + 8 * i, &word, 8);
	}
	b[6] = (unsigned char)((b[6] & 0x0f) | 0x40); /* version 4 */
	b[8] = (unsigned char)((b[8] & 0x3f) | 0x80); /* RFC 4122 variant */
	*ret = value_string_c(arena_printf(ctx->arena,
	    "%02x%02x%02x%02x-%02x%02x-%02x%02x-%02x%02x-"
	    "%02x%02x%02x%02x%02x%02x",
	    b[0], b[1], b[2], b[3], b[4], b[5], b[6], b[7], b[8], b[9], b[10], b[11], b[12], b[13],
	    b[14], b[15]));
	return BUILTIN_OK;
}

/* Parses a UUID: 32 digits, hyphenated, in braces, or as a URN. */
static bool
parse(struct str s, unsigned char out[UUID_SIZE])
{
	char digits[2 * UUID_SIZE];
	size_t i, n = 0;

	if (s.len == 45 && strncasecmp(s.p, "urn:uuid:", 9) == 0)
		s = str_from(s.p + 9, 36);
	else if (s.len == 38) /* OPA does not check the braces */
		s = str_from(s.p + 1, 36);
	if (s.len != 36 && s.len != 32)
		return false;
	for (i = 0; i < s.len; i++) {
		bool hyphen = s.len == 36 && (i == 8 || i == 13 || i == 18 || i == 23);

		if (!hyphen)
			digits[n++] = s.p[i];
		else if (s.p[i] != '-')
			return false;
	}
	return hex_decode(str_from(digits, n), out, UUID_SIZE) == OK;
}

static const char *
variant(unsigned char byte)
{
	if ((byte & 0xc0) == 0x80)
		return "RFC4122";
	if ((byte & 0xe0) == 0xc0)
		return "Microsoft";
	return (byte & 0xe0) == 0xe0 ? "Future" : "Reserved";
}

/* Describes the local and multicast bits of a MAC address. */
static const char *
mac_variables(unsigned char byte)
{
	static const char *const names[] = { "global:unicast", "global:multicast", "local:unicast",
		"local:multicast" };

	return names[byte & 3];
}

static uint64_t
big_endian(const unsigned char *p, size_t n)
{
	uint64_t u = 0;
	size_t i;

	for (i = 0; i < n; i++)
		u = u << 8 | p[i];
	return u;
}

static struct value_pair
make_pair(const char *key, struct value v)
{
	return (struct value_pair){ value_string_c(key), v };
}

/* Adds the fields of a version 1 or 2 UUID and returns their number. */
static size_t
time_fields(struct arena *arena, const unsigned char *b, bool dce, struct value_pair *pairs)
{
	static const char *const domains[] = { "Person", "Group", "Org" };
	int64_t steps = (int64_t)(big_endian(b, 4) | big_endian(b + 4, 2) << 32 |
	    (big_endian(b + 6, 2) & 0xfff) << 48);
	const char *domain;
	size_t n = 0;

	pairs[n++] = make_pair("time",
	    value_int((int64_t)((uint64_t)(steps - GREGORIAN_TO_UNIX) * 100)));
	pairs[n++] = make_pair("nodeid",
	    value_string_c(arena_printf(arena, "%02x-%02x-%02x-%02x-%02x-%02x", b[10], b[11], b[12],
		b[13], b[14], b[15])));
	pairs[n++] = make_pair("macvariables", value_string_c(mac_variables(b[10])));
	pairs[n++] = make_pair("clocksequence",
	    value_int((int64_t)(big_endian(b + 8, 2) & 0x3fff)));
	if (!dce)
		return n;
	domain = b[9] < ARRAY_LEN(domains) ? domains[b[9]] : arena_printf(arena, "Domain%d", b[9]);
	pairs[n++] = make_pair("id", value_int((int64_t)big_endian(b, 4)));
	pairs[n++] = make_pair("domain", value_string_c(domain));
	return n;
}

enum builtin_status
builtin_uuid_parse(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	unsigned char b[UUID_SIZE];
	struct value_pair *pairs;
	size_t n = 0;
	int version;

	if (!parse(value_str(args[0]), b))
		return BUILTIN_UNDEFINED;
	pairs = builtin_pairs(ctx, 8);
	if (pairs == NULL)
		return BUILTIN_HALT;
	version = b[6] >> 4;
	pairs[n++] = make_pair("version", value_int(version));
	pairs[n++] = make_pair("variant", value_string_c(variant(b[8])));
	if (version == 1 || version == 2)
		n += time_fields(ctx->arena, b, version == 2, pairs + n);
	*ret = value_object_from(pairs, n);
	return BUILTIN_OK;
}
