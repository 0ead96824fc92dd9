/* Numbers in JSON Schema: exact multipleOf tests, and the canonical text by
 * which values are compared. */
#include "rego/builtin/decimal.h"
#include "rego/schema/internal.h"

/* Rounds a number to the nearest double, spelled as Go's JSON encoder does. */
static struct value
as_double(struct builtin_ctx *ctx, struct value v)
{
	double d = value_to_double(v);
	struct str text;

	if (d - d != 0) /* overflows a double */
		return v;
	text = decimal_text(ctx, value_number_from_double(ctx->arena, d), -6, 21, 1);
	return value_number_parse(ctx->arena, text, &v, NULL) == OK ? v : VALUE_UNDEF;
}

/* -- canonical text -- */

static struct value
as_doubles(struct builtin_ctx *ctx, struct value v)
{
	struct value_pair *pairs;
	struct value *items;
	size_t i;

	switch (v.tag) {
	case VALUE_INT:
	case VALUE_NUM:
		return as_double(ctx, v);
	case VALUE_ARRAY:
		items = builtin_items(ctx, v.len);
		for (i = 0; items != NULL && i < v.len; i++)
			items[i] = as_doubles(ctx, v.items[i]);
		return items == NULL ? v : value_array(items, v.len);
	case VALUE_OBJECT:
		pairs = builtin_pairs(ctx, v.len);
		for (i = 0; pairs != NULL && i < v.len; i++)
			pairs[i] = (struct value_pair){ v.pairs[i].key,
				as_doubles(ctx, v.pairs[i].val) };
		return pairs == NULL ? v : value_object_from(pairs, v.len);
	default:
		return v;
	}
}

struct value
schema_canonical(struct builtin_ctx *ctx, struct value v)
{
	struct buf out = { 0 };

	value_to_json(as_doubles(ctx, v), JSON_HTML_ESCAPE, &out);
	if (!arena_room(ctx->arena, out.len)) {
		buf_fini(&out);
		return value_string_c(""); /* the next budget check halts */
	}
	return value_string(buf_move(ctx->arena, &out));
}

/* -- multiples ------------------------------------------------------------- */

/* Converts a decimal to an integer count of 10^exponent. */
static enum err
decimal_integer(struct builtin_ctx *ctx, struct decimal *d, int64_t exponent, struct value *ret)
{
	size_t sign, zeros;

	if (d->exponent - exponent > VALUE_DIGITS_MAX)
		return ERR_LIMIT;
	for (; d->exponent > exponent; d->exponent--)
		buf_add_byte(&d->digits, '0');
	sign = d->digits.data[0] == '-';
	for (zeros = 0; sign + zeros + 1 < d->digits.len && d->digits.data[sign + zeros] == '0';
	    zeros++)
		;
	memmove(d->digits.data + sign, d->digits.data + sign + zeros, d->digits.len - sign - zeros);
	d->digits.len -= zeros;
	return value_number_parse(ctx->arena, buf_str(&d->digits), ret, NULL);
}

enum builtin_status
schema_is_multiple(struct builtin_ctx *ctx, struct value v, struct value divisor, bool *ret)
{
	struct decimal a, b;
	struct value x, y, rest = value_int(1);
	int64_t exponent;
	enum err e;

	decimal_init(&a, v);
	decimal_init(&b, divisor);
	exponent = MIN(a.exponent, b.exponent);
	e = decimal_integer(ctx, &a, exponent, &x);
	if (e == OK)
		e = decimal_integer(ctx, &b, exponent, &y);
	if (e == OK)
		e = value_arith(ctx->arena, VALUE_REM, x, y, &rest, NULL);
	buf_fini(&a.digits);
	buf_fini(&b.digits);
	if (e != OK)
		return builtin_memory_exceeded(ctx);
	*ret = value_eq(rest, value_int(0));
	return BUILTIN_OK;
}
