/* Text helpers for output formats: escaping for roff and HTML, HTML pages, and word wrapping.
 * All functions append to the caller's buffer and keep no state. */
#pragma once

#include "base/base.h"

enum markup_form {
	MARKUP_TEXT, /* plain text for terminals */
	MARKUP_MAN, /* roff, for man pages */
	MARKUP_HTML,
};

enum { MARKUP_COLUMNS = 78 }; /* line width of wrapped plain text */

/* Appends one paragraph, wrapped at spaces to MARKUP_COLUMNS bytes and ended by a
 * newline. Every line starts with `indent` spaces. */
void markup_wrap(struct str text, size_t indent, struct buf *out);

/* Appends `text`, escaping the characters that are special in `form`. */
void markup_escape(struct str text, enum markup_form form, struct buf *out);

/* Starts a self-contained HTML page with `title` as its heading. The page can run no script and
 * load nothing. Its content follows, and needs no end tags. */
void markup_html_page(const char *title, struct buf *out);

/* Appends an HTML element with the escaped `text`. `attributes` is "" or starts with a space. */
void markup_html_element(const char *tag, const char *attributes, struct str text, struct buf *out);
