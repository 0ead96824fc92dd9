/* The sizes that targets had before the latest bundles of each scope shrank them.
 *
 * Under a ceiling that three pushes lower from 20 to 14, 10 and 7, no single step is a collapse.
 * The next dry run therefore also compares with these sizes (dry_run.h). They count for only ten
 * minutes, so the leader keeps them in memory. Call the functions on the event loop thread. */
#pragma once

#include "base/scope.h"
#include "value/value.h"

struct recent_peaks { /* All zeros is empty. */
	struct map by_scope; /* scope as text -> struct scope_peaks */
};

/* Returns the peaks of `scope` in `arena`, or undefined. */
struct value recent_peaks_get(const struct recent_peaks *recent, struct scope scope,
    struct arena *arena);

/* Replaces the peaks of `scope` with a copy of `peaks`, which may be undefined. */
void recent_peaks_set(struct recent_peaks *recent, struct scope scope, struct value peaks);
