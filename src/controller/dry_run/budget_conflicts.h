/* Finds what a spec or an override would do to the budgets of its target.
 *
 * Under a budget of 12, in which the other members have 8 replicas:
 *
 *   the edit    by a team          with the role for the budget's scope
 *   min: 4      passes             passes
 *   min: 6      is a conflict      passes, and the others give up 2
 *   min: 11     is a conflict      needs an approval, because another member would collapse */
#pragma once

#include "decision/budget/division.h"
#include "decision/pipeline/pipeline.h"
#include "storage/state/state.h"

struct budget_peer {
	struct str key;
	struct budget_claim claim;
	/* Defined if `claim` may be outdated by an edit, or hides a floor behind an override. */
	struct value row;
};

struct budget_peers { /* All zeros is empty. */
	VEC(struct budget_peer) list;
	bool is_read;
	/* These are results of rule_conflict_find(). */
	bool is_needed; /* The edit changes a claim, so its verdict depends on the peers. */
	/* A list of budget_use (budget_room.h): of all members if they are read, and else of the
	 * target. It is undefined if free room alone does not admit the edit. */
	struct value uses;
};

struct budget_edit {
	struct str key;
	struct budget_claim before, after;
	const struct rule_results *rules; /* that gave `after`; may be NULL */
	enum scope_level level; /* of the budgets to check */
	bool has_role; /* for that level */
	bool counts_any_loss; /* With the role, otherwise only a collapse is a conflict. */
};

/* Reads, into `arena`, the targets of the namespace or the region `scope` that may be in a budget,
 * except for `key`. */
[[nodiscard]] enum err budget_peers_read(struct state_view *view, struct scope scope,
    struct str key, struct arena *arena, struct budget_peers *ret, struct diag *diag);

/* Returns `claim` as it is under an override to `replicas`, in `arena`. */
struct budget_claim budget_claim_overridden(struct arena *arena, const struct budget_claim *claim,
    uint32_t replicas);

/* Returns the value of peers->uses for an edit under `policy`, in `arena`. */
struct value budget_edit_uses(const struct budget_edit *edit, const struct budget_peers *peers,
    const struct policy *policy, struct arena *arena);

/* Returns one line about the conflict that the edit creates or worsens, in `arena`, or NULL. It
 * names another member only if the user has the role. */
const char *budget_conflict_find(const struct budget_edit *edit, const struct budget_peers *peers,
    struct arena *arena);

/* Returns one line, in `arena`, about a budget whose members give different maximums only after a
 * change, or NULL. `before` is NULL if the target was in no budget. */
const char *budget_max_conflict_find(struct arena *arena, const struct budget_member *before,
    const struct budget_member *after);
