/* Connects the analysis of a rollout (decision/rollout/analysis.h) to the replicated state:
 * compiles the second version, and turns verdicts into commands. Only the evaluator's worker
 * uses a struct rollout. */
#pragma once

#include "decision/rollout/analysis.h"
#include "storage/state/state.h"

enum { ROLLOUT_COMMANDS_MAX = 2 }; /* per tick */

struct rollout { /* of one region; zero-initialize */
	struct rollout_analysis *analysis; /* NULL unless a live step or the watch is running */
	struct arena *arena; /* holds `active` */
	struct row_active active;
	/* The version that is not active: the candidate, or in the watch the baseline. It has
	 * no policy if it does not compile. */
	struct policy_active other;
	struct policy *policy; /* owns other.policy */
	char external[SHA256_HEX_SIZE]; /* digest of its documents */
};

/* Synchronizes with the region's active row and its compiled version `current`, which is
 * borrowed until the next call. */
void rollout_sync(struct rollout *rollout, struct state_view *view, const struct row_active *active,
    const struct policy_active *current);

/* Frees the contents and zeroes the struct. */
void rollout_fini(struct rollout *rollout);

/* Sets the deciding and the shadow version in `tick`, before an object is evaluated. */
void rollout_begin(struct rollout *rollout, enum row_object kind, struct value row, struct str key,
    struct tick *tick);

/* Builds the commands that store a judgment and act on its verdict. Returns their number;
 * their arguments are in `arena`. */
size_t rollout_build_commands(struct str region, const struct row_rollout *row,
    const struct rollout_judgment *judgment, struct arena *arena,
    struct state_command ret[ROLLOUT_COMMANDS_MAX]);

/* Returns why the stored bundle's signature is no longer valid, in `arena`, or NULL. */
const char *rollout_check_signature(struct state_view *view, struct str region, struct str sha256,
    struct arena *arena);

/* Judges the step after a scaling tick. Returns commands as rollout_build_commands() does. */
size_t rollout_evaluate(struct rollout *rollout, struct state_view *view, const struct tick *tick,
    struct arena *arena, struct state_command ret[ROLLOUT_COMMANDS_MAX]);
