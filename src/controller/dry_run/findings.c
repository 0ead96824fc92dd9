/* Judges the objects of a dry run: all on live input, then their budgets (budget_findings.c),
 * and then the most affected under stress (stress_findings.c).
 *
 * Only a loss of capacity or availability fails a dry run, because documents also serve
 * as switches that add capacity in an emergency. Other large differences are listed. */
#include "controller/dry_run/findings.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "controller/dry_run/comparison.h"
#include "controller/dry_run/process/host.h"
#include "decision/rollout/outage_risk.h"
#include "decision/rollout/stress.h"

enum {
	CHANGE_PERCENT = 50, /* threshold for listing a difference */
	/* Evaluation steps of the live pass, plus OBJECT_FUEL for each object. That is enough for
	 * one object at the limit of both sides, and for many times the library's policies. */
	LIVE_FUEL = 3 * POLICY_FUEL,
	/* For each rule, object and side. The engine charges a query at least 1,024 steps. */
	RULE_FUEL = 2048,
	REQUEST_RULES_MAX = 1000,
	PEAKS_MAX = 16, /* The targets that shrank most are tracked. */
};

/* Evaluation */

struct tick_result
finding_evaluate_target(const struct comparison *run, const struct finding *f, int side,
    struct value row, struct pipeline_shadow *shadow)
{
	struct pipeline_observed observed = host_observed(f->ref.key);
	struct tick tick = *run->tick;
	struct tick_result result;

	tick.active = f->object->versions[side];
	tick.shadow = shadow;
	pipeline_target(&tick, row, &observed, run->scratch, &result);
	return result;
}

static struct object_version
get_version(const struct finding *f, int side)
{
	return (struct object_version){ f->object->versions[side].policy,
		wire_get(f->object->rows[side], "spec") };
}

/* Gives `after` the need of `before`. It keeps its own rules, and the count that they give it at
 * once, because a ceiling acts without metrics. */
static void
keep_need(const struct pipeline_version_result *before, struct pipeline_version_result *after)
{
	const struct pipeline_version_result own = *after;

	*after = *before;
	after->rules = own.rules;
	after->desired = own.desired;
}

/* A dry run sees one moment, so it assumes that the target needs the replicas that it is heading
 * for. A ceiling is meant to limit that growth, so it is compared with the present size. */
static uint32_t
reference_size(const struct tick_result *now, const struct pipeline_shadow *shadow)
{
	const struct pipeline_version_result *after = &shadow->candidate_result;

	if (after->without_holds < after->without_limits && !now->spec.overridden)
		return now->before;
	return MAX(shadow->active_result.without_holds, now->before);
}

/* Returns true if nothing but the active policy of the change's scope can have broken a rule of an
 * outer scope for the object. In a plan, its spec or that scope may change too. */
static bool
is_only_bundle_changed(const struct comparison *run, const struct finding *f)
{
	const struct policy_active *versions = f->object->versions;

	if (f->object->counts == NULL || f->object->is_edited)
		return false;
	for (int level = (int)scope_level(run->job->scope) + 1; level < SCOPE_LEVELS; level++)
		if (policy_layer(versions[BEFORE].policy, (enum scope_level)level) !=
		    policy_layer(versions[AFTER].policy, (enum scope_level)level))
			return false;
	return true;
}

/* Returns true if a package outside the scope of the change fails only after it. */
static bool
has_new_outer_failure(enum scope_level own, const struct rule_comparison *object)
{
	const struct rule_results *after = &object->sides[AFTER].results;

	for (size_t i = 0; i < after->failures.n; i++) {
		const struct rule_origin *origin = &after->failures.items[i].origin;

		if (origin->level > own &&
		    !rule_results_has_failed(&object->sides[BEFORE].results, origin))
			return true;
	}
	return false;
}

static bool
has_hit_limit(const struct rule_results *results)
{
	for (size_t i = 0; i < results->failures.n; i++)
		if (results->failures.items[i].error == ERR_LIMIT)
			return true;
	return false;
}

static const char *
describe_dropped_limit(struct comparison *run, const struct finding *f,
    const struct rule_comparison *target)
{
	const enum scope_level own = scope_level(run->job->scope);
	const struct rule_match *match = limit_dropped_by_bundle(&run->limits, target, own);
	const struct kept_ceiling *kept = kept_ceiling_dropped_by_bundle(target, own);

	if (match != NULL && match->origin.level > own && f->object->counts != NULL &&
	    !is_only_bundle_changed(run, f))
		match = NULL;
	if (match == NULL && kept != NULL)
		return arena_printf(run->scratch,
		    "the ceiling at " ORIGIN_FMT " keeps its last number, %u, and would end",
		    ORIGIN_ARG(kept->origin), kept->replicas);
	if (match == NULL)
		return NULL;
	run->breaks_outer_rule |= is_only_bundle_changed(run, f) && match->origin.level > own;
	return arena_printf(run->scratch, "%s binds it now, and would end",
	    rule_describe(run->scratch,
		&policy_rule_set(target->sides[BEFORE].policy)->rules.items[match->rule],
		match->reason));
}

/* Describes a limit of an outer scope that a later period of the bundle's schedule ends. */
static const char *
describe_scheduled_end(struct comparison *run, const struct finding *f,
    const struct rule_comparison *target)
{
	const struct value spec = wire_get(f->object->rows[AFTER], "spec");

	for (int level = LEVEL_GLOBAL; level > (int)scope_level(run->job->scope); level--) {
		const char *rule = limit_ended_by_schedule(&run->limits, target,
		    (struct value[]){ spec, spec }, (enum scope_level)level, run->scratch);

		if (rule == NULL)
			continue;
		run->breaks_outer_rule |= is_only_bundle_changed(run, f);
		return arena_printf(run->scratch, "the settings would end %s", rule);
	}
	return NULL;
}

/* The limits that a spec leaves are judged with the roles of its author (rule_conflicts.h). */
static void
find_vanished_limit(struct comparison *run, struct finding *f, const struct rule_comparison *object)
{
	const struct dry_run_job *job = run->job;
	const char *text;

	if (job->kind == DRY_RUN_SPEC && !job->creates_object && !job->changes_policy)
		f->left_rules = rules_left_by_spec(&run->limits, object, run->arena);
	if (job->kind == DRY_RUN_SPEC || object->kind != RULE_FOR_TARGETS)
		return;
	text = limit_lost_by_data(&run->limits, object, run->scratch);
	if (job->kind == DRY_RUN_BUNDLE) {
		const char *dropped = describe_dropped_limit(run, f, object);
		const char *later = describe_scheduled_end(run, f, object);

		if (text == NULL)
			text = dropped != NULL ? dropped : later;
	}
	if (text == NULL)
		return;
	run->breaks_limit = f->ends_limit = true;
	f->text = arena_strdup(run->arena, text);
}

/* Counts the matches of the object's rules, and looks for limits that end and for new errors. */
static void
compare_rules(struct comparison *run, struct finding *f, struct rule_side before,
    struct rule_side after)
{
	const struct rule_comparison object = {
		.kind = f->object->kind == ROW_TARGET ? RULE_FOR_TARGETS : RULE_FOR_CIRCUITS,
		.key = f->ref.key,
		.sides = { before, after },
	};
	const enum scope_level own = scope_level(run->job->scope);
	const bool can_blame_bundle = is_only_bundle_changed(run, f);
	struct rule_error error;
	char *text;

	for (int side = 0; side < SIDES; side++)
		f->hit_limit |= has_hit_limit(&object.sides[side].results) ||
		    f->difference.failures[side] == TICK_OUT_OF_FUEL;
	if (f->object->counts != NULL)
		rule_counts_add(f->object->counts, &object);
	run->breaks_outer_rule |= can_blame_bundle && has_new_outer_failure(own, &object);
	if (f->object->is_unchanged)
		return;
	find_vanished_limit(run, f, &object);
	error = rule_error_find(&run->errors, &object, &run->limits.probe, run->scratch);
	if (error.text == NULL)
		return;
	text = arena_printf(run->arena, "%.*s", REASON_FINDING_BYTES, error.text);
	utf8_sanitize(text);
	f->error = text;
	if (error.ended == NULL)
		return;
	run->breaks_limit = true;
	run->breaks_outer_rule |= can_blame_bundle && error.ended->origin.level > own;
	f->text = arena_printf(run->arena, "an error would end %s \"%s\": %s",
	    rule_kinds[error.ended->kind].name, error.ended->reason, text);
}

/* Returns the lowest ceiling among the matches, or UINT32_MAX. */
static uint32_t
lowest_ceiling(const struct rule_results *rules)
{
	uint32_t lowest = UINT32_MAX;

	for (size_t i = 0; i < rules->matches.n; i++)
		if (rules->matches.items[i].kind == RULE_AT_MOST)
			lowest = MIN(lowest, (uint32_t)rules->matches.items[i].value);
	return lowest;
}

void
difference_record_cut(struct difference *d, uint32_t before, uint32_t after)
{
	if (after >= before || (uint64_t)after * d->needed > (uint64_t)d->results[AFTER] * before)
		return;
	d->needed = d->results[BEFORE] = before;
	d->results[AFTER] = after;
	d->by_kind[DIFFERENCE_FEWER] = (struct difference_values){ "replicas", { before, after } };
}

/* A lower ceiling also removes the replicas that a target has because of its inner layers. The
 * stored count shows them without an evaluation of those layers. */
static void
compare_stored_count(const struct tick_result *now, const struct pipeline_shadow *shadow,
    struct difference *d)
{
	uint32_t before = MIN(now->before, lowest_ceiling(&shadow->active_result.rules));
	uint32_t after = MAX(lowest_ceiling(&shadow->candidate_result.rules), now->spec.min);

	if (!now->spec.overridden)
		difference_record_cut(d, before, after);
}

/* Names the cause of a rule's new failure if the author of a spec may read that rule. */
static void
reveal_failure(const struct comparison *run, const struct pipeline_shadow *shadow,
    struct difference *d)
{
	const struct rule_results *after = &shadow->candidate_result.rules;

	for (size_t i = 0; d->failures[AFTER] == TICK_ERROR && i < after->failures.n; i++) {
		const struct rule_failure *failure = &after->failures.items[i];

		if ((int)failure->origin.level >= run->job->first_hidden_level ||
		    rule_results_has_failed(&shadow->active_result.rules, &failure->origin))
			continue;
		(void)snprintf(d->error, sizeof(d->error), ORIGIN_FMT ": %s",
		    ORIGIN_ARG(failure->origin), failure->text);
		utf8_sanitize(d->error);
		return;
	}
}

/* The target is assumed to have traffic. */
static void
compare_target(struct comparison *run, struct finding *f)
{
	const struct object_version before = get_version(f, BEFORE), after = get_version(f, AFTER);
	struct pipeline_shadow shadow = { .active = f->object->versions[AFTER] }, edited = shadow;
	struct tick_result result = finding_evaluate_target(run, f, BEFORE, f->object->rows[BEFORE],
	    &shadow);
	struct value input_after = shadow.candidate_result.input;

	if (f->object->is_edited) {
		input_after =
		    finding_evaluate_target(run, f, AFTER, f->object->rows[AFTER], &edited).input;
		/* A spec has no results until the metrics that it names are collected. */
		shadow.candidate_result = edited.active_result;
		if (shadow.active_result.failure == TICK_UNDEFINED ||
		    edited.active_result.failure == TICK_UNDEFINED)
			keep_need(&shadow.active_result, &shadow.candidate_result);
	}
	compare_rules(run, f,
	    (struct rule_side){ before.policy, result.input, shadow.active_result.rules },
	    (struct rule_side){ after.policy, input_after, shadow.candidate_result.rules });
	difference_of_target(&shadow.active_result, &shadow.candidate_result, NULL,
	    reference_size(&result, &shadow), &f->difference);
	if (run->job->kind == DRY_RUN_SPEC)
		reveal_failure(run, &shadow, &f->difference);
	if (f->object->inner != NULL)
		compare_stored_count(&result, &shadow, &f->difference);
	difference_record_cut(&f->difference, f->cut.before, f->cut.after);
	f->claims[BEFORE] = budget_claim_copy(run->arena, &shadow.active_result.claim);
	f->claims[AFTER] = budget_claim_copy(run->arena, &shadow.candidate_result.claim);
	f->size = MIN(result.before, shadow.active_result.desired);
	f->difference.has_traffic = true;
	f->blind = run->job->kind != DRY_RUN_SPEC && !f->object->is_unchanged &&
	    !result.evidence.warm && result.evidence.samples == 0 &&
	    row_size_is_collapse(&run->rules, result.before, result.spec.min);
	f->settings = setting_changes(ROW_TARGET, f->ref.key, &before, &after, run->arena);
}

static struct rule_side
evaluate_circuit_rules(const struct comparison *run, const struct finding *f, int side)
{
	const struct rule_side empty = { .policy = f->object->versions[side].policy };
	struct pipeline_circuit_preview preview;
	struct tick tick = *run->tick;

	if (policy_rule_set(empty.policy)->rules.n == 0)
		return empty;
	tick.active = f->object->versions[side];
	pipeline_preview_circuit(&tick, f->object->rows[side], run->scratch, &preview);
	return (struct rule_side){ empty.policy, preview.input, preview.rules };
}

/* Sets the difference and the changed settings of `f`, and adds the call settings to `sides`. */
static void
find_circuit_difference(const struct comparison *run, struct finding *f,
    struct object_version sides[SIDES])
{
	struct tick tick = *run->tick;

	difference_of_circuit_rows(&tick, f->object->rows, f->object->versions,
	    !run->job->creates_object, run->scratch, &f->difference);
	for (int side = 0; side < SIDES && f->difference.settings[0] != '\0'; side++) {
		struct pipeline_circuit_preview preview;

		tick.active = f->object->versions[side];
		pipeline_preview_circuit(&tick, f->object->rows[side], run->scratch, &preview);
		sides[side].call_settings = preview.call_settings;
	}
	f->settings = setting_changes(ROW_CIRCUIT, f->ref.key, &sides[BEFORE], &sides[AFTER],
	    run->arena);
}

const char *
dry_run_describe_circuit(const struct dry_run_job *job, struct tick *tick,
    const struct dry_run_object *circuit, struct arena *arena, const char *ret_results[SIDES])
{
	const struct comparison run = { job, tick, arena, arena };
	struct finding f = { .object = circuit };
	struct object_version sides[SIDES] = { get_version(&f, BEFORE), get_version(&f, AFTER) };

	row_object_ref_read(circuit->rows[BEFORE], &f.ref);
	tick->tick_ns = host_tick_ns(f.ref.tick);
	find_circuit_difference(&run, &f, sides);
	for (int side = 0; side < SIDES; side++)
		ret_results[side] = finding_result_text(arena, &f, side);
	return f.settings;
}

/* Returns the harm that the change would do in an outage, or NULL. */
static const char *
compare_circuit(struct comparison *run, struct finding *f)
{
	struct object_version sides[SIDES] = { get_version(f, BEFORE), get_version(f, AFTER) };
	struct tick tick = *run->tick;
	const char *risk;

	find_circuit_difference(run, f, sides);
	if (run->job->creates_object)
		return NULL;
	risk = outage_risk_of_call_settings(sides[BEFORE].call_settings, sides[AFTER].call_settings,
	    run->scratch);
	if (risk != NULL)
		return arena_printf(run->arena,
		    "in an outage, callers may retry more or lose a limit: %s", risk);
	return run->n_circuits++ >= REQUEST_RULES_MAX ?
	    NULL :
	    outage_risk_of_request_rules(&tick, f->ref.key, &sides[BEFORE], &sides[AFTER],
		run->scratch);
}

/* Judgment */

void
finding_track_peak(const struct comparison *run, struct finding *f)
{
	struct value peaks = run->job->peaks;
	uint64_t before = f->difference.needed;
	int64_t now_ns = host_now_ns();
	/* An edit of the spec had its own admission, and may have made this another target. */
	int64_t since_ns = MAX(now_ns - PEAK_S * NS_PER_S, f->ref.changed.time);

	if (f->difference.results[AFTER] < before)
		f->peak = (struct peak){ f->ref.key, before, now_ns };
	for (uint32_t i = 0; peaks.tag == VALUE_ARRAY && i < peaks.len; i++) {
		struct peak peak;

		peak_read(peaks.items[i], &peak);
		if (str_eq(peak.key, f->ref.key) && peak.time > since_ns && peak.replicas > before)
			f->peak = peak;
	}
}

/* Returns the harm that the live results show, or NULL. */
static const char *
find_harm(const struct comparison *run, const struct finding *f)
{
	static const enum difference_kind outages[] = { DIFFERENCE_FAILURE, DIFFERENCE_REJECTS,
		DIFFERENCE_FEWER, DIFFERENCE_CALL_SETTING };
	const struct difference *d = &f->difference;
	uint32_t before = d->kind == ROW_TARGET ? d->needed : d->results[BEFORE];
	uint32_t after = d->results[AFTER];
	char text[DIFFERENCE_TEXT_MAX];

	for (size_t i = 0; i < ARRAY_LEN(outages); i++) {
		/* No canary follows that could tell whether an opening helps. */
		bool opens = outages[i] == DIFFERENCE_REJECTS && d->kind == ROW_CIRCUIT &&
		    before == 0 && after != 0;

		if (opens || difference_exceeds(d, outages[i], &run->rules)) {
			difference_describe(d, outages[i], text);
			return arena_strdup(run->arena, text);
		}
	}
	if (after >= before || !row_size_is_collapse(&run->rules, f->peak.replicas, after))
		return NULL;
	/* This is a collapse from the size at which a failing policy left the target. */
	if (f->peak.replicas == before)
		return arena_printf(run->arena, "%u -> %u replicas", before, after);
	return arena_printf(run->arena,
	    "%llu -> %u replicas with the other changes of the last %d min",
	    (unsigned long long)f->peak.replicas, after, PEAK_S / 60);
}

/* Returns the replicas, or the percentage of admitted calls. */
static double
capacity(const struct difference *d, int side)
{
	return d->kind == ROW_TARGET ? d->results[side] : 100 - d->results[side];
}

void
finding_judge_live(const struct comparison *run, struct finding *f, const char *risk)
{
	const struct difference *d = &f->difference;

	if (f->object->is_unchanged)
		return;
	if (f->text == NULL)
		f->text = find_harm(run, f);
	if (f->text == NULL)
		f->text = risk;
	if (f->text != NULL)
		f->verdict = ROW_VERDICT_FAILED;
	else if (f->cut.known ||
	    (d->failures[BEFORE] == TICK_OK &&
		(d->failures[AFTER] != TICK_OK ||
		    fabs(capacity(d, AFTER) - capacity(d, BEFORE)) * 100 >
			capacity(d, BEFORE) * CHANGE_PERCENT)))
		f->verdict = ROW_VERDICT_PASSED;
}

void
finding_compare_live(struct comparison *run, struct finding *f)
{
	const char *risk = NULL;

	run->tick->tick_ns = host_tick_ns(f->ref.tick);
	if (f->object->kind == ROW_TARGET) {
		compare_target(run, f);
		finding_track_peak(run, f);
	} else {
		risk = compare_circuit(run, f);
		compare_rules(run, f, evaluate_circuit_rules(run, f, BEFORE),
		    evaluate_circuit_rules(run, f, AFTER));
	}
	finding_judge_live(run, f, risk);
}

/* The most affected objects */

static double
remaining_share(const struct finding *f)
{
	return f->peak.replicas == 0 ? 1 : f->difference.results[AFTER] / (double)f->peak.replicas;
}

/* Orders the targets that shrink most first, then the objects whose settings change, and then the
 * targets that only the stress tests can judge. */
static int
compare_effect(const void *left, const void *right)
{
	const struct finding *x = left, *y = right;
	double a = remaining_share(x), b = remaining_share(y);

	if (a != b)
		return a < b ? -1 : 1;
	if ((x->settings[0] == '\0') != (y->settings[0] == '\0'))
		return x->settings[0] == '\0' ? 1 : -1;
	if (x->blind != y->blind)
		return x->blind ? -1 : 1;
	return finding_compare_severity(x, y);
}

static struct value
peaks_value(const struct comparison *run)
{
	struct value *items = arena_array(run->arena, PEAKS_MAX, sizeof(*items));
	size_t n = 0;

	qsort(run->findings, run->evaluated, sizeof(*run->findings), compare_effect);
	for (; n < run->evaluated && n < PEAKS_MAX && remaining_share(&run->findings[n]) < 1; n++) {
		const struct peak *peak = &run->findings[n].peak;

		items[n] = OBJECT(run->arena, { "key", value_string(peak->key) },
		    { "time", value_int(peak->time) },
		    { "replicas", wire_u64(run->arena, peak->replicas) });
	}
	return value_array(items, n);
}

/* All objects */

/* Compares one object. Only the steps of the layers that change, beyond RULE_FUEL, are charged. */
static void
compare_and_charge(struct comparison *run, struct finding *f)
{
	const struct policy_active *versions = f->object->versions;
	uint64_t layer_fuel[SCOPE_LEVELS] = { 0 };
	const uint64_t before = run->fuel;
	uint64_t uncharged;

	run->tick->layer_fuel = layer_fuel;
	finding_compare_live(run, f);
	run->tick->layer_fuel = NULL;
	uncharged = shared_layer_fuel(&versions[BEFORE], &versions[AFTER], layer_fuel);
	for (int side = 0; side < SIDES; side++)
		if (versions[side].policy != NULL)
			uncharged += RULE_FUEL * policy_rule_set(versions[side].policy)->rules.n;
	run->fuel -= MIN(uncharged, run->fuel - before);
}

struct comparison *
dry_run_compare(const struct dry_run_job *job, struct tick *tick,
    const struct dry_run_object objects[], size_t n)
{
	struct arena *arena = arena_new();
	struct comparison *run = arena_alloc(arena, sizeof(*run));
	const uint64_t fuel = LIVE_FUEL + n * OBJECT_FUEL;

	*run = (struct comparison){ job, tick, arena, arena_new(), .n = n };
	row_rollout_rules_read(VALUE_UNDEF, &run->rules);
	run->findings = arena_array(arena, n + 1, sizeof(*run->findings));
	run->errors.fuel = run->limits.fuel = fuel;
	run->limits.probe = (struct rule_probe){ arena, tick, &run->errors.fuel_used };
	run->errors.first_hidden_level = run->job->first_hidden_level;
	tick->fuel_used = &run->fuel;
	for (; run->evaluated < n && run->fuel <= fuel; run->evaluated++) {
		struct finding *f = &run->findings[run->evaluated];

		*f = (struct finding){ .object = &objects[run->evaluated], .settings = "" };
		row_object_ref_read(f->object->rows[BEFORE], &f->ref);
		if (f->object->versions != NULL)
			compare_and_charge(run, f);
		arena_reset(run->scratch);
	}
	run->out_of_fuel = run->evaluated < n;
	if (!run->breaks_limit)
		run->lost_limit = run->limits.unattached;
	run->breaks_limit |= run->lost_limit != NULL;
	findings_compare_budgets(run);
	/* This sorts the most affected objects to the front, where the sample is taken. */
	run->peaks = peaks_value(run);
	if (!run->job->creates_object)
		findings_stress_sample(run);
	tick->fuel_used = NULL;
	return run;
}
