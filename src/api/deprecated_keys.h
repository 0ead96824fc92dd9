/* Translation of stored and wire keys to their public names at the output
 * boundary, by the JSON_KEY rows of base/deprecated.def.
 *
 * Subtrees that hold user data, such as documents, labels and policy input, are
 * never translated. Both functions are thread-safe. */
#pragma once

#include "value/value.h"

/* Appends `value` as JSON with each public key next to the deprecated one.
 * `parent` is the key under which the value will appear, or "" for the top
 * level. `flags` is as for value_to_json(). */
void output_to_json(const char *parent, struct value value, unsigned flags,
    struct buf *out);
/* Returns `value` with public keys only, for text output. The result is
 * allocated in `arena` and shares memory with `value`. */
struct value output_rename_keys(struct arena *arena, struct value value);
