/* Aggregate builtins (count, sum, product, max, min, sort), array.* and set
 * operations. */
#include "rego/builtin/helpers.h"

#include <assert.h>
#include <stdlib.h>

enum builtin_status
builtin_count(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value v = args[0];

	UNUSED(ctx);
	*ret = value_int(v.tag == VALUE_STRING ? (int64_t)utf8_count(value_str(v)) :
						 (int64_t)v.len);
	return BUILTIN_OK;
}

/* Folds all numbers with `op`, starting from `start`. */
static enum builtin_status
fold(struct builtin_ctx *ctx, enum value_arith op, struct value start, struct value v,
    struct value *ret)
{
	struct value all = start;
	bool exact = true;
	uint32_t i, n;
	enum err e;

	if (!builtin_charge_steps(ctx, v.len))
		return BUILTIN_HALT;
	for (i = 0; i < v.len; i++) {
		if (!value_is_number(v.items[i]))
			return builtin_element_fail(ctx, 1, "number", v, v.items[i]);
		exact = exact && value_is_integral(v.items[i]);
	}
	if (!exact)
		return builtin_status_from_err(ctx,
		    value_float_fold(ctx->arena, op, v.items, v.len, ret, &ctx->diag));
	for (i = 0; i < v.len; i += n) {
		n = MIN(v.len - i, (uint32_t)BUILTIN_FUEL_STRIDE);
		if (!builtin_charge_steps(ctx, n + value_total_size(all)))
			return BUILTIN_HALT;
		e = value_integer_fold(ctx->arena, op, all, v.items + i, n, &all, &ctx->diag);
		if (e != OK)
			return builtin_status_from_err(ctx, e);
		if (arena_over(ctx->arena))
			return builtin_memory_exceeded(ctx);
	}
	*ret = all;
	return BUILTIN_OK;
}

enum builtin_status
builtin_sum(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return fold(ctx, VALUE_ADD, value_int(0), args[0], ret);
}

enum builtin_status
builtin_product(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return fold(ctx, VALUE_MUL, value_int(1), args[0], ret);
}

/* Returns the maximum (sign 1) or minimum (sign -1). The last of equal elements
 * wins. */
static enum builtin_status
extreme(struct builtin_ctx *ctx, int sign, struct value v, struct value *ret)
{
	struct value best;
	size_t i;

	if (v.len == 0)
		return BUILTIN_UNDEFINED;
	if (!builtin_charge_steps(ctx, v.len))
		return BUILTIN_HALT;
	best = v.items[0];
	for (i = 1; i < v.len; i++)
		if (sign * value_cmp(v.items[i], best) >= 0)
			best = v.items[i];
	*ret = best;
	return BUILTIN_OK;
}

enum builtin_status
builtin_max(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return extreme(ctx, 1, args[0], ret);
}

enum builtin_status
builtin_min(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return extreme(ctx, -1, args[0], ret);
}

static int
compare_values(const void *a, const void *b)
{
	return value_cmp(*(const struct value *)a, *(const struct value *)b);
}

enum builtin_status
builtin_sort(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value v = args[0];
	struct value *items;

	if (v.tag == VALUE_SET || v.len < 2) {
		*ret = value_array(v.items, v.len);
		return BUILTIN_OK;
	}
	items = builtin_items(ctx, v.len);
	if (items == NULL || !builtin_charge_steps(ctx, (uint64_t)v.len * 8))
		return BUILTIN_HALT;
	memcpy(items, v.items, v.len * sizeof(*items));
	qsort(items, v.len, sizeof(*items), compare_values);
	*ret = value_array(items, v.len);
	return BUILTIN_OK;
}

enum builtin_status
builtin_all_true(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	bool all = true;
	size_t i;

	UNUSED(ctx);
	for (i = 0; i < args[0].len && all; i++)
		all = args[0].items[i].tag == VALUE_TRUE;
	return builtin_bool(all, ret);
}

enum builtin_status
builtin_any_true(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	bool any = false;
	size_t i;

	UNUSED(ctx);
	for (i = 0; i < args[0].len && !any; i++)
		any = args[0].items[i].tag == VALUE_TRUE;
	return builtin_bool(any, ret);
}

/* -- arrays ---------------------------------------------------------------- */

/* Appends the elements of an array or set at index `n`. Returns the new count. */
static size_t
append(struct value *items, size_t n, struct value from)
{
	if (from.len > 0)
		memcpy(items + n, from.items, from.len * sizeof(*items));
	return n + from.len;
}

enum builtin_status
builtin_array_concat(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value *items;
	size_t n;

	if (args[0].len == 0 || args[1].len == 0) {
		*ret = args[0].len == 0 ? args[1] : args[0];
		return BUILTIN_OK;
	}
	items = builtin_items(ctx, (size_t)args[0].len + args[1].len);
	if (items == NULL)
		return BUILTIN_HALT;
	n = append(items, 0, args[0]);
	n = append(items, n, args[1]);
	*ret = value_array(items, n);
	return BUILTIN_OK;
}

enum builtin_status
builtin_array_flatten(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value v = args[0];
	struct value *items;
	size_t n = 0, i;

	for (i = 0; i < v.len; i++)
		n += v.items[i].tag == VALUE_ARRAY ? v.items[i].len : 1;
	items = builtin_items(ctx, n);
	if (items == NULL)
		return BUILTIN_HALT;
	n = 0;
	for (i = 0; i < v.len; i++) {
		if (v.items[i].tag == VALUE_ARRAY)
			n = append(items, n, v.items[i]);
		else
			items[n++] = v.items[i];
	}
	*ret = value_array(items, n);
	return BUILTIN_OK;
}

enum builtin_status
builtin_array_slice(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	int64_t from, to = 0, len = args[0].len;

	/* OPA does not check the stop index if the start is past the end. */
	if (!builtin_int(ctx, 2, args[1], &from) ||
	    (from < len && !builtin_int(ctx, 3, args[2], &to)))
		return BUILTIN_TYPE_ERROR;
	to = MAX(0, MIN(to, len));
	from = MAX(0, MIN(from, to));
	*ret = value_array(from == to ? NULL : args[0].items + from, (size_t)(to - from));
	return BUILTIN_OK;
}

enum builtin_status
builtin_array_reverse(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value v = args[0];
	struct value *items = builtin_items(ctx, v.len);
	size_t i;

	if (items == NULL)
		return BUILTIN_HALT;
	for (i = 0; i < v.len; i++)
		items[i] = v.items[v.len - 1 - i];
	*ret = value_array(items, v.len);
	return BUILTIN_OK;
}

/* -- sets ------------------------------------------------------------------ */

/* The elements that a merge of two sorted sets keeps. */
enum keep { KEEP_LEFT = 1, KEEP_BOTH = 2, KEEP_RIGHT = 4 };

/* Merges two sorted sets in one pass. Of two equal elements it keeps the left one. */
static enum builtin_status
merge_sets(struct builtin_ctx *ctx, struct value a, struct value b, unsigned keep,
    struct value *ret)
{
	struct value *items = builtin_items(ctx, (size_t)a.len + b.len);
	size_t i = 0, j = 0, n = 0;
	int c;

	if (items == NULL)
		return BUILTIN_HALT;
	while (i < a.len || j < b.len) {
		if (i == a.len)
			c = 1;
		else
			c = j == b.len ? -1 : value_cmp(a.items[i], b.items[j]);
		if ((c < 0 && (keep & KEEP_LEFT) != 0) || (c == 0 && (keep & KEEP_BOTH) != 0))
			items[n++] = a.items[i];
		else if (c > 0 && (keep & KEEP_RIGHT) != 0)
			items[n++] = b.items[j];
		i += c <= 0;
		j += c >= 0;
	}
	*ret = value_set_sorted(items, n);
	return BUILTIN_OK;
}

/* As in OPA, equal numbers with different spellings are taken from the smaller set. */
static enum builtin_status
intersect(struct builtin_ctx *ctx, struct value a, struct value b, struct value *ret)
{
	if (b.len < a.len)
		return merge_sets(ctx, b, a, KEEP_BOTH, ret);
	return merge_sets(ctx, a, b, KEEP_BOTH, ret);
}

enum builtin_status
builtin_set_and(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return intersect(ctx, args[0], args[1], ret);
}

enum builtin_status
builtin_set_or(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return merge_sets(ctx, args[0], args[1], KEEP_LEFT | KEEP_BOTH | KEEP_RIGHT, ret);
}

enum builtin_status
builtin_set_diff(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return merge_sets(ctx, args[0], args[1], KEEP_LEFT, ret);
}

/* Checks that all elements of a set are sets, and sums their sizes. */
static bool
all_sets(struct builtin_ctx *ctx, struct value sets, size_t *ret_n)
{
	size_t i, n = 0;

	for (i = 0; i < sets.len; i++) {
		if (sets.items[i].tag != VALUE_SET) {
			(void)builtin_operand_fail(ctx, 1, "set", sets.items[i]);
			return false;
		}
		n += sets.items[i].len;
	}
	*ret_n = n;
	return true;
}

enum builtin_status
builtin_intersection(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value sets = args[0], left;
	enum builtin_status status = BUILTIN_OK;
	size_t i, n;

	if (!all_sets(ctx, sets, &n))
		return BUILTIN_TYPE_ERROR;
	left = sets.len == 0 ? value_set_from(NULL, 0) : sets.items[0];
	for (i = 1; i < sets.len && status == BUILTIN_OK; i++)
		status = intersect(ctx, left, sets.items[i], &left);
	if (status == BUILTIN_OK)
		*ret = left;
	return status;
}

enum builtin_status
builtin_union(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value sets = args[0];
	struct value *items;
	size_t i, n;

	if (!all_sets(ctx, sets, &n))
		return BUILTIN_TYPE_ERROR;
	items = builtin_items(ctx, n);
	if (items == NULL)
		return BUILTIN_HALT;
	n = 0;
	for (i = 0; i < sets.len; i++)
		n = append(items, n, sets.items[i]);
	*ret = value_set_from(items, n);
	return BUILTIN_OK;
}
