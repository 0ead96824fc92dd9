/* String builtins that transform their operand: case conversion, trimming,
 * replacement and reversal. */
#include <unicase.h>
#include <unictype.h>

#include "rego/builtin/helpers.h"

/* -- case ------------------------------------------------------------------ */

enum { ASCII_BEGIN = 64 }; /* bytes in the ASCII fast path */

static enum builtin_status
map_case(struct builtin_ctx *ctx, uint32_t (*map)(uint32_t rune), struct str s, struct value *ret)
{
	char begin[ASCII_BEGIN], out[UTF8_MAX];
	struct sink sink;
	uint32_t rune, other;
	size_t i = 0, len;

	for (; i < s.len && i < sizeof(begin) && (s.p[i] & 0x80) == 0; i++)
		begin[i] = (char)map((uint32_t)s.p[i]);
	sink_init(&sink, ctx);
	sink_add(&sink, begin, i);
	for (; i < s.len; i += len) {
		len = utf8_decode(s.p + i, s.len - i, &rune);
		other = map(rune);
		if (other == rune)
			sink_add(&sink, s.p + i, len);
		else
			sink_add(&sink, out, utf8_encode(other, out));
	}
	return sink_end(&sink, ret);
}

enum builtin_status
builtin_lower(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return map_case(ctx, uc_tolower, value_str(args[0]), ret);
}

enum builtin_status
builtin_upper(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return map_case(ctx, uc_toupper, value_str(args[0]), ret);
}

/* -- trim ------------------------------------------------------------------ */

/* Returns true if the code point in p[0..len) is in `set`. A NULL set means
 * white space. */
static bool
in_cutset(const char *p, size_t len, const struct str *set)
{
	uint32_t rune;

	if (set != NULL)
		return str_find(*set, str_from(p, len), 0) >= 0;
	(void)utf8_decode(p, len, &rune);
	return uc_is_property_white_space(rune);
}

enum {
	AT_START = 1,
	AT_END = 2,
	CUT_PER_STEP = 16, /* bytes of the set searched per step */
};

/* Removes the code points in `set` from the selected ends. */
static enum builtin_status
trim(struct builtin_ctx *ctx, struct value v, const struct str *set, unsigned ends,
    struct value *ret)
{
	size_t from = 0, to = v.len, len;
	size_t cost = set == NULL ? 0 : set->len / CUT_PER_STEP;
	uint32_t rune;

	if (!builtin_charge_steps(ctx, v.len))
		return BUILTIN_HALT;
	while ((ends & AT_START) != 0 && from < to) {
		if (cost > 0 && !builtin_charge_steps(ctx, cost))
			return BUILTIN_HALT;
		len = utf8_decode(v.text + from, to - from, &rune);
		if (!in_cutset(v.text + from, len, set))
			break;
		from += len;
	}
	while ((ends & AT_END) != 0 && to > from) {
		if (cost > 0 && !builtin_charge_steps(ctx, cost))
			return BUILTIN_HALT;
		len = 1;
		while (to - len > from && ((unsigned char)v.text[to - len] & 0xc0) == 0x80)
			len++;
		if (!in_cutset(v.text + to - len, len, set))
			break;
		to -= len;
	}
	return builtin_slice(v, from, to - from, ret);
}

#define TRIM(name, ends) \
	enum builtin_status builtin_##name(struct builtin_ctx *ctx, const struct value *args, \
	    struct value *ret) \
	{ \
		struct str set = value_str(args[1]); \
\
		return trim(ctx, args[0], &set, ends, ret); \
	}
TRIM(trim, AT_START | AT_END)
TRIM(trim_left, AT_START)
TRIM(trim_right, AT_END)

enum builtin_status
builtin_trim_space(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return trim(ctx, args[0], NULL, AT_START | AT_END, ret);
}

enum builtin_status
builtin_trim_prefix(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	size_t cut = str_starts_with(value_str(args[0]), value_str(args[1])) ? args[1].len : 0;

	UNUSED(ctx);
	return builtin_slice(args[0], cut, args[0].len - cut, ret);
}

enum builtin_status
builtin_trim_suffix(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	size_t cut = str_ends_with(value_str(args[0]), value_str(args[1])) ? args[1].len : 0;

	UNUSED(ctx);
	return builtin_slice(args[0], 0, args[0].len - cut, ret);
}

/* -- replace --------------------------------------------------------------- */

/* Replaces in one pass from left to right and never rescans a replacement. If
 * several patterns match, the first in `pairs` wins. An empty pattern matches
 * once between any two bytes. */
static enum builtin_status
replace(struct builtin_ctx *ctx, const struct value_pair *pairs, size_t n, struct value v,
    struct value *ret)
{
	struct str s = value_str(v), old;
	bool empty_before = false;
	struct sink sink;
	size_t i = 0, k;

	sink_init(&sink, ctx);
	while (i <= s.len && !sink.full) {
		if (i % BUILTIN_FUEL_STRIDE == 0 &&
		    !builtin_charge_steps(ctx, BUILTIN_FUEL_STRIDE * (n + 1))) {
			sink_drop(&sink);
			return BUILTIN_HALT;
		}
		for (k = 0; k < n; k++) {
			old = value_str(pairs[k].key);
			if (old.len == 0 ? !empty_before :
					   str_starts_with(str_from(s.p + i, s.len - i), old))
				break;
		}
		empty_before = k < n && pairs[k].key.len == 0;
		if (k < n)
			sink_str(&sink, value_str(pairs[k].val));
		if (k < n && !empty_before) {
			i += pairs[k].key.len;
			continue;
		}
		if (k < n)
			continue; /* empty pattern: retry this position */
		if (i < s.len)
			sink_byte(&sink, s.p[i]);
		i++;
	}
	return sink_end(&sink, ret);
}

enum builtin_status
builtin_replace(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value_pair pair = { args[1], args[2] };

	return replace(ctx, &pair, 1, args[0], ret);
}

enum builtin_status
builtin_strings_replace_n(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value patterns = args[0];
	size_t i;

	for (i = 0; i < patterns.len; i++) {
		if (patterns.pairs[i].key.tag != VALUE_STRING)
			return builtin_type_fail(ctx,
			    "operand 1 non-string key found in pattern object");
		if (patterns.pairs[i].val.tag != VALUE_STRING)
			return builtin_type_fail(ctx,
			    "operand 1 non-string value found in pattern object");
	}
	return replace(ctx, patterns.pairs, patterns.len, args[1], ret);
}

/* -- reverse --------------------------------------------------------------- */

enum builtin_status
builtin_strings_reverse(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value v = args[0];
	uint32_t rune;
	size_t i, len;
	char *out;

	if (!arena_room(ctx->arena, v.len))
		return builtin_memory_exceeded(ctx);
	if (!builtin_charge_steps(ctx, v.len))
		return BUILTIN_HALT;
	out = arena_alloc(ctx->arena, v.len);
	for (i = 0; i < v.len; i += len) {
		len = utf8_decode(v.text + i, v.len - i, &rune);
		memcpy(out + v.len - i - len, v.text + i, len);
	}
	*ret = value_string(str_from(out, v.len));
	return BUILTIN_OK;
}
