/* Precompilation of the constant regular expressions in a policy. */
#pragma once

#include "rego/plan/ir.h"

/* Compiles the constant pattern of a regex builtin call, if it has one, into
 * `patterns`. The map borrows the pattern text as key. */
void patterns_add(struct map *patterns, const struct ir_func *func, const struct ir_stmt *call);

/* Frees the compiled patterns and the map. */
void patterns_free(struct map *patterns);
