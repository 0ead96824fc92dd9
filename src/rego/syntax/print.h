/* Prints AST nodes as Rego text in the form of OPA's String() methods, for
 * messages and tests. src/rego/format is the source formatter. */
#pragma once

#include "rego/syntax/ast.h"

/* Returns true if `s` can follow a dot in a ref. OPA also quotes keywords:
 * data.a["if"]. */
bool print_is_name(struct str s);

/* Appends a term. */
void print_term(const struct ast_term *term, struct buf *out);

/* Appends an expression with its `with` modifiers. */
void print_expr(const struct ast_expr *expr, struct buf *out);

/* Appends a body as "a; b". */
void print_body(const struct ast_body *body, struct buf *out);

/* Appends a rule head. */
void print_head(const struct ast_head *head, struct buf *out);

/* Appends a rule with its else branches. */
void print_rule(const struct ast_rule *rule, struct buf *out);
/* Appends the package, imports and rules, one per line. */
void print_module(const struct ast_module *module, struct buf *out);

/* Returns the term's text, allocated in the arena. */
const char *print_term_to_arena(struct arena *arena, const struct ast_term *term);
/* Appends a binary map key for a path. It is as unique as the path's text and
 * faster to build. */
void print_key(const struct ast_list *path, struct buf *out);
