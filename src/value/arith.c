/* Number arithmetic, with arbitrary-precision integers through GMP. Fractions
 * and inexact division are handled in big_float.c.
 *
 * The size of a result is estimated from the operands before GMP runs, so no
 * expression can allocate more than VALUE_DIGITS_MAX digits. */
#include <assert.h>
#include <gmp.h>
#include <stdckdint.h>

#include "value/number.h"

static enum err
too_big(struct diag *diag)
{
	return err_set(diag, ERR_LIMIT, "number too big: more than %d digits", VALUE_DIGITS_MAX);
}

/* Computes with machine integers. Returns false on overflow or if the general
 * path is needed. */
static bool
int64_arith(enum value_arith op, int64_t a, int64_t b, int64_t *ret)
{
	switch (op) {
	case VALUE_ADD:
		return !ckd_add(ret, a, b);
	case VALUE_SUB:
		return !ckd_sub(ret, a, b);
	case VALUE_MUL:
		return !ckd_mul(ret, a, b);
	case VALUE_DIV: /* A zero quotient may be -0, which only floats represent. */
		if (b == 0 || b == -1 || a == 0 || a % b != 0)
			return false;
		*ret = a / b;
		return true;
	case VALUE_REM:
		if (b == 0)
			return false;
		*ret = b == -1 ? 0 : a % b;
		return true;
	}
	return false;
}

/* Returns the number of decimal digits of an integer. */
static int64_t
integer_digits(const struct decimal *d)
{
	return d->n == 0 ? 1 : d->point;
}

static void
integer_to_mpz(const struct decimal *d, mpz_t out)
{
	size_t n = (size_t)integer_digits(d);
	char *text = mem_alloc(n + 1);
	int failed;

	for (size_t i = 0; i < n; i++)
		text[i] = i < d->n ? decimal_digit(d, i) : '0';
	text[n] = '\0';
	failed = mpz_init_set_str(out, text, 10);
	assert(failed == 0);
	if (d->negative)
		mpz_neg(out, out);
	mem_free(text);
}

struct value
value_from_mpz(struct arena *arena, mpz_srcptr z)
{
	char *text;
	size_t len;

	if (mpz_fits_slong_p(z))
		return value_int(mpz_get_si(z));
	text = arena_alloc(arena, mpz_sizeinbase(z, 10) + 2);
	mpz_get_str(text, 10, z);
	len = strlen(text);
	return (struct value){
		.tag = VALUE_NUM, .flags = NUMBER_INTEGRAL, .len = (uint32_t)len, .text = text
	};
}

[[nodiscard]] static enum err
integer_arith(struct arena *arena, enum value_arith op, const struct decimal *a,
    const struct decimal *b, struct value *ret, struct diag *diag)
{
	int64_t x = integer_digits(a), y = integer_digits(b), digits;
	mpz_t m, n;

	digits = op == VALUE_MUL ? x + y : MAX(x, y) + 1;
	if (digits > VALUE_DIGITS_MAX || !arena_room(arena, (size_t)digits))
		return too_big(diag);
	integer_to_mpz(a, m);
	integer_to_mpz(b, n);
	switch (op) {
	case VALUE_ADD:
		mpz_add(m, m, n);
		break;
	case VALUE_SUB:
		mpz_sub(m, m, n);
		break;
	case VALUE_MUL:
		mpz_mul(m, m, n);
		break;
	case VALUE_REM:
		mpz_tdiv_r(m, m, n);
		break;
	case VALUE_DIV:
		assert(op != VALUE_DIV);
		break;
	}
	*ret = value_from_mpz(arena, m);
	mpz_clear(m);
	mpz_clear(n);
	return OK;
}

/* Computes acc = acc op v, or returns ERR_LIMIT if the result would be too large. */
[[nodiscard]] static enum err
fold_one(struct arena *arena, enum value_arith op, struct value v, mpz_t acc, struct diag *diag)
{
	char scratch[VALUE_NUMBER_TEXT];
	struct decimal d;
	int64_t x = (int64_t)mpz_sizeinbase(acc, 10), y, digits;
	mpz_t other;

	if (v.tag == VALUE_INT) {
		mpz_init_set_si(other, v.i);
		y = (int64_t)mpz_sizeinbase(other, 10);
	} else {
		d = decimal_from_value(v, scratch);
		y = integer_digits(&d);
	}
	digits = op == VALUE_MUL ? x + y : MAX(x, y) + 1;
	if (digits > VALUE_DIGITS_MAX || !arena_room(arena, (size_t)digits)) {
		if (v.tag == VALUE_INT)
			mpz_clear(other);
		return too_big(diag);
	}
	if (v.tag != VALUE_INT)
		integer_to_mpz(&d, other);
	if (op == VALUE_MUL)
		mpz_mul(acc, acc, other);
	else
		mpz_add(acc, acc, other);
	mpz_clear(other);
	return OK;
}

enum err
value_integer_fold(struct arena *arena, enum value_arith op, struct value first,
    const struct value *numbers, size_t n, struct value *ret, struct diag *diag)
{
	size_t i = 0;
	int64_t next;
	enum err e;
	mpz_t acc;

	assert(op == VALUE_ADD || op == VALUE_MUL);
	for (; first.tag == VALUE_INT && i < n && numbers[i].tag == VALUE_INT &&
	    int64_arith(op, first.i, numbers[i].i, &next);
	    i++)
		first.i = next;
	mpz_init_set_ui(acc, op == VALUE_MUL);
	e = fold_one(arena, op, first, acc, diag);
	for (; e == OK && i < n; i++)
		e = fold_one(arena, op, numbers[i], acc, diag);
	if (e == OK)
		*ret = value_from_mpz(arena, acc);
	mpz_clear(acc);
	return e;
}

static inline bool
is_zero(struct value v)
{
	return v.len == 0 ? v.i == 0 : value_eq(v, value_int(0));
}

static __attribute__((noinline)) enum err
arith_slow(struct arena *arena, enum value_arith op, struct value a, struct value b,
    struct value *ret, struct diag *diag)
{
	bool integral = value_is_integral(a) && value_is_integral(b);
	char a_scratch[VALUE_NUMBER_TEXT], b_scratch[VALUE_NUMBER_TEXT];
	struct decimal x, y;
	int64_t i, j;

	assert(value_is_number(a) && value_is_number(b));
	if (integral && value_to_int64(a, &i) && value_to_int64(b, &j) &&
	    int64_arith(op, i, j, &i)) {
		*ret = value_int(i);
		return OK;
	}
	if (op == VALUE_REM && !integral)
		return err_set(diag, ERR_EVAL, "modulo on floating-point number");
	if (op == VALUE_REM && is_zero(b))
		return err_set(diag, ERR_EVAL, "modulo by zero");
	if (op == VALUE_DIV && is_zero(b))
		return err_set(diag, ERR_EVAL, "divide by zero");
	if (!integral || op == VALUE_DIV)
		return float_arith(arena, op, a, b, ret, diag);
	x = decimal_from_value(a, a_scratch);
	y = decimal_from_value(b, b_scratch);
	return integer_arith(arena, op, &x, &y, ret, diag);
}

/* Returns true if `v` is known to be a non-integer. May return false for some
 * non-integers. */
static inline bool
is_fraction(struct value v)
{
	return v.tag == VALUE_NUM &&
	    ((v.flags & NUMBER_REAL) != 0 || ((v.flags & NUMBER_DECIMAL) != 0 && v.i % 10 != 0));
}

/* Two int64 operands and short fractions take fast paths; everything else goes
 * to arith_slow(). */
enum err
value_arith(struct arena *arena, enum value_arith op, struct value a, struct value b,
    struct value *ret, struct diag *diag)
{
	int64_t i;

	if (a.tag == VALUE_INT && b.tag == VALUE_INT) {
		if (int64_arith(op, a.i, b.i, &i)) {
			*ret = value_int(i);
			return OK;
		}
	} else if (op != VALUE_REM && (is_fraction(a) || is_fraction(b)) &&
	    (op != VALUE_DIV || !is_zero(b)) && real_arith(op, a, b, ret)) {
		return OK;
	}
	return arith_slow(arena, op, a, b, ret, diag);
}

enum err
value_round(struct arena *arena, enum value_rounding op, struct value v, struct value *ret,
    struct diag *diag)
{
	assert(value_is_number(v));
	if (v.tag == VALUE_INT && (op != VALUE_ABS || v.i >= 0)) {
		*ret = v;
		return OK;
	}
	return float_round(arena, op, v, ret, diag);
}
