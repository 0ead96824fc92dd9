/* Strict ASN.1 DER decoder (X.690). Like Go, it rejects non-canonical encodings. */
#include "rego/builtin/der.h"

#include <openssl/bn.h>
#include <openssl/crypto.h>

/* Two bytes hold fewer than five decimal digits. */
enum { INTEGER_BYTES_MAX = VALUE_DIGITS_MAX / 5 * 2 };

/* -- elements -------------------------------------------------------------- */

/* Decodes the length after the tag. `*ret_head` is the size of the tag and length. */
static bool
read_length(struct der in, size_t *ret_len, size_t *ret_head)
{
	size_t n, len = 0;

	if (in.len < 2)
		return false;
	if (in.p[1] < 0x80) {
		*ret_len = in.p[1];
		*ret_head = 2;
		return true;
	}
	n = in.p[1] & 0x7f;
	if (n == 0 || n > 4 || in.len < 2 + n || in.p[2] == 0)
		return false;
	for (size_t i = 0; i < n; i++)
		len = len << 8 | in.p[2 + i];
	*ret_len = len;
	*ret_head = 2 + n;
	return len >= 0x80;
}

bool
der_read_any(struct der *in, unsigned *ret_tag, struct der *ret_body, struct der *ret_whole)
{
	size_t len, head;

	if (!read_length(*in, &len, &head) || (in->p[0] & 0x1f) == 0x1f || len > in->len - head)
		return false;
	*ret_tag = in->p[0];
	if (ret_whole != NULL)
		*ret_whole = (struct der){ in->p, head + len };
	*ret_body = (struct der){ in->p + head, len };
	*in = (struct der){ in->p + head + len, in->len - head - len };
	return true;
}

bool
der_next_is(struct der in, unsigned tag)
{
	return in.len > 0 && in.p[0] == tag;
}

bool
der_read(struct der *in, unsigned tag, struct der *ret_body)
{
	unsigned found;

	return der_next_is(*in, tag) && der_read_any(in, &found, ret_body, NULL);
}

enum builtin_status
der_fail(struct builtin_ctx *ctx, struct der in)
{
	struct der body;
	unsigned tag;

	return builtin_fail(ctx, "asn1: %s",
	    in.len < 2 ? "syntax error: sequence truncated" :
		in.p[0] == DER_SEQUENCE && !der_read_any(&in, &tag, &body, NULL) ?
			 "syntax error: data truncated" :
			 "structure error");
}

/* -- scalars --------------------------------------------------------------- */

bool
der_bool(struct der *in, bool *ret)
{
	struct der body;

	if (!der_read(in, DER_BOOLEAN, &body) || body.len != 1 ||
	    (body.p[0] != 0 && body.p[0] != 0xff))
		return false;
	*ret = body.p[0] != 0;
	return true;
}

static bool
is_integer(struct der body)
{
	return body.len == 1 ||
	    (body.len > 1 && !(body.p[0] == 0 && body.p[1] < 0x80) &&
		!(body.p[0] == 0xff && body.p[1] >= 0x80));
}

bool
der_int(struct der *in, unsigned tag, int64_t *ret)
{
	struct der body;
	uint64_t n;

	if (!der_read(in, tag, &body) || !is_integer(body) || body.len > 8)
		return false;
	n = body.p[0] >= 0x80 ? UINT64_MAX : 0;
	for (size_t i = 0; i < body.len; i++)
		n = n << 8 | body.p[i];
	*ret = (int64_t)n;
	return true;
}

bool
der_integer(struct der *in, struct der *ret, bool *ret_negative)
{
	if (!der_read(in, DER_INTEGER, ret) || !is_integer(*ret) || ret->len > INTEGER_BYTES_MAX)
		return false;
	*ret_negative = ret->p[0] >= 0x80;
	return true;
}

bool
der_bits(struct builtin_ctx *ctx, struct der *in, struct der *ret)
{
	struct der body;
	unsigned char *out;
	unsigned unused, carry = 0;

	if (!der_read(in, DER_BITS, &body) || body.len == 0)
		return false;
	unused = body.p[0];
	body = (struct der){ body.p + 1, body.len - 1 };
	if (unused > 7 ||
	    (unused > 0 && (body.len == 0 || (body.p[body.len - 1] & ((1u << unused) - 1)) != 0)))
		return false;
	*ret = body;
	if (unused == 0)
		return true;
	out = arena_alloc(ctx->arena, body.len);
	for (size_t i = 0; i < body.len; i++) {
		out[i] = (unsigned char)(carry | body.p[i] >> unused);
		carry = (unsigned)body.p[i] << (8 - unused) & 0xff;
	}
	ret->p = out;
	return true;
}

/* Parses two decimal digits. */
static unsigned
two_digits(const unsigned char *p)
{
	return (p[0] - '0') * 10u + (p[1] - '0');
}

bool
der_time(struct builtin_ctx *ctx, struct der *in, int64_t *ret_s, struct value *ret)
{
	static const unsigned char days[] = { 31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31 };
	bool utc = der_next_is(*in, DER_UTC_TIME);
	size_t digits = utc ? 12 : 14, i;
	unsigned year, month, day, hour, minute, second;
	struct der body;

	if (!der_read(in, utc ? DER_UTC_TIME : DER_TIME, &body) || body.len != digits + 1 ||
	    body.p[digits] != 'Z')
		return false;
	for (i = 0; i < digits; i++)
		if (body.p[i] < '0' || body.p[i] > '9')
			return false;
	/* Two-digit years cover 1950 to 2049. */
	year = utc ? two_digits(body.p) + (two_digits(body.p) < 50 ? 2000u : 1900u) :
		     two_digits(body.p) * 100 + two_digits(body.p + 2);
	i = utc ? 2 : 4;
	month = two_digits(body.p + i);
	day = two_digits(body.p + i + 2);
	hour = two_digits(body.p + i + 4);
	minute = two_digits(body.p + i + 6);
	second = two_digits(body.p + i + 8);
	if (month < 1 || month > 12 || day < 1 || hour > 23 || minute > 59 || second > 59 ||
	    day > days[month - 1] + (month == 2 && is_leap_year(year) ? 1u : 0u))
		return false;
	*ret_s = days_from_date(year, month, day) * 86400 + hour * 3600 + minute * 60 + second;
	*ret = value_string_c(arena_printf(ctx->arena, "%04u-%02u-%02uT%02u:%02u:%02uZ", year,
	    month, day, hour, minute, second));
	return true;
}

/* -- object identifiers ---------------------------------------------------- */

/* Decodes the next arc of an object identifier. */
static bool
read_arc(struct der *in, uint32_t *ret)
{
	uint32_t n = 0;

	for (size_t i = 0; i < in->len; i++) {
		if (n >= 1u << 24 || (i == 0 && in->p[0] == 0x80))
			return false;
		n = n << 7 | (in->p[i] & 0x7f);
		if (in->p[i] >= 0x80)
			continue;
		*ret = n;
		*in = (struct der){ in->p + i + 1, in->len - i - 1 };
		return true;
	}
	return false;
}

bool
der_oid(struct builtin_ctx *ctx, struct der body, struct value *ret)
{
	struct list arcs = { 0 };
	uint32_t n, first;

	if (!read_arc(&body, &n))
		return false;
	first = n < 80 ? n / 40 : 2;
	list_add(ctx, &arcs, value_int(first));
	list_add(ctx, &arcs, value_int(n - 40 * first));
	while (body.len > 0) {
		if (!read_arc(&body, &n))
			return false;
		list_add(ctx, &arcs, value_int(n));
	}
	*ret = list_value(&arcs);
	return true;
}

struct value
der_dotted(struct builtin_ctx *ctx, struct value arcs)
{
	struct buf text = { 0 };

	for (uint32_t i = 0; i < arcs.len; i++)
		buf_printf(&text, "%s%lld", i == 0 ? "" : ".", (long long)arcs.items[i].i);
	return value_string_c(buf_move(ctx->arena, &text).p);
}

/* -- strings -- */

/* Also allows '*' and '&', which are not standard but occur in real certificates. */
static bool
is_printable(unsigned char c)
{
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
	    (c != '\0' && strchr("'()+,-./ :=?*&", c) != NULL);
}

static bool
is_numeric(unsigned char c)
{
	return (c >= '0' && c <= '9') || c == ' ';
}

static bool
is_ascii(unsigned char c)
{
	return c < 0x80;
}

static bool
all_bytes_match(struct der body, bool (*is)(unsigned char))
{
	for (size_t i = 0; i < body.len; i++)
		if (!is(body.p[i]))
			return false;
	return true;
}

/* Converts a string of `width`-byte characters to UTF-8. */
static bool
read_wide(struct builtin_ctx *ctx, struct der body, size_t width, struct value *ret)
{
	char *out = arena_alloc(ctx->arena, 3 * body.len + 1);
	size_t len = 0;

	if (body.len % width != 0)
		return false;
	if (width == 2 && body.len >= 2 && body.p[body.len - 1] == 0 && body.p[body.len - 2] == 0)
		body.len -= 2; /* drop the NUL terminator */
	for (size_t i = 0; i < body.len; i += width) {
		uint32_t c = width == 1 ? body.p[i] : (uint32_t)body.p[i] << 8 | body.p[i + 1];

		if (c >= 0xfffe || (c >= 0xfdd0 && c <= 0xfdef) || (c >= 0xd800 && c <= 0xdfff))
			return false;
		len += utf8_encode(c, out + len);
	}
	*ret = value_string(str_from(out, len));
	return true;
}

bool
der_text(struct builtin_ctx *ctx, unsigned tag, struct der body, struct value *ret,
    const char **ret_error)
{
	bool ok;

	switch (tag) {
	case DER_T61: /* treated as Latin-1, as is customary */
	case DER_BMP:
		*ret_error = "invalid BMPString";
		return read_wide(ctx, body, tag == DER_BMP ? 2 : 1, ret);
	case DER_PRINTABLE:
		*ret_error = "invalid PrintableString";
		ok = all_bytes_match(body, is_printable);
		break;
	case DER_UTF8:
		*ret_error = "invalid UTF-8 string";
		ok = utf8_valid(str_from((const char *)body.p, body.len));
		break;
	case DER_IA5:
		*ret_error = "invalid IA5String";
		ok = all_bytes_match(body, is_ascii);
		break;
	case DER_NUMERIC:
		*ret_error = "invalid NumericString";
		ok = all_bytes_match(body, is_numeric);
		break;
	default:
		*ret_error = arena_printf(ctx->arena, "unsupported string type: %u", tag);
		return false;
	}
	*ret = der_string(ctx, body);
	return ok;
}

/* -- values ---------------------------------------------------------------- */

struct value
der_number(struct builtin_ctx *ctx, struct der bytes)
{
	struct value ret = value_int(0);
	BIGNUM *n;
	char *text;

	/* Decimal conversion takes quadratic time. */
	if (!builtin_charge_steps(ctx, bytes.len * bytes.len / 16))
		return ret;
	n = BN_bin2bn(bytes.p, (int)bytes.len, NULL);
	text = n == NULL ? NULL : BN_bn2dec(n);
	MUST(text != NULL && value_number_parse(ctx->arena, str_from_c(text), &ret, NULL) == OK);
	OPENSSL_free(text);
	BN_free(n);
	return ret;
}

struct value
der_base64(struct builtin_ctx *ctx, struct der bytes)
{
	struct value raw = value_string(str_from((const char *)bytes.p, bytes.len)),
		     ret = value_string_c("");

	/* This fails only at the memory limit, which the evaluation detects itself. */
	(void)builtin_base64_encode(ctx, &raw, &ret);
	return ret;
}

struct value
der_string(struct builtin_ctx *ctx, struct der bytes)
{
	struct value ret = value_string_c("");
	struct sink sink;

	sink_init(&sink, ctx);
	sink_add(&sink, (const char *)bytes.p, bytes.len);
	(void)sink_end(&sink, &ret);
	return ret;
}
