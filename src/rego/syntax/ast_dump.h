/* Dumps the AST as JSON in the layout of OPA, for rego.parse_module, traces and partial
 * evaluation. */
#pragma once

#include "rego/syntax/ast.h"

struct ast_dump_options {
	bool no_comments;
	size_t max; /* output limit in bytes; 0 = unlimited */
};

/* Appends the module as compact JSON in OPA's key order. The module must be
 * sorted with ast_sort_module(). Returns false if the output exceeds `max`. */
bool ast_dump_json(const struct ast_module *module, const struct ast_dump_options *options,
    struct buf *out);

/* Appends an annotation as JSON. */
void ast_dump_json_annotation(const struct ast_annotation *annotation, struct buf *out);

/* Appends an expression as JSON. */
void ast_dump_json_expr(const struct ast_expr *expr, struct buf *out);

/* Appends a body as JSON. */
void ast_dump_json_body(const struct ast_body *body, struct buf *out);

/* Appends a rule as JSON. */
void ast_dump_json_rule(const struct ast_rule *rule, struct buf *out);
/* Appends a value as the JSON of the equivalent term. */
void ast_dump_json_value(struct value v, struct buf *out);
