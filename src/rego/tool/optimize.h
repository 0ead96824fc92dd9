/* Policies that say the same in less: what depends on a bundle's data only stands
 * in them as values. See rego/partial/partial.h. */
#pragma once

#include "rego/rego.h"

enum { OPTIMIZE_TRIES_MAX = 8 }; /* each leaves out what does not compile */

struct tool_optimize {
	const struct rego_options *options;
	/* From 2 on rules take in those that they name, and have a body for each member
	 * of the data that something unknown may choose. */
	unsigned level;
	struct value data, roots; /* of the bundle, and its manifest */
	const char *const *entries; /* "a/b"; annotations name others */
	size_t n_entries;
};

/* Gives sources new texts, which live in `arena`. ERR_SYNTAX where they do not
 * compile; ERR_REFUSED, with `diag`, without an entry point, or where one is not
 * there. */
MUST_CHECK enum err tool_optimize(struct arena *arena,
    struct rego_source *sources, size_t n, const struct tool_optimize *how,
    struct rego_errors *errors, struct diag *diag);
