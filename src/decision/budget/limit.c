/* Turns the `budget` rules that match a target into its claim, and its allowance into a limit.
 *
 * Missing data must neither free a member from its budget nor remove a replica. A member whose
 * rule fails or loses a metric therefore keeps its last terms and its size. */
#include "decision/evidence/evidence.h"
#include "decision/budget/member.h"
#include "decision/limits/limits.h"

enum {
	/* An agent repeats a failure every 10 s, so an older report is from a lost node. */
	RUN_REPORT_S_MAX = 45,
	/* A shorter failure may be a restart of the platform's API, which is no reason to give up
	 * any replicas. */
	LASTING_FAILURE_S = 20,
};

/* Memberships */

static bool
may_define(const struct rule *rule, const struct budget_membership *m)
{
	/* A rule without a constant reason computes it. */
	bool may_have_reason = rule->reason.len == 0 || str_eq(rule->reason, m->reason);

	return rule->kind == RULE_BUDGET && may_have_reason && rule->origin.level == m->level &&
	    str_eq_c(m->package, rule->origin.package);
}

static bool
has_failed(struct target_ctx *d, const struct budget_membership *m)
{
	const struct policy_layer *layer = policy_layer(d->object.tick->active.policy, m->level);
	const struct rule_set *set = policy_rule_set(d->object.tick->active.policy);

	for (size_t i = 0; i < set->rules.n; i++) {
		const struct rule *rule = &set->rules.items[i];

		if (may_define(rule, m) &&
		    (rule_results_has_failed(&d->rules, &rule->origin) ||
			object_add_builtin_failure(&d->object, rule, d->need.input, &d->rules)))
			return true;
	}
	return layer != NULL && layer->error != NULL;
}

/* Returns true if a rule that can give the membership reads a metric that has a gap. */
static bool
lacks_metric(const struct target_ctx *d, const struct budget_membership *m)
{
	const struct rule_set *set = policy_rule_set(d->object.tick->active.policy);

	for (size_t i = 0; i < set->rules.n; i++) {
		const struct rule *rule = &set->rules.items[i];

		for (size_t k = 0; k < rule->metrics.names.n && may_define(rule, m); k++) {
			struct str name = rule->metrics.names.items[k];

			if (!target_metric_was_removed(d, name) &&
			    target_metric_gap(d, name) != NULL)
				return true;
		}
	}
	return false;
}

static struct budget_membership
membership_of_match(const struct target_ctx *d, const struct budget_claim *previous,
    const struct rule_match *match)
{
	struct budget_membership m = { .level = match->origin.level,
		.package = str_from_c(match->origin.package),
		.reason = str_from_c(match->reason),
		.terms = match->budget };
	const struct budget_membership *before;

	if (target_rule_gap(d, match) == NULL)
		return m;
	before = budget_claim_find(previous, &m);
	m.source = ROW_TERMS_PARTIAL;
	if (before != NULL && before->source != ROW_TERMS_PARTIAL && lacks_metric(d, before)) {
		m.source = ROW_TERMS_KEPT;
		m.terms = before->terms;
	}
	return m;
}

/* Adds the memberships of one layer: those that its rules give now, and those that they can neither
 * confirm nor end. */
static void
add_memberships(struct target_ctx *d, const struct budget_claim *previous, enum scope_level level)
{
	struct budget_claim *claim = &d->claim;
	size_t first = claim->n_memberships;

	if (d->given.known) {
		for (size_t i = 0; i < d->given.n_memberships; i++)
			if (d->given.memberships[i].level == level)
				claim->memberships[claim->n_memberships++] =
				    d->given.memberships[i];
		return;
	}
	for (size_t i = 0; i < d->rules.matches.n; i++) {
		const struct rule_match *match = &d->rules.matches.items[i];

		if (match->kind == RULE_BUDGET && match->origin.level == level)
			claim->memberships[claim->n_memberships++] = membership_of_match(d,
			    previous, match);
	}
	for (size_t i = 0; i < previous->n_memberships; i++) {
		struct budget_membership m = previous->memberships[i];

		if (m.level != level || budget_claim_find(claim, &m) != NULL ||
		    claim->n_memberships - first >= RULE_BUDGETS_MAX)
			continue;
		if (has_failed(d, &m) || (m.source != ROW_TERMS_PARTIAL && lacks_metric(d, &m))) {
			m.source = ROW_TERMS_KEPT;
			claim->memberships[claim->n_memberships++] = m;
		}
	}
}

/* Sizes */

static bool
is_scaling_failing(const struct target_ctx *d)
{
	return d->last_run.has_failed &&
	    d->last_run.at_ns >= d->in.tick_ns - RUN_REPORT_S_MAX * NS_PER_S;
}

/* Returns true if replicas that Regent has removed may still run, although none is observed. They
 * stop counting when the actuator has removed them, or when its node is lost. */
static bool
may_have_unobserved_replicas(const struct target_ctx *d)
{
	const struct scale_input *in = &d->in;
	bool is_applied = d->last_run.at_ns != 0 && d->last_run.desired == in->desired;
	bool is_recent = in->tick_ns - d->memory->scaled_ns < d->settings.observed_s * NS_PER_S;

	if (in->observed_known || !d->object.target->spec.actuator.known)
		return false;
	/* A controller that has only just started may not have heard from the actuator yet. */
	if (is_scaling_failing(d) || (!in->evidence.warm && d->last_run.at_ns == 0))
		return true;
	return is_recent && !is_applied;
}

/* Notes an actuator that keeps failing, and the replicas that it has not started. */
static void
read_failure(struct target_ctx *d, const struct budget_claim *previous)
{
	const struct scale_input *in = &d->in;
	struct budget_claim *claim = &d->claim;

	if (previous->failed_ns > in->tick_ns - BUDGET_PREEMPTION_PAUSE_S * NS_PER_S)
		claim->failed_ns = previous->failed_ns;
	if (!is_scaling_failing(d) || d->last_run.failing_s < LASTING_FAILURE_S)
		return;
	claim->failed_ns = in->tick_ns;
	if (in->observed_known)
		claim->unapplied = claim->size - MIN(claim->size, in->existing);
}

static void
read_sizes(struct target_ctx *d, const struct budget_claim *previous)
{
	const struct scale_input *in = &d->in;
	struct budget_claim *claim = &d->claim;
	uint32_t requested = in->requested_known ? in->requested : in->existing;
	bool is_new = d->is_first_observation || row_size_is_placeholder(d->before.size) ||
	    (d->object.changed->known && !d->object.decided->known);

	claim->is_observed = in->observe;
	claim->size = in->observe ? requested : in->desired;
	claim->held = clamp_replicas((uint64_t)MAX(claim->size, MAX(in->existing, requested)) +
	    d->stopping);
	if (may_have_unobserved_replicas(d)) {
		claim->size = in->observe ? previous->size : claim->size;
		claim->held = MAX(claim->held, previous->held);
	}
	claim->initial = is_new || previous->is_observed ? claim->size :
							   MIN(previous->initial, claim->size);
	if (previous->n_memberships != 0)
		claim->granted = previous->granted;
	else if (!is_new) /* The budget is new, and finds the target running. */
		claim->granted = claim->size;
}

/* Returns true if the latest spec is from someone with the role for `level`. */
static bool
has_role(const struct target_ctx *d, enum scope_level level)
{
	return !d->object.changed->known || d->object.target->author_level >= (uint64_t)level;
}

/* A team's label, parameter or metric can make its target join a budget, or raise its weight. The
 * budget has then granted only the amount that the target used before. */
static void
limit_granted(struct target_ctx *d, const struct budget_claim *previous,
    const struct budget_membership *m)
{
	const struct budget_membership *before = budget_claim_find(previous, m);
	const struct rule_match *match;
	bool is_edited;
	double replicas;

	if (m->level == LEVEL_NAMESPACE ||
	    (before != NULL && before->terms.weight >= m->terms.weight))
		return;
	match = budget_find_match(&d->rules, m);
	is_edited = d->object.changed->time >= d->object.target->tick && !has_role(d, m->level);
	if (!is_edited && (match == NULL || target_rule_metrics(d, match)->names.n == 0))
		return;
	replicas = before == NULL ?
	    0 :
	    (double)previous->granted * (double)before->terms.weight / (double)m->terms.weight;
	d->claim.granted = MIN(d->claim.granted, (uint32_t)replicas);
}

/* Floors */

/* Returns the replicas that someone else has fixed, or with which the target began. */
static uint32_t
protected_size(const struct target_ctx *d)
{
	const struct scale_input *in = &d->in;

	if (in->override != NULL)
		return SCALE_REPLICAS_MAX;
	/* A reduction of an unusable size would publish a count that no observation supports. */
	if (in->observe || !row_size_is_usable(d->size))
		return d->claim.size;
	return d->claim.initial;
}

/* Returns the size that someone with the role for `level` has stated, in an override or a spec. A
 * pause states no size, so it approves none. */
static uint32_t
stated_size(const struct target_ctx *d, enum scope_level level)
{
	const struct row_override *override = &d->object.target->override;
	uint64_t replicas = d->object.target->spec.replicas;
	bool is_approved = override->from_spec ? has_role(d, level) :
						 override->author_level >= (uint64_t)level;

	if (d->in.override != NULL && override->kind == ROW_OVERRIDE_SET && is_approved)
		return SCALE_REPLICAS_MAX;
	if (!has_role(d, level))
		return 0;
	return MAX(d->min,
	    replicas == UINT64_MAX ? 0 : MIN(clamp_replicas(replicas), d->claim.initial));
}

/* Returns the size to which a rollback of a bundle of `level`, or of an outer one, returns the
 * target. A rollback is the latest activation of its layer, and has its revision. */
static uint32_t
restored_size(const struct target_ctx *d, enum scope_level level)
{
	const struct scale_input *in = &d->in;

	for (int i = (int)level; i < SCOPE_LEVELS && in->activation == in->restore.revision; i++) {
		const struct policy_layer *layer = policy_layer(d->object.tick->active.policy,
		    (enum scope_level)i);

		if (layer != NULL && layer->activation == in->restore.revision)
			return in->restore.replicas;
	}
	return 0;
}

static void
set_floor(const struct target_ctx *d, struct budget_membership *m)
{
	const struct scale_input *in = &d->in;
	uint32_t last_replica = MIN(d->claim.size, 1U), of_rules = 0;

	for (size_t i = 0; i < in->n_rules; i++) {
		const struct scale_rule *rule = &in->rules[i];

		if (rule->match == NULL || rule->match->origin.level < m->level)
			continue;
		of_rules = size_range_clamp(limits_rule_range(in, rule), of_rules);
		if (rule->source == SCALE_LIMIT_AT_LEAST && target_rule_gap(d, rule->match) == NULL)
			m->approved = MAX(m->approved, rule->replicas);
	}
	m->approved = MIN(m->approved, of_rules);
	m->floor = MAX(MAX(of_rules, in->min), MAX(last_replica, protected_size(d)));
	m->floor = MAX(m->floor, restored_size(d, m->level));
	m->approved = MAX(m->approved, restored_size(d, m->level));
	/* A rule of this scope that cannot be evaluated may have been a floor. */
	if (m->source != ROW_TERMS_CURRENT || (int)m->level < d->n_doubtful_levels)
		m->floor = MAX(m->floor, d->claim.size);
	if (m->level == LEVEL_NAMESPACE)
		m->approved = m->floor;
	else if (in->observe)
		m->approved = 0;
	else
		m->approved = MAX(m->approved, stated_size(d, m->level));
}

/* The limit */

/* Returns the most replicas that a budget allows, even if its other members need nothing. */
static uint32_t
own_ceiling(const struct target_ctx *d, const struct budget_membership *m)
{
	uint32_t ceiling = clamp_replicas((uint64_t)(m->terms.max / m->terms.weight));

	/* A target at zero may need its first replica to get its metrics back. */
	if (m->source == ROW_TERMS_KEPT)
		ceiling = MIN(ceiling, MAX(d->claim.size, 1U));
	return MAX(ceiling, m->floor);
}

/* Gives the guards the lower of the allowance and the lowest own ceiling. */
static void
set_limit(struct target_ctx *d)
{
	const struct row_allowance *allowance = &d->object.tick->allowance;
	const struct budget_claim *claim = &d->claim;
	const struct budget_membership *limiting = NULL;
	uint32_t replicas = SCALE_REPLICAS_MAX, kept = claim->size;

	for (size_t i = 0; i < claim->n_memberships; i++) {
		const struct budget_membership *m = &claim->memberships[i];

		kept = MIN(kept, m->floor);
		if (own_ceiling(d, m) < replicas) {
			limiting = m;
			replicas = own_ceiling(d, m);
		}
	}
	d->claim.wanted = replicas;
	if (allowance->known && allowance->replicas < replicas &&
	    allowance->budget < claim->n_memberships) {
		limiting = &claim->memberships[allowance->budget];
		/* The allowance may be that of the last tick, and a floor may have risen since. */
		replicas = MIN(MAX(MAX((uint32_t)allowance->replicas, kept), d->in.min), replicas);
	}
	if (limiting == NULL)
		return;
	d->in.budget = (struct scale_rule){ .source = SCALE_LIMIT_BUDGET, .replicas = replicas };
	if (limiting->source == ROW_TERMS_KEPT) {
		d->in.budget.reason = arena_printf(d->object.arena,
		    "the rule of the budget %s fails or lacks a metric, so no replica is added",
		    budget_text(d->object.arena, &d->rules, limiting));
		return;
	}
	d->in.budget.match = budget_find_match(&d->rules, limiting);
	d->in.budget.reason = rule_match_text(d->object.arena, d->in.budget.match);
}

void
target_set_budget_limit(struct target_ctx *d)
{
	struct budget_claim previous = budget_claim_parse(d->object.arena, d->before.claim);
	size_t capacity = previous.n_memberships + d->given.n_memberships;

	d->claim = (struct budget_claim){ .known = true };
	d->in.budget = (struct scale_rule){ .reason = NULL };
	for (size_t i = 0; i < d->rules.matches.n; i++)
		capacity += d->rules.matches.items[i].kind == RULE_BUDGET;
	if (capacity == 0)
		return;
	d->claim.memberships = arena_array(d->object.arena, capacity,
	    sizeof(*d->claim.memberships));
	for (int level = LEVEL_GLOBAL; level >= LEVEL_NAMESPACE; level--)
		add_memberships(d, &previous, (enum scope_level)level);
	read_sizes(d, &previous);
	read_failure(d, &previous);
	if (d->given.known)
		d->claim.granted = MIN(d->claim.granted, d->given.granted);
	target_track_unready(d, &previous);
	target_begin_work(d, &previous);
	for (size_t i = 0; i < d->claim.n_memberships; i++) {
		limit_granted(d, &previous, &d->claim.memberships[i]);
		set_floor(d, &d->claim.memberships[i]);
	}
	if (!d->claim.is_observed)
		set_limit(d);
}

/* Completing the claim */

/* Returns false if the target must not take replicas from another member: it could not use them,
 * or it wants them only because of an override or of missing data. */
static bool
may_preempt(const struct target_ctx *d, const struct scale_decision *decision)
{
	const struct scale_step *raise = &decision->raise;

	for (size_t i = 0; i < d->claim.n_memberships; i++)
		if (d->claim.memberships[i].source != ROW_TERMS_CURRENT)
			return false;
	if (d->in.observe || d->in.override != NULL)
		return false;
	if (decision->stuck || d->has_lost_observer || d->claim.failed_ns != 0)
		return false;
	if (raise->rule != NULL && raise->rule->match != NULL)
		return target_rule_gap(d, raise->rule->match) == NULL;
	return raise->name == NULL ||
	    strcmp(raise->name, scale_limit_name(SCALE_LIMIT_FALLBACK)) != 0;
}

void
target_complete_claim(struct target_ctx *d, const struct scale_decision *decision)
{
	struct budget_claim *claim = &d->claim;

	if (claim->n_memberships == 0)
		return;
	if (claim->is_observed)
		claim->wanted = claim->size;
	else if (d->in.override != NULL)
		claim->wanted = decision->desired;
	else
		claim->wanted = MIN(claim->wanted, decision->without_budgets);
	claim->demand = may_preempt(d, decision) ? MIN(claim->wanted, d->max) : 0;
	claim->demand = MIN(claim->demand, target_startable_replicas(d));
	target_claim_work(d);
	for (size_t i = 0; i < claim->n_memberships; i++) {
		struct budget_membership *m = &claim->memberships[i];

		m->floor = MIN(m->floor, claim->wanted);
		m->approved = MIN(m->approved, m->floor);
	}
}

struct value
target_stored_claim(const struct target_ctx *d, const struct scale_decision *decision)
{
	const struct row_allowance *allowance = &d->object.tick->allowance;
	struct budget_claim claim = d->claim;

	if (!claim.is_observed) {
		claim.held += decision->desired - MIN(decision->desired, claim.size);
		/* A platform removes unready replicas first. */
		claim.unready -= MIN(claim.unready,
		    claim.size - MIN(decision->desired, claim.size));
		claim.size = decision->desired;
	}
	claim.granted = allowance->known ? (uint32_t)MIN(allowance->granted, (uint64_t)claim.size) :
					   claim.size;
	if (claim.granted >= MIN(claim.initial, claim.size))
		claim.initial = 0;
	return budget_claim_value(d->object.arena, &claim);
}
