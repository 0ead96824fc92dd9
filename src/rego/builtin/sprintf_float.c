/* sprintf verbs for floating-point numbers (doubles), as in Go's
 * strconv.FormatFloat. */
#include "rego/builtin/sprintf.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>

enum {
	SHORTEST = -1,
	SHORTEST_DIGITS_MAX = 17,
	DIGITS_MAX = 767, /* the most significant digits of any double */
};

/* Appends the shortest decimal that round-trips to `d`. Uses an exponent if
 * that is below -4 or at least 6, like Go's shortest %g. */
static void
append_shortest(double d, bool upper, struct buf *out)
{
	char text[40];
	int digits = 0, exponent;
	char *e;

	do {
		snprintf(text, sizeof(text), "%.*e", digits++, d);
	} while (digits < SHORTEST_DIGITS_MAX && strtod(text, NULL) != d);
	e = strchr(text, 'e');
	assert(e != NULL);
	exponent = atoi(e + 1);
	if (exponent >= -4 && exponent < 6) /* position of the first digit */
		snprintf(text, sizeof(text), "%.*f", MAX(0, digits - 1 - exponent), d);
	else if (upper)
		*e = 'E';
	buf_add_c(out, text);
}

/* Appends the mantissa and binary exponent, as in 4503599627370496p-52. */
static void
append_binary(double d, struct buf *out)
{
	int exponent = 0;
	double m = frexp(fabs(d), &exponent);
	int shift = MAX(exponent - 53, -1074); /* subnormals share the minimum */

	m = d == 0 ? 0 : ldexp(m, exponent - shift);
	if (d == 0)
		shift = -1074;
	buf_printf(out, "%s%.0fp%+d", signbit(d) ? "-" : "", m, shift);
}

/* Appends a hexadecimal mantissa and a binary exponent of at least two digits. */
static void
append_hexadecimal(double d, int prec, bool upper, struct buf *out)
{
	const char *digits = upper ? "0123456789ABCDEF" : "0123456789abcdef";
	uint64_t m = 0, extra;
	int exponent = 0, i;

	if (d != 0) {
		/* Use 1 bit before the point and 60 bits after it. */
		m = (uint64_t)ldexp(frexp(fabs(d), &exponent), 61);
		exponent--;
	}
	if (prec >= 0 && prec < 15) {
		extra = (m << prec * 4) & ((UINT64_C(1) << 60) - 1);
		m >>= 60 - prec * 4;
		if ((extra | (m & 1)) > UINT64_C(1) << 59)
			m++;
		m <<= 60 - prec * 4;
		if ((m & UINT64_C(1) << 61) != 0) {
			m >>= 1;
			exponent++;
		}
	}
	buf_add_c(out, signbit(d) ? "-0" : "0");
	buf_add_byte(out, upper ? 'X' : 'x');
	buf_add_byte(out, (char)('0' + (m >> 60 & 1)));
	m <<= 4;
	if (prec > 0 || (prec < 0 && m != 0))
		buf_add_byte(out, '.');
	for (i = 0; prec < 0 ? m != 0 : i < prec; i++) {
		buf_add_byte(out, digits[m >> 60]);
		m <<= 4;
	}
	buf_printf(out, "%c%c%02d", upper ? 'P' : 'p', exponent < 0 ? '-' : '+', abs(exponent));
}

/* Appends the number, ignoring flags. */
static void
number_text(double d, char verb, int prec, struct buf *out)
{
	switch (verb) {
	case 'b':
		append_binary(d, out);
		break;
	case 'x':
	case 'X':
		append_hexadecimal(d, prec, verb == 'X', out);
		break;
	case 'e':
		buf_printf(out, "%.*e", prec, d);
		break;
	case 'E':
		buf_printf(out, "%.*E", prec, d);
		break;
	case 'f':
		buf_printf(out, "%.*f", prec, d);
		break;
	default:
		assert(verb == 'g' || verb == 'G');
		if (prec == SHORTEST)
			append_shortest(d, verb == 'G', out);
		else if (verb == 'g')
			buf_printf(out, "%.*g", MIN(prec, DIGITS_MAX), d);
		else
			buf_printf(out, "%.*G", MIN(prec, DIGITS_MAX), d);
		break;
	}
}

/* Applies the '#' flag to the unsigned `num`: forces a decimal point and pads
 * with zeros to the precision. */
static void
restore_zeros(struct buf *num, char verb, int prec)
{
	bool hex = verb == 'x' || verb == 'X', point = false, seen = false;
	int digits = 0;
	struct buf tail = { 0 };
	size_t i;

	if (verb == 'g' || verb == 'G' || verb == 'x')
		digits = prec < 0 ? 6 : prec;
	for (i = 0; i < num->len; i++) {
		char c = num->data[i];

		if (c == '.') {
			point = true;
			continue;
		}
		if ((c | 0x20) == 'p' || (!hex && (c | 0x20) == 'e')) {
			buf_add(&tail, num->data + i, num->len - i);
			num->len = i;
			break;
		}
		seen = seen || c != '0';
		digits -= seen;
	}
	if (!point) {
		if (num->len == 1 && num->data[0] == '0')
			digits--;
		buf_add_byte(num, '.');
	}
	for (; digits > 0; digits--)
		buf_add_byte(num, '0');
	buf_add_str(num, buf_str(&tail));
	buf_fini(&tail);
}

/* Writes the number with its sign and padding. Zero padding goes after the sign. */
static void
write_number(struct format *f, bool negative, struct buf *num)
{
	const char *sign = negative ? "-" : f->plus ? "+" : f->space ? " " : "";
	size_t len = strlen(sign) + num->len;
	struct buf all = { 0 };

	if (sign[0] != '\0' && f->zero && !f->minus && f->has_width && f->width > len) {
		sink_c(f->out, sign);
		sink_fill(f->out, '0', f->width - len);
		sink_str(f->out, buf_str(num));
		return;
	}
	buf_add_c(&all, sign);
	buf_add_str(&all, buf_str(num));
	format_pad(f, buf_str(&all));
	buf_fini(&all);
}

bool
format_float(struct format *f, double d, uint32_t verb)
{
	struct buf num = { 0 };
	int prec = SHORTEST;
	char v = verb < 0x80 ? (char)verb : '\0';

	if (v == '\0' || strchr("vbgGxXfFeE", v) == NULL)
		return false;
	v = v == 'v' ? 'g' : v == 'F' ? 'f' : v;
	if (v == 'f' || v == 'e' || v == 'E')
		prec = 6;
	if (f->has_prec)
		prec = (int)f->prec;
	number_text(fabs(d), v, prec, &num);
	if (f->sharp && v != 'b')
		restore_zeros(&num, v, prec);
	write_number(f, signbit(d) != 0, &num);
	buf_fini(&num);
	return true;
}
