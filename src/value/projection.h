/* Projection pushdown: decodes only the parts of a document that will be used,
 * and validates the rest.
 *
 * A projection is a tree, in which NULL selects a whole value. Under any other
 * node, scalars and sets are kept whole, an object keeps its selected members,
 * and an array keeps all of its elements or none. A decoder may return more
 * than was selected.
 *
 * A member can have a slot: an array index where the decoder also stores its
 * value, which saves a lookup. The slot holds VALUE_MISSING if the member is
 * absent. Any other undefined value means that the decoder did not locate the
 * member. */
#pragma once

#include "value/value.h"

enum {
	PROJECTION_MEMBERS_MAX = UINT16_MAX, /* members per node */
	VALUE_NO_SLOT = 0, /* this slot is never written */
	VALUE_SLOTS = UINT8_MAX + 1,
};

#define VALUE_MISSING ((struct value){ .tag = VALUE_UNDEFINED, .len = 1 })

/* Returns true if the slot value `v` marks an absent member. */
static inline bool
value_is_missing(struct value v)
{
	return !value_defined(v) && v.len == VALUE_MISSING.len;
}

struct projection_member {
	struct str key;
	const struct projection *parts; /* projection of the member's value */
	uint8_t slot; /* used only if the parent member has a slot */
};

struct projection {
	/* Sorted by key. A final keyless entry applies to all other object
	 * members and to array elements. */
	const struct projection_member *members;
	uint32_t n;
	bool others; /* whether that final entry is selected */
	uint64_t stamp; /* nonzero hash of the keys and `others` */
};

/* Creates a node in `arena`. Copies the `n` members, whose keys must be
 * distinct, and borrows their subtrees. `others` is NULL to drop unnamed
 * members. */
const struct projection *projection_new(struct arena *arena,
    const struct projection_member *members, size_t n, const struct projection_member *others);
/* Returns the index of the member with this key, or `n` if there is none. */
uint32_t projection_find(const struct projection *parts, struct str key);

/* Works like value_from_json() with a projection. It accepts the same input and
 * reports the same errors, but needs less of the arena's budget. The result
 * does not borrow from `parts`. `ret_slots` may be NULL; only slots named in
 * the projection are written. */
MUST_CHECK enum err projection_from_json(struct arena *arena, struct str text,
    const struct json_limits *limits, const struct projection *parts, struct value *ret,
    struct value *ret_slots, struct diag *diag);

/* Fills the slots from `v`, which must contain only projected members. For
 * VALUE_UNDEF, the slots are marked unknown. For use by decoders. */
void projection_fill_slots(const struct projection *parts, const struct value *v,
    struct value *slots);
