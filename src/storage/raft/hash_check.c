/* State hash comparison between members. A ring buffer of recent digests allows
 * comparing members that are at different indexes. */
#include "storage/raft/hash_check.h"

#include <assert.h>
#include <stdlib.h>

void
hash_check_applied(struct hash_check *check, uint64_t index, uint64_t digest)
{
	size_t n = check->n_entries;

	/* A restored snapshot may already include this entry. */
	if (n > 0 && check->entries[(n - 1) % HASH_CHECK_ENTRIES].index >= index)
		return;
	check->entries[n % HASH_CHECK_ENTRIES].index = index;
	check->entries[n % HASH_CHECK_ENTRIES].digest = digest;
	check->n_entries = n + 1;
	check->complete = MAX(check->complete, index);
}

void
hash_check_restored(struct hash_check *check, uint64_t index, uint64_t digest)
{
	check->n_entries = 0;
	hash_check_applied(check, index, digest);
}

uint64_t
hash_check_digest(const struct hash_check *check, uint64_t index)
{
	size_t n = check->n_entries;

	if (index > check->complete)
		return 0;
	for (size_t i = 0; i < MIN(n, (size_t)HASH_CHECK_ENTRIES); i++) {
		size_t at = (n - 1 - i) % HASH_CHECK_ENTRIES;

		if (check->entries[at].index <= index)
			return check->entries[at].digest;
	}
	return 0;
}

static void
compare_pending(const struct hash_check *check, struct hash_check_peer *peer)
{
	uint64_t local = hash_check_digest(check, peer->index);

	if (peer->digest == 0 || local == 0)
		return;
	if (local == peer->digest) {
		peer->equal_at = peer->index;
		peer->differs_at = 0;
	} else if (peer->differs_at == 0) {
		peer->differs_at = peer->index;
	}
	peer->digest = 0;
}

const struct hash_check_peer *
hash_check_get(const struct hash_check *check, uint64_t id)
{
	for (size_t i = 0; i < check->n; i++)
		if (check->peers[i].id == id)
			return &check->peers[i];
	return NULL;
}

struct hash_check_peer *
hash_check_peer(struct hash_check *check, uint64_t id)
{
	assert(id != 0);
	for (size_t i = 0; i < check->n; i++)
		if (check->peers[i].id == id)
			return &check->peers[i];
	assert(check->n < CLUSTER_MEMBERS_MAX);
	check->peers[check->n] = (struct hash_check_peer){ .id = id };
	return &check->peers[check->n++];
}

struct hash_check_peer *
hash_check_report(struct hash_check *check, uint64_t id, uint64_t index, uint64_t digest)
{
	struct hash_check_peer *peer = hash_check_peer(check, id);

	/* Compare the pending report first. Otherwise a peer that is always
	 * ahead would never be compared. A report that a snapshot skipped is replaced. */
	compare_pending(check, peer);
	if (peer->digest != 0 && peer->index > check->complete && peer->index <= index &&
	    index - peer->index < HASH_CHECK_ENTRIES / 2)
		return peer;
	peer->index = index;
	peer->digest = digest;
	compare_pending(check, peer);
	return peer;
}

void
hash_check_mark_diverged(const struct hash_check *check, struct hash_check_peer *peer)
{
	if (peer->differs_at == 0)
		peer->differs_at = check->complete;
}

void
hash_check_remove(struct hash_check *check, uint64_t id)
{
	for (size_t i = check->n; i-- > 0;)
		if (check->peers[i].id == id)
			check->peers[i] = check->peers[--check->n];
}

bool
hash_check_is_majority(const struct hash_check *check, size_t n_members,
    const struct hash_check_peer *wrong)
{
	size_t n = 1;

	for (size_t i = 0; i < check->n; i++)
		n += check->peers[i].differs_at == 0 &&
		    check->peers[i].equal_at >= wrong->differs_at;
	return n > n_members / 2;
}

static int
clock_cmp(const void *a, const void *b)
{
	const int64_t *x = a, *y = b;

	return *x < *y ? -1 : *x > *y;
}

int64_t
hash_check_clock_offset_ns(const struct hash_check *check)
{
	int64_t clocks[CLUSTER_MEMBERS_MAX + 1] = { 0 }, median;
	size_t n = 1;

	for (size_t i = 0; i < check->n; i++)
		if (check->peers[i].has_clock)
			clocks[n++] = check->peers[i].clock_ns;
	qsort(clocks, n, sizeof(clocks[0]), clock_cmp);
	median = clocks[(n - 1) / 2];
	return median > -CLOCK_SKEW_TOLERANCE_MS * NS_PER_MS &&
		median < CLOCK_SKEW_TOLERANCE_MS * NS_PER_MS ?
	    0 :
	    median;
}
