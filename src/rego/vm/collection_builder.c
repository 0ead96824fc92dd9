/* Collections under construction: append only, sorted once at the end.
 *
 * Sets and objects are also sorted whenever their room is used up, so that
 * repeated elements take no memory: the room grows only if more than half of
 * it is in use after that. */
#include <assert.h>
#include <stdlib.h>

#include "rego/vm/internal.h"

enum build_kind { BUILD_ARRAY, BUILD_SET, BUILD_OBJECT, BUILD_TREE };

enum { BUILD_FIRST = 8 };

/* A value, or a member of a set, at a path of a tree. */
struct entry {
	const struct value *path;
	uint32_t n_path;
	bool member;
	uint64_t order; /* of insertion */
	uint64_t last; /* when the same was said for the last time */
	struct value v;
	const struct ast_loc *loc;
};

/* What was said at a path, by its hash: of traced policies, whose errors tell
 * what was being evaluated when the second value came. */
struct said {
	struct value_pair *slots; /* free where the key is undefined */
	uint32_t n, cap; /* cap: a power of two */
};

struct builder {
	enum build_kind kind;
	struct said said;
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
builder_of(struct value v)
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
	*ret = (struct value){ .tag = VM_BUILDER_TAG,
		.text = (const char *)builder };
	return true;
}

static bool
conflict(struct vm *vm, const struct ast_loc *loc)
{
	return vm_fail(vm, REGO_EVAL_CONFLICT, loc,
	    "object keys must be unique");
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

/* Is it said at the same place: by equal values, or as the same member? */
static int
entry_cmp_said(const struct entry *x, const struct entry *y)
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
	int order = entry_cmp_said(x, y);

	if (order != 0)
		return order;
	return x->order < y->order ? -1 : x->order > y->order;
}

/* Sorts, and drops entries that say the same as an earlier one. */
static void
compact_tree(struct builder *builder)
{
	struct entry *entries = builder->entries;
	uint32_t n = 0;

	if (builder->n > 0)
		qsort(entries, builder->n, sizeof(*entries), entry_cmp);
	for (uint32_t i = 0; i < builder->n; i++) {
		if (n == 0 || entry_cmp_said(&entries[n - 1], &entries[i]) != 0)
			entries[n++] = entries[i];
		else
			entries[n - 1].last = MAX(entries[n - 1].last,
			    entries[i].last);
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
		if (value_object_from_once(builder->pairs, builder->n,
			&sorted) != OK)
			return conflict(vm, loc);
		builder->n = sorted.len;
		break;
	case BUILD_TREE:
		compact_tree(builder);
		break;
	}
	return true;
}

/* Makes room for one more. */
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
	if (!vm_room(vm, cap * size))
		return false;
	room = arena_array(vm->arena, cap, size);
	if (builder->n > 0)
		memcpy(room, builder->room, builder->n * size);
	builder->room = room;
	builder->cap = cap;
	return true;
}

static struct value_pair *
said_slot(const struct said *said, struct value key)
{
	uint32_t at = (uint32_t)value_hash(key) & (said->cap - 1);

	while (value_defined(said->slots[at].key) &&
	    !value_eq(said->slots[at].key, key))
		at = (at + 1) & (said->cap - 1);
	return &said->slots[at];
}

static bool
said_grow(struct vm *vm, struct said *said)
{
	struct said old = *said;

	if (old.n < old.cap / 2)
		return true;
	said->cap = old.cap == 0 ? BUILD_FIRST : old.cap * 2;
	if (said->cap < old.cap ||
	    !vm_room(vm, said->cap * sizeof(*said->slots)))
		return false;
	said->slots = arena_zalloc(vm->arena, said->cap * sizeof(*said->slots));
	for (uint32_t i = 0; i < old.cap; i++)
		if (value_defined(old.slots[i].key))
			*said_slot(said, old.slots[i].key) = old.slots[i];
	return true;
}

/* Refuses another value of a key at once; what is not traced finds it when all
 * is there. */
static bool
say_once(struct vm *vm, struct said *said, struct value key, struct value v,
    const struct ast_loc *loc)
{
	struct value_pair *slot;

	if (vm->traced == NULL)
		return true;
	if (!said_grow(vm, said))
		return false;
	slot = said_slot(said, key);
	if (value_defined(slot->key))
		return value_eq(slot->val, v) || conflict(vm, loc);
	*slot = (struct value_pair){ key, v };
	said->n++;
	return true;
}

/* The same for a member of a set: no other value may stand there. */
static bool
say_member(struct vm *vm, const struct said *said, struct value key,
    const struct ast_loc *loc)
{
	struct value v = said->cap == 0 ? VALUE_UNDEF :
	    said_slot(said, key)->val;

	return !value_defined(v) || v.tag == VALUE_SET || conflict(vm, loc);
}

bool
build_append(struct vm *vm, struct value at, struct value v)
{
	struct builder *builder = builder_of(at);

	if (!reserve(vm, builder, NULL))
		return false;
	builder->items[builder->n++] = v;
	return true;
}

bool
build_insert(struct vm *vm, struct value at, struct value key, struct value v,
    const struct ast_loc *loc)
{
	struct builder *builder = builder_of(at);

	if (!reserve(vm, builder, loc) ||
	    !say_once(vm, &builder->said, key, v, loc))
		return false;
	builder->pairs[builder->n++] = (struct value_pair){ key, v };
	return true;
}

bool
build_insert_path(struct vm *vm, const struct frame *frame,
    const struct ir_stmt *stmt)
{
	struct builder *builder = builder_of(frame->locals[stmt->target]);
	struct value *path, key;

	if (!reserve(vm, builder, stmt->loc) ||
	    !vm_room(vm, stmt->n_args * sizeof(*path)))
		return false;
	path = arena_array(vm->arena, stmt->n_args, sizeof(*path));
	for (unsigned i = 0; i < stmt->n_args; i++)
		path[i] = frame_get(frame, stmt->args[i]);
	key = value_array(path, stmt->n_args);
	if (stmt->op == IR_INSERT_PATH ?
		!say_once(vm, &builder->said, key, frame_get(frame, stmt->a),
		    stmt->loc) :
		!say_member(vm, &builder->said, key, stmt->loc))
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

static bool tree_object(struct vm *vm, struct entry *entries, uint32_t n,
    uint32_t depth, struct value *ret);

static bool
entries_agree(const struct entry *a, const struct entry *b)
{
	return a->member == b->member && (a->member || value_eq(a->v, b->v));
}

/* Of entries at one path, the earliest that contradicts the first; or NULL. */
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

/* An entry at the time when it was said, first or last. */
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

/* What was said of one place, in its order; `*ret_items` is room for all that
 * the set can have. */
static struct event *
events_of(struct vm *vm, const struct entry *entries, uint32_t n,
    uint32_t *ret_n, struct value **ret_items)
{
	struct event *events;
	size_t n_items = 0;

	for (uint32_t i = 0; i < n; i++)
		n_items += entries[i].member ? 1 : entries[i].v.len;
	if (!vm_room(vm, 2 * n * sizeof(*events) +
	    2 * n_items * sizeof(**ret_items)))
		return NULL;
	events = arena_array(vm->arena, 2 * (size_t)n, sizeof(*events));
	*ret_items = arena_array(vm->arena, n_items, sizeof(**ret_items));
	*ret_n = 0;
	for (uint32_t i = 0; i < n; i++) {
		const struct entry *entry = &entries[i];

		events[(*ret_n)++] = (struct event){ entry->order, entry };
		if (!entry->member && entry->last != entry->order)
			events[(*ret_n)++] = (struct event){ entry->last,
				entry };
	}
	qsort(events, *ret_n, sizeof(*events), event_cmp);
	return events;
}

/* One rule gives a set, another adds members to it. The set of the first rule
 * stays as it is; a set that comes later must be what has become of it. */
static bool
tree_extended_set(struct vm *vm, const struct entry *entries, uint32_t n,
    struct value *ret)
{
	struct value *items;
	uint32_t n_events, n_items = 0;
	const struct event *events = events_of(vm, entries, n, &n_events,
	    &items);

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
	return vm_fits(vm, *ret);
}

/* The value of entries that all end at the same path. */
static bool
tree_leaf(struct vm *vm, const struct entry *entries, uint32_t n,
    struct value *ret)
{
	const struct entry *other;
	struct value *items;

	/* Members stand behind whole values. */
	if (!entries[0].member && entries[n - 1].member)
		return tree_extended_set(vm, entries, n, ret);
	other = tree_conflict(entries, n);
	if (other != NULL)
		return conflict(vm, other->loc);
	if (!entries[0].member) {
		*ret = entries[0].v;
		return true;
	}
	if (!vm_room(vm, n * sizeof(*items)))
		return false;
	items = arena_array(vm->arena, n, sizeof(*items));
	for (uint32_t i = 0; i < n; i++)
		items[i] = entries[i].v;
	*ret = value_set_from(items, n);
	return vm_fits(vm, *ret);
}

/* The value of entries whose paths agree in their first `depth` keys: those
 * that end there come first. A value may repeat the object that longer paths
 * have made before it; otherwise the two are a conflict. */
static bool
tree_value(struct vm *vm, struct entry *entries, uint32_t n, uint32_t depth,
    struct value *ret)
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

/* Recursion is as deep as the longest path of a rule. */
static bool
tree_object(struct vm *vm, struct entry *entries, uint32_t n, uint32_t depth,
    struct value *ret)
{
	struct value_pair *pairs;
	uint32_t n_pairs = 0, end;

	if (!vm_room(vm, n * sizeof(*pairs)))
		return false;
	pairs = arena_array(vm->arena, n, sizeof(*pairs));
	for (uint32_t i = 0; i < n; i = end) {
		struct value_pair *pair = &pairs[n_pairs++];

		pair->key = entries[i].path[depth];
		end = i + 1;
		while (end < n && value_eq(entries[end].path[depth], pair->key))
			end++;
		if (!tree_value(vm, entries + i, end - i, depth + 1,
			&pair->val))
			return false;
	}
	*ret = value_object_from(pairs, n_pairs);
	return vm_fits(vm, *ret);
}

bool
build_finish(struct vm *vm, struct value at, const struct ast_loc *loc,
    struct value *ret)
{
	struct builder *builder = builder_of(at);

	switch (builder->kind) {
	case BUILD_ARRAY:
		*ret = value_array(builder->items, builder->n);
		return vm_fits(vm, *ret);
	case BUILD_SET:
		*ret = value_set_from(builder->items, builder->n);
		return vm_fits(vm, *ret);
	case BUILD_OBJECT:
		if (value_object_from_once(builder->pairs, builder->n, ret) !=
		    OK)
			return conflict(vm, loc);
		return vm_fits(vm, *ret);
	case BUILD_TREE:
		compact_tree(builder);
		if (builder->n > 0)
			return tree_value(vm, builder->entries, builder->n, 0,
			    ret);
		*ret = value_object_from(NULL, 0);
		return true;
	}
	return true;
}

bool
build_whole(struct vm *vm, const struct frame *frame,
    const struct ir_stmt *stmt, struct value *ret)
{
	struct value *items = build_room(vm, stmt->n_args);

	if (items == NULL)
		return false;
	for (unsigned i = 0; i < stmt->n_args; i++)
		items[i] = frame_get(frame, stmt->args[i]);
	if (stmt->op == IR_MAKE_ARRAY)
		*ret = value_array(items, stmt->n_args);
	else if (stmt->op == IR_MAKE_SET)
		*ret = value_set_from(items, stmt->n_args);
	else
		*ret = value_object_from((struct value_pair *)items,
		    stmt->n_args / 2);
	return vm_fits(vm, *ret);
}

bool
build_nested(struct vm *vm, bool object, const struct value *items,
    uint32_t n, struct value *ret)
{
	*ret = object ?
	    value_object_sorted((const struct value_pair *)items, n / 2) :
	    value_array(items, n);
	return vm_fits(vm, *ret);
}
