/* Numeric builtins: arithmetic operators, rounding, numbers.range, rand.intn
 * and to_number. */
#include "rego/builtin/helpers.h"

#include <assert.h>
#include <ctype.h>
#include <math.h>
#include <stdlib.h>

static enum builtin_status
arith(struct builtin_ctx *ctx, enum value_arith op, const struct value *args, struct value *ret)
{
	return builtin_arith(ctx, op, args[0], args[1], ret);
}

enum builtin_status
builtin_plus(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return arith(ctx, VALUE_ADD, args, ret);
}

/* Subtracts numbers or sets. */
enum builtin_status
builtin_minus(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	bool n0 = value_is_number(args[0]), n1 = value_is_number(args[1]);
	bool s0 = args[0].tag == VALUE_SET, s1 = args[1].tag == VALUE_SET;

	if (n0 && n1)
		return arith(ctx, VALUE_SUB, args, ret);
	if (s0 && s1)
		return builtin_set_diff(ctx, args, ret);
	if (!n0 && !s0)
		return builtin_operand_fail(ctx, 1, "one of {number, set}", args[0]);
	return builtin_operand_fail(ctx, 2, n1 ? "set" : "number", args[1]);
}

enum builtin_status
builtin_mul(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return arith(ctx, VALUE_MUL, args, ret);
}

enum builtin_status
builtin_div(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return arith(ctx, VALUE_DIV, args, ret);
}

enum builtin_status
builtin_rem(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return arith(ctx, VALUE_REM, args, ret);
}

#define ROUNDING(name, op) \
	enum builtin_status builtin_##name(struct builtin_ctx *ctx, const struct value *args, \
	    struct value *ret) \
	{ \
		return builtin_status_from_err(ctx, \
		    value_round(ctx->arena, op, args[0], ret, &ctx->diag)); \
	}
ROUNDING(abs, VALUE_ABS)
ROUNDING(ceil, VALUE_CEIL)
ROUNDING(floor, VALUE_FLOOR)
ROUNDING(round, VALUE_ROUND)

/* -- ranges ---------------------------------------------------------------- */

/* Counts the numbers from x to y with a positive `step`. Returns false if there
 * are too many. */
static bool
range_count(struct builtin_ctx *ctx, struct value x, struct value y, struct value step,
    size_t *ret_n)
{
	struct value lo = x, hi = y, span, rest, steps;
	int64_t n;

	if (value_cmp(x, y) > 0) {
		lo = y;
		hi = x;
	}
	if (value_arith(ctx->arena, VALUE_SUB, hi, lo, &span, &ctx->diag) != OK ||
	    value_arith(ctx->arena, VALUE_REM, span, step, &rest, &ctx->diag) != OK ||
	    value_arith(ctx->arena, VALUE_SUB, span, rest, &span, &ctx->diag) != OK ||
	    value_arith(ctx->arena, VALUE_DIV, span, step, &steps, &ctx->diag) != OK)
		return false;
	if (!value_to_int64(steps, &n) || n >= UINT32_MAX)
		return false;
	*ret_n = (size_t)n + 1;
	return true;
}

/* Builds the array of integers from x to y. */
static enum builtin_status
range(struct builtin_ctx *ctx, struct value x, struct value y, struct value step, struct value *ret)
{
	enum value_arith op = value_cmp(x, y) > 0 ? VALUE_SUB : VALUE_ADD;
	struct value *items;
	size_t n, i;
	enum err e;

	if (!range_count(ctx, x, y, step, &n))
		return builtin_memory_exceeded(ctx);
	items = builtin_items(ctx, n);
	if (items == NULL)
		return BUILTIN_HALT;
	for (i = 0; i < n; i++) {
		/* Adding zero normalizes the first element's spelling. */
		e = i == 0 ?
		    value_arith(ctx->arena, VALUE_ADD, x, value_int(0), &items[0], &ctx->diag) :
		    value_arith(ctx->arena, op, items[i - 1], step, &items[i], &ctx->diag);
		if (e != OK)
			return builtin_status_from_err(ctx, e);
		if (i % BUILTIN_FUEL_STRIDE == 0) {
			if (!builtin_charge_steps(ctx, BUILTIN_FUEL_STRIDE))
				return BUILTIN_HALT;
			if (arena_over(ctx->arena))
				return builtin_memory_exceeded(ctx);
		}
	}
	*ret = value_array(items, n);
	return BUILTIN_OK;
}

/* Returns true if the first `n` operands have integer values. Otherwise records
 * a type error. */
static bool
all_integral(struct builtin_ctx *ctx, const struct value *args, unsigned n)
{
	unsigned i;

	for (i = 0; i < n; i++) {
		if (!value_is_integral(args[i])) {
			(void)builtin_type_fail(ctx,
			    "operand %u must be integer number but got floating-point number",
			    i + 1);
			return false;
		}
	}
	return true;
}

enum builtin_status
builtin_numbers_range(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	if (!all_integral(ctx, args, 2))
		return BUILTIN_TYPE_ERROR;
	return range(ctx, args[0], args[1], value_int(1), ret);
}

enum builtin_status
builtin_numbers_range_step(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	if (!all_integral(ctx, args, 3))
		return BUILTIN_TYPE_ERROR;
	if (value_cmp(args[2], value_int(0)) <= 0)
		return builtin_fail(ctx, "numbers.range_step: step must be a positive integer");
	return range(ctx, args[0], args[1], args[2], ret);
}

/* The result depends only on the seed and the operands, so equal calls in one
 * evaluation return equal numbers. */
enum builtin_status
builtin_rand_intn(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct rng rng;
	int64_t n;

	if (!builtin_int(ctx, 2, args[1], &n))
		return BUILTIN_TYPE_ERROR;
	if (n == 0) {
		*ret = value_int(0);
		return BUILTIN_OK;
	}
	if (n == INT64_MIN)
		return builtin_fail(ctx, "operand 2 is out of range");
	n = n < 0 ? -n : n;
	builtin_rng(ctx, (uint64_t)n, value_str(args[0]), &rng);
	*ret = value_int((int64_t)rng_below(&rng, (uint64_t)n));
	return BUILTIN_OK;
}

/* -- to_number -- */

/* The parts of a decimal number in Go's syntax: [+-] digits [. digits]
 * [e [+-] digits], with at least one digit before the exponent. */
struct decimal {
	bool negative;
	struct str whole, fraction, exponent; /* the exponent includes its sign */
};

static struct str
scan_digits(struct str s, size_t *i)
{
	size_t from = *i;

	while (*i < s.len && isdigit((unsigned char)s.p[*i]))
		(*i)++;
	return str_from(s.p + from, *i - from);
}

static bool
decimal_parse(struct str s, struct decimal *ret)
{
	struct decimal d = { .negative = s.len > 0 && s.p[0] == '-' };
	size_t i = s.len > 0 && (s.p[0] == '-' || s.p[0] == '+') ? 1 : 0;
	size_t from;

	d.whole = scan_digits(s, &i);
	if (i < s.len && s.p[i] == '.') {
		i++;
		d.fraction = scan_digits(s, &i);
	}
	if (d.whole.len + d.fraction.len == 0)
		return false;
	if (i < s.len && (s.p[i] | 0x20) == 'e') {
		from = ++i;
		if (i < s.len && (s.p[i] == '-' || s.p[i] == '+'))
			i++;
		if (scan_digits(s, &i).len == 0)
			return false;
		d.exponent = str_from(s.p + from, i - from);
	}
	*ret = d;
	return i == s.len;
}

/* Appends the number in JSON syntax: no plus sign, no leading zeros, and digits
 * on both sides of a point. */
static void
decimal_to_json(const struct decimal *d, struct buf *out)
{
	struct str whole = d->whole;

	while (whole.len > 1 && whole.p[0] == '0') {
		whole.p++;
		whole.len--;
	}
	if (d->negative)
		buf_add_byte(out, '-');
	if (whole.len == 0)
		buf_add_byte(out, '0');
	buf_add_str(out, whole);
	if (d->fraction.len > 0) {
		buf_add_byte(out, '.');
		buf_add_str(out, d->fraction);
	}
	if (d->exponent.len > 0) {
		buf_add_byte(out, 'e');
		buf_add_str(out, d->exponent);
	}
}

static bool
equals_ignore_case(struct str s, const char *word)
{
	return s.len == strlen(word) && strncasecmp(s.p, word, s.len) == 0;
}

/* Returns true for spellings of infinity and NaN, which Rego rejects. */
static bool
is_infinite_text(struct str s)
{
	while (s.len > 0 && (s.p[0] == '+' || s.p[0] == '-')) {
		s.p++;
		s.len--;
	}
	return equals_ignore_case(s, "inf") || equals_ignore_case(s, "infinity") ||
	    equals_ignore_case(s, "nan");
}

static enum builtin_status
bad_number(struct builtin_ctx *ctx, struct str s, const char *reason)
{
	struct buf quoted = { 0 };

	value_to_rego(value_string(s), &quoted);
	(void)builtin_fail(ctx, "strconv.ParseFloat: parsing %s: %s", buf_cstr(&quoted), reason);
	buf_fini(&quoted);
	return BUILTIN_ERROR;
}

/* Parses a hexadecimal float such as 0x1.8p-2, which Go accepts. */
static enum builtin_status
hex_to_number(struct builtin_ctx *ctx, struct str s, struct value *ret)
{
	char *text = arena_strndup(ctx->arena, s.p, s.len);
	char *end;
	double d;

	if (memchr(s.p, 'p', s.len) == NULL && memchr(s.p, 'P', s.len) == NULL)
		return bad_number(ctx, s, "invalid syntax");
	d = strtod(text, &end);
	if (end != text + s.len)
		return bad_number(ctx, s, "invalid syntax");
	if (!isfinite(d))
		return bad_number(ctx, s, "value out of range");
	*ret = value_number_from_double(ctx->arena, d);
	return BUILTIN_OK;
}

static enum builtin_status
text_to_number(struct builtin_ctx *ctx, struct str s, struct value *ret)
{
	struct buf json = { 0 };
	struct decimal d;
	size_t sign = s.len > 0 && (s.p[0] == '-' || s.p[0] == '+') ? 1 : 0;
	enum err e;

	if (s.len > sign + 2 && s.p[sign] == '0' && (s.p[sign + 1] | 0x20) == 'x')
		return hex_to_number(ctx, s, ret);
	if (!decimal_parse(s, &d))
		return bad_number(ctx, s, "invalid syntax");
	if (value_number_parse(ctx->arena, s, ret, NULL) == OK && isfinite(value_to_double(*ret)))
		return BUILTIN_OK; /* keeps the original spelling */
	decimal_to_json(&d, &json);
	if (!isfinite(strtod(buf_cstr(&json), NULL))) {
		buf_fini(&json);
		return bad_number(ctx, s, "value out of range");
	}
	e = value_number_parse(ctx->arena, buf_str(&json), ret, &ctx->diag);
	buf_fini(&json);
	return e == OK ? BUILTIN_OK : BUILTIN_ERROR;
}

enum builtin_status
builtin_to_number(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value v = args[0];

	switch (v.tag) {
	case VALUE_NULL:
	case VALUE_FALSE:
		*ret = value_int(0);
		return BUILTIN_OK;
	case VALUE_TRUE:
		*ret = value_int(1);
		return BUILTIN_OK;
	case VALUE_STRING:
		if (is_infinite_text(value_str(v)))
			return builtin_operand_fail(ctx, 1, "valid number string", v);
		return text_to_number(ctx, value_str(v), ret);
	default:
		assert(value_is_number(v));
		*ret = v;
		return BUILTIN_OK;
	}
}
