/* Comparison operators, membership (`in`), type tests and the deprecated cast_*
 * builtins. */
#include "rego/builtin/helpers.h"

enum { COMPARED_PER_STEP = 4096 }; /* values per step */

/* Spends fuel for the values that a comparison may visit. */
static bool
charge_comparison(struct builtin_ctx *ctx, struct value a, struct value b)
{
	uint64_t size = MIN(value_total_size(a), value_total_size(b));

	return size < COMPARED_PER_STEP || builtin_charge_steps(ctx, size / COMPARED_PER_STEP);
}

/* Comparisons have no type errors, because values of different types are
 * ordered too. */
#define COMPARISON(name, op) \
	enum builtin_status builtin_##name(struct builtin_ctx *ctx, const struct value *args, \
	    struct value *ret) \
	{ \
		if (!charge_comparison(ctx, args[0], args[1])) \
			return BUILTIN_HALT; \
		return builtin_bool(value_cmp(args[0], args[1]) op 0, ret); \
	}
COMPARISON(assign, ==)
COMPARISON(eq, ==)
COMPARISON(equal, ==)
COMPARISON(neq, !=)
COMPARISON(lt, <)
COMPARISON(lte, <=)
COMPARISON(gt, >)
COMPARISON(gte, >=)

#define TYPE_TEST(name, condition) \
	enum builtin_status builtin_##name(struct builtin_ctx *ctx, const struct value *args, \
	    struct value *ret) \
	{ \
		struct value v = args[0]; \
\
		UNUSED(ctx); \
		return builtin_bool(condition, ret); \
	}
TYPE_TEST(is_array, v.tag == VALUE_ARRAY)
TYPE_TEST(is_boolean, value_is_bool(v))
TYPE_TEST(is_null, v.tag == VALUE_NULL)
TYPE_TEST(is_number, value_is_number(v))
TYPE_TEST(is_object, v.tag == VALUE_OBJECT)
TYPE_TEST(is_set, v.tag == VALUE_SET)
TYPE_TEST(is_string, v.tag == VALUE_STRING)

enum builtin_status
builtin_type_name(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	UNUSED(ctx);
	*ret = value_string_c(value_type_name(args[0]));
	return BUILTIN_OK;
}

/* These casts return their operand; the table has already checked its type. */
#define CAST(name) \
	enum builtin_status builtin_##name(struct builtin_ctx *ctx, const struct value *args, \
	    struct value *ret) \
	{ \
		UNUSED(ctx); \
		*ret = args[0]; \
		return BUILTIN_OK; \
	}
CAST(cast_boolean)
CAST(cast_null)
CAST(cast_object)
CAST(cast_string)

enum builtin_status
builtin_cast_array(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	UNUSED(ctx);
	*ret = value_array(args[0].items, args[0].len);
	return BUILTIN_OK;
}

enum builtin_status
builtin_cast_set(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value *items;

	if (args[0].tag == VALUE_SET) {
		*ret = args[0];
		return BUILTIN_OK;
	}
	items = builtin_items(ctx, args[0].len);
	if (items == NULL)
		return BUILTIN_HALT;
	if (args[0].len > 0)
		memcpy(items, args[0].items, args[0].len * sizeof(*items));
	*ret = value_set_from(items, args[0].len);
	return BUILTIN_OK;
}

enum builtin_status
builtin_member_2(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value in = args[1];
	bool found = false;
	size_t i;

	if (!charge_comparison(ctx, in, args[0]))
		return BUILTIN_HALT;
	if (in.tag == VALUE_SET)
		return builtin_bool(value_set_has(in, args[0]), ret);
	if (value_is_collection(in) && !builtin_charge_steps(ctx, in.len))
		return BUILTIN_HALT;
	if (in.tag == VALUE_ARRAY)
		for (i = 0; i < in.len && !found; i++)
			found = value_eq(in.items[i], args[0]);
	if (in.tag == VALUE_OBJECT)
		for (i = 0; i < in.len && !found; i++)
			found = value_eq(in.pairs[i].val, args[0]);
	return builtin_bool(found, ret);
}

enum builtin_status
builtin_member_3(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value key = args[0], val = args[1], got;

	UNUSED(ctx);
	got = value_is_collection(args[2]) ? value_get(args[2], key) : VALUE_UNDEF;
	return builtin_bool(value_defined(got) && value_eq(got, val), ret);
}
