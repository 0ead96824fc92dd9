/* Ring buffer of prefix sums, for constant-time range sums. */
#include "metrics/window/prefix_sum.h"

#include <assert.h>

const uint64_t prefix_zeros[PREFIX_SUMS_MAX];

static char *
item(const struct prefix *prefix, uint32_t i)
{
	return prefix->items + (size_t)i * prefix->size;
}

static char *
base(const struct prefix *prefix)
{
	return item(prefix, prefix->cap);
}

/* Returns the storage of a step that is in the ring. */
static char *
slot(const struct prefix *prefix, int64_t step)
{
	return (char *)prefix_sums(prefix, step);
}

void
prefix_init(struct prefix *prefix, uint32_t cap, size_t size)
{
	assert(cap > 0 && size <= sizeof(prefix_zeros));
	*prefix = (struct prefix){ .cap = cap, .size = (uint32_t)size };
}

void
prefix_fini(struct prefix *prefix)
{
	mem_free(prefix->items);
	*prefix = (struct prefix){ 0 };
}

bool
prefix_has(const struct prefix *prefix, int64_t step)
{
	return prefix->head != 0 && step <= prefix->head &&
	    step > prefix->head - (int64_t)prefix->cap && step > 0;
}

void *
prefix_at(struct prefix *prefix, int64_t step)
{
	assert(prefix_has(prefix, step));
	return slot(prefix, step);
}

void
prefix_advance(struct prefix *prefix, int64_t step)
{
	uint32_t i;

	assert(step > 0 && prefix->cap > 0);
	if (prefix->head == 0) {
		prefix->items = mem_calloc((size_t)prefix->cap + 1,
		    prefix->size);
		prefix->head = step;
	}
	if (step - prefix->head > (int64_t)prefix->cap) {
		memcpy(base(prefix), slot(prefix, prefix->head), prefix->size);
		for (i = 0; i < prefix->cap; i++)
			memcpy(item(prefix, i), base(prefix), prefix->size);
		prefix->head = step;
	}
	for (; prefix->head < step; prefix->head++) {
		const char *newest = item(prefix, prefix->at);
		char *next;

		prefix->at = prefix->at + 1 == prefix->cap ? 0 : prefix->at + 1;
		next = item(prefix, prefix->at);

		/* Evict the oldest step. */
		memcpy(base(prefix), next, prefix->size);
		if (next != newest)
			memcpy(next, newest, prefix->size);
	}
}

void
prefix_resize(struct prefix *prefix, uint32_t cap)
{
	struct prefix resized;
	int64_t step;

	if (cap == prefix->cap)
		return;
	prefix_init(&resized, cap, prefix->size);
	if (prefix->head == 0) {
		*prefix = resized;
		return;
	}
	prefix_advance(&resized, prefix->head);
	for (step = MAX(prefix->head - (int64_t)cap + 1, 1);
	    step <= prefix->head; step++)
		memcpy(slot(&resized, step), prefix_sums(prefix, step),
		    prefix->size);
	memcpy(base(&resized), prefix_sums(prefix, prefix->head - (int64_t)cap),
	    prefix->size);
	prefix_fini(prefix);
	*prefix = resized;
}
