/* Formats values as Rego terms, as OPA prints them. Strings are quoted like
 * Go's strconv.Quote. */
#include <assert.h>

#include "value/number.h"

/* Inclusive ranges of non-ASCII runes that Go escapes: control, space, format
 * and private-use characters. */
/* clang-format off */
static const struct {
	uint32_t first, last;
} unprintable[] = {
	{ 0x80, 0xa0 }, { 0xad, 0xad }, { 0x600, 0x605 }, { 0x61c, 0x61c },
	{ 0x6dd, 0x6dd }, { 0x70f, 0x70f }, { 0x1680, 0x1680 },
	{ 0x180e, 0x180e }, { 0x2000, 0x200f }, { 0x2028, 0x202f },
	{ 0x205f, 0x206f }, { 0x3000, 0x3000 }, { 0xe000, 0xf8ff },
	{ 0xfdd0, 0xfdef }, { 0xfeff, 0xfeff }, { 0xfff0, 0xfffb },
	{ 0xfffe, 0xffff }, { 0x323b0, 0xe00ff }, { 0xe01f0, 0x10ffff },
};
/* clang-format on */

static bool
is_unprintable(uint32_t rune)
{
	for (size_t i = 0; i < ARRAY_LEN(unprintable); i++)
		if (rune <= unprintable[i].last)
			return rune >= unprintable[i].first;
	return false;
}

static void
write_ascii(unsigned char c, struct buf *out)
{
	static const char names[] = "abtnvfr"; /* escapes for 0x07 to 0x0d */

	if (c == '"' || c == '\\') {
		buf_add_byte(out, '\\');
		buf_add_byte(out, (char)c);
	} else if (c >= 0x07 && c <= 0x0d) {
		buf_add_byte(out, '\\');
		buf_add_byte(out, names[c - 0x07]);
	} else if (c < 0x20 || c == 0x7f) {
		buf_printf(out, "\\x%02x", c);
	} else {
		buf_add_byte(out, (char)c);
	}
}

static void
write_quoted(struct str s, struct buf *out)
{
	buf_add_byte(out, '"');
	for (size_t i = 0; i < s.len;) {
		uint32_t rune = (unsigned char)s.p[i];
		unsigned len = rune < 0x80 ? 1 : utf8_decode(s.p + i, s.len - i, &rune);

		if (rune == UTF8_REPLACEMENT && len == 1)
			buf_printf(out, "\\x%02x", (unsigned char)s.p[i]);
		else if (rune < 0x80)
			write_ascii((unsigned char)rune, out);
		else if (is_unprintable(rune))
			buf_printf(out, rune > 0xffff ? "\\U%08x" : "\\u%04x", rune);
		else
			buf_add(out, s.p + i, len);
		i += len;
	}
	buf_add_byte(out, '"');
}

static void
write_items(struct value v, struct buf *out)
{
	for (uint32_t i = 0; i < v.len; i++) {
		if (i > 0)
			buf_add(out, ", ", 2);
		value_to_rego(v.items[i], out);
	}
}

static void
write_object(struct value v, struct buf *out)
{
	buf_add_byte(out, '{');
	for (uint32_t i = 0; i < v.len; i++) {
		if (i > 0)
			buf_add(out, ", ", 2);
		value_to_rego(v.pairs[i].key, out);
		buf_add(out, ": ", 2);
		value_to_rego(v.pairs[i].val, out);
	}
	buf_add_byte(out, '}');
}

void
value_to_rego(struct value v, struct buf *out)
{
	switch ((enum value_tag)v.tag) {
	case VALUE_STRING:
		write_quoted(value_str(v), out);
		break;
	case VALUE_ARRAY:
		buf_add_byte(out, '[');
		write_items(v, out);
		buf_add_byte(out, ']');
		break;
	case VALUE_SET:
		if (v.len == 0) {
			buf_add_c(out, "set()");
			break;
		}
		buf_add_byte(out, '{');
		write_items(v, out);
		buf_add_byte(out, '}');
		break;
	case VALUE_OBJECT:
		write_object(v, out);
		break;
	case VALUE_UNDEFINED:
	case VALUE_NULL:
	case VALUE_FALSE:
	case VALUE_TRUE:
	case VALUE_INT:
	case VALUE_NUM:
		value_to_json(v, JSON_COMPACT, out);
		break;
	}
}
