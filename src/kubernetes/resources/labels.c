/* Adds a resource's own labels to those of its spec, from the shortest on, while they fit. */
#include "kubernetes/resources/labels.h"

#include <stdlib.h>

#include "api/row/spec.h"
#include "api/wire/wire.h"

static size_t
label_bytes(const struct value_pair *label)
{
	return (size_t)label->key.len + (label->val.tag == VALUE_STRING ? label->val.len : 0);
}

static int
by_length(const void *a, const void *b)
{
	const struct value_pair *x = a, *y = b;

	if (label_bytes(x) != label_bytes(y))
		return label_bytes(x) < label_bytes(y) ? -1 : 1;
	return str_cmp(value_str(x->key), value_str(y->key));
}

struct resource_labels
resource_labels_merge(struct arena *arena, struct value resource)
{
	struct value own = wire_get(wire_get(resource, "metadata"), "labels");
	struct value stated = wire_get(wire_get(resource, "spec"), "labels");
	struct resource_labels result = { .labels = stated };
	VEC(struct value_pair) kept = { 0 };
	struct value_pair *sorted;
	size_t bytes = 0;

	/* The controllers report a malformed spec. */
	if (own.tag != VALUE_OBJECT || own.len == 0 ||
	    (value_defined(stated) && stated.tag != VALUE_OBJECT))
		return result;
	result.overridden.items = arena_array(arena, own.len, sizeof(struct str));
	result.omitted.items = arena_array(arena, own.len, sizeof(struct str));
	for (uint32_t i = 0; value_defined(stated) && i < stated.len; i++) {
		struct value_pair label = stated.pairs[i];
		struct value replacement = value_get(own, label.key);

		if (value_defined(replacement) && !value_eq(replacement, label.val)) {
			result.overridden.items[result.overridden.n++] = value_str(label.key);
			label.val = replacement;
		}
		bytes += label_bytes(&label);
		avec_push(arena, &kept, label);
	}
	sorted = arena_memdup(arena, own.pairs, own.len * sizeof(*sorted));
	qsort(sorted, own.len, sizeof(*sorted), by_length);
	for (const struct value_pair *label = sorted; label < sorted + own.len; label++) {
		if (value_defined(value_get(stated, label->key)))
			continue;
		bytes += label_bytes(label);
		if (kept.n < SPEC_LABELS_MAX && bytes <= RESOURCE_LABEL_BYTES_MAX)
			avec_push(arena, &kept, *label);
		else
			result.omitted.items[result.omitted.n++] = value_str(label->key);
	}
	result.labels = value_object_from(kept.items, kept.n);
	return result;
}
