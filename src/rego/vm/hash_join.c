/* Hash join execution, for the scans that plan/hash_join.c selects. An index is
 * built when the same scan starts on the same collection for the second time in
 * an evaluation, or in a batch for base documents. Those may also be
 * precomputed (precompute.c).
 *
 * An index stores only hashes. A collision causes an extra iteration, whose
 * comparison fails as it would without the index. */
#include "rego/bytecode/rule_index.h"
#include "rego/vm/internal.h"

enum { JOINS_FIRST = 16, JOINS_MAX = 4096, JOIN_AHEAD = 32, JOIN_SOURCES = 4 };

/* An element and the hash of its keys. The entries of a bucket are contiguous
 * and linked in element order. Entry 0 terminates all lists. */
struct join_entry {
	uint64_t hash;
	uint32_t element, next;
};

/* The index of one scan over one collection, identified by address. */
struct join_index {
	const struct ir_join *join; /* NULL if the slot is free. */
	struct value fixed[IR_JOIN_MAX];
	const struct with_scope *scope; /* Set only for a wide join. */
	bool unusable; /* A builtin failed, or memory ran out. */
	struct join_entry *entries; /* NULL until the index is built. */
	const uint32_t *lists; /* The first entry of each bucket. */
	uint32_t mask; /* The number of buckets minus one. */
};

/* A cached builtin result. Identical operands get the same collection again, so
 * its index can be reused. */
struct source {
	const struct ir_stmt *call;
	struct value args[BUILTIN_ARGS_MAX], result;
};

/* A hash table of indexes. It is cleared when it is full, since most of the
 * collections are no longer in use by then. */
struct joins {
	struct arena *arena; /* Holds the table and the indexes. */
	struct join_index *slots;
	uint32_t n, cap; /* `cap` is a power of two. */
	struct source sources[JOIN_SOURCES];
	uint32_t n_sources; /* The total added; the oldest is overwritten. */
};

struct join_build {
	struct arena *arena; /* Holds the entries. */
	VEC(struct join_entry) entries;
	uint32_t element;
	bool failed;
};

bool
join_suppress_error(struct vm *vm)
{
	if (vm->join_build == NULL)
		return false;
	vm->join_build->failed = true;
	return true;
}

/* Index lookup */

static struct join_index *
find_slot(const struct joins *joins, const struct join_index *wanted)
{
	const struct ir_join *join = wanted->join;
	uint64_t hash = (uint64_t)(uintptr_t)join;

	for (uint32_t i = 0; i < join->n_fixed; i++)
		hash = index_mix(hash, (uint64_t)wanted->fixed[i].i);
	for (;; hash++) {
		struct join_index *slot = &joins->slots[hash & (joins->cap - 1)];
		uint32_t same = 0;

		if (slot->join == NULL)
			return slot;
		while (slot->join == join && same < join->n_fixed &&
		    value_is_identical(slot->fixed[same], wanted->fixed[same]))
			same++;
		if (slot->join == join && same == join->n_fixed && slot->scope == wanted->scope)
			return slot;
	}
}

struct joins *
joins_new(struct arena *arena)
{
	struct joins *joins = arena_zalloc(arena, sizeof(*joins));

	joins->arena = arena;
	return joins;
}

/* Returns the table that holds the index of this join. */
static struct joins *
joins_for(struct vm *vm, const struct ir_join *join)
{
	if (vm->eval->batch != NULL && join->persistent && vm->scope->shadows == NULL)
		return batch_joins(vm->eval->batch);
	if (vm->joins == NULL)
		vm->joins = joins_new(vm->arena);
	return vm->joins;
}

static void
grow(struct joins *joins)
{
	struct joins old = *joins;

	if (old.n < old.cap / 2)
		return;
	joins->n = 0;
	if (old.cap == JOINS_MAX) {
		memset(old.slots, 0, old.cap * sizeof(*old.slots));
		return;
	}
	joins->cap = old.cap == 0 ? JOINS_FIRST : old.cap * 4;
	joins->slots = arena_zalloc(joins->arena, joins->cap * sizeof(*joins->slots));
	for (uint32_t i = 0; i < old.cap; i++) {
		if (old.slots[i].join == NULL)
			continue;
		*find_slot(joins, &old.slots[i]) = old.slots[i];
		joins->n++;
	}
}

/* Returns the index slot of a scan. On first use, it only creates the slot and
 * returns NULL. */
static struct join_index *
find_index(const struct vm *vm, struct joins *joins, const struct frame *frame,
    const struct ir_join *join)
{
	struct join_index wanted, *slot; /* Only the key fields are initialized. */

	wanted.join = join;
	wanted.scope = join->wide ? vm->scope : NULL;
	for (uint32_t i = 0; i < join->n_fixed; i++)
		wanted.fixed[i] = frame_get(frame, join->fixed[i]);
	grow(joins);
	slot = find_slot(joins, &wanted);
	if (slot->join != NULL)
		return slot;
	*slot = (struct join_index){ .join = join, .scope = wanted.scope };
	memcpy(slot->fixed, wanted.fixed, join->n_fixed * sizeof(*slot->fixed));
	joins->n++;
	return NULL;
}

/* Returns the precomputed index of a scan, or NULL. */
static struct join_index *
find_precomputed(const struct vm *vm, struct value source, const struct ir_join *join)
{
	const struct rego_batch *batch = join->persistent && vm->eval->precomputed != NULL ?
	    precomputed_batch(vm) :
	    NULL;
	struct join_index *slot = batch == NULL || batch_joins(batch)->n == 0 ?
	    NULL :
	    find_slot(batch_joins(batch), &(struct join_index){ join, { source } });

	return slot != NULL && slot->entries != NULL ? slot : NULL;
}

/* Build phase */

/* Hashes the keys, charging fuel for long ones as builtins do. */
static bool
hash_keys(struct vm *vm, const struct frame *frame, const ir_operand *keys, uint32_t n,
    uint64_t *ret)
{
	uint64_t hash = n, steps = 0;

	for (uint32_t i = 0; i < n; i++) {
		struct value key = frame_get(frame, keys[i]);

		steps += value_total_size(key) / VM_TEXT_FREE;
		if (key.tag == VALUE_STRING || key.tag == VALUE_NUM)
			steps += key.len / VM_TEXT_FREE;
		if (steps > 0 && !vm->ctx.spend(&vm->ctx, steps))
			return false;
		hash = index_mix(hash, value_hash(key));
	}
	*ret = hash;
	return true;
}

bool
join_keys(struct vm *vm, const struct frame *frame, const struct ir_stmt *stmt)
{
	struct join_build *notes = vm->join_build;
	struct join_entry entry = { .element = notes->element };

	if (notes->failed)
		return true;
	if (notes->entries.n == notes->entries.cap &&
	    (notes->entries.n > UINT32_MAX / 4 ||
		!arena_room(notes->arena, 8 * sizeof(entry) * notes->entries.n))) {
		notes->failed = true;
		return true;
	}
	if (!hash_keys(vm, frame, stmt->args, stmt->n_args, &entry.hash))
		return false;
	avec_push(notes->arena, &notes->entries, entry);
	return true;
}

/* Sorts the entries into buckets with a counting sort. It fills backwards to
 * keep each bucket in element order. */
static void
sort_into_buckets(struct join_index *index, struct join_build *notes)
{
	struct join_entry *entries = notes->entries.items, *unsorted;
	uint32_t n = (uint32_t)notes->entries.n, mask = 0, *lists, *ends;

	while (mask < n - 1)
		mask = 2 * mask + 1;
	lists = arena_zalloc(notes->arena, (mask + 1) * sizeof(*lists));
	ends = mem_calloc(mask + 1, sizeof(*ends));
	unsorted = (void *)mem_memdup0(entries, n * sizeof(*unsorted));
	for (uint32_t i = 1; i < n; i++)
		ends[unsorted[i].hash & mask]++;
	for (uint32_t i = 0, end = 1; i <= mask; i++)
		ends[i] = end += ends[i];
	for (uint32_t i = n; i-- > 1;) {
		uint32_t list = unsorted[i].hash & mask, at = --ends[list];

		entries[at] = unsorted[i];
		entries[at].next = lists[list];
		lists[list] = at;
	}
	mem_free(unsorted);
	mem_free(ends);
	index->entries = entries;
	index->lists = lists;
	index->mask = mask;
}

static bool
build_index(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt, struct value source,
    struct arena *arena, struct join_index *index)
{
	struct join_build notes = { .arena = arena }, *outer = vm->join_build;
	int status = 0;

	avec_push(arena, &notes.entries, ((struct join_entry){ 0 }));
	vm->join_build = &notes;
	vm->ctx.print = NULL; /* The first scan has already printed. */
	for (uint32_t i = 0; i < source.len && status != VM_HALT && !notes.failed; i++) {
		notes.element = i;
		scan_element(frame, stmt, source, i);
		status = vm_exec(vm, frame, index->join->keys);
	}
	vm->join_build = outer;
	vm->ctx.print = outer == NULL ? vm->eval->print : NULL;
	if (status == VM_HALT)
		return false;
	index->unusable = notes.failed;
	if (!notes.failed)
		sort_into_buckets(index, &notes);
	return true;
}

bool
join_prepare(struct vm *vm, const struct ir_func *func, const struct ir_stmt *scan)
{
	struct joins *joins = joins_for(vm, scan->join);
	struct frame frame = { .func = func,
		.constants = func->constants,
		.locals = arena_zalloc(vm->arena, func->n_locals * sizeof(struct value)) };
	const struct value *source = &frame.locals[scan->a];
	struct join_index *index;

	if (vm_exec_one(vm, &frame, scan - 1) != VM_NEXT || !value_is_collection(*source) ||
	    source->len < VM_JOIN_MIN)
		return vm->failure == OK;
	/* The first lookup only creates the slot. */
	(void)find_index(vm, joins, &frame, scan->join);
	index = find_index(vm, joins, &frame, scan->join);
	return index == NULL || build_index(vm, &frame, scan, *source, joins->arena, index);
}

/* Probe phase */

/* Runs the loop-invariant statements. Clears `*ret_holds` if they fail, so no
 * element matches. Clears `*ret_known` if a builtin raised an error, so the
 * full scan must reproduce it. */
static bool
run_common(struct vm *vm, struct frame *frame, const struct ir_join *join, bool *ret_known,
    bool *ret_holds)
{
	struct join_build notes = { 0 }, *outer = vm->join_build;
	int status;

	*ret_known = *ret_holds = true;
	if (join->common == NULL)
		return true;
	vm->join_build = &notes;
	status = vm_exec(vm, frame, join->common);
	vm->join_build = outer;
	*ret_known = !notes.failed;
	*ret_holds = status == 1;
	return status != VM_HALT;
}

/* Prefetches the first and last keys of the first candidates, so that their
 * cache misses overlap. It must be inlined, because GCC removes a call that has
 * no side effects. */
static ALWAYS_INLINE void
prefetch_candidates(const struct scan *scan, struct value source)
{
	const struct join_entry *entry = &scan->entries[scan->next];

	for (int i = 0; scan->next != 0 && i < JOIN_AHEAD; i++, entry++) {
		const struct value *v = source.tag == VALUE_OBJECT ?
		    &source.pairs[entry->element].val :
		    &source.items[entry->element];

		if (v->tag == VALUE_OBJECT && v->len > 0) {
			__builtin_prefetch(v->pairs[0].key.text);
			__builtin_prefetch(v->pairs[v->len - 1].key.text);
		}
		if (entry->next == 0)
			break;
	}
}

/* Builds an index and stores it. The keys of a wide join may build other
 * indexes, which moves this one, and may overwrite the loop-invariant locals.
 * Returns NULL to halt. */
static struct join_index *
build_and_store_index(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt,
    struct value source, struct join_index *index)
{
	struct joins *joins = joins_for(vm, stmt->join);
	struct join_index built = *index;
	bool known, holds;

	if (!build_index(vm, frame, stmt, source, joins->arena, &built) ||
	    (built.join->wide && !run_common(vm, frame, built.join, &known, &holds)))
		return NULL;
	grow(joins);
	index = find_slot(joins, &built);
	joins->n += index->join == NULL;
	*index = built;
	return index;
}

bool
join_begin(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt, struct value source,
    struct scan *scan)
{
	static const struct join_entry end = { 0 };
	const struct ir_join *join = stmt->join;
	struct join_index *index;
	bool known, holds;

	/* In these scopes, documents or builtins do not depend on their
	 * operands alone. */
	if (vm->scope->merges != NULL || (join->calls && vm->scope->mocks != NULL))
		return true;
	if (!run_common(vm, frame, join, &known, &holds))
		return false;
	if (!known || (!holds && join->wide))
		return true;
	if (!holds) {
		scan->entries = &end;
		return true;
	}
	index = find_precomputed(vm, source, join);
	if (index == NULL)
		index = find_index(vm, joins_for(vm, join), frame, join);
	if (index == NULL || index->unusable)
		return true;
	if (index->entries == NULL)
		index = build_and_store_index(vm, frame, stmt, source, index);
	if (index == NULL)
		return false;
	if (index->unusable)
		return true;
	if (!hash_keys(vm, frame, join->probe, join->n_probe, &scan->hash))
		return false;
	scan->entries = index->entries;
	scan->next = index->lists[scan->hash & index->mask];
	prefetch_candidates(scan, source);
	return true;
}

bool
join_source(struct vm *vm, const struct ir_stmt *call, const struct value *args, struct value *ret)
{
	size_t size = call->n_args * sizeof(*args);
	struct source *source;

	for (size_t i = 0; vm->joins != NULL && i < JOIN_SOURCES; i++) {
		source = &vm->joins->sources[i];
		if (source->call == call && memcmp(source->args, args, size) == 0) {
			*ret = source->result;
			return true;
		}
	}
	if (!vm_run_builtin(vm, call->builtin, args, call->loc, ret))
		return false;
	if (!value_is_collection(*ret) || ret->len < VM_JOIN_MIN)
		return true;
	if (vm->joins == NULL)
		vm->joins = joins_new(vm->arena);
	source = &vm->joins->sources[vm->joins->n_sources++ % JOIN_SOURCES];
	*source = (struct source){ .call = call, .result = *ret };
	memcpy(source->args, args, size);
	return true;
}

uint32_t
join_next(struct scan *scan)
{
	const struct join_entry *entry;
	uint32_t element = UINT32_MAX;

	while (scan->next != 0) {
		entry = &scan->entries[scan->next];
		/* An element can have the same keys repeatedly. */
		if (element != UINT32_MAX && entry->element != element)
			break;
		if (entry->hash == scan->hash)
			element = entry->element;
		scan->next = entry->next;
	}
	return element;
}
