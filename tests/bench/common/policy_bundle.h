/* Loads the project's example policies as one bundle, for benchmarks. */
#pragma once

#include "opa/bundle/bundle.h"

/* Reads the policies under `path` into `arena`. Skips regions/, whose
 * subdirectories are separate bundles. */
static inline enum err
policies_read(struct arena *arena, const char *path, struct bundle *ret, struct diag *diag)
{
	static const char *const ignore[] = { "regions" };
	const struct bundle_options options = { .ignore = ignore, .n_ignore = ARRAY_LEN(ignore) };

	return bundle_read_with(arena, path, &options, ret, diag);
}
