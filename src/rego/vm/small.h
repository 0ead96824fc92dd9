/* What instructions do at once, since their operands are small and plain: both the byte code
 * (fast.c) and straight rules (straight.c) have these ways. */
#pragma once

#include "rego/bytecode/packed_value.h"
#include "rego/vm/internal.h"

static inline bool
is_small_scalar(struct value v)
{
	return v.tag < VALUE_ARRAY && v.len < VM_TEXT_FREE;
}

_Static_assert((int)VM_TEXT_FREE == PACKED_SMALL &&
	VALUE_FLAT_MAX == PACKED_SMALL - 1,
    "the fast paths must use the limits of the VM");

static inline int
compare(struct value a, struct value b)
{
	if (a.tag == VALUE_INT && b.tag == VALUE_INT)
		return (a.i > b.i) - (a.i < b.i);
	return value_cmp(a, b);
}

/* `how`: enum code_order. */
static inline bool
is_in_order(unsigned how, int64_t x, int64_t y)
{
	return (how >> ((x >= y) + (x > y)) & 1) != 0;
}

static inline bool
find_sum(enum value_arith op, int64_t a, int64_t b, int64_t *ret)
{
	return op == VALUE_ADD ? !__builtin_add_overflow(a, b, ret) :
	    op == VALUE_SUB    ? !__builtin_sub_overflow(a, b, ret) :
				 op == VALUE_MUL && !__builtin_mul_overflow(a, b, ret);
}

/* Is it what a search for the least or the greatest keeps, instead of `best`? */
static inline bool
is_extreme(struct value v, struct value best, bool greatest)
{
	int order = compare(v, best);

	return greatest ? order >= 0 : order <= 0;
}

/* May is_member() be asked? */
static inline bool
is_among_few(const struct value *v, const struct value *in)
{
	return is_small_scalar(*v) && packed_is_short_list(packed_load(in));
}

static inline bool
is_member(const struct value *v, const struct value *in)
{
	for (uint32_t i = 0; i < in->len; i++)
		if (v->tag == VALUE_STRING ? is_text(&in->items[i], v) :
					     compare(in->items[i], *v) == 0)
			return true;
	return false;
}

/* May has_affix() be asked? */
static inline bool
are_small_texts(const struct value *a, const struct value *b)
{
	return packed_is_short_string(packed_load(a)) && packed_is_short_string(packed_load(b));
}

static inline bool
has_affix(const struct value *v, const struct value *affix, bool last)
{
	return affix->len <= v->len &&
	    is_same_text(v->text + (last ? v->len - affix->len : 0), affix->text,
		affix->len);
}

/* `how`: CODE_TYPES(). */
static inline bool
is_of_type(const struct value *v, unsigned how)
{
	return v->tag >= how >> 4 && v->tag <= (how & 15);
}
