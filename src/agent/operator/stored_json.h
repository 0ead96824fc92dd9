/* Values that are stored as JSON text. */
#pragma once

#include "value/value.h"

/* Replaces `*json` with the encoding of `v`, or with NULL if it is undefined or has more
 * than `max` bytes. */
void stored_json_set(char **json, struct value v, size_t max);

/* Decodes a result of stored_json_set() into `arena`. NULL gives undefined. */
struct value stored_json_get(struct arena *arena, const char *json);
