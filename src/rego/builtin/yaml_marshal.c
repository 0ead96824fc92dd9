/* yaml.marshal: a YAML emitter with the block style, quoting and key order of
 * Go's yaml.v3. */
#include <math.h>
#include <stdlib.h>
#include <unictype.h>

#include "base/ascii.h"
#include "rego/builtin/decimal.h"
#include "rego/builtin/regex_cache.h"

enum {
	YAML_INDENT = 2,
	YAML_KEY_MAX = 128, /* bytes of a simple key */
};

/* Matches plain scalars that YAML would resolve to a type other than string. */
#define NON_STRING_PATTERN \
	"^(?:|~|null|Null|NULL|true|True|TRUE|false|False|FALSE|y|Y|yes|Yes|" \
	"YES|on|On|ON|n|N|no|No|NO|off|Off|OFF|[-+]?\\.(?:inf|Inf|INF)|" \
	"\\.(?:nan|NaN|NAN)|[-+]?0[xX][0-9a-fA-F_]+|[-+]?0[oO][0-7_]+|" \
	"[-+]?0[bB][01_]+|[-+]?(?:\\.[0-9][0-9_]*|[0-9][0-9_]*(?:\\.[0-9_]*)?)" \
	"(?:[eE][-+]?[0-9_]+)?|[-+]?[0-9][0-9_]*(?::[0-5]?[0-9])+(?:\\.[0-9_]*)?" \
	"|[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}(?:[Tt ].*)?)$"

struct writer {
	struct builtin_ctx *ctx;
	struct sink out;
	enum builtin_status status;
};

/* The scalar styles that a string allows. */
struct traits {
	bool plain; /* without quotes */
	bool single; /* single-quoted */
	bool block; /* literal block ('|') */
	bool lines; /* contains line feeds */
	bool breaks; /* contains line breaks of any kind */
};

static bool
is_printable(uint32_t rune)
{
	return (rune >= 0x20 && rune <= 0x7e) || (rune >= 0xa0 && rune <= 0xd7ff) ||
	    (rune >= 0xe000 && rune <= 0xfffd && rune != 0xfeff);
}

static bool
is_blank(struct str s, size_t i)
{
	return i >= s.len || s.p[i] == ' ' || s.p[i] == '\n' || s.p[i] == '\t' || s.p[i] == '\r';
}

/* Returns true if the byte at `i` is an indicator that requires quoting. */
static bool
is_indicator(struct str s, size_t i)
{
	char c = s.p[i];

	if (i == 0 && strchr("#,[]{}&*!|>'\"%@`", c) != NULL && c != '\0')
		return true;
	if (i == 0 && (c == '?' || c == '-'))
		return is_blank(s, 1);
	if (c == ':')
		return is_blank(s, i + 1);
	return c == '#' && i > 0 && is_blank(s, i - 1);
}

static struct traits
analyze_scalar(struct str s)
{
	struct traits t = { true, true, true, false, false };
	bool broken, spaced;
	uint32_t rune;
	size_t i, n;

	if (str_starts_with(s, STR("---")) || str_starts_with(s, STR("...")))
		t.plain = false;
	for (i = 0; i < s.len; i += n) {
		n = utf8_decode(s.p + i, s.len - i, &rune);
		spaced = i > 0 && s.p[i - 1] == ' ';
		broken = i > 0 && s.p[i - 1] == '\n';
		t.lines = t.lines || rune == '\n';
		t.breaks = t.breaks || rune == '\n' || rune == '\r' || rune == 0x2028 ||
		    rune == 0x2029;
		if (n == 1 && is_indicator(s, i))
			t.plain = false;
		if (rune == '\n' && spaced)
			t.single = t.block = false;
		if (rune == ' ' && broken)
			t.single = false;
		if (rune == ' ' && (i == 0 || i + 1 == s.len))
			t.plain = false;
		if (rune == ' ' && i + 1 == s.len)
			t.block = false;
		if (rune != '\n' && !is_printable(rune)) {
			t.single = t.plain = false;
			t.block = t.block && rune == '\t';
		}
	}
	t.plain = t.plain && t.single && !t.breaks && s.len > 0;
	return t;
}

/* Writes the escape sequence of an unprintable rune. */
static void
format_escape(char text[16], uint32_t rune)
{
	if (rune <= 0xff)
		(void)snprintf(text, 16, "\\x%02X", (unsigned)rune);
	else if (rune <= 0xffff)
		(void)snprintf(text, 16, "\\u%04X", (unsigned)rune);
	else
		(void)snprintf(text, 16, "\\U%08X", (unsigned)rune);
	if (rune == 0)
		(void)snprintf(text, 16, "\\0");
	if (rune == 0x85)
		(void)snprintf(text, 16, "\\N");
	if (rune == 0xa0)
		(void)snprintf(text, 16, "\\_");
	if (rune == 0x2028 || rune == 0x2029)
		(void)snprintf(text, 16, "\\%c", rune == 0x2028 ? 'L' : 'P');
}

static void
add_double_quoted(struct sink *out, struct str s)
{
	static const char special[] = "\a\b\t\n\v\f\r\x1b\"\\";
	static const char letters[] = "abtnvfre\"\\";
	/* After a byte-order mark, Go escapes every character. */
	bool mark = str_starts_with(s, STR("\xef\xbb\xbf"));
	char text[16];
	const char *at;
	uint32_t rune;
	size_t i, n;

	sink_byte(out, '"');
	for (i = 0; i < s.len; i += n) {
		n = utf8_decode(s.p + i, s.len - i, &rune);
		at = rune == 0 || rune >= 0x80 ? NULL : strchr(special, (int)rune);
		if (at != NULL) {
			sink_byte(out, '\\');
			sink_byte(out, letters[at - special]);
		} else if (!mark && is_printable(rune) && rune != 0x2028 && rune != 0x2029) {
			sink_add(out, s.p + i, n);
		} else {
			format_escape(text, rune);
			sink_c(out, text);
		}
	}
	sink_byte(out, '"');
}

static bool
is_separator(struct str s, size_t i)
{
	return i + 2 < s.len && memcmp(s.p + i, "\xe2\x80", 2) == 0 &&
	    ((unsigned char)s.p[i + 2] & 0xfe) == 0xa8;
}

static void
add_single_quoted(struct sink *out, struct str s, size_t indent)
{
	size_t i;

	sink_byte(out, '\'');
	for (i = 0; i < s.len; i++) {
		/* U+2028 and U+2029 are line breaks in YAML. */
		if (i > 2 && is_separator(s, i - 3) && !is_separator(s, i))
			sink_fill(out, ' ', indent);
		sink_c(out, s.p[i] == '\'' ? "'" : "");
		sink_byte(out, s.p[i]);
	}
	sink_byte(out, '\'');
}

/* Writes a literal block scalar with its indentation and chomping indicators. */
static void
add_block(struct sink *out, struct str s, size_t indent)
{
	size_t i = 0, n;

	sink_byte(out, '|');
	if (s.p[0] == ' ' || s.p[0] == '\n')
		sink_byte(out, '0' + YAML_INDENT);
	if (s.p[s.len - 1] != '\n')
		sink_byte(out, '-');
	else if (s.len == 1 || s.p[s.len - 2] == '\n')
		sink_byte(out, '+');
	while (i < s.len && !out->full) {
		const char *end = memchr(s.p + i, '\n', s.len - i);

		n = end == NULL ? s.len - i : (size_t)(end - s.p) - i;
		sink_byte(out, '\n');
		if (n > 0) {
			sink_fill(out, ' ', indent);
			sink_add(out, s.p + i, n);
		}
		i += n + 1;
	}
}

static bool
resolves_to_non_string(struct writer *w, struct str s)
{
	struct regex *regex;
	struct value v = value_bool(false);

	w->status = pattern_regex(w->ctx, STR(NON_STRING_PATTERN), &regex);
	if (w->status == BUILTIN_OK)
		w->status = pattern_match(w->ctx, regex, s, &v);
	return v.tag == VALUE_TRUE;
}

/* Folds NEL line breaks as a YAML reader does: one becomes a space, n become n
 * - 1 newlines, and adjacent spaces are dropped. */
static void
fold_lines(struct str s, struct buf *out)
{
	size_t i = 0, breaks;

	while (i < s.len) {
		if (!str_starts_with(str_from(s.p + i, s.len - i), STR("\xc2\x85"))) {
			buf_add_byte(out, s.p[i++]);
			continue;
		}
		while (out->len > 0 && out->data[out->len - 1] == ' ')
			out->len--;
		for (breaks = 0; i < s.len; i += s.p[i] == ' ' ? 1 : 2) {
			if (s.p[i] != ' ' &&
			    !str_starts_with(str_from(s.p + i, s.len - i), STR("\xc2\x85")))
				break;
			breaks += s.p[i] != ' ';
		}
		if (breaks == 1)
			buf_add_byte(out, ' ');
		for (; breaks > 1; breaks--)
			buf_add_byte(out, '\n');
	}
}

/* Detects control characters that OPA rejects. It converts to JSON and parses
 * that as YAML, so only those that JSON escapes get through. */
static bool
has_control(struct str s)
{
	uint32_t rune;
	size_t n;

	for (size_t i = 0; i < s.len; i += n) {
		n = utf8_decode(s.p + i, s.len - i, &rune);
		if ((rune >= 0x7f && rune < 0xa0 && rune != 0x85) || rune == 0xfffe ||
		    rune == 0xffff)
			return true;
	}
	return false;
}

static void
add_string(struct writer *w, struct str s, size_t indent)
{
	struct buf folded = { 0 };
	struct traits t;

	if (w->status != BUILTIN_OK)
		return;
	if (str_find(s, STR("\xc2\x85"), 0) >= 0) {
		fold_lines(s, &folded);
		s = buf_move(w->ctx->arena, &folded);
	}
	t = analyze_scalar(s);
	if (has_control(s)) {
		w->status = builtin_fail(w->ctx, "yaml: control characters are not allowed");
		return;
	}
	if (t.lines && t.block)
		add_block(&w->out, s, indent);
	else if (t.lines || resolves_to_non_string(w, s))
		add_double_quoted(&w->out, s);
	else if (t.plain)
		sink_str(&w->out, s);
	else if (t.single)
		add_single_quoted(&w->out, s, indent);
	else
		add_double_quoted(&w->out, s);
}

/* Writes integers exactly and other numbers as the nearest double. */
static void
add_number(struct writer *w, struct value v)
{
	double d = value_to_double(v);
	char scratch[VALUE_NUMBER_TEXT];
	struct str text = value_number_text(v, scratch);
	uint64_t u;

	if (d == 0 && signbit(d) && !str_eq_c(text, "-0"))
		sink_c(&w->out, "-0");
	else if (v.tag == VALUE_INT || d - d != 0 || str_to_u64(text, &u))
		sink_str(&w->out, text);
	else
		sink_str(&w->out,
		    decimal_float_text(w->ctx, value_number_from_double(w->ctx->arena, d)));
}

static bool
has_digit(struct str s, size_t i)
{
	return i < s.len && ascii_is_digit(s.p[i]);
}

/* Parses the digits at `i` onto `n`, wrapping at 64 bits as Go does. */
static int64_t
digits_at(struct str s, size_t i, uint64_t n, size_t *ret_end)
{
	for (; has_digit(s, i); i++)
		n = n * 10 + (uint64_t)(s.p[i] - '0');
	*ret_end = i;
	return (int64_t)n;
}

/* Returns true if the run of digits before `i` has a nonzero digit. */
static bool
in_number(struct str s, size_t i)
{
	while (i > 0 && has_digit(s, i - 1))
		if (s.p[--i] != '0')
			return true;
	return false;
}

/* Compares keys in yaml.v3's natural order: digit runs by value, other
 * characters before letters. */
static int
compare_keys(const void *a, const void *b)
{
	struct str x = value_str(((const struct value_pair *)a)->key);
	struct str y = value_str(((const struct value_pair *)b)->key);
	size_t i, end_x, end_y;
	bool in_digits, letter_x, letter_y;
	int64_t n, m;
	uint32_t rune;

	for (i = 0; i < x.len && i < y.len && x.p[i] == y.p[i]; i++)
		;
	if (i == x.len || i == y.len)
		return (x.len > y.len) - (x.len < y.len);
	in_digits = i > 0 && has_digit(x, i - 1);
	while (i > 0 && ((unsigned char)x.p[i] & 0xc0) == 0x80)
		i--;
	(void)utf8_decode(x.p + i, x.len - i, &rune);
	letter_x = uc_is_general_category(rune, UC_LETTER);
	(void)utf8_decode(y.p + i, y.len - i, &rune);
	letter_y = uc_is_general_category(rune, UC_LETTER);
	if (letter_x != letter_y)
		return in_digits == letter_x ? -1 : 1;
	if (letter_x)
		return str_cmp(x, y);
	n = (x.p[i] == '0' || y.p[i] == '0') && in_number(x, i);
	m = digits_at(y, i, (uint64_t)n, &end_y);
	n = digits_at(x, i, (uint64_t)n, &end_x);
	if (n != m)
		return n < m ? -1 : 1;
	if (end_x != end_y)
		return end_x < end_y ? -1 : 1;
	return str_cmp(x, y);
}

static void add_value(struct writer *w, struct value v, size_t indent);

/* Writes the value after "key:" or "-", including the final line feed. */
static void
add_member(struct writer *w, struct value v, size_t indent, bool in_mapping)
{
	bool nested = value_is_collection(v) && v.len > 0;

	if (nested && in_mapping) {
		sink_byte(&w->out, '\n');
		sink_fill(&w->out, ' ', indent);
	} else {
		sink_byte(&w->out, ' ');
	}
	add_value(w, v, indent);
	if (!nested)
		sink_byte(&w->out, '\n');
}

/* Writes a mapping entry. A long or multi-line key uses the explicit '?' form. */
static void
add_pair(struct writer *w, const struct value_pair *pair, size_t indent)
{
	struct str key = value_str(pair->key);
	bool simple = key.len <= YAML_KEY_MAX && !analyze_scalar(key).breaks;

	if (str_find(key, STR("\xc2\x85"), 0) >= 0) {
		w->status = builtin_fail(w->ctx, "yaml: did not find expected ',' or '}'");
		return;
	}
	sink_c(&w->out, simple ? "" : "? ");
	add_string(w, key, indent + YAML_INDENT);
	if (!simple) {
		sink_byte(&w->out, '\n');
		sink_fill(&w->out, ' ', indent);
	}
	sink_byte(&w->out, ':');
	add_member(w, pair->val, indent + YAML_INDENT, simple);
}

static void
add_collection(struct writer *w, struct value v, size_t indent)
{
	struct value_pair *pairs = NULL;
	size_t i;

	if (v.tag == VALUE_OBJECT) {
		pairs = builtin_pairs(w->ctx, v.len);
		if (pairs == NULL) {
			w->status = BUILTIN_HALT;
			return;
		}
		memcpy(pairs, v.pairs, v.len * sizeof(*pairs));
		qsort(pairs, v.len, sizeof(*pairs), compare_keys);
	}
	for (i = 0; i < v.len && w->status == BUILTIN_OK; i++) {
		sink_fill(&w->out, ' ', i == 0 ? 0 : indent);
		if (pairs != NULL) {
			add_pair(w, &pairs[i], indent);
			continue;
		}
		sink_byte(&w->out, '-');
		add_member(w, v.items[i], indent + YAML_INDENT, false);
	}
}

/* The evaluation's budget bounds the recursion. */
static void
add_value(struct writer *w, struct value v, size_t indent)
{
	if (w->out.full || !builtin_charge_steps(w->ctx, 16)) {
		w->status = w->out.full ? builtin_memory_exceeded(w->ctx) : BUILTIN_HALT;
		return;
	}
	switch (v.tag) {
	case VALUE_NULL:
		sink_c(&w->out, "null");
		break;
	case VALUE_FALSE:
	case VALUE_TRUE:
		sink_c(&w->out, v.tag == VALUE_TRUE ? "true" : "false");
		break;
	case VALUE_STRING:
		add_string(w, value_str(v), MAX(indent, (size_t)YAML_INDENT));
		break;
	case VALUE_INT:
	case VALUE_NUM:
		add_number(w, v);
		break;
	default:
		if (v.len == 0)
			sink_c(&w->out, v.tag == VALUE_OBJECT ? "{}" : "[]");
		else
			add_collection(w, v, indent);
		break;
	}
}

enum builtin_status
builtin_yaml_marshal(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct writer w = { .ctx = ctx };
	struct value v;

	if (!builtin_charge_value(ctx, args[0]))
		return builtin_memory_exceeded(ctx);
	v = value_to_json_value(ctx->arena, args[0]);
	sink_init(&w.out, ctx);
	add_value(&w, v, 0);
	if (!value_is_collection(v) || v.len == 0)
		sink_byte(&w.out, '\n');
	if (w.status != BUILTIN_OK) {
		sink_drop(&w.out);
		return w.status;
	}
	return sink_end(&w.out, ret);
}
