/* Projects the rows of targets to their summaries. */
#include "api/row/summary.h"

#include "api/row/row.h"
#include "api/wire/wire.h"

struct value
row_target_summary(struct arena *arena, struct value row)
{
	struct row_target target;

	if (row.tag != VALUE_OBJECT)
		return row;
	row_target_read(row, &target);
	return value_object_with(arena,
	    ROW_WRITE(arena, target, .spec = target.spec.raw,
		.qualified = target.qualified ? value_bool(true) : VALUE_UNDEF,
		.desired = value_int(target.desired != 0 || target.override.known)),
	    value_string_c("summary"), value_bool(true));
}

bool
row_is_summary(struct value row)
{
	return wire_bool_or(row, "summary", false);
}

bool
row_same_summary(struct arena *arena, struct value a, struct value b)
{
	return value_eq(row_target_summary(arena, a), row_target_summary(arena, b));
}

struct value
row_change_summary(struct arena *arena, struct value change)
{
	struct wire_change event;

	wire_change_read(change, &event);
	return !str_eq_c(event.kind, "target") ?
	    change :
	    value_object_with(arena, change, value_string_c("value"),
		row_target_summary(arena, event.value));
}
