/* Parses number and string literals, including escape sequences. */
#include <stdlib.h>

#include "rego/syntax/parser.h"

static bool
has_leading_zero(struct str lit)
{
	if (lit.len < 2 || lit.p[0] != '0')
		return false;
	return lit.p[1] != '.' && !(lit.len > 2 && (lit.p[1] == 'e' || lit.p[1] == 'E'));
}

/* Returns true if the exponent does not fit in 32 bits. Go reports this
 * differently from a number that is merely too big. */
static bool
exponent_overflows(const char *text)
{
	const char *e = strpbrk(text, "eE");
	long long exponent = e == NULL ? 0 : strtoll(e + 1, NULL, 10);

	return exponent > INT32_MAX || exponent < INT32_MIN;
}

struct ast_term *
parse_number(struct parser *p)
{
	struct ast_loc loc = parser_loc(p);
	struct ast_term *term;
	struct diag diag;
	struct buf text = { 0 };
	bool dot = false;
	enum err e = ERR_SYNTAX;

	if (p->tok.kind == TOKEN_SUB) {
		buf_add_byte(&text, '-');
		parser_scan(p);
	}
	if (p->tok.kind == TOKEN_DOT) {
		buf_add_c(&text, "0.");
		dot = true;
		parser_scan(p);
	}
	term = term_new(p, TERM_SCALAR, loc);
	term->is_raw = dot;
	if (p->tok.kind != TOKEN_NUMBER) {
		parser_illegal(p, "expected number");
	} else if (!dot && has_leading_zero(p->tok.lit)) {
		parser_illegal(p, "expected number without leading zero");
	} else {
		struct str all = p->tok.lit;

		if (text.len > 0) {
			buf_add_str(&text, all);
			all = buf_str(&text);
		}
		e = value_number_parse(p->arena, all, &term->scalar, &diag);
		loc = parser_loc(p);
		if (e == ERR_LIMIT && exponent_overflows(arena_strndup(p->arena, all.p, all.len)))
			parser_illegal(p, "invalid float");
		else if (e == ERR_LIMIT)
			parser_error(p, &loc, "number too big");
		else if (e != OK)
			parser_illegal(p, "%s", diag.text);
		term->loc = loc_new(p, parser_span(p, *term->loc, term->loc->offset, p->tok.end));
	}
	buf_fini(&text);
	return e == OK ? term : NULL;
}

static int
hex4(const char *s)
{
	int i, n = 0;

	for (i = 0; i < 4; i++) {
		char c = s[i];

		if (c >= '0' && c <= '9')
			n = n * 16 + c - '0';
		else if (c >= 'a' && c <= 'f')
			n = n * 16 + c - 'a' + 10;
		else if (c >= 'A' && c <= 'F')
			n = n * 16 + c - 'A' + 10;
		else
			return -1;
	}
	return n;
}

/* Decodes the \u escape whose digits start at s[at], including a surrogate
 * pair. Returns the number of bytes consumed, or 0 if it is invalid. */
static size_t
unescape_unicode(struct str s, size_t at, struct buf *out)
{
	char utf8[UTF8_MAX];
	int high, low;
	uint32_t rune;
	size_t used = 4;

	if (at + 4 > s.len || (high = hex4(s.p + at)) < 0)
		return 0;
	rune = (uint32_t)high;
	if (high >= 0xd800 && high < 0xdc00 && at + 10 <= s.len && s.p[at + 4] == '\\' &&
	    s.p[at + 5] == 'u' && (low = hex4(s.p + at + 6)) >= 0xdc00 && low < 0xe000) {
		rune = 0x10000 + (((uint32_t)high - 0xd800) << 10) + ((uint32_t)low - 0xdc00);
		used = 10;
	}
	buf_add(out, utf8, utf8_encode(rune, utf8));
	return used;
}

static bool
unescape(struct str s, bool braces, struct buf *out)
{
	static const char from[] = "\"\\/bfnrt", to[] = "\"\\/\b\f\n\r\t";
	size_t i, used;

	for (i = 0; i < s.len; i++) {
		const char *known;

		if ((unsigned char)s.p[i] < 0x20)
			return false;
		if (s.p[i] != '\\') {
			buf_add_byte(out, s.p[i]);
			continue;
		}
		if (++i == s.len)
			return false;
		if (braces && s.p[i] == '{') {
			buf_add_byte(out, '{');
			continue;
		}
		known = strchr(from, s.p[i]);
		if (known != NULL) {
			buf_add_byte(out, to[known - from]);
			continue;
		}
		used = s.p[i] == 'u' ? unescape_unicode(s, i + 1, out) : 0;
		if (used == 0)
			return false;
		i += used;
	}
	return true;
}

bool
parse_escapes(struct parser *p, struct str inner, bool braces, struct str *ret)
{
	struct buf out = { 0 };
	bool ok;

	if (memchr(inner.p, '\\', inner.len) == NULL) {
		*ret = utf8_to_valid(p->arena, inner);
		return true;
	}
	ok = unescape(inner, braces, &out);
	if (ok)
		*ret = utf8_to_valid(p->arena,
		    str_from(arena_strndup(p->arena, out.data, out.len), out.len));
	buf_fini(&out);
	return ok;
}

struct ast_term *
parse_string(struct parser *p)
{
	struct str lit = p->tok.lit, inner = str_from(lit.p + 1, lit.len - 2);
	struct ast_loc loc = parser_loc(p);
	struct ast_term *term;

	if (lit.p[0] == '`') {
		term = term_string(p, utf8_to_valid(p->arena, inner), loc);
		term->is_raw = true;
		return term;
	}
	if (parse_escapes(p, inner, false, &inner))
		return term_string(p, inner, loc);
	parser_error(p, &loc, "illegal string literal: " STR_FMT, STR_ARG(lit));
	return NULL;
}
