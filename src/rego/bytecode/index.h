/* Which rules of a function may hold: found by a document that their bodies ask
 * about, so that the others need not begin.
 *
 * Bodies stand in the function as blocks, one behind the other. Of each, the first
 * statements are read, as long as they can neither err nor be noticed. Where many
 * compare the same path of the input or of data, or the same argument, with
 * constants, it decides: the constants are in tables, and what it is leads to lists
 * of blocks, which then run in their order. A rule may be tried in vain, for the
 * block compares again; none is left out that might hold, or might err. Where the blocks
 * ask for different keys of one object instead, those that it has decide. Where
 * one document leaves many, others are asked too: see sieve.c.
 *
 * Of thousands of rules little is in the nearest caches, so the time is that of the
 * lines which are read one after the other. A table has hashes instead of constants,
 * and a list of one block stands in its entry: that is one line. A number is first
 * found in a table by its size, which makes two. The code of a rule and its constants
 * would be four more; so a rule that says no more than a row of a table would, a constant
 * for a condition on the document, is one line too, which is read instead. */
#pragma once

#include "rego/plan/ir.h"

enum {
	INDEX_MIN = 8, /* blocks for which an index pays */
	INDEX_KEYS_MIN = 32, /* keys, likewise: each of an object is looked for */
	INDEX_LISTS = 8, /* that one value leads to */
	INDEX_BULK_MAX = 64, /* of a value that is looked for */
	INDEX_FEW = 32, /* blocks that sieves may leave, with the end of their list */

	SIEVES_MAX = 5, /* documents besides the first */
	SIEVE_BLOCKS_MIN = 32,
	SIEVE_BLOCKS_MAX = 1 << 16,
	SIEVE_CROWD = 6, /* blocks that the first leaves, from which on they pay */
};
#define INDEX_END UINT32_MAX /* of a list */

/* Blocks, up to INDEX_END: here if they are one or none, else elsewhere. */
struct index_list {
	uint32_t first; /* or where they stand in `lists` of the index */
	uint32_t second; /* INDEX_END, unless they do */
};

/* Blocks by the hash of a constant. */
struct index_entry {
	uint32_t check; /* one half of it; the other says where it stands */
	struct index_list blocks; /* none = free */
};
struct index_table {
	struct index_entry *entries;
	uint32_t mask; /* entries, less one */
};

/* The blocks that hold between the bound before and this one, and for this one. */
struct index_bound {
	struct value v;
	struct index_list blocks[2];
};

/* Bounds that are all numbers, by equal stretches from the least to the greatest. */
struct index_scale {
	double least, factor;
	/* Of each, the first of `width` bounds that have all of its own among them.
	 * NULL = there is no scale. */
	const uint32_t *firsts;
	uint32_t last, width;
};

/* Texts that the document begins or ends with, by their lengths. */
struct index_affixes {
	struct index_table table;
	const uint32_t *lengths;
	uint32_t n; /* 0 = there are none */
};

/* How a document has to be for a block to hold. EQUAL is one of several where it
 * is looked for in a collection. */
enum index_test {
	INDEX_EQUAL,
	INDEX_BEGINS,
	INDEX_ENDS,
	INDEX_ABOVE,
	INDEX_FROM,
	INDEX_BELOW,
	INDEX_UP_TO,
};

enum { INDEX_ROW_TEXT = 24 };

/* All that a block says. */
struct index_row {
	struct value result; /* undefined = it is no row */
	struct value key; /* of the tests that are no orders */
	int32_t target; /* the local that gets the result; -1 = it is returned */
	uint8_t test; /* enum index_test */
	char stop; /* what must not follow the beginning, or NUL */
	char text[INDEX_ROW_TEXT]; /* of the key, if it fits */
};
_Static_assert(sizeof(struct index_row) == ARENA_LINE, "a row is one line");

/* A long list, with a bit for each block. */
struct index_set {
	const uint32_t *list;
	const void *bits;
};

struct code_index {
	const struct ir_stmt *path; /* of the document; NULL = an argument */
	ir_operand argument;
	bool by_keys; /* `equal` has keys that the document must have */
	uint32_t first, n; /* statements of the function's body */
	const uint32_t *all; /* blocks */
	const uint32_t *others; /* those that do not compare it */
	uint32_t n_others;
	struct index_table equal;
	struct index_affixes begins, ends;
	const struct index_bound *bounds; /* one more is above all */
	uint32_t n_bounds;
	bool integers; /* all of them are */
	struct index_scale scale;
	uint64_t seed; /* of the hashes */
	uint32_t *lists;
	size_t n_lists; /* numbers in all of them, with their ends */
	uint32_t longest; /* of those; 0 where none has several blocks */
	const struct index_row *rows; /* by block; NULL = none is one */
	int32_t *places; /* the instructions of the blocks, and behind them */
	const struct code_index *sieves; /* of the same blocks by other paths */
	uint32_t n_sieves;
	VEC(struct index_set) sets; /* by list; only where there are sieves, and of these */
};

/* The lists that a value leads to; the rest is NULL. */
struct index_lists {
	const uint32_t *at[INDEX_LISTS];
	uint32_t few[INDEX_FEW]; /* the one that sieves have left */
};

/* One step of the hashes by which indexes of rules, and of collections, find things. */
static inline uint64_t
index_mix(uint64_t hash, uint64_t more)
{
	hash = (hash ^ more) * UINT64_C(0x9e3779b97f4a7c15);
	return hash ^ hash >> 32;
}

/* What a path of a document is known by. */
void index_name_path(const struct ir_func *func, const struct ir_stmt *path,
    struct buf *out);

/* The index of a function's rules, in `arena`; NULL where none pays. */
struct code_index *index_make(const struct ir_func *func, struct arena *arena);

/* What the document's value, which may be undefined, leads to. */
void index_find(const struct code_index *index, struct value v,
    struct index_lists *ret);

/* The same; but where that is one row, which holds, it returns this, and the lists are
 * empty. Else NULL. */
const struct index_row *index_choose(const struct code_index *index,
    struct value v, struct index_lists *ret);

/* Gives an index that has sieves, or is one, its sets. */
void sieve_prepare(struct code_index *index, struct arena *arena);
/* Have they so many blocks that sieves pay? */
bool sieve_pays(const struct index_lists *lists);
/* Leaves of the lists what the documents of the sieves lead to as well, where that is few. */
void sieve_sift(const struct code_index *index, const struct value *values,
    struct index_lists *lists);

/* Makes it the only one of the lists; NULL leaves none. */
static inline void
index_lead_to(const uint32_t *list, struct index_lists *lists)
{
	memset(lists->at, 0, sizeof(lists->at));
	lists->at[0] = list;
}

/* The next block, or INDEX_END. */
static inline uint32_t
index_next(struct index_lists *lists)
{
	uint32_t next = INDEX_END;

	if (lists->at[0] != NULL && lists->at[1] == NULL) { /* mostly */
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
