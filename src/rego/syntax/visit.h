/* Walks over the syntax tree. */
#pragma once

#include "rego/syntax/ast.h"

/* Each callback may be NULL; one that returns true keeps the walk out of the
 * children. Callbacks may change the node they are given. */
struct ast_visitor {
	bool (*term)(struct ast_visitor *visitor, struct ast_term *term);
	bool (*expr)(struct ast_visitor *visitor, struct ast_expr *expr);
	bool (*body)(struct ast_visitor *visitor, struct ast_body *body);
	bool (*with)(struct ast_visitor *visitor, struct ast_with *with);
	void *ctx;
	/* `term` has no interest in scalars, nor in what `is_constant`: it may
	 * be spared them. */
	bool no_constants;
	/* There is no `term`, and no term has a body in it: the walk keeps out of them. */
	bool no_terms;
};

void ast_walk_term(struct ast_visitor *visitor, struct ast_term *term);
/* Its children only. */
void ast_walk_inside(struct ast_visitor *visitor, struct ast_term *term);
void ast_walk_list(struct ast_visitor *visitor, const struct ast_list *list);
void ast_walk_expr(struct ast_visitor *visitor, struct ast_expr *expr);
/* What the expression holds besides its `with`s, and these, on their own. */
void ast_walk_expr_terms(struct ast_visitor *visitor, struct ast_expr *expr);
void ast_walk_withs(struct ast_visitor *visitor, struct ast_expr *expr);
void ast_walk_body(struct ast_visitor *visitor, struct ast_body *body);
/* Ref, arguments, key and value. */
void ast_walk_head(struct ast_visitor *visitor, struct ast_head *head);
/* Head and body of this rule, without its elses. */
void ast_walk_rule(struct ast_visitor *visitor, struct ast_rule *rule);

/* Has the processor fetch the rule's nodes and text while it works on another rule. A
 * large policy does not fit into its cache, and a walk that waits for one node after the
 * other takes several times as long as what it does with them. */
void ast_foresee(const struct ast_rule *rule);

/* A scalar, or a collection that the compiler has found to hold only constants. */
static inline bool
ast_is_constant(const struct ast_term *term)
{
	return term->kind == TERM_SCALAR || term->is_constant;
}

/* Of a template string's parts: is it text, or a scalar? */
static inline bool
ast_is_constant_part(const struct ast_expr *part)
{
	return part->kind == EXPR_TERM && part->n_with == 0 &&
	    part->term->kind == TERM_SCALAR;
}

static inline bool
ast_is_logic(const struct ast_expr *expr)
{
	return expr->kind == EXPR_AND || expr->kind == EXPR_OR;
}

static inline bool
ast_is_var(const struct ast_term *term, const char *name)
{
	return term->kind == TERM_VAR && str_eq_c(term->var, name);
}

static inline bool
ast_is_comp(const struct ast_term *term)
{
	return term->kind == TERM_ARRAY_COMP || term->kind == TERM_SET_COMP ||
	    term->kind == TERM_OBJECT_COMP;
}

/* Without variables, but for the heads of refs. */
bool term_is_ground(const struct ast_term *term);

/* Nodes that stand nowhere in a source: their `loc`. */
extern const struct ast_loc ast_nowhere;
struct ast_term *ast_new_term(struct arena *arena, enum ast_term_kind kind);
struct ast_expr *ast_new_expr(struct arena *arena, enum ast_expr_kind kind);

/* A name for a variable: `before`, the number's digits, `behind`, and a NUL. */
struct str ast_numbered(struct arena *arena, struct str before, unsigned number,
    struct str behind);

/* A term of the list, for as long as it is looked at. */
static inline struct ast_term
ast_ref_of(struct ast_list list)
{
	return (struct ast_term){ .kind = TERM_REF, .loc = &ast_nowhere,
		.list = list };
}

/* Copies that share nothing that a compile stage may change. */
struct ast_term *ast_copy_term(struct arena *arena,
    const struct ast_term *term);
struct ast_body ast_copy_body(struct arena *arena, const struct ast_body *body);
