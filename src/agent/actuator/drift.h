/* Whether a target stands at what was done, or something else moved it.
 *
 * A size is a level, not an edge: what a deploy, a person or a crash changed is
 * put back. Whoever is still on the way gets `progress_s` for each step towards
 * the number. Who was there and then moved away is not on any way: that is put
 * back after LEVEL_AWAY_S, or `progress_s` where that is less. Runs that made
 * nothing better come later and later, as those that failed do.
 *
 * Pure: time comes in as nanoseconds of any clock that does not go back. */
#pragma once

#include "base/base.h"

enum {
	DRIFT_GRACE_S = 15, /* longer than a replica that is exchanged is gone */
	DRIFT_BACKOFF_MIN_MS = 1000,
	DRIFT_BACKOFF_DOUBLINGS = 6, /* then a minute */
	DRIFT_BACKOFF_MAX_MS = 60000,
};

struct drift { /* since the hook ran last */
	uint64_t min_distance; /* to the number, so far */
	int64_t since_ns; /* it has been so near, or there, without a break */
	bool converged; /* it was there */
	unsigned corrections; /* runs that were due for this number */
};

/* The hook ended well, or `settled`: somebody else's did long ago. */
void drift_reset(struct drift *level, bool settled, int64_t now_ns);
/* So many are there. True where it is there for the first time. */
bool drift_observe(struct drift *level, uint64_t observed, uint64_t wanted,
    int64_t progress_s, int64_t now_ns);
/* Must the hook run again? */
bool drift_needs_correction(const struct drift *level, int64_t progress_s,
    int64_t now_ns);
/* The time to wait after so many runs in vain. */
int64_t drift_backoff_ms(unsigned runs);
