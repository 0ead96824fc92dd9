/* Inside of value/: the shapes of objects that an arena has seen in JSON texts.
 *
 * Objects of one shape come again and again, in one text and in the next. Their keys
 * are kept as a tree: a step is a key as it was written, with its quotes and its colon,
 * and leads to those that have followed it. Who finds the text of a step has its key
 * without looking for the end; who comes to the end of an object by steps alone has the
 * order of its keys without comparing any.
 *
 * What is read is the same with any shapes or none, and so is what it takes of the
 * arena. Their room is fixed, and so is the work for a key that is none of them. */
#pragma once

#include "value/json_scan.h"
#include "value/value.h"

enum {
	SHAPE_TEXT = JSON_SAME, /* bytes of a step at most */
	SHAPE_KEYS = SHAPE_TEXT, /* of an object whose order is kept */
	SHAPE_STEPS = 512,
	SHAPE_FIRSTS_BITS = 7,
	SHAPE_OTHERS = 8, /* steps that are tried for one key */
	/* Many an arena has one text only; nothing is learnt of a first one that has
	 * fewer bytes. */
	SHAPE_WORTH = 2048,
	/* Keys that find no room, until all is forgotten to make some. */
	SHAPE_MISSES = 4 * SHAPE_STEPS,
};

struct shape_step {
	union {
		char text[SHAPE_TEXT];
		uint8_t order[SHAPE_KEYS]; /* of one that is no key: see `end` */
	};
	struct shape_step *next; /* what has followed last */
	struct shape_step *other; /* what stood in its place before */
	/* Of an object that ends here: for each of its sorted members, which one it is
	 * of those in the text that are wanted. NULL = not known. */
	const uint8_t *end;
	uint64_t stamp; /* of the parts that are wanted of its object; 0 = all */
	uint32_t bits; /* one for each byte of the text */
	uint16_t part; /* which of those parts it is */
	uint8_t len, key_len;
	bool unwanted;
};

/* They are the hints of an arena: zeroed up to the steps. */
struct shapes {
	struct shape_step *firsts[1 << SHAPE_FIRSTS_BITS];
	uint32_t n, misses;
	bool used; /* for a text before */
	struct shape_step steps[SHAPE_STEPS];
};
_Static_assert(offsetof(struct shapes, steps) <= ARENA_HINT_BYTES,
    "all but the steps is zeroed");
_Static_assert(sizeof(struct shapes) <= ARENA_JSON_HINT_BYTES,
    "shapes are hints of the arena");

/* Where the steps are that begin an object whose first key stands at `p`. What is
 * behind a short key is different each time, so only four bytes count. */
static inline struct shape_step **
shapes_first(struct shapes *shapes, const char *p, uint64_t stamp)
{
	uint32_t begin;

	memcpy(&begin, p, sizeof(begin));
	begin ^= (uint32_t)stamp;
	return &shapes->firsts[begin * 0x9e3779b1u >> (32 - SHAPE_FIRSTS_BITS)];
}

static inline bool
shape_step_is_at(const struct shape_step *step, const char *p)
{
	return json_same(p, step->text, step->bits);
}

/* The step at `link`, or one of the others there, that stands at `p`; it is the first
 * one afterwards. NULL where there is none. */
static inline struct shape_step *
shape_step_find(struct shape_step **link, const char *p, uint64_t stamp)
{
	struct shape_step **at = link;

	for (unsigned i = 0; *at != NULL && i < SHAPE_OTHERS; i++) {
		struct shape_step *step = *at;

		if (step->stamp == stamp && shape_step_is_at(step, p)) {
			*at = step->other;
			step->other = *link;
			return *link = step;
		}
		at = &step->other;
	}
	return NULL;
}

/* Room for a step, or NULL. */
static inline struct shape_step *
shapes_add(struct shapes *shapes)
{
	if (shapes->n < SHAPE_STEPS)
		return &shapes->steps[shapes->n++];
	shapes->misses++;
	return NULL;
}

/* Forgets all of them where that is due; true if so. */
static inline bool
shapes_expire(struct shapes *shapes)
{
	if (shapes->misses < SHAPE_MISSES)
		return false;
	memset(shapes, 0, offsetof(struct shapes, used));
	return true;
}
