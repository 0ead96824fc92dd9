/* Indexes by several documents, where one alone leaves many blocks: rules for each method
 * and resource and role.
 *
 * Each document has an index of its own. What its lists have is a set, a bit for each block,
 * and those may hold that are in all sets. Long lists are kept as such sets, too, which takes
 * no more than twice their memory; of short ones the bits are set as they are needed. So the
 * time is that of a few instructions for each document and 64 blocks. */
#include <stdlib.h>

#include "rego/bytecode/index.h"

enum { WORD = 64 }; /* bits */

/* Two words, which processors have instructions for. */
typedef uint64_t pair __attribute__((vector_size(16)));

static size_t
pairs_of(const struct code_index *index)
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

/* Returns its length. */
static size_t
keep_if_long(struct code_index *index, const uint32_t *list, struct arena *arena)
{
	size_t n = 0;
	pair *set;

	while (list[n] != INDEX_END)
		n++;
	if (n < 2 * pairs_of(index))
		return n;
	set = arena_zalloc(arena, pairs_of(index) * sizeof(*set));
	add_blocks(set, list);
	avec_push(arena, &index->sets, ((struct index_set){ list, set }));
	return n;
}

void
sieve_prepare(struct code_index *index, struct arena *arena)
{
	keep_if_long(index, index->others, arena);
	for (size_t at = 0; at < index->n_lists; at++)
		at += keep_if_long(index, &index->lists[at], arena);
	if (index->sets.n > 0)
		qsort(index->sets.items, index->sets.n, sizeof(*index->sets.items), by_list);
}

/* NULL where it is not kept as one. */
static const pair *
set_of(const struct code_index *index, const uint32_t *list)
{
	const struct index_set key = { list };
	const struct index_set *found = index->sets.n == 0 ? NULL :
	    bsearch(&key, index->sets.items, index->sets.n, sizeof(key), by_list);

	return found != NULL ? found->bits : NULL;
}

/* The blocks of all lists, which may be made in `room`. */
static const pair *
unite(const struct code_index *index, const struct index_lists *lists, pair *room)
{
	const pair *set = lists->at[1] == NULL ? set_of(index, lists->at[0]) : NULL;
	size_t n = pairs_of(index);

	if (set != NULL)
		return set;
	memset(room, 0, n * sizeof(*room));
	for (unsigned i = 0; i < INDEX_LISTS && lists->at[i] != NULL; i++) {
		set = set_of(index, lists->at[i]);
		if (set == NULL)
			add_blocks(room, lists->at[i]);
		for (size_t k = 0; set != NULL && k < n; k++)
			room[k] |= set[k];
	}
	return room;
}

/* Makes them the only list, unless they are too many for that. */
static void
take_few(const pair *set, size_t n, struct index_lists *lists)
{
	unsigned taken = 0;

	for (size_t i = 0; i < n; i++) {
		if (LIKELY((set[i][0] | set[i][1]) == 0))
			continue;
		for (unsigned half = 0; half < 2; half++)
			for (uint64_t bits = set[i][half]; bits != 0; bits &= bits - 1) {
				if (taken == INDEX_FEW - 1)
					return;
				lists->few[taken++] = (uint32_t)((2 * i + half) * WORD) +
				    (uint32_t)__builtin_ctzll(bits);
			}
	}
	lists->few[taken] = INDEX_END;
	index_lead_to(lists->few, lists);
}

bool
sieve_pays(const struct index_lists *lists)
{
	unsigned n = 0;

	for (unsigned i = 0; i < INDEX_LISTS && lists->at[i] != NULL; i++)
		for (const uint32_t *block = lists->at[i]; *block != INDEX_END; block++)
			if (++n == SIEVE_CROWD)
				return true;
	return false;
}

void
sieve_sift(const struct code_index *index, const struct value *values,
    struct index_lists *lists)
{
	pair all[SIEVE_BLOCKS_MAX / (2 * WORD)], room[ARRAY_LEN(all)];
	const pair *left = unite(index, lists, all);
	size_t n = pairs_of(index);

	for (uint32_t i = 0; i < index->n_sieves; i++) {
		const struct code_index *sieve = &index->sieves[i];
		struct index_lists own;
		const pair *set;

		index_find(sieve, values[i], &own);
		if (own.at[0] == sieve->all)
			continue;
		set = unite(sieve, &own, room);
		for (size_t k = 0; k < n; k++)
			all[k] = left[k] & set[k];
		left = all;
	}
	take_few(left, n, lists);
}
