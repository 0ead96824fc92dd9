/* Makes the agent of the simulated next release know the mode that additions.c introduces. */
#include "agent/state/unknown_parts.h"
#include "api/wire/wire.h"

__typeof__(unknown_value_find) __real_unknown_value_find, __wrap_unknown_value_find;

const char *
__wrap_unknown_value_find(struct value row, enum row_object kind, struct arena *arena)
{
	struct value spec = wire_get(row, "spec");

	if (kind == ROW_TARGET && value_eq(wire_get(spec, "mode"), value_string_c("suggest")))
		row = value_object_with(arena, row, value_string_c("spec"),
		    value_object_without(arena, spec, value_string_c("mode")));
	return __real_unknown_value_find(row, kind, arena);
}
