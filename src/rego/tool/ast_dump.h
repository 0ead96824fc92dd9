/* Prints a module's abstract syntax tree (AST) like `opa parse`. */
#pragma once

#include "rego/rego.h"

struct tool_ast_options {
	bool json; /* otherwise an indented text tree */
	bool compact; /* JSON on one line, without a newline */
	bool locations; /* include every node's location in JSON */
	bool no_comments;
};

/* Parses the source, including annotations, and appends its AST. Returns
 * ERR_SYNTAX and fills `errors` on failure. */
MUST_CHECK enum err tool_dump_ast(const struct rego_source *source,
    const struct tool_ast_options *options, struct buf *out, struct rego_errors *errors);
