/* Finds the values in a row that only a later version knows. A decoded row cannot represent
 * them, so a description of it would be wrong. */
#pragma once

#include "api/row/row.h"

/* Appends a line for each unknown value of an enumeration in `row` and its parts. Returns true
 * if there is one. `out` may be NULL. */
bool unknown_values_write(const struct row_table *table, struct value row, struct buf *out);
