/* Ownership of data by bundles that are loaded together. */
#pragma once

#include "opa/bundle/bundle.h"

/* A root and the bundle that owns it. */
struct root_claim {
	const char *bundle; /* The bundle's path. */
	const char *root; /* Such as "a/b"; "" is all of data. */
};

struct root_claims {
	VEC(struct root_claim) list;
};

/* Returns true if `inner` is at or below `outer`. Neither has leading or trailing slashes. */
bool roots_is_below(const char *inner, const char *outer);

/* Adds a bundle's roots to `claims`, borrowing the strings. */
void roots_add(struct arena *arena, struct root_claims *claims, const char *path,
    const struct bundle *bundle);
/* Returns OPA's message for bundles that cannot be active together, or NULL if
 * no roots overlap. */
const char *roots_conflict(struct arena *arena, const struct root_claims *claims);
/* Returns OPA's message for the first overlap between bundles being merged, or NULL. */
const char *roots_overlap(struct arena *arena, const struct root_claims *claims);

/* Appends a warning for each directory with policy or data files outside its
 * bundle root. */
void roots_warn_above(struct arena *arena, const char *const *paths, size_t n,
    const struct bundle_options *options, struct buf *out);

/* Merges the bundle's data into `data`, an object or undefined, replacing
 * everything under the bundle's roots. */
struct value roots_put(struct arena *arena, struct value data, const struct bundle *bundle);
