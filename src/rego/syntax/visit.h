/* AST traversal (visitor pattern), node predicates, constructors and deep copies. */
#pragma once

#include "rego/syntax/ast.h"

/* A pre-order visitor. Any callback may be NULL. A callback returns true to
 * skip the node's children, and may modify the node. */
struct ast_visitor {
	bool (*term)(struct ast_visitor *visitor, struct ast_term *term);
	bool (*expr)(struct ast_visitor *visitor, struct ast_expr *expr);
	bool (*body)(struct ast_visitor *visitor, struct ast_body *body);
	bool (*with)(struct ast_visitor *visitor, struct ast_with *with);
	void *ctx;
	/* Allows the walk to skip scalars and terms marked `is_constant`. */
	bool no_constants;
	/* Skips all terms. Valid only if `term` is NULL and no term contains a body. */
	bool no_terms;
};

/* Visits a term and its descendants. */
void ast_walk_term(struct ast_visitor *visitor, struct ast_term *term);
/* Visits a term's descendants but not the term itself. */
void ast_walk_children(struct ast_visitor *visitor, struct ast_term *term);

/* Visits each term of a list. */
void ast_walk_list(struct ast_visitor *visitor, const struct ast_list *list);

/* Visits an expression, its terms and its `with` modifiers. */
void ast_walk_expr(struct ast_visitor *visitor, struct ast_expr *expr);
/* Visits an expression's terms and bodies, without its `with` modifiers. */
void ast_walk_expr_terms(struct ast_visitor *visitor, struct ast_expr *expr);

/* Visits only an expression's `with` modifiers. */
void ast_walk_withs(struct ast_visitor *visitor, struct ast_expr *expr);

/* Visits a body and its expressions. */
void ast_walk_body(struct ast_visitor *visitor, struct ast_body *body);
/* Visits a head's ref, arguments, key and value. */
void ast_walk_head(struct ast_visitor *visitor, struct ast_head *head);
/* Visits a rule's head and body, without its else branches. */
void ast_walk_rule(struct ast_visitor *visitor, struct ast_rule *rule);

/* Prefetches a rule's nodes and source text into the CPU cache; call it while
 * processing an earlier rule. A large policy exceeds the cache, and cache
 * misses would otherwise dominate a walk. */
void ast_prefetch_rule(const struct ast_rule *rule);

/* Returns true for a scalar, or for a collection that the compiler has marked
 * as constant. */
static inline bool
ast_is_constant(const struct ast_term *term)
{
	return term->kind == TERM_SCALAR || term->is_constant;
}

/* Returns true if a template string part is literal text or a scalar. */
static inline bool
ast_is_constant_part(const struct ast_expr *part)
{
	return part->kind == EXPR_TERM && part->n_with == 0 && part->term->kind == TERM_SCALAR;
}

/* Returns true for an `and` or `or` expression. */
static inline bool
ast_is_logic(const struct ast_expr *expr)
{
	return expr->kind == EXPR_AND || expr->kind == EXPR_OR;
}

/* Returns true if the term is the variable `name`. */
static inline bool
ast_is_var(const struct ast_term *term, const char *name)
{
	return term->kind == TERM_VAR && str_eq_c(term->var, name);
}

/* Returns true for an array, set or object comprehension. */
static inline bool
ast_is_comp(const struct ast_term *term)
{
	return term->kind == TERM_ARRAY_COMP || term->kind == TERM_SET_COMP ||
	    term->kind == TERM_OBJECT_COMP;
}

/* Returns true if the term has no variables other than ref heads. */
bool term_is_ground(const struct ast_term *term);

/* The location of generated nodes. */
extern const struct ast_loc ast_no_location;

/* Allocates an empty term without a location. */
struct ast_term *ast_new_term(struct arena *arena, enum ast_term_kind kind);

/* Allocates an empty expression without a location. */
struct ast_expr *ast_new_expr(struct arena *arena, enum ast_expr_kind kind);

/* Returns a NUL-terminated variable name in the arena: the prefix, the decimal
 * number and the suffix. */
struct str ast_numbered_name(struct arena *arena, struct str prefix, unsigned number,
    struct str suffix);

/* Returns a temporary ref term that borrows `list`. */
static inline struct ast_term
ast_ref_from_list(struct ast_list list)
{
	return (struct ast_term){ .kind = TERM_REF, .loc = &ast_no_location, .list = list };
}

/* Returns a deep copy that shares nothing a compiler stage may modify. */
struct ast_term *ast_copy_term(struct arena *arena, const struct ast_term *term);

/* Returns a deep copy of a body, like ast_copy_term(). */
struct ast_body ast_copy_body(struct arena *arena, const struct ast_body *body);
