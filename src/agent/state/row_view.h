/* Derives the rows that the agent enforces from the published ones. Results are allocated
 * in `arena`, and borrow from the arguments. */
#pragma once

#include "api/row/row.h"

/* Returns a circuit as it applies in `zone`, which may be NULL. A zonal circuit gets the
 * state of that zone, and is closed if the zone is not listed. */
struct value row_view_zone(struct value row, const char *zone, struct arena *arena);

/* Returns a target or circuit under an emergency stop. A circuit is forced closed. */
struct value row_view_stopped(struct value row, enum row_object kind, struct value stop,
    struct arena *arena);

/* Returns merged call settings whose concurrency limit, if any, rejects no call. */
struct value row_view_unlimited(struct value settings, struct arena *arena);

/* Returns the view of one instance of the circuit `key`. It shows the service's circuit if
 * that has an override, or is the only one that is not closed; otherwise it shows the
 * instance's own state. */
struct value row_view_instance(struct value row, struct str key, struct str name,
    struct arena *arena);
