/* Small files of text whose last line is the sum of the others, so that no bit
 * of them changes without notice. */
#pragma once

#include <stdbool.h>

#include "base/base.h"

enum { LINES_FILE_MAX = 16 << 10 };

/* Adds the sum's line, and writes all of it, durably: the old file or the new
 * one is there, whole. */
MUST_CHECK enum err lines_save(const char *path, struct buf *lines,
    struct diag *diag);
/* Cuts the sum's line off; false where it is not that of the others. */
bool lines_check(struct buf *lines);
