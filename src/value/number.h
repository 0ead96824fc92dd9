/* Internal number representations and arithmetic. Private to src/value.
 *
 * A VALUE_NUM is either text in an arena or one of two inline forms: a
 * fixed-point decimal as it was written (0.410), or a computed float that is
 * formatted on demand. Every function accepts all forms. Text, GMP and MPFR are
 * the reference path, and tests check that the fast paths agree with it. */
#pragma once

#include <gmp.h>

#include "value/value.h"

/* Bits in `flags` of a VALUE_NUM. Without DECIMAL or REAL the number is text,
 * and only then is `len` nonzero. */
enum {
	NUMBER_INTEGRAL = 1, /* text with an integer value: 1e3, 2^70 */
	NUMBER_DECIMAL = 2, /* `i` / 10^extent; 410 and 3 mean 0.410 */
	NUMBER_REAL = 4, /* mantissa `i` / 2^extent; see soft_float.c */
	NUMBER_NEGATIVE = 8, /* sign of a REAL */
};

/* Most digits and decimal places in a DECIMAL. Distinct decimals of this size
 * map to distinct 64-bit floats, so such a float formats as its decimal. */
enum { DECIMAL_DIGITS_MAX = 18, PLACES_MAX = 19 };
extern const uint64_t powers_of_ten[PLACES_MAX + 1]; /* 10^i */

/* Returns units / 10^places without range checks; an int64 if `places` is 0. */
static inline struct value
number_fixed_point(int64_t units, unsigned places)
{
	return (struct value){ .tag = places == 0 ? VALUE_INT : VALUE_NUM,
		.flags = places == 0 ? 0 : NUMBER_DECIMAL,
		.extent = (uint16_t)places,
		.i = units };
}

/* A normalized decimal, 0.d1d2d3... * 10^point, without leading or trailing
 * zeros. Zero has `n` == 0. The digits are `whole` followed by `fraction`, both
 * borrowed from the number's text. */
struct decimal {
	bool negative;
	struct str whole, fraction;
	size_t n; /* digits: whole.len + fraction.len */
	int64_t point;
};

/* Normalizes the number `v`. The result may point into `scratch`, which may be
 * NULL if `v` is stored as text. */
struct decimal decimal_from_value(struct value v, char scratch[VALUE_NUMBER_TEXT]);

/* Returns digit `i` as a character. */
static inline char
decimal_digit(const struct decimal *d, size_t i)
{
	return i < d->whole.len ? d->whole.p[i] : d->fraction.p[i - d->whole.len];
}
/* Returns true if `d` has no fractional part. */
bool decimal_is_integral(const struct decimal *d);

/* Compares exactly and returns -1, 0 or 1. */
int decimal_cmp(const struct decimal *a, const struct decimal *b);
/* Writes `i` in decimal, without a NUL, and returns the length. */
size_t int64_format(int64_t i, char out[]);
/* Formats an inline number and returns the length. Pass the final destination,
 * because an extra copy would stall on the fresh stores. */
size_t number_format(struct value v, char out[VALUE_NUMBER_TEXT]);

/* Compares two numbers exactly by value. */
int value_number_cmp(struct value a, struct value b);

/* Hashes a number by value, regardless of its representation. */
uint64_t value_number_hash(struct value v);

/* Scans a JSON number at the start of `text`. Returns NULL and sets `*ret_len`,
 * or returns a static error message. */
const char *number_scan(struct str text, size_t *ret_len);
/* Converts text that number_scan() accepted in full. The result may borrow
 * `text`. Returns ERR_LIMIT if the number is too large. */
[[nodiscard]] enum err number_from_text(struct str text, struct value *ret, struct diag *diag);
/* Works like number_from_text() but always keeps the text form. */
[[nodiscard]] enum err number_as_text(struct str text, struct value *ret, struct diag *diag);

/* Converts a GMP integer. The caller has checked its size. */
struct value value_from_mpz(struct arena *arena, mpz_srcptr z);

/* Computes a floating-point operation. The caller has excluded division by zero
 * and VALUE_REM. Returns ERR_LIMIT if the result is too large. */
[[nodiscard]] enum err float_arith(struct arena *arena, enum value_arith op, struct value a,
    struct value b, struct value *ret, struct diag *diag);

/* Rounds `v` as a float. Returns ERR_LIMIT if the result is too large. */
[[nodiscard]] enum err float_round(struct arena *arena, enum value_rounding op, struct value v,
    struct value *ret, struct diag *diag);
/* Implements value_float_fold() with MPFR only. */
[[nodiscard]] enum err float_fold_slow(struct arena *arena, enum value_arith op,
    const struct value *numbers, size_t n, struct value *ret, struct diag *diag);

/* Implements float_arith() with MPFR only. */
[[nodiscard]] enum err float_arith_slow(struct arena *arena, enum value_arith op, struct value a,
    struct value b, struct value *ret, struct diag *diag);

/* Implements float_round() with MPFR only. */
[[nodiscard]] enum err float_round_slow(struct arena *arena, enum value_rounding op, struct value v,
    struct value *ret, struct diag *diag);

/* A software float, mantissa * 2^exp. The mantissa is zero or has its top bit set. */
struct real {
	uint64_t mantissa;
	int exp;
	bool negative;
};

/* Converts a number. Returns false if it is out of range or has too many digits. */
bool real_from_value(struct value v, struct real *ret);

/* Compares two floats and returns -1, 0 or 1. */
int real_cmp(struct real a, struct real b);

/* Returns a + b, rounded to nearest even. */
struct real real_add(struct real a, struct real b);
/* Formats a NUMBER_REAL and returns the length. */
size_t real_format(struct value v, char out[VALUE_NUMBER_TEXT]);
/* Converts to a value. Returns false if the result has no inline form. */
bool real_to_value(struct real x, struct value *ret);

/* Computes `a op b`. Returns false if the slow path is needed. */
bool real_arith(enum value_arith op, struct value a, struct value b, struct value *ret);

/* Rounds `v`. Returns false if the slow path is needed. */
bool real_round(enum value_rounding op, struct value v, struct value *ret);
