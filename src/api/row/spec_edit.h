/* Edits of single fields of a spec. */
#pragma once

#include "api/row/row.h"
#include "api/wire/wire.h"

/* The name of a field of a `kind` (target or circuit) of spec, which the compiler checks. */
#define SPEC_FIELD(kind, name) _Generic(((struct row_##kind##_spec *)NULL)->name, default: #name)

/* Returns `spec` with the field `name` as `other` has or lacks it, in `arena`. */
static inline struct value
spec_with_field_of(struct arena *arena, struct value spec, const char *name, struct value other)
{
	return value_defined(wire_get(other, name)) ?
	    value_object_with(arena, spec, value_string_c(name), wire_get(other, name)) :
	    value_object_without(arena, spec, value_string_c(name));
}
