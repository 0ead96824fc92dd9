/* Reading of files that are named on the command line. */
#pragma once

#include "base/base.h"

/* Reads the file at `path`, or standard input for "-", into `arena`. Returns
 * ERR_IO if the file cannot be opened and ERR_LIMIT above LOAD_BYTES_MAX bytes.
 * The error texts match OPA's. */
[[nodiscard]] enum err input_file_read(struct arena *arena, const char *path, struct str *ret,
    struct diag *diag);

struct manifest_visitor {
	void *ctx;
	void (*file)(void *ctx, const char *name, struct str text); /* both in the arena */
	void (*error)(void *ctx, const struct diag *diag);
};

/* Visits standard input for "-", a file, or the .yaml, .yml and .json files below a
 * directory in name order, apart from hidden ones. Continues after an error. */
void input_manifests_read(struct arena *arena, const char *path,
    const struct manifest_visitor *visitor);
