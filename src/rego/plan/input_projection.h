/* Input projection: static analysis of which parts of the input a query can read. */
#pragma once

#include "rego/plan/ir.h"
#include "value/projection.h"

/* Returns the parts of the input that determine the query's results and errors,
 * or NULL for the whole input. The result lives in `arena` and borrows nothing. */
const struct projection *input_projection_compute(const struct ir_program *program,
    const struct ir_func *query, struct arena *arena);
