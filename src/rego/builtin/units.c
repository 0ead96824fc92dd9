/* units.parse and units.parse_bytes: quantities with SI and binary suffixes,
 * such as 100m, 10Ki and 1.5GB. They use exact GMP rationals; exponents are
 * limited beforehand. */
#include "rego/builtin/helpers.h"

#include <ctype.h>
#include <gmp.h>
#include <mpfr.h>
#include <stdlib.h>

enum {
	EXPONENT_DIGITS_MAX = 6, /* OPA's limits, which have their own error */
	EXPONENT_BITS_MAX = 100000,
	FRACTION_DIGITS = 10, /* decimals of a non-integer result */
};

/* The unit letters in order of their power of 1000 or 1024. */
static const char unit_letters[] = "kmgtpe";

/* Returns false if the number is too long or its exponent too large. The check
 * runs before the digits are expanded. Invalid text passes. */
static bool
is_in_range(struct builtin_ctx *ctx, struct str s)
{
	const char *text = arena_strndup(ctx->arena, s.p, s.len);
	bool fits = s.len <= VALUE_DIGITS_MAX;
	char *end;
	mpfr_t x;

	mpfr_init2(x, 64);
	mpfr_strtofr(x, text, &end, 10, MPFR_RNDN);
	if (*end == '\0' && mpfr_regular_p(x))
		fits &= labs((long)mpfr_get_exp(x)) <= EXPONENT_BITS_MAX;
	mpfr_clear(x);
	return fits;
}

/* Splits a quantity into number and unit. Returns false if the exponent is too
 * large. */
static bool
split_unit(struct builtin_ctx *ctx, struct str s, struct str *num, struct str *unit)
{
	size_t i, digits;

	for (i = 0; i < s.len; i++) {
		char c = s.p[i];

		if ((c | 0x20) != 'e') {
			if (isdigit((unsigned char)c) || strchr(".+-", c) != NULL)
				continue;
			break;
		}
		if (i + 1 == s.len ||
		    (!isdigit((unsigned char)s.p[i + 1]) && s.p[i + 1] != '+' && s.p[i + 1] != '-'))
			break; /* exa, not an exponent */
		if (s.p[i + 1] == '+' || s.p[i + 1] == '-')
			i++;
		for (digits = 0;
		    i + 1 + digits < s.len && isdigit((unsigned char)s.p[i + 1 + digits]);)
			digits++;
		if (digits > EXPONENT_DIGITS_MAX)
			return false;
	}
	*num = str_from(s.p, i);
	*unit = str_from(s.p + i, s.len - i);
	return is_in_range(ctx, *num);
}

/* Parses the exponent after the 'e' at s.p[0]. Returns false if it is invalid. */
static bool
read_exponent(struct str s, long *ret)
{
	char text[EXPONENT_DIGITS_MAX + 3], *end;

	if (s.len < 2 || s.len - 1 >= sizeof(text))
		return false;
	memcpy(text, s.p + 1, s.len - 1);
	text[s.len - 1] = '\0';
	*ret = strtol(text, &end, 10);
	return *end == '\0' && end != text;
}

/* Sets `out` to digits * 10^exponent. */
static void
set_decimal(mpq_t out, const char *digits, long exponent)
{
	mpz_t power;

	mpz_init(power);
	mpz_ui_pow_ui(power, 10, (unsigned long)labs(exponent));
	mpz_set_ui(mpq_denref(out), 1);
	(void)mpz_set_str(mpq_numref(out), digits, 10);
	if (exponent >= 0)
		mpz_mul(mpq_numref(out), mpq_numref(out), power);
	else
		mpz_set(mpq_denref(out), power);
	mpz_clear(power);
	mpq_canonicalize(out);
}

static bool
is_zero(const char *digits)
{
	return digits[strspn(digits, "-0")] == '\0';
}

/* Parses a decimal such as -1.5e3 exactly. Returns BUILTIN_ERROR without a
 * message if it is invalid. */
static enum builtin_status
read_rational(struct builtin_ctx *ctx, struct str s, mpq_t out)
{
	size_t i = 0, n = 0, seen = 0;
	long exponent = 0, scale = 0;
	char *digits;

	if (!arena_room(ctx->arena, s.len + 2))
		return builtin_memory_exceeded(ctx);
	digits = arena_alloc(ctx->arena, s.len + 2);
	if (s.len > 0 && (s.p[0] == '+' || s.p[0] == '-')) {
		if (s.p[0] == '-')
			digits[n++] = '-';
		i++;
	}
	for (bool point = false; i < s.len && (s.p[i] | 0x20) != 'e'; i++) {
		if (s.p[i] == '.' && !point) {
			point = true;
			continue;
		}
		if (!isdigit((unsigned char)s.p[i]))
			return BUILTIN_ERROR;
		digits[n++] = s.p[i];
		seen++;
		scale -= point;
	}
	digits[n] = '\0';
	if (seen == 0 || (i < s.len && !read_exponent(str_from(s.p + i, s.len - i), &exponent)))
		return BUILTIN_ERROR;
	exponent = is_zero(digits) ? 0 : exponent + scale;
	if (!builtin_charge_steps(ctx, seen + (size_t)labs(exponent)))
		return BUILTIN_HALT;
	set_decimal(out, digits, exponent);
	return BUILTIN_OK;
}

/* Sets `q` to base^power. */
static void
set_power(mpq_t q, unsigned long base, unsigned long power)
{
	mpq_set_ui(q, 1, 1);
	mpz_ui_pow_ui(mpq_numref(q), base, power);
}

/* Returns a unit letter's power, from 1 for k to 6 for e, or 0. */
static unsigned long
letter_power(char c)
{
	const char *at = c == '\0' ? NULL : strchr(unit_letters, tolower((unsigned char)c));

	return at == NULL ? 0 : (unsigned long)(at - unit_letters) + 1;
}

static enum builtin_status
integer_result(struct builtin_ctx *ctx, const mpz_t z, struct value *ret)
{
	size_t size = mpz_sizeinbase(z, 10) + 2;
	char *text;

	if (!arena_room(ctx->arena, size))
		return builtin_memory_exceeded(ctx);
	text = arena_alloc(ctx->arena, size);
	(void)mpz_get_str(text, 10, z);
	return builtin_status_from_err(ctx,
	    value_number_parse(ctx->arena, str_from_c(text), ret, &ctx->diag));
}

/* Converts to a number with ten decimals, rounded half away from zero. */
static enum builtin_status
fraction_result(struct builtin_ctx *ctx, const mpq_t q, struct value *ret)
{
	enum builtin_status status;
	struct buf text = { 0 };
	mpz_t n, twice;
	char *digits;
	size_t len;

	mpz_inits(n, twice, NULL);
	mpz_ui_pow_ui(n, 10, FRACTION_DIGITS);
	mpz_mul(n, n, mpq_numref(q));
	mpz_abs(n, n);
	mpz_mul_ui(n, n, 2); /* (2n + d) / 2d rounds n / d */
	mpz_add(n, n, mpq_denref(q));
	mpz_mul_ui(twice, mpq_denref(q), 2);
	mpz_tdiv_q(n, n, twice);
	digits = mem_alloc(mpz_sizeinbase(n, 10) + 2);
	(void)mpz_get_str(digits, 10, n);
	len = strlen(digits);
	if (mpq_sgn(q) < 0)
		buf_add_byte(&text, '-');
	if (len <= FRACTION_DIGITS)
		buf_add_byte(&text, '0');
	else
		buf_add(&text, digits, len - FRACTION_DIGITS);
	buf_add_byte(&text, '.');
	for (size_t i = len; i < FRACTION_DIGITS; i++)
		buf_add_byte(&text, '0');
	buf_add_c(&text, len > FRACTION_DIGITS ? digits + len - FRACTION_DIGITS : digits);
	status = builtin_status_from_err(ctx,
	    value_number_parse(ctx->arena, buf_str(&text), ret, &ctx->diag));
	mem_free(digits);
	buf_fini(&text);
	mpz_clears(n, twice, NULL);
	return status;
}

/* Removes quotes and splits the quantity. Returns false and records an error if
 * it has spaces, no number or too large an exponent. */
static bool
read_quantity(struct builtin_ctx *ctx, const char *name, const char *quantity_name, struct value v,
    struct str *num, struct str *unit)
{
	char *text = arena_alloc(ctx->arena, (size_t)v.len + 1);
	size_t n = 0, i;

	for (i = 0; i < v.len; i++)
		if (v.text[i] != '"')
			text[n++] = v.text[i];
	if (memchr(text, ' ', n) != NULL)
		(void)builtin_fail(ctx, "%s: spaces not allowed in resource strings", name);
	else if (!split_unit(ctx, str_from(text, n), num, unit))
		(void)builtin_fail(ctx, "%s: exponent too large", name);
	else if (num->len == 0)
		(void)builtin_fail(ctx, "%s: no %s provided", name, quantity_name);
	else
		return true;
	return false;
}

/* Computes the factor of a units.parse suffix. Case matters only for m (milli)
 * and M (mega). */
static bool
unit_factor(mpq_t q, struct str unit)
{
	unsigned long power;

	mpq_set_ui(q, 1, str_eq(unit, STR("m")) ? 1000 : 1);
	if (unit.len == 0 || str_eq(unit, STR("m")))
		return true;
	power = letter_power(unit.p[0]);
	if (power == 0 || unit.len > 2 || (unit.len == 2 && (unit.p[1] | 0x20) != 'i'))
		return false;
	set_power(q, unit.len == 2 ? 1024 : 1000, power);
	return true;
}

enum builtin_status
builtin_units_parse(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	enum builtin_status status;
	struct str num, unit;
	mpq_t q, factor;

	if (!builtin_charge_steps(ctx, args[0].len))
		return BUILTIN_HALT;
	if (!read_quantity(ctx, "units.parse", "amount", args[0], &num, &unit))
		return BUILTIN_ERROR;
	mpq_inits(q, factor, NULL);
	if (!unit_factor(factor, unit)) {
		char *text = arena_strndup(ctx->arena, unit.p, unit.len);

		for (size_t i = 1; i < unit.len; i++)
			text[i] = (char)tolower((unsigned char)text[i]);
		status = builtin_fail(ctx, "units.parse: unit %s not recognized", text);
	} else if ((status = read_rational(ctx, num, q)) == BUILTIN_ERROR) {
		status = builtin_fail(ctx, "units.parse: could not parse amount to a number");
	} else if (status == BUILTIN_OK) {
		mpq_mul(q, q, factor);
		status = mpz_cmp_ui(mpq_denref(q), 1) == 0 ?
		    integer_result(ctx, mpq_numref(q), ret) :
		    fraction_result(ctx, q, ret);
	}
	mpq_clears(q, factor, NULL);
	return status;
}

/* Computes the factor of a lower-case units.parse_bytes suffix, such as kb,
 * kib, k or ki. */
static bool
byte_factor(mpq_t q, struct str unit)
{
	unsigned long power;
	struct str rest;

	mpq_set_ui(q, 1, 1);
	if (unit.len == 0)
		return true;
	power = letter_power(unit.p[0]);
	rest = str_from(unit.p + 1, unit.len - 1);
	if (power == 0)
		return false;
	if (rest.len == 0 || str_eq(rest, STR("b")))
		set_power(q, 1000, power);
	else if (str_eq(rest, STR("i")) || str_eq(rest, STR("ib")))
		set_power(q, 1024, power);
	else
		return false;
	return true;
}

enum builtin_status
builtin_units_parse_bytes(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	enum builtin_status status;
	struct str num, unit;
	struct value low;
	mpq_t q, factor;
	mpfr_t x;

	status = builtin_lower(ctx, args, &low);
	if (status != BUILTIN_OK)
		return status;
	if (!read_quantity(ctx, "units.parse_bytes", "byte amount", low, &num, &unit))
		return BUILTIN_ERROR;
	mpq_inits(q, factor, NULL);
	if (!byte_factor(factor, unit)) {
		status = builtin_fail(ctx,
		    "units.parse_bytes: byte unit " STR_FMT " not recognized", STR_ARG(unit));
	} else if ((status = read_rational(ctx, num, q)) == BUILTIN_ERROR) {
		status = builtin_fail(ctx,
		    "units.parse_bytes: could not parse byte amount to a number");
	} else if (status == BUILTIN_OK) {
		/* Reproduce OPA's binary floating point, in which 0.1 * 10 may be less
		 * than 1. */
		mpfr_init2(x, 64);
		mpfr_set_q(x, q, MPFR_RNDN);
		mpfr_mul_q(x, x, factor, MPFR_RNDN);
		mpfr_get_z(mpq_numref(q), x, MPFR_RNDZ);
		mpfr_clear(x);
		status = integer_result(ctx, mpq_numref(q), ret);
	}
	mpq_clears(q, factor, NULL);
	return status;
}
