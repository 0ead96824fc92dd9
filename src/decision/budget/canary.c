/* Gives a target in a canary the budgets of the active version. */
#include "decision/budget/canary.h"

#include "decision/budget/member.h"
#include "decision/limits/limits.h"
#include "decision/need/need.h"

/* Returns the target's claim under `policy`, and the matches of its rules in *ret_rules. */
static struct budget_claim
evaluate_claim(const struct target_ctx *d, const struct policy *policy,
    struct rule_results *ret_rules)
{
	struct scale_memory memory = *d->memory;
	struct tick tick = *d->object.tick;
	struct target_ctx active = *d;
	struct rego_timer timer = namespace_timer();

	tick.active = policy_as_active(policy);
	/* A budget can read input.need, which includes the headroom. */
	tick.ignored_rules |= ~(RULE_BIT(RULE_BUDGET) | RULE_BIT(RULE_HEADROOM));
	active.object.tick = &tick;
	active.object.timer = &timer;
	active.memory = &memory;
	active.in.ctx = &active;
	active.in.n_rules = 0;
	target_evaluate_rules(&active);
	target_set_budget_limit(&active);
	*ret_rules = active.rules;
	return active.claim;
}

/* Without the rules, the package stands for the file. */
static struct rule_match
match_of_membership(const struct target_ctx *d, const struct rule_results *rules,
    const struct budget_membership *m)
{
	const struct policy_layer *layer = policy_layer(d->object.tick->active.policy, m->level);
	const struct rule_match *known = budget_find_match(rules, m);
	const char *package = arena_strndup(d->object.arena, m->package.p, m->package.len);
	struct rule_match match = { .kind = RULE_BUDGET,
		.origin = { package, package, 0, m->level, layer == NULL ? "" : layer->name },
		.rule = RULE_FOREIGN,
		.reason = arena_strndup(d->object.arena, m->reason.p, m->reason.len),
		.value = (double)m->terms.max / BUDGET_UNIT,
		.budget = m->terms };

	if (known != NULL)
		match.origin = known->origin;
	return match;
}

static void
replace_matches(struct target_ctx *d, const struct rule_results *active)
{
	size_t n = 0;

	for (size_t i = 0; i < d->rules.matches.n; i++)
		if (d->rules.matches.items[i].kind != RULE_BUDGET)
			d->rules.matches.items[n++] = d->rules.matches.items[i];
	d->rules.matches.n = n;
	for (size_t i = 0; i < d->given.n_memberships; i++)
		if (d->given.memberships[i].source != ROW_TERMS_KEPT)
			avec_push(d->object.arena, &d->rules.matches,
			    match_of_membership(d, active, &d->given.memberships[i]));
}

void
target_take_active_budgets(struct target_ctx *d)
{
	const struct tick *tick = d->object.tick;
	const struct budget_source *source = &tick->budgets;
	struct arena *arena = d->object.arena;
	struct rule_results active = { 0 };

	d->given = (struct budget_claim){ .known = false };
	if (!source->is_other_version)
		return;
	if (value_defined(source->memberships)) {
		d->given = budget_claim_parse(arena,
		    ROW_WRITE(arena, claim, .budgets = source->memberships));
		d->given.granted = SCALE_REPLICAS_MAX;
	} else if (source->policy != tick->active.policy) {
		d->given = evaluate_claim(d, source->policy, &active);
	} else {
		return; /* The shadow of a target in the canary is the active version itself. */
	}
	/* The floors are the candidate's, and limit.c computes them. */
	for (size_t i = 0; i < d->given.n_memberships; i++)
		d->given.memberships[i].floor = d->given.memberships[i].approved = 0;
	replace_matches(d, &active);
}
