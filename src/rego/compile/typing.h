/* The type checker's parts. Inside of compile/ only.
 *
 * What is known stands in trees, one laid over the other: a variable, or the
 * rules at a path, are looked for in the innermost environment first. The
 * outermost ones are the rules checked before, then the builtins, which have
 * no tree. What no environment knows is unknown (NULL) for a variable, and
 * anything for data and input. */
#pragma once

#include "rego/compile/compiler.h"
#include "rego/types/types.h"

/* The type of a variable or document, or the way to those below. */
struct type_node {
	struct value key; /* VALUE_UNDEF: a variable */
	const struct type *type; /* NULL: only what is below is known */
	const struct type *extent; /* type_node_extent(); NULL = not made yet */
	struct var_set children; /* by names for their keys; `data` is the node */
	bool is_top; /* its children are variables, and called as these are */
};

struct type_env {
	struct type_node *tree;
	struct type_node *vars; /* where types of variables are noted: `tree`,
				 * or the one around a `with` */
	const struct type_env *next; /* NULL: the builtins */
};

enum {
	TYPING_WORK_MAX = 1 << 16, /* bodies looked into for one rule: what is
				    * nested is looked at more than once, and
				    * beyond that taken for anything */
};

/* One run over rules, or over a query. */
struct typing {
	struct compiler *c;
	struct arena *arena; /* of types; environments are in the compiler's scratch */
	struct arena *rules_arena; /* of the tree of rules, which queries need later */
	struct var_set builtins; /* called so far; `data` is the type */
	const struct type *input; /* by a schema, or NULL */
	bool input_of_package; /* that schema is its package's */
	const struct ast_module *input_for; /* whose package it was chosen for */
	/* The annotations of a module's package and of those around it. */
	VEC(const struct ast_annotation *) around;
	const struct ast_module *around_of;
	unsigned scopes; /* typing_scopes() */
	const struct type **schemas; /* by the options' places; NULL = not
				      * read so far */
	const struct type **inputs; /* the same of `inputs` */
	const bool *replaced; /* graph_replaced(); NULL = none */
	struct map relaxed; /* target of a `with` -> struct type_node */
	unsigned work;
};

struct type_error {
	const struct ast_loc *loc;
	const char *text;
	const char *details; /* lines, or NULL, */
	const char *json; /* and the same for programs */
	bool unknown; /* may only be a consequence of another */
};

struct type_errors {
	VEC(struct type_error) list;
};

void typing_init(struct typing *t, struct compiler *c);
void typing_fini(struct typing *t);

/* -- environments (typing_env.c) ------------------------------------------- */

struct type_node *type_tree_new(struct arena *arena);
/* One that lasts until the next rule is checked. */
struct type_env *type_env_new(struct typing *t, const struct type_env *next);
struct type_node *type_node_child(const struct type_node *node,
    const struct ast_term *key);
/* Where these parts of a path lead, which is made if need be. NULL behind a composite key:
 * nothing leads there. */
struct type_node *type_node_make(struct arena *arena, struct type_node *node,
    const struct ast_list *path, size_t from, size_t to);
/* Sets the type at a path, as it is. */
void type_node_put(struct arena *arena, struct type_node *node,
    const struct ast_list *path, size_t n, const struct type *type);
/* Adds a type to those that stand at a path, and to the objects above it. Of the tree
 * of rules only. */
void type_node_insert(struct typing *t, struct type_node *node,
    const struct ast_list *path, size_t n, const struct type *type);
void type_env_put_var(struct typing *t, const struct type_env *env,
    const struct ast_term *var, const struct type *type);
/* All that the node and those below it have, as one type. */
const struct type *type_node_extent(struct typing *t, struct type_node *node);
const struct type *type_of_term(struct typing *t, const struct type_env *env,
    const struct ast_term *term);
const struct type *type_of_ref(struct typing *t, const struct type_env *env,
    const struct ast_list *ref, size_t n);
/* The JSON value of a constant, for keys. False where there is none. */
bool type_key_of(struct typing *t, const struct ast_term *term,
    struct value *ret);
/* Gives a tree copies of its types, in the arena that it lives in itself. */
void type_tree_keep(struct arena *arena, struct type_node *tree);

/* -- unification (typing_unify.c) ------------------------------------------ */

/* Gives the variables in `term` types, so that it has `type`; where `add`,
 * besides those that they have. False where it cannot have it. */
bool typing_unify_term(struct typing *t, const struct type_env *env,
    const struct ast_term *term, const struct type *type, bool add);
bool typing_unify_terms(struct typing *t, const struct type_env *env,
    const struct ast_term *a, const struct ast_term *b);
/* The same where their types are at hand. */
bool typing_unify_typed(struct typing *t, const struct type_env *env,
    const struct ast_term *a, const struct type *type_a,
    const struct ast_term *b, const struct type *type_b);

/* -- refs (typing_refs.c) --------------------------------------------------- */

/* Checks the refs of an expression, not those in comprehensions. */
void typing_refs(struct typing *t, const struct type_env *env,
    struct ast_expr *expr, struct type_errors *errors);

/* -- schemas (typing_schema.c) --------------------------------------------- */

/* What the input of the package is that the rule stands in, if the options say it. */
void typing_input(struct typing *t, const struct ast_rule *rule);
/* A bit for each scope in which an annotation says what a document is. */
unsigned typing_scopes(const struct compiler *c);
/* Gives what the rule's annotations say of documents to `env`. */
void typing_annotations(struct typing *t, struct type_env *env,
    const struct ast_rule *rule, struct type_errors *errors);

/* -- bodies (typing_body.c) -------------------------------------------------- */

/* The environment with the types of the body's variables; adds to `errors`. */
struct type_env *typing_body(struct typing *t, const struct type_env *env,
    const struct ast_body *body, struct type_errors *errors);
/* "have: ..." and "want: ..." of a call that is `text`. */
struct type_error typing_call_error(struct typing *t,
    const struct type_env *env, const struct ast_loc *loc,
    const struct ast_list *call, const char *text, const struct type *function,
    bool with_result);

/* The function that a builtin is. */
const struct type *typing_of_builtin(struct typing *t,
    const struct builtin *builtin);
