/* Inline operations on small operands, for the bytecode interpreter. */
#pragma once

#include <stdckdint.h>

#include "rego/bytecode/packed_value.h"
#include "rego/vm/internal.h"

/* Returns true for a scalar that costs no fuel to read. */
static inline bool
is_small_scalar(struct value v)
{
	return v.tag < VALUE_ARRAY && v.len < VM_TEXT_FREE;
}

_Static_assert((int)VM_TEXT_FREE == PACKED_SMALL && VALUE_FLAT_MAX == PACKED_SMALL - 1,
    "the fast paths must use the limits of the VM");

/* Compares like value_cmp(), with a fast path for integers. */
static inline int
compare(struct value a, struct value b)
{
	if (a.tag == VALUE_INT && b.tag == VALUE_INT)
		return (a.i > b.i) - (a.i < b.i);
	return value_cmp(a, b);
}

/* Returns true if the order of `x` and `y` is in `mode`, a mask of enum code_order. */
static inline bool
is_in_order(unsigned mode, int64_t x, int64_t y)
{
	return (mode >> ((x >= y) + (x > y)) & 1) != 0;
}

/* Adds, subtracts or multiplies. Returns false on overflow or for another operator. */
static inline bool
checked_int_arith(enum value_arith op, int64_t a, int64_t b, int64_t *ret)
{
	return op == VALUE_ADD ? !ckd_add(ret, a, b) :
	    op == VALUE_SUB    ? !ckd_sub(ret, a, b) :
				 op == VALUE_MUL && !ckd_mul(ret, a, b);
}

/* Returns true if `v` replaces `best` in a search for the minimum or maximum. */
static inline bool
is_extreme(struct value v, struct value best, bool greatest)
{
	int order = compare(v, best);

	return greatest ? order >= 0 : order <= 0;
}

/* Returns true if the operands are small enough for is_member(). */
static inline bool
can_search_inline(const struct value *v, const struct value *in)
{
	return is_small_scalar(*v) && packed_is_short_list(packed_load(in));
}

/* Returns true if a small array or set contains the scalar. */
static inline bool
is_member(const struct value *v, const struct value *in)
{
	for (uint32_t i = 0; i < in->len; i++)
		if (v->tag == VALUE_STRING ? is_string_eq(&in->items[i], v) :
					     compare(in->items[i], *v) == 0)
			return true;
	return false;
}

/* Returns true if both operands are short strings, as has_affix() requires. */
static inline bool
are_short_strings(const struct value *a, const struct value *b)
{
	return packed_is_short_string(packed_load(a)) && packed_is_short_string(packed_load(b));
}

/* Returns true if `affix` is a prefix of `v`, or a suffix if `last` is set. */
static inline bool
has_affix(const struct value *v, const struct value *affix, bool last)
{
	return affix->len <= v->len &&
	    text_eq(v->text + (last ? v->len - affix->len : 0), affix->text, affix->len);
}

/* Returns true if the value's tag is in `mode`, a range from CODE_TYPES(). */
static inline bool
is_of_type(const struct value *v, unsigned mode)
{
	return v->tag >= mode >> 4 && v->tag <= (mode & 15);
}
