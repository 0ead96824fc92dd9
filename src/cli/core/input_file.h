/* Reading of files that are named on the command line. */
#pragma once

#include "base/base.h"

/* Reads the file at `path`, or standard input for "-", into `arena`. Returns
 * ERR_IO if the file cannot be opened and ERR_LIMIT above LOAD_BYTES_MAX bytes.
 * The error texts match OPA's. */
MUST_CHECK enum err input_file_read(struct arena *arena, const char *path,
    struct str *ret, struct diag *diag);
