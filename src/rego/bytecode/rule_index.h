/* Rule indexing: selects the rules of a function that can match a document, so
 * that the others are skipped.
 *
 * The rule bodies are consecutive blocks, and their leading conditions are
 * extracted as index_conditions.h describes. If many compare the same input path,
 * data path or argument with constants, the constants go into lookup tables
 * that map the document's value to lists of candidate blocks. Candidates run in
 * source order and repeat the comparison, so false positives are harmless. No
 * rule that could match or raise an error is skipped. If the blocks require
 * different keys of one object, its keys select them. If one document leaves
 * many candidates, secondary indexes narrow them down (multi_index.c).
 *
 * With thousands of rules, the time is dominated by dependent cache misses. A
 * table stores hashes instead of constants, and a single-block list inline, so
 * a lookup costs one cache line. A number is first mapped to a bucket, which
 * makes two. A rule's code and constants would cost four more, so a rule that
 * only maps a condition to a constant is stored as a one-line decision table
 * row. */
#pragma once

#include "rego/plan/ir.h"

enum {
	INDEX_MIN = 8, /* Blocks from which an index pays off. */
	/* The threshold for indexing by keys, each of which costs a lookup. */
	INDEX_KEYS_MIN = 32,
	INDEX_LISTS = 8, /* Candidate lists per value. */
	INDEX_VALUE_SIZE_MAX = 64, /* The largest value that is looked up. */
	INDEX_FEW = 32, /* Candidates after intersection, plus the terminator. */

	INDEX_SECONDARY_MAX = 5, /* Documents besides the first. */
	MULTI_INDEX_BLOCKS_MIN = 32,
	MULTI_INDEX_BLOCKS_MAX = 1 << 16,
	MULTI_INDEX_CANDIDATES_MIN = 6, /* Candidates from which intersection pays off. */
};
#define INDEX_END UINT32_MAX /* Terminates a block list. */

/* A list of blocks that ends with INDEX_END. Lists of up to one block are
 * stored inline. */
struct index_list {
	uint32_t first; /* The block, or an offset into the index's `lists`. */
	uint32_t second; /* INDEX_END if the list is inline. */
};

/* A hash table entry that maps a constant to blocks. */
struct index_entry {
	uint32_t check; /* The low half of the hash; the high half selects the bucket. */
	struct index_list blocks; /* Empty if the entry is free. */
};
struct index_table {
	struct index_entry *entries;
	uint32_t mask; /* The number of entries minus one. */
};

/* A range boundary, with the blocks for the values just below it and for the
 * value itself. */
struct index_bound {
	struct value v;
	struct index_list blocks[2];
};

/* Equal-width buckets over numeric bounds, for interpolation search. */
struct index_scale {
	double least, factor;
	/* Per bucket, the first of `width` bounds that include all bounds in
	 * the bucket. NULL if there are no buckets. */
	const uint32_t *firsts;
	uint32_t last, width;
};

/* The indexed prefixes or suffixes, and their distinct lengths. */
struct index_affixes {
	struct index_table table;
	const uint32_t *lengths;
	uint32_t n; /* The number of lengths; may be 0. */
};

/* The kind of condition that a block puts on a document. A membership test
 * becomes several EQUAL conditions. */
enum index_test {
	INDEX_EQUAL,
	INDEX_PREFIX,
	INDEX_ENDS,
	INDEX_ABOVE,
	INDEX_FROM,
	INDEX_BELOW,
	INDEX_UP_TO,
};

enum { INDEX_ROW_TEXT = 24 };

/* A decision table row: the complete effect of a block. */
struct index_row {
	struct value result; /* VALUE_UNDEF if the block is not a row. */
	struct value key; /* For equality and affix tests. */
	int32_t target; /* The local for the result; -1 returns it. */
	uint8_t test; /* enum index_test */
	char stop; /* A byte that must not follow the prefix, or NUL. */
	char text[INDEX_ROW_TEXT]; /* The key's text, if it fits. */
};
_Static_assert(sizeof(struct index_row) == ARENA_LINE, "a row must fill one cache line");

/* The bitmap form of a long block list. */
struct index_set {
	const uint32_t *list;
	const void *bits;
};

struct code_index {
	const struct ir_stmt *path; /* The document; NULL for an argument. */
	ir_operand argument;
	bool by_keys; /* `equal` holds keys that the document must have. */
	uint32_t first, n; /* The range of blocks in the function's body. */
	const uint32_t *all; /* The list of all blocks. */
	const uint32_t *others; /* Blocks with no condition on the document. */
	uint32_t n_others;
	struct index_table equal;
	struct index_affixes begins, ends;
	const struct index_bound *bounds; /* Followed by a sentinel above all values. */
	uint32_t n_bounds;
	bool integers; /* All bounds are integers. */
	struct index_scale scale;
	uint64_t seed; /* The hash seed. */
	uint32_t *lists;
	size_t n_lists; /* The used length of `lists`, with terminators. */
	uint32_t longest; /* The longest list; 0 if all are inline. */
	const struct index_row *rows; /* Per block; NULL if there are no rows. */
	int32_t *offsets; /* The first instruction of each block, then the end. */
	const struct code_index *secondary; /* Indexes of the same blocks by other paths. */
	uint32_t n_secondary;
	VEC(struct index_set) sets; /* Sorted by list; only for multi-key indexes. */
};

/* The candidate lists for a value. Unused entries are NULL. */
struct index_lists {
	const uint32_t *at[INDEX_LISTS];
	uint32_t few[INDEX_FEW]; /* Holds the result of an intersection. */
};

/* Mixes a word into a hash. Rule indexes and hash joins use it. */
static inline uint64_t
index_mix(uint64_t hash, uint64_t more)
{
	hash = (hash ^ more) * UINT64_C(0x9e3779b97f4a7c15);
	return hash ^ hash >> 32;
}

/* Replaces the contents of `out` with a unique name for a document path. */
void index_name_path(const struct ir_func *func, const struct ir_stmt *path, struct buf *out);

/* Builds the rule index of a function in `arena`. Returns NULL if an index
 * would not pay off. The index is immutable once code generation ends. */
struct code_index *index_build(const struct ir_func *func, struct arena *arena);

/* Finds the candidate lists for a document's value, which may be undefined. */
void index_find(const struct code_index *index, struct value v, struct index_lists *ret);

/* Finds the candidates like index_find(). If the only one is a matching row,
 * returns it and leaves the lists empty. Otherwise returns NULL. */
const struct index_row *index_choose(const struct code_index *index, struct value v,
    struct index_lists *ret);

/* Builds the bitmaps of a primary or secondary index in `arena`. */
void multi_index_prepare(struct code_index *index, struct arena *arena);
/* Returns true if the lists have enough candidates to justify an intersection. */
bool multi_index_is_worthwhile(const struct index_lists *lists);
/* Intersects the candidates with those of the secondary indexes, whose document
 * values are `values`. Leaves the lists unchanged if too many remain. */
void multi_index_intersect(const struct code_index *index, const struct value *values,
    struct index_lists *lists);

/* Replaces the candidates with one list, or with none if it is NULL. */
static inline void
index_lists_set(const uint32_t *list, struct index_lists *lists)
{
	memset(lists->at, 0, sizeof(lists->at));
	lists->at[0] = list;
}

/* Removes and returns the lowest candidate block, or INDEX_END. */
static inline uint32_t
index_next(struct index_lists *lists)
{
	uint32_t next = INDEX_END;

	if (lists->at[0] != NULL && lists->at[1] == NULL) { /* The common case. */
		next = *lists->at[0];
		lists->at[0] += next != INDEX_END;
		return next;
	}
	for (unsigned i = 0; i < INDEX_LISTS && lists->at[i] != NULL; i++)
		next = MIN(next, *lists->at[i]);
	for (unsigned i = 0; i < INDEX_LISTS && lists->at[i] != NULL; i++)
		lists->at[i] += *lists->at[i] == next && next != INDEX_END;
	return next;
}
