/* The bits.* builtins and format_int on arbitrary-precision integers, using
 * GMP.
 *
 * GMP aborts when it runs out of memory, so operands are limited to
 * VALUE_DIGITS_MAX digits and shifts to BITS_SHIFT_MAX bits. */
#include "rego/builtin/helpers.h"

#include <gmp.h>

enum { BITS_SHIFT_MAX = 332192 }; /* bits in VALUE_DIGITS_MAX digits */

/* Initializes `out` from an integer operand; the caller clears it. Returns
 * false and records a type error for a non-integer. */
static bool
read_integer(struct builtin_ctx *ctx, unsigned pos, struct value v, mpz_t out)
{
	struct value plain;
	char scratch[VALUE_NUMBER_TEXT];
	char *digits;
	struct str s;

	if (!value_is_integral(v)) {
		(void)builtin_type_fail(ctx,
		    "operand %u must be integer number but got floating-point number", pos);
		return false;
	}
	/* Adding zero rewrites 1e3 or 2.0 as plain digits. */
	if (value_arith(ctx->arena, VALUE_ADD, v, value_int(0), &plain, &ctx->diag) != OK)
		return false;
	s = value_number_text(plain, scratch);
	digits = arena_strndup(ctx->arena, s.p, s.len);
	return mpz_init_set_str(out, digits, 10) == 0;
}

/* Converts `z` to a value and clears it. */
static enum builtin_status
from_mpz(struct builtin_ctx *ctx, mpz_t z, struct value *ret)
{
	size_t size = mpz_sizeinbase(z, 10) + 2;
	enum err e;
	char *text;

	if (!arena_room(ctx->arena, size) || !builtin_charge_digits(ctx, size)) {
		mpz_clear(z);
		return builtin_memory_exceeded(ctx);
	}
	text = arena_alloc(ctx->arena, size);
	(void)mpz_get_str(text, 10, z);
	mpz_clear(z);
	e = value_number_parse(ctx->arena, str_from_c(text), ret, &ctx->diag);
	return builtin_status_from_err(ctx, e);
}

/* Spends fuel for reading two operands. Only big numbers have a length. */
static bool
charge_operands(struct builtin_ctx *ctx, const struct value *args)
{
	return builtin_charge_digits(ctx, (uint64_t)args[0].len + args[1].len);
}

typedef void mpz_fn(mpz_ptr, mpz_srcptr, mpz_srcptr);

static enum builtin_status
bitwise(struct builtin_ctx *ctx, mpz_fn *fn, const struct value *args, struct value *ret)
{
	mpz_t a, b;

	if (!charge_operands(ctx, args))
		return BUILTIN_HALT;
	if (!read_integer(ctx, 1, args[0], a))
		return BUILTIN_TYPE_ERROR;
	if (!read_integer(ctx, 2, args[1], b)) {
		mpz_clear(a);
		return BUILTIN_TYPE_ERROR;
	}
	fn(a, a, b);
	mpz_clear(b);
	return from_mpz(ctx, a, ret);
}

enum builtin_status
builtin_bits_and(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return bitwise(ctx, mpz_and, args, ret);
}

enum builtin_status
builtin_bits_or(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return bitwise(ctx, mpz_ior, args, ret);
}

enum builtin_status
builtin_bits_xor(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return bitwise(ctx, mpz_xor, args, ret);
}

enum builtin_status
builtin_bits_negate(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	mpz_t a;

	if (!read_integer(ctx, 1, args[0], a))
		return BUILTIN_TYPE_ERROR;
	mpz_com(a, a);
	return from_mpz(ctx, a, ret);
}

/* Reads a shift count and clamps it to BITS_SHIFT_MAX + 1. As in OPA, only its
 * low 64 bits count. */
static bool
shift_count(struct builtin_ctx *ctx, struct value v, mp_bitcnt_t *ret)
{
	int64_t n = BITS_SHIFT_MAX + 1;
	mpz_t b;

	if (!read_integer(ctx, 2, v, b))
		return false;
	if (mpz_sgn(b) < 0) {
		mpz_clear(b);
		(void)builtin_type_fail(ctx,
		    "operand 2 must be an unsigned integer number but got a negative integer");
		return false;
	}
	mpz_fdiv_r_2exp(b, b, 64);
	if (mpz_cmp_si(b, BITS_SHIFT_MAX) <= 0)
		n = mpz_get_si(b);
	mpz_clear(b);
	*ret = (mp_bitcnt_t)n;
	return true;
}

enum builtin_status
builtin_bits_lsh(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	mp_bitcnt_t n;
	mpz_t a;

	if (!charge_operands(ctx, args))
		return BUILTIN_HALT;
	if (!read_integer(ctx, 1, args[0], a))
		return BUILTIN_TYPE_ERROR;
	if (!shift_count(ctx, args[1], &n)) {
		mpz_clear(a);
		return BUILTIN_TYPE_ERROR;
	}
	if (n > BITS_SHIFT_MAX && mpz_sgn(a) != 0) {
		mpz_clear(a);
		return builtin_memory_exceeded(ctx);
	}
	mpz_mul_2exp(a, a, n);
	return from_mpz(ctx, a, ret);
}

enum builtin_status
builtin_bits_rsh(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	mp_bitcnt_t n;
	mpz_t a;

	if (!charge_operands(ctx, args))
		return BUILTIN_HALT;
	if (!read_integer(ctx, 1, args[0], a))
		return BUILTIN_TYPE_ERROR;
	if (!shift_count(ctx, args[1], &n)) {
		mpz_clear(a);
		return BUILTIN_TYPE_ERROR;
	}
	mpz_fdiv_q_2exp(a, a, n);
	return from_mpz(ctx, a, ret);
}

/* Returns true if the number is written without a fraction or exponent. */
static bool
plain_digits(struct value v)
{
	char scratch[VALUE_NUMBER_TEXT];
	struct str text = value_number_text(v, scratch);
	size_t i;

	for (i = 0; i < text.len; i++)
		if (text.p[i] != '-' && (text.p[i] < '0' || text.p[i] > '9'))
			return false;
	return true;
}

enum builtin_status
builtin_format_int(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value v = args[0];
	int64_t base;
	size_t size;
	char *text;
	mpz_t z;

	if (args[1].tag != VALUE_INT ||
	    (args[1].i != 2 && args[1].i != 8 && args[1].i != 10 && args[1].i != 16))
		return builtin_type_fail(ctx, "operand 2 must be one of {2, 8, 10, 16}");
	base = args[1].i;
	if (!plain_digits(v) &&
	    value_round(ctx->arena, value_cmp(v, value_int(0)) < 0 ? VALUE_CEIL : VALUE_FLOOR, v,
		&v, &ctx->diag) != OK)
		return BUILTIN_ERROR;
	if (!read_integer(ctx, 1, v, z))
		return BUILTIN_TYPE_ERROR;
	size = mpz_sizeinbase(z, (int)base) + 2;
	if (!arena_room(ctx->arena, size) || !builtin_charge_digits(ctx, size)) {
		mpz_clear(z);
		return builtin_memory_exceeded(ctx);
	}
	text = arena_alloc(ctx->arena, size);
	(void)mpz_get_str(text, (int)base, z);
	mpz_clear(z);
	*ret = value_string_c(text);
	return BUILTIN_OK;
}
