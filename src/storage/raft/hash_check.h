/* Detects state divergence (like etcd's corruption check) and clock skew
 * between members, from the digests and clocks in their pings. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "storage/raft/cluster.h"

enum {
	HASH_CHECK_ENTRIES = 4096, /* recent digests kept */
	CLOCK_SKEW_TOLERANCE_MS = 1000, /* clock skew tolerance */
};

struct hash_check_peer {
	uint64_t id;
	uint64_t index, digest; /* reported but not yet compared */
	uint64_t equal_at; /* last index at which the digests matched */
	uint64_t differs_at; /* first index at which they differed; 0 = none */
	uint64_t snapshot_index; /* while it rejoins, its snapshot must cover this; 0 = not set */
	bool logged; /* the mismatch was logged */
	bool has_clock;
	int64_t clock_ns; /* its wall clock minus ours */
};

struct hash_check {
	/* Ring buffer of the digests after recent commands. Barriers and no-ops
	 * in between do not change the digest. */
	struct {
		uint64_t index, digest;
	} entries[HASH_CHECK_ENTRIES];
	size_t n_entries; /* total ever recorded */
	uint64_t complete; /* all entries up to this index are applied */
	struct hash_check_peer peers[CLUSTER_MEMBERS_MAX];
	size_t n;
};

/* Records this member's digest after an entry (0 = unknown). The caller
 * advances `complete` over later no-ops. */
void hash_check_applied(struct hash_check *check, uint64_t index, uint64_t digest);
/* Discards all digests after a snapshot restore and records the new one. */
void hash_check_restored(struct hash_check *check, uint64_t index, uint64_t digest);
/* Returns this member's digest at `index`, or 0 if it is unknown. */
uint64_t hash_check_digest(const struct hash_check *check, uint64_t index);
/* Records a peer's digest, compares it if possible, and returns the peer's record. */
struct hash_check_peer *hash_check_report(struct hash_check *check, uint64_t id, uint64_t index,
    uint64_t digest);
/* Marks a peer as diverged because it applied entries that this leader's log
 * never had. */
void hash_check_mark_diverged(const struct hash_check *check, struct hash_check_peer *peer);
/* Removes a peer's record. */
void hash_check_remove(struct hash_check *check, uint64_t id);
/* Returns a peer's record, which it creates if there is none. */
struct hash_check_peer *hash_check_peer(struct hash_check *check, uint64_t id);
/* Returns a peer's record, or NULL. */
const struct hash_check_peer *hash_check_get(const struct hash_check *check, uint64_t id);
/* Returns true if a majority of `n_members` matches this member at or after the
 * index where `wrong` diverged. */
bool hash_check_is_majority(const struct hash_check *check, size_t n_members,
    const struct hash_check_peer *wrong);
/* Returns the offset of the median clock from this member's, or 0 within the
 * tolerance. Of two medians it takes the earlier, because committed time never
 * moves back. */
int64_t hash_check_clock_offset_ns(const struct hash_check *check);
