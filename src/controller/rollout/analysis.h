/* The version that is on its way in a region, as ticks have it: who decides for which
 * object, how the two compare, and what follows from that. Only workers of ticks use it.
 *
 * What it has found so far stands in the state (storage/state/rollout.c), for whoever leads next;
 * only the guards' memory of the version that does not decide begins anew there. */
#pragma once

#include "controller/rollout/divergence.h"
#include "decision/pipeline/pipeline.h"
#include "storage/state/state.h"

enum {
	ROLLOUT_SAYS_MAX = 2, /* commands of one tick */
	ROLLOUT_CIRCUITS_S = 10, /* so often circuits are compared */
};

struct rollout { /* of one region; starts zeroed */
	struct arena *arena; /* of `row`; NULL = none is on its way */
	const char *region; /* its name */
	struct row_rollout row; /* with what was found since the state had it */
	struct pipeline_active
	    active; /* the version; without a policy if broken */
	struct pipeline_policy *policy; /* the same, and ours */
	char external[SHA256_HEX_SIZE]; /* of the documents that it sees */
	struct map onlookers; /* key -> who only looks on, of a target */
	struct pipeline_active other; /* the same, of the object in hand */
	bool canary; /* and does the version decide for it? */
	bool canaries; /* did it for any, since a tick of targets ended? */
	unsigned n_none; /* of these ticks without any, in a row */
	uint64_t first; /* of row_rollout_comparison, as it becomes */
	VEC(struct value) examples; /* of this tick; in the arena */
	struct diary diary; /* of the step */
};

/* Takes over what the state has; `external` is the documents' digest. The region's name
 * is borrowed. */
void rollout_renew(struct rollout *rollout, struct state_view *view,
    const char *region, const struct row_rollout *row, const char *external);
void rollout_fini(struct rollout *rollout);

/* An object is about to be decided: says in `tick` by whom, and who looks on. */
void rollout_begin(struct rollout *rollout, enum row_object kind,
    struct value row, struct str key, struct pipeline_tick *tick);
/* It was; the windows are as they were. */
void rollout_take(struct rollout *rollout, enum row_object kind,
    struct value row, const struct pipeline_result *result,
    struct pipeline_tick *tick, struct arena *arena);
/* Says what its step found so far, and that it stops for this reason, or else goes on where
 * the step is `over`. Gives what is to be proposed, in `arena`. */
size_t rollout_say(struct str region, const struct row_rollout *row,
    const char *reason, bool over, struct arena *arena,
    struct state_command ret[ROLLOUT_SAYS_MAX]);
/* All targets were. Gives the same. */
size_t rollout_judge(struct rollout *rollout,
    const struct pipeline_policy *policy, const struct pipeline_tick *tick,
    struct arena *arena, struct state_command ret[ROLLOUT_SAYS_MAX]);
