/* Multi-key rule indexing by bitmap intersection, for policies in which no
 * single document is selective, such as one rule per method, resource and role.
 *
 * Each document has its own index. Its candidates form a bitmap with one bit
 * per block, and only blocks in all bitmaps can match. Long lists also have a
 * precomputed bitmap, which at most doubles their memory; short lists are
 * converted on demand. A lookup costs a few instructions per document and 64
 * blocks. */
#include <stdlib.h>

#include "rego/bytecode/rule_index.h"

enum { WORD = 64 }; /* Bits. */

/* A SIMD vector of two words. */
typedef uint64_t pair __attribute__((vector_size(16)));

static size_t
bitmap_len(const struct code_index *index)
{
	return (index->n + 2 * WORD - 1) / (2 * WORD);
}

static void
add_blocks(pair *set, const uint32_t *list)
{
	for (; *list != INDEX_END; list++)
		set[*list / (2 * WORD)][*list / WORD % 2] |= UINT64_C(1) << *list % WORD;
}

static int
by_list(const void *a, const void *b)
{
	const struct index_set *x = a, *y = b;

	return ((uintptr_t)x->list > (uintptr_t)y->list) -
	    ((uintptr_t)x->list < (uintptr_t)y->list);
}

/* Precomputes the bitmap of a list if it is long. Returns the list's length. */
static size_t
keep_if_long(struct code_index *index, const uint32_t *list, struct arena *arena)
{
	size_t n = 0;
	pair *set;

	while (list[n] != INDEX_END)
		n++;
	if (n < 2 * bitmap_len(index))
		return n;
	set = arena_zalloc(arena, bitmap_len(index) * sizeof(*set));
	add_blocks(set, list);
	avec_push(arena, &index->sets, ((struct index_set){ list, set }));
	return n;
}

void
multi_index_prepare(struct code_index *index, struct arena *arena)
{
	keep_if_long(index, index->others, arena);
	for (size_t at = 0; at < index->n_lists; at++)
		at += keep_if_long(index, &index->lists[at], arena);
	if (index->sets.n > 0)
		qsort(index->sets.items, index->sets.n, sizeof(*index->sets.items), by_list);
}

/* Returns the precomputed bitmap of a list, or NULL. */
static const pair *
find_bitmap(const struct code_index *index, const uint32_t *list)
{
	const struct index_set key = { list };
	const struct index_set *found = index->sets.n == 0 ?
	    NULL :
	    bsearch(&key, index->sets.items, index->sets.n, sizeof(key), by_list);

	return found != NULL ? found->bits : NULL;
}

/* Returns the union of the lists as a bitmap, which may be built in `scratch`. */
static const pair *
bitmap_union(const struct code_index *index, const struct index_lists *lists, pair *scratch)
{
	const pair *set = lists->at[1] == NULL ? find_bitmap(index, lists->at[0]) : NULL;
	size_t n = bitmap_len(index);

	if (set != NULL)
		return set;
	memset(scratch, 0, n * sizeof(*scratch));
	for (unsigned i = 0; i < INDEX_LISTS && lists->at[i] != NULL; i++) {
		set = find_bitmap(index, lists->at[i]);
		if (set == NULL)
			add_blocks(scratch, lists->at[i]);
		for (size_t k = 0; set != NULL && k < n; k++)
			scratch[k] |= set[k];
	}
	return scratch;
}

/* Replaces the lists with the blocks in the bitmap, unless there are too many. */
static void
bitmap_to_list(const pair *set, size_t n, struct index_lists *lists)
{
	unsigned n_blocks = 0;

	for (size_t i = 0; i < n; i++) {
		if (LIKELY((set[i][0] | set[i][1]) == 0))
			continue;
		for (unsigned half = 0; half < 2; half++)
			for (uint64_t bits = set[i][half]; bits != 0; bits &= bits - 1) {
				if (n_blocks == INDEX_FEW - 1)
					return;
				lists->few[n_blocks++] = (uint32_t)((2 * i + half) * WORD) +
				    (uint32_t)__builtin_ctzll(bits);
			}
	}
	lists->few[n_blocks] = INDEX_END;
	index_lists_set(lists->few, lists);
}

bool
multi_index_is_worthwhile(const struct index_lists *lists)
{
	unsigned n = 0;

	for (unsigned i = 0; i < INDEX_LISTS && lists->at[i] != NULL; i++)
		for (const uint32_t *block = lists->at[i]; *block != INDEX_END; block++)
			if (++n == MULTI_INDEX_CANDIDATES_MIN)
				return true;
	return false;
}

void
multi_index_intersect(const struct code_index *index, const struct value *values,
    struct index_lists *lists)
{
	pair all[MULTI_INDEX_BLOCKS_MAX / (2 * WORD)], scratch[ARRAY_LEN(all)];
	const pair *left = bitmap_union(index, lists, all);
	size_t n = bitmap_len(index);

	for (uint32_t i = 0; i < index->n_secondary; i++) {
		const struct code_index *secondary = &index->secondary[i];
		struct index_lists own;
		const pair *set;

		index_find(secondary, values[i], &own);
		if (own.at[0] == secondary->all)
			continue;
		set = bitmap_union(secondary, &own, scratch);
		for (size_t k = 0; k < n; k++)
			all[k] = left[k] & set[k];
		left = all;
	}
	bitmap_to_list(left, n, lists);
}
