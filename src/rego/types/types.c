/* Type constructors, the total order on types, unions and deep copies. */
#include "rego/types/types.h"

#include <stdlib.h>

/* clang-format off */
#define SCALAR(k) { .kind = k, .depth = 1, .size = 1 }
/* clang-format on */
const struct type type_null = SCALAR(TYPE_NULL);
const struct type type_boolean = SCALAR(TYPE_BOOLEAN);
const struct type type_number = SCALAR(TYPE_NUMBER);
const struct type type_string = SCALAR(TYPE_STRING);
const struct type type_any = SCALAR(TYPE_UNION);

static struct type *
type_new(struct arena *arena, enum type_kind kind)
{
	struct type *t = arena_zalloc(arena, sizeof(*t));

	t->kind = kind;
	t->depth = 1;
	t->size = 1;
	return t;
}

/* Accounts for a child type in the depth, size and `unknown` flag of `t`. */
static void
add_part(struct type *t, const struct type *part)
{
	if (part == NULL) {
		t->unknown |= t->kind != TYPE_UNION;
		t->size++;
		return;
	}
	t->unknown |= part->unknown && t->kind != TYPE_UNION;
	t->depth = MAX(t->depth, part->depth + 1);
	t->size += part->size;
	/* Saturate to prevent overflow. */
	t->size = MIN(t->size, (uint32_t)TYPE_SIZE_MAX * 2);
}

static const struct type *
bounded(const struct type *t)
{
	if (t->depth > TYPE_DEPTH_MAX || t->size > TYPE_SIZE_MAX)
		return &type_any;
	return t;
}

const struct type *
type_array(struct arena *arena, const struct type *const *items, size_t n, const struct type *rest)
{
	struct type *t = type_new(arena, TYPE_ARRAY);

	t->array.list = (struct type_list){ items, n };
	t->array.rest = rest;
	for (size_t i = 0; i < n; i++)
		add_part(t, items[i]);
	if (rest != NULL)
		add_part(t, rest);
	return bounded(t);
}

static int
prop_cmp(const void *a, const void *b)
{
	const struct type_prop *x = *(const struct type_prop *const *)a;
	const struct type_prop *y = *(const struct type_prop *const *)b;
	int order = value_cmp(x->key, y->key);

	/* Comparing addresses makes the sort stable. */
	return order != 0 ? order : (x > y) - (x < y);
}

/* Sorts by key and keeps the last of duplicate keys. Returns the new count. */
static size_t
sort_props(struct arena *arena, struct type_prop *props, size_t n)
{
	const struct type_prop **order;
	struct type_prop *sorted;
	size_t left = 0;
	bool is_sorted = true;

	for (size_t i = 1; i < n; i++)
		is_sorted &= value_cmp(props[i - 1].key, props[i].key) < 0;
	if (is_sorted)
		return n;
	order = arena_array(arena, n, sizeof(*order));
	sorted = arena_array(arena, n, sizeof(*sorted));
	for (size_t i = 0; i < n; i++)
		order[i] = &props[i];
	qsort(order, n, sizeof(*order), prop_cmp);
	for (size_t i = 0; i < n; i++) {
		if (left > 0 && value_eq(sorted[left - 1].key, order[i]->key))
			left--;
		sorted[left++] = *order[i];
	}
	memcpy(props, sorted, left * sizeof(*props));
	return left;
}

static struct type *
object_new(struct arena *arena, struct type_prop *props, size_t n)
{
	struct type *t = type_new(arena, TYPE_OBJECT);

	t->object.props = props;
	t->object.n = sort_props(arena, props, n);
	for (size_t i = 0; i < t->object.n; i++)
		add_part(t, props[i].type);
	return t;
}

const struct type *
type_object(struct arena *arena, struct type_prop *props, size_t n)
{
	return bounded(object_new(arena, props, n));
}

const struct type *
type_object_open(struct arena *arena, struct type_prop *props, size_t n, const struct type *key,
    const struct type *val)
{
	struct type *t = object_new(arena, props, n);

	t->object.open = true;
	t->object.key = key;
	t->object.val = val;
	add_part(t, key);
	add_part(t, val);
	return bounded(t);
}

const struct type *
type_set(struct arena *arena, const struct type *of)
{
	struct type *t = type_new(arena, TYPE_SET);

	t->of = of;
	add_part(t, of);
	return bounded(t);
}

const struct type *
type_function(struct arena *arena, const struct type_arg *args, size_t n, struct type_arg result)
{
	struct type *t = type_new(arena, TYPE_FUNCTION);

	t->function.args = args;
	t->function.n = n;
	t->function.result = result;
	for (size_t i = 0; i < n; i++)
		add_part(t, args[i].type);
	add_part(t, result.type);
	/* A function is never replaced by "any": its arity must be known. */
	t->depth = MIN(t->depth, (unsigned)TYPE_DEPTH_MAX);
	return t;
}

const struct type *
type_of_value(struct arena *arena, struct value v)
{
	const struct type **items;
	struct type_prop *props;

	switch ((enum value_tag)v.tag) {
	case VALUE_UNDEFINED:
		return NULL;
	case VALUE_NULL:
		return &type_null;
	case VALUE_FALSE:
	case VALUE_TRUE:
		return &type_boolean;
	case VALUE_INT:
	case VALUE_NUM:
		return &type_number;
	case VALUE_STRING:
		return &type_string;
	case VALUE_ARRAY:
	case VALUE_SET: /* JSON has no sets */
		items = arena_array(arena, v.len, sizeof(*items));
		for (uint32_t i = 0; i < v.len; i++)
			items[i] = type_of_value(arena, v.items[i]);
		return type_array(arena, items, v.len, NULL);
	case VALUE_OBJECT:
		props = arena_array(arena, v.len, sizeof(*props));
		for (uint32_t i = 0; i < v.len; i++) {
			props[i].key = v.pairs[i].key;
			props[i].type = type_of_value(arena, v.pairs[i].val);
		}
		return type_object(arena, props, v.len);
	}
	return NULL;
}

/* -- order ---------------------------------------------------------------- */

static int
lists_cmp(const struct type_list *a, const struct type_list *b)
{
	for (size_t i = 0; i < MIN(a->n, b->n); i++) {
		int order = type_cmp(a->items[i], b->items[i]);

		if (order != 0)
			return order;
	}
	return (a->n > b->n) - (a->n < b->n);
}

static int
arrays_cmp(const struct type *a, const struct type *b)
{
	int order = type_cmp(a->array.rest, b->array.rest);

	return order != 0 ? order : lists_cmp(&a->array.list, &b->array.list);
}

static int
objects_cmp(const struct type *a, const struct type *b)
{
	int order = a->object.open - b->object.open;

	if (order == 0)
		order = type_cmp(a->object.key, b->object.key);
	if (order == 0)
		order = type_cmp(a->object.val, b->object.val);
	for (size_t i = 0; order == 0 && i < MIN(a->object.n, b->object.n); i++) {
		order = value_cmp(a->object.props[i].key, b->object.props[i].key);
		if (order == 0)
			order = type_cmp(a->object.props[i].type, b->object.props[i].type);
	}
	if (order != 0)
		return order;
	return (a->object.n > b->object.n) - (a->object.n < b->object.n);
}

static int
functions_cmp(const struct type *a, const struct type *b)
{
	int order = (a->function.n > b->function.n) - (a->function.n < b->function.n);

	for (size_t i = 0; order == 0 && i < a->function.n; i++)
		order = type_cmp(a->function.args[i].type, b->function.args[i].type);
	if (order == 0)
		order = type_cmp(a->function.result.type, b->function.result.type);
	return order != 0 ? order : type_cmp(a->function.variadic, b->function.variadic);
}

int
type_cmp(const struct type *a, const struct type *b)
{
	if (a == b)
		return 0;
	if (a == NULL || b == NULL)
		return a == NULL ? -1 : 1;
	/* Compare two recursive types by name, because following them might not
	 * terminate. */
	if (a->kind == TYPE_RECURSIVE && b->kind == TYPE_RECURSIVE)
		return str_cmp(a->recursive.name, b->recursive.name);
	if (a->kind == TYPE_RECURSIVE || b->kind == TYPE_RECURSIVE)
		return type_cmp(type_unwrap(a), type_unwrap(b));
	if (a->kind != b->kind)
		return a->kind < b->kind ? -1 : 1;
	switch (a->kind) {
	case TYPE_NULL:
	case TYPE_BOOLEAN:
	case TYPE_NUMBER:
	case TYPE_STRING:
	case TYPE_RECURSIVE:
		break;
	case TYPE_ARRAY:
		return arrays_cmp(a, b);
	case TYPE_OBJECT:
		return objects_cmp(a, b);
	case TYPE_SET:
		return type_cmp(a->of, b->of);
	case TYPE_UNION:
		return lists_cmp(&a->members, &b->members);
	case TYPE_FUNCTION:
		return functions_cmp(a, b);
	}
	return 0;
}

bool
type_is_any(const struct type *t)
{
	return t != NULL && t->kind == TYPE_UNION && t->members.n == 0;
}

bool
type_is_unknown(const struct type *t)
{
	t = type_unwrap(t);
	return t == NULL || t->unknown;
}

bool
type_is_empty(const struct type *t)
{
	t = type_unwrap(t);
	if (t == NULL)
		return false;
	switch (t->kind) {
	case TYPE_ARRAY:
		return t->array.list.n == 0 && t->array.rest == NULL;
	case TYPE_OBJECT:
		return t->object.n == 0 && !t->object.open;
	case TYPE_SET:
		return t->of == NULL;
	case TYPE_NULL:
	case TYPE_BOOLEAN:
	case TYPE_NUMBER:
	case TYPE_STRING:
	case TYPE_UNION:
	case TYPE_FUNCTION:
	case TYPE_RECURSIVE:
		break;
	}
	return false;
}

static const struct type *
object_without_empty(struct arena *arena, const struct type *t)
{
	struct type_prop *props = arena_memdup(arena, t->object.props,
	    t->object.n * sizeof(*props));

	for (size_t i = 0; i < t->object.n; i++)
		props[i].type = type_without_empty(arena, props[i].type);
	if (!t->object.open)
		return type_object(arena, props, t->object.n);
	return type_object_open(arena, props, t->object.n, t->object.key,
	    type_without_empty(arena, t->object.val));
}

/* TYPE_DEPTH_MAX bounds the recursion. */
const struct type *
type_without_empty(struct arena *arena, const struct type *t)
{
	const struct type **items, *all = NULL;

	if (type_is_empty(t))
		return &type_any;
	if (t == NULL || type_is_any(t))
		return t;
	switch (t->kind) {
	case TYPE_ARRAY:
		items = arena_array(arena, t->array.list.n, sizeof(*items));
		for (size_t i = 0; i < t->array.list.n; i++)
			items[i] = type_without_empty(arena, t->array.list.items[i]);
		return type_array(arena, items, t->array.list.n,
		    type_without_empty(arena, t->array.rest));
	case TYPE_OBJECT:
		return object_without_empty(arena, t);
	case TYPE_SET:
		return type_set(arena, type_without_empty(arena, t->of));
	case TYPE_UNION:
		for (size_t i = 0; i < t->members.n; i++)
			all = type_or(arena, all, type_without_empty(arena, t->members.items[i]));
		return all;
	default:
		return t;
	}
}

/* -- unions --------------------------------------------------------------- */

/* Returns a union's members, or any other type as a list of one. */
static struct type_list
union_members(const struct type *const *t)
{
	if ((*t)->kind == TYPE_UNION)
		return (*t)->members;
	return (struct type_list){ t, 1 };
}

const struct type *
type_union(struct arena *arena, const struct type *const *members, size_t n)
{
	struct type *t = type_new(arena, TYPE_UNION);

	if (n > TYPE_UNION_MAX)
		return &type_any;
	t->members = (struct type_list){ members, n };
	for (size_t i = 0; i < n; i++)
		add_part(t, members[i]);
	return bounded(t);
}

static const struct type *
merge_unions(struct arena *arena, const struct type *a, const struct type *b)
{
	struct type_list x = union_members(&a), y = union_members(&b);
	const struct type **merged = arena_array(arena, x.n + y.n, sizeof(*merged));
	size_t n = 0, i = 0, k = 0;

	while (i < x.n || k < y.n) {
		int order = i == x.n ? 1 : k == y.n ? -1 : type_cmp(x.items[i], y.items[k]);

		merged[n++] = order <= 0 ? x.items[i] : y.items[k];
		i += order <= 0;
		k += order >= 0;
	}
	return type_union(arena, merged, n);
}

static bool
list_has(const struct type_list *list, const struct type *t)
{
	size_t low = 0, high = list->n;

	while (low < high) {
		size_t mid = low + (high - low) / 2;
		int order = type_cmp(list->items[mid], t);

		if (order == 0)
			return true;
		if (order < 0)
			low = mid + 1;
		else
			high = mid;
	}
	return false;
}

static const struct type *
join_functions(struct arena *arena, const struct type *a, const struct type *b)
{
	struct type_arg *args;

	if (a->function.n != b->function.n ||
	    (a->function.variadic == NULL) != (b->function.variadic == NULL))
		return NULL;
	args = arena_zalloc(arena, a->function.n * sizeof(*args));
	for (size_t i = 0; i < a->function.n; i++)
		args[i].type = type_or(arena, a->function.args[i].type, b->function.args[i].type);
	return type_function(arena, args, a->function.n,
	    (struct type_arg){
		.type = type_or(arena, a->function.result.type, b->function.result.type) });
}

const struct type *
type_or(struct arena *arena, const struct type *a, const struct type *b)
{
	if (a == NULL || b == NULL)
		return a == NULL ? b : a;
	if (a->kind == TYPE_FUNCTION && b->kind == TYPE_FUNCTION)
		return join_functions(arena, a, b);
	if (a->kind == TYPE_FUNCTION || b->kind == TYPE_FUNCTION)
		return NULL;
	if (type_is_any(a) || type_is_any(b))
		return &type_any;
	if (a->kind == TYPE_UNION && b->kind != TYPE_UNION && list_has(&a->members, b))
		return a;
	if (b->kind == TYPE_UNION && a->kind != TYPE_UNION && list_has(&b->members, a))
		return b;
	if (type_cmp(a, b) == 0)
		return a;
	return merge_unions(arena, a, b);
}

/* -- copies --------------------------------------------------------------- */

/* Up to this size, copying a type again is cheaper than looking it up. */
enum { COPY_SHARED_FROM = 6 };

static struct type_list
copy_list(struct arena *arena, struct map *copies, struct type_list list)
{
	const struct type **items = arena_array(arena, list.n, sizeof(*items));

	for (size_t i = 0; i < list.n; i++)
		items[i] = type_copy(arena, copies, list.items[i]);
	return (struct type_list){ items, list.n };
}

static void
copy_object(struct arena *arena, struct map *copies, const struct type *t, struct type *copy)
{
	struct type_prop *props = arena_array(arena, t->object.n, sizeof(*props));

	for (size_t i = 0; i < t->object.n; i++) {
		props[i].key = value_copy(arena, t->object.props[i].key);
		props[i].type = type_copy(arena, copies, t->object.props[i].type);
	}
	copy->object.props = props;
	copy->object.key = type_copy(arena, copies, t->object.key);
	copy->object.val = type_copy(arena, copies, t->object.val);
}

static struct type_arg
copy_arg(struct arena *arena, struct map *copies, struct type_arg arg)
{
	return (struct type_arg){ str_copy(arena, arg.name), type_copy(arena, copies, arg.type) };
}

static void
copy_function(struct arena *arena, struct map *copies, const struct type *t, struct type *copy)
{
	struct type_arg *args = arena_array(arena, t->function.n, sizeof(*args));

	for (size_t i = 0; i < t->function.n; i++)
		args[i] = copy_arg(arena, copies, t->function.args[i]);
	copy->function.args = args;
	copy->function.result = copy_arg(arena, copies, t->function.result);
	copy->function.variadic = type_copy(arena, copies, t->function.variadic);
}

const struct type *
type_copy(struct arena *arena, struct map *copies, const struct type *t)
{
	struct type *copy;
	bool shared;

	/* type_any is identified by its address. */
	if (t == NULL || t->kind <= TYPE_STRING || t == &type_any)
		return t;
	shared = t->size > COPY_SHARED_FROM || t->kind == TYPE_RECURSIVE;
	copy = shared ? map_get(copies, str_from((const char *)&t, sizeof(t))) : NULL;
	if (copy != NULL)
		return copy;
	copy = arena_memdup(arena, t, sizeof(*t));
	if (shared)
		(void)map_put(copies, str_from(arena_memdup(arena, &t, sizeof(t)), sizeof(t)),
		    copy);
	switch (t->kind) {
	case TYPE_NULL:
	case TYPE_BOOLEAN:
	case TYPE_NUMBER:
	case TYPE_STRING:
		break;
	case TYPE_ARRAY:
		copy->array.list = copy_list(arena, copies, t->array.list);
		copy->array.rest = type_copy(arena, copies, t->array.rest);
		break;
	case TYPE_OBJECT:
		copy_object(arena, copies, t, copy);
		break;
	case TYPE_SET:
		copy->of = type_copy(arena, copies, t->of);
		break;
	case TYPE_UNION:
		copy->members = copy_list(arena, copies, t->members);
		break;
	case TYPE_FUNCTION:
		copy_function(arena, copies, t, copy);
		break;
	case TYPE_RECURSIVE:
		copy->recursive.name = str_copy(arena, t->recursive.name);
		copy->recursive.type = type_copy(arena, copies, t->recursive.type);
		break;
	}
	return copy;
}
