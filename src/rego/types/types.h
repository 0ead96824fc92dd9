/* The static type system of Rego: structural types with unions, as in OPA's
 * types package.
 *
 * Types are immutable, live in the arena passed to their constructor, and share
 * subtrees. NULL is the unknown type (printed as "???"). It differs from
 * type_any, which allows every value. Invariants:
 *
 * 1. A union's members are sorted by type_cmp() and are not unions. type_or()
 *    never builds a union of one member. The union without members is type_any.
 * 2. An object's properties are sorted by key.
 * 3. A type that would exceed TYPE_DEPTH_MAX, TYPE_SIZE_MAX or TYPE_UNION_MAX
 *    becomes type_any. Checks then get less strict but stay fast. */
#pragma once

#include "value/value.h"

enum {
	TYPE_DEPTH_MAX = 200,
	TYPE_SIZE_MAX = 1 << 16, /* nodes, counted as a tree */
	TYPE_UNION_MAX = 1024,
};

enum type_kind { /* in sort order */
	TYPE_NULL,
	TYPE_BOOLEAN,
	TYPE_NUMBER,
	TYPE_STRING,
	TYPE_ARRAY,
	TYPE_OBJECT,
	TYPE_SET,
	TYPE_UNION,
	TYPE_FUNCTION,
	TYPE_RECURSIVE, /* back reference to an enclosing type */
};

struct type;

/* A static object property. The key is a JSON value. */
struct type_prop {
	struct value key;
	const struct type *type;
};

/* A function's argument or result. */
struct type_arg {
	struct str name; /* may be empty */
	const struct type *type;
};

struct type_list {
	const struct type *const *items;
	size_t n;
};

struct type {
	enum type_kind kind;
	bool unknown; /* some part is NULL; see type_is_unknown() */
	unsigned depth;
	uint32_t size;
	union {
		struct type_list members; /* UNION */
		struct {
			struct type_list list; /* the static leading elements */
			/* further elements; NULL if none are allowed */
			const struct type *rest;
		} array;
		struct {
			const struct type_prop *props;
			size_t n;
			bool open; /* has dynamic properties of the types below */
			const struct type *key, *val;
		} object;
		const struct type *of; /* SET; NULL = the empty set */
		struct {
			const struct type_arg *args;
			size_t n;
			struct type_arg result; /* type is NULL for a void function */
			const struct type *variadic; /* or NULL */
		} function;
		struct {
			struct str name;
			const struct type *type;
		} recursive;
	};
};

extern const struct type type_null, type_boolean, type_number, type_string, type_any;

/* -- constructors -- */

/* Returns an array type. Like all constructors here, it borrows the C array
 * that it is given. */
const struct type *type_array(struct arena *arena, const struct type *const *items, size_t n,
    const struct type *rest);
/* Returns a closed object type. Sorts `props` in place; the last of duplicate
 * keys wins. */
const struct type *type_object(struct arena *arena, struct type_prop *props, size_t n);
/* Returns an object type like type_object(), with dynamic properties of type
 * `key`: `val`. */
const struct type *type_object_open(struct arena *arena, struct type_prop *props, size_t n,
    const struct type *key, const struct type *val);

/* Returns a set type. `of` is NULL for the empty set. */
const struct type *type_set(struct arena *arena, const struct type *of);
/* Returns the union of `members`, which must be sorted. */
const struct type *type_union(struct arena *arena, const struct type *const *members, size_t n);

/* Returns a function type. */
const struct type *type_function(struct arena *arena, const struct type_arg *args, size_t n,
    struct type_arg result);
/* Returns the smallest type that includes both; a NULL operand is ignored. Two
 * functions are joined argument by argument. Returns NULL if their arities
 * differ or only one operand is a function. */
const struct type *type_or(struct arena *arena, const struct type *a, const struct type *b);
/* Returns `t` with every empty collection type replaced by type_any. */
const struct type *type_without_empty(struct arena *arena, const struct type *t);

/* Returns the type of a value, or NULL if it is undefined. A set is typed as an
 * array. Uses `arena` only for collections. */
const struct type *type_of_value(struct arena *arena, struct value v);
/* Parses a builtin signature such as "(x: number) y: number", which must be valid. */
const struct type *type_from_decl(struct arena *arena, const char *decl);
/* Returns true if `decl` is a valid, non-variadic signature with `arity`
 * arguments and a result. */
bool type_decl_is_valid(const char *decl, unsigned arity);

/* Returns a deep copy in `arena`. `copies` memoizes large subtrees so that they
 * stay shared. The caller zeroes it first and frees it with map_fini(). */
const struct type *type_copy(struct arena *arena, struct map *copies, const struct type *t);

/* -- queries -- */

/* Compares types in a total order that ignores argument names. */
int type_cmp(const struct type *a, const struct type *b);
/* Resolves a recursive type. Returns any other type unchanged. */
static inline const struct type *
type_unwrap(const struct type *t)
{
	return t != NULL && t->kind == TYPE_RECURSIVE ? t->recursive.type : t;
}

/* Returns true for the type that allows every value. */
bool type_is_any(const struct type *t);
/* Returns true if the type or any part of it is NULL. Ignores the members of unions. */
bool type_is_unknown(const struct type *t);
/* Returns true for an object, array or set type that allows no elements. */
bool type_is_empty(const struct type *t);
/* Returns true if some value can have both types. The unknown type unifies with
 * nothing. */
bool type_unifies(const struct type *a, const struct type *b);
/* Returns the type of t[key], or NULL if no such element can exist. `key` is a
 * JSON value. */
const struct type *type_select(struct arena *arena, const struct type *t, struct value key);
/* Returns the type of an array's element `i`, or NULL. */
const struct type *type_element(const struct type *array, size_t i);
/* Returns the type of the keys when iterating over `t`, or NULL if it has none. */
const struct type *type_keys(struct arena *arena, const struct type *t);

/* Returns the type of the values when iterating over `t`, or NULL if it has none. */
const struct type *type_values(struct arena *arena, const struct type *t);

/* -- text in OPA's format -- */

/* Appends the type, such as "array[string]". */
void type_print(const struct type *t, struct buf *out);
/* Appends the "left  : ..." and "right : ..." lines of a match error, and a
 * hint if both are collections of one kind. */
void type_print_match(const struct type *left, const struct type *right, struct buf *out);
/* Appends the "have: (...)" and "want: (...)" lines for a call of `function`.
 * Includes the result if `with_result` is set. */
void type_print_call(const struct type *const *have, size_t n, const struct type *function,
    bool with_result, struct buf *out);

/* -- JSON in OPA's format -- */

/* Decodes a type and ignores argument names. Returns ERR_SYNTAX if it is
 * invalid and ERR_LIMIT if it is nested too deeply. */
[[nodiscard]] enum err type_from_json(struct arena *arena, struct value v, const struct type **ret,
    struct diag *diag);
/* Appends the type as JSON. */
void type_to_json(const struct type *t, struct buf *out);
/* Appends the JSON details of a match error. */
void type_match_to_json(const struct type *left, const struct type *right, struct buf *out);

/* Appends the JSON details of an argument error. Arguments have names but not
 * OPA's descriptions. */
void type_call_to_json(const struct type *const *have, size_t n, const struct type *function,
    bool with_result, struct buf *out);
