/* Decides the next tick on both sides of a change, in the order of the evaluator: each target
 * makes its claim, the budgets are divided, and a member that gets less is decided again. */
#include "api/row/scaling_spec.h"
#include "base/region_key.h"
#include "controller/dry_run/findings.h"
#include "controller/dry_run/plan/effects_internal.h"
#include "controller/dry_run/process/host.h"
#include "controller/dry_run/rule_probe.h"

static bool
has_time(const struct effects *effects)
{
	return clock_mono_ns() < effects->deadline_ns;
}

static void
list_new_rules(struct effects *effects, const struct policy_active versions[SIDES])
{
	const struct rule_set *before = policy_rule_set(versions[BEFORE].policy);
	const struct rule_set *after = policy_rule_set(versions[AFTER].policy);

	for (size_t i = 0; i < after->rules.n; i++) {
		struct rule *rule = &after->rules.items[i];
		const enum scope_level level = rule->origin.level;
		struct str position;
		bool is_old = policy_layer(versions[BEFORE].policy, level) ==
		    policy_layer(versions[AFTER].policy, level);

		if (is_old || rule->objects != RULE_FOR_TARGETS)
			continue;
		position = str_from_c(rule_origin_text(effects->scratch, &rule->origin));
		is_old = map_has(&effects->new_rules, position);
		for (size_t k = 0; !is_old && k < before->rules.n; k++)
			is_old = rule_is_same(&before->rules.items[k], rule);
		if (!is_old)
			map_put(&effects->new_rules, str_copy(effects->arena, position), rule);
	}
}

static void
cross_off_rules(struct effects *effects, const struct rule_results *rules)
{
	for (size_t i = 0; i < rules->matches.n; i++) {
		const struct str position = str_from_c(rule_origin_text(effects->scratch,
		    &rules->matches.items[i].origin));

		if (map_get(&effects->new_rules, position) != NULL)
			map_put(&effects->new_rules, str_copy(effects->arena, position), NULL);
	}
}

static const struct policy_active *
get_policies(struct effects *effects, struct str key)
{
	struct policy_active *versions = map_get(&effects->policies, region_key_scope(key));

	if (versions == NULL) {
		versions = arena_array(effects->arena, SIDES, sizeof(*versions));
		host_policies(effects->job, scope_parse(key), NULL, versions);
		list_new_rules(effects, versions);
		map_put(&effects->policies, region_key_scope(key), versions);
	}
	return versions;
}

static struct value
any_row(const struct value rows[SIDES])
{
	return rows[value_defined(rows[BEFORE]) ? BEFORE : AFTER];
}

/* One side of a target */

static struct tick_result
decide(struct effects *effects, const struct target_effect *target, int side,
    struct pipeline_shadow *shadow)
{
	const struct budget_member *member = target->sides[side].member;
	const struct pipeline_observed observed = host_observed(target->key);
	struct tick tick = *effects->tick;
	struct tick_result result;

	tick.active = get_policies(effects, target->key)[side];
	tick.shadow = shadow;
	if (shadow != NULL)
		shadow->active = tick.active;
	if (member != NULL)
		tick.allowance = member->allowance;
	pipeline_target(&tick, target->rows[side], &observed, effects->scratch, &result);
	return result;
}

/* A decision records its reason only if that or the size is new. Its first clause would name the
 * author of an edit that has not been made. */
static const char *
get_reason(struct arena *arena, const struct tick_result *result, const struct row_target *row)
{
	const char *edited = arena_printf(arena, "the target was changed by " STR_FMT ", and ",
	    STR_ARG(row->changed.user));
	struct row_proposed_decision decision;
	struct str reason;

	row_proposed_decision_read(result->row, &decision);
	reason = decision.reason.len != 0 ? decision.reason : row->reason;
	if (str_starts_with(reason, str_from_c(edited)))
		reason = str_from(reason.p + strlen(edited), reason.len - strlen(edited));
	return reason.len == 0 ? NULL : arena_strndup(arena, reason.p, reason.len);
}

/* Returns the cause of a count that the edit itself has set, which no decision names, or NULL. */
static const char *
describe_edit(struct arena *arena, const struct target_effect *target, const struct row_target *row,
    uint32_t size)
{
	const uint64_t stored = wire_u64_or(target->rows[BEFORE], "desired", size);

	if (row->override.known && row->override.from_spec)
		return "its spec pauses it";
	if (size != row->desired || size == stored)
		return NULL;
	if (size > stored)
		return size == row->spec.min ? arena_printf(arena, "the minimum is %u", size) :
					       NULL;
	return size == row->spec.max ? arena_printf(arena, "the maximum is %u", size) : NULL;
}

static void
record_decision(struct effects *effects, struct target_effect *target, int side,
    const struct tick_result *result)
{
	const struct rule_match *winner = rule_results_winner(&result->rules);
	const struct pipeline_observed observed = host_observed(target->key);
	struct size_outcome *outcome = &target->sides[side];
	struct row_target row;

	row_target_read(target->rows[side], &row);
	outcome->exists = true;
	outcome->has_size = row_size_is_usable(result->size) && !result->spec.is_unscaled &&
	    result->failure != TICK_BAD_MEMORY;
	outcome->observes = !result->spec.enforcing;
	outcome->size = result->desired;
	outcome->is_running_known = observed.known;
	outcome->running = observed.requested_known ? observed.requested : observed.replicas;
	outcome->reason = winner != NULL ?
	    NULL :
	    describe_edit(effects->arena, target, &row, result->desired);
	if (outcome->reason == NULL)
		outcome->reason = get_reason(effects->arena, result, &row);
	outcome->rule = winner == NULL ? NULL : arena_strdup(effects->arena, winner->reason);
	outcome->origin = winner == NULL ? NULL : rule_origin_text(effects->arena, &winner->origin);
}

static void
record_claim(struct effects *effects, struct size_outcome *outcome,
    const struct tick_result *result)
{
	const struct budget_claim *claim = &result->claim;

	outcome->claim = budget_claim_copy(effects->arena, claim);
	outcome->budget_origins = arena_array(effects->arena, claim->n_memberships + 1,
	    sizeof(char *));
	for (size_t i = 0; i < claim->n_memberships; i++) {
		const struct rule_match *match = budget_find_match(&result->rules,
		    &claim->memberships[i]);

		outcome->budget_origins[i] = match == NULL ?
		    NULL :
		    rule_origin_text(effects->arena, &match->origin);
	}
}

/* Decides one side as if its budgets had room. */
static struct tick_result
evaluate_side(struct effects *effects, struct target_effect *target, int side)
{
	struct size_outcome *outcome = &target->sides[side];
	struct pipeline_shadow shadow = { 0 };
	struct tick_result result = decide(effects, target, side, NULL);

	record_decision(effects, target, side, &result);
	record_claim(effects, outcome, &result);
	outcome->settled = result.desired;
	/* Only a guard or a limit can have delayed the size. */
	if (result.proposed != result.desired && result.failure == TICK_OK &&
	    !result.spec.overridden)
		(void)decide(effects, target, side, &shadow);
	if (shadow.evaluated)
		outcome->settled = shadow.active_result.settled;
	outcome->needed = outcome->settled;
	return result;
}

/* What a plan cannot tell */

/* Returns true if the spec takes some metric from another source than before. */
static bool
has_new_source(const struct row_target_spec *before, const struct row_target_spec *after,
    struct arena *arena)
{
	struct metric_entry entry, old;

	if (!str_eq(before->histogram, after->histogram))
		return true;
	for (uint32_t i = 0; metric_entry_at(after->metrics, i, &entry); i++) {
		const struct str name = metric_entry_name(arena, &entry);
		bool is_known = entry.from == METRIC_FROM_AGENTS;

		for (uint32_t k = 0; !is_known && metric_entry_at(before->metrics, k, &old); k++)
			is_known = str_eq(metric_entry_name(arena, &old), name) &&
			    old.from == entry.from && value_eq(old.source, entry.source);
		if (!is_known)
			return true;
	}
	return false;
}

static const struct catalog_bundle *
find_rollout(const struct dry_run_job *job, struct str key)
{
	for (size_t i = 0; i < job->rollouts.list.n; i++) {
		const struct catalog_bundle *rollout = &job->rollouts.list.items[i];
		const struct catalog_bundle *before = catalog_find_bundle(&job->catalogs[BEFORE],
		    rollout->scope);
		const struct catalog_bundle *after = catalog_find_bundle(&job->catalogs[AFTER],
		    rollout->scope);
		/* A new bundle ends the rollout. */
		const bool ends = before == NULL || after == NULL ?
		    before != after :
		    before->activation != after->activation;

		if (!ends && scope_contains(rollout->scope, scope_parse(key)))
			return rollout;
	}
	return NULL;
}

/* Returns why the size after the change may not be its lasting effect, or NULL. */
static const char *
find_doubt(const struct effects *effects, const struct target_effect *target,
    const struct tick_result *after)
{
	const bool is_touched = target->has_new_limit ||
	    !value_eq(target->rows[BEFORE], target->rows[AFTER]);
	struct row_target rows[SIDES];

	for (int side = 0; side < SIDES; side++)
		row_target_read(target->rows[side], &rows[side]);
	if (after->spec.is_unscaled)
		return NULL;
	if (!rows[BEFORE].known)
		return "it is new, so its need and its running size are not known yet";
	if (rows[AFTER].stop.known)
		return is_touched ? "an emergency stop keeps its size, so the effect comes later" :
				    NULL;
	if (rows[AFTER].override.known && !rows[AFTER].override.from_spec)
		return is_touched && rows[AFTER].desired == rows[BEFORE].desired ?
		    "an override keeps its size, so the effect comes later" :
		    NULL;
	if (!target->sides[AFTER].has_size)
		return pipeline_size_text(after->size);
	if (after->rules.failures.n != 0 || after->failure > TICK_UNDEFINED)
		return "its rules or its policy fail";
	if (!value_eq(wire_get(rows[BEFORE].spec.raw, "actuator"),
		wire_get(rows[AFTER].spec.raw, "actuator")))
		return "it has another actuator, and is scaled only if an agent matches that";
	if (has_new_source(&rows[BEFORE].spec, &rows[AFTER].spec, effects->scratch))
		return "it has a new source of metrics, which is read only after the change";
	if (after->evidence.missing_metrics != NULL)
		return arena_printf(effects->scratch, "it lacks metrics (%s)",
		    after->evidence.missing_metrics);
	if (after->spec.needs_metrics && after->failure == TICK_UNDEFINED)
		return "it has no metrics, so only its limits are known";
	return NULL;
}

/* Targets */

static void
begin_target(struct effects *effects, const struct target_effect *target)
{
	arena_reset(effects->scratch);
	effects->tick->tick_ns = host_tick_ns(wire_i64_or(any_row(target->rows), "tick", 0));
}

static void
evaluate_target(struct effects *effects, struct target_effect *target)
{
	struct rule_results rules[SIDES] = { 0 };
	struct tick_result result;
	const char *doubt;

	begin_target(effects, target);
	for (int side = 0; side < SIDES; side++) {
		if (!value_defined(target->rows[side]))
			continue;
		result = evaluate_side(effects, target, side);
		rules[side] = result.rules;
	}
	target->is_evaluated = true;
	effects->n_evaluated++;
	if (!value_defined(target->rows[AFTER]))
		return;
	cross_off_rules(effects, &rules[AFTER]);
	target->has_new_limit = effects_compare_limits(effects, target->key, rules);
	doubt = find_doubt(effects, target, &result);
	if (doubt != NULL)
		effects_add_unjudged(effects, target->key, "%s", doubt);
}

/* A target for which there is no time counts with its stored claim. */
static void
add_target(struct effects *effects, const struct dry_run_rows *rows)
{
	struct target_effect target = { value_str(wire_get(any_row(rows->sides), "key")),
		{ rows->sides[BEFORE], rows->sides[AFTER] } };

	if (has_time(effects))
		evaluate_target(effects, &target);
	for (int side = 0; !target.is_evaluated && side < SIDES; side++) {
		struct row_target row;

		row_target_read(rows->sides[side], &row);
		target.sides[side].claim = budget_claim_read(effects->arena, &row);
	}
	avec_push(effects->arena, &effects->targets, target);
}

/* Budgets */

/* Returns the claim once the target's guards have let it reach its need. */
static struct budget_claim
settled_claim(const struct size_outcome *outcome)
{
	struct budget_claim claim = outcome->claim;
	uint32_t *const parts[] = { &claim.demand, &claim.work, &claim.safe, &claim.reserved };
	const uint32_t needed = outcome->needed;

	if (!outcome->exists || claim.is_observed || claim.wanted == needed)
		return claim;
	for (size_t i = 0; i < ARRAY_LEN(parts); i++)
		*parts[i] = *parts[i] == claim.wanted ? needed : MIN(*parts[i], needed);
	claim.wanted = needed;
	claim.held = claim.size = MIN(claim.size, needed);
	claim.granted = MIN(claim.granted, claim.size);
	return claim;
}

/* The second division gives the room that one member frees later to those that wait for it. */
static void
divide_budgets(struct effects *effects, int side)
{
	struct budget_division now = { .arena = effects->arena }, later = now;

	for (size_t i = 0; i < effects->targets.n; i++) {
		const struct str key = effects->targets.items[i].key;
		struct size_outcome *outcome = &effects->targets.items[i].sides[side];
		const struct budget_claim settled = settled_claim(outcome);

		outcome->member = budget_division_add(&now, key, &outcome->claim);
		outcome->later = budget_division_add(&later, key, &settled);
	}
	budget_division_run(&now);
	budget_division_run(&later);
}

/* Returns true for a target that the change reaches only through a budget. */
static bool
is_bystander(const struct target_effect *target)
{
	const struct budget_member *before = target->sides[BEFORE].member;
	const struct budget_member *after = target->sides[AFTER].member;

	if (target->is_evaluated || before == NULL || after == NULL)
		return false;
	return before->allowed != after->allowed ||
	    target->sides[BEFORE].later->entitled != target->sides[AFTER].later->entitled;
}

static void
apply_allowances(struct effects *effects, struct target_effect *target)
{
	const bool is_new = is_bystander(target) && value_defined(target->rows[BEFORE]);

	if (is_new && !has_time(effects))
		effects_add_unjudged(effects, target->key,
		    "a budget changes its size, but the time ran out");
	if (is_new ? !has_time(effects) : !target->is_evaluated)
		return;
	begin_target(effects, target);
	for (int side = 0; side < SIDES; side++) {
		struct size_outcome *outcome = &target->sides[side];
		const struct budget_member *member = outcome->member;

		if (member == NULL)
			continue;
		if (is_new || member->allowance.known) {
			const struct tick_result result = decide(effects, target, side, NULL);

			record_decision(effects, target, side, &result);
		}
		if (is_new)
			outcome->needed = member->claim.wanted;
		outcome->settled = member->claim.is_observed ? outcome->needed :
							       outcome->later->entitled;
	}
	target->is_evaluated = true;
}

/* Circuits */

/* A circuit in observe mode rejects no call, whatever its verdict. */
static const char *
in_mode(struct arena *arena, struct value row, const char *verdict)
{
	if (!value_eq(wire_get(wire_get(row, "spec"), "mode"), value_string_c("observe")))
		return verdict;
	return strcmp(verdict, "closed") == 0 ?
	    "closed (observe mode)" :
	    arena_printf(arena, "closed (observe mode; it would be %s)", verdict);
}

static void
add_circuit(struct effects *effects, const struct dry_run_rows *rows)
{
	const struct str key = value_str(wire_get(any_row(rows->sides), "key"));
	const bool exists[SIDES] = { value_defined(rows->sides[BEFORE]),
		value_defined(rows->sides[AFTER]) };
	struct dry_run_object circuit = { ROW_CIRCUIT, .versions = get_policies(effects, key) };
	struct arena *arena = effects->arena;
	const char *results[SIDES], *settings;

	for (int side = 0; side < SIDES; side++)
		circuit.rows[side] = exists[side] ? rows->sides[side] : any_row(rows->sides);
	arena_reset(effects->scratch);
	settings = dry_run_describe_circuit(effects->job, effects->tick, &circuit, effects->scratch,
	    results);
	effects->n_evaluated++;
	for (int side = 0; side < SIDES; side++)
		results[side] = in_mode(effects->scratch, circuit.rows[side], results[side]);
	if (exists[BEFORE] && exists[AFTER] && settings[0] == '\0' &&
	    strcmp(results[BEFORE], results[AFTER]) == 0)
		return;
	avec_push(arena, &effects->circuits,
	    value_copy(arena,
		OBJECT(effects->scratch, { "key", value_string(key) },
		    { "before", exists[BEFORE] ? value_string_c(results[BEFORE]) : VALUE_UNDEF },
		    { "after", exists[AFTER] ? value_string_c(results[AFTER]) : VALUE_UNDEF },
		    { "settings", row_text(str_from_c(settings)) })));
}

/* All objects */

static void
note_gaps(struct effects *effects)
{
	const struct dry_run_job *job = effects->job;
	const size_t n = job->rows[ROW_TARGET].n + job->rows[ROW_CIRCUIT].n;
	const struct catalog_bundle *rollout = NULL;
	const struct map_entry *entry;

	for (size_t i = 0; rollout == NULL && i < job->rows[ROW_TARGET].n; i++)
		rollout = find_rollout(job, effects->targets.items[i].key);
	if (rollout != NULL)
		effects_add_unjudged(effects, STR(""),
		    "%s has a rollout, and the sizes are those under its active version",
		    scope_describe(effects->arena, rollout->scope));
	for (size_t i = 0;
	    effects->n_evaluated == n && (entry = map_next(&effects->new_rules, &i)) != NULL;) {
		const struct rule *rule = entry->data;

		if (rule != NULL)
			effects_add_unjudged(effects, STR(""),
			    "the new rule %s matches no target now",
			    rule_describe(effects->arena, rule, NULL));
	}
	if (effects->n_evaluated < n)
		effects_add_unjudged(effects, STR(""),
		    "the time ran out after %zu of %zu objects: raise --timeout",
		    effects->n_evaluated, n);
}

struct value
plan_effects_find(const struct dry_run_job *job, struct tick *tick, struct arena *arena)
{
	struct effects effects = { job, tick, arena, arena_new(),
		clock_mono_ns() + (int64_t)job->work_ms * NS_PER_MS };

	for (size_t i = 0; i < job->rows[ROW_TARGET].n; i++)
		add_target(&effects, &job->rows[ROW_TARGET].items[i]);
	for (size_t i = 0; i < job->peers.list.n; i++) {
		const struct budget_peer *peer = &job->peers.list.items[i];

		avec_push(arena, &effects.targets,
		    ((struct target_effect){ peer->key, { peer->row, peer->row },
			.sides = { { .claim = peer->claim }, { .claim = peer->claim } } }));
	}
	for (int side = 0; side < SIDES; side++)
		divide_budgets(&effects, side);
	for (size_t i = 0; i < effects.targets.n; i++)
		apply_allowances(&effects, &effects.targets.items[i]);
	for (size_t i = 0; i < job->rows[ROW_CIRCUIT].n && has_time(&effects); i++)
		add_circuit(&effects, &job->rows[ROW_CIRCUIT].items[i]);
	note_gaps(&effects);
	return effects_report(&effects);
}
