/* OPA's total order on AST terms, and sorting of set and object literals into
 * that order. */
#pragma once

#include "rego/syntax/ast.h"

/* Sorts all set and object literals of the module in place, and removes
 * duplicate set elements. */
void ast_sort_module(struct arena *arena, struct ast_module *module);

/* Sorts one set or object whose children are already sorted; ignores other
 * terms. Uses `arena` only for scratch memory. */
void ast_term_sort(struct arena *arena, struct ast_term *term);

/* Compares two terms in OPA's order and returns a negative, zero or positive
 * number. Their sets and objects must be sorted. */
int ast_term_cmp(const struct ast_term *a, const struct ast_term *b);
