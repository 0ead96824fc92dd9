/* Bundles that are read together: each has its own part of data. */
#pragma once

#include "opa/bundle/bundle.h"

/* A root, and the bundle whose it is. */
struct root_claim {
	const char *bundle; /* its path */
	const char *root; /* "a/b"; "" is all of data */
};

struct root_claims {
	VEC(struct root_claim) list;
};

void roots_add(struct arena *arena, struct root_claims *claims,
    const char *path, const struct bundle *bundle);
/* Says which bundles may not be active together; NULL if all may. */
const char *roots_conflict(struct arena *arena,
    const struct root_claims *claims);
/* The same as of bundles that are to become one: the first two roots. */
const char *roots_overlap(struct arena *arena,
    const struct root_claims *claims);

/* Names the policies and data below each folder that are not of its bundle. */
void roots_warn_above(struct arena *arena, const char *const *paths, size_t n,
    const struct bundle_how *how, struct buf *out);

/* What files have brought, an object or nothing, with the bundle's data: that
 * takes the place of all there is below its roots. */
struct value roots_put(struct arena *arena, struct value data,
    const struct bundle *bundle);
