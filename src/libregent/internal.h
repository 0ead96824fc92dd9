/* What the files of the library's Rego share: how its types are the engine's. */
#pragma once

#include <regent/rego.h>

#include "rego/rego.h"

/* A memory is an arena, and a value is a value: the public names hide what is in
 * them, and nothing is converted. */
_Static_assert(sizeof(struct regent_value) == sizeof(struct value),
    "a public value holds a value");
_Static_assert(_Alignof(struct regent_value) == _Alignof(struct value),
    "arrays of public values are arrays of values");

static inline struct arena *
arena_of(struct regent_memory *memory)
{
	return (struct arena *)memory;
}

static inline struct regent_memory *
memory_of(struct arena *arena)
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
	struct arena *arena; /* this policy lives in it too, and its data */
	struct rego_policy *compiled;
	struct value data; /* an object */
	bool print; /* its print() calls are there */
};

/* What a query reads of its inputs. Evaluations keep it for their next one, longer than
 * the query may live. */
struct input_reads {
	atomic_uint refs;
	struct arena *arena; /* this lives in it too */
	const struct value_parts *parts;
	size_t n_slots;
};

struct regent_query {
	struct regent_policy *policy; /* one reference */
	struct rego_query *prepared;
	struct input_reads *reads; /* one reference; NULL = all of them */
};

/* -- errors.c ----------------------------------------------------------------- */

/* Errors of the engine, or of a text that was read, as public ones: copied, on
 * the heap. `diag` is of the text named `file`. Both take NULL for `ret`. */
void errors_give(const struct rego_errors *from, struct regent_errors **ret);
void errors_give_diag(const struct diag *diag, const char *file,
    struct regent_errors **ret);
enum regent_status status_of(enum err e);

/* -- input.c ------------------------------------------------------------------ */

/* NULL where it may read all. */
struct input_reads *input_reads_new(const struct rego_query *query);
void input_reads_unref(struct input_reads *reads); /* NULL is fine */

enum input_format { INPUT_JSON, INPUT_MSGPACK };

/* The inputs of one evaluation, one after the other. */
struct input {
	struct arena *arena; /* of the last one that was read or made */
	struct arena *before; /* of the one that the last results may borrow from */
	bool lent; /* that is the last one: it was evaluated */
	struct input_reads *reads; /* of the last query: one reference, or NULL */
	unsigned wary; /* inputs that are to be read whole first */
	/* Of an input of which only those parts were read; else `bytes.p` is NULL. */
	struct str bytes;
	enum input_format format;
	struct value slots[VALUE_SLOTS]; /* of such a one */
};

void input_init(struct input *input);
void input_fini(struct input *input);
/* Empties `arena` for the next one. */
void input_begin(struct input *input);
/* Reads the next one, as much of it as the last query has needed. */
MUST_CHECK enum err input_read(struct input *input, enum input_format format,
    struct str bytes, struct value *ret, struct diag *diag);
/* The next one comes from elsewhere. */
void input_forget(struct input *input);
/* Makes that of `eval`, which is the last one, enough for a query, and gives it its slots. */
void input_renew(struct input *input, struct input_reads *reads,
    struct rego_eval *eval);

/* -- slots.c ------------------------------------------------------------------ */

/* Is there a value, or undefined, for each slot, and of its type? */
bool slots_fit(const struct regent_slots *slots,
    const struct regent_value *values, size_t n);
/* The input that the values make; it borrows them and the slots' names. */
struct value slots_value(struct arena *arena, const struct regent_slots *slots,
    const struct regent_value *values);
