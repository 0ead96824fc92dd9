/* Validation of externally supplied names: agent ids, regions, object keys and
 * tags.
 *
 * Names are often handled as C strings, so an embedded NUL would make distinct
 * names collide. Each name is therefore validated where it enters the process,
 * and later code trusts it. */
#pragma once

#include "base/err.h"
#include "base/str.h"

enum name_kind {
#define NAME(ident, bytes, extra_chars, description) NAME_##ident,
#include "base/name_kinds.def"
#undef NAME
};
enum {
#define NAME(ident, bytes, extra_chars, description) NAME_##ident##_BYTES = bytes,
#include "base/name_kinds.def"
#undef NAME
};

/* Returns true if `name` is a valid name of this kind. The empty name is invalid. */
bool name_is_valid(enum name_kind kind, struct str name);
/* Validates `name`. Returns ERR_INVAL with a message that refers to it as
 * `label`, for example "agent id". */
[[nodiscard]] enum err name_check(enum name_kind kind, struct str name, const char *label,
    struct diag *diag);
