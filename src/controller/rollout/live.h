/* The rollouts of all scopes that are in a live step: shadow, canary or the watch.
 *
 * Each has its own analysis (decision/rollout/analysis.h), and compares the active policy of each
 * object with one in which its own layer is replaced. Only one rollout at a time has an object:
 *
 *   1. the outermost one in its shadow or canary step, which pauses those within it;
 *   2. or else the innermost watch.
 *
 * A long watch therefore holds up no team, and a paused watch continues later. Only the evaluator's
 * worker uses these functions. */
#pragma once

#include "controller/rollout/driver.h"
#include "decision/policy/policy_cache.h"

struct live_rollout;
struct live_rollouts;

/* Creates an empty set, which borrows `cache`. */
struct live_rollouts *live_rollouts_new(struct policy_cache *cache);

/* Frees the set, which may be NULL. */
void live_rollouts_free(struct live_rollouts *set);

/* Reads the rollouts from `view`, unless `snapshot` is the number of the previous call. */
void live_rollouts_sync(struct live_rollouts *set, struct state_view *view, uint64_t snapshot);

/* Returns the rollout that has the object `key`, or NULL. It is valid until the next sync. */
struct live_rollout *live_rollouts_find(const struct live_rollouts *set, struct str key);

/* The bundles and documents of an object's region. */
struct rollout_catalog {
	struct state_view *view;
	const struct catalog *catalog;
	const char *digest; /* from catalog_digest() */
};

/* Gets the policies that the rollouts around the object compare with its active one, including
 * those of paused rollouts. Returns their number. The policies may be NULL, and are valid until
 * the catalog or the set changes. */
size_t live_rollouts_policies(struct live_rollouts *set, const struct rollout_catalog *catalog,
    struct str key, const struct policy *ret[SCOPE_LEVELS]);

/* Sets the deciding and the shadow version in `tick`, which must hold the object's active policy.
 * The subject needs only its kind, row, key and `observed`. */
void live_rollout_begin(struct live_rollout *rollout, const struct rollout_catalog *catalog,
    struct rollout_subject subject, struct tick *tick);

/* Analyzes the decision of a tick about the object `key`, which live_rollout_begin() has
 * prepared. `arena` is for temporary values. */
void live_rollouts_compare(struct live_rollouts *set, struct str key,
    const struct tick_result *result, struct tick *tick, struct arena *arena);

/* Returns the next rollout that is not paused, or NULL. Start with *position at 0. */
struct live_rollout *live_rollouts_next(const struct live_rollouts *set, size_t *position);

/* Returns the rollout's scope, which it owns. */
struct scope live_rollout_scope(const struct live_rollout *rollout);

/* Judges the step after a scaling tick. Returns commands as rollout_build_commands() does. */
size_t live_rollout_judge(struct live_rollout *rollout, struct state_view *view,
    const struct tick *tick, struct arena *arena, struct state_command ret[ROLLOUT_COMMANDS_MAX]);
