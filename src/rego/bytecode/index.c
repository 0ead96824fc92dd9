/* Indexes of rules: made when a policy is compiled, never changed. */
#include "rego/bytecode/index.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>

#include "rego/bytecode/conditions.h"

enum {
	SPREAD = 16, /* entries for each range that all lists may have */
	SPARSE = 4, /* entries of a table for each constant, at least */
};

/* -- tables ----------------------------------------------------------------- */

/* A list with room for `n` blocks, which is empty. */
static uint32_t *
new_list(struct arena *arena, size_t n)
{
	uint32_t *list = arena_array(arena, n + 1, sizeof(*list));

	for (size_t i = 0; i <= n; i++)
		list[i] = INDEX_END;
	return list;
}

/* A block for the list at `list`. */
struct listed {
	struct index_list *list;
	uint32_t block;
};

/* An index that is being made. */
struct filling {
	struct code_index *index;
	struct arena *arena;
	VEC(struct listed) listed; /* heap; those of one list in their order */
};

static const struct index_list no_blocks = { INDEX_END, INDEX_END };

/* Until make_lists(), a list of several has the last one, and how many they are. */
static void
list_add(struct filling *f, struct index_list *list, uint32_t block)
{
	/* A block may ask for one value several times. */
	if (list->first == block)
		return;
	if (list->first != INDEX_END)
		list->second = list->second == INDEX_END ? 2 : list->second + 1;
	list->first = block;
	vec_push(&f->listed, ((struct listed){ list, block }));
}

/* Gives the lists of several blocks their room, and fills it from the end. */
static void
make_lists(struct filling *f)
{
	uint32_t *lists, used = 0;
	size_t n = 0;

	for (size_t i = 0; i < f->listed.n; i++)
		n += f->listed.items[i].list->second != INDEX_END;
	lists = f->index->lists = new_list(f->arena, n + n / 2);
	for (size_t i = f->listed.n; i-- > 0;) {
		struct index_list *list = f->listed.items[i].list;

		if (list->second == INDEX_END)
			continue;
		if (list->second != 0) {
			used += list->second + 1;
			f->index->longest = MAX(f->index->longest, list->second);
			*list = (struct index_list){ used - 1, 0 };
		}
		lists[--list->first] = f->listed.items[i].block;
	}
	f->index->n_lists = used;
}

/* Nobody but the policy chooses what stands in a table, so this can be simpler than
 * hash_bytes(). The last piece overlaps the one before. */
static inline uint64_t
hash_text(uint64_t seed, const char *p, size_t len)
{
	uint64_t hash = seed + len, x = 0;
	uint32_t first, last;

	if (len >= sizeof(x)) {
		for (size_t i = 0; i + sizeof(x) < len; i += sizeof(x)) {
			memcpy(&x, p + i, sizeof(x));
			hash = index_mix(index_mix(hash, x), seed);
		}
		memcpy(&x, p + len - sizeof(x), sizeof(x));
	} else if (len >= sizeof(first)) {
		memcpy(&first, p, sizeof(first));
		memcpy(&last, p + len - sizeof(last), sizeof(last));
		x = (uint64_t)last << 32 | first;
	} else {
		for (size_t i = 0; i < len; i++)
			x = x << 8 | (unsigned char)p[i];
	}
	return index_mix(index_mix(hash, x), seed * (2 * len + 1));
}

static inline uint64_t
hash_value(uint64_t seed, struct value v)
{
	int64_t i = v.i;

	if (v.tag == VALUE_STRING)
		return hash_text(seed, v.text, v.len);
	if (v.tag == VALUE_INT || value_to_int64(v, &i))
		return index_mix(index_mix(seed, (uint64_t)i), 0);
	return value_hash(v);
}

/* Where the hash is, or would be. */
static inline struct index_entry *
find_entry(const struct index_table *table, uint64_t hash)
{
	uint32_t at = (uint32_t)(hash >> 32) & table->mask;

	while (table->entries[at].check != (uint32_t)hash &&
	    table->entries[at].blocks.first != INDEX_END)
		at = (at + 1) & table->mask;
	return &table->entries[at];
}

/* Blocks by the values of `n` conditions, which are in the order of blocks. */
static struct index_table
make_table(struct filling *f, const struct condition *conditions, size_t n)
{
	struct index_table table = { .mask = 1 };

	while (table.mask < SPARSE * n)
		table.mask = 2 * table.mask + 1;
	table.entries = arena_array(f->arena, table.mask + 1,
	    sizeof(*table.entries));
	for (uint32_t i = 0; i <= table.mask; i++)
		table.entries[i] = (struct index_entry){ .blocks = no_blocks };
	for (size_t i = 0; i < n; i++) {
		uint64_t hash = hash_value(f->index->seed, conditions[i].value);
		struct index_entry *entry = find_entry(&table, hash);

		entry->check = (uint32_t)hash;
		list_add(f, &entry->blocks, conditions[i].block);
	}
	return table;
}

static int
compare_lengths(const void *a, const void *b)
{
	const uint32_t *x = a, *y = b;

	return (*x > *y) - (*x < *y);
}

static struct index_affixes
make_affixes(struct filling *f, const struct condition *conditions, size_t n)
{
	uint32_t *lengths = arena_array(f->arena, n, sizeof(*lengths));
	struct index_affixes affixes = { .lengths = lengths };

	if (n == 0)
		return affixes;
	for (size_t i = 0; i < n; i++)
		lengths[i] = conditions[i].value.len;
	qsort(lengths, n, sizeof(*lengths), compare_lengths);
	for (size_t i = 0; i < n; i++)
		if (i == 0 || lengths[i] != lengths[affixes.n - 1])
			lengths[affixes.n++] = lengths[i];
	affixes.table = make_table(f, conditions, n);
	return affixes;
}

/* -- ranges ----------------------------------------------------------------- */

/* The stretch of a scale in which a number is; no greater number is in one before. */
static inline uint32_t
find_stretch(const struct index_scale *scale, struct value v)
{
	double d = v.tag == VALUE_INT ? (double)v.i : value_to_double(v);

	d = (d - scale->least) * scale->factor;
	d = d > 0 ? d : 0;
	return (uint32_t)(d < scale->last ? d : scale->last);
}

/* As find_place(), among `n` integers from `from` on: nobody could foresee which half it
 * is, so that there are no branches to go wrong. */
static inline uint32_t
find_integer(const struct index_bound *bounds, uint32_t from, uint32_t n,
    int64_t v)
{
	while (n > 1) {
		uint32_t half = n / 2;

		from += half & -(uint32_t)(bounds[from + half - 1].v.i < v);
		n -= half;
	}
	return 2 * from + (bounds[from].v.i <= v) + (bounds[from].v.i < v);
}

/* Where a value stands among the bounds: 2 i + 1 is the i-th of them, and the even
 * numbers are what lies between. */
static inline uint32_t
find_place(const struct code_index *index, struct value v)
{
	const struct index_bound *bounds = index->bounds;
	uint32_t low = 0, high = index->n_bounds;

	if (index->scale.firsts != NULL && value_is_number(v)) {
		low = index->scale.firsts[find_stretch(&index->scale, v)];
		high = low + index->scale.width;
	}
	if (index->integers && v.tag == VALUE_INT)
		return find_integer(bounds, low, high - low, v.i);
	while (low < high) {
		uint32_t middle = low + (high - low) / 2;
		int order = value_cmp(bounds[middle].v, v);

		if (order == 0)
			return 2 * middle + 1;
		if (order < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return 2 * low;
}

/* There are as many stretches as bounds. Where these crowd in a few, the search is as
 * long as it would be without. */
static struct index_scale
make_scale(struct arena *arena, const struct index_bound *bounds, uint32_t n)
{
	struct index_scale scale = { .last = n - 1 };
	uint32_t *firsts;

	if (n < 2 || !value_is_number(bounds[0].v) ||
	    !value_is_number(bounds[n - 1].v))
		return scale;
	scale.least = value_to_double(bounds[0].v);
	scale.factor = n / (value_to_double(bounds[n - 1].v) - scale.least);
	if (!isnormal(scale.factor))
		return scale;
	firsts = arena_array(arena, n, sizeof(*firsts));
	for (uint32_t stretch = 0, i = 0; stretch < n; stretch++) {
		firsts[stretch] = i;
		while (i < n && find_stretch(&scale, bounds[i].v) <= stretch)
			i++;
		scale.width = MAX(scale.width, i - firsts[stretch]);
	}
	for (uint32_t stretch = 0; stretch < n; stretch++)
		firsts[stretch] = MIN(firsts[stretch], n - scale.width);
	scale.firsts = firsts;
	return scale;
}

/* The different values of the conditions, in order, without blocks. */
static struct index_bound *
make_bounds(struct filling *f, const struct condition *conditions, size_t n)
{
	struct code_index *index = f->index;
	struct value *values = mem_calloc(n + 1, sizeof(*values));
	struct index_bound *bounds;

	for (size_t i = 0; i < n; i++)
		values[i] = conditions[i].value;
	index->n_bounds = value_set_from(values, n).len;
	bounds = arena_array(f->arena, index->n_bounds + 1, sizeof(*bounds));
	index->integers = true;
	for (uint32_t i = 0; i <= index->n_bounds; i++) {
		bounds[i] = (struct index_bound){ values[i],
			{ no_blocks, no_blocks } };
		if (i < index->n_bounds && values[i].tag != VALUE_INT)
			index->integers = false;
	}
	mem_free(values);
	index->bounds = bounds;
	index->scale = make_scale(f->arena, bounds, index->n_bounds);
	return bounds;
}

/* The places from `first` to `last` for which a block's conditions hold; returns
 * how many conditions these were. */
static size_t
find_range(const struct code_index *index, const struct condition *conditions,
    size_t n, uint32_t *first, uint32_t *last)
{
	size_t i = 0;

	*first = 0;
	*last = 2 * index->n_bounds;
	for (; i < n && conditions[i].block == conditions[0].block; i++) {
		uint32_t place = find_place(index, conditions[i].value);
		enum index_test test = conditions[i].test;

		if (test == INDEX_ABOVE || test == INDEX_FROM)
			*first = MAX(*first, place + (test == INDEX_ABOVE));
		else
			*last = MIN(*last, place - (test == INDEX_BELOW));
	}
	return i;
}

/* False where the ranges overlap so much that their lists would be too long. */
static bool
make_ranges(struct filling *f, const struct condition *conditions, size_t n)
{
	struct index_bound *bounds = make_bounds(f, conditions, n);
	uint32_t first, last;

	for (size_t i = 0; i < n;) {
		uint32_t block = conditions[i].block;

		i += find_range(f->index, conditions + i, n - i, &first, &last);
		for (; first <= last; first++)
			list_add(f, &bounds[first / 2].blocks[first % 2],
			    block);
		if (f->listed.n > SPREAD * n)
			return false;
	}
	return true;
}

/* -- rows ------------------------------------------------------------------- */

static bool
is_same_path(const struct ir_func *func, const struct ir_stmt *a,
    const struct ir_stmt *b)
{
	if (b == NULL || a->op != b->op || a->n_args != b->n_args)
		return false;
	for (unsigned i = 0; i < a->n_args; i++) {
		struct value key = func->constants[~a->args[i]];

		if (key.tag != VALUE_STRING ||
		    !value_eq(key, func->constants[~b->args[i]]))
			return false;
	}
	return true;
}

/* Is the pattern the beginning that was found of it and a star, with one delimiter at
 * most? */
static bool
is_beginning(struct value pattern, struct value delimiters,
    struct index_row *row)
{
	if (row->test != INDEX_BEGINS || pattern.len != row->key.len + 1 ||
	    pattern.text[row->key.len] != '*' || delimiters.len > 1)
		return false;
	if (delimiters.tag == VALUE_NULL)
		return true;
	row->stop = delimiters.len == 0 ? '.' : delimiters.items[0].text[0];
	return row->stop != '\0';
}

/* Do the statements before the last one say just the `n` conditions that were found of
 * them? A test gives one at most, unless it is a membership. */
static bool
says_no_more(const struct reader *r, const struct code_index *index,
    const struct ir_block *block, size_t n, struct index_row *row)
{
	const struct ir_stmt *last = &block->stmts[block->n - 1], *glob = NULL;
	size_t tests = 0;

	for (const struct ir_stmt *stmt = block->stmts; stmt < last; stmt++) {
		if (stmt->op == IR_INPUT || stmt->op == IR_DATA) {
			if (!is_same_path(r->func, stmt, index->path))
				return false;
			continue;
		}
		tests++;
		if (stmt->op == IR_EQUAL)
			continue;
		if (stmt->op != IR_CALL_BUILTIN || stmt[1].op != IR_NOT_FALSE ||
		    stmt[1].a != stmt->target ||
		    strcmp(stmt->builtin->name, "internal.member_2") == 0)
			return false;
		if (strcmp(stmt->builtin->name, "glob.match") == 0)
			glob = stmt;
		stmt++;
	}
	return tests == n &&
	    (glob == NULL ||
		is_beginning(r->func->constants[~glob->args[0]],
		    r->func->constants[~glob->args[1]], row));
}

/* Makes a row of the block that has these conditions on the document, if it is one.
 * Nothing stands before the blocks, so the first that gives a value meets no other. */
static bool
make_row(const struct reader *r, const struct code_index *index,
    const struct condition *conditions, size_t n, struct index_row *row)
{
	const struct ir_block *block;
	const struct ir_stmt *last;

	*row = (struct index_row){ 0 };
	if (n == 0 || index->first != 0 || index->by_keys)
		return false;
	for (size_t i = 0; n > 1 && i < n; i++)
		if (conditions[i].test < INDEX_ABOVE)
			return false;
	block = r->func->body->stmts[conditions[0].block].block;
	last = &block->stmts[block->n - 1];
	row->key = conditions[0].value;
	row->test = (uint8_t)conditions[0].test;
	if ((last->op != IR_RETURN && last->op != IR_ASSIGN_ONCE) ||
	    !ir_is_constant(last->a) || !says_no_more(r, index, block, n, row))
		return false;
	row->result = r->func->constants[~last->a];
	row->target = last->op == IR_RETURN ? -1 : last->target;
	return true;
}

/* Where each has a line of its own, with its key. */
static const struct index_row *
keep_rows(struct arena *arena, const struct index_row *rows, size_t n)
{
	char *room = arena_array(arena, n + 1, sizeof(*rows));
	struct index_row *kept = memcpy(room + -(uintptr_t)room % ARENA_LINE,
	    rows, n * sizeof(*rows));

	for (struct index_row *row = kept; row < kept + n; row++)
		if (row->key.tag == VALUE_STRING && row->key.len > 0 &&
		    row->key.len <= INDEX_ROW_TEXT)
			row->key.text = memcpy(row->text, row->key.text,
			    row->key.len);
	return kept;
}

/* -- making one ------------------------------------------------------------- */

static int
by_distinct(const void *a, const void *b)
{
	const struct document *x = a, *y = b;

	if (x->distinct != y->distinct)
		return x->distinct < y->distinct ? 1 : -1;
	return (x->id > y->id) - (x->id < y->id);
}

/* All documents, on the heap: those first about which there are the most different
 * conditions. One without any ends them. */
static struct document *
rank(struct reader *r)
{
	struct map known = { 0 };
	struct buf name = { 0 };
	uint32_t n = r->func->n_args + (uint32_t)r->paths.n;
	struct document *documents = mem_calloc(n + 1, sizeof(*documents));
	const struct map_entry *entry;

	for (uint32_t i = 0; i < r->func->n_args; i++)
		documents[i].id = i;
	for (size_t i = 0; (entry = map_next(&r->paths, &i)) != NULL;) {
		const struct document *document = entry->data;

		documents[document->id] = *document;
	}
	for (size_t i = 0; i < r->conditions.n; i++) {
		const struct condition *c = &r->conditions.items[i];

		buf_clear(&name);
		buf_printf(&name, "%u %d ", c->document, c->test);
		value_to_rego(c->value, &name);
		if (map_has(&known, buf_str(&name)))
			continue;
		map_put(&known,
		    str_from(arena_strndup(r->arena, name.data, name.len),
			name.len),
		    r);
		documents[c->document].distinct++;
	}
	qsort(documents, n, sizeof(*documents), by_distinct);
	map_fini(&known);
	buf_fini(&name);
	return documents;
}

/* Conditions by what finds them. */
struct sorted {
	VEC(struct condition) equal, begins, ends, ranges; /* heap */
	VEC(uint32_t) others;
};

/* Of a block's conditions on the document, those that tell the most. */
static void
sort_block(struct sorted *sorted, const struct condition *conditions, size_t n,
    uint32_t block)
{
	const struct condition *begins = NULL, *ends = NULL;
	bool equal = false;

	for (size_t i = 0; i < n; i++) {
		if (conditions[i].test == INDEX_EQUAL) {
			vec_push(&sorted->equal, conditions[i]);
			equal = true;
		}
		if (conditions[i].test == INDEX_BEGINS)
			begins = &conditions[i];
		if (conditions[i].test == INDEX_ENDS)
			ends = &conditions[i];
	}
	if (equal)
		return;
	if (begins != NULL)
		vec_push(&sorted->begins, *begins);
	else if (ends != NULL)
		vec_push(&sorted->ends, *ends);
	else if (n == 0)
		vec_push(&sorted->others, block);
	for (size_t i = 0; begins == NULL && ends == NULL && i < n; i++)
		vec_push(&sorted->ranges, conditions[i]);
}

static const uint32_t *
copy_list(struct arena *arena, const uint32_t *blocks, size_t n)
{
	uint32_t *list = new_list(arena, n);

	if (n > 0)
		memcpy(list, blocks, n * sizeof(*blocks));
	return list;
}

/* Fills the tables of the index from what was sorted; false where they would be too
 * large. */
static bool
fill(struct code_index *index, struct sorted *sorted, struct arena *arena)
{
	struct filling f = { .index = index, .arena = arena };
	uint32_t *all = new_list(arena, index->n);

	if (!make_ranges(&f, sorted->ranges.items, sorted->ranges.n)) {
		vec_fini(&f.listed);
		return false;
	}
	for (uint32_t i = 0; i < index->n; i++)
		all[i] = i;
	index->all = all;
	index->others = copy_list(arena, sorted->others.items,
	    sorted->others.n);
	index->n_others = (uint32_t)sorted->others.n;
	index->seed = hash_bytes("", 0);
	index->equal = make_table(&f, sorted->equal.items, sorted->equal.n);
	index->begins = make_affixes(&f, sorted->begins.items,
	    sorted->begins.n);
	index->ends = make_affixes(&f, sorted->ends.items, sorted->ends.n);
	make_lists(&f);
	vec_fini(&f.listed);
	index->places = arena_array(arena, index->n + 1,
	    sizeof(*index->places));
	return true;
}

static bool
sort_and_fill(const struct reader *r, uint32_t document, bool with_rows,
    struct code_index *index)
{
	struct sorted sorted = { 0 };
	VEC(struct condition) own = { 0 }; /* the block's */
	struct index_row *rows = mem_calloc(index->n, sizeof(*rows));
	size_t at = 0, n_rows = 0;
	bool ok;

	for (uint32_t block = 0; block < index->n; block++) {
		own.n = 0;
		for (; at < r->conditions.n &&
		     r->conditions.items[at].block == block;
		     at++)
			if (r->conditions.items[at].document == document)
				vec_push(&own, r->conditions.items[at]);
		sort_block(&sorted, own.items, own.n, block);
		n_rows += with_rows && make_row(r, index, own.items, own.n, &rows[block]);
	}
	ok = fill(index, &sorted, r->arena);
	if (ok && n_rows > 0)
		index->rows = keep_rows(r->arena, rows, index->n);
	mem_free(rows);
	vec_fini(&own);
	vec_fini(&sorted.equal);
	vec_fini(&sorted.begins);
	vec_fini(&sorted.ends);
	vec_fini(&sorted.ranges);
	vec_fini(&sorted.others);
	return ok;
}

/* Gives the index those by the paths among the documents that follow its own. */
static void
add_sieves(const struct reader *r, const struct document *documents,
    struct code_index *index)
{
	struct code_index *sieves = arena_array(r->arena, SIEVES_MAX, sizeof(*sieves));

	for (size_t i = 0; i < SIEVES_MAX && documents[i].distinct > 1; i++) {
		struct code_index *sieve = &sieves[index->n_sieves];

		*sieve = (struct code_index){ .path = documents[i].path,
			.first = index->first, .n = index->n };
		if (sieve->path == NULL || !sort_and_fill(r, documents[i].id, false, sieve))
			continue;
		sieve_prepare(sieve, r->arena);
		index->n_sieves++;
	}
	index->sieves = sieves;
}

/* False where none pays. */
static bool
make_by(const struct reader *r, const struct document *documents,
    struct code_index *index)
{
	bool many = documents->distinct >= (r->by_keys ? INDEX_KEYS_MIN : INDEX_MIN);
	bool may_sift = !r->by_keys && documents->distinct > 1 &&
	    index->n >= SIEVE_BLOCKS_MIN && index->n <= SIEVE_BLOCKS_MAX;

	index->path = documents->path;
	index->argument = (ir_operand)documents->id;
	if ((!many && !may_sift) || !sort_and_fill(r, documents->id, true, index))
		return false;
	if (may_sift && index->longest + index->n_others >= SIEVE_CROWD)
		add_sieves(r, documents + 1, index);
	if (index->n_sieves == 0)
		return many && index->n_others <= index->n / 2;
	sieve_prepare(index, r->arena);
	return true;
}

/* `index` says which blocks these are, and by what they are to be found. */
static struct code_index *
make_of(const struct ir_func *func, struct code_index index, struct arena *arena)
{
	struct reader r = { .func = func, .arena = arena, .by_keys = index.by_keys };
	struct code_index *made = NULL;
	struct document *documents;

	for (; r.block < index.n; r.block++)
		conditions_read(&r, func->body->stmts[index.first + r.block].block);
	documents = rank(&r);
	if (make_by(&r, documents, &index))
		made = arena_memdup(arena, &index, sizeof(index));
	mem_free(documents);
	map_fini(&r.paths);
	vec_fini(&r.conditions);
	return made;
}

struct code_index *
index_make(const struct ir_func *func, struct arena *arena)
{
	const struct ir_block *body = func->body;
	struct code_index index = { .first = 0 }, *made;

	while (index.first < body->n && body->stmts[index.first].op != IR_BLOCK)
		index.first++;
	while (index.first + index.n < body->n &&
	    body->stmts[index.first + index.n].op == IR_BLOCK)
		index.n++;
	made = index.n < INDEX_MIN ? NULL : make_of(func, index, arena);
	index.by_keys = true;
	return made != NULL || index.n < INDEX_KEYS_MIN ?
	    made :
	    make_of(func, index, arena);
}

/* -- using it --------------------------------------------------------------- */

/* Adds a list, unless it is empty; `n` counts those that find no room, too. */
static inline void
lead(const struct code_index *index, const struct index_list *list,
    struct index_lists *lists, unsigned *n)
{
	if (list->first == INDEX_END)
		return;
	if (*n < INDEX_LISTS)
		lists->at[*n] = list->second == INDEX_END ?
		    &list->first :
		    &index->lists[list->first];
	(*n)++;
}

static inline void
find_affixes(const struct code_index *index, bool last, struct str text,
    struct index_lists *lists, unsigned *n)
{
	const struct index_affixes *affixes = last ? &index->ends :
						     &index->begins;

	for (uint32_t i = 0; i < affixes->n; i++) {
		uint32_t len = affixes->lengths[i];
		uint64_t hash;

		if (len > text.len)
			return;
		hash = hash_text(index->seed,
		    last ? text.p + text.len - len : text.p, len);
		lead(index, &find_entry(&affixes->table, hash)->blocks, lists,
		    n);
	}
}

/* False where all blocks have to run, or might as well. */
static bool
find_keys(const struct code_index *index, struct value v,
    struct index_lists *lists, unsigned n)
{
	if (v.tag != VALUE_OBJECT || v.len > index->n)
		return v.tag != VALUE_OBJECT && v.tag != VALUE_SET;
	for (uint32_t i = 0; i < v.len && n <= INDEX_LISTS; i++) {
		struct value key = v.pairs[i].key;

		if (key.tag != VALUE_STRING)
			continue;
		if (value_bulk(key) >= INDEX_BULK_MAX)
			return false;
		lead(index, &find_entry(&index->equal,
		    hash_value(index->seed, key))->blocks, lists, &n);
	}
	return n <= INDEX_LISTS;
}

void
index_find(const struct code_index *index, struct value v,
    struct index_lists *ret)
{
	bool affixes = index->begins.n > 0 || index->ends.n > 0;
	uint64_t bulk = value_is_collection(v) ? value_bulk(v) :
						 1 + v.len / sizeof(v);
	unsigned n = index->others[0] != INDEX_END;

	index_lead_to(n > 0 ? index->others : NULL, ret);
	if (!value_defined(v) || (index->by_keys && find_keys(index, v, ret, n)))
		return;
	if (!index->by_keys && bulk < INDEX_BULK_MAX &&
	    (!affixes || v.tag == VALUE_STRING)) {
		uint32_t place;

		if (index->equal.mask > 1)
			lead(index,
			    &find_entry(&index->equal,
				hash_value(index->seed, v))
				 ->blocks,
			    ret, &n);
		find_affixes(index, false, value_str(v), ret, &n);
		find_affixes(index, true, value_str(v), ret, &n);
		if (index->n_bounds > 0) {
			place = find_place(index, v);
			lead(index, &index->bounds[place / 2].blocks[place % 2],
			    ret, &n);
		}
		if (n <= INDEX_LISTS)
			return;
	}
	/* Who would err about it has to run, and so does all that is large. */
	index_lead_to(index->all, ret);
}

/* The row that holds for the value, if its lists have no other block. */
static inline const struct index_row *
find_row(const struct code_index *index, struct value v,
    const struct index_lists *lists)
{
	const uint32_t *list = lists->at[0];
	const struct index_row *row;
	uint32_t len;

	if (index->rows == NULL || list == NULL || lists->at[1] != NULL ||
	    list[1] != INDEX_END || !value_defined(index->rows[*list].result))
		return NULL;
	row = &index->rows[*list];
	/* Bounds lead to what holds, hashes only to what may. */
	if (row->test >= INDEX_ABOVE)
		return row;
	if (row->test == INDEX_EQUAL)
		return value_eq(v, row->key) ? row : NULL;
	len = row->key.len;
	if (len > v.len ||
	    (len > 0 &&
		memcmp(v.text + (row->test == INDEX_ENDS ? v.len - len : 0),
		    row->key.text, len) != 0))
		return NULL;
	return row->stop != '\0' &&
		memchr(v.text + len, row->stop, v.len - len) != NULL ?
	    NULL :
	    row;
}

const struct index_row *
index_choose(const struct code_index *index, struct value v,
    struct index_lists *ret)
{
	const struct index_row *row;

	index_find(index, v, ret);
	row = find_row(index, v, ret);
	if (row != NULL)
		ret->at[0] = NULL;
	return row;
}
