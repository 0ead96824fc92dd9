/* The difference of two texts: character by character and in colours, or by lines. */
#pragma once

#include "base/base.h"

/* Appends `before` with what `after` lacks in red and what it has more in
 * green (ANSI escapes), each line on its own. Beyond some work it stops
 * looking for what the texts have in common. */
void diff_colours(struct str before, struct str after, struct buf *out);

/* Appends the hunks of a unified diff, with three lines around each change; nothing
 * where the texts are the same. */
void diff_lines(struct str before, struct str after, struct buf *out);
