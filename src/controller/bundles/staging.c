/* Resolves the rollout rules of a new version from the region's setting, the active
 * bundle and the request. */
#include "controller/bundles/staging.h"

#include "controller/replica/eval_inputs.h"
#include "controller/rpc/typo_check.h"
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
			next = value_object_with(arena, next, value_string_c(rule->name),
			    setting_value(arena, setting_find(&rollout_rule_table, rule->name),
				(int64_t)rule_get(rule, kept)));
	}
	return next;
}

/* The rules in force */

struct staging {
	struct value setting; /* as from staging_setting() */
	struct value rules; /* undefined if the region is not staged */
	struct row_active active; /* the region's own bundle */
};

static enum err
get_row(struct state_view *view, enum state_table table, struct str region, struct arena *arena,
    struct row_active *row, struct diag *diag)
{
	struct value value = VALUE_UNDEF;
	enum err e = state_get(view, table, region, arena, &value, diag);

	row_active_read(value, row);
	return e == ERR_NOTFOUND ? OK : e;
}

enum err
staging_setting(struct state_view *view, struct str region, struct arena *arena, struct value *ret,
    struct diag *diag)
{
	struct row_active row;
	enum err e = get_row(view, STATE_TABLE_REGION, region, arena, &row, diag);

	if (e == OK)
		*ret = row.staging;
	return e;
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
staging_read(struct state_view *view, struct str region, struct arena *arena, struct staging *s,
    struct diag *diag)
{
	struct bundle bundle;
	enum err e = staging_setting(view, region, arena, &s->setting, diag);

	if (e == OK)
		e = get_row(view, STATE_TABLE_ACTIVE, region, arena, &s->active, diag);
	if (e != OK)
		return e;
	s->rules = s->setting.tag == VALUE_OBJECT ? s->setting : VALUE_UNDEF;
	if (value_defined(s->setting) || !s->active.known)
		return OK;
	e = stored_bundle_read(view, VIEW_KEEP, s->active.sha256, arena, &bundle, diag);
	if (e == OK)
		s->rules = rules_inherit(arena, s->active.staging, bundle_rules(arena, &bundle));
	return e;
}

/* Refuses a change of the default bundle while a staged region follows it. */
static enum err
check_followers(struct state_view *view, struct arena *arena, const char *alternative,
    struct diag *diag)
{
	struct value rows = VALUE_UNDEF;
	enum err e = state_list(view, STATE_TABLE_REGION, NULL, arena, &rows, diag);

	for (uint32_t i = 0; e == OK && i < rows.len; i++) {
		struct row_active setting, active;

		row_active_read(rows.items[i], &setting);
		e = get_row(view, STATE_TABLE_ACTIVE, setting.region, arena, &active, diag);
		if (e == OK && setting.staging.tag == VALUE_OBJECT && !active.known &&
		    region_has_object(view, arena, setting.region))
			e = err_set(diag, ERR_REFUSED,
			    "cannot change the default bundle: region " STR_FMT
			    " follows it and requires staging; push to that region first%s",
			    STR_ARG(setting.region), alternative);
	}
	return e;
}

enum err
staging_check_delete(struct state_view *view, struct str region, struct arena *arena,
    struct diag *diag)
{
	struct staging s = { .rules = VALUE_UNDEF };
	enum err e;

	if (str_eq_c(region, "*"))
		return check_followers(view, arena, "", diag);
	if (!region_has_object(view, arena, region))
		return OK;
	e = staging_read(view, region, arena, &s, diag);
	if (e != OK || !s.active.known || !value_defined(s.rules))
		return e;
	return err_set(diag, ERR_REFUSED,
	    "cannot delete the active bundle: region " STR_FMT
	    " requires staging; an admin can run `regent cluster region set " STR_FMT
	    " --staging off`",
	    STR_ARG(region), STR_ARG(region));
}

/* Planning */

static enum err
apply_overrides(const struct staging *s, const struct staging_request *r, struct staging_plan *plan,
    struct diag *diag)
{
	struct value overrides = r->args->rules;

	if (!value_defined(s->rules)) {
		plan->rules = r->in_steps && !value_defined(overrides) ?
		    value_object_from(NULL, 0) :
		    overrides;
		return OK;
	}
	plan->rules = !value_defined(overrides) ?
	    s->rules :
	    value_merge(r->request->arena, overrides, s->rules);
	for (size_t i = 0; i < ARRAY_LEN(protected_rules); i++) {
		const struct staging_rule *rule = &protected_rules[i];
		unsigned long long from = rule_get(rule, s->rules);
		unsigned long long to = rule_get(rule, plan->rules);
		bool is_set = value_defined(value_get(s->setting, value_string_c(rule->name)));

		if (rule_is_weakened(rule, s->rules, plan->rules) ||
		    (is_set && (rule->kind == UPPER_LIMIT ? to > from : to < from)))
			return err_set(diag, ERR_REFUSED,
			    "cannot change %s from %s to %s: that weakens the staging of "
			    "region " STR_FMT
			    "; use `regent rollout promote` for one version, or `regent cluster "
			    "region set`",
			    rule->name, rule_text(r->request->arena, rule, from),
			    rule_text(r->request->arena, rule, to),
			    STR_ARG(r->request->routing.region));
	}
	return OK;
}

/* The built-in policy is represented by a bundle with empty settings. */
static enum err
plan_baseline(struct state_view *view, struct arena *arena, struct staging_plan *plan,
    struct diag *diag)
{
	const struct rego_source settings = { .file = "data.json",
		.text = STR("{\"regent\": {}}\n") };
	struct buf archive = { 0 };
	struct row_active shared;
	uint64_t size;
	enum err e = get_row(view, STATE_TABLE_ACTIVE, STR("*"), arena, &shared, diag);

	if (e == OK)
		e = !shared.known ? bundle_pack_files(&settings, 1, &archive, diag) :
				    state_bundle_read(view, shared.sha256, 0, STATE_BUNDLE_MAX,
					&archive, &size, diag);
	if (e == OK) {
		plan->baseline = str_from(arena_memdup(arena, archive.data, archive.len),
		    archive.len);
		plan->baseline_from = shared.known ? "the default bundle" : "the built-in policy";
	}
	buf_fini(&archive);
	return e;
}

/* A candidate's own rules must not count before it is promoted. */
static void
plan_kept_rules(const struct staging *s, const struct staging_request *r, struct staging_plan *plan)
{
	struct value own = bundle_rules(r->request->arena, r->bundle);
	struct value next = rules_inherit(r->request->arena, s->rules, own);

	if (value_defined(s->setting))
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

enum err
staging_plan_make(struct state_view *view, const struct staging_request *r,
    struct staging_plan *plan, struct diag *diag)
{
	struct str region = r->request->routing.region;
	struct arena *arena = r->request->arena;
	struct staging s = { .rules = VALUE_UNDEF };
	enum err e;

	if (str_eq_c(region, "*") && (r->in_steps || value_defined(r->args->rules)))
		return err_set(diag, ERR_REFUSED,
		    "the default bundle cannot be staged: choose a region with --region");
	if (str_eq_c(region, "*"))
		return r->args->approve.len != 0 ?
		    OK :
		    check_followers(view, arena, ", or use --approve REASON", diag);
	e = rollout_rules_validate(r->args->rules, diag);
	if (e == OK)
		e = staging_read(view, region, arena, &s, diag);
	if (e == OK)
		e = apply_overrides(&s, r, plan, diag);
	if (e == OK && r->args->version != s.active.version)
		e = plan_replacement(&s.active.rollout, r, plan, diag);
	if (e != OK)
		return e;
	if (value_defined(plan->rules) && !region_has_object(view, arena, region)) {
		plan->rules = VALUE_UNDEF;
		request_add_note(r->request,
		    "the version is not staged: region " STR_FMT
		    " has no target or circuit to compare versions on",
		    STR_ARG(region));
	}
	plan_kept_rules(&s, r, plan);
	return value_defined(plan->rules) && !s.active.known ?
	    plan_baseline(view, arena, plan, diag) :
	    OK;
}
