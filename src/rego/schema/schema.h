/* JSON Schema (drafts 4, 6 and 7). This folder implements the validation
 * builtins and, through this header, converts schemas to Rego types for the
 * type checker. */
#pragma once

#include "rego/types/types.h"

/* Converts a JSON Schema to the closest Rego type, allocated in `arena`.
 * Returns ERR_SYNTAX for an invalid schema and ERR_LIMIT if it is too large. */
[[nodiscard]] enum err schema_to_type(struct arena *arena, struct value schema,
    const struct type **ret, struct diag *diag);
