/* Floating-point arithmetic compatible with OPA (Go's big.Float): a 64-bit
 * mantissa, rounded to nearest even.
 *
 * This differs from an IEEE double (0.1 + 0.2 is 0.3 here), and `long double`
 * is not portable, so MPFR is used. Each result is converted back to the
 * shortest decimal within half a ULP. Integers are written in full; other
 * numbers use an exponent below 1e-4 and from 1e6 on. */
#include <assert.h>
#include <gmp.h>
#include <mpfr.h>
#include <stdio.h>
#include <stdlib.h>

#include "value/number.h"

enum {
	FLOAT_BITS = 64,
	PRODUCT_BITS = 53,
	BITS_MAX = VALUE_DIGITS_MAX / 10 * 33, /* bits in a rounded integer */
	EXP_FORM_FROM = 6, /* Go's %g: exponents >= 6, and below -4 */
	EXP_FORM_BELOW = -4,
};

static void
float_set(mpfr_t x, struct value v)
{
	char scratch[VALUE_NUMBER_TEXT], small[64], *text = small;
	struct str s;

	if (v.tag == VALUE_INT) {
		mpfr_set_si(x, v.i, MPFR_RNDN);
		return;
	}
	s = value_number_text(v, scratch);
	if (s.len >= sizeof(small))
		text = mem_alloc(s.len + 1);
	memcpy(text, s.p, s.len);
	text[s.len] = '\0';
	mpfr_strtofr(x, text, NULL, 10, MPFR_RNDN);
	if (text != small)
		mem_free(text);
}

/* -- Shortest decimal representation --------------------------------------- */

/* A `struct digits` is 0.d1d2... * 10^exp, without trailing zeros. */
enum {
	/* Numbers half a ULP apart differ within 21 digits. The remaining
	 * digits only show whether a bound ends exactly there. */
	DIGITS_MAX = 40,
};
struct digits {
	char d[DIGITS_MAX + 4];
	size_t n;
	long exp;
};

static struct digits
digits_from_float(const mpfr_t x)
{
	struct digits out = { .n = DIGITS_MAX };
	mpfr_exp_t exp;

	/* Truncate, so that the digits are a prefix of the exact expansion. */
	mpfr_get_str(out.d, &exp, 10, DIGITS_MAX, x, MPFR_RNDZ);
	out.exp = exp;
	while (out.n > 0 && out.d[out.n - 1] == '0')
		out.n--;
	return out;
}

static inline char
digit_at(const struct digits *digits, size_t i)
{
	return i < digits->n ? digits->d[i] : '0';
}

static void
digits_truncate(struct digits *digits, size_t n)
{
	digits->n = MIN(n, digits->n);
	while (digits->n > 0 && digits->d[digits->n - 1] == '0')
		digits->n--;
}

static void
digits_round_up(struct digits *digits, size_t n)
{
	while (n > 0 && digit_at(digits, n - 1) == '9')
		n--;
	digits->n = n;
	if (n > 0) {
		digits->d[n - 1]++;
		return;
	}
	digits->d[0] = '1';
	digits->n = 1;
	digits->exp++;
}

static void
digits_nearest(struct digits *digits, size_t n)
{
	char next = digit_at(digits, n);
	bool half = next == '5' && n + 1 == digits->n;

	if (half ? n > 0 && (digits->d[n - 1] & 1) != 0 : next >= '5')
		digits_round_up(digits, n);
	else
		digits_truncate(digits, n);
}

/* Applies Go's rule (math/big, strconv): truncates or rounds up at the first
 * digit where the result lies between `low` and `high`, which are the number
 * minus and plus half a ULP. The bounds are inclusive if the mantissa is even. */
static void
digits_shorten(struct digits *digits, const struct digits *low, const struct digits *high,
    bool even)
{
	for (size_t i = 0; i < digits->n; i++) {
		char l = digit_at(low, i), m = digits->d[i];
		char h = digit_at(high, i);
		bool down = l != m || (even && i + 1 == low->n);
		bool up = m != h && (even || m + 1 < h || i + 1 < high->n);

		if (!down && !up)
			continue;
		if (down && up)
			digits_nearest(digits, i + 1);
		else if (down)
			digits_truncate(digits, i + 1);
		else
			digits_round_up(digits, i + 1);
		break;
	}
}

/* Returns the shortest digits that identify `x`, which must be positive. */
static struct digits
digits_shortest(const mpfr_t x)
{
	struct digits digits = digits_from_float(x), low, high;
	mpfr_prec_t bits = mpfr_get_prec(x);
	bool even = mpfr_min_prec(x) < bits;
	mpfr_t bound, half;

	mpfr_init2(bound, bits + 2);
	mpfr_init2(half, 2);
	mpfr_set_ui_2exp(half, 1, mpfr_get_exp(x) - bits - 1, MPFR_RNDN);
	mpfr_sub(bound, x, half, MPFR_RNDN);
	low = digits_from_float(bound);
	mpfr_add(bound, x, half, MPFR_RNDN);
	high = digits_from_float(bound);
	mpfr_clear(bound);
	mpfr_clear(half);
	digits_shorten(&digits, &low, &high, even);
	return digits;
}

/* -- Formatting ------------------------------------------------------------ */

static void
write_exp_form(const struct digits *digits, struct buf *out)
{
	long exp = digits->exp - 1;

	buf_add_byte(out, digits->d[0]);
	if (digits->n > 1) {
		buf_add_byte(out, '.');
		buf_add(out, digits->d + 1, digits->n - 1);
	}
	buf_printf(out, "e%c%02ld", exp < 0 ? '-' : '+', labs(exp));
}

static void
write_plain(const struct digits *digits, struct buf *out)
{
	if (digits->exp <= 0)
		buf_add_byte(out, '0');
	for (long i = 0; i < digits->exp; i++)
		buf_add_byte(out, digit_at(digits, (size_t)i));
	if ((long)digits->n <= digits->exp)
		return;
	buf_add_byte(out, '.');
	for (long i = MIN(digits->exp, 0); i < (long)digits->n; i++)
		if (i < 0 || i >= digits->exp)
			buf_add_byte(out, i < 0 ? '0' : digits->d[i]);
}

static enum err
value_from_float(struct arena *arena, const mpfr_t x, struct value *ret, struct diag *diag)
{
	bool integral = mpfr_integer_p(x) != 0;
	struct buf text = { 0 };
	struct digits digits = { .d = "0", .n = 1, .exp = 1 };
	mpfr_t positive;
	enum err e;

	if (!mpfr_zero_p(x)) {
		mpfr_init2(positive, mpfr_get_prec(x));
		mpfr_abs(positive, x, MPFR_RNDN);
		digits = digits_shortest(positive);
		mpfr_clear(positive);
	}
	if (labs(digits.exp) > (integral ? VALUE_DIGITS_MAX : VALUE_EXP_MAX) ||
	    !arena_room(arena, VALUE_DIGITS_MAX))
		return err_set(diag, ERR_LIMIT, "number too big");
	if (mpfr_signbit(x))
		buf_add_byte(&text, '-');
	if (!integral && (digits.exp - 1 < EXP_FORM_BELOW || digits.exp - 1 >= EXP_FORM_FROM))
		write_exp_form(&digits, &text);
	else
		write_plain(&digits, &text);
	e = value_number_parse(arena, buf_str(&text), ret, diag);
	buf_fini(&text);
	return e;
}

enum err
float_arith_slow(struct arena *arena, enum value_arith op, struct value a, struct value b,
    struct value *ret, struct diag *diag)
{
	mpfr_t x, y;
	enum err e;

	mpfr_init2(x, FLOAT_BITS);
	mpfr_init2(y, FLOAT_BITS);
	float_set(x, a);
	float_set(y, b);
	switch (op) {
	case VALUE_ADD:
		mpfr_add(x, x, y, MPFR_RNDN);
		break;
	case VALUE_SUB:
		mpfr_sub(x, x, y, MPFR_RNDN);
		break;
	case VALUE_MUL:
		mpfr_mul(x, x, y, MPFR_RNDN);
		break;
	case VALUE_DIV:
		mpfr_div(x, x, y, MPFR_RNDN);
		break;
	case VALUE_REM:
		assert(op != VALUE_REM);
		break;
	}
	e = value_from_float(arena, x, ret, diag);
	mpfr_clear(x);
	mpfr_clear(y);
	return e;
}

enum err
float_fold_slow(struct arena *arena, enum value_arith op, const struct value *numbers, size_t n,
    struct value *ret, struct diag *diag)
{
	mpfr_t acc, x;
	enum err e;

	assert(op == VALUE_ADD || op == VALUE_MUL);
	mpfr_init2(acc, op == VALUE_MUL ? PRODUCT_BITS : FLOAT_BITS);
	mpfr_init2(x, FLOAT_BITS);
	mpfr_set_si(acc, op == VALUE_MUL ? 1 : 0, MPFR_RNDN);
	for (size_t i = 0; i < n; i++) {
		float_set(x, numbers[i]);
		if (op == VALUE_MUL)
			mpfr_mul(acc, acc, x, MPFR_RNDN);
		else
			mpfr_add(acc, acc, x, MPFR_RNDN);
	}
	e = value_from_float(arena, acc, ret, diag);
	mpfr_clear(acc);
	mpfr_clear(x);
	return e;
}

/* Converts a rounded value exactly, because OPA treats it as an integer and not
 * as a float. */
[[nodiscard]] static enum err
value_from_integral_float(struct arena *arena, const mpfr_t x, struct value *ret, struct diag *diag)
{
	mpz_t z;

	if (mpfr_zero_p(x)) {
		*ret = value_int(0);
		return OK;
	}
	if (mpfr_get_exp(x) > BITS_MAX || !arena_room(arena, VALUE_DIGITS_MAX))
		return err_set(diag, ERR_LIMIT, "number too big");
	mpz_init(z);
	mpfr_get_z(z, x, MPFR_RNDZ);
	*ret = value_from_mpz(arena, z);
	mpz_clear(z);
	return OK;
}

enum err
float_round_slow(struct arena *arena, enum value_rounding op, struct value v, struct value *ret,
    struct diag *diag)
{
	mpfr_t x;
	enum err e;

	mpfr_init2(x, FLOAT_BITS);
	float_set(x, v);
	switch (op) {
	case VALUE_ABS:
		mpfr_abs(x, x, MPFR_RNDN);
		break;
	case VALUE_CEIL:
		mpfr_ceil(x, x);
		break;
	case VALUE_FLOOR:
		mpfr_floor(x, x);
		break;
	case VALUE_ROUND: /* OPA adds 0.5 with 64-bit precision and truncates. */
		if (mpfr_signbit(x))
			mpfr_sub_d(x, x, 0.5, MPFR_RNDN);
		else
			mpfr_add_d(x, x, 0.5, MPFR_RNDN);
		mpfr_trunc(x, x);
		break;
	}
	if (op == VALUE_ABS)
		e = value_from_float(arena, x, ret, diag);
	else
		e = value_from_integral_float(arena, x, ret, diag);
	mpfr_clear(x);
	return e;
}

/* -- Fast path with MPFR fallback ------------------------------------------ */

static bool
sum_fast(const struct value *numbers, size_t n, struct value *ret)
{
	struct real sum = { 0 }, x;

	for (size_t i = 0; i < n; i++) {
		if (!real_from_value(numbers[i], &x))
			return false;
		sum = real_add(sum, x);
	}
	return real_to_value(sum, ret);
}

enum err
value_float_fold(struct arena *arena, enum value_arith op, const struct value *numbers, size_t n,
    struct value *ret, struct diag *diag)
{
	assert(op == VALUE_ADD || op == VALUE_MUL);
	if (op == VALUE_ADD && sum_fast(numbers, n, ret))
		return OK;
	return float_fold_slow(arena, op, numbers, n, ret, diag);
}

enum err
float_arith(struct arena *arena, enum value_arith op, struct value a, struct value b,
    struct value *ret, struct diag *diag)
{
	if (real_arith(op, a, b, ret))
		return OK;
	return float_arith_slow(arena, op, a, b, ret, diag);
}

enum err
float_round(struct arena *arena, enum value_rounding op, struct value v, struct value *ret,
    struct diag *diag)
{
	if (real_round(op, v, ret))
		return OK;
	return float_round_slow(arena, op, v, ret, diag);
}
