/* Detects state divergence (like etcd's corruption check) and clock skew
 * between members, from the digests and clocks in their pings. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "storage/raft/node.h"

enum {
	AGREE_ENTRIES = 4096, /* recent digests kept */
	AGREE_CLOCK_MS = 1000, /* clock skew tolerance */
};

struct agree_other {
	uint64_t id;
	uint64_t index, digest; /* reported but not yet compared */
	uint64_t equal_at; /* last index at which the digests matched */
	uint64_t differs_at; /* first index at which they differed; 0 = none */
	bool told; /* the mismatch was logged */
	bool has_clock;
	int64_t clock_ns; /* its wall clock minus ours */
};

struct agree {
	/* Ring buffer of the digests after recent commands. Barriers and no-ops
	 * in between do not change the digest. */
	struct { uint64_t index, digest; } entries[AGREE_ENTRIES];
	size_t n_entries; /* total ever recorded */
	uint64_t complete; /* all entries up to this index are applied */
	struct agree_other others[CLUSTER_MEMBERS_MAX];
	size_t n;
};

/* Records this member's digest after an entry (0 = unknown). The caller
 * advances `complete` over later no-ops. */
void agree_applied(struct agree *check, uint64_t index, uint64_t digest);
/* Discards all digests after a snapshot restore and records the new one. */
void agree_restored(struct agree *check, uint64_t index, uint64_t digest);
/* Returns this member's digest at `index`, or 0 if it is unknown. */
uint64_t agree_digest(const struct agree *check, uint64_t index);
/* Records a peer's digest, compares it if possible, and returns the peer's record. */
struct agree_other *agree_heard(struct agree *check, uint64_t id,
    uint64_t index, uint64_t digest);
/* Marks a peer as diverged because it applied entries that this leader's log
 * never had. */
void agree_foreign(const struct agree *check, struct agree_other *peer);
/* Removes a peer's record. */
void agree_forget(struct agree *check, uint64_t id);
/* Returns a peer's record, or NULL. */
const struct agree_other *agree_of(const struct agree *check, uint64_t id);
/* Returns true if a majority of `n_members` matches this member at or after the
 * index where `wrong` diverged. */
bool agree_is_majority(const struct agree *check, size_t n_members,
    const struct agree_other *wrong);
/* Returns the offset of the median clock from this member's, or 0 within the
 * tolerance. Of two medians it takes the earlier, because committed time never
 * moves back. */
int64_t agree_clock_ns(const struct agree *check);
