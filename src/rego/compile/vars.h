/* Sets of variables, how they are collected, and new ones. */
#pragma once

#include "rego/syntax/visit.h"

struct var_entry {
	struct str var;
	union { /* all entries of a set use the same one */
		const struct ast_loc *loc; /* where it was seen first, or NULL */
		void *data;
		size_t number;
	};
	uint32_t hash;
	bool live;
};

/* A set, or a map, of variables in order of insertion. Starts zeroed and lives
 * in whatever arena the calls are given. Names are borrowed. */
struct var_set {
	struct var_entry *entries;
	uint32_t n, cap; /* with those removed */
	uint32_t n_live, n_slots;
	union {
		uint64_t signs; /* of a few: a bit for each, by its hash */
		uint32_t *slots; /* of many, which have `n_slots`: entry + 1 */
	};
};

struct var_entry *var_set_get(const struct var_set *set, struct str var);
static inline bool
var_set_has(const struct var_set *set, struct str var)
{
	return var_set_get(set, var) != NULL;
}
/* The new entry, or the one that is there. */
struct var_entry *var_set_add(struct arena *arena, struct var_set *set,
    struct str var);
void var_set_remove(struct var_set *set, struct str var);
void var_set_add_all(struct arena *arena, struct var_set *set,
    const struct var_set *from);
/* One that has the same entries at the same places. */
struct var_set var_set_copy(struct arena *arena, const struct var_set *from);
/* Is every variable of `a` in `b`? */
bool var_set_within(const struct var_set *a, const struct var_set *b);
bool var_set_eq(const struct var_set *a, const struct var_set *b);

/* Its `n_live` variables by name. */
const struct str *var_set_sorted(struct arena *arena,
    const struct var_set *set);

#define VAR_SET_EACH(e, set) \
	for (struct var_entry *e = (set)->entries; \
	    e != NULL && e < (set)->entries + (set)->n; e++) \
		if (e->live)

/* What a collection leaves out. */
enum vars_skip {
	VARS_SKIP_REF_HEAD = 1,
	VARS_SKIP_CALL_HEAD = 2, /* the first variable of operators */
	VARS_SKIP_OBJECT_KEYS = 4,
	VARS_SKIP_CLOSURES = 8, /* comprehensions, bodies of every and not */
	VARS_SKIP_SETS = 16,
	VARS_SAFETY = VARS_SKIP_CALL_HEAD | VARS_SKIP_CLOSURES,
	/* the body of an implicit `not` counts nevertheless */
	VARS_PROMOTE_NOT = 32,
};

void vars_of_term(struct arena *arena, struct var_set *set, unsigned skip,
    const struct ast_term *term);
void vars_of_list(struct arena *arena, struct var_set *set, unsigned skip,
    const struct ast_list *list, size_t from);
void vars_of_expr(struct arena *arena, struct var_set *set, unsigned skip,
    const struct ast_expr *expr);
void vars_of_body(struct arena *arena, struct var_set *set, unsigned skip,
    const struct ast_body *body);
void vars_of_with(struct arena *arena, struct var_set *set, unsigned skip,
    const struct ast_with *with);

static inline bool
var_is_wildcard(struct str var)
{
	return var.len > 0 && var.p[0] == '$';
}

static inline bool
var_is_generated(struct str var)
{
	const struct str prefix = STR("__local");

	return var.len >= prefix.len && memcmp(var.p, prefix.p, prefix.len) == 0;
}

static inline bool
var_is_root(struct str var)
{
	return str_eq(var, STR("data")) || str_eq(var, STR("input"));
}

/* What the user called the variables of a generator. */
struct var_names {
	struct str prefix; /* "__local", "__locala" or "__localq" */
	VEC(struct str) written; /* by number; empty = it stands for none */
};

/* Makes variables that nothing else uses. */
struct var_gen {
	struct arena *arena;
	struct var_names names;
	unsigned next;
	struct var_set used; /* names that look generated already */
};

struct renamed_vars {
	struct var_names of[2]; /* the compiler's generators */
};

struct str var_gen_new(struct var_gen *gen);
/* The number in a name of the generator's form; false for any other. */
bool var_gen_number(const struct var_names *names, struct str var, size_t *ret);
/* Notes what the user called one that it has made. */
void var_gen_stands_for(struct var_gen *gen, struct str var, struct str written);
/* Ends it: those notes move from the heap to its arena. */
struct var_names var_gen_end(struct var_gen *gen);
