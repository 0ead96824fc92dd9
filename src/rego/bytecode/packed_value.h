/* Inline fast paths for numbers and small values, used by the interpreters.
 *
 * A struct packed_value is a struct value whose tag, flags, extent and length
 * are read as one 64-bit word, so that a test of several of them is a single
 * comparison. Decimal numbers are compared in fixed point, and products are
 * approximated in floating point when the error cannot change the result. */
#pragma once

#include <math.h>

#include "value/value.h"

enum {
	PACKED_SMALL = 256, /* Shorter text costs no fuel to read. */
	PACKED_FEW = 16, /* Elements that cost no fuel to search. */
};

/* Bit offsets of the fields of struct value within the header word. */
#if defined(__BYTE_ORDER__) && __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
enum { PACKED_TAG_AT = 56, PACKED_FLAGS_AT = 48, PACKED_EXTENT_AT = 32, PACKED_LEN_AT = 0 };
#else
enum { PACKED_TAG_AT = 0, PACKED_FLAGS_AT = 8, PACKED_EXTENT_AT = 16, PACKED_LEN_AT = 32 };
#endif
#define PACKED_HEAD(tag, flags, len) \
	((uint64_t)(tag) << PACKED_TAG_AT | (uint64_t)(flags) << PACKED_FLAGS_AT | \
	    (uint64_t)(len) << PACKED_LEN_AT)
#define packed_tag(v) ((uint8_t)((v).head >> PACKED_TAG_AT))
#define packed_extent(v) ((uint16_t)((v).head >> PACKED_EXTENT_AT))
#define packed_len(v) ((uint32_t)((v).head >> PACKED_LEN_AT))

/* A bound on the relative error of several floating-point operations. */
#define PACKED_EPSILON 1e-14

struct packed_value {
	uint64_t head;
	int64_t i;
};
_Static_assert(sizeof(struct packed_value) == sizeof(struct value) &&
	offsetof(struct packed_value, i) == offsetof(struct value, i),
    "struct packed_value must have the layout of struct value");

/* Returns the packed view of a value. */
static ALWAYS_INLINE struct packed_value
packed_load(const struct value *v)
{
	struct packed_value packed;

	memcpy(&packed, v, sizeof(packed));
	return packed;
}

/* Returns true for a string of fewer than PACKED_SMALL bytes. */
static ALWAYS_INLINE bool
packed_is_short_string(struct packed_value v)
{
	return (v.head & ~PACKED_HEAD(0, 0, PACKED_SMALL - 1)) == PACKED_HEAD(VALUE_STRING, 0, 0);
}

/* Returns true for an array or a set of at most PACKED_FEW elements. */
static ALWAYS_INLINE bool
packed_is_short_list(struct packed_value v)
{
	return packed_len(v) <= PACKED_FEW &&
	    (packed_tag(v) == VALUE_ARRAY || packed_tag(v) == VALUE_SET);
}

/* Returns true for a 64-bit integer. */
static ALWAYS_INLINE bool
packed_is_int(struct packed_value v)
{
	return v.head == PACKED_HEAD(VALUE_INT, 0, 0);
}

/* Returns true for a number that is stored as i / 10^extent. */
static ALWAYS_INLINE bool
packed_is_fixed_point(struct packed_value v)
{
	return packed_is_int(v) ||
	    (v.head & PACKED_HEAD(0xff, 0xff, 0)) == PACKED_HEAD(VALUE_NUM, VALUE_FLAG_DECIMAL, 0);
}

/* Converts a fixed-point number, with a relative error of at most 2^-51. */
static ALWAYS_INLINE double
packed_to_double(struct packed_value v)
{
	static const double tenths[] = { 1e0, 1e-1, 1e-2, 1e-3, 1e-4, 1e-5, 1e-6, 1e-7, 1e-8, 1e-9,
		1e-10, 1e-11, 1e-12, 1e-13, 1e-14, 1e-15, 1e-16, 1e-17, 1e-18, 1e-19 };

	return (double)v.i * tenths[packed_extent(v)];
}

/* Scales two fixed-point numbers to integers of a common unit. Returns false if
 * an operand is not such a number or the results could overflow. */
static ALWAYS_INLINE bool
packed_align(struct packed_value a, struct packed_value b, int64_t *ret_a, int64_t *ret_b)
{
	static const int64_t tens[] = { 1, 10, 100, 1000, 10000, 100000, 1000000, 10000000 };
	const uint64_t half = UINT64_C(1) << 38;

	*ret_a = a.i;
	*ret_b = b.i;
	if (packed_is_int(a) && packed_is_int(b))
		return true;
	if (!packed_is_fixed_point(a) || !packed_is_fixed_point(b) ||
	    (packed_extent(a) | packed_extent(b)) >= sizeof(tens) / sizeof(*tens) ||
	    (((uint64_t)a.i + half) | ((uint64_t)b.i + half)) >= 2 * half)
		return false;
	*ret_a *= tens[packed_extent(b)];
	*ret_b *= tens[packed_extent(a)];
	return true;
}

/* Returns the size that an element adds to its collection beyond one unit. A
 * value that is not a scalar yields PACKED_SMALL, which ends the fast path. */
static ALWAYS_INLINE uint64_t
packed_extra_size(struct packed_value v)
{
	return LIKELY((uint8_t)(packed_tag(v) - 1) < VALUE_STRING) ? packed_len(v) / sizeof(v) :
								     PACKED_SMALL;
}

/* Returns a factor of an approximate product, or NaN unless the value is a
 * positive fixed-point number. */
static ALWAYS_INLINE double
packed_factor(struct packed_value v)
{
	return packed_is_fixed_point(v) && v.i > 0 ? packed_to_double(v) : (double)NAN;
}

/* Rounds an approximate product: `mode` is 1 for up, 2 for down and 3 for
 * nearest. Returns false if the exact product could round differently. */
static ALWAYS_INLINE bool
approx_round(unsigned mode, double x, int64_t *ret)
{
	double fraction;

	if (mode == 3)
		x += 0.5;
	if (!(x < 1 / PACKED_EPSILON))
		return false;
	*ret = (int64_t)x;
	fraction = x - (double)*ret;
	*ret += mode == 1;
	return fraction > PACKED_EPSILON * x && 1 - fraction > PACKED_EPSILON * x;
}

/* Returns true if two approximate products differ by more than their error. */
static ALWAYS_INLINE bool
approx_differ(double a, double b)
{
	return (a > b ? a : b) * (1 - 2 * PACKED_EPSILON) > (a < b ? a : b) && a + b > 0;
}

/* Returns the greater or the lesser of two integers. */
static ALWAYS_INLINE int64_t
int_min_max(bool greatest, int64_t a, int64_t b)
{
	return (greatest ? b > a : b < a) ? b : a;
}
