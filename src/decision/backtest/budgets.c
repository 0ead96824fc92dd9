/* Divides the budgets of a backtest as the evaluator does, and finds the bystanders that share
 * them.
 *
 * A bystander is dormant until a search finds it in the same budget as a target that takes part,
 * directly or through other bystanders. A membership can depend on the time, so the search repeats
 * every SEARCH_INTERVAL_S, and when a target joins another budget. It evaluates each bystander
 * once, without metrics. */
#include "decision/backtest/internal.h"

#include <stdio.h>

#include "decision/budget/division.h"

enum { SEARCH_INTERVAL_S = 3600 };

/* The search */

/* The name is the same on both sides, so a target takes part in both or in neither. */
static struct str
budget_name(struct arena *arena, struct str key, const struct budget_membership *m)
{
	struct scope scope = scope_outer(scope_parse(key), MIN(m->level, LEVEL_REGION));

	return str_from_c(arena_printf(arena, "%d " SCOPE_FMT " " STR_FMT " " STR_FMT,
	    (int)m->level, SCOPE_ARG(scope), STR_ARG(m->package), STR_ARG(m->reason)));
}

/* Counts the budgets of a target that are known to be affected, and the others. With `adds`, the
 * others become known. */
static void
count_budgets(struct backtest *c, struct backtest_target *target, bool adds, size_t *n_known,
    size_t *n_new)
{
	arena_reset(c->tick_arena);
	for (enum difference_side side = 0; side < DIFFERENCE_SIDES; side++) {
		const struct budget_claim *claim = &target_side(target, side)->claim;

		for (size_t i = 0; i < claim->n_memberships; i++) {
			struct str name = budget_name(c->tick_arena, target->key,
			    &claim->memberships[i]);
			bool is_known = map_get(&c->budgets, name) != NULL;

			++*(is_known ? n_known : n_new);
			if (!is_known && adds)
				(void)map_put(&c->budgets, str_copy(c->arena, name), target);
		}
	}
}

/* Returns true if the target has a budget that was not known to be affected. */
static bool
add_budgets(struct backtest *c, struct backtest_target *target)
{
	size_t n_known = 0, n_new = 0;

	count_budgets(c, target, true, &n_known, &n_new);
	return n_new != 0;
}

static bool
shares_budget(struct backtest *c, struct backtest_target *target)
{
	size_t n_known = 0, n_new = 0;

	count_budgets(c, target, false, &n_known, &n_new);
	return n_known != 0;
}

static void
probe(struct backtest *c, struct backtest_target *target, struct arena *arena)
{
	bool is_same = !target->is_edited &&
	    policy_has_same_layers(target->policies.baseline, target->policies.candidate);

	target->baseline.claim = backtest_probe(c, target, SIDE_BASELINE, arena);
	target->candidate.claim = is_same ? target->baseline.claim :
					    backtest_probe(c, target, SIDE_CANDIDATE, arena);
}

static void
wake(struct backtest *c, struct backtest_target *target)
{
	uint64_t decisions = (c->n_evaluated_bystanders + 1) * backtest_count_ticks(c);

	if (c->options.bystander_decisions != 0 && decisions > c->options.bystander_decisions) {
		target->mode = BACKTEST_CLAIMING;
		(void)snprintf(target->pending.reason, sizeof(target->pending.reason),
		    "its part of a budget differs");
		return;
	}
	target->mode = BACKTEST_EVALUATED;
	c->n_evaluated_bystanders++;
	if (c->coverage.from_s == 0)
		return; /* The first tick starts all targets. */
	backtest_begin_target(c, target);
	backtest_decide(c, target);
}

static bool
search(struct backtest *c)
{
	struct backtest_target *end = c->targets + c->n_targets;
	bool has_new_budget = true;

	c->next_search_s = c->tick.tick_ns / NS_PER_S + SEARCH_INTERVAL_S;
	arena_reset(c->probe_arena);
	for (struct backtest_target *t = c->targets; t < end; t++) {
		if (t->mode != BACKTEST_DORMANT && t->mode != BACKTEST_CLAIMING)
			continue;
		if (!backtest_has_time(c))
			return false;
		probe(c, t, c->probe_arena);
		if (t->mode == BACKTEST_CLAIMING)
			(void)add_budgets(c, t);
	}
	while (has_new_budget) {
		has_new_budget = false;
		for (struct backtest_target *t = c->targets; t < end; t++) {
			if (t->mode != BACKTEST_DORMANT || !shares_budget(c, t))
				continue;
			if (!backtest_has_time(c))
				return false;
			has_new_budget |= add_budgets(c, t);
			wake(c, t);
		}
	}
	return true;
}

void
backtest_find_bystanders(struct backtest *c)
{
	bool has_dormant = false;

	for (size_t i = 0; i < c->n_targets; i++)
		has_dormant |= c->targets[i].mode == BACKTEST_DORMANT;
	for (size_t i = 0; has_dormant && i < c->n_targets && backtest_has_time(c); i++) {
		if (c->targets[i].mode != BACKTEST_EVALUATED)
			continue;
		probe(c, &c->targets[i], c->claim_arena);
		(void)add_budgets(c, &c->targets[i]);
	}
	if (c->budgets.n != 0)
		(void)search(c);
	c->next_search_s = 0; /* The first tick has the recorded sizes, which floors depend on. */
}

/* The division */

/* Returns the claim of a target that wants its recorded size, and can yield no headroom. */
static struct budget_claim
recorded_claim(struct arena *arena, const struct backtest_target *target,
    const struct backtest_series *series)
{
	const struct budget_claim *probed = &series->claim;
	bool is_observed = probed->is_observed && target->observed != UINT32_MAX;
	uint32_t wanted = is_observed ? target->observed : target->recorded.replicas;
	uint32_t size = probed->is_observed ? wanted : series->replicas;
	uint32_t demand = probed->is_observed ? 0 : wanted;
	struct budget_claim claim = { .known = true,
		.memberships = arena_array(arena, probed->n_memberships,
		    sizeof(*claim.memberships)),
		.n_memberships = probed->n_memberships,
		.size = size,
		.held = size,
		.granted = size,
		.wanted = wanted,
		.reserved = wanted,
		.demand = demand,
		.work = demand,
		.safe = demand,
		.is_observed = probed->is_observed };

	for (size_t i = 0; i < claim.n_memberships; i++) {
		struct budget_membership *m = &claim.memberships[i];

		*m = probed->memberships[i];
		m->floor = probed->is_observed ? wanted : MIN(m->floor, wanted);
		m->approved = MIN(m->approved, m->floor);
	}
	return claim;
}

/* Sets the allowances of one side, and marks in `changed` the targets that get another one. */
static void
divide(struct backtest *c, enum difference_side side, bool changed[])
{
	struct arena *arena = c->claim_arena;
	struct budget_division division = { .arena = arena };
	struct budget_member **members = arena_array(arena, c->n_targets, sizeof(*members));

	for (size_t i = 0; i < c->n_targets; i++) {
		struct backtest_target *target = &c->targets[i];
		struct backtest_series *series = target_side(target, side);
		struct budget_claim claim = { .known = false };

		if (target->mode == BACKTEST_EVALUATED)
			claim = series->claim;
		else if (target->mode == BACKTEST_CLAIMING)
			claim = recorded_claim(arena, target, series);
		members[i] = budget_division_add(&division, target->key, &claim);
	}
	budget_division_run(&division);
	for (size_t i = 0; i < c->n_targets; i++) {
		struct backtest_target *target = &c->targets[i];
		struct backtest_series *series = target_side(target, side);
		struct row_allowance allowance = { .known = false };

		if (members[i] != NULL)
			allowance = members[i]->allowance;
		if (target->mode == BACKTEST_CLAIMING) {
			series->replicas = series->wanted = target->recorded.replicas;
			if (members[i] != NULL && !members[i]->claim.is_observed)
				series->replicas = MIN(series->replicas, members[i]->allowed);
		} else if (!allowance_eq(&series->allowance, &allowance)) {
			series->allowance = allowance;
			changed[i] = true;
		}
	}
}

bool
backtest_divide_budgets(struct backtest *c)
{
	uint64_t n_evaluated = c->n_evaluated_bystanders;
	bool is_due = c->tick.tick_ns >= c->next_search_s * NS_PER_S;
	bool *changed;

	for (size_t i = 0; i < c->n_targets; i++)
		if (c->targets[i].mode == BACKTEST_EVALUATED)
			is_due |= add_budgets(c, &c->targets[i]);
	if (c->budgets.n == 0)
		return true;
	if (is_due && !search(c))
		return false;
	if (c->n_evaluated_bystanders != n_evaluated)
		backtest_refresh_subscriptions(c, c->tick.tick_ns / NS_PER_S);
	changed = arena_zalloc(c->claim_arena, c->n_targets * sizeof(*changed));
	divide(c, SIDE_BASELINE, changed);
	divide(c, SIDE_CANDIDATE, changed);
	for (size_t i = 0; i < c->n_targets; i++) {
		if (!changed[i])
			continue;
		if (!backtest_has_time(c))
			return false;
		driver_undo(&c->targets[i].baseline.driver);
		driver_undo(&c->targets[i].candidate.driver);
		backtest_decide(c, &c->targets[i]);
	}
	return true;
}
