/* Reference implementation of projections, for comparison with the projecting
 * decoders. */
#pragma once

#include "value/projection.h"

static inline struct value
apply_projection(struct arena *arena, struct value v, const struct projection *parts)
{
	struct value_pair *pairs;
	struct value *items;
	size_t n = 0;

	if (parts == NULL || (v.tag != VALUE_ARRAY && v.tag != VALUE_OBJECT))
		return v;
	if (v.tag == VALUE_ARRAY) {
		items = arena_array(arena, v.len, sizeof(*items));
		for (; parts->others && n < v.len; n++)
			items[n] = apply_projection(arena, v.items[n],
			    parts->members[parts->n].parts);
		return value_array(items, n);
	}
	pairs = arena_array(arena, v.len, sizeof(*pairs));
	for (uint32_t i = 0; i < v.len; i++) {
		struct value key = v.pairs[i].key;
		uint32_t k = 0;

		while (k < parts->n && !value_eq(key, value_string(parts->members[k].key)))
			k++;
		if (k < parts->n || parts->others)
			pairs[n++] = (struct value_pair){ key,
				apply_projection(arena, v.pairs[i].val, parts->members[k].parts) };
	}
	return value_object_sorted(pairs, n);
}

/* Returns true if each slot matches `v`. A slot may be unknown only where the
 * decoder cannot locate the member. */
static inline bool
slots_match(const struct value *slots, struct value v, const struct projection *parts, bool known)
{
	for (uint32_t i = 0; parts != NULL && i < parts->n; i++) {
		const struct projection_member *member = &parts->members[i];
		struct value slot = slots[member->slot];
		struct value want = value_get(v, value_string(member->key));
		bool must_be_known = known && v.tag != VALUE_SET &&
		    (v.tag != VALUE_OBJECT || !parts->others);

		if (member->slot == VALUE_NO_SLOT)
			continue;
		if (value_defined(slot) || value_is_missing(slot) ? !value_eq(slot, want) :
								    must_be_known)
			return false;
		if (!slots_match(slots, want, member->parts, must_be_known))
			return false;
	}
	return true;
}
