/* Resolves the rollout rules of a new version from the request, and from the setting and the
 * active bundle of its scope and of each outer scope. */
#include "controller/admission/staging.h"

#include "controller/replica/eval_inputs.h"
#include "decision/pipeline/pipeline.h"
#include "value/duration.h"

/* Comparing rules */

enum { CANARY_PERCENT_MAX = 50 }; /* A larger canary leaves no control group. */

static const struct staging_rule {
	const char *name;
	size_t offset;
	enum { STEP, LOWER_LIMIT, UPPER_LIMIT } kind;
	uint64_t allowed; /* An upper limit may always be raised to this. */
} protected_rules[] = {
/* clang-format off */
#define RULE(name, kind, allowed) { #name, offsetof(struct row_rollout_rules, name), kind, allowed }
#define STEP_RULE(name) { #name, offsetof(struct row_rollout_rules, name##_s), STEP, 0 }
	/* clang-format on */
	STEP_RULE(replay),
	STEP_RULE(shadow),
	STEP_RULE(canary),
	STEP_RULE(watch),
	RULE(min_calls, LOWER_LIMIT, 0),
	RULE(min_replicas_percent, LOWER_LIMIT, 0),
	RULE(max_replicas_percent, UPPER_LIMIT, 0),
	RULE(max_halved_targets_percent, UPPER_LIMIT, 0),
	RULE(max_eval_error_percent, UPPER_LIMIT, 0),
	RULE(max_affected_calls_percent, UPPER_LIMIT, 0),
	RULE(canary_percent, UPPER_LIMIT, CANARY_PERCENT_MAX),
#undef RULE
#undef STEP_RULE
};

/* Returns the rule's value in `rules`, or its default. */
static uint64_t
rule_get(const struct staging_rule *rule, struct value rules)
{
	struct row_rollout_rules row;
	uint64_t n;

	row_rollout_rules_read(rules, &row);
	memcpy(&n, (const char *)&row + rule->offset, sizeof(n));
	return n;
}

/* Returns the rule's value `n` as a user writes it, in `arena`. */
static const char *
rule_text(struct arena *arena, const struct staging_rule *rule, unsigned long long n)
{
	return rule->kind == STEP ? arena_strdup(arena, DURATION_TEXT((int64_t)n * NS_PER_S)) :
				    arena_printf(arena, "%llu", n);
}

/* Returns true if `next` disables a step of `rules`, or loosens a limit. */
static bool
rule_is_weakened(const struct staging_rule *rule, struct value rules, struct value next)
{
	uint64_t from = rule_get(rule, rules), to = rule_get(rule, next);

	if (rule->kind == STEP)
		return to == 0 && from != 0;
	return rule->kind == LOWER_LIMIT ? to < from : to > MAX(from, rule->allowed);
}

/* Returns true if `next` is weaker than `rules`, or laxer than a value that `minimums` states. */
static bool
rule_is_violated(const struct staging_rule *rule, struct value rules, struct value minimums,
    struct value next)
{
	uint64_t from = rule_get(rule, rules), to = rule_get(rule, next);
	bool is_stated = value_defined(value_get(minimums, value_string_c(rule->name)));
	bool is_laxer = rule->kind == UPPER_LIMIT ? to > from : to < from;

	return rule_is_weakened(rule, rules, next) || (is_stated && is_laxer);
}

/* Returns `rules` with the value that the rule has in `source`. */
static struct value
rule_copy(struct arena *arena, const struct staging_rule *rule, struct value source,
    struct value rules)
{
	return value_object_with(arena, rules, value_string_c(rule->name),
	    setting_value(arena, setting_find(&rollout_rule_table, rule->name),
		(int64_t)rule_get(rule, source)));
}

/* Returns the rules in force once a bundle with the rules `next` is active. It may
 * loosen a limit only as far as the default. */
static struct value
rules_inherit(struct arena *arena, struct value kept, struct value next)
{
	if (kept.tag != VALUE_OBJECT || next.tag != VALUE_OBJECT)
		return next.tag == VALUE_OBJECT ? next : kept;
	for (size_t i = 0; i < ARRAY_LEN(protected_rules); i++) {
		const struct staging_rule *rule = &protected_rules[i];

		if (rule_is_weakened(rule, kept, next) &&
		    rule_is_weakened(rule, value_object_from(NULL, 0), next))
			next = rule_copy(arena, rule, kept, next);
	}
	return next;
}

/* Returns the rules of an inner scope, made as strict as those of an outer scope. Either may be
 * undefined. The outer scope's choice of a canary is not inherited, because it may contain no
 * object of the inner scope. */
static struct value
rules_bind(struct arena *arena, struct value outer, struct value inner)
{
	if (!value_defined(outer))
		return inner;
	if (!value_defined(inner))
		return ROW_REWRITE(arena, outer, rollout_rules, .canary_objects = VALUE_NIL,
		    .canary_labels = VALUE_NIL);
	for (size_t i = 0; i < ARRAY_LEN(protected_rules); i++)
		if (rule_is_violated(&protected_rules[i], outer, outer, inner))
			inner = rule_copy(arena, &protected_rules[i], outer, inner);
	return inner;
}

/* The rules in force */

struct staging { /* What one scope itself requires. */
	struct scope scope;
	struct value setting; /* as from staging_setting() */
	struct value rules; /* undefined if it requires no staging */
	struct row_active active;
};

/* The staging of a scope, and then that of each outer scope. */
struct staging_chain {
	struct staging scopes[SCOPE_LEVELS];
	size_t n;
};

static enum err
get_row(struct state_view *view, enum state_table table, struct scope scope, struct arena *arena,
    struct row_active *row, struct diag *diag)
{
	struct value value = VALUE_UNDEF;
	enum err e = state_get_in_scope(view, table, scope, STR(""), arena, &value, diag);

	row_active_read(value, row);
	return e == ERR_NOTFOUND ? OK : e;
}

enum err
staging_setting(struct state_view *view, struct str region, struct arena *arena, struct value *ret,
    struct diag *diag)
{
	struct row_active row;
	enum err e = get_row(view, STATE_TABLE_REGION, REGION_SCOPE(region), arena, &row, diag);

	if (e == OK)
		*ret = row.staging;
	return e;
}

bool
staging_has_objects(struct state_view *view, struct scope scope, struct arena *arena)
{
	static const enum state_table tables[] = { STATE_TABLE_TARGET, STATE_TABLE_CIRCUIT };
	const struct state_list_query query = {
		.region = scope_level(scope) == LEVEL_GLOBAL ? STR("") : scope.region,
		.space = scope.namespace,
		.limit = 1,
	};
	struct value rows;

	for (size_t i = 0; i < ARRAY_LEN(tables); i++)
		if (state_list(view, tables[i], &query, arena, &rows, NULL) == OK && rows.len != 0)
			return true;
	return false;
}

static struct value
bundle_rules(struct arena *arena, const struct bundle *bundle)
{
	struct row_bundle_settings regent;
	struct row_data data;

	row_data_read(bundle->data, &data);
	row_bundle_settings_read(data.regent, &regent);
	return value_copy(arena, regent.rollout);
}

static enum err
staging_read(struct state_view *view, struct scope scope, struct arena *arena, struct staging *s,
    struct diag *diag)
{
	struct bundle bundle;
	enum err e;

	*s = (struct staging){ .scope = scope, .setting = VALUE_UNDEF, .rules = VALUE_UNDEF };
	e = get_row(view, STATE_TABLE_ACTIVE, scope, arena, &s->active, diag);
	if (e == OK && scope_level(scope) != LEVEL_NAMESPACE)
		e = staging_setting(view, scope.region, arena, &s->setting, diag);
	if (e != OK)
		return e;
	s->rules = s->setting.tag == VALUE_OBJECT ? s->setting : VALUE_UNDEF;
	if (value_defined(s->setting) || s->active.version == 0)
		return OK;
	e = stored_bundle_read(view, VIEW_KEEP, s->active.sha256, arena, &bundle, diag);
	if (e == OK)
		s->rules = rules_inherit(arena, s->active.staging, bundle_rules(arena, &bundle));
	return e;
}

static enum err
staging_read_chain(struct state_view *view, struct scope scope, struct arena *arena,
    struct staging_chain *chain, struct diag *diag)
{
	enum err e = OK;

	for (int level = (int)scope_level(scope); e == OK && level < SCOPE_LEVELS; level++)
		e = staging_read(view, scope_outer(scope, (enum scope_level)level), arena,
		    &chain->scopes[chain->n++], diag);
	return e;
}

/* Returns the region's name as a shell needs it. */
static struct str
quoted_region(struct scope scope)
{
	return scope_level(scope) == LEVEL_GLOBAL ? STR("'*'") : scope.region;
}

enum err
staging_check_delete(struct state_view *view, struct scope scope, struct arena *arena,
    struct diag *diag)
{
	struct staging s;
	enum err e;

	if (scope_level(scope) == LEVEL_NAMESPACE || !staging_has_objects(view, scope, arena))
		return OK;
	e = staging_read(view, scope, arena, &s, diag);
	if (e != OK || s.active.version == 0 || !value_defined(s.rules))
		return e;
	return err_set(diag, ERR_REFUSED,
	    "cannot delete the active bundle: %s requires staging; an admin can run `regent "
	    "cluster region set " STR_FMT " --staging off`",
	    scope_describe(arena, scope), STR_ARG(quoted_region(scope)));
}

/* Planning */

/* Checks the rules of a rollout against what one scope requires. Every value that an outer scope
 * states is a minimum. Within the scope itself, only the values of its setting are. */
static enum err
check_overrides(const struct staging *s, bool is_outer, struct value rules, struct arena *arena,
    struct diag *diag)
{
	for (size_t i = 0; value_defined(s->rules) && i < ARRAY_LEN(protected_rules); i++) {
		const struct staging_rule *rule = &protected_rules[i];

		if (rule_is_violated(rule, s->rules, is_outer ? s->rules : s->setting, rules))
			return err_set(diag, ERR_REFUSED,
			    "cannot change %s from %s to %s: that weakens the staging of %s; use "
			    "`regent rollout promote` for one version, or %s",
			    rule->name, rule_text(arena, rule, rule_get(rule, s->rules)),
			    rule_text(arena, rule, rule_get(rule, rules)),
			    scope_describe(arena, s->scope),
			    scope_level(s->scope) == LEVEL_NAMESPACE ?
				"change data.regent.rollout" :
				"`regent cluster region set`");
	}
	return OK;
}

static enum err
plan_rules(const struct staging_chain *chain, const struct staging_request *r,
    struct staging_plan *plan, struct diag *diag)
{
	struct value overrides = r->args->rules, required = chain->scopes[0].rules;
	struct arena *arena = r->request->arena;
	enum err e = OK;

	for (size_t i = 1; i < chain->n; i++)
		required = rules_bind(arena, chain->scopes[i].rules, required);
	if (!value_defined(required)) {
		plan->rules = r->in_steps && !value_defined(overrides) ?
		    value_object_from(NULL, 0) :
		    overrides;
		return OK;
	}
	plan->rules = !value_defined(overrides) ? required :
						  value_merge(arena, overrides, required);
	for (size_t i = 0; e == OK && i < chain->n; i++)
		e = check_overrides(&chain->scopes[i], i != 0, plan->rules, arena, diag);
	return e;
}

/* A candidate's own rules must not count before it is promoted. A namespace keeps no rules from
 * earlier bundles, because it has no setting with which an admin could end them. */
static void
plan_kept_rules(const struct staging *s, const struct staging_request *r, struct staging_plan *plan)
{
	struct value own = bundle_rules(r->request->arena, r->bundle);
	struct value next = rules_inherit(r->request->arena, s->rules, own);

	if (value_defined(s->setting) || scope_level(s->scope) == LEVEL_NAMESPACE)
		return;
	plan->kept = value_defined(plan->rules) ? s->rules : next;
	if (value_defined(next) && !value_eq(next, own))
		request_add_note(r->request,
		    "the bundle omits or weakens data.regent.rollout, so the earlier rules stay in "
		    "force: change them with `regent cluster region set`");
}

/* Handles the rollout that the new version replaces. */
static enum err
plan_replacement(const struct row_rollout *old, const struct staging_request *r,
    struct staging_plan *plan, struct diag *diag)
{
	struct row_rollout_outcome worst;

	/* The harmful version would stay active, and become the baseline. */
	row_rollout_outcome_read(value_get(old->comparison.outcomes, value_int(0)), &worst);
	if (state_rollout_is_watching(old) && value_defined(plan->rules) &&
	    r->args->approve.len == 0 && worst.metric.len != 0 &&
	    worst.verdict != ROW_VERDICT_PASSED)
		return err_set(diag, ERR_REFUSED,
		    "version %llu may soon be rolled back for the " STR_FMT " of " STR_FMT
		    ": try again in a minute, roll it back, or use --approve REASON",
		    (unsigned long long)old->version, STR_ARG(worst.metric), STR_ARG(worst.key));
	if (r->automated && old->rolled_back && str_eq_c(old->sha256, r->sha256))
		return err_set(diag, ERR_REFUSED,
		    "this bundle was rolled back as version %llu: change it, or use `regent "
		    "rollout start`",
		    (unsigned long long)old->version);
	if (state_rollout_is_watching(old))
		plan->audit = arena_printf(r->request->arena,
		    "this ends the watch of version %llu, which can then only be rolled back by "
		    "hand",
		    (unsigned long long)old->version);
	else if (state_rollout_in_progress(old))
		plan->audit = arena_printf(r->request->arena,
		    "this ends the rollout of version %llu", (unsigned long long)old->version);
	if (plan->audit != NULL && !r->args->dry_run)
		request_add_note(r->request, "%s", plan->audit);
	return OK;
}

/* Says why a version is staged although its own scope does not require that. */
static void
note_outer_staging(const struct staging_chain *chain, struct request *request)
{
	size_t i = 0;

	while (i < chain->n && !value_defined(chain->scopes[i].rules))
		i++;
	if (i != 0 && i < chain->n)
		request_add_note(request, "%s requires staging",
		    scope_describe(request->arena, chain->scopes[i].scope));
}

enum err
staging_plan_make(struct state_view *view, const struct staging_request *r,
    struct staging_plan *plan, struct diag *diag)
{
	struct scope scope = SCOPE_OF(r->request->routing);
	struct arena *arena = r->request->arena;
	struct staging_chain chain = { .n = 0 };
	const struct staging *own = &chain.scopes[0];
	enum err e = rollout_rules_validate(r->args->rules, diag);

	if (e == OK)
		e = staging_read_chain(view, scope, arena, &chain, diag);
	if (e == OK)
		e = plan_rules(&chain, r, plan, diag);
	if (e == OK && (r->args->version == 0 || r->args->version != own->active.version))
		e = plan_replacement(&own->active.rollout, r, plan, diag);
	if (e != OK)
		return e;
	if (value_defined(plan->rules) && !staging_has_objects(view, scope, arena)) {
		plan->rules = VALUE_UNDEF;
		request_add_note(r->request,
		    "the version is not staged: %s has no target or circuit to compare versions on",
		    scope_describe(arena, scope));
	}
	if (value_defined(plan->rules))
		note_outer_staging(&chain, r->request);
	plan_kept_rules(own, r, plan);
	return OK;
}
