/* Prints a module's abstract syntax tree (AST) as JSON, for OPA's policy API. */
#pragma once

#include "rego/rego.h"

/* Parses the source, including annotations, and appends its AST as compact JSON. Returns
 * ERR_SYNTAX and fills `errors` on failure. */
[[nodiscard]] enum err tool_dump_ast(const struct rego_source *source, struct buf *out,
    struct rego_errors *errors);
