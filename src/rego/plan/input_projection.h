/* Which parts of the input a query can read. */
#pragma once

#include "rego/plan/ir.h"
#include "value/projection.h"

/* With an input that has these parts, the query has the results and the errors that it
 * has with all of it. NULL = all; else in `arena`, and borrows nothing. */
const struct value_parts *wanted_find(const struct ir_program *program,
    const struct ir_func *query, struct arena *arena);
