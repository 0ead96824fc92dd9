/* Worlds: what `with` replaces, and what is remembered in between. */
#include <assert.h>

#include "rego/vm/internal.h"

const struct value vm_no_slots[VALUE_SLOTS];

struct world *
world_new(struct vm *vm, struct world *parent)
{
	struct world *world = arena_zalloc(vm->arena, sizeof(*world));

	world->parent = parent;
	world->input = parent->input;
	world->slots = parent->slots;
	world->data = parent->data;
	world->replaced = parent->replaced;
	world->merges = parent->merges;
	world->mocks = parent->mocks;
	world->shadows = parent->shadows;
	return world;
}

/* `v` with the value at a path replaced: what is no object on the way gives
 * way to one. The path's length is bounded by the parser. */
static struct value
patch(struct vm *vm, struct value v, const struct value *path, uint32_t n,
    struct value by)
{
	const struct value *child = NULL;

	if (n == 0)
		return by;
	if (v.tag == VALUE_OBJECT)
		child = value_object_get(v, path[0]);
	return value_object_with(vm->arena, v, path[0],
	    patch(vm, child != NULL ? *child : VALUE_UNDEF, path + 1, n - 1,
		by));
}

static struct value
follow(struct value v, const struct ir_with_target *target)
{
	for (uint32_t i = 0; i < target->n_path; i++)
		v = doc_base_get(v, target->path[i]);
	return v;
}

struct value
world_own_data(struct vm *vm)
{
	const struct shadow *shadow = vm->world->shadows;
	struct value data = vm->stored;

	for (; shadow != NULL; shadow = shadow->next)
		data = patch(vm, data, shadow->target->path,
		    shadow->target->n_path,
		    follow(vm->world->replaced, shadow->target));
	return data;
}

/* OPA keeps what replaces data apart from what is stored, and reads both: a
 * path at or below a replaced one finds the replacement only, a path above it
 * finds the two merged. */
static void
merge_data(struct vm *vm, struct world *world)
{
	world->data = value_merge(vm->arena, world->replaced, vm->stored);
	world->merges = NULL;
	for (const struct shadow *shadow = world->shadows; shadow != NULL;
	    shadow = shadow->next) {
		struct value by = follow(world->replaced, shadow->target);
		struct value merged = follow(world->data, shadow->target);
		struct merge *merge;

		if (by.tag != VALUE_OBJECT || merged.pairs == by.pairs)
			continue;
		if (shadow->target->n_path == 0) {
			world->data = by;
			world->merges = NULL;
			return;
		}
		merge = arena_alloc(vm->arena, sizeof(*merge));
		merge->next = world->merges;
		merge->merged = merged.pairs;
		merge->by = by;
		world->merges = merge;
	}
}

static void
replace_data(struct vm *vm, struct world *world,
    const struct ir_with_target *target, struct value by)
{
	struct shadow *shadow = arena_alloc(vm->arena, sizeof(*shadow));

	world->replaced = patch(vm, world->replaced, target->path,
	    target->n_path, by);
	shadow->next = world->shadows;
	shadow->target = target;
	world->shadows = shadow;
}

static void
replace_call(struct vm *vm, struct world *world,
    const struct ir_with_target *target, struct value by)
{
	struct mock *mock = arena_alloc(vm->arena, sizeof(*mock));

	mock->next = world->mocks;
	mock->target = target;
	mock->value = by;
	world->mocks = mock;
}

struct world *
world_with(struct vm *vm, const struct frame *frame, const struct ir_with *with)
{
	struct world *world = world_new(vm, vm->world);
	bool data = false;

	for (uint32_t i = 0; i < with->n; i++) {
		const struct ir_with_target *target = &with->targets[i];
		struct value by = VALUE_UNDEF;

		if (target->by_func == NULL && target->by_builtin == NULL)
			by = frame_get(frame, target->value);
		switch (target->kind) {
		case IR_WITH_INPUT:
			world->input = patch(vm, world->input, target->path,
			    target->n_path, by);
			world->slots = vm_no_slots;
			break;
		case IR_WITH_DATA:
			replace_data(vm, world, target, by);
			data = true;
			break;
		case IR_WITH_MOCK:
			replace_call(vm, world, target, by);
			break;
		}
	}
	if (data)
		merge_data(vm, world);
	return world;
}

struct value
world_unmerge(const struct vm *vm, struct value v)
{
	const struct merge *merge = vm->world->merges;

	if (v.tag != VALUE_OBJECT)
		return v;
	for (; merge != NULL; merge = merge->next)
		if (merge->merged == v.pairs)
			return merge->by;
	return v;
}

struct world *
world_bare(struct vm *vm, struct world *world)
{
	if (world->mocks == NULL)
		return world;
	if (world->bare == NULL) {
		world->bare = world_new(vm, world);
		world->bare->mocks = NULL;
	}
	return world->bare;
}

bool
world_shadows(const struct vm *vm, int32_t node)
{
	const struct shadow *shadow = vm->world->shadows;

	for (; shadow != NULL; shadow = shadow->next) {
		int32_t from = shadow->target->node;

		if (from >= 0 && node >= from &&
		    node < vm->program->nodes[from].end)
			return true;
	}
	return false;
}

const struct mock *
world_mock(const struct world *world, const struct ir_func *func,
    const struct builtin *builtin)
{
	for (const struct mock *mock = world->mocks; mock != NULL;
	    mock = mock->next)
		if (mock->target->func == func &&
		    mock->target->builtin == builtin)
			return mock;
	return NULL;
}

/* The page of a slot, which nothing is known of yet if it is new. */
struct memo_page *
world_page(struct vm *vm, uint32_t slot)
{
	struct world *world = vm->world;
	size_t n_pages = vm->program->n_slots / VM_MEMO_PAGE + 1;
	struct memo_page **page;

	if (world->memo == NULL)
		world->memo = arena_zalloc(vm->arena, n_pages * sizeof(*page));
	page = &world->memo[slot / VM_MEMO_PAGE];
	if (*page == NULL) {
		*page = arena_alloc(vm->arena, sizeof(**page));
		(*page)->known = 0;
	}
	return *page;
}
