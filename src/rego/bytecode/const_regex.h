/* Regular expressions that are constants of a policy. */
#pragma once

#include "rego/plan/ir.h"

/* Compiles those that a call of a builtin has, by their texts, which are borrowed. */
void patterns_add(struct map *patterns, const struct ir_func *func,
    const struct ir_stmt *call);
void patterns_free(struct map *patterns);
