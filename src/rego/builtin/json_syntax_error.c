/* Produces the syntax error messages of Go's encoding/json, which OPA passes
 * on. It rescans only text that Regent's parser has already rejected. */
#include <ctype.h>

#include "base/ascii.h"
#include "rego/builtin/helpers.h"

enum { JSON_ERROR_DEPTH_MAX = 10000 }; /* Go's own limit */

struct scan {
	struct str s;
	size_t i;
	struct buf open; /* stack of open brackets */
	struct diag *diag;
};

/* Records "invalid character" for the current byte, quoted as in Go. Returns false. */
static bool
invalid_character(struct scan *scan, const char *context)
{
	unsigned char c = (unsigned char)scan->s.p[scan->i];
	char text[8] = { (char)c, '\0' };
	static const char special[] = "\a\b\f\n\r\t\v\\'";
	static const char names[] = "abfnrtv\\'";
	const char *at = c != '\0' ? strchr(special, c) : NULL;

	if (at != NULL)
		snprintf(text, sizeof(text), "\\%c", names[at - special]);
	else if (c < 0x20 || c == 0x7f)
		snprintf(text, sizeof(text), "\\x%02x", c);
	else if (c >= 0x80 && c < 0xa0)
		snprintf(text, sizeof(text), "\\u%04x", c);
	else if (c == 0xad)
		snprintf(text, sizeof(text), "\\u00ad");
	else if (c >= 0xa0) /* printed as a Latin-1 character */
		text[utf8_encode(c, text)] = '\0';
	(void)err_set(scan->diag, ERR_SYNTAX, "invalid character '%s' %s", text, context);
	return false;
}

static bool
unexpected_eof(struct scan *scan)
{
	(void)err_set(scan->diag, ERR_SYNTAX, "unexpected EOF");
	return false;
}

/* Returns the current byte, or 0 at the end. */
static char
peek(const struct scan *scan)
{
	return scan->i < scan->s.len ? scan->s.p[scan->i] : '\0';
}

static bool
at_end(const struct scan *scan)
{
	return scan->i >= scan->s.len;
}

static void
skip_space(struct scan *scan)
{
	while (!at_end(scan) && strchr(" \t\r\n", peek(scan)) != NULL && peek(scan) != '\0')
		scan->i++;
}

/* Scans one or more digits. */
static bool
scan_digits(struct scan *scan, const char *context)
{
	if (at_end(scan))
		return unexpected_eof(scan);
	if (!ascii_is_digit(peek(scan)))
		return invalid_character(scan, context);
	while (ascii_is_digit(peek(scan)))
		scan->i++;
	return true;
}

static bool
scan_number(struct scan *scan)
{
	if (peek(scan) == '-')
		scan->i++;
	if (peek(scan) == '0')
		scan->i++;
	else if (!scan_digits(scan, "in numeric literal"))
		return false;
	if (peek(scan) == '.') {
		scan->i++;
		if (!scan_digits(scan, "after decimal point in numeric literal"))
			return false;
	}
	if (peek(scan) != 'e' && peek(scan) != 'E')
		return true;
	scan->i++;
	if (peek(scan) == '+' || peek(scan) == '-')
		scan->i++;
	return scan_digits(scan, "in exponent of numeric literal");
}

static bool
scan_escape(struct scan *scan)
{
	if (at_end(scan))
		return unexpected_eof(scan);
	if (peek(scan) == '\0' || strchr("bfnrt\\/\"u", peek(scan)) == NULL)
		return invalid_character(scan, "in string escape code");
	if (scan->s.p[scan->i++] != 'u')
		return true;
	for (int i = 0; i < 4; i++, scan->i++) {
		if (at_end(scan))
			return unexpected_eof(scan);
		if (!isxdigit((unsigned char)peek(scan)))
			return invalid_character(scan, "in \\u hexadecimal character escape");
	}
	return true;
}

static bool
scan_string(struct scan *scan)
{
	for (scan->i++; !at_end(scan);) {
		char c = peek(scan);

		if ((unsigned char)c < 0x20)
			return invalid_character(scan, "in string literal");
		scan->i++;
		if (c == '"')
			return true;
		if (c == '\\' && !scan_escape(scan))
			return false;
	}
	return unexpected_eof(scan);
}

static bool
scan_word(struct scan *scan, const char *word)
{
	char context[48];

	for (size_t i = 0; word[i] != '\0'; i++, scan->i++) {
		if (at_end(scan))
			return unexpected_eof(scan);
		if (peek(scan) == word[i])
			continue;
		snprintf(context, sizeof(context), "in literal %s (expecting '%c')", word, word[i]);
		return invalid_character(scan, context);
	}
	return true;
}

static bool
scan_scalar(struct scan *scan)
{
	switch (peek(scan)) {
	case '"':
		return scan_string(scan);
	case 't':
		return scan_word(scan, "true");
	case 'f':
		return scan_word(scan, "false");
	case 'n':
		return scan_word(scan, "null");
	default:
		if (ascii_is_digit(peek(scan)) || peek(scan) == '-')
			return scan_number(scan);
		return invalid_character(scan, "looking for beginning of value");
	}
}

/* Scans an object key and its colon. */
static bool
scan_key(struct scan *scan)
{
	skip_space(scan);
	if (at_end(scan))
		return unexpected_eof(scan);
	if (peek(scan) != '"')
		return invalid_character(scan, "looking for beginning of object key string");
	if (!scan_string(scan))
		return false;
	skip_space(scan);
	if (at_end(scan))
		return unexpected_eof(scan);
	if (peek(scan) != ':')
		return invalid_character(scan, "after object key");
	scan->i++;
	return true;
}

/* Scans the commas and closing brackets after a value. Sets `*ret_more` if
 * another value follows. */
static bool
scan_after_value(struct scan *scan, bool *ret_more)
{
	*ret_more = false;
	while (scan->open.len > 0) {
		bool object = scan->open.data[scan->open.len - 1] == '{';

		skip_space(scan);
		if (at_end(scan))
			return unexpected_eof(scan);
		if (peek(scan) == ',') {
			scan->i++;
			*ret_more = true;
			return !object || scan_key(scan);
		}
		if (peek(scan) != (object ? '}' : ']'))
			return invalid_character(scan,
			    object ? "after object key:value pair" : "after array element");
		scan->i++;
		scan->open.len--;
	}
	return true;
}

/* Enters an array or object. Sets `*ret_empty` if it has no elements. */
static bool
scan_open(struct scan *scan, bool *ret_empty)
{
	bool object = peek(scan) == '{';

	if (scan->open.len == JSON_ERROR_DEPTH_MAX) {
		(void)err_set(scan->diag, ERR_SYNTAX, "exceeded max depth");
		return false;
	}
	buf_add_byte(&scan->open, peek(scan));
	scan->i++;
	skip_space(scan);
	*ret_empty = peek(scan) == (object ? '}' : ']');
	return *ret_empty || !object || scan_key(scan);
}

/* Scans one complete value without recursion. */
static bool
scan_value(struct scan *scan)
{
	bool more = true, empty;

	while (more) {
		skip_space(scan);
		if (at_end(scan))
			return unexpected_eof(scan);
		if (peek(scan) == '[' || peek(scan) == '{') {
			if (!scan_open(scan, &empty))
				return false;
			if (!empty)
				continue;
		} else if (!scan_scalar(scan)) {
			return false;
		}
		if (!scan_after_value(scan, &more))
			return false;
	}
	return true;
}

/* Reports data after the top-level value in Go's format. */
static void
scan_rest(struct scan *scan)
{
	size_t from;
	struct str rest;

	skip_space(scan);
	from = scan->i;
	if (at_end(scan))
		return;
	if (peek(scan) == '[' || peek(scan) == '{')
		scan->i++;
	else if (!scan_value(scan))
		return;
	rest = str_from(scan->s.p + from, scan->i - from);
	if (rest.p[0] == 't' || rest.p[0] == 'f')
		(void)err_set(scan->diag, ERR_SYNTAX,
		    "error: invalid character '%%!s(bool=" STR_FMT ")' after top-level value",
		    STR_ARG(rest));
	else
		(void)err_set(scan->diag, ERR_SYNTAX,
		    "error: invalid character '" STR_FMT "' after top-level value",
		    (int)(rest.len - 2 * (rest.p[0] == '"')), rest.p + (rest.p[0] == '"'));
}

void
builtin_json_error(struct str text, struct diag *diag)
{
	struct scan scan = { .s = text, .diag = diag };

	skip_space(&scan);
	if (at_end(&scan))
		(void)err_set(diag, ERR_SYNTAX, "EOF");
	else if (scan_value(&scan))
		scan_rest(&scan);
	buf_fini(&scan.open);
}
