/* Digests by entry, in a ring: who is behind is compared when it arrives. */
#include "storage/raft/hash_check.h"

#include <assert.h>
#include <stdlib.h>

void
agree_applied(struct agree *agree, uint64_t index, uint64_t digest)
{
	size_t n = agree->n_entries;

	/* A restored state may have held it already. */
	if (n > 0 && agree->entries[(n - 1) % AGREE_ENTRIES].index >= index)
		return;
	agree->entries[n % AGREE_ENTRIES].index = index;
	agree->entries[n % AGREE_ENTRIES].digest = digest;
	agree->n_entries = n + 1;
	agree->complete = MAX(agree->complete, index);
}

void
agree_restored(struct agree *agree, uint64_t index, uint64_t digest)
{
	agree->n_entries = 0;
	agree_applied(agree, index, digest);
}

uint64_t
agree_digest(const struct agree *agree, uint64_t index)
{
	size_t n = agree->n_entries;

	if (index > agree->complete)
		return 0;
	for (size_t i = 0; i < MIN(n, (size_t)AGREE_ENTRIES); i++) {
		size_t at = (n - 1 - i) % AGREE_ENTRIES;

		if (agree->entries[at].index <= index)
			return agree->entries[at].digest;
	}
	return 0;
}

static void
look(const struct agree *agree, struct agree_other *other)
{
	uint64_t ours = agree_digest(agree, other->index);

	if (other->digest == 0 || ours == 0)
		return;
	if (ours == other->digest) {
		other->equal_at = other->index;
		other->differs_at = 0;
	} else if (other->differs_at == 0) {
		other->differs_at = other->index;
	}
	other->digest = 0;
}

const struct agree_other *
agree_of(const struct agree *agree, uint64_t id)
{
	for (size_t i = 0; i < agree->n; i++)
		if (agree->others[i].id == id)
			return &agree->others[i];
	return NULL;
}

struct agree_other *
agree_heard(struct agree *agree, uint64_t id, uint64_t index, uint64_t digest)
{
	struct agree_other *other = NULL;

	assert(id != 0);
	for (size_t i = 0; i < agree->n; i++)
		if (agree->others[i].id == id)
			other = &agree->others[i];
	if (other == NULL) {
		assert(agree->n < CLUSTER_MEMBERS_MAX);
		other = &agree->others[agree->n++];
		*other = (struct agree_other){ .id = id };
	}
	/* What waits is compared first, or a busy member is never met. */
	look(agree, other);
	if (other->digest != 0 && other->index <= index &&
	    index - other->index < AGREE_ENTRIES / 2)
		return other;
	other->index = index;
	other->digest = digest;
	look(agree, other);
	return other;
}

void
agree_foreign(const struct agree *agree, struct agree_other *other)
{
	if (other->differs_at == 0)
		other->differs_at = agree->complete;
}

void
agree_forget(struct agree *agree, uint64_t id)
{
	for (size_t i = agree->n; i-- > 0;)
		if (agree->others[i].id == id)
			agree->others[i] = agree->others[--agree->n];
}

bool
agree_is_majority(const struct agree *agree, size_t n_members,
    const struct agree_other *wrong)
{
	size_t n = 1;

	for (size_t i = 0; i < agree->n; i++)
		n += agree->others[i].differs_at == 0 &&
		    agree->others[i].equal_at >= wrong->differs_at;
	return n > n_members / 2;
}

static int
clock_cmp(const void *a, const void *b)
{
	const int64_t *x = a, *y = b;

	return *x < *y ? -1 : *x > *y;
}

int64_t
agree_clock_ns(const struct agree *agree)
{
	int64_t clocks[CLUSTER_MEMBERS_MAX + 1] = { 0 }, middle;
	size_t n = 1;

	for (size_t i = 0; i < agree->n; i++)
		if (agree->others[i].has_clock)
			clocks[n++] = agree->others[i].clock_ns;
	qsort(clocks, n, sizeof(clocks[0]), clock_cmp);
	middle = clocks[(n - 1) / 2];
	return middle > -AGREE_CLOCK_MS * NS_PER_MS &&
	    middle < AGREE_CLOCK_MS * NS_PER_MS ? 0 : middle;
}
