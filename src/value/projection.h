/* Reading only the parts of a document that somebody will look at; the rest is
 * validated and passed over. A door of its own: few have such wishes.
 *
 * Parts are a tree, and NULL stands for all of a value. Of any other a scalar is as it
 * is, and so is a set; an object has those of its members that are wanted, an array all
 * of its elements or none. A reader may give more than that, up to the whole.
 *
 * A member may have a slot: a number in an array where readers put its value, too, so that
 * nobody has to look for it. It has VALUE_MISSING where there is no such member; any other
 * undefined one says nothing, since the reader did not know where the member stands. */
#pragma once

#include "value/value.h"

enum {
	VALUE_PARTS_MAX = UINT16_MAX, /* members that one node names */
	VALUE_NO_SLOT = 0, /* is never written */
	VALUE_SLOTS = UINT8_MAX + 1,
};

#define VALUE_MISSING ((struct value){ .tag = VALUE_UNDEFINED, .len = 1 })

static inline bool
value_is_missing(struct value v)
{
	return !value_defined(v) && v.len == VALUE_MISSING.len;
}

struct value_part {
	struct str key;
	const struct value_parts *parts; /* of its value */
	uint8_t slot; /* only below members that have one */
};

struct value_parts {
	/* By key. One more follows them, without a key: for all other members of an
	 * object, and for the elements of an array. */
	const struct value_part *members;
	uint32_t n;
	bool others; /* these are wanted, too */
	uint64_t stamp; /* the same only where keys and `others` are; never 0 */
};

/* A node in `arena`, which copies its `n` members, whose keys differ, but borrows what
 * is below them. `others` is NULL where no others are wanted. */
const struct value_parts *value_parts_new(struct arena *arena,
    const struct value_part *members, size_t n,
    const struct value_part *others);
/* Which of the members has this key; `n` for the others. */
uint32_t value_parts_find(const struct value_parts *parts, struct str key);

/* As value_from_json() and value_from_msgpack(): they accept the same and have the same
 * errors, but for what the arena has room for. The value borrows nothing of `parts`. Of
 * `ret_slots`, which may be NULL, they write those that the parts name, and no others. */
MUST_CHECK enum err value_parts_from_json(struct arena *arena, struct str text,
    const struct json_limits *limits, const struct value_parts *parts,
    struct value *ret, struct value *ret_slots, struct diag *diag);
MUST_CHECK enum err value_parts_from_msgpack(struct arena *arena,
    struct str bytes, const struct msgpack_limits *limits,
    const struct value_parts *parts, struct value *ret, struct value *ret_slots,
    struct diag *diag);

/* For readers: writes the slots. `v` has no more than the parts; of VALUE_UNDEF they
 * say nothing. */
void value_parts_place(const struct value_parts *parts, const struct value *v,
    struct value *slots);
