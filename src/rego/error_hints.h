/* Hints that suggest a fix for common Rego mistakes. */
#pragma once

#include "rego/syntax/error.h"

/* Adds a hint, allocated in the errors' arena, to each error from index `from`
 * on that has none and matches a row of error_hints.def. */
void hints_add(struct rego_errors *errors, size_t from);

/* Returns true if the text matches a glob pattern in which * matches anything.
 * If the pattern has a *, `ret_first` receives the text that the first one
 * matched. */
bool hint_matches(const char *pattern, struct str text, struct str *ret_first);
