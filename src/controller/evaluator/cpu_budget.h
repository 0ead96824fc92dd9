/* How long a region's policy may compute, so that other regions are decided in
 * time: a tick decides all of them, one after the other.
 *
 * Who takes longer than LIMIT_REGION_CPU_MS stops there, rests four times as long as
 * that took, and goes on behind the object that was last. What stands of the
 * others stays until then. */
#pragma once

#include "base/base.h"

struct share { /* of one region and one kind of ticks; starts zeroed */
	uint64_t tick; /* the last one that asked */
	int64_t spent_ns, rests_until_ns; /* monotonic */
	unsigned n; /* objects in this tick */
	bool rests;
	struct buf from, after; /* keys; from this tick on, and from the next */
};

/* Is this object decided in the tick of that number? They come in the order of
 * their keys. */
bool share_allows(struct share *share, uint64_t tick, struct str key,
    int64_t now_ns);
/* It took so long. True where that was too much: no other of the region is
 * decided in this tick. */
bool share_spend(struct share *share, struct str key, int64_t took_ns,
    int64_t now_ns);
void share_fini(struct share *share);
