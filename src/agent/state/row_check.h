/* Validation of the rows that an agent receives or loads. */
#pragma once

#include "api/wire/wire.h"

/* Returns why the row is unusable, or NULL if it is valid. Rows of unknown kinds are
 * accepted, and so are null and objects with an unknown value. */
const char *row_check(struct str kind, struct value row);
