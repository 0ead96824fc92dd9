/* Finds the stored specs that admission would refuse today.
 *
 * Such a spec keeps working, and the health model says what to change. Only an earlier version or
 * a restore can have stored one, so all specs are read once, and then only the refused ones. */
#pragma once

#include "storage/state/state.h"

struct refused_spec {
	enum row_object kind;
	struct str key;
	const char *error;
	bool keeps_size; /* It states a limit that Regent can no longer obey. */
};

struct refused_specs { /* All zeros has examined nothing. */
	struct arena *arena; /* owns the list */
	VEC(struct refused_spec) list;
	uint64_t timeline; /* of the examined state */
};

/* Returns the refused specs of the view, given the `earlier` result. The caller frees the arena.
 * Blocks; call on a worker. */
struct refused_specs refused_specs_find(struct state_view *view,
    const struct refused_specs *earlier);
