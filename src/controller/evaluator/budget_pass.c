/* The pass of a tick that follows its evaluations: applies the division of the budgets. */
#include "controller/evaluator/budget_use.h"
#include "controller/evaluator/walk.h"

/* Evaluates a target again with another allowance, and replaces its outcome. */
static enum err
apply_allowance(struct walk *walk, struct tick_outcome *outcome, struct row_allowance allowance,
    struct diag *diag)
{
	struct arena *arena = arena_new();
	struct value row;
	enum err e = state_get(walk->view, STATE_TABLE_TARGET, outcome->key, arena, &row, diag);

	if (e == OK) {
		walk->tick.active = outcome->active;
		walk->tick.budgets = outcome->budgets;
		walk->tick.allowance = allowance;
		*outcome = walk_decide_one(walk, NULL, row, outcome->key, arena);
	}
	arena_free(arena);
	return e;
}

/* Returns true if the members of a budget give different maximums, and no rollout explains it. */
static bool
has_budget_conflict(const struct walk *walk, const struct budget_share *share)
{
	const struct budget *budget = share->budget;

	/* One report is enough, and the first member with the lowest maximum gets it. */
	for (size_t i = 0; budget->max != budget->highest_max && i < budget->shares.n; i++)
		if ((double)budget->shares.items[i]->membership->terms.max == budget->max)
			return budget->shares.items[i] == share &&
			    !walk_is_in_rollout(walk, share->member->key);
	return false;
}

static void
describe_budget_problems(const struct walk *walk, const struct budget_member *member,
    struct tick_result *result)
{
	struct arena *arena = walk->job->arena;

	budget_describe_use(arena, member, result);
	for (size_t i = 0; i < member->claim.n_memberships; i++) {
		const struct budget_share *share = &member->shares[i];
		const struct budget *budget = share->budget;

		if (share->overdraws)
			result->overdraft = arena_printf(arena,
			    "The budget %s has a maximum of %.15g, but its members keep %.15g",
			    budget_text(arena, &result->rules, share->membership),
			    budget_amount(budget->highest_max), budget_amount(budget->entitled));
		if ((double)share->membership->terms.max == budget->max &&
		    has_budget_conflict(walk, share))
			result->budget_conflict = arena_printf(arena,
			    "The budget %s has a maximum of %.15g for this target, and of "
			    "%.15g for another",
			    budget_text(arena, &result->rules, share->membership),
			    budget_amount(budget->max), budget_amount(budget->highest_max));
	}
}

enum err
walk_divide_budgets(struct walk *walk, struct diag *diag)
{
	struct tick_job *job = walk->job;
	struct ledger_job division = { .view = walk->view,
		.arena = arena_new(),
		.tick = tick_job_is_tick(job) ? job->number : 0,
		.ends_tick = tick_job_is_tick(job) && !tick_job_continues(job) };
	enum err e;

	division.claims = arena_array(division.arena, job->outcomes.n - job->first_outcome,
	    sizeof(*division.claims));
	for (size_t i = job->first_outcome; i < job->outcomes.n; i++)
		if (job->outcomes.items[i].result.claim.known)
			division.claims[division.n_claims++] = (struct fresh_claim){
				job->outcomes.items[i].key, &job->outcomes.items[i].result.claim
			};
	e = budget_ledger_divide(&job->evaluator->budget_ledger, &division, diag);
	for (size_t i = job->first_outcome, n = 0; e == OK && i < job->outcomes.n; i++) {
		struct tick_outcome *outcome = &job->outcomes.items[i];
		const struct budget_member *member;
		struct row_allowance allowance = { .known = false };

		if (!outcome->result.claim.known)
			continue;
		member = division.claims[n++].member;
		if (member != NULL)
			allowance = member->allowance;
		if (!allowance_eq(&outcome->allowance, &allowance))
			e = apply_allowance(walk, outcome, allowance, diag);
		if (member != NULL)
			describe_budget_problems(walk, member, &outcome->result);
	}
	walk->tick.allowance.known = false;
	arena_free(division.arena);
	return e;
}
