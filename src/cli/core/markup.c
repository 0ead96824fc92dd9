/* Escapes text for roff and HTML, frames HTML pages, and wraps plain text greedily. */
#include "cli/core/markup.h"

static const char html_head[] =
    "<!DOCTYPE html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n"
    "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n"
    "<meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src "
    "'unsafe-inline'\">\n"
    "<style>\n"
    "body{font:15px/1.5 system-ui,sans-serif;color:#1c2430;background:#fff;"
    "max-width:76rem;margin:2rem auto;padding:0 1rem}\n"
    "h2{margin-top:2rem}p{max-width:56rem}div{overflow:auto;max-height:40rem}pre{overflow:auto}\n"
    "svg{width:100%;min-width:44rem;height:auto}\n"
    "table{border-collapse:collapse;width:100%;font-size:14px;"
    "font-variant-numeric:tabular-nums}\n"
    "th{font-size:12px;color:#555;background:#fff;position:sticky;top:0}\n"
    "th,td{padding:.3rem .6rem;border-bottom:1px solid #e3e6ea;text-align:right}\n"
    "td{white-space:nowrap}.text{text-align:left}.text:last-child{white-space:normal}\n"
    "</style>\n";

static void
add_escaped_byte(char c, enum markup_form form, struct buf *out)
{
	const char *text = NULL;

	if (form == MARKUP_MAN)
		text = c == '-' ? "\\-" : c == '\\' ? "\\e" : c == '\'' ? "\\(aq" : NULL;
	else if (form == MARKUP_HTML)
		text = c == '<' ? "&lt;" :
		    c == '>'	? "&gt;" :
		    c == '&'	? "&amp;" :
		    c == '"'	? "&quot;" :
				  NULL;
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
		if (form == MARKUP_MAN && text.p[i] == '.' && (i == 0 || text.p[i - 1] == '\n'))
			buf_add_c(out, "\\&");
		add_escaped_byte(text.p[i], form, out);
	}
}

void
markup_html_element(const char *tag, const char *attributes, struct str text, struct buf *out)
{
	buf_printf(out, "<%s%s>", tag, attributes);
	markup_escape(text, MARKUP_HTML, out);
	buf_printf(out, "</%s>\n", tag);
}

void
markup_html_page(const char *title, struct buf *out)
{
	buf_add_c(out, html_head);
	markup_html_element("title", "", str_from_c(title), out);
	markup_html_element("h1", "", str_from_c(title), out);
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
