/* The state of a rollout as users see it, derived from its phase, verdict and flags. The CLI,
 * alerts, metrics and the PolicyBundle status share it. All functions are pure. */
#pragma once

#include "api/row/row.h"

enum rollout_state {
	ROLLOUT_STATE_RUNNING,
	ROLLOUT_STATE_PAUSED,
	ROLLOUT_STATE_PROMOTED,
	ROLLOUT_STATE_INCONCLUSIVE,
	ROLLOUT_STATE_FAILED,
	ROLLOUT_STATE_ROLLED_BACK,
	ROLLOUT_STATE_ABORTED,
};

/* Returns the outer scope whose rollout pauses this one or its watch, or an empty string. Only a
 * row from state_rollout_for_reader() has it. The text is borrowed from the row. */
struct str rollout_paused_by(const struct row_rollout *rollout);

/* Returns the state. A rollout that had failed before a user aborted it stays failed. */
enum rollout_state rollout_state_get(const struct row_rollout *rollout);

/* Returns the static name of a state, such as "rolled_back". */
const char *rollout_state_name(enum rollout_state state);

/* Returns true if the rollout is inconclusive, failed or rolled back, and no user has
 * acknowledged that by aborting it. */
bool rollout_needs_attention(const struct row_rollout *rollout);

/* Returns why the rollout stopped, or else the missing evidence, or else an empty string. The
 * text is borrowed from the row. */
struct str rollout_state_reason(const struct row_rollout *rollout);

/* Returns the row with its `state` and without the leader's checkpoints, or VALUE_UNDEF if there
 * is no rollout. The result is allocated in `arena`, and borrows from the row. */
struct value rollout_for_display(struct arena *arena, const struct row_rollout *rollout);
