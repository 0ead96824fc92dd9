/* The leader's cache of the claims of all budget members.
 *
 * A job evaluates only some targets: one slice of a tick, or those with a surge. It divides their
 * budgets with the claims of the other members from this cache. The stored rows remain the source
 * of truth: before a division adds or removes a replica, it reads the other members' rows again.
 * Only the evaluator's worker may use a ledger. */
#pragma once

#include "decision/budget/division.h"
#include "storage/state/state.h"

struct budget_ledger { /* All zeros is empty. */
	struct map entries; /* by the key of the target */
	bool is_loaded; /* from the stored rows, in this term */
};

struct fresh_claim { /* of a target that the job has evaluated */
	struct str key;
	const struct budget_claim *claim;
	struct budget_member *member; /* the result; NULL if the target is in no budget */
};

struct ledger_job {
	struct state_view *view;
	struct arena *arena; /* receives the results */
	struct fresh_claim *claims;
	size_t n_claims;
	uint64_t tick; /* the number of the job, or 0 if it runs between ticks */
	bool ends_tick; /* The tick has now visited every target. */
};

/* Notes that the target still exists at the tick with the number `tick`, unless that is 0. Returns
 * its last allowance, which the next division will probably confirm. */
struct row_allowance budget_ledger_visit(struct budget_ledger *ledger, struct str key,
    uint64_t tick);

/* Divides the budgets, and sets the members in the job's claims. A tick's claims replace those in
 * the ledger. Returns the errors of reading the state. */
[[nodiscard]] enum err budget_ledger_divide(struct budget_ledger *ledger,
    const struct ledger_job *job, struct diag *diag);

/* Frees the entries, and leaves the ledger empty. */
void budget_ledger_reset(struct budget_ledger *ledger);
