/* The parts of rows and bundles that only a later version knows. An unknown field is ignored.
 * An unknown value of a known field may change the meaning of the whole object, so the agent
 * must not act on that object. Results are allocated in `arena`, and borrow from the arguments. */
#pragma once

#include "api/row/row.h"

/* Describes the first unknown value in a target or circuit, as in `spec.mode has the unknown
 * value "suggest"`. Returns NULL if there is none. */
const char *unknown_value_find(struct value row, enum row_object kind, struct arena *arena);

/* Returns a target or circuit without its unknown settings and call settings. Their parsers
 * would refuse the known ones along with them. */
struct value unknown_settings_drop(struct value row, enum row_object kind, struct arena *arena);

/* Returns the data of a bundle without the unknown settings and choices in data.regent. */
struct value unknown_bundle_settings_drop(struct value data, struct arena *arena);
