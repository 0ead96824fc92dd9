/* Builders for arrays, sets, objects and nested objects. They append, and sort
 * once at the end.
 *
 * Sets and objects are also sorted and deduplicated whenever they are full, so
 * duplicates use no memory. They grow only if at least half of the capacity is
 * still used after that. */
#include <assert.h>
#include <stdlib.h>

#include "rego/vm/internal.h"

enum build_kind { BUILD_ARRAY, BUILD_SET, BUILD_OBJECT, BUILD_TREE };

enum { BUILD_FIRST = 8 };

/* A value or a set member at a path of a nested object. */
struct entry {
	const struct value *path;
	uint32_t n_path;
	bool member;
	uint64_t order; /* The sequence number of the first insertion. */
	uint64_t last; /* The sequence number of the last duplicate. */
	struct value v;
	const struct ast_loc *loc;
};

/* A hash table of inserted keys. Traced policies use it to detect a conflict at
 * insertion, so that the traceback shows its cause. */
struct seen_keys {
	struct value_pair *slots; /* An undefined key marks a free slot. */
	uint32_t n, cap; /* `cap` is a power of two. */
};

struct builder {
	enum build_kind kind;
	struct seen_keys seen;
	uint32_t n, cap;
	uint64_t inserted;
	union {
		void *room;
		struct value *items;
		struct value_pair *pairs;
		struct entry *entries;
	};
};

static const size_t item_sizes[] = {
	[BUILD_ARRAY] = sizeof(struct value),
	[BUILD_SET] = sizeof(struct value),
	[BUILD_OBJECT] = sizeof(struct value_pair),
	[BUILD_TREE] = sizeof(struct entry),
};

static struct builder *
get_builder(struct value v)
{
	assert(v.tag == VM_BUILDER_TAG);
	return (struct builder *)(void *)v.text;
}

bool
build_begin(struct vm *vm, enum ir_op op, struct value *ret)
{
	struct builder *builder = arena_zalloc(vm->arena, sizeof(*builder));

	switch (op) {
	case IR_BEGIN_ARRAY:
		builder->kind = BUILD_ARRAY;
		break;
	case IR_BEGIN_SET:
		builder->kind = BUILD_SET;
		break;
	case IR_BEGIN_OBJECT:
		builder->kind = BUILD_OBJECT;
		break;
	default:
		assert(op == IR_BEGIN_TREE);
		builder->kind = BUILD_TREE;
		break;
	}
	*ret = (struct value){ .tag = VM_BUILDER_TAG, .text = (const char *)builder };
	return true;
}

static bool
conflict(struct vm *vm, const struct ast_loc *loc)
{
	return vm_fail(vm, REGO_EVAL_CONFLICT, loc, "object keys must be unique");
}

static int
path_cmp(const struct entry *x, const struct entry *y)
{
	uint32_t n = MIN(x->n_path, y->n_path);

	for (uint32_t i = 0; i < n; i++) {
		int order = value_cmp(x->path[i], y->path[i]);

		if (order != 0)
			return order;
	}
	return x->n_path < y->n_path ? -1 : x->n_path > y->n_path;
}

/* Orders entries by path, kind and value. */
static int
entry_cmp_content(const struct entry *x, const struct entry *y)
{
	int order = path_cmp(x, y);

	if (order == 0)
		order = (int)x->member - (int)y->member;
	return order != 0 ? order : value_cmp(x->v, y->v);
}

static int
entry_cmp(const void *a, const void *b)
{
	const struct entry *x = a, *y = b;
	int order = entry_cmp_content(x, y);

	if (order != 0)
		return order;
	return x->order < y->order ? -1 : x->order > y->order;
}

/* Sorts the entries and drops duplicates. */
static void
compact_tree(struct builder *builder)
{
	struct entry *entries = builder->entries;
	uint32_t n = 0;

	if (builder->n > 0)
		qsort(entries, builder->n, sizeof(*entries), entry_cmp);
	for (uint32_t i = 0; i < builder->n; i++) {
		if (n == 0 || entry_cmp_content(&entries[n - 1], &entries[i]) != 0)
			entries[n++] = entries[i];
		else
			entries[n - 1].last = MAX(entries[n - 1].last, entries[i].last);
	}
	builder->n = n;
}

static bool
compact(struct vm *vm, struct builder *builder, const struct ast_loc *loc)
{
	struct value sorted;

	switch (builder->kind) {
	case BUILD_ARRAY:
		break;
	case BUILD_SET:
		builder->n = value_set_from(builder->items, builder->n).len;
		break;
	case BUILD_OBJECT:
		if (value_object_from_strict(builder->pairs, builder->n, &sorted) != OK)
			return conflict(vm, loc);
		builder->n = sorted.len;
		break;
	case BUILD_TREE:
		compact_tree(builder);
		break;
	}
	return true;
}

/* Makes room for one more element. */
static bool
reserve(struct vm *vm, struct builder *builder, const struct ast_loc *loc)
{
	size_t size = item_sizes[builder->kind];
	uint32_t cap;
	void *room;

	if (builder->n < builder->cap)
		return true;
	if (!compact(vm, builder, loc))
		return false;
	if (builder->n < builder->cap / 2)
		return true;
	if (builder->cap > UINT32_MAX / 2)
		return vm_fail_limit(vm, "a collection has too many elements");
	cap = builder->cap == 0 ? BUILD_FIRST : builder->cap * 2;
	if (!vm_reserve(vm, cap * size))
		return false;
	room = arena_array(vm->arena, cap, size);
	if (builder->n > 0)
		memcpy(room, builder->room, builder->n * size);
	builder->room = room;
	builder->cap = cap;
	return true;
}

static struct value_pair *
seen_slot(const struct seen_keys *seen, struct value key)
{
	uint32_t at = (uint32_t)value_hash(key) & (seen->cap - 1);

	while (value_defined(seen->slots[at].key) && !value_eq(seen->slots[at].key, key))
		at = (at + 1) & (seen->cap - 1);
	return &seen->slots[at];
}

static bool
seen_grow(struct vm *vm, struct seen_keys *seen)
{
	struct seen_keys old = *seen;

	if (old.n < old.cap / 2)
		return true;
	seen->cap = old.cap == 0 ? BUILD_FIRST : old.cap * 2;
	if (seen->cap < old.cap || !vm_reserve(vm, seen->cap * sizeof(*seen->slots)))
		return false;
	seen->slots = arena_zalloc(vm->arena, seen->cap * sizeof(*seen->slots));
	for (uint32_t i = 0; i < old.cap; i++)
		if (value_defined(old.slots[i].key))
			*seen_slot(seen, old.slots[i].key) = old.slots[i];
	return true;
}

/* Reports a conflicting value for a key immediately when tracing. Otherwise the
 * conflict is found while sorting. */
static bool
check_unique(struct vm *vm, struct seen_keys *seen, struct value key, struct value v,
    const struct ast_loc *loc)
{
	struct value_pair *slot;

	if (vm->traced == NULL)
		return true;
	if (!seen_grow(vm, seen))
		return false;
	slot = seen_slot(seen, key);
	if (value_defined(slot->key))
		return value_eq(slot->val, v) || conflict(vm, loc);
	*slot = (struct value_pair){ key, v };
	seen->n++;
	return true;
}

/* Reports a conflict when tracing if a value other than a set is at the path of
 * a set member. */
static bool
check_set_member(struct vm *vm, const struct seen_keys *seen, struct value key,
    const struct ast_loc *loc)
{
	struct value v = seen->cap == 0 ? VALUE_UNDEF : seen_slot(seen, key)->val;

	return !value_defined(v) || v.tag == VALUE_SET || conflict(vm, loc);
}

bool
build_append(struct vm *vm, struct value at, struct value v)
{
	struct builder *builder = get_builder(at);

	if (!reserve(vm, builder, NULL))
		return false;
	builder->items[builder->n++] = v;
	return true;
}

bool
build_insert(struct vm *vm, struct value at, struct value key, struct value v,
    const struct ast_loc *loc)
{
	struct builder *builder = get_builder(at);

	if (!reserve(vm, builder, loc) || !check_unique(vm, &builder->seen, key, v, loc))
		return false;
	builder->pairs[builder->n++] = (struct value_pair){ key, v };
	return true;
}

bool
build_insert_path(struct vm *vm, const struct frame *frame, const struct ir_stmt *stmt)
{
	struct builder *builder = get_builder(frame->locals[stmt->target]);
	struct value *path, key;

	if (!reserve(vm, builder, stmt->loc) || !vm_reserve(vm, stmt->n_args * sizeof(*path)))
		return false;
	path = arena_array(vm->arena, stmt->n_args, sizeof(*path));
	for (unsigned i = 0; i < stmt->n_args; i++)
		path[i] = frame_get(frame, stmt->args[i]);
	key = value_array(path, stmt->n_args);
	if (stmt->op == IR_INSERT_PATH ?
		!check_unique(vm, &builder->seen, key, frame_get(frame, stmt->a), stmt->loc) :
		!check_set_member(vm, &builder->seen, key, stmt->loc))
		return false;
	builder->entries[builder->n++] = (struct entry){
		.path = path,
		.n_path = stmt->n_args,
		.member = stmt->op == IR_INSERT_SET,
		.order = builder->inserted,
		.last = builder->inserted++,
		.v = frame_get(frame, stmt->a),
		.loc = stmt->loc,
	};
	return true;
}

static bool tree_object(struct vm *vm, struct entry *entries, uint32_t n, uint32_t depth,
    struct value *ret);

static bool
entries_agree(const struct entry *a, const struct entry *b)
{
	return a->member == b->member && (a->member || value_eq(a->v, b->v));
}

/* Returns the earliest entry at a path that conflicts with the first one, or NULL. */
static const struct entry *
tree_conflict(const struct entry *entries, uint32_t n)
{
	const struct entry *first = &entries[0], *found = NULL;

	for (uint32_t i = 1; i < n; i++)
		if (entries[i].order < first->order)
			first = &entries[i];
	for (uint32_t i = 0; i < n; i++)
		if (!entries_agree(&entries[i], first) &&
		    (found == NULL || entries[i].order < found->order))
			found = &entries[i];
	return found;
}

/* The first or the last insertion of an entry. */
struct event {
	uint64_t order;
	const struct entry *entry;
};

static int
event_cmp(const void *a, const void *b)
{
	const struct event *x = a, *y = b;

	return x->order < y->order ? -1 : x->order > y->order;
}

/* Returns the insertions at one path in order, or NULL to halt. `ret_items`
 * receives room for all members of the set. */
static struct event *
sorted_insertions(struct vm *vm, const struct entry *entries, uint32_t n, uint32_t *ret_n,
    struct value **ret_items)
{
	struct event *events;
	size_t n_items = 0;

	for (uint32_t i = 0; i < n; i++)
		n_items += entries[i].member ? 1 : entries[i].v.len;
	if (!vm_reserve(vm, 2 * n * sizeof(*events) + 2 * n_items * sizeof(**ret_items)))
		return NULL;
	events = arena_array(vm->arena, 2 * (size_t)n, sizeof(*events));
	*ret_items = arena_array(vm->arena, n_items, sizeof(**ret_items));
	*ret_n = 0;
	for (uint32_t i = 0; i < n; i++) {
		const struct entry *entry = &entries[i];

		events[(*ret_n)++] = (struct event){ entry->order, entry };
		if (!entry->member && entry->last != entry->order)
			events[(*ret_n)++] = (struct event){ entry->last, entry };
	}
	qsort(events, *ret_n, sizeof(*events), event_cmp);
	return events;
}

/* Merges a set value with members that other rules add. The first set is
 * copied, and a later set must equal the merged result so far. */
static bool
tree_extended_set(struct vm *vm, const struct entry *entries, uint32_t n, struct value *ret)
{
	struct value *items;
	uint32_t n_events, n_items = 0;
	const struct event *events = sorted_insertions(vm, entries, n, &n_events, &items);

	if (events == NULL)
		return false;
	for (uint32_t i = 0; i < n_events; i++) {
		const struct entry *entry = events[i].entry;

		if (entry->member) {
			items[n_items++] = entry->v;
			continue;
		}
		if (entry->v.tag != VALUE_SET)
			return conflict(vm, events[i == 0 ? 1 : i].entry->loc);
		if (i == 0) {
			for (; n_items < entry->v.len; n_items++)
				items[n_items] = entry->v.items[n_items];
			continue;
		}
		*ret = value_set_from(items, n_items);
		n_items = ret->len;
		if (!value_eq(*ret, entry->v))
			return conflict(vm, entry->loc);
	}
	*ret = value_set_from(items, n_items);
	return vm_check_value(vm, *ret);
}

/* Computes the value of entries that all end at the same path. */
static bool
tree_leaf(struct vm *vm, const struct entry *entries, uint32_t n, struct value *ret)
{
	const struct entry *other;
	struct value *items;

	/* Set members sort after whole values. */
	if (!entries[0].member && entries[n - 1].member)
		return tree_extended_set(vm, entries, n, ret);
	other = tree_conflict(entries, n);
	if (other != NULL)
		return conflict(vm, other->loc);
	if (!entries[0].member) {
		*ret = entries[0].v;
		return true;
	}
	if (!vm_reserve(vm, n * sizeof(*items)))
		return false;
	items = arena_array(vm->arena, n, sizeof(*items));
	for (uint32_t i = 0; i < n; i++)
		items[i] = entries[i].v;
	*ret = value_set_from(items, n);
	return vm_check_value(vm, *ret);
}

/* Computes the value of entries that share their first `depth` keys; those that
 * end there sort first. A value may repeat the object that longer paths built
 * before it, but anything else is a conflict. */
static bool
tree_value(struct vm *vm, struct entry *entries, uint32_t n, uint32_t depth, struct value *ret)
{
	struct value leaf;
	uint64_t first = UINT64_MAX;
	uint32_t ended = 0;

	for (; ended < n && entries[ended].n_path == depth; ended++)
		first = MIN(first, entries[ended].order);
	if (ended == 0)
		return tree_object(vm, entries, n, depth, ret);
	if (!tree_leaf(vm, entries, ended, &leaf))
		return false;
	*ret = leaf;
	if (ended == n)
		return true;
	for (uint32_t i = ended; i < n; i++)
		if (entries[i].order > first)
			return conflict(vm, entries[i].loc);
	if (!tree_object(vm, entries + ended, n - ended, depth, ret))
		return false;
	return value_eq(leaf, *ret) || conflict(vm, entries[0].loc);
}

/* The longest rule path bounds the recursion. */
static bool
tree_object(struct vm *vm, struct entry *entries, uint32_t n, uint32_t depth, struct value *ret)
{
	struct value_pair *pairs;
	uint32_t n_pairs = 0, end;

	if (!vm_reserve(vm, n * sizeof(*pairs)))
		return false;
	pairs = arena_array(vm->arena, n, sizeof(*pairs));
	for (uint32_t i = 0; i < n; i = end) {
		struct value_pair *pair = &pairs[n_pairs++];

		pair->key = entries[i].path[depth];
		end = i + 1;
		while (end < n && value_eq(entries[end].path[depth], pair->key))
			end++;
		if (!tree_value(vm, entries + i, end - i, depth + 1, &pair->val))
			return false;
	}
	*ret = value_object_from(pairs, n_pairs);
	return vm_check_value(vm, *ret);
}

bool
build_finish(struct vm *vm, struct value at, const struct ast_loc *loc, struct value *ret)
{
	struct builder *builder = get_builder(at);

	switch (builder->kind) {
	case BUILD_ARRAY:
		*ret = value_array(builder->items, builder->n);
		return vm_check_value(vm, *ret);
	case BUILD_SET:
		*ret = value_set_from(builder->items, builder->n);
		return vm_check_value(vm, *ret);
	case BUILD_OBJECT:
		if (value_object_from_strict(builder->pairs, builder->n, ret) != OK)
			return conflict(vm, loc);
		return vm_check_value(vm, *ret);
	case BUILD_TREE:
		compact_tree(builder);
		if (builder->n > 0)
			return tree_value(vm, builder->entries, builder->n, 0, ret);
		*ret = value_object_from(NULL, 0);
		return true;
	}
	return true;
}

bool
build_literal(struct vm *vm, const struct frame *frame, const struct ir_stmt *stmt,
    struct value *ret)
{
	struct value *items = build_alloc_items(vm, stmt->n_args);

	if (items == NULL)
		return false;
	for (unsigned i = 0; i < stmt->n_args; i++)
		items[i] = frame_get(frame, stmt->args[i]);
	if (stmt->op == IR_MAKE_ARRAY)
		*ret = value_array(items, stmt->n_args);
	else if (stmt->op == IR_MAKE_SET)
		*ret = value_set_from(items, stmt->n_args);
	else
		*ret = value_object_from((struct value_pair *)items, stmt->n_args / 2);
	return vm_check_value(vm, *ret);
}

bool
build_nested(struct vm *vm, bool object, const struct value *items, uint32_t n, struct value *ret)
{
	*ret = object ? value_object_sorted((const struct value_pair *)items, n / 2) :
			value_array(items, n);
	return vm_check_value(vm, *ret);
}
