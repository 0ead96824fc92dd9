/* Escapes text for roff and HTML, and wraps plain text with a greedy line fill. */
#include "cli/core/markup.h"

static void
add_escaped_byte(char c, enum markup_form form, struct buf *out)
{
	const char *text = NULL;

	if (form == MARKUP_MAN)
		text = c == '-' ? "\\-" : c == '\\' ? "\\e" :
		    c == '\'' ? "\\(aq" : NULL;
	else if (form == MARKUP_HTML)
		text = c == '<' ? "&lt;" : c == '>' ? "&gt;" :
		    c == '&' ? "&amp;" : c == '"' ? "&quot;" : NULL;
	if (text != NULL)
		buf_add_c(out, text);
	else
		buf_add_byte(out, c);
}

void
markup_escape(struct str text, enum markup_form form, struct buf *out)
{
	for (size_t i = 0; i < text.len; i++) {
		/* roff treats a line that starts with a dot as a request. */
		if (form == MARKUP_MAN && text.p[i] == '.' &&
		    (i == 0 || text.p[i - 1] == '\n'))
			buf_add_c(out, "\\&");
		add_escaped_byte(text.p[i], form, out);
	}
}

void
markup_wrap(struct str text, size_t indent, struct buf *out)
{
	size_t column = 0;

	while (text.len > 0) {
		const char *end = memchr(text.p, ' ', text.len);
		size_t len = end == NULL ? text.len : (size_t)(end - text.p);

		if (column > 0 && column + 1 + len > MARKUP_COLUMNS) {
			buf_add_byte(out, '\n');
			column = 0;
		}
		if (column > 0)
			buf_add_byte(out, ' ');
		else
			buf_printf(out, "%*s", (int)indent, "");
		column = column > 0 ? column + 1 : indent;
		buf_add(out, text.p, len);
		column += len;
		len += end != NULL;
		text = str_from(text.p + len, text.len - len);
	}
	buf_add_byte(out, '\n');
}
