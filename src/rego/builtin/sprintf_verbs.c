/* sprintf verbs for integers, big integers and strings, and dispatch by operand
 * type. */
#include "rego/builtin/sprintf.h"

#include <assert.h>
#include <gmp.h>

enum { RUNE_MAX = 0x10ffff };

void
format_pad(struct format *f, struct str s)
{
	size_t runes = f->has_width ? utf8_count(s) : 0;
	size_t fill = f->has_width && f->width > runes ? f->width - runes : 0;

	if (!f->minus)
		sink_fill(f->out, f->zero ? '0' : ' ', fill);
	sink_str(f->out, s);
	if (f->minus)
		sink_fill(f->out, ' ', fill);
}

/* Pads with spaces even if the zero flag is set. */
static void
pad_with_spaces(struct format *f, struct str s)
{
	bool zero = f->zero;

	f->zero = false;
	format_pad(f, s);
	f->zero = zero;
}

const char *
format_type(const struct format_arg *arg)
{
	switch (arg->kind) {
	case FORMAT_INT:
		return "int64";
	case FORMAT_FLOAT:
		return "float64";
	case FORMAT_BIG:
		return "*big.Int";
	case FORMAT_JSON:
		return format_json_type(arg->v);
	case FORMAT_STRING:
		break;
	}
	return "string";
}

/* Writes Go's error for a verb that does not fit the operand: "%!d(string=x)". */
static void
bad_verb(struct format *f, const struct format_arg *arg, uint32_t verb)
{
	char rune[UTF8_MAX];

	sink_c(f->out, "%!");
	sink_add(f->out, rune, utf8_encode(verb, rune));
	sink_byte(f->out, '(');
	sink_c(f->out, format_type(arg));
	sink_byte(f->out, '=');
	format_arg(f, arg, 'v');
	sink_byte(f->out, ')');
}

/* -- integers -------------------------------------------------------------- */

/* Returns the base of an integer verb, or 0 for other verbs. */
static unsigned
verb_base(uint32_t verb)
{
	switch (verb) {
	case 'v':
	case 'd':
		return 10;
	case 'b':
		return 2;
	case 'o':
	case 'O':
		return 8;
	case 'x':
	case 'X':
		return 16;
	default:
		return 0;
	}
}

/* Appends the digits of `u`, zero-padded to `min` digits. */
static void
append_digits(uint64_t u, unsigned base, bool upper, size_t min, struct buf *out)
{
	const char *digits = upper ? "0123456789ABCDEF" : "0123456789abcdef";
	char text[64];
	size_t n = 0;

	do {
		text[sizeof(text) - ++n] = digits[u % base];
		u /= base;
	} while (u > 0);
	for (; min > n; min--)
		buf_add_byte(out, '0');
	buf_add(out, text + sizeof(text) - n, n);
}

static const char *
sign_prefix(const struct format *f, bool negative)
{
	if (negative)
		return "-";
	return f->plus ? "+" : f->space ? " " : "";
}

static void
format_int(struct format *f, int64_t i, uint32_t verb)
{
	uint64_t u = i < 0 ? 0 - (uint64_t)i : (uint64_t)i;
	struct buf digits = { 0 }, all = { 0 };
	unsigned base = verb_base(verb);
	const char *sign = sign_prefix(f, i < 0);
	size_t min = 0;

	if (f->has_prec) {
		min = f->prec;
		if (min == 0 && u == 0) {
			pad_with_spaces(f, STR(""));
			return;
		}
	} else if (f->zero && !f->minus && f->has_width) {
		min = f->width - (sign[0] != '\0' && f->width > 0 ? 1 : 0);
	}
	append_digits(u, base, verb == 'X', min, &digits);
	buf_add_c(&all, sign);
	if (verb == 'O')
		buf_add_c(&all, "0o");
	if (f->sharp && base == 2)
		buf_add_c(&all, "0b");
	if (f->sharp && base == 8 && digits.data[0] != '0')
		buf_add_c(&all, "0");
	if (f->sharp && base == 16)
		buf_add_c(&all, verb == 'X' ? "0X" : "0x");
	buf_add_str(&all, buf_str(&digits));
	pad_with_spaces(f, buf_str(&all));
	buf_fini(&digits);
	buf_fini(&all);
}

/* Converts an integer to a rune, or to U+FFFD if it is out of range. */
static uint32_t
int_to_rune(int64_t i)
{
	return i < 0 || i > RUNE_MAX ? UTF8_REPLACEMENT : (uint32_t)i;
}

/* Appends the rune in single quotes, escaped if it is not printable. It reuses
 * string quoting, which differs only in the quote characters. */
static void
quote_rune(uint32_t rune, bool ascii, struct buf *out)
{
	char text[UTF8_MAX];
	struct buf quoted = { 0 };

	buf_add_byte(out, '\'');
	value_to_rego(value_string(str_from(text, utf8_encode(rune, text))), &quoted);
	if (rune == '\'')
		buf_add_c(out, "\\'");
	else if (rune == '"')
		buf_add_c(out, "\"");
	else if (ascii && rune > 0xffff)
		buf_printf(out, "\\U%08x", rune);
	else if (ascii && rune > 0x7e)
		buf_printf(out, "\\u%04x", rune);
	else
		buf_add(out, quoted.data + 1, quoted.len - 2);
	buf_add_byte(out, '\'');
	buf_fini(&quoted);
}

/* Writes "U+0041", and with '#' also the character if it is printable. */
static void
format_unicode(struct format *f, int64_t i)
{
	struct buf all = { 0 }, quoted = { 0 };

	buf_add_c(&all, "U+");
	append_digits((uint64_t)i, 16, true, f->has_prec && f->prec > 4 ? f->prec : 4, &all);
	if (f->sharp && i >= 0 && i <= RUNE_MAX) {
		quote_rune((uint32_t)i, false, &quoted);
		if (quoted.data[1] != '\\' || i == '\\' || i == '\'') {
			buf_add_c(&all, " '");
			if (i == '\\' || i == '\'')
				buf_add_byte(&all, (char)i);
			else
				buf_add(&all, quoted.data + 1, quoted.len - 2);
			buf_add_byte(&all, '\'');
		}
	}
	pad_with_spaces(f, buf_str(&all));
	buf_fini(&quoted);
	buf_fini(&all);
}

/* Formats an integer. Returns false if the verb does not apply to integers. */
static bool
format_int_verb(struct format *f, int64_t i, uint32_t verb)
{
	struct buf quoted = { 0 };
	char text[UTF8_MAX];

	if (verb_base(verb) != 0) {
		format_int(f, i, verb);
	} else if (verb == 'c') {
		format_pad(f, str_from(text, utf8_encode(int_to_rune(i), text)));
	} else if (verb == 'q') {
		quote_rune(int_to_rune(i), f->plus, &quoted);
		format_pad(f, buf_str(&quoted));
		buf_fini(&quoted);
	} else if (verb == 'U') {
		format_unicode(f, i);
	} else {
		return false;
	}
	return true;
}

/* -- big integers -- */

/* Appends unsigned decimal digits converted to the verb's base. */
static void
rebase(struct str decimal, uint32_t verb, struct buf *out)
{
	char *text;
	mpz_t z;

	if (verb_base(verb) == 10 || verb == 's') {
		buf_add_str(out, decimal);
		return;
	}
	text = mem_memdup0(decimal.p, decimal.len);
	(void)mpz_init_set_str(z, text, 10);
	mem_free(text);
	text = mem_alloc(mpz_sizeinbase(z, (int)verb_base(verb)) + 2);
	(void)mpz_get_str(text, verb == 'X' ? -16 : (int)verb_base(verb), z);
	buf_add_c(out, text);
	mem_free(text);
	mpz_clear(z);
}

static const char *
big_prefix(const struct format *f, uint32_t verb)
{
	if (verb == 'O')
		return "0o";
	if (!f->sharp && !f->sharp_v)
		return "";
	return verb == 'b' ? "0b" :
	    verb == 'o'	   ? "0" :
	    verb == 'x'	   ? "0x" :
	    verb == 'X'	   ? "0X" :
			     "";
}

/* Formats a big.Int, for which Go has separate rules. */
static void
format_big(struct format *f, struct str s, uint32_t verb)
{
	bool negative = s.len > 0 && s.p[0] == '-';
	const char *prefix = big_prefix(f, verb);
	struct format adjusted = *f;
	struct buf digits = { 0 };
	char rune[UTF8_MAX];
	const char *sign;
	size_t zeros = 0, len;

	if (verb_base(verb) == 0 && verb != 's') {
		sink_c(f->out, "%!");
		sink_add(f->out, rune, utf8_encode(verb, rune));
		sink_c(f->out, "(big.Int=");
		sink_str(f->out, s);
		sink_byte(f->out, ')');
		return;
	}
	adjusted.plus = f->plus || f->plus_v;
	sign = sign_prefix(&adjusted, negative);
	rebase(negative ? str_from(s.p + 1, s.len - 1) : s, verb, &digits);
	if (f->has_prec && digits.len < f->prec)
		zeros = f->prec - digits.len;
	len = strlen(sign) + strlen(prefix) + zeros + digits.len;
	if (f->has_width && len < f->width && f->zero && !f->minus && !f->has_prec) {
		zeros = f->width - len;
		len = f->width;
	}
	if (f->has_width && len < f->width && !f->minus)
		sink_fill(f->out, ' ', f->width - len);
	sink_c(f->out, sign);
	sink_c(f->out, prefix);
	sink_fill(f->out, '0', zeros);
	sink_str(f->out, buf_str(&digits));
	if (f->has_width && len < f->width && f->minus)
		sink_fill(f->out, ' ', f->width - len);
	buf_fini(&digits);
}

/* -- strings --------------------------------------------------------------- */

/* Truncates the string to as many code points as the precision allows. */
static struct str
truncate_runes(const struct format *f, struct str s)
{
	uint32_t rune;
	size_t i, n;

	if (!f->has_prec)
		return s;
	for (i = 0, n = 0; i < s.len && n < f->prec; n++)
		i += utf8_decode(s.p + i, s.len - i, &rune);
	return str_from(s.p, i);
}

/* Writes the bytes in hexadecimal, separated by spaces with the ' ' flag. */
static void
format_hex(struct format *f, struct str s, bool upper)
{
	const char *digits = upper ? "0123456789ABCDEF" : "0123456789abcdef";
	const char *prefix = upper ? "0X" : "0x";
	struct buf out = { 0 };
	size_t i, n = f->has_prec && f->prec < s.len ? f->prec : s.len;
	unsigned char c;

	for (i = 0; i < n; i++) {
		c = (unsigned char)s.p[i];
		if (f->space && i > 0)
			buf_add_byte(&out, ' ');
		if (f->sharp && (f->space || i == 0))
			buf_add_c(&out, prefix);
		buf_add_byte(&out, digits[c >> 4]);
		buf_add_byte(&out, digits[c & 15]);
	}
	format_pad(f, buf_str(&out));
	buf_fini(&out);
}

/* Returns true if the string can be backquoted: it has no control character
 * except tab, no backquote and no byte-order mark. */
static bool
can_back_quote(struct str s)
{
	uint32_t rune;
	size_t i, n;

	for (i = 0; i < s.len; i += n) {
		n = utf8_decode(s.p + i, s.len - i, &rune);
		if ((rune < ' ' && rune != '\t') || rune == '`' || rune == 0x7f || rune == 0xfeff ||
		    (rune == UTF8_REPLACEMENT && n == 1))
			return false;
	}
	return true;
}

/* Quotes like value_to_rego(), but escapes all non-ASCII characters. */
static void
quote_ascii(struct str s, struct buf *out)
{
	struct buf quoted = { 0 };
	uint32_t rune;
	size_t i, n;

	buf_add_byte(out, '"');
	for (i = 0; i < s.len; i += n) {
		n = utf8_decode(s.p + i, s.len - i, &rune);
		if (rune > 0xffff) {
			buf_printf(out, "\\U%08x", rune);
		} else if (rune > 0x7e) {
			buf_printf(out, rune == 0x7f ? "\\x%02x" : "\\u%04x", rune);
		} else {
			buf_clear(&quoted);
			value_to_rego(value_string(str_from(s.p + i, n)), &quoted);
			buf_add(out, quoted.data + 1, quoted.len - 2);
		}
	}
	buf_add_byte(out, '"');
	buf_fini(&quoted);
}

static void
format_quoted(struct format *f, struct str s)
{
	struct buf out = { 0 };

	s = truncate_runes(f, s);
	if (f->sharp && can_back_quote(s)) {
		buf_add_byte(&out, '`');
		buf_add_str(&out, s);
		buf_add_byte(&out, '`');
	} else if (f->plus) {
		quote_ascii(s, &out);
	} else {
		value_to_rego(value_string(s), &out);
	}
	format_pad(f, buf_str(&out));
	buf_fini(&out);
}

bool
format_string(struct format *f, struct str s, uint32_t verb)
{
	if (verb == 's' || (verb == 'v' && !f->sharp_v))
		format_pad(f, truncate_runes(f, s));
	else if (verb == 'q' || verb == 'v')
		format_quoted(f, s);
	else if (verb == 'x' || verb == 'X')
		format_hex(f, s, verb == 'X');
	else
		return false;
	return true;
}

void
format_arg(struct format *f, const struct format_arg *arg, uint32_t verb)
{
	bool handled = false;

	if (arg->kind == FORMAT_JSON) {
		format_json(f, arg->v, verb);
		return;
	}
	if (verb == 'T') {
		format_pad(f, truncate_runes(f, str_from_c(format_type(arg))));
		return;
	}
	switch (arg->kind) {
	case FORMAT_INT:
		handled = format_int_verb(f, arg->i, verb);
		break;
	case FORMAT_FLOAT:
		handled = format_float(f, arg->d, verb);
		break;
	case FORMAT_BIG:
		format_big(f, arg->s, verb);
		handled = true;
		break;
	case FORMAT_STRING:
		handled = format_string(f, arg->s, verb);
		break;
	case FORMAT_JSON:
		break;
	}
	if (!handled)
		bad_verb(f, arg, verb);
}
