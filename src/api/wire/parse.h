/* Access to a message that this version has no schema for. */
#pragma once

#include "api/wire/wire.h"

/* Splits a message into its map, including "t", and its body, without applying a schema. This
 * lets a receiver skip or answer a message that wire_decode() refuses. Fails like that function,
 * but not for the type or the fields. */
[[nodiscard]] enum err wire_parse(struct arena *arena, struct str bytes, enum wire_channel channel,
    struct value *ret_map, struct str *ret_body, struct diag *diag);
