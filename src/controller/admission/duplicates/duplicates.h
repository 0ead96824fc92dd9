/* Recognizes bundle versions that have the same files.
 *
 * A pipeline pushes at every merge, often with the commit as the manifest's `revision`, so a digest
 * does not show whether the rules have changed. The functions block; call them on a worker without
 * an open view. */
#pragma once

#include "controller/replica/replica.h"
#include "opa/bundle/folder.h"

/* Compares `archive` with the stored one that has this digest, which may be empty or unknown.
 * Equivalent signatures (signature.h) match. */
enum bundle_match stored_bundle_compare(const struct replica *replica, struct scope scope,
    struct str sha256, struct str archive);

/* Returns true if both stored archives have the same files, however they are signed. */
bool stored_bundles_have_same_files(const struct replica *replica, struct str a, struct str b);

struct rollback_search {
	/* The numbers of the versions on top of the rollback stack that have the active files. */
	VEC(struct value) duplicates;
	struct row_version target; /* The version below them; not `known` if there is none. */
};

/* Searches the rollback stack of `active` for the latest version with other files, in `arena`. */
struct rollback_search rollback_search(const struct replica *replica,
    const struct row_active *active, struct arena *arena);
