/* Scopes for the `with` keyword: replacement of the input, data and functions,
 * and the memo cache of each scope. */
#include <assert.h>

#include "rego/vm/internal.h"

struct with_scope *
with_scope_new(struct vm *vm, struct with_scope *parent)
{
	struct with_scope *scope = arena_zalloc(vm->arena, sizeof(*scope));

	scope->parent = parent;
	scope->input = parent->input;
	scope->data = parent->data;
	scope->replaced = parent->replaced;
	scope->merges = parent->merges;
	scope->mocks = parent->mocks;
	scope->shadows = parent->shadows;
	return scope;
}

/* Returns `v` with the value at a path replaced. Non-objects along the path
 * become objects. The parser bounds the path's length. */
static struct value
patch(struct vm *vm, struct value v, const struct value *path, uint32_t n, struct value by)
{
	const struct value *child = NULL;

	if (n == 0)
		return by;
	if (v.tag == VALUE_OBJECT)
		child = value_object_get(v, path[0]);
	return value_object_with(vm->arena, v, path[0],
	    patch(vm, child != NULL ? *child : VALUE_UNDEF, path + 1, n - 1, by));
}

static struct value
follow(struct value v, const struct ir_with_target *target)
{
	for (uint32_t i = 0; i < target->n_path; i++)
		v = doc_base_get(v, target->path[i]);
	return v;
}

struct value
with_scope_data(struct vm *vm)
{
	const struct shadow *shadow = vm->scope->shadows;
	struct value data = vm->stored;

	for (; shadow != NULL; shadow = shadow->next)
		data = patch(vm, data, shadow->target->path, shadow->target->n_path,
		    follow(vm->scope->replaced, shadow->target));
	return data;
}

/* Merges the replacements with the stored data as OPA does: a path at or below
 * a replaced one sees only the replacement, and a path above it sees both
 * merged. */
static void
merge_data(struct vm *vm, struct with_scope *scope)
{
	scope->data = value_merge(vm->arena, scope->replaced, vm->stored);
	scope->merges = NULL;
	for (const struct shadow *shadow = scope->shadows; shadow != NULL; shadow = shadow->next) {
		struct value by = follow(scope->replaced, shadow->target);
		struct value merged = follow(scope->data, shadow->target);
		struct merge *merge;

		if (by.tag != VALUE_OBJECT || merged.pairs == by.pairs)
			continue;
		if (shadow->target->n_path == 0) {
			scope->data = by;
			scope->merges = NULL;
			return;
		}
		merge = arena_alloc(vm->arena, sizeof(*merge));
		merge->next = scope->merges;
		merge->merged = merged.pairs;
		merge->by = by;
		scope->merges = merge;
	}
}

static void
replace_data(struct vm *vm, struct with_scope *scope, const struct ir_with_target *target,
    struct value by)
{
	struct shadow *shadow = arena_alloc(vm->arena, sizeof(*shadow));

	scope->replaced = patch(vm, scope->replaced, target->path, target->n_path, by);
	shadow->next = scope->shadows;
	shadow->target = target;
	scope->shadows = shadow;
}

static void
replace_call(struct vm *vm, struct with_scope *scope, const struct ir_with_target *target,
    struct value by)
{
	struct mock *mock = arena_alloc(vm->arena, sizeof(*mock));

	mock->next = scope->mocks;
	mock->target = target;
	mock->value = by;
	scope->mocks = mock;
}

struct with_scope *
with_scope_enter(struct vm *vm, const struct frame *frame, const struct ir_with *with)
{
	struct with_scope *scope = with_scope_new(vm, vm->scope);
	bool data = false;

	for (uint32_t i = 0; i < with->n; i++) {
		const struct ir_with_target *target = &with->targets[i];
		struct value by = VALUE_UNDEF;

		if (target->by_func == NULL && target->by_builtin == NULL)
			by = frame_get(frame, target->value);
		switch (target->kind) {
		case IR_WITH_INPUT:
			scope->input = patch(vm, scope->input, target->path, target->n_path, by);
			break;
		case IR_WITH_DATA:
			replace_data(vm, scope, target, by);
			data = true;
			break;
		case IR_WITH_MOCK:
			replace_call(vm, scope, target, by);
			break;
		}
	}
	if (data)
		merge_data(vm, scope);
	return scope;
}

struct value
with_scope_unmerge(const struct vm *vm, struct value v)
{
	const struct merge *merge = vm->scope->merges;

	if (v.tag != VALUE_OBJECT)
		return v;
	for (; merge != NULL; merge = merge->next)
		if (merge->merged == v.pairs)
			return merge->by;
	return v;
}

struct with_scope *
with_scope_without_mocks(struct vm *vm, struct with_scope *scope)
{
	if (scope->mocks == NULL)
		return scope;
	if (scope->bare == NULL) {
		scope->bare = with_scope_new(vm, scope);
		scope->bare->mocks = NULL;
	}
	return scope->bare;
}

bool
with_scope_overrides(const struct vm *vm, int32_t node)
{
	const struct shadow *shadow = vm->scope->shadows;

	for (; shadow != NULL; shadow = shadow->next) {
		int32_t from = shadow->target->node;

		if (from >= 0 && node >= from && node < vm->program->nodes[from].end)
			return true;
	}
	return false;
}

const struct mock *
with_scope_find_mock(const struct with_scope *scope, const struct ir_func *func,
    const struct builtin *builtin)
{
	for (const struct mock *mock = scope->mocks; mock != NULL; mock = mock->next)
		if (mock->target->func == func && mock->target->builtin == builtin)
			return mock;
	return NULL;
}

struct memo_page *
memo_page_get(struct vm *vm, uint32_t slot)
{
	struct with_scope *scope = vm->scope;
	size_t n_pages = vm->program->n_slots / VM_MEMO_PAGE + 1;
	struct memo_page **page;

	if (scope->memo == NULL)
		scope->memo = arena_zalloc(vm->arena, n_pages * sizeof(*page));
	page = &scope->memo[slot / VM_MEMO_PAGE];
	if (*page == NULL) {
		*page = arena_alloc(vm->arena, sizeof(**page));
		(*page)->known = 0;
	}
	return *page;
}
