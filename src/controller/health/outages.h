/* Groups the problems of one outage under its root cause, like inhibition in Alertmanager.
 *
 * If a catalog fails, its callers and theirs have a high error rate and seem to be overloaded too.
 * All those problems, and the catalog's own, are replaced by one `callee_in_trouble` of the
 * catalog. If a circuit in front of the catalog is open, its `circuit_open` takes that place.
 *
 * Invariants (tested in tests/unit/controller/health/test_outages.c):
 * 1. A problem is only hidden while another of the same namespace is listed for it.
 * 2. That problem keeps its ID from the first symptom to the last.
 * 3. It names no object of another namespace, except for a direct callee. */
#pragma once

#include "controller/health/internal.h"

#define OUTAGE_CALLER_LABEL "affected" /* of a caller in the lists of objects */

struct outages { /* What one scan passes to the next. All zeros is empty. */
	struct arena *arena;
	struct map waits; /* of struct wait, by the caller's key */
	struct map by_service; /* of struct outage */
};

/* Removes the problems that an outage explains from the `n` listed ones, and returns the number of
 * the others. Adds the problems that replace them to `scan`. New texts of listed problems are
 * allocated in `arena`. */
size_t outages_group(struct outages *outages, struct health_scan *scan, struct problem *listed,
    size_t n, struct arena *arena);

/* Returns true if a problem of this target is hidden, because it waits for a callee. */
bool outages_affect(const struct outages *outages, struct str key);

/* Stores the keys of the objects whose problem can take the place of this target's hidden ones, and
 * returns their number. They are in the target's namespace. */
size_t outages_find_causes(const struct outages *outages, struct str key,
    struct str ret[HEALTH_CAUSES_MAX]);
