/* Variable sets, collection of the variables in AST nodes, and generation of
 * fresh variable names. */
#pragma once

#include "rego/syntax/visit.h"

struct var_entry {
	struct str var;
	union { /* All entries of a set use the same member. */
		const struct ast_loc *loc; /* The first occurrence, or NULL. */
		void *data;
		size_t number;
	};
	uint32_t hash;
	bool live;
};

/* An insertion-ordered set or map of variables. Zero-initialize it. It
 * allocates from the arena passed to each call, and borrows the names. */
struct var_set {
	struct var_entry *entries;
	uint32_t n, cap; /* Includes removed entries. */
	uint32_t n_live, n_slots;
	union {
		uint64_t filter; /* Small sets: a one-word Bloom filter. */
		uint32_t *slots; /* Large sets: a hash table of entry index + 1. */
	};
};

/* Returns the entry for a variable, or NULL. */
struct var_entry *var_set_get(const struct var_set *set, struct str var);

/* Returns true if the set contains the variable. */
static inline bool
var_set_has(const struct var_set *set, struct str var)
{
	return var_set_get(set, var) != NULL;
}
/* Adds a variable if it is missing, and returns its entry. */
struct var_entry *var_set_add(struct arena *arena, struct var_set *set, struct str var);

/* Removes a variable if it is present. Other entries keep their positions. */
void var_set_remove(struct var_set *set, struct str var);

/* Adds all variables of `from`, keeping the first location of each. */
void var_set_add_all(struct arena *arena, struct var_set *set, const struct var_set *from);
/* Returns a copy whose entries have the same positions. */
struct var_set var_set_copy(struct arena *arena, const struct var_set *from);
/* Returns true if `a` is a subset of `b`. */
bool var_set_is_subset(const struct var_set *a, const struct var_set *b);

/* Returns true if both sets contain the same variables. */
bool var_set_eq(const struct var_set *a, const struct var_set *b);

/* Returns the `n_live` variable names in sorted order, in `arena`. */
const struct str *var_set_sorted(struct arena *arena, const struct var_set *set);

#define VAR_SET_EACH(e, set) \
	for (struct var_entry *e = (set)->entries; e != NULL && e < (set)->entries + (set)->n; \
	    e++) \
		if (e->live)

/* Flags that exclude parts of the AST from variable collection. */
enum vars_skip {
	VARS_SKIP_REF_HEAD = 1,
	VARS_SKIP_CALL_HEAD = 2, /* The first variable of an operator. */
	VARS_SKIP_OBJECT_KEYS = 4,
	VARS_SKIP_CLOSURES = 8, /* Comprehensions and the bodies of `every` and `not`. */
	VARS_SKIP_SETS = 16,
	VARS_SAFETY = VARS_SKIP_CALL_HEAD | VARS_SKIP_CLOSURES,
	/* Includes the body of a `not` without braces, despite VARS_SKIP_CLOSURES. */
	VARS_PROMOTE_NOT = 32,
};

/* Adds the variables of a term to `set`. `skip` is a mask of enum vars_skip. */
void vars_collect_term(struct arena *arena, struct var_set *set, unsigned skip,
    const struct ast_term *term);

/* Adds the variables of a list's terms, from index `from` on. */
void vars_collect_list(struct arena *arena, struct var_set *set, unsigned skip,
    const struct ast_list *list, size_t from);

/* Adds the variables of an expression. */
void vars_collect_expr(struct arena *arena, struct var_set *set, unsigned skip,
    const struct ast_expr *expr);

/* Adds the variables of a body. */
void vars_collect_body(struct arena *arena, struct var_set *set, unsigned skip,
    const struct ast_body *body);

/* Adds the variables of a `with` modifier. */
void vars_collect_with(struct arena *arena, struct var_set *set, unsigned skip,
    const struct ast_with *with);

/* Returns true for the name that the parser gives to `_`. */
static inline bool
var_is_wildcard(struct str var)
{
	return var.len > 0 && var.p[0] == '$';
}

/* Returns true if the name starts with __local. */
static inline bool
var_is_generated(struct str var)
{
	const struct str prefix = STR("__local");

	return var.len >= prefix.len && memcmp(var.p, prefix.p, prefix.len) == 0;
}

/* Returns true for `data` and `input`. */
static inline bool
var_is_root(struct str var)
{
	return str_eq(var, STR("data")) || str_eq(var, STR("input"));
}

/* The source names of the variables from one generator. */
struct var_names {
	struct str prefix; /* "__local", "__locala" or "__localq". */
	VEC(struct str) written; /* By number; empty if there is no source name. */
};

/* A generator of fresh variable names. */
struct var_gen {
	struct arena *arena;
	struct var_names names;
	unsigned next;
	struct var_set used; /* Source names that look generated. */
};

struct renamed_vars {
	struct var_names of[2]; /* One per generator. */
};

/* Returns a fresh variable name, allocated in the generator's arena. */
struct str var_gen_new(struct var_gen *gen);
/* Parses the number from a generated name. Returns false for any other name. */
bool var_gen_number(const struct var_names *names, struct str var, size_t *ret);
/* Records the source name of a generated variable. */
void var_gen_set_source_name(struct var_gen *gen, struct str var, struct str written);
/* Finishes the generator and returns its source names, moved from the heap to
 * its arena. */
struct var_names var_gen_end(struct var_gen *gen);
