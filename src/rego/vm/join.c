/* Indexes of collections, for scans that look for equal elements: see
 * plan/join.c. One is made when the same scan of the same collection begins for
 * the second time in an evaluation, or in a batch where the collection is the data's.
 * Those of the data may also have been made beforehand: see steady.c.
 *
 * An index has hashes only. Where two keys share one, an element has a turn too
 * many, whose comparison then fails as it would have without an index. */
#include "rego/bytecode/index.h"
#include "rego/vm/internal.h"

enum { JOINS_FIRST = 16, JOINS_MAX = 4096, JOIN_AHEAD = 32, JOIN_SOURCES = 4 };

/* An element that has keys of this hash. Entries with the same low bits are a
 * list, by element, and stand together; entry 0 is the end of all. */
struct join_entry {
	uint64_t hash;
	uint32_t element, next;
};

/* What is known of a scan of a collection: same statement, same memory. */
struct index {
	const struct ir_join *join; /* NULL = free */
	struct value fixed[IR_JOIN_MAX];
	const struct world *world; /* of a wide join, else NULL */
	bool useless; /* a builtin fails, or there is no room */
	struct join_entry *entries; /* NULL = not made yet */
	const uint32_t *lists; /* the first entry of each */
	uint32_t mask; /* lists, less one */
};

/* What a builtin gave to a scan. The same operands get the same memory again, so that it
 * is the same collection. */
struct source {
	const struct ir_stmt *call;
	struct value args[BUILTIN_ARGS_MAX], result;
};

/* By hash, in the arena. When there are too many all are forgotten: most will
 * then be of collections that are not there any more. */
struct joins {
	struct arena *arena; /* of all that belongs to them */
	struct index *slots;
	uint32_t n, cap; /* cap: a power of two */
	struct source sources[JOIN_SOURCES];
	uint32_t n_sources; /* that there were; the oldest makes room */
};

struct join_notes {
	struct arena *arena; /* of the entries */
	VEC(struct join_entry) entries;
	uint32_t element;
	bool failed;
};

bool
join_excuses(struct vm *vm)
{
	if (vm->notes == NULL)
		return false;
	vm->notes->failed = true;
	return true;
}

/* -- finding an index ------------------------------------------------------ */

static struct index *
find_slot(const struct joins *joins, const struct index *wanted)
{
	const struct ir_join *join = wanted->join;
	uint64_t hash = (uint64_t)(uintptr_t)join;

	for (uint32_t i = 0; i < join->n_fixed; i++)
		hash = index_mix(hash, (uint64_t)wanted->fixed[i].i);
	for (;; hash++) {
		struct index *slot = &joins->slots[hash & (joins->cap - 1)];
		uint32_t same = 0;

		if (slot->join == NULL)
			return slot;
		while (slot->join == join && same < join->n_fixed &&
		    is_same(slot->fixed[same], wanted->fixed[same]))
			same++;
		if (slot->join == join && same == join->n_fixed &&
		    slot->world == wanted->world)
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

/* Where the index of this scan is, or will be. */
static struct joins *
joins_for(struct vm *vm, const struct ir_join *join)
{
	if (vm->eval->batch != NULL && join->lasts &&
	    vm->world->shadows == NULL)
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
	joins->slots = arena_zalloc(joins->arena,
	    joins->cap * sizeof(*joins->slots));
	for (uint32_t i = 0; i < old.cap; i++) {
		if (old.slots[i].join == NULL)
			continue;
		*find_slot(joins, &old.slots[i]) = old.slots[i];
		joins->n++;
	}
}

/* The index of this scan; NULL where it begins for the first time. */
static struct index *
find_index(const struct vm *vm, struct joins *joins, const struct frame *frame,
    const struct ir_join *join)
{
	struct index wanted, *slot; /* most of it is not needed */

	wanted.join = join;
	wanted.world = join->wide ? vm->world : NULL;
	for (uint32_t i = 0; i < join->n_fixed; i++)
		wanted.fixed[i] = frame_get(frame, join->fixed[i]);
	grow(joins);
	slot = find_slot(joins, &wanted);
	if (slot->join != NULL)
		return slot;
	*slot = (struct index){ .join = join, .world = wanted.world };
	memcpy(slot->fixed, wanted.fixed, join->n_fixed * sizeof(*slot->fixed));
	joins->n++;
	return NULL;
}

/* The same where it was made beforehand, else NULL. */
static struct index *
find_steady(const struct vm *vm, struct value source, const struct ir_join *join)
{
	const struct rego_batch *batch = join->lasts && vm->eval->steady != NULL ?
	    steady_batch(vm) : NULL;
	struct index *slot = batch == NULL || batch_joins(batch)->n == 0 ? NULL :
	    find_slot(batch_joins(batch), &(struct index){ join, { source } });

	return slot != NULL && slot->entries != NULL ? slot : NULL;
}

/* -- making one ------------------------------------------------------------ */

/* Long keys are paid for, as builtins that read them are. */
static bool
hash_keys(struct vm *vm, const struct frame *frame, const ir_operand *keys,
    uint32_t n, uint64_t *ret)
{
	uint64_t hash = n, steps = 0;

	for (uint32_t i = 0; i < n; i++) {
		struct value key = frame_get(frame, keys[i]);

		steps += value_bulk(key) / VM_TEXT_FREE;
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
	struct join_notes *notes = vm->notes;
	struct join_entry entry = { .element = notes->element };

	if (notes->failed)
		return true;
	if (notes->entries.n == notes->entries.cap &&
	    (notes->entries.n > UINT32_MAX / 4 ||
		!arena_room(notes->arena,
		    8 * sizeof(entry) * notes->entries.n))) {
		notes->failed = true;
		return true;
	}
	if (!hash_keys(vm, frame, stmt->args, stmt->n_args, &entry.hash))
		return false;
	avec_push(notes->arena, &notes->entries, entry);
	return true;
}

/* Sorts the entries into lists, from the last to the first, so that a list has its
 * elements in order. */
static void
make_lists(struct index *index, struct join_notes *notes)
{
	struct join_entry *entries = notes->entries.items, *noted;
	uint32_t n = (uint32_t)notes->entries.n, mask = 0, *lists, *ends;

	while (mask < n - 1)
		mask = 2 * mask + 1;
	lists = arena_zalloc(notes->arena, (mask + 1) * sizeof(*lists));
	ends = mem_calloc(mask + 1, sizeof(*ends));
	noted = memcpy(mem_alloc(n * sizeof(*noted)), entries,
	    n * sizeof(*noted));
	for (uint32_t i = 1; i < n; i++)
		ends[noted[i].hash & mask]++;
	for (uint32_t i = 0, end = 1; i <= mask; i++)
		ends[i] = end += ends[i];
	for (uint32_t i = n; i-- > 1;) {
		uint32_t list = noted[i].hash & mask, at = --ends[list];

		entries[at] = noted[i];
		entries[at].next = lists[list];
		lists[list] = at;
	}
	mem_free(noted);
	mem_free(ends);
	index->entries = entries;
	index->lists = lists;
	index->mask = mask;
}

static bool
make_index(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt,
    struct value source, struct arena *arena, struct index *index)
{
	struct join_notes notes = { .arena = arena }, *outer = vm->notes;
	int how = 0;

	avec_push(arena, &notes.entries, ((struct join_entry){ 0 }));
	vm->notes = &notes;
	vm->ctx.print = NULL; /* the first scan has printed it */
	for (uint32_t i = 0; i < source.len && how != VM_HALT && !notes.failed;
	     i++) {
		notes.element = i;
		scan_element(frame, stmt, source, i);
		how = vm_exec(vm, frame, index->join->keys);
	}
	vm->notes = outer;
	vm->ctx.print = outer == NULL ? vm->eval->print : NULL;
	if (how == VM_HALT)
		return false;
	index->useless = notes.failed;
	if (!notes.failed)
		make_lists(index, &notes);
	return true;
}

/* The statement before the scan reads its collection. */
bool
join_prepare(struct vm *vm, const struct ir_func *func,
    const struct ir_stmt *scan)
{
	struct joins *joins = joins_for(vm, scan->join);
	struct frame frame = { .func = func, .constants = func->constants,
		.locals = arena_zalloc(vm->arena,
		    func->n_locals * sizeof(struct value)) };
	const struct value *source = &frame.locals[scan->a];
	struct index *index;

	if (vm_exec_one(vm, &frame, scan - 1) != VM_NEXT ||
	    !value_is_collection(*source) || source->len < VM_JOIN_MIN)
		return vm->failure == OK;
	/* The first time that only notes it. */
	IGNORE_RESULT(find_index(vm, joins, &frame, scan->join));
	index = find_index(vm, joins, &frame, scan->join);
	return index == NULL ||
	    make_index(vm, &frame, scan, *source, joins->arena, index);
}

/* -- using it -------------------------------------------------------------- */

/* Runs what is common to all elements: `*ret_holds` is false where it fails, so
 * that no element needs a turn. `*ret_known` is false where a builtin did: then
 * each has one, and the error is as it would be. */
static bool
run_common(struct vm *vm, struct frame *frame, const struct ir_join *join,
    bool *ret_known, bool *ret_holds)
{
	struct join_notes notes = { 0 }, *outer = vm->notes;
	int how;

	*ret_known = *ret_holds = true;
	if (join->common == NULL)
		return true;
	vm->notes = &notes;
	how = vm_exec(vm, frame, join->common);
	vm->notes = outer;
	*ret_known = !notes.failed;
	*ret_holds = how == 1;
	return how != VM_HALT;
}

/* The elements of a list are anywhere in memory. Here the first ones are asked for
 * together, with their first and last keys; in their turns each would wait for
 * its own, line after line. A call of it gcc would drop, as one that does nothing. */
static ALWAYS_INLINE void
fetch_ahead(const struct scan *scan, struct value source)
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

/* The keys of a wide one may make other indexes, which move this one, and use the locals
 * of what is common. NULL = VM_HALT. */
static struct index *
make_wanted(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt,
    struct value source, struct index *index)
{
	struct joins *joins = joins_for(vm, stmt->join);
	struct index made = *index;
	bool known, holds;

	if (!make_index(vm, frame, stmt, source, joins->arena, &made) ||
	    (made.join->wide && !run_common(vm, frame, made.join, &known, &holds)))
		return NULL;
	grow(joins);
	index = find_slot(joins, &made);
	joins->n += index->join == NULL;
	*index = made;
	return index;
}

bool
join_begin(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt,
    struct value source, struct scan *scan)
{
	static const struct join_entry end = { 0 };
	const struct ir_join *join = stmt->join;
	struct index *index;
	bool known, holds;

	/* In such worlds documents and builtins are not what they seem. */
	if (vm->world->merges != NULL ||
	    (join->calls && vm->world->mocks != NULL))
		return true;
	if (!run_common(vm, frame, join, &known, &holds))
		return false;
	if (!known || (!holds && join->wide))
		return true;
	if (!holds) {
		scan->entries = &end;
		return true;
	}
	index = find_steady(vm, source, join);
	if (index == NULL)
		index = find_index(vm, joins_for(vm, join), frame, join);
	if (index == NULL || index->useless)
		return true;
	if (index->entries == NULL)
		index = make_wanted(vm, frame, stmt, source, index);
	if (index == NULL)
		return false;
	if (index->useless)
		return true;
	if (!hash_keys(vm, frame, join->wanted, join->n_wanted, &scan->hash))
		return false;
	scan->entries = index->entries;
	scan->next = index->lists[scan->hash & index->mask];
	fetch_ahead(scan, source);
	return true;
}

bool
join_source(struct vm *vm, const struct ir_stmt *call, const struct value *args,
    struct value *ret)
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
		/* An element can have the same keys several times. */
		if (element != UINT32_MAX && entry->element != element)
			break;
		if (entry->hash == scan->hash)
			element = entry->element;
		scan->next = entry->next;
	}
	return element;
}
