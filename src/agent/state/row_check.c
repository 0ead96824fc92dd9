/* Checks the fields of a row that the agent cannot work without. */
#include "agent/state/row_check.h"

#include "agent/state/unknown_parts.h"
#include "api/row/summary.h"

static bool
has_count(struct value row, const char *name)
{
	struct value v = wire_get(row, name);
	int64_t n;

	return value_is_number(v) && value_to_int64(v, &n) && n >= 0;
}

static const char *
check_counts(struct value row, enum row_object kind)
{
	if (kind == ROW_CIRCUIT)
		return has_count(row, "generation") ? NULL :
						      "generation is not a non-negative integer";
	if (!has_count(row, "desired"))
		return "desired is not a non-negative integer";
	if (!has_count(row, "revision") && !row_is_summary(row))
		return "revision is not a non-negative integer";
	return NULL;
}

const char *
row_check(struct str kind, struct value row)
{
	int object = ROW_TARGET;
	bool is_object = row_enum_parse(ROW_ENUM_object, kind, &object);
	struct arena *arena;
	const char *error;

	if (row.tag == VALUE_NULL || (!is_object && !str_eq_c(kind, "stop")))
		return NULL;
	if (row.tag != VALUE_OBJECT)
		return "value is neither a map nor null";
	error = is_object ? check_counts(row, (enum row_object)object) : NULL;
	if (error == NULL)
		return NULL;
	/* In a mode that this version does not know, the object may have no counts. */
	arena = arena_new();
	if (unknown_value_find(row, (enum row_object)object, arena) != NULL)
		error = NULL;
	arena_free(arena);
	return error;
}
