/* Text for a rollout's steps and conclusion, shared by `rollout status` and --wait. */
#pragma once

#include "api/rollout_state.h"
#include "base/scope.h"

/* One row of the response to `rollout list`. */
struct rollout_view {
	struct row_rollout row;
	enum rollout_state state;
	struct scope scope;
	uint64_t active; /* the scope's active version; 0 = none */
	uint32_t n_completed; /* completed steps */
};

/* Decodes a row. `ret` borrows from it. */
void rollout_view_read(struct value row, struct rollout_view *ret);

/* Appends the verdict and findings of completed step `index` as one line. */
void rollout_write_completed_step(const struct rollout_view *view, uint32_t index, struct buf *out);

/* Appends the progress or verdict of the current step as one line. */
void rollout_write_current_step(const struct rollout_view *view, struct buf *out);

/* Appends a line that suggests `regent COMMAND` with the flags of the scope, and `flags`. */
void rollout_write_hint(const struct rollout_view *view, const char *purpose, const char *command,
    const char *flags, struct buf *out);

/* Appends what happened, and the commands to run next. */
void rollout_write_conclusion(const struct rollout_view *view, struct buf *out);

/* Appends the full report of `rollout status`. Uses `arena` for temporary values. */
void rollout_write_status(struct arena *arena, const struct rollout_view *view, struct buf *out);
