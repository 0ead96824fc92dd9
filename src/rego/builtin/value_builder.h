/* Incremental builders for objects and arrays that mirror the JSON encoding of
 * Go structs and slices. Internal to the engine. */
#pragma once

#include "rego/builtin/helpers.h"

/* An object under construction. */
struct record {
	struct value_pair *pairs;
	size_t n, max;
};

/* Allocates room for `max` fields. Returns false if the evaluation's memory or
 * fuel is exhausted. */
bool record_new(struct builtin_ctx *ctx, size_t max, struct record *ret);
/* Adds or replaces a field. Borrows `name`. */
void record_set(struct record *record, const char *name, struct value v);

/* Returns the finished object. */
static inline struct value
record_value(const struct record *record)
{
	return value_object_from(record->pairs, record->n);
}

/* A growable array in the evaluation's arena. */
struct list {
	struct value *items;
	size_t n, cap;
};

/* Appends a value. */
void list_add(struct builtin_ctx *ctx, struct list *list, struct value v);

/* Returns the array, or null if it is empty, like a nil slice in Go. */
static inline struct value
list_value(const struct list *list)
{
	return list->n == 0 ? VALUE_NIL : value_array(list->items, list->n);
}
