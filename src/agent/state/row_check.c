/* Checks the fields of a row that the agent cannot work without. */
#include "agent/state/row_check.h"

#include "api/row/row.h"
#include "api/row/summary.h"

#define NEEDED(FIELD) \
	FIELD(state, STR, OPTIONAL, "circuit state") \
	FIELD(mode, STR, OPTIONAL, "circuit mode") \
	FIELD(generation, ANY, OPTIONAL, "circuit generation") \
	FIELD(zones, ANY, OPTIONAL, "circuit states by zone") \
	FIELD(instances, ANY, OPTIONAL, "circuit states by instance") \
	FIELD(desired, ANY, OPTIONAL, "desired replicas of a target") \
	FIELD(revision, ANY, OPTIONAL, "revision of a target's decision")
WIRE_STRUCT(needed, NEEDED)

static bool
is_enum_name(struct str text, enum row_enum_id words)
{
	int number;

	return row_enum_parse(words, text, &number);
}

/* Returns true unless `rows` is a map with a member that has no valid state. */
static bool
have_states(struct value rows)
{
	for (uint32_t i = 0; rows.tag == VALUE_OBJECT && i < rows.len; i++) {
		struct needed part;

		needed_read(rows.pairs[i].val, &part);
		if (!is_enum_name(part.state, ROW_ENUM_state))
			return false;
	}
	return true;
}

static bool
is_count(struct value v)
{
	int64_t n;

	return value_is_number(v) && value_to_int64(v, &n) && n >= 0;
}

const char *
row_check(struct str kind, struct value row)
{
	struct needed fields;

	if (row.tag == VALUE_NULL)
		return NULL;
	if (row.tag != VALUE_OBJECT)
		return "value is neither a map nor null";
	needed_read(row, &fields);
	if (str_eq_c(kind, "circuit")) {
		if (!is_enum_name(fields.state, ROW_ENUM_state))
			return "unknown state";
		if (!is_enum_name(fields.mode, ROW_ENUM_mode))
			return "unknown mode";
		if (!is_count(fields.generation))
			return "generation is not a non-negative integer";
		if (!have_states(fields.zones))
			return "unknown state in a zone";
		if (!have_states(fields.instances))
			return "unknown state in an instance";
	} else if (str_eq_c(kind, "target")) {
		if (!is_count(fields.desired))
			return "desired is not a non-negative integer";
		if (!is_count(fields.revision) && !row_is_summary(row))
			return "revision is not a non-negative integer";
	}
	return NULL;
}
