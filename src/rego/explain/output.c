/* Formats the lines of an explanation, with limits on their number and length. */
#include <stdarg.h>

#include "rego/explain/internal.h"

bool
explain_line_begin(struct explainer *ex, unsigned indent)
{
	if (ex->lines >= EXPLAIN_LINES_MAX)
		return false;
	ex->lines++;
	if (ex->lines == EXPLAIN_LINES_MAX) {
		buf_add_c(ex->out, "... (output truncated)\n");
		return false;
	}
	for (unsigned i = 0; i < indent; i++)
		buf_add_c(ex->out, "  ");
	return true;
}

void
explain_line_end(struct explainer *ex)
{
	buf_add_byte(ex->out, '\n');
}

void
explain_line(struct explainer *ex, unsigned indent, const char *fmt, ...)
{
	va_list ap;

	if (!explain_line_begin(ex, indent))
		return;
	va_start(ap, fmt);
	buf_vprintf(ex->out, fmt, ap);
	va_end(ap);
	explain_line_end(ex);
}

/* Appends at most `max` bytes of text, cut at a character boundary. */
static void
add_truncated(struct explainer *ex, struct str text, size_t max)
{
	if (text.len <= max) {
		buf_add_str(ex->out, text);
		return;
	}
	text.len = max;
	text.len = utf8_invalid_at(text);
	buf_add_str(ex->out, text);
	buf_add_c(ex->out, "...");
}

void
explain_add_value(struct explainer *ex, struct value v)
{
	struct buf text = { 0 };

	if (!value_defined(v)) {
		buf_add_c(ex->out, "undefined");
		return;
	}
	value_to_rego(v, &text);
	add_truncated(ex, buf_str(&text), EXPLAIN_VALUE_BYTES_MAX);
	buf_fini(&text);
}

void
explain_add_values(struct explainer *ex, const struct vm_rows *rows, size_t column)
{
	struct value seen[EXPLAIN_VALUES_MAX];
	size_t n = 0;
	bool more = false;

	for (size_t i = 0; i < rows->list.n && !more; i++) {
		struct value v = rows->list.items[i].values[column];
		size_t k = 0;

		while (k < n && !value_eq(seen[k], v))
			k++;
		more = k == EXPLAIN_VALUES_MAX;
		if (k == n && !more)
			seen[n++] = v;
	}
	if (n == 0)
		buf_add_c(ex->out, "undefined");
	for (size_t i = 0; i < n; i++) {
		if (i > 0)
			buf_add_c(ex->out, i + 1 == n && !more ? " or " : ", ");
		explain_add_value(ex, seen[i]);
	}
	if (more)
		buf_add_c(ex->out, ", ...");
}

bool
source_is_else(struct str text)
{
	return str_starts_with(text, STR("else "));
}

void
explain_add_source(struct explainer *ex, struct str text)
{
	size_t n = 0;
	ptrdiff_t at = source_is_else(text) ? str_find(text, STR(" if "), 0) : -1;

	if (at >= 0) {
		text = str_from(text.p + at + 4, text.len - (size_t)at - 4);
		text.len = str_find(text, STR("\n"), 0) < 0 ? text.len :
							      (size_t)str_find(text, STR("\n"), 0);
	}
	while (n < text.len && text.p[n] != '\n' && text.p[n] != '\r')
		n++;
	add_truncated(ex, str_from(text.p, n), EXPLAIN_TEXT_MAX);
	if (n < text.len && n <= EXPLAIN_TEXT_MAX)
		buf_add_c(ex->out, " ...");
}
