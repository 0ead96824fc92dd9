/* The base64.*, base64url.* (RFC 4648), hex.* and urlquery.* builtins, with
 * Go's error messages. */
#include "base/ascii.h"
#include "rego/builtin/encoding.h"
#include "rego/builtin/helpers.h"

#include <assert.h>
#include <stdlib.h>

/* -- base64 ---------------------------------------------------------------- */

static const char base64_std[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
static const char base64_url[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

static enum builtin_status
base64_encode(struct builtin_ctx *ctx, const char *alphabet, bool pad, struct str s,
    struct value *ret)
{
	struct sink sink;
	uint32_t bits;
	size_t i, n, k;

	sink_init(&sink, ctx);
	for (i = 0; i < s.len; i += 3) {
		n = MIN(s.len - i, 3);
		bits = 0;
		for (k = 0; k < 3; k++)
			bits = bits << 8 | (k < n ? (unsigned char)s.p[i + k] : 0u);
		for (k = 0; k < 4; k++) {
			if (k <= n)
				sink_byte(&sink, alphabet[bits >> (18 - 6 * k) & 63]);
			else if (pad)
				sink_byte(&sink, '=');
		}
	}
	return sink_end(&sink, ret);
}

static bool
is_line_end(char c)
{
	return c == '\n' || c == '\r';
}

static size_t
skip_line_ends(struct str s, size_t i)
{
	while (i < s.len && is_line_end(s.p[i]))
		i++;
	return i;
}

/* Reads a group of four characters at `*i`, skipping line breaks. Returns the
 * number of data characters (0 at the end), or -1 with the offending offset in
 * `*i`. */
static int
base64_group(const char *alphabet, struct str s, size_t *i, unsigned char bits[4])
{
	const char *at;
	int k = 0;
	char c;

	while (k < 4) {
		*i = skip_line_ends(s, *i);
		if (*i == s.len) {
			if (k == 0)
				return 0;
			*i -= (size_t)k; /* the offset that Go reports */
			return -1;
		}
		c = s.p[(*i)++];
		at = c == '\0' ? NULL : strchr(alphabet, c);
		if (at != NULL) {
			bits[k++] = (unsigned char)(at - alphabet);
			continue;
		}
		if (c != '=' || k < 2) {
			(*i)--;
			return -1;
		}
		*i = skip_line_ends(s, *i);
		if (k == 2) {
			if (*i == s.len)
				return -1;
			if (s.p[*i] != '=') {
				(*i)--;
				return -1;
			}
			*i = skip_line_ends(s, *i + 1);
		}
		return *i < s.len ? -1 : k; /* nothing may follow the padding */
	}
	return k;
}

bool
base64_read(struct str s, bool url, struct buf *out, size_t *ret_bad)
{
	const char *alphabet = url ? base64_url : base64_std;
	unsigned char bits[4];
	uint32_t word;
	size_t i = 0;
	int n, k;

	while ((n = base64_group(alphabet, s, &i, bits)) > 0) {
		word = 0;
		for (k = 0; k < 4; k++)
			word = word << 6 | (k < n ? bits[k] : 0u);
		for (k = 0; k < n - 1; k++)
			buf_add_byte(out, (char)(word >> (16 - 8 * k)));
		if (n < 4)
			break;
	}
	*ret_bad = i;
	return n >= 0;
}

static enum builtin_status
bad_base64(struct builtin_ctx *ctx, size_t at)
{
	return builtin_fail(ctx, "illegal base64 data at input byte %zu", at);
}

enum builtin_status
base64url_read(struct builtin_ctx *ctx, struct str s, struct buf *out)
{
	struct buf padded = { 0 };
	size_t bad;
	bool ok;

	if (str_ends_with(s, STR("=")) || s.len % 4 == 0)
		return base64_read(s, true, out, &bad) ? BUILTIN_OK : bad_base64(ctx, bad);
	if (s.len % 4 == 1)
		return builtin_fail(ctx, "illegal base64url string: " STR_FMT, STR_ARG(s));
	buf_add_str(&padded, s);
	buf_add_c(&padded, s.len % 4 == 2 ? "==" : "=");
	ok = base64_read(buf_str(&padded), true, out, &bad);
	buf_fini(&padded);
	return ok ? BUILTIN_OK : bad_base64(ctx, bad);
}

/* Initializes a sink and marks it full if `len` bytes exceed the memory budget. */
static void
sink_init_sized(struct sink *sink, struct builtin_ctx *ctx, size_t len)
{
	sink_init(sink, ctx);
	sink->full = !arena_room(ctx->arena, len);
}

enum builtin_status
builtin_base64_encode(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return base64_encode(ctx, base64_std, true, value_str(args[0]), ret);
}

enum builtin_status
builtin_base64url_encode(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return base64_encode(ctx, base64_url, true, value_str(args[0]), ret);
}

enum builtin_status
builtin_base64url_encode_no_pad(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	return base64_encode(ctx, base64_url, false, value_str(args[0]), ret);
}

enum builtin_status
builtin_base64_decode(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct sink sink;
	size_t bad;

	sink_init_sized(&sink, ctx, args[0].len);
	if (sink.full || base64_read(value_str(args[0]), false, &sink.buf, &bad))
		return sink_end(&sink, ret);
	sink_drop(&sink);
	return bad_base64(ctx, bad);
}

enum builtin_status
builtin_base64_is_valid(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct buf bytes = { 0 };
	size_t bad;
	bool ok;

	UNUSED(ctx);
	ok = args[0].tag == VALUE_STRING && base64_read(value_str(args[0]), false, &bytes, &bad);
	buf_fini(&bytes);
	return builtin_bool(ok, ret);
}

enum builtin_status
builtin_base64url_decode(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	enum builtin_status status = BUILTIN_OK;
	struct sink sink;

	sink_init_sized(&sink, ctx, args[0].len);
	if (!sink.full)
		status = base64url_read(ctx, value_str(args[0]), &sink.buf);
	if (status == BUILTIN_OK)
		return sink_end(&sink, ret);
	sink_drop(&sink);
	return status;
}

/* -- hexadecimal ----------------------------------------------------------- */

enum builtin_status
builtin_hex_encode(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct str s = value_str(args[0]);
	struct sink sink;
	size_t i;

	sink_init(&sink, ctx);
	for (i = 0; i < s.len; i++) {
		unsigned char c = (unsigned char)s.p[i];

		sink_byte(&sink, "0123456789abcdef"[c >> 4]);
		sink_byte(&sink, "0123456789abcdef"[c & 15]);
	}
	return sink_end(&sink, ret);
}

static enum builtin_status
bad_hex(struct builtin_ctx *ctx, char c)
{
	unsigned char byte = (unsigned char)c;

	char text[UTF8_MAX + 1] = { c };

	/* Go prints the byte as a Latin-1 character. */
	if (byte >= 0xa0)
		text[utf8_encode(byte, text)] = '\0';
	if (byte >= ' ' && (byte < 0x7f || byte >= 0xa1) && byte != 0xad)
		return builtin_fail(ctx, "encoding/hex: invalid byte: U+%04X '%s'", byte, text);
	return builtin_fail(ctx, "encoding/hex: invalid byte: U+%04X", byte);
}

enum builtin_status
builtin_hex_decode(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct str s = value_str(args[0]);
	struct sink sink;
	size_t i;

	for (i = 0; i < s.len; i++)
		if (ascii_hex(s.p[i]) < 0)
			return bad_hex(ctx, s.p[i]);
	if (s.len % 2 != 0)
		return builtin_fail(ctx, "encoding/hex: odd length hex string");
	sink_init(&sink, ctx);
	for (i = 0; i < s.len; i += 2)
		sink_byte(&sink, (char)(ascii_hex(s.p[i]) << 4 | ascii_hex(s.p[i + 1])));
	return sink_end(&sink, ret);
}

/* -- URL queries ----------------------------------------------------------- */

static void
query_escape(struct sink *sink, struct str s)
{
	size_t i;

	for (i = 0; i < s.len; i++) {
		unsigned char c = (unsigned char)s.p[i];

		if ((c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') ||
		    (c != '\0' && strchr("-_.~", c) != NULL)) {
			sink_byte(sink, (char)c);
		} else if (c == ' ') {
			sink_byte(sink, '+');
		} else {
			sink_byte(sink, '%');
			sink_byte(sink, "0123456789ABCDEF"[c >> 4]);
			sink_byte(sink, "0123456789ABCDEF"[c & 15]);
		}
	}
}

/* Decodes percent escapes and '+'. An error quotes the first invalid escape. */
static enum builtin_status
query_unescape(struct builtin_ctx *ctx, struct str s, struct value *ret)
{
	struct sink sink;
	struct buf quoted = { 0 };
	size_t i;

	sink_init(&sink, ctx);
	for (i = 0; i < s.len; i++) {
		if (s.p[i] != '%') {
			sink_byte(&sink, s.p[i] == '+' ? ' ' : s.p[i]);
			continue;
		}
		if (i + 2 >= s.len || ascii_hex(s.p[i + 1]) < 0 || ascii_hex(s.p[i + 2]) < 0) {
			sink_drop(&sink);
			value_to_rego(value_string(str_from(s.p + i, MIN(s.len - i, 3))), &quoted);
			(void)builtin_fail(ctx, "invalid URL escape %s", buf_cstr(&quoted));
			buf_fini(&quoted);
			return BUILTIN_ERROR;
		}
		sink_byte(&sink, (char)(ascii_hex(s.p[i + 1]) << 4 | ascii_hex(s.p[i + 2])));
		i += 2;
	}
	return sink_end(&sink, ret);
}

enum builtin_status
builtin_urlquery_encode(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct sink sink;

	sink_init(&sink, ctx);
	query_escape(&sink, value_str(args[0]));
	return sink_end(&sink, ret);
}

enum builtin_status
builtin_urlquery_decode(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return query_unescape(ctx, value_str(args[0]), ret);
}

static void
add_parameter(struct sink *sink, struct str key, struct str val)
{
	if (sink->buf.len > 0)
		sink_byte(sink, '&');
	query_escape(sink, key);
	sink_byte(sink, '=');
	query_escape(sink, val);
}

enum builtin_status
builtin_urlquery_encode_object(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	static const char bad[] = "operand 1 values must be string, array[string], or set[string]";
	struct value object, v;
	struct sink sink;
	struct str key;
	size_t i, j;

	if (!builtin_charge_value(ctx, args[0]))
		return builtin_memory_exceeded(ctx);
	object = value_to_json_value(ctx->arena, args[0]);
	if (object.tag != VALUE_OBJECT)
		return builtin_operand_fail(ctx, 1, "object", args[0]);
	sink_init(&sink, ctx);
	for (i = 0; i < object.len; i++) {
		key = value_str(object.pairs[i].key);
		v = object.pairs[i].val;
		if (v.tag == VALUE_STRING) {
			add_parameter(&sink, key, value_str(v));
			continue;
		}
		for (j = 0; v.tag == VALUE_ARRAY && j < v.len; j++) {
			if (v.items[j].tag != VALUE_STRING)
				break;
			add_parameter(&sink, key, value_str(v.items[j]));
		}
		if (v.tag != VALUE_ARRAY || j < v.len) {
			sink_drop(&sink);
			return builtin_type_fail(ctx, "%s", bad);
		}
	}
	return sink_end(&sink, ret);
}

/* Parses one "key=value" of a query. */
static enum builtin_status
read_parameter(struct builtin_ctx *ctx, struct str s, struct value_pair *ret)
{
	const char *equals = s.len == 0 ? NULL : memchr(s.p, '=', s.len);
	size_t cut = equals == NULL ? s.len : (size_t)(equals - s.p);
	size_t from = equals == NULL ? s.len : cut + 1;
	enum builtin_status status;

	if (s.len > 0 && memchr(s.p, ';', s.len) != NULL)
		return builtin_fail(ctx, "invalid semicolon separator in query");
	status = query_unescape(ctx, str_from(s.p, cut), &ret->key);
	if (status == BUILTIN_OK)
		status = query_unescape(ctx, str_from(s.p + from, s.len - from), &ret->val);
	return status;
}

static int
compare_keys(const void *a, const void *b)
{
	const struct value_pair *const *x = a, *const *y = b;
	int c = value_cmp((*x)->key, (*y)->key);

	return c != 0 ? c : (*x > *y) - (*x < *y); /* stable */
}

/* Groups the parameters into an object of arrays, preserving the order of values. */
static enum builtin_status
group_parameters(struct builtin_ctx *ctx, const struct value_pair *all, size_t n, struct value *ret)
{
	const struct value_pair **order = mem_calloc(n, sizeof(*order));
	struct value_pair *pairs = builtin_pairs(ctx, n);
	struct value *items = builtin_items(ctx, n);
	size_t i, end, n_pairs = 0;

	if (pairs == NULL || items == NULL) {
		mem_free(order);
		return BUILTIN_HALT;
	}
	for (i = 0; i < n; i++)
		order[i] = &all[i];
	qsort(order, n, sizeof(*order), compare_keys);
	for (i = 0; i < n; i = end) {
		for (end = i; end < n; end++) {
			if (!value_eq(order[end]->key, order[i]->key))
				break;
			items[end] = order[end]->val;
		}
		pairs[n_pairs].key = order[i]->key;
		pairs[n_pairs++].val = value_array(items + i, end - i);
	}
	mem_free(order);
	*ret = value_object_from(pairs, n_pairs);
	return BUILTIN_OK;
}

enum builtin_status
builtin_urlquery_decode_object(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct str s = value_str(args[0]);
	struct value_pair *all;
	enum builtin_status status;
	size_t n = 1, i, from = 0;

	for (i = 0; i < s.len; i++)
		n += s.p[i] == '&';
	all = builtin_pairs(ctx, n);
	if (all == NULL)
		return BUILTIN_HALT;
	n = 0;
	for (i = 0; i <= s.len; i++) {
		if (i < s.len && s.p[i] != '&')
			continue;
		if (i > from) {
			status = read_parameter(ctx, str_from(s.p + from, i - from), &all[n++]);
			if (status != BUILTIN_OK)
				return status;
		}
		from = i + 1;
	}
	return group_parameters(ctx, all, n, ret);
}
