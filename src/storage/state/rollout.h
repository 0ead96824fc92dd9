/* How the rollouts of different scopes take turns.
 *
 * An object has at most one candidate. A rollout in its shadow or canary step therefore pauses the
 * rollouts and the watches of all scopes within its own. Nothing records such a pause: the state
 * machine, the evaluator and the status all derive it from the active rows. */
#pragma once

#include "storage/state/state.h"

/* Returns true if the rollout pauses those of the scopes within its own. A backtest and a watch
 * pause none. */
bool state_rollout_pauses_inner(const struct row_rollout *rollout);

/* Returns, in `arena`, the active row of the outermost scope around the object `key` whose rollout
 * is in its shadow or canary step. The row is not `known` if there is none. */
struct row_active state_rollout_of_object(struct state_view *view, struct str key,
    struct arena *arena);

/* Returns the rollout in `active`, in `arena`. If the rollout of an outer scope pauses it or its
 * watch, the field `paused_by` names the outermost such scope. The view's access has no effect. */
struct row_rollout state_rollout_for_reader(struct state_view *view,
    const struct row_active *active, struct arena *arena);
