/* The object.* builtins: get, keys, filter, remove, union (deep merge) and subset. */
#include "rego/builtin/helpers.h"

#include <assert.h>
#include <stdlib.h>

enum builtin_status
builtin_object_get(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value path = args[1], at = args[0];
	const struct value *found;
	size_t i;

	UNUSED(ctx);
	if (path.tag != VALUE_ARRAY) {
		found = value_object_get(at, path);
		*ret = found == NULL ? args[2] : *found;
		return BUILTIN_OK;
	}
	for (i = 0; i < path.len && value_defined(at); i++)
		at = value_is_collection(at) ? value_get(at, path.items[i]) : VALUE_UNDEF;
	*ret = value_defined(at) ? at : args[2];
	return BUILTIN_OK;
}

enum builtin_status
builtin_object_keys(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value *items = builtin_items(ctx, args[0].len);
	size_t i;

	if (items == NULL)
		return BUILTIN_HALT;
	for (i = 0; i < args[0].len; i++)
		items[i] = args[0].pairs[i].key;
	*ret = value_set_from(items, args[0].len);
	return BUILTIN_OK;
}

/* Returns the elements of an array or set, or the keys of an object, as a set. */
static enum builtin_status
key_set(struct builtin_ctx *ctx, struct value keys, struct value *ret)
{
	if (keys.tag == VALUE_SET) {
		*ret = keys;
		return BUILTIN_OK;
	}
	if (keys.tag == VALUE_OBJECT)
		return builtin_object_keys(ctx, &keys, ret);
	assert(keys.tag == VALUE_ARRAY);
	return builtin_cast_set(ctx, &keys, ret);
}

/* Keeps the pairs whose key is in operand 2 if `named` is set, otherwise the others. */
static enum builtin_status
select_pairs(struct builtin_ctx *ctx, const struct value *args, bool named, struct value *ret)
{
	struct value object = args[0], keys;
	enum builtin_status status = key_set(ctx, args[1], &keys);
	struct value_pair *pairs;
	size_t i, n = 0;

	if (status != BUILTIN_OK)
		return status;
	pairs = builtin_pairs(ctx, object.len);
	if (pairs == NULL)
		return BUILTIN_HALT;
	for (i = 0; i < object.len; i++)
		if (value_set_has(keys, object.pairs[i].key) == named)
			pairs[n++] = object.pairs[i];
	*ret = value_object_sorted(pairs, n);
	return BUILTIN_OK;
}

enum builtin_status
builtin_object_filter(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return select_pairs(ctx, args, true, ret);
}

enum builtin_status
builtin_object_remove(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return select_pairs(ctx, args, false, ret);
}

/* -- union ----------------------------------------------------------------- */

/* A pair and the index of its source object. */
struct origin {
	struct value_pair pair;
	size_t from;
};

static int
compare_origins(const void *a, const void *b)
{
	const struct origin *x = a, *y = b;
	int c = value_cmp(x->pair.key, y->pair.key);

	return c != 0 ? c : (x->from > y->from) - (x->from < y->from);
}

static enum builtin_status merge_objects(struct builtin_ctx *ctx, const struct value *objects,
    size_t n, struct value *ret);

/* Computes one key's value: the last value, merged with the objects directly
 * before it if it is an object. A non-object hides all earlier values. */
static enum builtin_status
merge_group(struct builtin_ctx *ctx, const struct origin *group, size_t n, struct value *ret)
{
	size_t first = n - 1, i;
	struct value *objects;

	if (group[first].pair.val.tag == VALUE_OBJECT)
		while (first > 0 && group[first - 1].pair.val.tag == VALUE_OBJECT)
			first--;
	if (first == n - 1) {
		*ret = group[first].pair.val;
		return BUILTIN_OK;
	}
	objects = builtin_items(ctx, n - first);
	if (objects == NULL)
		return BUILTIN_HALT;
	for (i = first; i < n; i++)
		objects[i - first] = group[i].pair.val;
	return merge_objects(ctx, objects, n - first, ret);
}

/* Merges each group of equal keys in the sorted array `all`. */
static enum builtin_status
merge_sorted(struct builtin_ctx *ctx, const struct origin *all, size_t n, struct value *ret)
{
	struct value_pair *pairs = builtin_pairs(ctx, n);
	enum builtin_status status;
	size_t i, end, n_pairs = 0;

	if (pairs == NULL)
		return BUILTIN_HALT;
	for (i = 0; i < n; i = end) {
		for (end = i + 1; end < n; end++)
			if (!value_eq(all[i].pair.key, all[end].pair.key))
				break;
		pairs[n_pairs].key = all[i].pair.key;
		status = merge_group(ctx, all + i, end - i, &pairs[n_pairs].val);
		if (status != BUILTIN_OK)
			return status;
		n_pairs++;
	}
	*ret = value_object_sorted(pairs, n_pairs);
	return BUILTIN_OK;
}

/* Merges the objects from first to last. All pairs are sorted at once, so many
 * small objects cost no more than one large one. */
static enum builtin_status
merge_objects(struct builtin_ctx *ctx, const struct value *objects, size_t n, struct value *ret)
{
	enum builtin_status status;
	struct origin *all;
	size_t i, j, total = 0;

	for (i = 0; i < n; i++)
		total += objects[i].len;
	if (!arena_room(ctx->arena, total * sizeof(struct value_pair)))
		return builtin_memory_exceeded(ctx);
	if (!builtin_charge_steps(ctx, total * 8))
		return BUILTIN_HALT;
	all = mem_calloc(total, sizeof(*all));
	total = 0;
	for (i = 0; i < n; i++)
		for (j = 0; j < objects[i].len; j++)
			all[total++] = (struct origin){ objects[i].pairs[j], i };
	qsort(all, total, sizeof(*all), compare_origins);
	status = merge_sorted(ctx, all, total, ret);
	mem_free(all);
	return status;
}

enum builtin_status
builtin_object_union(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	if (args[0].len == 0 || args[1].len == 0) {
		*ret = args[0].len == 0 ? args[1] : args[0];
		return BUILTIN_OK;
	}
	return merge_objects(ctx, args, 2, ret);
}

enum builtin_status
builtin_object_union_n(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value v = args[0];
	size_t i;

	for (i = 0; i < v.len; i++)
		if (v.items[i].tag != VALUE_OBJECT)
			return builtin_element_fail(ctx, 1, "object", v, v.items[i]);
	return merge_objects(ctx, v.items, v.len, ret);
}

/* -- subset ---------------------------------------------------------------- */

static bool
set_subset(struct value super, struct value sub)
{
	size_t i;

	for (i = 0; i < sub.len; i++)
		if (!value_set_has(super, sub.items[i]))
			return false;
	return true;
}

/* Returns true if `sub` occurs contiguously in `super`, using OPA's naive search. */
static bool
array_subset(struct value super, struct value sub)
{
	size_t start, i;

	for (start = 0; start + sub.len <= super.len; start++) {
		for (i = 0; i < sub.len; i++)
			if (!value_eq(super.items[start + i], sub.items[i]))
				break;
		if (i == sub.len)
			return true;
	}
	return false;
}

/* Tests whether every member of the set occurs in the array. */
static enum builtin_status
array_has_set(struct builtin_ctx *ctx, struct value super, struct value sub, struct value *ret)
{
	struct value *found = builtin_items(ctx, super.len);
	size_t n = 0;

	if (found == NULL)
		return BUILTIN_HALT;
	for (size_t i = 0; i < super.len; i++)
		if (value_set_has(sub, super.items[i]))
			found[n++] = super.items[i];
	return builtin_bool(value_set_from(found, n).len == sub.len, ret);
}

static bool
object_subset(struct value super, struct value sub)
{
	const struct value *a;
	struct value b;
	bool in;
	size_t i;

	for (i = 0; i < sub.len; i++) {
		a = value_object_get(super, sub.pairs[i].key);
		b = sub.pairs[i].val;
		if (a == NULL)
			return false;
		if (a->tag != b.tag || !value_is_collection(b))
			in = value_eq(*a, b);
		else if (b.tag == VALUE_OBJECT)
			in = object_subset(*a, b);
		else if (b.tag == VALUE_SET)
			in = set_subset(*a, b);
		else
			in = array_subset(*a, b);
		if (!in)
			return false;
	}
	return true;
}

enum builtin_status
builtin_object_subset(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value super = args[0], sub = args[1];

	if (value_is_collection(super) && value_is_collection(sub) &&
	    !builtin_charge_steps(ctx, (uint64_t)super.len * (sub.len + 1)))
		return BUILTIN_HALT;
	if (super.tag == VALUE_OBJECT && sub.tag == VALUE_OBJECT)
		return builtin_bool(object_subset(super, sub), ret);
	if (super.tag == VALUE_SET && sub.tag == VALUE_SET)
		return builtin_bool(set_subset(super, sub), ret);
	if (super.tag == VALUE_ARRAY && sub.tag == VALUE_ARRAY)
		return builtin_bool(array_subset(super, sub), ret);
	if (super.tag == VALUE_ARRAY && sub.tag == VALUE_SET)
		return array_has_set(ctx, super, sub, ret);
	return builtin_type_fail(ctx,
	    "both arguments object.subset must be of the same type or array and set");
}
