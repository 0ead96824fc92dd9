/* Projection trees, which select the fields of a document to decode. */
#include "value/projection.h"

#include <assert.h>
#include <stdlib.h>

static int
by_key(const void *a, const void *b)
{
	const struct projection_member *x = a, *y = b;

	return str_cmp(x->key, y->key);
}

const struct projection *
projection_new(struct arena *arena, const struct projection_member *members, size_t n,
    const struct projection_member *others)
{
	struct projection *parts = arena_alloc(arena, sizeof(*parts));
	struct projection_member *sorted = arena_array(arena, n + 1, sizeof(*sorted));
	uint64_t stamp = others != NULL;

	assert(n <= PROJECTION_MEMBERS_MAX);
	for (size_t i = 0; i < n; i++) {
		sorted[i] = members[i];
		sorted[i].key.p = arena_memdup(arena, sorted[i].key.p, sorted[i].key.len);
	}
	qsort(sorted, n, sizeof(*sorted), by_key);
	sorted[n] = (struct projection_member){ .parts = others != NULL ? others->parts : NULL };
	for (size_t i = 0; i < n; i++)
		stamp = rng_mix(stamp ^ hash_bytes(sorted[i].key.p, sorted[i].key.len));
	*parts = (struct projection){ sorted, (uint32_t)n, others != NULL, stamp << 1 | 1 };
	return parts;
}

uint32_t
projection_find(const struct projection *parts, struct str key)
{
	uint32_t low = 0, high = parts->n;

	while (low < high) {
		uint32_t middle = low + (high - low) / 2;
		struct str at = parts->members[middle].key;
		/* Most keys differ in their first byte. */
		int order = at.len > 0 && key.len > 0 && at.p[0] != key.p[0] ?
		    (unsigned char)at.p[0] - (unsigned char)key.p[0] :
		    str_cmp(at, key);

		if (order == 0)
			return middle;
		if (order < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return parts->n;
}

/* Members and pairs are both sorted, so equal counts need no key comparisons.
 * The depth of the tree bounds the recursion. */
void
projection_fill_slots(const struct projection *parts, const struct value *v, struct value *slots)
{
	bool known = v->tag == VALUE_OBJECT ?
	    !parts->others :
	    v->tag != VALUE_SET && (value_defined(*v) || value_is_missing(*v));
	const struct value absent = known ? VALUE_MISSING : VALUE_UNDEF;
	const struct projection_member *member = parts->members, *end = member + parts->n;
	const struct value_pair *pair = v->pairs;
	uint32_t left = v->tag == VALUE_OBJECT && known ? v->len : 0;
	bool all = left == parts->n;

	for (; member < end; member++) {
		const struct value *found = &absent;

		if (all || (left > 0 && str_eq(value_str(pair->key), member->key))) {
			found = &pair++->val;
			left--;
		}
		if (member->slot == VALUE_NO_SLOT)
			continue;
		slots[member->slot] = *found;
		if (member->parts != NULL)
			projection_fill_slots(member->parts, found, slots);
	}
}
