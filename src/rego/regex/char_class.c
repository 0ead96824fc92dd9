/* Regex character classes: sorted rune ranges, the Perl and POSIX classes, and
 * parsing of bracket expressions and escapes. */
#include <stdlib.h>

#include "rego/regex/internal.h"

/* -- range sets -- */

static bool
class_has_room(struct parser *p, const struct class *class)
{
	if (class->n < class->cap)
		return true;
	return p->budget->room(p->budget->owner,
	    arena_bytes(p->arena) + (class->cap + 8) * 2 * sizeof(struct range));
}

bool
class_add(struct parser *p, struct class *class, uint32_t lo, uint32_t hi)
{
	struct range *last;

	if (class->n > 0) {
		last = &class->items[class->n - 1];
		if (lo <= last->hi + 1 && last->lo <= hi + 1) {
			last->lo = MIN(last->lo, lo);
			last->hi = MAX(last->hi, hi);
			return true;
		}
	}
	if (!class_has_room(p, class))
		return parser_budget_exceeded(p);
	avec_push(p->arena, class, ((struct range){ lo, hi }));
	return true;
}

static int
compare_ranges(const void *a, const void *b)
{
	const struct range *x = a, *y = b;

	return (x->lo > y->lo) - (x->lo < y->lo);
}

void
class_normalize(struct class *class)
{
	size_t i, n = 0;

	if (class->n < 2)
		return;
	qsort(class->items, class->n, sizeof(*class->items), compare_ranges);
	for (i = 1; i < class->n; i++) {
		if (class->items[i].lo <= class->items[n].hi + 1)
			class->items[n].hi = MAX(class->items[n].hi, class->items[i].hi);
		else
			class->items[++n] = class->items[i];
	}
	class->n = n + 1;
}

bool
class_negate(struct parser *p, struct class *class)
{
	struct class result = { 0 };
	uint32_t next = 0;
	size_t i;

	for (i = 0; i < class->n; i++) {
		if (next < class->items[i].lo &&
		    !class_add(p, &result, next, class->items[i].lo - 1))
			return false;
		next = class->items[i].hi + 1;
	}
	if (next <= RUNE_MAX && !class_add(p, &result, next, RUNE_MAX))
		return false;
	*class = result;
	return true;
}

bool
class_add_all(struct parser *p, struct class *class, const struct class *from)
{
	size_t i;

	for (i = 0; i < from->n; i++)
		if (!class_add(p, class, from->items[i].lo, from->items[i].hi))
			return false;
	return true;
}

/* -- named classes -- */

enum { GROUP_RANGES_MAX = 4 };

static const struct group {
	const char *name;
	struct range ranges[GROUP_RANGES_MAX]; /* ends with { 0, 0 } */
} groups[] = {
	{ "alnum", { { '0', '9' }, { 'A', 'Z' }, { 'a', 'z' } } },
	{ "alpha", { { 'A', 'Z' }, { 'a', 'z' } } },
	{ "ascii", { { 0, 0x7f } } },
	{ "blank", { { '\t', '\t' }, { ' ', ' ' } } },
	{ "cntrl", { { 0, 0x1f }, { 0x7f, 0x7f } } },
	{ "digit", { { '0', '9' } } },
	{ "graph", { { 0x21, 0x7e } } },
	{ "lower", { { 'a', 'z' } } },
	{ "print", { { 0x20, 0x7e } } },
	{ "punct", { { 0x21, 0x2f }, { 0x3a, 0x40 }, { 0x5b, 0x60 }, { 0x7b, 0x7e } } },
	{ "space", { { '\t', '\r' }, { ' ', ' ' } } },
	{ "upper", { { 'A', 'Z' } } },
	{ "word", { { '0', '9' }, { 'A', 'Z' }, { '_', '_' }, { 'a', 'z' } } },
	{ "xdigit", { { '0', '9' }, { 'A', 'F' }, { 'a', 'f' } } },
	/* The Perl classes. Perl's \s excludes \v. */
	{ "d", { { '0', '9' } } },
	{ "s", { { '\t', '\n' }, { '\f', '\r' }, { ' ', ' ' } } },
	{ "w", { { '0', '9' }, { 'A', 'Z' }, { '_', '_' }, { 'a', 'z' } } },
};
enum { GROUPS_POSIX = 14 };

static bool
add_group(struct parser *p, struct class *class, const struct group *group)
{
	size_t i;

	for (i = 0; i < GROUP_RANGES_MAX && group->ranges[i].hi != 0; i++)
		if (!class_add(p, class, group->ranges[i].lo, group->ranges[i].hi))
			return false;
	return true;
}

static bool
add_named(struct parser *p, struct class *class, struct str name, size_t from, size_t to,
    bool *ret_known)
{
	size_t i;

	for (i = from; i < to; i++)
		if (str_eq_c(name, groups[i].name)) {
			*ret_known = true;
			return add_group(p, class, &groups[i]);
		}
	*ret_known = false;
	return true;
}

bool
class_add_perl(struct parser *p, struct class *class, char letter, bool *ret_known)
{
	return add_named(p, class, str_from(&letter, 1), GROUPS_POSIX, ARRAY_LEN(groups),
	    ret_known);
}

bool
class_add_posix(struct parser *p, struct class *class, struct str name, bool *ret_known)
{
	return add_named(p, class, name, 0, GROUPS_POSIX, ret_known);
}

/* -- syntax ---------------------------------------------------------------- */

/* Returns the pattern text from `from` to the current position. */
static struct str
text_since(const struct parser *p, size_t from)
{
	return str_from(p->pattern.p + from, p->at - from);
}

static bool
at_end(const struct parser *p)
{
	return p->at >= p->pattern.len;
}

static char
peek(const struct parser *p, size_t ahead)
{
	return p->at + ahead < p->pattern.len ? p->pattern.p[p->at + ahead] : '\0';
}

/* Consumes the next rune. At the end, returns U+FFFD without advancing. */
static uint32_t
next_rune(struct parser *p)
{
	uint32_t rune = UTF8_REPLACEMENT;

	if (!at_end(p))
		p->at += utf8_decode(p->pattern.p + p->at, p->pattern.len - p->at, &rune);
	return rune;
}

static int
hex_digit(uint32_t c)
{
	if (c >= '0' && c <= '9')
		return (int)(c - '0');
	if (c >= 'a' && c <= 'f')
		return (int)(c - 'a') + 10;
	if (c >= 'A' && c <= 'F')
		return (int)(c - 'A') + 10;
	return -1;
}

/* Parses the digits after \x. Returns false without recording an error if they
 * are invalid. */
static bool
read_hex(struct parser *p, uint32_t *ret)
{
	uint32_t c, rune = 0;
	int digit, second;
	size_t n;

	if (at_end(p))
		return false;
	c = next_rune(p);
	if (c != '{') {
		digit = hex_digit(c);
		second = hex_digit(next_rune(p));
		*ret = (uint32_t)(digit * 16 + second);
		return digit >= 0 && second >= 0;
	}
	for (n = 0; !at_end(p); n++) {
		c = next_rune(p);
		if (c == '}') {
			*ret = rune;
			return n > 0;
		}
		digit = hex_digit(c);
		if (digit < 0)
			return false;
		rune = rune * 16 + (uint32_t)digit;
		if (rune > RUNE_MAX)
			return false;
	}
	return false;
}

static uint32_t
read_octal(struct parser *p, uint32_t first)
{
	uint32_t rune = first - '0';
	int i;

	for (i = 1; i < 3 && peek(p, 0) >= '0' && peek(p, 0) <= '7'; i++)
		rune = rune * 8 + (next_rune(p) - '0');
	return rune;
}

bool
parser_escape(struct parser *p, uint32_t *ret)
{
	static const char letters[] = "afnrtv", runes[] = "\a\f\n\r\t\v";
	size_t from = p->at++;
	const char *at;
	uint32_t c;

	if (at_end(p))
		return parser_fail(p, "trailing backslash at end of expression", STR(""));
	c = next_rune(p);
	if (c == '0' || (c >= '1' && c <= '7' && peek(p, 0) >= '0' && peek(p, 0) <= '7')) {
		*ret = read_octal(p, c);
		return true;
	}
	if (c == 'x' && read_hex(p, ret))
		return true;
	at = c == 0 || c >= 0x80 ? NULL : strchr(letters, (int)c);
	if (at != NULL) {
		*ret = (unsigned char)runes[at - letters];
		return true;
	}
	if (c < 0x80 && !(c >= '0' && c <= '9') && !(c >= 'A' && c <= 'Z') &&
	    !(c >= 'a' && c <= 'z')) {
		*ret = c;
		return true;
	}
	return parser_fail(p, "invalid escape sequence", text_since(p, from));
}

/* Adds `group` or its complement, after case folding if that is enabled. */
static bool
add_class_or_complement(struct parser *p, struct class *class, struct class *group, bool negated)
{
	class_normalize(group);
	if ((p->flags & PARSE_FOLD) != 0 && !class_fold(p, group))
		return false;
	if (negated && !class_negate(p, group))
		return false;
	return class_add_all(p, class, group);
}

/* Parses a \p or \P class. */
static bool
unicode_class(struct parser *p, struct class *class)
{
	bool negated = peek(p, 1) == 'P', known;
	struct class group = { 0 };
	size_t from = p->at;
	ptrdiff_t end;
	struct str name;

	p->at += 2;
	if (peek(p, 0) == '{') {
		end = str_find(p->pattern, STR("}"), from);
		if (end < 0) {
			p->at = p->pattern.len;
			return parser_fail(p, "invalid character class range", text_since(p, from));
		}
		name = str_from(p->pattern.p + p->at + 1, (size_t)end - p->at - 1);
		p->at = (size_t)end + 1;
	} else {
		IGNORE_RESULT(next_rune(p));
		name = text_since(p, from + 2);
	}
	if (name.len > 0 && name.p[0] == '^') {
		negated = !negated;
		name = str_from(name.p + 1, name.len - 1);
	}
	if (!class_add_unicode(p, &group, name, &known))
		return false;
	if (!known)
		return parser_fail(p, "invalid character class range", text_since(p, from));
	return add_class_or_complement(p, class, &group, negated);
}

bool
parser_class_escape(struct parser *p, struct class *class, bool *ret_matched)
{
	struct class group = { 0 };
	char c = peek(p, 1);
	bool negated = c >= 'A' && c <= 'Z';

	*ret_matched = false;
	if (peek(p, 0) != '\\' || p->at + 1 >= p->pattern.len)
		return true;
	if (c == 'p' || c == 'P') {
		*ret_matched = true;
		return unicode_class(p, class);
	}
	if (!class_add_perl(p, &group, negated ? (char)(c - 'A' + 'a') : c, ret_matched))
		return false;
	if (!*ret_matched)
		return true;
	p->at += 2;
	return add_class_or_complement(p, class, &group, negated);
}

/* Parses a POSIX class such as [:alpha:] inside brackets, if one starts here. */
static bool
posix_class(struct parser *p, struct class *class, bool *ret_matched)
{
	struct class group = { 0 };
	size_t from = p->at;
	bool negated, known;
	struct str name;
	ptrdiff_t end;

	*ret_matched = false;
	if (peek(p, 0) != '[' || peek(p, 1) != ':')
		return true;
	end = str_find(p->pattern, STR(":]"), from + 2);
	if (end < 0)
		return true;
	*ret_matched = true;
	p->at = (size_t)end + 2;
	name = str_from(p->pattern.p + from + 2, (size_t)end - from - 2);
	negated = name.len > 0 && name.p[0] == '^';
	if (negated)
		name = str_from(name.p + 1, name.len - 1);
	if (!class_add_posix(p, &group, name, &known))
		return false;
	if (!known)
		return parser_fail(p, "invalid character class range", text_since(p, from));
	return add_class_or_complement(p, class, &group, negated);
}

/* Parses one rune inside the brackets that open at `open`. */
static bool
class_rune(struct parser *p, size_t open, uint32_t *ret)
{
	if (at_end(p))
		return parser_fail(p, "missing closing ]", text_since(p, open));
	if (peek(p, 0) == '\\')
		return parser_escape(p, ret);
	*ret = next_rune(p);
	return true;
}

static bool
class_range(struct parser *p, struct class *class, size_t open)
{
	size_t from = p->at;
	uint32_t lo, hi;

	if (!class_rune(p, open, &lo))
		return false;
	hi = lo;
	if (p->at + 1 < p->pattern.len && peek(p, 0) == '-' && peek(p, 1) != ']') {
		p->at++;
		if (!class_rune(p, open, &hi))
			return false;
		if (hi < lo)
			return parser_fail(p, "invalid character class range", text_since(p, from));
	}
	return class_add(p, class, lo, hi);
}

bool
parser_class(struct parser *p, struct class *ret)
{
	struct class class = { 0 };
	size_t open = p->at++;
	bool negated = peek(p, 0) == '^', first = true, matched;

	p->at += negated;
	for (; at_end(p) || peek(p, 0) != ']' || first; first = false) {
		if (!posix_class(p, &class, &matched))
			return false;
		if (!matched && !parser_class_escape(p, &class, &matched))
			return false;
		if (!matched && !class_range(p, &class, open))
			return false;
	}
	p->at++;
	class_normalize(&class);
	if ((p->flags & PARSE_FOLD) != 0 && !class_fold(p, &class))
		return false;
	if (negated && !class_negate(p, &class))
		return false;
	*ret = class;
	return true;
}
