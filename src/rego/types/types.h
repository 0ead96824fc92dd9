/* The types of Rego's values, as far as they are known before a policy runs.
 *
 * A type is immutable and lives in the arena that the calls are given; types
 * share their parts. NULL is a type, too: nothing is known ("???" in texts),
 * other than type_any, which says that every value is possible.
 *
 * 1. A union has its members sorted by type_cmp, none of them a union; those
 *    that type_or makes are two at least. With no members it is type_any
 *    itself.
 * 2. An object's properties are sorted by key.
 * 3. Types are bounded: what would be deeper than TYPE_DEPTH_MAX, larger than
 *    TYPE_SIZE_MAX or have more than TYPE_UNION_MAX members becomes type_any,
 *    so that checks get less strict and never take long. */
#pragma once

#include "value/value.h"

enum {
	TYPE_DEPTH_MAX = 200,
	TYPE_SIZE_MAX = 1 << 16, /* types in a type, counted as a tree */
	TYPE_UNION_MAX = 1024,
};

enum type_kind { /* in their order */
	TYPE_NULL,
	TYPE_BOOLEAN,
	TYPE_NUMBER,
	TYPE_STRING,
	TYPE_ARRAY,
	TYPE_OBJECT,
	TYPE_SET,
	TYPE_UNION,
	TYPE_FUNCTION,
	TYPE_RECURSIVE, /* stands for another one that contains it */
};

struct type;

/* A property that is known by its key, which is a JSON value. */
struct type_prop {
	struct value key;
	const struct type *type;
};

/* An operand of a function, or its result. */
struct type_arg {
	struct str name; /* empty = none */
	const struct type *type;
};

struct type_list {
	const struct type *const *items;
	size_t n;
};

struct type {
	enum type_kind kind;
	bool unknown; /* a part of it is NULL: type_is_unknown */
	unsigned depth;
	uint32_t size;
	union {
		struct type_list members; /* UNION */
		struct {
			struct type_list list; /* the first elements */
			const struct type *rest; /* of those behind; NULL =
						  * there are none */
		} array;
		struct {
			const struct type_prop *props;
			size_t n;
			bool open; /* there may be others: */
			const struct type *key, *val;
		} object;
		const struct type *of; /* SET; NULL = the empty set */
		struct {
			const struct type_arg *args;
			size_t n;
			struct type_arg result; /* type NULL = none */
			const struct type *variadic; /* or NULL */
		} function;
		struct {
			struct str name;
			const struct type *type;
		} recursive;
	};
};

extern const struct type type_null, type_boolean, type_number, type_string,
    type_any;

/* -- making them ---------------------------------------------------------- */

/* Each borrows the array that it is given. */
const struct type *type_array(struct arena *arena,
    const struct type *const *items, size_t n, const struct type *rest);
/* Sorts `props`; of equal keys the last counts. Closed. */
const struct type *type_object(struct arena *arena, struct type_prop *props,
    size_t n);
/* The same, open for other keys. */
const struct type *type_object_open(struct arena *arena,
    struct type_prop *props, size_t n, const struct type *key,
    const struct type *val);
const struct type *type_set(struct arena *arena, const struct type *of);
/* Members that are sorted. */
const struct type *type_union(struct arena *arena,
    const struct type *const *members, size_t n);
const struct type *type_function(struct arena *arena,
    const struct type_arg *args, size_t n, struct type_arg result);
/* The smallest type that has both; NULL adds nothing. Of two functions the
 * one whose operands and result have both; NULL for a function and something
 * else. */
const struct type *type_or(struct arena *arena, const struct type *a,
    const struct type *b);
/* The same, but what is an empty collection may be anything. */
const struct type *type_without_empty(struct arena *arena,
    const struct type *t);
const struct type *type_of_value(struct arena *arena, struct value v);
/* Reads a declaration of the table of builtins: "(x: number) y: number". */
const struct type *type_of_decl(struct arena *arena, const char *decl);
/* Is it one of a function with so many operands and a result? */
bool type_decl_fits(const char *decl, unsigned arity);

/* A copy that borrows nothing; `copies` remembers what is copied already, so
 * that large parts stay shared. It starts zeroed and ends with map_fini. */
const struct type *type_copy(struct arena *arena, struct map *copies,
    const struct type *t);

/* -- asking them ---------------------------------------------------------- */

/* A total order; names of operands do not count. */
int type_cmp(const struct type *a, const struct type *b);
/* The type that a recursive one stands for; any other as it is. */
static inline const struct type *
type_unwrap(const struct type *t)
{
	return t != NULL && t->kind == TYPE_RECURSIVE ? t->recursive.type : t;
}

bool type_is_any(const struct type *t);
/* NULL, or a part of it is. The members of unions are not looked at. */
bool type_is_unknown(const struct type *t);
/* An object, array or set that nothing can be in. */
bool type_is_empty(const struct type *t);
/* Can a value be of both? Never where a part of them is NULL. */
bool type_unifies(const struct type *a, const struct type *b);
/* Of t[key], NULL where there is no such thing. `key` is a JSON value. */
const struct type *type_select(struct arena *arena, const struct type *t,
    struct value key);
/* The element at `i`, or NULL. */
const struct type *type_element(const struct type *array, size_t i);
/* Of the keys, and of what they lead to, when one goes through it; NULL for
 * what has none. */
const struct type *type_keys(struct arena *arena, const struct type *t);
const struct type *type_values(struct arena *arena, const struct type *t);

/* -- text, as OPA writes it ----------------------------------------------- */

/* Each appends. */
void type_print(const struct type *t, struct buf *out);
/* "left  : ..." and "right : ..." of a match error, with a hint where both
 * are collections of one kind; lines are separated by newlines. */
void type_print_match(const struct type *left, const struct type *right,
    struct buf *out);
/* "have: (...)" and "want: (...)" of a call. `function` says what is wanted;
 * its result counts where `with_result`. */
void type_print_call(const struct type *const *have, size_t n,
    const struct type *function, bool with_result, struct buf *out);

/* -- JSON, as OPA writes it ------------------------------------------------- */

/* Reads it; names of operands are none of it. ERR_SYNTAX where it is no type;
 * ERR_LIMIT. */
MUST_CHECK enum err type_of_json(struct arena *arena, struct value v,
    const struct type **ret, struct diag *diag);
/* Each appends. */
void type_to_json(const struct type *t, struct buf *out);
/* The details of the errors whose text the functions above write. Operands
 * have names, but not OPA's descriptions of them. */
void type_match_to_json(const struct type *left, const struct type *right,
    struct buf *out);
void type_call_to_json(const struct type *const *have, size_t n,
    const struct type *function, bool with_result, struct buf *out);
