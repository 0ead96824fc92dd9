/* A YAML writer that orders keys as Kubernetes manifests do, and uses flow style for
 * short collections of scalars. */
#include "cli/kubernetes/yaml_output.h"

#include <strings.h>

#include "base/ascii.h"
#include "base/control_chars.h"
#include "base/utf8.h"

enum { FLOW_BYTES_MAX = 72, COMMENT_COLUMNS = 100 };

/* These keys come first, and the others follow in alphabetical order. */
static const char *const leading_keys[] = { "apiVersion", "kind", "metadata", "name", "namespace",
	"type", "description", "scaleTargetRef", "service", "mode", "min", "max", "resource",
	"container", "pods", "object", "external", "query" };

static size_t
key_rank(struct value key)
{
	size_t i = 0;

	while (i < ARRAY_LEN(leading_keys) && !str_eq_c(value_str(key), leading_keys[i]))
		i++;
	return i;
}

static bool
is_printable(uint32_t rune)
{
	return !rune_is_control(rune) && rune != 0xfeff && rune != 0xfffe && rune != 0xffff;
}

/* Returns true if `text` is a string without quotes, in any context. */
static bool
is_plain(struct str text)
{
	static const char *const keywords[] = { "y", "n", "yes", "no", "on", "off", "true", "false",
		"null" };

	for (size_t i = 0; i < ARRAY_LEN(keywords); i++)
		if (text.len == strlen(keywords[i]) &&
		    strncasecmp(text.p, keywords[i], text.len) == 0)
			return false;
	for (size_t i = 0; i < text.len; i++) {
		char c = text.p[i];
		bool letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');

		if (!letter && (i == 0 || (!ascii_is_digit(c) && memchr("-_./ ", c, 5) == NULL)))
			return false;
	}
	return text.len != 0 && text.p[text.len - 1] != ' ';
}

/* Prefers single quotes, in which PromQL needs no escapes. */
static void
add_quoted(struct str text, struct buf *out)
{
	char quote = '\'';
	uint32_t rune;

	for (size_t i = 0; i < text.len; i++)
		if (text.p[i] < ' ' || text.p[i] > '~' || text.p[i] == '\'')
			quote = '"';
	buf_add_byte(out, quote);
	for (size_t i = 0; i < text.len;) {
		char bytes[UTF8_MAX];

		i += utf8_decode(text.p + i, text.len - i, &rune);
		if (rune == '\n')
			buf_add_c(out, "\\n");
		else if (!is_printable(rune))
			buf_printf(out, "\\u%04x", (unsigned)rune);
		else if (quote == '"' && (rune == '"' || rune == '\\'))
			buf_printf(out, "\\%c", (char)rune);
		else
			buf_add(out, bytes, utf8_encode(rune, bytes));
	}
	buf_add_byte(out, quote);
}

static void
add_scalar(struct value v, struct buf *out)
{
	if (v.tag != VALUE_STRING)
		value_to_json(v, JSON_COMPACT, out);
	else if (is_plain(value_str(v)))
		buf_add_str(out, value_str(v));
	else
		add_quoted(value_str(v), out);
}

/* Iterates over an object in output order. `*cursor` starts at 0. */
static const struct value_pair *
next_pair(struct value object, size_t *cursor)
{
	while (*cursor < (ARRAY_LEN(leading_keys) + 1) * object.len) {
		const struct value_pair *pair = &object.pairs[*cursor % object.len];

		if (key_rank(pair->key) == (*cursor)++ / object.len)
			return pair;
	}
	return NULL;
}

/* Completes the current line with `v`, or returns false if `v` needs block style. */
static bool
add_inline(struct value v, struct buf *out)
{
	bool object = v.tag == VALUE_OBJECT;
	size_t start = out->len, cursor = 0;

	if (value_depth(v) > 1)
		return false;
	buf_add_byte(out, ' ');
	if (!value_is_collection(v)) {
		add_scalar(v, out);
		buf_add_byte(out, '\n');
		return true;
	}
	buf_add_byte(out, object ? '{' : '[');
	for (uint32_t i = 0; i < v.len; i++) {
		const struct value_pair *pair = object ? next_pair(v, &cursor) : NULL;

		buf_add_c(out, i == 0 ? "" : ", ");
		if (pair != NULL) {
			add_scalar(pair->key, out);
			buf_add_c(out, ": ");
		}
		add_scalar(pair != NULL ? pair->val : v.items[i], out);
	}
	buf_add_c(out, object ? "}\n" : "]\n");
	if (out->len - start <= FLOW_BYTES_MAX)
		return true;
	out->len = start;
	return false;
}

/* With `after_dash`, the first entry continues the line of a sequence item. */
static void
add_block(struct value v, unsigned indent, bool after_dash, struct buf *out)
{
	size_t cursor = 0;

	for (uint32_t i = 0; i < v.len; i++) {
		const struct value_pair *pair = v.tag == VALUE_OBJECT ? next_pair(v, &cursor) :
									NULL;

		buf_printf(out, "%*s", i == 0 && after_dash ? 1 : (int)indent, "");
		if (pair == NULL) {
			buf_add_byte(out, '-');
			if (!add_inline(v.items[i], out))
				add_block(v.items[i], indent + 2, true, out);
			continue;
		}
		add_scalar(pair->key, out);
		buf_add_byte(out, ':');
		if (add_inline(pair->val, out))
			continue;
		buf_add_byte(out, '\n');
		add_block(pair->val, pair->val.tag == VALUE_OBJECT ? indent + 2 : indent, false,
		    out);
	}
}

void
yaml_output_add(struct value object, unsigned indent, struct buf *out)
{
	add_block(object, indent, false, out);
}

void
yaml_output_add_comment(struct str text, unsigned indent, struct buf *out)
{
	size_t line = out->len;

	buf_printf(out, "%*s#", (int)indent, "");
	for (size_t i = 0; i < text.len; i++) {
		ptrdiff_t space = str_find(text, STR(" "), i);
		size_t end = space < 0 ? text.len : (size_t)space;

		if (i != 0 && out->len - line + end - i >= COMMENT_COLUMNS) {
			line = out->len + 1;
			buf_printf(out, "\n%*s#  ", (int)indent, "");
		}
		buf_add_byte(out, ' ');
		while (i < end) {
			char bytes[UTF8_MAX];
			uint32_t rune;

			i += utf8_decode(text.p + i, end - i, &rune);
			buf_add(out, bytes, utf8_encode(is_printable(rune) ? rune : '?', bytes));
		}
	}
	buf_add_byte(out, '\n');
}
