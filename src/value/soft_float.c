/* Software floating point with a 64-bit mantissa, rounded to nearest even. This
 * is the fast path for big_float.c and gives the same results as MPFR, which
 * handles extreme exponents and long inputs.
 *
 * Results stay in binary form and are formatted on demand, because most are
 * only compared or rounded. */
#include <assert.h>

#include "value/number.h"

typedef unsigned __int128 wide;

enum {
	WIDE_DIGITS = 38, /* digits that always fit in 128 bits */
	EXACT_TENS = 27, /* 5^27 fits 64 bits */
	WHOLE_MAX = 1000000, /* OPA writes an exponent from here on */
	SMALLEST_BITS = 77,
};
/* 10^-4 scaled by 2^SMALLEST_BITS. OPA writes smaller numbers with an exponent. */
#define SMALLEST UINT64_C(0xd1b71758e219652c)
#define TOP_BIT (UINT64_C(1) << 63)

static unsigned
leading_zeros(wide v)
{
	uint64_t high = (uint64_t)(v >> 64);

	return (unsigned)(high != 0 ? __builtin_clzll(high) : 64 + __builtin_clzll((uint64_t)v));
}

/* Rounds v * 2^exp. `sticky` is set if nonzero bits were lost below `v`. */
static struct real
rounded(wide v, int exp, bool sticky, bool negative)
{
	struct real x = { .negative = negative };
	unsigned zeros;
	uint64_t rest;

	if (v == 0)
		return x;
	zeros = leading_zeros(v);
	v <<= zeros;
	x.mantissa = (uint64_t)(v >> 64);
	x.exp = exp - (int)zeros + 64;
	rest = (uint64_t)v;
	if (rest > TOP_BIT || (rest == TOP_BIT && (sticky || (x.mantissa & 1) != 0)))
		x.mantissa++;
	if (x.mantissa == 0) { /* carry out of the mantissa */
		x.mantissa = TOP_BIT;
		x.exp++;
	}
	return x;
}

static struct real
real_from_u64(uint64_t u, bool negative)
{
	unsigned zeros = u == 0 ? 0 : (unsigned)__builtin_clzll(u);

	return (struct real){ u << zeros, -(int)zeros, negative };
}

/* Returns v * 2^exp / by, for v below 2^127. The remainder fits in 64 bits and
 * is computed by multiplication, which saves a division. */
static struct real
quotient(wide v, int exp, bool negative, struct real by)
{
	uint64_t high, low, rest;
	unsigned zeros;

	if (v == 0)
		return (struct real){ .negative = negative };
	zeros = leading_zeros(v) - 1;
	v <<= zeros;
	high = (uint64_t)(v / by.mantissa); /* 63 or 64 bits */
	rest = (uint64_t)v - high * by.mantissa;
	low = rest == 0 ? 0 : (uint64_t)(((wide)rest << 64) / by.mantissa);
	return rounded((wide)high << 64 | low, exp - (int)zeros - by.exp - 64,
	    low * by.mantissa != 0, negative);
}

/* Rounds the exact product of two mantissas. */
static inline struct real
rounded_product(wide v, int exp, bool negative)
{
	unsigned zeros = (v >> 127) == 0;
	uint64_t rest = (uint64_t)(v << zeros);
	struct real x = { (uint64_t)(v << zeros >> 64), exp + 64 - (int)zeros, negative };

	if (v == 0)
		return (struct real){ .negative = negative };
	x.mantissa += rest > TOP_BIT - (x.mantissa & 1);
	if (x.mantissa == 0) { /* carry out of the mantissa */
		x.mantissa = TOP_BIT;
		x.exp++;
	}
	return x;
}

static inline struct real
real_multiply(struct real a, struct real b)
{
	return rounded_product((wide)a.mantissa * b.mantissa, a.exp + b.exp,
	    a.negative != b.negative);
}

/* 1 / 10^places, normalized and truncated to 128 bits. */
static const uint64_t reciprocals[PLACES_MAX + 1][2] = {
	{ 0 },
	{ UINT64_C(0xcccccccccccccccc), UINT64_C(0xcccccccccccccccc) },
	{ UINT64_C(0xa3d70a3d70a3d70a), UINT64_C(0x3d70a3d70a3d70a3) },
	{ UINT64_C(0x83126e978d4fdf3b), UINT64_C(0x645a1cac083126e9) },
	{ UINT64_C(0xd1b71758e219652b), UINT64_C(0xd3c36113404ea4a8) },
	{ UINT64_C(0xa7c5ac471b478423), UINT64_C(0x0fcf80dc33721d53) },
	{ UINT64_C(0x8637bd05af6c69b5), UINT64_C(0xa63f9a49c2c1b10f) },
	{ UINT64_C(0xd6bf94d5e57a42bc), UINT64_C(0x3d32907604691b4c) },
	{ UINT64_C(0xabcc77118461cefc), UINT64_C(0xfdc20d2b36ba7c3d) },
	{ UINT64_C(0x89705f4136b4a597), UINT64_C(0x31680a88f8953030) },
	{ UINT64_C(0xdbe6fecebdedd5be), UINT64_C(0xb573440e5a884d1b) },
	{ UINT64_C(0xafebff0bcb24aafe), UINT64_C(0xf78f69a51539d748) },
	{ UINT64_C(0x8cbccc096f5088cb), UINT64_C(0xf93f87b7442e45d3) },
	{ UINT64_C(0xe12e13424bb40e13), UINT64_C(0x2865a5f206b06fb9) },
	{ UINT64_C(0xb424dc35095cd80f), UINT64_C(0x538484c19ef38c94) },
	{ UINT64_C(0x901d7cf73ab0acd9), UINT64_C(0x0f9d37014bf60a10) },
	{ UINT64_C(0xe69594bec44de15b), UINT64_C(0x4c2ebe687989a9b3) },
	{ UINT64_C(0xb877aa3236a4b449), UINT64_C(0x09befeb9fad487c2) },
	{ UINT64_C(0x9392ee8e921d5d07), UINT64_C(0x3aff322e62439fcf) },
	{ UINT64_C(0xec1e4a7db69561a5), UINT64_C(0x2b31e9e3d06c32e5) },
};

/* Returns units / 10^places by multiplying with the reciprocal. The product is
 * low by at most 2 in 2^64 of a ULP. That cannot change the rounding, because a
 * decimal of DECIMAL_DIGITS_MAX digits is at least 2^63 / 5^places away from a
 * tie. */
static inline struct real
real_from_decimal(uint64_t units, unsigned places, bool negative)
{
	unsigned zeros = units == 0 ? 0 : (unsigned)__builtin_clzll(units);
	unsigned bits = 64 - (unsigned)__builtin_clzll(powers_of_ten[places]);
	wide low = (wide)(units << zeros) * reciprocals[places][1];
	wide high = (wide)(units << zeros) * reciprocals[places][0] + (low >> 64);

	return rounded_product(high, -(int)(63 + bits + zeros), negative);
}

/* Returns a / b. `b` must not be zero. */
static inline struct real
real_divide(struct real a, struct real b)
{
	unsigned bits = a.mantissa < b.mantissa ? 64 : 63;
	wide v = (wide)a.mantissa << bits;
	struct real x = { (uint64_t)(v / b.mantissa), 0, a.negative != b.negative };
	uint64_t rest = (uint64_t)v - x.mantissa * b.mantissa;

	if (a.mantissa == 0)
		return x;
	x.exp = a.exp - b.exp - (int)bits;
	if (rest > b.mantissa - rest || (rest == b.mantissa - rest && (x.mantissa & 1) != 0))
		x.mantissa++;
	if (x.mantissa == 0) { /* carry out of the mantissa */
		x.mantissa = TOP_BIT;
		x.exp++;
	}
	return x;
}

struct real
real_add(struct real a, struct real b)
{
	wide x, y;
	unsigned shift;
	bool sticky;

	if (a.mantissa == 0 || b.mantissa == 0)
		return a.mantissa == 0 ? b : a;
	if (a.exp < b.exp || (a.exp == b.exp && a.mantissa < b.mantissa))
		return real_add(b, a);
	shift = (unsigned)(a.exp - b.exp);
	x = (wide)a.mantissa << 63;
	y = (wide)b.mantissa << 63;
	sticky = shift > 127 || (y & (((wide)1 << shift) - 1)) != 0;
	y = shift > 127 ? 0 : y >> shift;
	if (a.negative == b.negative)
		x += y;
	else
		x -= y + sticky; /* The bits lost from y are worth less than one. */
	return rounded(x, a.exp - 63, sticky, x != 0 && a.negative);
}

/* Returns 10^n exactly. */
static struct real
power_of_ten(unsigned n)
{
	struct real x = real_from_u64(powers_of_ten[MIN(n, (unsigned)PLACES_MAX)], false);

	return n <= PLACES_MAX ?
	    x :
	    real_multiply(x, real_from_u64(powers_of_ten[n - PLACES_MAX], false));
}

/* Converts a number in text form. Returns false if it needs more than 128 bits. */
static bool
real_from_text(struct value v, struct real *ret)
{
	struct decimal d = decimal_from_value(v, NULL);
	int64_t places = (int64_t)d.n - d.point;
	wide m = 0;

	if (d.n == 0 || d.n > WIDE_DIGITS || places < 0 || places > EXACT_TENS)
		return false;
	for (size_t i = 0; i < d.n; i++)
		m = 10 * m + (unsigned)(decimal_digit(&d, i) - '0');
	*ret = quotient(m, 0, d.negative, power_of_ten((unsigned)places));
	return true;
}

static inline bool
as_real(struct value v, struct real *ret)
{
	uint64_t size = v.i < 0 ? 0 - (uint64_t)v.i : (uint64_t)v.i;

	if (v.tag == VALUE_INT)
		*ret = real_from_u64(size, v.i < 0);
	else if ((v.flags & NUMBER_DECIMAL) != 0)
		*ret = real_from_decimal(size, v.extent, v.i < 0);
	else if ((v.flags & NUMBER_REAL) != 0)
		*ret = (struct real){ (uint64_t)v.i, -(int)v.extent,
			(v.flags & NUMBER_NEGATIVE) != 0 };
	else
		return real_from_text(v, ret);
	return true;
}

bool
real_from_value(struct value v, struct real *ret)
{
	return as_real(v, ret);
}

int
real_cmp(struct real a, struct real b)
{
	int sign = a.negative ? -1 : 1;

	if (a.mantissa == 0 || b.mantissa == 0 || a.negative != b.negative)
		return (a.mantissa == 0 ? 0 : sign) - (b.mantissa == 0 ? 0 : b.negative ? -1 : 1);
	if (a.exp != b.exp)
		return a.exp < b.exp ? -sign : sign;
	return a.mantissa == b.mantissa ? 0 : a.mantissa < b.mantissa ? -sign : sign;
}

/* Returns the integer part of |x|, which must be below 2^63. */
static uint64_t
whole_part(struct real x, bool *ret_fraction)
{
	unsigned bits = (unsigned)-x.exp;
	uint64_t whole;

	assert(x.exp < 0);
	whole = bits < 64 ? x.mantissa >> bits : 0;
	*ret_fraction = bits >= 64 || whole << bits != x.mantissa;
	return whole;
}

/* Numbers that format with an exponent, as "-0" or as a big integer have no
 * inline form. */
bool
real_to_value(struct real x, struct value *ret)
{
	bool fraction;
	uint64_t whole;

	if (x.mantissa == 0 && !x.negative) {
		*ret = value_int(0);
		return true;
	}
	if (x.mantissa == 0 || x.exp >= 0 || x.exp < -SMALLEST_BITS)
		return false;
	whole = whole_part(x, &fraction);
	if (!fraction) {
		*ret = value_int(x.negative ? -(int64_t)whole : (int64_t)whole);
		return true;
	}
	if (whole >= WHOLE_MAX || (x.exp == -SMALLEST_BITS && x.mantissa < SMALLEST))
		return false;
	*ret = (struct value){ .tag = VALUE_NUM,
		.extent = (uint16_t)-x.exp,
		.flags = NUMBER_REAL | (x.negative ? NUMBER_NEGATIVE : 0),
		.i = (int64_t)x.mantissa };
	return true;
}

/* Generates digits until the truncated or rounded-up result is within half a
 * ULP (Steele and White). The bounds are inclusive if the mantissa is even. */
size_t
real_format(struct value v, char out[VALUE_NUMBER_TEXT])
{
	uint64_t mantissa = (uint64_t)v.i;
	unsigned bits = v.extent + 1; /* scaled so that half a ULP is 1 */
	const wide one = (wide)1 << bits;
	wide rest = (wide)mantissa << 1, half = 1;
	size_t len = 0;
	bool even = (mantissa & 1) == 0, down, up;
	unsigned digit;

	if ((v.flags & NUMBER_NEGATIVE) != 0)
		out[len++] = '-';
	len += int64_format((int64_t)(rest >> bits), out + len);
	out[len++] = '.';
	for (;;) {
		rest = (rest & (one - 1)) * 10;
		half *= 10;
		digit = (unsigned)(rest >> bits);
		rest &= one - 1;
		down = rest < half || (even && rest == half);
		up = one - rest < half || (even && one - rest == half);
		if (down || up)
			break;
		out[len++] = (char)('0' + digit);
	}
	if (up && (!down || rest > one / 2 || (rest == one / 2 && (digit & 1) != 0)))
		digit++;
	assert(digit <= 9); /* A carry would have ended the loop earlier. */
	out[len++] = (char)('0' + digit);
	return len;
}

bool
real_arith(enum value_arith op, struct value a, struct value b, struct value *ret)
{
	struct real x, y;

	if (!as_real(a, &x) || !as_real(b, &y))
		return false;
	switch (op) {
	case VALUE_SUB:
		y.negative = !y.negative;
		return real_to_value(real_add(x, y), ret);
	case VALUE_ADD:
		return real_to_value(real_add(x, y), ret);
	case VALUE_MUL:
		return real_to_value(real_multiply(x, y), ret);
	case VALUE_DIV:
		return real_to_value(real_divide(x, y), ret);
	case VALUE_REM:
		break;
	}
	return false;
}

bool
real_round(enum value_rounding op, struct value v, struct value *ret)
{
	const struct real half = { TOP_BIT, -64, false };
	bool fraction, negative;
	struct real x;
	uint64_t whole;

	if (!real_from_value(v, &x))
		return false;
	negative = x.negative;
	x.negative = false;
	if (op == VALUE_ABS)
		return real_to_value(x, ret);
	if (op == VALUE_ROUND) /* OPA adds 0.5 with 64-bit precision and truncates. */
		x = real_add(x, half);
	if (x.mantissa != 0 && x.exp > -2) /* at least 2^62 */
		return false;
	whole = x.mantissa == 0 ? 0 : whole_part(x, &fraction);
	if (x.mantissa != 0 && fraction &&
	    ((op == VALUE_CEIL && !negative) || (op == VALUE_FLOOR && negative)))
		whole++;
	*ret = value_int(negative ? -(int64_t)whole : (int64_t)whole);
	return true;
}
