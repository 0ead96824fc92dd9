/* Renders the manual's Markdown (GitHub Flavored) with libcmark-gfm. */
#pragma once

#include "cli/manual/topics.h"

/* Appends `markdown`, which is all or part of `topic`, in the given form. Links to other
 * topics of `manual` become anchors in HTML and references to `regent help` or to man
 * pages otherwise. Links to other files of the repository keep only their text.
 * Only HTML has the pictures, which must be SVG files in src/docs/images. */
void markdown_render(const struct manual *manual, const struct topic *topic, struct str markdown,
    enum markup_form form, struct buf *out);

/* Removes the first line from `text` and returns it without its newline. */
struct str markdown_next_line(struct str *text);
