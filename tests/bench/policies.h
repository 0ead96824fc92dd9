/* The project's policies as one bundle, for benchmarks. */
#pragma once

#include "opa/bundle/bundle.h"

/* Reads those below `path`, without the regions, each of which is a bundle's
 * root. All of it lives in `arena`. */
static inline enum err
policies_read(struct arena *arena, const char *path, struct bundle *ret,
    struct diag *diag)
{
	static const char *const ignore[] = { "regions" };
	const struct bundle_how how = { .ignore = ignore,
		.n_ignore = ARRAY_LEN(ignore) };

	return bundle_read_how(arena, path, &how, ret, diag);
}
