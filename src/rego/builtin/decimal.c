/* Converts numbers to exact decimal digits and formats them in fixed or
 * exponent notation. */
#include "rego/builtin/decimal.h"

#include <stdlib.h>

/* Parses the text after the 'e'. Its size was checked when the number was parsed. */
static int64_t
read_exponent(struct str s)
{
	bool negative = s.len > 0 && s.p[0] == '-';
	int64_t n = 0;
	size_t i;

	for (i = 0; i < s.len; i++)
		if (s.p[i] >= '0' && s.p[i] <= '9')
			n = n * 10 + (s.p[i] - '0');
	return negative ? -n : n;
}

void
decimal_init(struct decimal *d, struct value v)
{
	char scratch[VALUE_NUMBER_TEXT];
	struct str text = value_number_text(v, scratch);
	bool point = false;
	size_t i;

	*d = (struct decimal){ 0 };
	for (i = 0; i < text.len; i++) {
		char ch = text.p[i];

		if (ch == '.') {
			point = true;
		} else if (ch == 'e' || ch == 'E') {
			d->exponent += read_exponent(str_tail(text, i + 1));
			break;
		} else if (ch != '+') {
			buf_add_byte(&d->digits, ch);
			d->exponent -= point;
		}
	}
}

/* Strips leading and trailing zeros and adjusts the exponent. */
static struct str
significant(struct decimal *d)
{
	size_t sign = d->digits.data[0] == '-';
	struct str s = str_from(d->digits.data + sign, d->digits.len - sign);

	while (s.len > 1 && s.p[0] == '0')
		s = str_from(s.p + 1, s.len - 1);
	while (s.len > 1 && s.p[s.len - 1] == '0') {
		s.len--;
		d->exponent++;
	}
	if (str_eq_c(s, "0"))
		d->exponent = 0;
	return s;
}

/* Appends the digits in fixed notation, with `point` digits before the decimal
 * point. */
static void
add_fixed(struct buf *out, struct str digits, int64_t point)
{
	size_t whole = point <= 0 ? 0 : MIN((size_t)point, digits.len);

	buf_add_c(out, point <= 0 ? "0" : "");
	buf_add(out, digits.p, whole);
	for (; point > (int64_t)digits.len; point--)
		buf_add_byte(out, '0');
	if (whole == digits.len)
		return;
	buf_add_byte(out, '.');
	for (; point < 0; point++)
		buf_add_byte(out, '0');
	buf_add(out, digits.p + whole, digits.len - whole);
}

struct str
decimal_text(struct builtin_ctx *ctx, struct value v, int lo, int hi, int exponent_digits)
{
	struct decimal d;
	struct buf out = { 0 };
	struct str digits;
	int64_t point;

	decimal_init(&d, v);
	digits = significant(&d);
	point = (int64_t)digits.len + d.exponent;
	buf_add_c(&out, d.digits.data[0] == '-' ? "-" : "");
	if (point - 1 >= lo && point - 1 < hi) {
		add_fixed(&out, digits, point);
	} else {
		add_fixed(&out, digits, 1);
		buf_printf(&out, "e%c%0*lld", point < 1 ? '-' : '+', exponent_digits,
		    (long long)llabs(point - 1));
	}
	digits = buf_move(ctx->arena, &out);
	buf_fini(&d.digits);
	return digits;
}

struct str
decimal_float_text(struct builtin_ctx *ctx, struct value v)
{
	return decimal_text(ctx, v, -4, 6, 2);
}
