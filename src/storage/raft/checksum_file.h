/* Small text files with a trailing SHA-256 checksum line, which detects corruption. */
#pragma once

#include <stdbool.h>

#include "base/base.h"

enum { LINES_FILE_MAX = 16 << 10 };

/* Appends the checksum line to `lines` and replaces the file atomically and durably. */
MUST_CHECK enum err lines_save(const char *path, struct buf *lines,
    struct diag *diag);
/* Strips the checksum line from `lines`. Returns false if it does not match. */
bool lines_check(struct buf *lines);
