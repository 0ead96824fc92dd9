/* Bundle optimization (`build -O`): partial evaluation replaces the parts of a
 * policy that depend only on the bundle's data with constants. See
 * rego/partial/partial.h. */
#pragma once

#include "rego/rego.h"

enum { OPTIMIZE_TRIES_MAX = 8 }; /* each attempt drops the edits that do not compile */

struct tool_optimize_options {
	const struct rego_options *options;
	/* Level 2 and above also inlines referenced rules, and generates one
	 * body for each data element that an unknown key may select. */
	unsigned level;
	struct value data, roots; /* the bundle's data and the roots from its manifest */
	/* entrypoints such as "a/b", in addition to annotated ones */
	const char *const *entries;
	size_t n_entries;
};

/* Replaces the texts of the sources with optimized ones, allocated in `arena`.
 * Returns ERR_SYNTAX if the sources do not compile. Returns ERR_REFUSED and
 * sets `diag` if there is no entrypoint or one is undefined. */
[[nodiscard]] enum err tool_optimize(struct arena *arena, struct rego_source *sources, size_t n,
    const struct tool_optimize_options *options, struct rego_errors *errors, struct diag *diag);
