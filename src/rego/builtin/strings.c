/* String builtins that search, slice, split and join. Policies see positions in
 * code points; this file works in bytes. */
#include "rego/builtin/helpers.h"

#include <assert.h>

enum builtin_status
builtin_contains(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	UNUSED(ctx);
	return builtin_bool(str_find(value_str(args[0]), value_str(args[1]), 0) >= 0, ret);
}

enum builtin_status
builtin_startswith(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	UNUSED(ctx);
	return builtin_bool(str_starts_with(value_str(args[0]), value_str(args[1])), ret);
}

enum builtin_status
builtin_endswith(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	UNUSED(ctx);
	return builtin_bool(str_ends_with(value_str(args[0]), value_str(args[1])), ret);
}

/* Counts non-overlapping occurrences. As in Go, the empty string occurs once
 * more than there are code points. */
static size_t
count_parts(struct str s, struct str part)
{
	size_t n = 0, from = 0;
	ptrdiff_t at;

	if (part.len == 0)
		return utf8_count(s) + 1;
	while ((at = str_find(s, part, from)) >= 0) {
		n++;
		from = (size_t)at + part.len;
	}
	return n;
}

enum builtin_status
builtin_strings_count(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	if (!builtin_charge_steps(ctx, args[0].len))
		return BUILTIN_HALT;
	*ret = value_int((int64_t)count_parts(value_str(args[0]), value_str(args[1])));
	return BUILTIN_OK;
}

enum builtin_status
builtin_indexof(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct str s = value_str(args[0]), part = value_str(args[1]);
	ptrdiff_t at;

	if (part.len == 0)
		return builtin_fail(ctx, "empty search character");
	if (!builtin_charge_steps(ctx, s.len))
		return BUILTIN_HALT;
	at = str_find(s, part, 0);
	*ret = value_int(at < 0 ? -1 : (int64_t)utf8_count(str_from(s.p, (size_t)at)));
	return BUILTIN_OK;
}

/* Returns the byte length of the code point at `i`. */
static size_t
rune_len(struct str s, size_t i)
{
	uint32_t rune;

	return utf8_decode(s.p + i, s.len - i, &rune);
}

/* Includes overlapping occurrences. */
enum builtin_status
builtin_indexof_n(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct str s = value_str(args[0]), part = value_str(args[1]);
	struct value *items;
	size_t n = 0, runes = 0, from = 0, i;
	ptrdiff_t at;

	if (part.len == 0)
		return builtin_fail(ctx, "empty search character");
	if (!builtin_charge_steps(ctx, s.len))
		return BUILTIN_HALT;
	while ((at = str_find(s, part, from)) >= 0) {
		/* Matches may overlap, and each one compares all of `part` again. */
		if (!builtin_charge_steps(ctx, 2 * part.len))
			return BUILTIN_HALT;
		n++;
		from = (size_t)at + rune_len(s, (size_t)at);
	}
	items = builtin_items(ctx, n);
	if (items == NULL)
		return BUILTIN_HALT;
	from = 0;
	for (i = 0; i < n; i++) {
		at = str_find(s, part, from);
		assert(at >= 0);
		runes += utf8_count(str_from(s.p + from, (size_t)at - from));
		items[i] = value_int((int64_t)runes++);
		from = (size_t)at + rune_len(s, (size_t)at);
	}
	*ret = value_array(items, n);
	return BUILTIN_OK;
}

/* Advances the byte offset `i` by up to `n` code points. */
static size_t
skip_runes(struct str s, size_t i, int64_t n)
{
	while (n > 0 && i < s.len) {
		i += rune_len(s, i);
		n--;
	}
	return i;
}

enum builtin_status
builtin_substring(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct str s = value_str(args[0]);
	int64_t start, length;
	size_t from, to;

	if (!builtin_int(ctx, 2, args[1], &start) || !builtin_int(ctx, 3, args[2], &length))
		return BUILTIN_TYPE_ERROR;
	if (start < 0)
		return builtin_fail(ctx, "negative offset");
	if (!builtin_charge_steps(ctx, s.len))
		return BUILTIN_HALT;
	from = skip_runes(s, 0, start);
	to = length < 0 ? s.len : skip_runes(s, from, length);
	return builtin_slice(args[0], from, to - from, ret);
}

/* -- split and join -------------------------------------------------------- */

/* Splits at each `sep`, or into code points if it is empty. */
static enum builtin_status
split(struct builtin_ctx *ctx, struct value text, struct value sep, struct value *ret)
{
	struct str s = value_str(text), d = value_str(sep);
	struct value *items;
	size_t n, i, from = 0, end;

	if (!builtin_charge_steps(ctx, s.len))
		return BUILTIN_HALT;
	n = count_parts(s, d) + (d.len > 0 ? 1 : 0) - (d.len == 0 ? 1 : 0);
	items = builtin_items(ctx, n);
	if (items == NULL)
		return BUILTIN_HALT;
	for (i = 0; i < n; i++) {
		if (d.len == 0)
			end = from + rune_len(s, from);
		else
			end = i == n - 1 ? s.len : (size_t)str_find(s, d, from);
		(void)builtin_slice(text, from, end - from, &items[i]);
		from = end + d.len;
	}
	*ret = value_array(items, n);
	return BUILTIN_OK;
}

enum builtin_status
builtin_split(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return split(ctx, args[0], args[1], ret);
}

/* Returns the first n parts, or the last -n if n is negative. */
enum builtin_status
builtin_strings_split_n(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	enum builtin_status status;
	struct value parts;
	int64_t n, keep;

	if (!builtin_int(ctx, 3, args[2], &n))
		return BUILTIN_TYPE_ERROR;
	status = split(ctx, args[0], args[1], &parts);
	if (status != BUILTIN_OK)
		return status;
	if (n < 0) {
		keep = n < -(int64_t)parts.len ? parts.len : -n;
		*ret = value_array(parts.items + (parts.len - keep), (size_t)keep);
	} else {
		*ret = value_array(parts.items, (size_t)MIN(n, (int64_t)parts.len));
	}
	return BUILTIN_OK;
}

enum builtin_status
builtin_concat(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value parts = args[1];
	struct sink sink;
	size_t i;

	for (i = 0; i < parts.len; i++)
		if (parts.items[i].tag != VALUE_STRING)
			return builtin_element_fail(ctx, 2, "string", parts, parts.items[i]);
	sink_init(&sink, ctx);
	for (i = 0; i < parts.len; i++) {
		if (i > 0)
			sink_str(&sink, value_str(args[0]));
		sink_str(&sink, value_str(parts.items[i]));
	}
	return sink_end(&sink, ret);
}

/* -- any prefix, any suffix ------------------------------------------------ */

/* Converts an operand that is a string or a collection of strings to a collection. */
static enum builtin_status
string_list(struct builtin_ctx *ctx, unsigned pos, const struct value *v, struct value *ret)
{
	size_t i;

	if (v->tag == VALUE_STRING) {
		*ret = value_array(v, 1);
		return BUILTIN_OK;
	}
	if (v->tag != VALUE_ARRAY && v->tag != VALUE_SET)
		return builtin_operand_fail(ctx, pos, "one of {string, set, array}", *v);
	for (i = 0; i < v->len; i++)
		if (v->items[i].tag != VALUE_STRING)
			return builtin_element_fail(ctx, pos, "string", *v, v->items[i]);
	*ret = *v;
	return BUILTIN_OK;
}

typedef bool affix_fn(struct str s, struct str affix);

static enum builtin_status
any_affix(struct builtin_ctx *ctx, affix_fn *has_affix, const struct value *args, struct value *ret)
{
	struct value strings, affixes;
	enum builtin_status status;
	size_t i, j;

	status = string_list(ctx, 1, &args[0], &strings);
	if (status == BUILTIN_OK)
		status = string_list(ctx, 2, &args[1], &affixes);
	if (status != BUILTIN_OK)
		return status;
	for (i = 0; i < strings.len; i++) {
		if (!builtin_charge_steps(ctx, affixes.len))
			return BUILTIN_HALT;
		for (j = 0; j < affixes.len; j++)
			if (has_affix(value_str(strings.items[i]), value_str(affixes.items[j])))
				return builtin_bool(true, ret);
	}
	return builtin_bool(false, ret);
}

enum builtin_status
builtin_strings_any_prefix_match(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	return any_affix(ctx, str_starts_with, args, ret);
}

enum builtin_status
builtin_strings_any_suffix_match(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	return any_affix(ctx, str_ends_with, args, ret);
}
