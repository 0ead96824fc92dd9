/* Internals of libregent's Rego API: the mapping between public types and the
 * engine's. */
#pragma once

#include <regent/rego.h>

#include "rego/rego.h"

/* A regent_memory is an arena, and a regent_value is a struct value. The
 * helpers below only reinterpret them. */
_Static_assert(sizeof(struct regent_value) == sizeof(struct value),
    "regent_value must have the size of struct value");
_Static_assert(_Alignof(struct regent_value) == _Alignof(struct value),
    "regent_value must have the alignment of struct value");

static inline struct arena *
arena_from_memory(struct regent_memory *memory)
{
	return (struct arena *)memory;
}

static inline struct regent_memory *
memory_from_arena(struct arena *arena)
{
	return (struct regent_memory *)arena;
}

static inline struct value
value_in(struct regent_value value)
{
	struct value v;

	memcpy(&v, &value, sizeof(v));
	return v;
}

static inline struct regent_value
value_out(struct value v)
{
	struct regent_value value;

	memcpy(&value, &v, sizeof(value));
	return value;
}

struct regent_policy {
	atomic_uint refs;
	struct arena *arena; /* Holds this struct and its data. */
	struct rego_policy *compiled;
	struct value data; /* An object. */
	bool print; /* Compiled with print() calls. */
};

struct regent_query {
	struct regent_policy *policy; /* Holds a reference. */
	struct rego_query *prepared;
};

/* -- Errors (errors.c) -- */

/* Copies the engine's errors into a new `*ret`, which the caller frees. `ret`
 * may be NULL. */
void errors_export(const struct rego_errors *from, struct regent_errors **ret);

/* Like errors_export(), for one diagnostic about the text named `file`. */
void errors_export_diag(const struct diag *diag, const char *file, struct regent_errors **ret);

/* Maps an internal error code to a public status. */
enum regent_status status_from_err(enum err e);
