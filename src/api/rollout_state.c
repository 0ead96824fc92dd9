/* Derives the user-visible state of a rollout from its row. */
#include "api/rollout_state.h"

#include "api/wire/wire.h"

struct str
rollout_paused_by(const struct row_rollout *rollout)
{
	return wire_str_or(rollout->raw, "paused_by", STR(""));
}

enum rollout_state
rollout_state_get(const struct row_rollout *rollout)
{
	switch (rollout->phase) {
	case ROW_DONE: /* A watch is inconclusive if it cannot roll back. */
		return rollout->verdict == ROW_VERDICT_INCONCLUSIVE ? ROLLOUT_STATE_INCONCLUSIVE :
								      ROLLOUT_STATE_PROMOTED;
	case ROW_WAITING:
		return rollout->verdict == ROW_VERDICT_INCONCLUSIVE ? ROLLOUT_STATE_INCONCLUSIVE :
								      ROLLOUT_STATE_PAUSED;
	case ROW_STOPPED:
		if (rollout->aborted && rollout->verdict != ROW_VERDICT_FAILED)
			return ROLLOUT_STATE_ABORTED;
		return rollout->rolled_back ? ROLLOUT_STATE_ROLLED_BACK : ROLLOUT_STATE_FAILED;
	case ROW_IN_PROGRESS:
		break;
	}
	return rollout_paused_by(rollout).len != 0 ? ROLLOUT_STATE_PAUSED : ROLLOUT_STATE_RUNNING;
}

const char *
rollout_state_name(enum rollout_state state)
{
	static const char *const names[] = {
		[ROLLOUT_STATE_RUNNING] = "running",
		[ROLLOUT_STATE_PAUSED] = "paused",
		[ROLLOUT_STATE_PROMOTED] = "promoted",
		[ROLLOUT_STATE_INCONCLUSIVE] = "inconclusive",
		[ROLLOUT_STATE_FAILED] = "failed",
		[ROLLOUT_STATE_ROLLED_BACK] = "rolled_back",
		[ROLLOUT_STATE_ABORTED] = "aborted",
	};

	return names[state];
}

bool
rollout_needs_attention(const struct row_rollout *rollout)
{
	return rollout->known && !rollout->aborted &&
	    (rollout->phase == ROW_STOPPED ||
		rollout_state_get(rollout) == ROLLOUT_STATE_INCONCLUSIVE);
}

struct str
rollout_state_reason(const struct row_rollout *rollout)
{
	struct value missing = rollout->comparison.waiting_for;

	if (rollout->reason.len != 0)
		return rollout->reason;
	return missing.tag == VALUE_STRING ? value_str(missing) : STR("");
}

/* Takes a rollout or one of its completed steps. */
static struct value
without_checkpoint(struct arena *arena, struct value row)
{
	struct row_rollout_step step;

	row_rollout_step_read(row, &step);
	if (!value_defined(step.comparison.checkpoint))
		return row;
	return value_object_with(arena, row, value_string_c("comparison"),
	    ROW_REWRITE(arena, step.comparison.raw, rollout_comparison, .checkpoint = VALUE_NIL));
}

struct value
rollout_for_display(struct arena *arena, const struct row_rollout *rollout)
{
	struct value row, completed = rollout->completed_steps;

	if (!rollout->known)
		return VALUE_UNDEF;
	row = without_checkpoint(arena, rollout->raw);
	if (completed.tag == VALUE_ARRAY) {
		struct value *steps = arena_array(arena, completed.len, sizeof(*steps));

		for (uint32_t i = 0; i < completed.len; i++)
			steps[i] = without_checkpoint(arena, completed.items[i]);
		row = value_object_with(arena, row, value_string_c("completed_steps"),
		    value_array(steps, completed.len));
	}
	return value_object_with(arena, row, value_string_c("state"),
	    value_string_c(rollout_state_name(rollout_state_get(rollout))));
}
