/* State hash comparison between members. A ring buffer of recent digests allows
 * comparing members that are at different indexes. */
#include "storage/raft/hash_check.h"

#include <assert.h>
#include <stdlib.h>

void
agree_applied(struct agree *check, uint64_t index, uint64_t digest)
{
	size_t n = check->n_entries;

	/* A restored snapshot may already include this entry. */
	if (n > 0 && check->entries[(n - 1) % AGREE_ENTRIES].index >= index)
		return;
	check->entries[n % AGREE_ENTRIES].index = index;
	check->entries[n % AGREE_ENTRIES].digest = digest;
	check->n_entries = n + 1;
	check->complete = MAX(check->complete, index);
}

void
agree_restored(struct agree *check, uint64_t index, uint64_t digest)
{
	check->n_entries = 0;
	agree_applied(check, index, digest);
}

uint64_t
agree_digest(const struct agree *check, uint64_t index)
{
	size_t n = check->n_entries;

	if (index > check->complete)
		return 0;
	for (size_t i = 0; i < MIN(n, (size_t)AGREE_ENTRIES); i++) {
		size_t at = (n - 1 - i) % AGREE_ENTRIES;

		if (check->entries[at].index <= index)
			return check->entries[at].digest;
	}
	return 0;
}

static void
compare_pending(const struct agree *check, struct agree_other *peer)
{
	uint64_t ours = agree_digest(check, peer->index);

	if (peer->digest == 0 || ours == 0)
		return;
	if (ours == peer->digest) {
		peer->equal_at = peer->index;
		peer->differs_at = 0;
	} else if (peer->differs_at == 0) {
		peer->differs_at = peer->index;
	}
	peer->digest = 0;
}

const struct agree_other *
agree_of(const struct agree *check, uint64_t id)
{
	for (size_t i = 0; i < check->n; i++)
		if (check->others[i].id == id)
			return &check->others[i];
	return NULL;
}

struct agree_other *
agree_heard(struct agree *check, uint64_t id, uint64_t index, uint64_t digest)
{
	struct agree_other *peer = NULL;

	assert(id != 0);
	for (size_t i = 0; i < check->n; i++)
		if (check->others[i].id == id)
			peer = &check->others[i];
	if (peer == NULL) {
		assert(check->n < CLUSTER_MEMBERS_MAX);
		peer = &check->others[check->n++];
		*peer = (struct agree_other){ .id = id };
	}
	/* Compare the pending report first. Otherwise a peer that is always
	 * ahead would never be compared. */
	compare_pending(check, peer);
	if (peer->digest != 0 && peer->index <= index &&
	    index - peer->index < AGREE_ENTRIES / 2)
		return peer;
	peer->index = index;
	peer->digest = digest;
	compare_pending(check, peer);
	return peer;
}

void
agree_foreign(const struct agree *check, struct agree_other *peer)
{
	if (peer->differs_at == 0)
		peer->differs_at = check->complete;
}

void
agree_forget(struct agree *check, uint64_t id)
{
	for (size_t i = check->n; i-- > 0;)
		if (check->others[i].id == id)
			check->others[i] = check->others[--check->n];
}

bool
agree_is_majority(const struct agree *check, size_t n_members,
    const struct agree_other *wrong)
{
	size_t n = 1;

	for (size_t i = 0; i < check->n; i++)
		n += check->others[i].differs_at == 0 &&
		    check->others[i].equal_at >= wrong->differs_at;
	return n > n_members / 2;
}

static int
clock_cmp(const void *a, const void *b)
{
	const int64_t *x = a, *y = b;

	return *x < *y ? -1 : *x > *y;
}

int64_t
agree_clock_ns(const struct agree *check)
{
	int64_t clocks[CLUSTER_MEMBERS_MAX + 1] = { 0 }, median;
	size_t n = 1;

	for (size_t i = 0; i < check->n; i++)
		if (check->others[i].has_clock)
			clocks[n++] = check->others[i].clock_ns;
	qsort(clocks, n, sizeof(clocks[0]), clock_cmp);
	median = clocks[(n - 1) / 2];
	return median > -AGREE_CLOCK_MS * NS_PER_MS &&
	    median < AGREE_CLOCK_MS * NS_PER_MS ? 0 : median;
}
