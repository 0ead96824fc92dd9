/* Internal interface of the type checker.
 *
 * Type environments form a chain of trees, searched from the innermost one
 * outwards. The outermost tree holds the rules checked so far, and the builtins
 * come last. A variable that no environment has is unknown (NULL); such a path
 * of `data` or `input` has type any. */
#pragma once

#include "rego/compile/internal.h"
#include "rego/types/types.h"

/* The type of a variable or a document, or an inner node on the path to one. */
struct type_node {
	struct value key; /* VALUE_UNDEF for a variable. */
	const struct type *type; /* NULL for an inner node. */
	const struct type *extent; /* Cache of type_node_extent(), or NULL. */
	struct var_set children; /* Keyed by encoded key; `data` is the child. */
	bool is_top; /* The children are keyed by variable name. */
};

struct type_env {
	struct type_node *tree;
	/* Receives variable types: `tree`, or the tree outside a `with`. */
	struct type_node *vars;
	const struct type_env *next; /* NULL at the outermost environment. */
};

enum {
	/* Bodies visited per rule. Nested bodies are visited repeatedly, and
	 * those beyond the limit are not checked. */
	TYPING_WORK_MAX = 1 << 16,
};

/* State of type-checking a set of rules or a query. */
struct typing {
	struct compiler *c;
	struct arena *arena; /* Holds types; environments are in the scratch arena. */
	struct arena *rules_arena; /* Holds the rule types, which queries use later. */
	struct var_set builtins; /* Cache of builtin types, in `data`. */
	const struct type *input; /* From a schema, or NULL. */
	/* The annotations of the current module's package and its ancestors. */
	VEC(const struct ast_annotation *) enclosing;
	const struct ast_module *enclosing_module;
	unsigned scopes; /* The result of typing_scopes(). */
	const struct type **schemas; /* Cache, parallel to the options' `schemas`. */
	const bool *replaced; /* From graph_replaced(), or NULL. */
	struct map relaxed; /* Maps `with` targets to struct type_node. */
	unsigned work;
};

struct type_error {
	const struct ast_loc *loc;
	const char *text;
	const char *details; /* Detail lines, or NULL. */
	const char *json; /* The details as JSON. */
	bool unknown; /* May be a consequence of another error. */
};

struct type_errors {
	VEC(struct type_error) list;
};

/* Initializes the type checker with its own arena. */
void typing_init(struct typing *t, struct compiler *c);

/* Frees the type checker's memory, including the types that it inferred. */
void typing_fini(struct typing *t);

/* Environments (typecheck_env.c) */

/* Creates an empty type tree in `arena`. */
struct type_node *type_tree_new(struct arena *arena);
/* Creates an environment in the scratch arena. It lasts until the next rule is
 * checked. */
struct type_env *type_env_new(struct typing *t, const struct type_env *next);

/* Returns the child with that key, or NULL. */
struct type_node *type_node_child(const struct type_node *node, const struct ast_term *key);
/* Returns the node that parts `from` to `to` - 1 of a path lead to, creating
 * nodes as needed. Returns NULL if a key is composite. */
struct type_node *type_node_make(struct arena *arena, struct type_node *node,
    const struct ast_list *path, size_t from, size_t to);
/* Sets the type at the first `n` parts of a path, replacing any earlier type. */
void type_node_put(struct arena *arena, struct type_node *node, const struct ast_list *path,
    size_t n, const struct type *type);
/* Merges a type into the type at a path and into the objects above it. Only for
 * the tree of rule types. */
void type_node_insert(struct typing *t, struct type_node *node, const struct ast_list *path,
    size_t n, const struct type *type);

/* Sets the type of a variable in the environment. */
void type_env_put_var(struct typing *t, const struct type_env *env, const struct ast_term *var,
    const struct type *type);
/* Returns one type that describes the node and its descendants. */
const struct type *type_node_extent(struct typing *t, struct type_node *node);

/* Infers the type of a term. Returns NULL if it is unknown. */
const struct type *type_of_term(struct typing *t, const struct type_env *env,
    const struct ast_term *term);

/* Infers the type of the first `n` parts of a ref. Returns NULL if it is unknown. */
const struct type *type_of_ref(struct typing *t, const struct type_env *env,
    const struct ast_list *ref, size_t n);
/* Converts a constant term to a JSON value for use as a key. Returns false if
 * it is not constant. */
bool type_key_from_term(struct typing *t, const struct ast_term *term, struct value *ret);
/* Copies the types of a tree into `arena`, which must be the tree's own arena. */
void type_tree_persist(struct arena *arena, struct type_node *tree);

/* Unification (typecheck_unify.c) */

/* Assigns types to the variables in `term` so that it has `type`. With `add`,
 * they are united with the existing types. Returns false on a mismatch. */
bool typing_unify_term(struct typing *t, const struct type_env *env, const struct ast_term *term,
    const struct type *type, bool add);

/* Unifies the types of two terms. Returns false on a mismatch. */
bool typing_unify_terms(struct typing *t, const struct type_env *env, const struct ast_term *a,
    const struct ast_term *b);
/* Unifies two terms whose types are already inferred. */
bool typing_unify_typed(struct typing *t, const struct type_env *env, const struct ast_term *a,
    const struct type *type_a, const struct ast_term *b, const struct type *type_b);

/* Refs (typecheck_refs.c) */

/* Checks the refs of an expression, except those in comprehensions. */
void typing_refs(struct typing *t, const struct type_env *env, struct ast_expr *expr,
    struct type_errors *errors);

/* Schemas (typecheck_schema.c) */

/* Returns a bit mask of the annotation scopes that declare schemas. */
unsigned typing_scopes(const struct compiler *c);
/* Applies the schema annotations of a rule to `env`. */
void typing_annotations(struct typing *t, struct type_env *env, const struct ast_rule *rule,
    struct type_errors *errors);

/* Bodies (typecheck_body.c) */

/* Checks a body, appends to `errors`, and returns an environment with the types
 * of its variables. */
struct type_env *typing_body(struct typing *t, const struct type_env *env,
    const struct ast_body *body, struct type_errors *errors);
/* Builds a call error with the message `text` and "have:" and "want:" details. */
struct type_error typing_call_error(struct typing *t, const struct type_env *env,
    const struct ast_loc *loc, const struct ast_list *call, const char *text,
    const struct type *function, bool with_result);

/* Returns the function type of a builtin. */
const struct type *typing_builtin_type(struct typing *t, const struct builtin *builtin);
