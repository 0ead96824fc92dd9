/* What members compare with each ping: the state after the same entry, and the
 * clock. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "storage/raft/node.h"

enum {
	AGREE_ENTRIES = 4096, /* whose digests are kept */
	AGREE_CLOCK_MS = 1000, /* more than this is no longer the same time */
};

struct agree_other {
	uint64_t id;
	uint64_t index, digest; /* what it said last, not compared yet */
	uint64_t equal_at; /* the last entry after which it was equal */
	uint64_t differs_at; /* the first one after which it was not; 0 = none */
	bool told; /* an operator was told that it differs */
	bool has_clock;
	int64_t clock_ns; /* its wall clock less ours */
};

struct agree {
	/* Of entries that changed the state, the newest ones, in a ring. What
	 * stands between two of them (barriers, no-ops) leaves it as it is. */
	struct { uint64_t index, digest; } entries[AGREE_ENTRIES];
	size_t n_entries; /* ever */
	uint64_t complete; /* up to here all entries are in the state */
	struct agree_other others[CLUSTER_MEMBERS_MAX];
	size_t n;
};

/* This member holds the digest after the entry (0 = not known), and after those
 * behind it, up to `complete`, which the caller moves. */
void agree_applied(struct agree *agree, uint64_t index, uint64_t digest);
/* The state was replaced by another one: what was before it is not known. */
void agree_restored(struct agree *agree, uint64_t index, uint64_t digest);
/* What this one holds after the entry; 0 = not known (any more). */
uint64_t agree_digest(const struct agree *agree, uint64_t index);
/* Another one said so. */
struct agree_other *agree_heard(struct agree *agree, uint64_t id,
    uint64_t index, uint64_t digest);
/* It applied entries that were never in our log, and we lead: its state is one that
 * was lost here, whatever it says of older entries. */
void agree_foreign(const struct agree *agree, struct agree_other *other);
/* It is no member any more. */
void agree_forget(struct agree *agree, uint64_t id);
/* What is known of it; NULL = nothing. */
const struct agree_other *agree_of(const struct agree *agree, uint64_t id);
/* Do so many of `n_members` hold what this one holds, after the entry where
 * the other one began to differ or later, that the other one is wrong? */
bool agree_is_majority(const struct agree *agree, size_t n_members,
    const struct agree_other *wrong);
/* How far the members' common clock is from this one's: the one in the middle
 * counts, of an even number the earlier one, since a date that is too late
 * would stay. 0 where they are near enough. */
int64_t agree_clock_ns(const struct agree *agree);
