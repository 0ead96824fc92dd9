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

/* The parts of the input that a query can read. It is reference-counted because
 * an evaluation keeps it after the query may be freed. */
struct input_reads {
	atomic_uint refs;
	struct arena *arena; /* Also holds this struct. */
	const struct projection *parts;
	size_t n_slots;
};

struct regent_query {
	struct regent_policy *policy; /* Holds a reference. */
	struct rego_query *prepared;
	struct input_reads *reads; /* Holds a reference; NULL reads everything. */
};

/* -- Errors (errors.c) -- */

/* Copies the engine's errors into a new `*ret`, which the caller frees. `ret`
 * may be NULL. */
void errors_export(const struct rego_errors *from, struct regent_errors **ret);

/* Like errors_export(), for one diagnostic about the text named `file`. */
void errors_export_diag(const struct diag *diag, const char *file, struct regent_errors **ret);

/* Maps an internal error code to a public status. */
enum regent_status status_from_err(enum err e);

/* -- Input projection (input.c) -- */

/* Computes a query's projection. Returns NULL if it may read the whole input. */
struct input_reads *input_reads_new(const struct rego_query *query);

/* Drops a reference. Accepts NULL. Thread-safe. */
void input_reads_unref(struct input_reads *reads);

enum input_format { INPUT_JSON, INPUT_MSGPACK };

/* The successive inputs of one regent_eval. */
struct input {
	struct arena *arena; /* Holds the current input. */
	struct arena *before; /* Holds the input that the results may borrow. */
	bool borrowed; /* The current input has been evaluated. */
	struct input_reads *reads; /* The last query's; holds a reference. */
	unsigned full_decodes_left; /* Inputs left to decode in full. */
	/* The encoded input if it was projected; otherwise `bytes.p` is NULL. */
	struct str bytes;
	struct value slots[VALUE_SLOTS]; /* Filled by a projected decode. */
};

/* Initializes an empty input. */
void input_init(struct input *input);

/* Frees the input's memory. */
void input_fini(struct input *input);
/* Resets `arena` for a new input, preserving memory that results may borrow. */
void input_begin(struct input *input);
/* Decodes a new input. JSON is projected for the last query if possible. */
MUST_CHECK enum err input_read(struct input *input, enum input_format format, struct str bytes,
    struct value *ret, struct diag *diag);
/* Discards the encoded input, because the application supplies a value instead. */
void input_discard_bytes(struct input *input);
/* Prepares `eval` for a query, decoding the input in full if it was projected
 * for another one. */
void input_prepare(struct input *input, struct input_reads *reads, struct rego_eval *eval);

/* -- Input slots (input_slots.c) -- */

/* Returns true if there is one value per slot, each undefined or of the slot's type. */
bool slots_fit(const struct regent_slots *slots, const struct regent_value *values, size_t n);
/* Builds the input document. It borrows the values and the slots' names. */
struct value slots_value(struct arena *arena, const struct regent_slots *slots,
    const struct regent_value *values);
