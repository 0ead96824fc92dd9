/* The effects that effects.c finds, and effects_report.c lists. */
#pragma once

#include "controller/dry_run/plan/effects.h"

struct size_outcome { /* Of one target on one side. */
	bool exists, has_size, observes;
	uint32_t size, settled;
	uint32_t needed; /* The settled size if its budgets had room. */
	bool is_running_known;
	uint32_t running;
	const char *reason, *rule, *origin; /* Each may be NULL. */
	struct budget_claim claim;
	const char **budget_origins; /* Parallel to the claim's memberships; NULL for a peer. */
	struct budget_member *member; /* NULL if it is in no budget. */
	struct budget_member *later; /* The same, once all members have settled. */
};

struct target_effect {
	struct str key;
	struct value rows[SIDES]; /* Both are undefined if the caller may not read it. */
	bool is_evaluated; /* Otherwise it has only its stored claim. */
	bool has_new_limit;
	struct size_outcome sides[SIDES];
};

struct effects {
	const struct dry_run_job *job;
	struct tick *tick;
	struct arena *arena, *scratch;
	int64_t deadline_ns; /* Monotonic. */
	struct map policies; /* From the text of a namespace to its two struct policy_active. */
	VEC(struct target_effect) targets;
	struct map limits; /* From a text that identifies it to a struct limit_effect. */
	struct map
	    new_rules; /* From a position to the struct rule, or to NULL once it has matched. */
	VEC(struct value) circuits, unjudged;
	size_t n_evaluated;
};

/* Records the limits that begin, end or change for a target. Returns true if there is any. */
bool effects_compare_limits(struct effects *effects, struct str key,
    const struct rule_results rules[SIDES]);

/* Records that the plan cannot tell the effect on `key`, which is empty for the whole change. */
void effects_add_unjudged(struct effects *effects, struct str key, const char *fmt, ...)
    PRINTF_LIKE(3, 4);

/* Returns the result of plan_effects_find(). */
struct value effects_report(struct effects *effects);
