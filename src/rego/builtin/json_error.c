/* What is wrong with a JSON text, in the words of Go's encoding/json, whose
 * errors OPA hands on. Only texts that our reader has refused come here. */
#include <ctype.h>

#include "base/ascii.h"
#include "rego/builtin/support.h"

enum { JSON_ERROR_DEPTH_MAX = 10000 }; /* Go's own limit */

struct scan {
	struct str s;
	size_t i;
	struct buf open; /* the brackets around */
	struct diag *diag;
};

/* The byte as Go quotes it; always false. */
static bool
bad(struct scan *scan, const char *where)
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
	else if (c >= 0xa0) /* taken for a letter of Latin-1 */
		text[utf8_encode(c, text)] = '\0';
	IGNORE_RESULT(err_set(scan->diag, ERR_SYNTAX, "invalid character '%s' %s",
	    text, where));
	return false;
}

static bool
ends(struct scan *scan)
{
	IGNORE_RESULT(err_set(scan->diag, ERR_SYNTAX, "unexpected EOF"));
	return false;
}

/* The byte here, or 0 where the text ends. */
static char
here(const struct scan *scan)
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
	while (!at_end(scan) && strchr(" \t\r\n", here(scan)) != NULL &&
	    here(scan) != '\0')
		scan->i++;
}

/* Digits, of which one must be there. */
static bool
scan_digits(struct scan *scan, const char *where)
{
	if (at_end(scan))
		return ends(scan);
	if (!ascii_is_digit(here(scan)))
		return bad(scan, where);
	while (ascii_is_digit(here(scan)))
		scan->i++;
	return true;
}

static bool
scan_number(struct scan *scan)
{
	if (here(scan) == '-')
		scan->i++;
	if (here(scan) == '0')
		scan->i++;
	else if (!scan_digits(scan, "in numeric literal"))
		return false;
	if (here(scan) == '.') {
		scan->i++;
		if (!scan_digits(scan, "after decimal point in numeric "
		    "literal"))
			return false;
	}
	if (here(scan) != 'e' && here(scan) != 'E')
		return true;
	scan->i++;
	if (here(scan) == '+' || here(scan) == '-')
		scan->i++;
	return scan_digits(scan, "in exponent of numeric literal");
}

static bool
scan_escape(struct scan *scan)
{
	if (at_end(scan))
		return ends(scan);
	if (here(scan) == '\0' || strchr("bfnrt\\/\"u", here(scan)) == NULL)
		return bad(scan, "in string escape code");
	if (scan->s.p[scan->i++] != 'u')
		return true;
	for (int i = 0; i < 4; i++, scan->i++) {
		if (at_end(scan))
			return ends(scan);
		if (!isxdigit((unsigned char)here(scan)))
			return bad(scan, "in \\u hexadecimal character "
			    "escape");
	}
	return true;
}

static bool
scan_string(struct scan *scan)
{
	for (scan->i++; !at_end(scan);) {
		char c = here(scan);

		if ((unsigned char)c < 0x20)
			return bad(scan, "in string literal");
		scan->i++;
		if (c == '"')
			return true;
		if (c == '\\' && !scan_escape(scan))
			return false;
	}
	return ends(scan);
}

static bool
scan_word(struct scan *scan, const char *word)
{
	char where[48];

	for (size_t i = 0; word[i] != '\0'; i++, scan->i++) {
		if (at_end(scan))
			return ends(scan);
		if (here(scan) == word[i])
			continue;
		snprintf(where, sizeof(where), "in literal %s (expecting '%c')",
		    word, word[i]);
		return bad(scan, where);
	}
	return true;
}

static bool
scan_scalar(struct scan *scan)
{
	switch (here(scan)) {
	case '"':
		return scan_string(scan);
	case 't':
		return scan_word(scan, "true");
	case 'f':
		return scan_word(scan, "false");
	case 'n':
		return scan_word(scan, "null");
	default:
		if (ascii_is_digit(here(scan)) || here(scan) == '-')
			return scan_number(scan);
		return bad(scan, "looking for beginning of value");
	}
}

/* A key and what stands between it and its value. */
static bool
scan_key(struct scan *scan)
{
	skip_space(scan);
	if (at_end(scan))
		return ends(scan);
	if (here(scan) != '"')
		return bad(scan, "looking for beginning of object key string");
	if (!scan_string(scan))
		return false;
	skip_space(scan);
	if (at_end(scan))
		return ends(scan);
	if (here(scan) != ':')
		return bad(scan, "after object key");
	scan->i++;
	return true;
}

/* Behind a value: commas and ends of what is around. *ret_more says that a
 * value follows. */
static bool
scan_behind(struct scan *scan, bool *ret_more)
{
	*ret_more = false;
	while (scan->open.len > 0) {
		bool object = scan->open.data[scan->open.len - 1] == '{';

		skip_space(scan);
		if (at_end(scan))
			return ends(scan);
		if (here(scan) == ',') {
			scan->i++;
			*ret_more = true;
			return !object || scan_key(scan);
		}
		if (here(scan) != (object ? '}' : ']'))
			return bad(scan, object ?
			    "after object key:value pair" :
			    "after array element");
		scan->i++;
		scan->open.len--;
	}
	return true;
}

/* Steps into an array or object; *ret_empty where nothing is in it. */
static bool
scan_open(struct scan *scan, bool *ret_empty)
{
	bool object = here(scan) == '{';

	if (scan->open.len == JSON_ERROR_DEPTH_MAX) {
		IGNORE_RESULT(err_set(scan->diag, ERR_SYNTAX, "exceeded max depth"));
		return false;
	}
	buf_add_byte(&scan->open, here(scan));
	scan->i++;
	skip_space(scan);
	*ret_empty = here(scan) == (object ? '}' : ']');
	return *ret_empty || !object || scan_key(scan);
}

/* One value, whatever is in it. */
static bool
scan_value(struct scan *scan)
{
	bool more = true, empty;

	while (more) {
		skip_space(scan);
		if (at_end(scan))
			return ends(scan);
		if (here(scan) == '[' || here(scan) == '{') {
			if (!scan_open(scan, &empty))
				return false;
			if (!empty)
				continue;
		} else if (!scan_scalar(scan)) {
			return false;
		}
		if (!scan_behind(scan, &more))
			return false;
	}
	return true;
}

/* A second value, where there should be none, is named as Go prints it. */
static void
scan_rest(struct scan *scan)
{
	size_t from;
	struct str rest;

	skip_space(scan);
	from = scan->i;
	if (at_end(scan))
		return;
	if (here(scan) == '[' || here(scan) == '{')
		scan->i++;
	else if (!scan_value(scan))
		return;
	rest = str_from(scan->s.p + from, scan->i - from);
	if (rest.p[0] == 't' || rest.p[0] == 'f')
		IGNORE_RESULT(err_set(scan->diag, ERR_SYNTAX, "error: invalid "
		    "character '%%!s(bool=" STR_FMT ")' after top-level value",
		    STR_ARG(rest)));
	else
		IGNORE_RESULT(err_set(scan->diag, ERR_SYNTAX, "error: invalid "
		    "character '" STR_FMT "' after top-level value",
		    (int)(rest.len - 2 * (rest.p[0] == '"')),
		    rest.p + (rest.p[0] == '"')));
}

void
builtin_json_error(struct str text, struct diag *diag)
{
	struct scan scan = { .s = text, .diag = diag };

	skip_space(&scan);
	if (at_end(&scan))
		IGNORE_RESULT(err_set(diag, ERR_SYNTAX, "EOF"));
	else if (scan_value(&scan))
		scan_rest(&scan);
	buf_fini(&scan.open);
}
