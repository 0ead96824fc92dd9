/* Text diffs: a colored character diff and a unified line diff. */
#pragma once

#include "base/base.h"

/* Appends a character diff with deletions in red and insertions in green. ANSI
 * colors are reset at each line end. Work is bounded, so the diff of large
 * inputs may not be minimal. */
void diff_colored(struct str before, struct str after, struct buf *out);

/* Appends the hunks of a unified diff with three lines of context. Appends
 * nothing if the texts are equal. */
void diff_lines(struct str before, struct str after, struct buf *out);
