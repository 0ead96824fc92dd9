/* Syntax back to text, as OPA's String() writes it: for messages and tests. */
#pragma once

#include "rego/syntax/ast.h"

/* May the text stand behind a dot in a reference? OPA quotes keywords too:
 * data.a["if"]. */
bool print_is_name(struct str s);

/* Each appends. */
void print_term(const struct ast_term *term, struct buf *out);
void print_expr(const struct ast_expr *expr, struct buf *out);
void print_body(const struct ast_body *body, struct buf *out); /* "a; b" */
void print_head(const struct ast_head *head, struct buf *out);
void print_rule(const struct ast_rule *rule, struct buf *out);
/* Package, imports and rules, a line each. */
void print_module(const struct ast_module *module, struct buf *out);

/* A term's text, in the arena. */
const char *print_term_kept(struct arena *arena, const struct ast_term *term);
/* Appends what tells the parts of a ref from others as their text does, but is made
 * sooner, and not for people. */
void print_key(const struct ast_list *path, struct buf *out);
