/* Builds and searches rule indexes: hash tables for equality, prefixes and
 * suffixes, sorted bounds for ranges, and decision table rows. */
#include "rego/bytecode/rule_index.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>

#include "rego/bytecode/index_conditions.h"

enum {
	SPREAD = 16, /* Maximum list entries per range condition. */
	SPARSE = 4, /* Minimum table entries per constant. */
};

/* Hash tables */

/* Allocates an empty list with room for `n` blocks. */
static uint32_t *
new_list(struct arena *arena, size_t n)
{
	uint32_t *list = arena_array(arena, n + 1, sizeof(*list));

	for (size_t i = 0; i <= n; i++)
		list[i] = INDEX_END;
	return list;
}

/* A pending addition of a block to a list. */
struct pending_entry {
	struct index_list *list;
	uint32_t block;
};

/* An index under construction. */
struct index_builder {
	struct code_index *index;
	struct arena *arena;
	VEC(struct pending_entry) pending; /* On the heap, in insertion order. */
};

static const struct index_list no_blocks = { INDEX_END, INDEX_END };

/* Queues a block for a list. Until make_lists(), a list of several blocks holds
 * its last block and its length. */
static void
list_add(struct index_builder *f, struct index_list *list, uint32_t block)
{
	/* A block may test the same value repeatedly. */
	if (list->first == block)
		return;
	if (list->first != INDEX_END)
		list->second = list->second == INDEX_END ? 2 : list->second + 1;
	list->first = block;
	vec_push(&f->pending, ((struct pending_entry){ list, block }));
}

/* Allocates the lists of several blocks, and fills them from the end. */
static void
make_lists(struct index_builder *f)
{
	uint32_t *lists, used = 0;
	size_t n = 0;

	for (size_t i = 0; i < f->pending.n; i++)
		n += f->pending.items[i].list->second != INDEX_END;
	lists = f->index->lists = new_list(f->arena, n + n / 2);
	for (size_t i = f->pending.n; i-- > 0;) {
		struct index_list *list = f->pending.items[i].list;

		if (list->second == INDEX_END)
			continue;
		if (list->second != 0) {
			used += list->second + 1;
			f->index->longest = MAX(f->index->longest, list->second);
			*list = (struct index_list){ used - 1, 0 };
		}
		lists[--list->first] = f->pending.items[i].block;
	}
	f->index->n_lists = used;
}

/* Hashes a string. Only the policy chooses the keys, so this can be weaker than
 * hash_bytes(). The last word overlaps the one before it. */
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

/* Returns the entry for a hash, or the free entry where it belongs. */
static inline struct index_entry *
find_entry(const struct index_table *table, uint64_t hash)
{
	uint32_t at = (uint32_t)(hash >> 32) & table->mask;

	while (table->entries[at].check != (uint32_t)hash &&
	    table->entries[at].blocks.first != INDEX_END)
		at = (at + 1) & table->mask;
	return &table->entries[at];
}

/* Builds a table from the values of `n` conditions, which are ordered by block. */
static struct index_table
make_table(struct index_builder *f, const struct condition *conditions, size_t n)
{
	struct index_table table = { .mask = 1 };

	while (table.mask < SPARSE * n)
		table.mask = 2 * table.mask + 1;
	table.entries = arena_array(f->arena, table.mask + 1, sizeof(*table.entries));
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
make_affixes(struct index_builder *f, const struct condition *conditions, size_t n)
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

/* Ranges */

/* Returns the bucket of a number. The mapping is monotonic. */
static inline uint32_t
find_bucket(const struct index_scale *scale, struct value v)
{
	double d = v.tag == VALUE_INT ? (double)v.i : value_to_double(v);

	d = (d - scale->least) * scale->factor;
	d = d > 0 ? d : 0;
	return (uint32_t)(d < scale->last ? d : scale->last);
}

/* Finds a position like find_position(), among `n` integer bounds from `from`
 * on. The binary search is branchless, because its branches are unpredictable. */
static inline uint32_t
find_integer(const struct index_bound *bounds, uint32_t from, uint32_t n, int64_t v)
{
	while (n > 1) {
		uint32_t half = n / 2;

		from += half & -(uint32_t)(bounds[from + half - 1].v.i < v);
		n -= half;
	}
	return 2 * from + (bounds[from].v.i <= v) + (bounds[from].v.i < v);
}

/* Returns the position of a value among the bounds: 2i + 1 is bound i, and even
 * positions are the gaps. */
static inline uint32_t
find_position(const struct code_index *index, struct value v)
{
	const struct index_bound *bounds = index->bounds;
	uint32_t low = 0, high = index->n_bounds;

	if (index->scale.firsts != NULL && value_is_number(v)) {
		low = index->scale.firsts[find_bucket(&index->scale, v)];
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

/* Builds one bucket per bound. If the bounds are clustered, the search is no
 * slower than without buckets. */
static struct index_scale
make_scale(struct arena *arena, const struct index_bound *bounds, uint32_t n)
{
	struct index_scale scale = { .last = n - 1 };
	uint32_t *firsts;

	if (n < 2 || !value_is_number(bounds[0].v) || !value_is_number(bounds[n - 1].v))
		return scale;
	scale.least = value_to_double(bounds[0].v);
	scale.factor = n / (value_to_double(bounds[n - 1].v) - scale.least);
	if (!isnormal(scale.factor))
		return scale;
	firsts = arena_array(arena, n, sizeof(*firsts));
	for (uint32_t bucket = 0, i = 0; bucket < n; bucket++) {
		firsts[bucket] = i;
		while (i < n && find_bucket(&scale, bounds[i].v) <= bucket)
			i++;
		scale.width = MAX(scale.width, i - firsts[bucket]);
	}
	for (uint32_t bucket = 0; bucket < n; bucket++)
		firsts[bucket] = MIN(firsts[bucket], n - scale.width);
	scale.firsts = firsts;
	return scale;
}

/* Builds the sorted, distinct bounds of the conditions, with empty block lists. */
static struct index_bound *
make_bounds(struct index_builder *f, const struct condition *conditions, size_t n)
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
		bounds[i] = (struct index_bound){ values[i], { no_blocks, no_blocks } };
		if (i < index->n_bounds && values[i].tag != VALUE_INT)
			index->integers = false;
	}
	mem_free(values);
	index->bounds = bounds;
	index->scale = make_scale(f->arena, bounds, index->n_bounds);
	return bounds;
}

/* Computes the range of positions for which the first block's conditions hold.
 * Returns the number of conditions used. */
static size_t
find_range(const struct code_index *index, const struct condition *conditions, size_t n,
    uint32_t *first, uint32_t *last)
{
	size_t i = 0;

	*first = 0;
	*last = 2 * index->n_bounds;
	for (; i < n && conditions[i].block == conditions[0].block; i++) {
		uint32_t position = find_position(index, conditions[i].value);
		enum index_test test = conditions[i].test;

		if (test == INDEX_ABOVE || test == INDEX_FROM)
			*first = MAX(*first, position + (test == INDEX_ABOVE));
		else
			*last = MIN(*last, position - (test == INDEX_BELOW));
	}
	return i;
}

/* Fills the range lists. Returns false if the ranges overlap so much that the
 * lists would be too long. */
static bool
make_ranges(struct index_builder *f, const struct condition *conditions, size_t n)
{
	struct index_bound *bounds = make_bounds(f, conditions, n);
	uint32_t first, last;

	for (size_t i = 0; i < n;) {
		uint32_t block = conditions[i].block;

		i += find_range(f->index, conditions + i, n - i, &first, &last);
		for (; first <= last; first++)
			list_add(f, &bounds[first / 2].blocks[first % 2], block);
		if (f->pending.n > SPREAD * n)
			return false;
	}
	return true;
}

/* Decision table rows */

static bool
is_same_path(const struct ir_func *func, const struct ir_stmt *a, const struct ir_stmt *b)
{
	if (b == NULL || a->op != b->op || a->n_args != b->n_args)
		return false;
	for (unsigned i = 0; i < a->n_args; i++) {
		struct value key = func->constants[~a->args[i]];

		if (key.tag != VALUE_STRING || !value_eq(key, func->constants[~b->args[i]]))
			return false;
	}
	return true;
}

/* Returns true if the glob pattern is the row's prefix followed by `*`, with at
 * most one delimiter. */
static bool
is_prefix_glob(struct value pattern, struct value delimiters, struct index_row *row)
{
	if (row->test != INDEX_PREFIX || pattern.len != row->key.len + 1 ||
	    pattern.text[row->key.len] != '*' || delimiters.len > 1)
		return false;
	if (delimiters.tag == VALUE_NULL)
		return true;
	row->stop = delimiters.len == 0 ? '.' : delimiters.items[0].text[0];
	return row->stop != '\0';
}

/* Returns true if the statements before the last one are exactly the `n`
 * extracted conditions. Each test except membership yields at most one
 * condition. */
static bool
has_only_conditions(const struct reader *r, const struct code_index *index,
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
		is_prefix_glob(r->func->constants[~glob->args[0]],
		    r->func->constants[~glob->args[1]], row));
}

/* Converts a block to a row if possible. No statement may precede the blocks,
 * so that the first result cannot conflict with an earlier one. */
static bool
make_row(const struct reader *r, const struct code_index *index, const struct condition *conditions,
    size_t n, struct index_row *row)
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
	if ((last->op != IR_RETURN && last->op != IR_ASSIGN_ONCE) || !ir_is_constant(last->a) ||
	    !has_only_conditions(r, index, block, n, row))
		return false;
	row->result = r->func->constants[~last->a];
	row->target = last->op == IR_RETURN ? -1 : last->target;
	return true;
}

/* Copies the rows so that each is aligned to a cache line and holds its key inline. */
static const struct index_row *
copy_rows_aligned(struct arena *arena, const struct index_row *rows, size_t n)
{
	char *room = arena_array(arena, n + 1, sizeof(*rows));
	struct index_row *kept = memcpy(room + -(uintptr_t)room % ARENA_LINE, rows,
	    n * sizeof(*rows));

	for (struct index_row *row = kept; row < kept + n; row++)
		if (row->key.tag == VALUE_STRING && row->key.len > 0 &&
		    row->key.len <= INDEX_ROW_TEXT)
			row->key.text = memcpy(row->text, row->key.text, row->key.len);
	return kept;
}

/* Construction */

static int
by_distinct(const void *a, const void *b)
{
	const struct document *x = a, *y = b;

	if (x->distinct != y->distinct)
		return x->distinct < y->distinct ? 1 : -1;
	return (x->id > y->id) - (x->id < y->id);
}

/* Returns all documents in a heap array, most distinct conditions first. An
 * entry without conditions terminates it. */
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
		map_put(&known, str_from(arena_strndup(r->arena, name.data, name.len), name.len),
		    r);
		documents[c->document].distinct++;
	}
	qsort(documents, n, sizeof(*documents), by_distinct);
	map_fini(&known);
	buf_fini(&name);
	return documents;
}

/* Conditions grouped by lookup structure. */
struct condition_groups {
	VEC(struct condition) equal, begins, ends, ranges; /* On the heap. */
	VEC(uint32_t) others;
};

/* Groups the most selective of a block's conditions on the document. */
static void
sort_block(struct condition_groups *sorted, const struct condition *conditions, size_t n,
    uint32_t block)
{
	const struct condition *begins = NULL, *ends = NULL;
	bool equal = false;

	for (size_t i = 0; i < n; i++) {
		if (conditions[i].test == INDEX_EQUAL) {
			vec_push(&sorted->equal, conditions[i]);
			equal = true;
		}
		if (conditions[i].test == INDEX_PREFIX)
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

/* Fills the index's tables. Returns false if they would be too large. */
static bool
fill(struct code_index *index, struct condition_groups *sorted, struct arena *arena)
{
	struct index_builder f = { .index = index, .arena = arena };
	uint32_t *all = new_list(arena, index->n);

	if (!make_ranges(&f, sorted->ranges.items, sorted->ranges.n)) {
		vec_fini(&f.pending);
		return false;
	}
	for (uint32_t i = 0; i < index->n; i++)
		all[i] = i;
	index->all = all;
	index->others = copy_list(arena, sorted->others.items, sorted->others.n);
	index->n_others = (uint32_t)sorted->others.n;
	index->seed = hash_bytes("", 0);
	index->equal = make_table(&f, sorted->equal.items, sorted->equal.n);
	index->begins = make_affixes(&f, sorted->begins.items, sorted->begins.n);
	index->ends = make_affixes(&f, sorted->ends.items, sorted->ends.n);
	make_lists(&f);
	vec_fini(&f.pending);
	index->offsets = arena_array(arena, index->n + 1, sizeof(*index->offsets));
	return true;
}

static bool
sort_and_fill(const struct reader *r, uint32_t document, bool with_rows, struct code_index *index)
{
	struct condition_groups sorted = { 0 };
	VEC(struct condition) own = { 0 }; /* The current block's conditions. */
	struct index_row *rows = mem_calloc(index->n, sizeof(*rows));
	size_t at = 0, n_rows = 0;
	bool ok;

	for (uint32_t block = 0; block < index->n; block++) {
		own.n = 0;
		for (; at < r->conditions.n && r->conditions.items[at].block == block; at++)
			if (r->conditions.items[at].document == document)
				vec_push(&own, r->conditions.items[at]);
		sort_block(&sorted, own.items, own.n, block);
		n_rows += with_rows && make_row(r, index, own.items, own.n, &rows[block]);
	}
	ok = fill(index, &sorted, r->arena);
	if (ok && n_rows > 0)
		index->rows = copy_rows_aligned(r->arena, rows, index->n);
	mem_free(rows);
	vec_fini(&own);
	vec_fini(&sorted.equal);
	vec_fini(&sorted.begins);
	vec_fini(&sorted.ends);
	vec_fini(&sorted.ranges);
	vec_fini(&sorted.others);
	return ok;
}

/* Adds secondary indexes on the next best document paths. */
static void
add_secondary_indexes(const struct reader *r, const struct document *documents,
    struct code_index *index)
{
	struct code_index *all = arena_array(r->arena, INDEX_SECONDARY_MAX, sizeof(*all));

	for (size_t i = 0; i < INDEX_SECONDARY_MAX && documents[i].distinct > 1; i++) {
		struct code_index *secondary = &all[index->n_secondary];

		*secondary = (struct code_index){
			.path = documents[i].path, .first = index->first, .n = index->n
		};
		if (secondary->path == NULL || !sort_and_fill(r, documents[i].id, false, secondary))
			continue;
		multi_index_prepare(secondary, r->arena);
		index->n_secondary++;
	}
	index->secondary = all;
}

/* Builds the index on the best document. Returns false if it would not pay off. */
static bool
build_for_document(const struct reader *r, const struct document *documents,
    struct code_index *index)
{
	bool many = documents->distinct >= (r->by_keys ? INDEX_KEYS_MIN : INDEX_MIN);
	bool may_intersect = !r->by_keys && documents->distinct > 1 &&
	    index->n >= MULTI_INDEX_BLOCKS_MIN && index->n <= MULTI_INDEX_BLOCKS_MAX;

	index->path = documents->path;
	index->argument = (ir_operand)documents->id;
	if ((!many && !may_intersect) || !sort_and_fill(r, documents->id, true, index))
		return false;
	if (may_intersect && index->longest + index->n_others >= MULTI_INDEX_CANDIDATES_MIN)
		add_secondary_indexes(r, documents + 1, index);
	if (index->n_secondary == 0)
		return many && index->n_others <= index->n / 2;
	multi_index_prepare(index, r->arena);
	return true;
}

/* Builds an index for the blocks and the mode that `index` specifies, or
 * returns NULL. */
static struct code_index *
try_build(const struct ir_func *func, struct code_index index, struct arena *arena)
{
	struct reader r = { .func = func, .arena = arena, .by_keys = index.by_keys };
	struct code_index *built = NULL;
	struct document *documents;

	for (; r.block < index.n; r.block++)
		conditions_read(&r, func->body->stmts[index.first + r.block].block);
	documents = rank(&r);
	if (build_for_document(&r, documents, &index))
		built = arena_memdup(arena, &index, sizeof(index));
	mem_free(documents);
	map_fini(&r.paths);
	vec_fini(&r.conditions);
	return built;
}

struct code_index *
index_build(const struct ir_func *func, struct arena *arena)
{
	const struct ir_block *body = func->body;
	struct code_index index = { .first = 0 }, *built;

	while (index.first < body->n && body->stmts[index.first].op != IR_BLOCK)
		index.first++;
	while (index.first + index.n < body->n && body->stmts[index.first + index.n].op == IR_BLOCK)
		index.n++;
	built = index.n < INDEX_MIN ? NULL : try_build(func, index, arena);
	index.by_keys = true;
	return built != NULL || index.n < INDEX_KEYS_MIN ? built : try_build(func, index, arena);
}

/* Lookup */

/* Adds a non-empty candidate list. `n` also counts lists that do not fit. */
static inline void
add_candidates(const struct code_index *index, const struct index_list *list,
    struct index_lists *lists, unsigned *n)
{
	if (list->first == INDEX_END)
		return;
	if (*n < INDEX_LISTS)
		lists->at[*n] = list->second == INDEX_END ? &list->first :
							    &index->lists[list->first];
	(*n)++;
}

static inline void
find_affixes(const struct code_index *index, bool last, struct str text, struct index_lists *lists,
    unsigned *n)
{
	const struct index_affixes *affixes = last ? &index->ends : &index->begins;

	for (uint32_t i = 0; i < affixes->n; i++) {
		uint32_t len = affixes->lengths[i];
		uint64_t hash;

		if (len > text.len)
			return;
		hash = hash_text(index->seed, last ? text.p + text.len - len : text.p, len);
		add_candidates(index, &find_entry(&affixes->table, hash)->blocks, lists, n);
	}
}

/* Adds the candidates for an object's keys. Returns false if all blocks must run. */
static bool
find_keys(const struct code_index *index, struct value v, struct index_lists *lists, unsigned n)
{
	if (v.tag != VALUE_OBJECT || v.len > index->n)
		return v.tag != VALUE_OBJECT && v.tag != VALUE_SET;
	for (uint32_t i = 0; i < v.len && n <= INDEX_LISTS; i++) {
		struct value key = v.pairs[i].key;

		if (key.tag != VALUE_STRING)
			continue;
		if (value_total_size(key) >= INDEX_VALUE_SIZE_MAX)
			return false;
		add_candidates(index,
		    &find_entry(&index->equal, hash_value(index->seed, key))->blocks, lists, &n);
	}
	return n <= INDEX_LISTS;
}

void
index_find(const struct code_index *index, struct value v, struct index_lists *ret)
{
	bool affixes = index->begins.n > 0 || index->ends.n > 0;
	uint64_t total_size = value_is_collection(v) ? value_total_size(v) : 1 + v.len / sizeof(v);
	unsigned n = index->others[0] != INDEX_END;

	index_lists_set(n > 0 ? index->others : NULL, ret);
	if (!value_defined(v) || (index->by_keys && find_keys(index, v, ret, n)))
		return;
	if (!index->by_keys && total_size < INDEX_VALUE_SIZE_MAX &&
	    (!affixes || v.tag == VALUE_STRING)) {
		uint32_t position;

		if (index->equal.mask > 1)
			add_candidates(index,
			    &find_entry(&index->equal, hash_value(index->seed, v))->blocks, ret,
			    &n);
		find_affixes(index, false, value_str(v), ret, &n);
		find_affixes(index, true, value_str(v), ret, &n);
		if (index->n_bounds > 0) {
			position = find_position(index, v);
			add_candidates(index, &index->bounds[position / 2].blocks[position % 2],
			    ret, &n);
		}
		if (n <= INDEX_LISTS)
			return;
	}
	/* Run all blocks if the value is large or could make a condition raise
	 * an error. */
	index_lists_set(index->all, ret);
}

/* Returns the matching row if it is the only candidate, or else NULL. */
static inline const struct index_row *
find_row(const struct code_index *index, struct value v, const struct index_lists *lists)
{
	const uint32_t *list = lists->at[0];
	const struct index_row *row;
	uint32_t len;

	if (index->rows == NULL || list == NULL || lists->at[1] != NULL || list[1] != INDEX_END ||
	    !value_defined(index->rows[*list].result))
		return NULL;
	row = &index->rows[*list];
	/* Range lookups are exact, but hash lookups must be verified. */
	if (row->test >= INDEX_ABOVE)
		return row;
	if (row->test == INDEX_EQUAL)
		return value_eq(v, row->key) ? row : NULL;
	len = row->key.len;
	if (len > v.len ||
	    (len > 0 &&
		memcmp(v.text + (row->test == INDEX_ENDS ? v.len - len : 0), row->key.text, len) !=
		    0))
		return NULL;
	return row->stop != '\0' && memchr(v.text + len, row->stop, v.len - len) != NULL ? NULL :
											   row;
}

const struct index_row *
index_choose(const struct code_index *index, struct value v, struct index_lists *ret)
{
	const struct index_row *row;

	index_find(index, v, ret);
	row = find_row(index, v, ret);
	if (row != NULL)
		ret->at[0] = NULL;
	return row;
}
