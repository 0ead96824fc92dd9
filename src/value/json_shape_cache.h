/* Shape cache (hidden classes) that predicts object keys in the JSON parser.
 * Private to src/value.
 *
 * Objects with the same keys recur within and across documents. Their keys are
 * stored in a per-arena trie: a step is a key's source text, including quotes
 * and colon, and links to the keys that followed it. Matching a step avoids
 * scanning the key, and matching a whole object yields its sort order without
 * comparisons.
 *
 * The cache affects neither the result nor the arena usage. Its size is fixed,
 * and so is the cost of a miss. */
#pragma once

#include "value/json_scan.h"
#include "value/value.h"

enum {
	SHAPE_TEXT = JSON_SAME, /* most source bytes per step */
	SHAPE_KEYS = SHAPE_TEXT, /* most keys in a cached sort order */
	SHAPE_STEPS = 512,
	SHAPE_FIRSTS_BITS = 7,
	SHAPE_OTHERS = 8, /* alternatives tried per key */
	/* Many arenas parse only one text, so a first text shorter than this is
	 * not cached. */
	SHAPE_WORTH = 2048,
	/* The full cache is flushed after this many failed insertions. */
	SHAPE_MISSES = 4 * SHAPE_STEPS,
};

struct shape_step {
	union {
		char text[SHAPE_TEXT];
		uint8_t order[SHAPE_KEYS]; /* for a slot that `end` points to */
	};
	struct shape_step *next; /* most recent successor */
	struct shape_step *other; /* next alternative at this position */
	/* Sort permutation of the members of an object that ends here, or NULL if unknown. */
	const uint8_t *end;
	uint32_t bits; /* one bit per byte of `text` */
	uint8_t len, key_len;
};

/* The cache lives in the arena's JSON hints. Everything before `steps` starts
 * zeroed. */
struct shapes {
	struct shape_step *firsts[1 << SHAPE_FIRSTS_BITS];
	uint32_t n, misses;
	bool used; /* the arena has parsed a text before */
	struct shape_step steps[SHAPE_STEPS];
};
_Static_assert(offsetof(struct shapes, steps) <= ARENA_HINT_BYTES,
    "everything but the steps must be zeroed");
_Static_assert(sizeof(struct shapes) <= ARENA_JSON_HINT_BYTES,
    "the cache must fit in the arena's hints");

/* Returns the bucket for an object whose first key is at `p`. Only four bytes
 * are hashed, because the bytes after a short key vary. */
static inline struct shape_step **
shapes_first(struct shapes *shapes, const char *p)
{
	uint32_t begin;

	memcpy(&begin, p, sizeof(begin));
	return &shapes->firsts[begin * 0x9e3779b1u >> (32 - SHAPE_FIRSTS_BITS)];
}

/* Returns true if the text at `p` matches the step. */
static inline bool
shape_step_is_at(const struct shape_step *step, const char *p)
{
	return json_same(p, step->text, step->bits);
}

/* Searches the alternatives at `link` for a match at `p` and moves it to the
 * front. Returns NULL if none matches. */
static inline struct shape_step *
shape_step_find(struct shape_step **link, const char *p)
{
	struct shape_step **at = link;

	for (unsigned i = 0; *at != NULL && i < SHAPE_OTHERS; i++) {
		struct shape_step *step = *at;

		if (shape_step_is_at(step, p)) {
			*at = step->other;
			step->other = *link;
			return *link = step;
		}
		at = &step->other;
	}
	return NULL;
}

/* Allocates a step, or returns NULL if the cache is full. */
static inline struct shape_step *
shapes_add(struct shapes *shapes)
{
	if (shapes->n < SHAPE_STEPS)
		return &shapes->steps[shapes->n++];
	shapes->misses++;
	return NULL;
}

/* Flushes the cache after SHAPE_MISSES failed insertions. Returns true if it did. */
static inline bool
shapes_expire(struct shapes *shapes)
{
	if (shapes->misses < SHAPE_MISSES)
		return false;
	memset(shapes, 0, offsetof(struct shapes, used));
	return true;
}
