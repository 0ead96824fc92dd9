/* Text as it is written in src/docs/reference, and three ways to show it.
 *
 * It is a little of Markdown: "# " and "## " begin headings, "* " an item, four
 * spaces a line that stands as it is; all else is paragraphs. `code`, *a new word*
 * and **what matters** are marked in them. */
#pragma once

#include "base/base.h"

enum markup_form {
	MARKUP_TEXT, /* for terminals */
	MARKUP_MAN, /* roff, for manual pages */
	MARKUP_HTML,
};

/* Appends the text in this form. */
void markup_add(struct str text, enum markup_form form, struct buf *out);
/* Appends one paragraph in lines of at most 78 bytes, each after `indent` spaces,
 * and ends it. */
void markup_wrap(struct str text, size_t indent, struct buf *out);
/* Appends text in which nothing is marked. */
void markup_escape(struct str text, enum markup_form form, struct buf *out);
