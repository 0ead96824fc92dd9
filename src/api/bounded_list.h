/* Cuts a list to a size, for a message or a status whose items have texts of any length. */
#pragma once

#include "value/value.h"

/* Returns an array of the first `items` whose JSON has at most `bytes_max` together, and always of
 * the first one. It borrows `items`. */
struct value bounded_list(const struct value *items, size_t n, size_t bytes_max);
