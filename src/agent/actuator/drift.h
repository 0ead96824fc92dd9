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
	LEVEL_AWAY_S = 15, /* longer than a replica that is exchanged is gone */
	LEVEL_RETRY_FIRST_MS = 1000,
	LEVEL_RETRY_DOUBLINGS = 6, /* then a minute */
	LEVEL_RETRY_LAST_MS = 60000,
};

struct level { /* since the hook ran last */
	uint64_t nearest; /* to the number, so far */
	int64_t since_ns; /* it has been so near, or there, without a break */
	bool settled; /* it was there */
	unsigned again; /* runs that were due for this number */
};

/* The hook ended well, or `settled`: somebody else's did long ago. */
void level_begin(struct level *level, bool settled, int64_t now_ns);
/* So many are there. True where it is there for the first time. */
bool level_see(struct level *level, uint64_t observed, uint64_t wanted,
    int64_t progress_s, int64_t now_ns);
/* Must the hook run again? */
bool level_is_lost(const struct level *level, int64_t progress_s,
    int64_t now_ns);
/* The time to wait after so many runs in vain. */
int64_t level_retry_ms(unsigned runs);
