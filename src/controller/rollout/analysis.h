/* Shadow and canary analysis of a rollout: selects the version that decides for
 * each object, compares the two versions and advances or stops the rollout.
 * Only the evaluator's worker uses a struct rollout.
 *
 * The comparison is stored in the replicated state, so a new leader continues
 * it. Only the guard state of the shadow version is lost then. */
#pragma once

#include "decision/rollout/comparison.h"
#include "storage/state/state.h"

enum {
	ROLLOUT_COMMANDS_MAX = 2, /* commands per tick */
};

struct rollout { /* of one region; zero-initialize */
	struct arena *arena; /* holds `row`; NULL if no rollout is running */
	const char *region; /* borrowed */
	struct row_rollout row; /* includes results that are not committed yet */
	struct pipeline_active
	    active; /* the candidate; has no policy if it does not compile */
	struct pipeline_policy *policy; /* owns active.policy */
	char external[SHA256_HEX_SIZE]; /* digest of the candidate's documents */
	struct comparison_subject subject;
	bool canaries; /* it decided for any object since the last scaling tick */
	unsigned n_ticks_without_canary; /* consecutive scaling ticks without a canary object */
	uint64_t first; /* next value of row_rollout_comparison.first */
	struct comparison *comparison;
};

/* Synchronizes with the rollout row and compiles the candidate if needed.
 * `external` is the digest of the documents. Borrows `region`. */
void rollout_sync(struct rollout *rollout, struct state_view *view,
    const char *region, const struct row_rollout *row, const char *external);

/* Frees the contents and zeroes the struct. */
void rollout_fini(struct rollout *rollout);

/* Sets the deciding and the shadow version in `tick`, before an object is evaluated. */
void rollout_begin(struct rollout *rollout, enum row_object kind,
    struct value row, struct str key, struct pipeline_tick *tick);
/* Compares the versions after an object was evaluated. The windows must not
 * have changed in between. */
void rollout_compare(struct rollout *rollout, enum row_object kind,
    struct value row, const struct pipeline_result *result,
    struct pipeline_tick *tick, struct arena *arena);
/* Builds the commands that store the comparison and then stop the rollout, if
 * `reason` is set, or advance it, if the step is `over`. Returns their number;
 * their arguments are in `arena`. */
size_t rollout_build_commands(struct str region, const struct row_rollout *row,
    const char *reason, bool over, struct arena *arena,
    struct state_command ret[ROLLOUT_COMMANDS_MAX]);
/* Returns a reason, in `arena`, to stop the rollout before its next step because
 * the candidate's signature is no longer valid, or NULL. */
const char *rollout_check_signature(struct state_view *view, struct str region,
    const struct row_rollout *row, struct arena *arena);
/* Applies the rollout rules after a scaling tick. Returns commands as
 * rollout_build_commands() does. */
size_t rollout_evaluate(struct rollout *rollout, struct state_view *view,
    const struct pipeline_policy *policy, const struct pipeline_tick *tick,
    struct arena *arena, struct state_command ret[ROLLOUT_COMMANDS_MAX]);
