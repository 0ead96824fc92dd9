/* Type unification (whether two types can share a value) and the types of a
 * collection's keys and elements. */
#include "rego/types/types.h"

/* Returns true if `a` equals `b` or is a union that includes `b`. */
static bool
contains(const struct type *a, const struct type *b)
{
	if (a == NULL || a->kind != TYPE_UNION)
		return type_cmp(a, b) == 0;
	if (type_is_any(a))
		return true;
	for (size_t i = 0; i < a->members.n; i++) {
		if (type_cmp(a->members.items[i], b) == 0)
			return true;
	}
	return false;
}

/* -- unification ---------------------------------------------------------- */

const struct type *
type_element(const struct type *array, size_t i)
{
	return i < array->array.list.n ? array->array.list.items[i] : array->array.rest;
}

/* Unification is symmetric, so each pair of elements is checked once. */
static bool
unify_arrays(const struct type *a, const struct type *b)
{
	size_t n = MAX(a->array.list.n, b->array.list.n);

	for (size_t i = 0; i < n; i++) {
		if (!type_unifies(type_element(a, i), type_element(b, i)))
			return false;
	}
	return a->array.rest == NULL || b->array.rest == NULL ||
	    type_unifies(a->array.rest, b->array.rest);
}

static const struct type *
prop_type(const struct type *object, struct value key)
{
	size_t low = 0, high = object->object.n;

	while (low < high) {
		size_t mid = low + (high - low) / 2;
		int order = value_cmp(object->object.props[mid].key, key);

		if (order == 0)
			return object->object.props[mid].type;
		if (order < 0)
			low = mid + 1;
		else
			high = mid;
	}
	return NULL;
}

/* Returns the dynamic value type of `object` at a key that is not a static
 * property, or NULL. */
static const struct type *
dynamic_value_type(const struct type *object, struct value key)
{
	const struct type *of_key = object->object.key;

	/* Only the type of a collection key would need an arena. */
	if (!object->object.open || of_key == NULL || value_is_collection(key))
		return type_is_any(of_key) ? object->object.val : NULL;
	return contains(of_key, type_of_value(NULL, key)) ? object->object.val : NULL;
}

/* Returns true if the properties of `a` unify with `b`. With `others`, checks
 * only those that `b` lacks. */
static bool
unify_props(const struct type *a, const struct type *b, bool others)
{
	bool open = a->object.val != NULL || b->object.val != NULL;

	for (size_t i = 0; i < a->object.n; i++) {
		const struct type_prop *prop = &a->object.props[i];
		const struct type *other = prop_type(b, prop->key);

		if (other != NULL && others)
			continue;
		if (other == NULL)
			other = dynamic_value_type(b, prop->key);
		if (other == NULL && !open)
			return false;
		if (other != NULL && !type_unifies(prop->type, other))
			return false;
	}
	return true;
}

static bool
unify_objects(const struct type *a, const struct type *b)
{
	return unify_props(a, b, false) && unify_props(b, a, true) &&
	    (a->object.val == NULL || b->object.val == NULL ||
		type_unifies(a->object.val, b->object.val));
}

static bool
unify_union(const struct type *a, const struct type *b)
{
	if (b->kind == TYPE_FUNCTION)
		return false;
	if (a->members.n == 0)
		return true;
	for (size_t i = 0; i < a->members.n; i++) {
		if (type_unifies(a->members.items[i], b))
			return true;
	}
	return type_is_any(b);
}

static bool
unify_functions(const struct type *a, const struct type *b)
{
	if (a->function.n != b->function.n)
		return false;
	for (size_t i = 0; i < a->function.n; i++) {
		if (!type_unifies(a->function.args[i].type, b->function.args[i].type))
			return false;
	}
	return true;
}

bool
type_unifies(const struct type *a, const struct type *b)
{
	if (a == NULL || b == NULL)
		return false;
	if (a->kind == TYPE_RECURSIVE && b->kind == TYPE_RECURSIVE)
		return true;
	a = type_unwrap(a);
	b = type_unwrap(b);
	if (a == NULL || b == NULL)
		return false;
	if (a->kind == TYPE_UNION)
		return unify_union(a, b);
	if (b->kind == TYPE_UNION)
		return unify_union(b, a);
	if (a->kind != b->kind)
		return false;
	switch (a->kind) {
	case TYPE_NULL:
	case TYPE_BOOLEAN:
	case TYPE_NUMBER:
	case TYPE_STRING:
	case TYPE_UNION:
	case TYPE_RECURSIVE:
		break;
	case TYPE_ARRAY:
		return unify_arrays(a, b);
	case TYPE_OBJECT:
		return unify_objects(a, b);
	case TYPE_SET: /* the empty set belongs to every set type */
		return a->of == NULL || b->of == NULL || type_unifies(a->of, b->of);
	case TYPE_FUNCTION:
		return unify_functions(a, b);
	}
	return true;
}

/* -- keys and elements -- */

static const struct type *
select_member(struct arena *arena, const struct type *set, struct value key)
{
	const struct type *t = type_of_value(arena, key);

	if (set->of == NULL || !contains(set->of, t))
		return NULL;
	return t;
}

const struct type *
type_select(struct arena *arena, const struct type *t, struct value key)
{
	const struct type *found = NULL;

	t = type_unwrap(t);
	if (t == NULL)
		return NULL;
	switch (t->kind) {
	case TYPE_ARRAY:
		return key.tag == VALUE_INT && key.i >= 0 ? type_element(t, (size_t)key.i) : NULL;
	case TYPE_OBJECT:
		found = prop_type(t, key);
		if (found == NULL && t->object.open &&
		    contains(t->object.key, type_of_value(arena, key)))
			found = t->object.val;
		return found;
	case TYPE_SET:
		return select_member(arena, t, key);
	case TYPE_UNION:
		if (type_is_any(t))
			return t;
		for (size_t i = 0; i < t->members.n; i++)
			found = type_or(arena, type_select(arena, t->members.items[i], key), found);
		return found;
	case TYPE_NULL:
	case TYPE_BOOLEAN:
	case TYPE_NUMBER:
	case TYPE_STRING:
	case TYPE_FUNCTION:
	case TYPE_RECURSIVE:
		break;
	}
	return NULL;
}

const struct type *
type_keys(struct arena *arena, const struct type *t)
{
	const struct type *keys = NULL;

	t = type_unwrap(t);
	if (t == NULL)
		return NULL;
	switch (t->kind) {
	case TYPE_ARRAY:
		return &type_number;
	case TYPE_OBJECT:
		for (size_t i = 0; i < t->object.n; i++)
			keys = type_or(arena, keys, type_of_value(arena, t->object.props[i].key));
		return t->object.open ? type_or(arena, keys, t->object.key) : keys;
	case TYPE_SET:
		return t->of;
	case TYPE_UNION:
		if (type_is_any(t))
			return t;
		for (size_t i = 0; i < t->members.n; i++)
			keys = type_or(arena, type_keys(arena, t->members.items[i]), keys);
		return keys;
	case TYPE_NULL:
	case TYPE_BOOLEAN:
	case TYPE_NUMBER:
	case TYPE_STRING:
	case TYPE_FUNCTION:
	case TYPE_RECURSIVE:
		break;
	}
	return NULL;
}

const struct type *
type_values(struct arena *arena, const struct type *t)
{
	const struct type *values = NULL;

	t = type_unwrap(t);
	if (t == NULL)
		return NULL;
	switch (t->kind) {
	case TYPE_ARRAY:
		for (size_t i = 0; i < t->array.list.n; i++)
			values = type_or(arena, values, t->array.list.items[i]);
		return type_or(arena, values, t->array.rest);
	case TYPE_OBJECT:
		for (size_t i = 0; i < t->object.n; i++)
			values = type_or(arena, values, t->object.props[i].type);
		return t->object.open ? type_or(arena, values, t->object.val) : values;
	case TYPE_SET:
		return t->of;
	case TYPE_UNION:
		if (type_is_any(t))
			return t;
		for (size_t i = 0; i < t->members.n; i++)
			values = type_or(arena, type_values(arena, t->members.items[i]), values);
		return values;
	case TYPE_NULL:
	case TYPE_BOOLEAN:
	case TYPE_NUMBER:
	case TYPE_STRING:
	case TYPE_FUNCTION:
	case TYPE_RECURSIVE:
		break;
	}
	return NULL;
}
