/* A scan over the objects of a tick, on its worker. */
#pragma once

#include "controller/evaluator/region_cache.h"

/* The context of a scan over all objects of one kind. */
struct walk {
	struct tick_job *job;
	struct state_view *view;
	enum row_object kind;
	struct tick tick;
	struct call_graph_builder *graph; /* only while subscribing */
	struct str last_key; /* of the last target that this slice visited */
	bool stop; /* the slice has ended */
	enum err e; /* of reading the circuits */
};

/* Evaluates one object and returns the outcome, in the job's arena. `region`
 * is NULL if the tick has already compared the object with a rollout's candidate. */
struct tick_outcome walk_decide_one(struct walk *walk, const struct region *region,
    struct value row, struct str key, struct arena *arena);

/* Returns true if a rollout covers the object. */
bool walk_is_in_rollout(const struct walk *walk, struct str key);

/* Divides the budgets of the targets that this slice or event has evaluated. Each of them was
 * evaluated with its last allowance, so only one whose allowance changes is evaluated again. */
[[nodiscard]] enum err walk_divide_budgets(struct walk *walk, struct diag *diag);
