/* Lines of an explanation, and what stands in them. */
#include <stdarg.h>

#include "rego/explain/internal.h"

bool
why_begin(struct why *w, unsigned indent)
{
	if (w->lines >= WHY_LINES_MAX)
		return false;
	w->lines++;
	if (w->lines == WHY_LINES_MAX) {
		buf_add_c(w->out, "... (there is more)\n");
		return false;
	}
	for (unsigned i = 0; i < indent; i++)
		buf_add_c(w->out, "  ");
	return true;
}

void
why_end(struct why *w)
{
	buf_add_byte(w->out, '\n');
}

void
why_line(struct why *w, unsigned indent, const char *fmt, ...)
{
	va_list ap;

	if (!why_begin(w, indent))
		return;
	va_start(ap, fmt);
	buf_vprintf(w->out, fmt, ap);
	va_end(ap);
	why_end(w);
}

/* Adds as much of a text as there is room for, whole runes. */
static void
add_cut(struct why *w, struct str text, size_t max)
{
	if (text.len <= max) {
		buf_add_str(w->out, text);
		return;
	}
	text.len = max;
	text.len = utf8_invalid_at(text);
	buf_add_str(w->out, text);
	buf_add_c(w->out, "...");
}

void
why_value(struct why *w, struct value v)
{
	struct buf text = { 0 };

	if (!value_defined(v)) {
		buf_add_c(w->out, "undefined");
		return;
	}
	value_to_rego(v, &text);
	add_cut(w, buf_str(&text), WHY_VALUE_BYTES_MAX);
	buf_fini(&text);
}

void
why_values(struct why *w, const struct vm_rows *rows, size_t column)
{
	struct value seen[WHY_VALUES_MAX];
	size_t n = 0;
	bool more = false;

	for (size_t i = 0; i < rows->list.n && !more; i++) {
		struct value v = rows->list.items[i].values[column];
		size_t k = 0;

		while (k < n && !value_eq(seen[k], v))
			k++;
		more = k == WHY_VALUES_MAX;
		if (k == n && !more)
			seen[n++] = v;
	}
	if (n == 0)
		buf_add_c(w->out, "undefined");
	for (size_t i = 0; i < n; i++) {
		if (i > 0)
			buf_add_c(w->out, i + 1 == n && !more ? " or " : ", ");
		why_value(w, seen[i]);
	}
	if (more)
		buf_add_c(w->out, ", ...");
}

bool
why_is_else(struct str text)
{
	return str_starts_with(text, STR("else "));
}

void
why_source(struct why *w, struct str text)
{
	size_t n = 0;
	ptrdiff_t at = why_is_else(text) ? str_find(text, STR(" if "), 0) : -1;

	if (at >= 0) {
		text = str_from(text.p + at + 4, text.len - (size_t)at - 4);
		text.len = str_find(text, STR("\n"), 0) < 0 ? text.len :
		    (size_t)str_find(text, STR("\n"), 0);
	}
	while (n < text.len && text.p[n] != '\n' && text.p[n] != '\r')
		n++;
	add_cut(w, str_from(text.p, n), WHY_TEXT_MAX);
	if (n < text.len && n <= WHY_TEXT_MAX)
		buf_add_c(w->out, " ...");
}
