/* The parts of a value that was read whole: what the readers of parts are compared
 * with. */
#pragma once

#include "value/parts.h"

static inline struct value
parts_of(struct arena *arena, struct value v, const struct value_parts *parts)
{
	struct value_pair *pairs;
	struct value *items;
	size_t n = 0;

	if (parts == NULL || (v.tag != VALUE_ARRAY && v.tag != VALUE_OBJECT))
		return v;
	if (v.tag == VALUE_ARRAY) {
		items = arena_array(arena, v.len, sizeof(*items));
		for (; parts->others && n < v.len; n++)
			items[n] = parts_of(arena, v.items[n],
			    parts->members[parts->n].parts);
		return value_array(items, n);
	}
	pairs = arena_array(arena, v.len, sizeof(*pairs));
	for (uint32_t i = 0; i < v.len; i++) {
		struct value key = v.pairs[i].key;
		uint32_t k = 0;

		while (k < parts->n &&
		    !value_eq(key, value_string(parts->members[k].key)))
			k++;
		if (k < parts->n || parts->others)
			pairs[n++] = (struct value_pair){ key,
				parts_of(arena, v.pairs[i].val,
				    parts->members[k].parts) };
	}
	return value_object_sorted(pairs, n);
}
