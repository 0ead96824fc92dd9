/* Evaluates one scaling target at one tick: windows to input, input to
 * proposal, proposal to decision, and decision to a row if anything changed. */
#include "api/wire/wire.h"
#include "decision/evidence/evidence.h"
#include "decision/evidence/size_history.h"
#include "decision/evidence/unreported_load.h"
#include "decision/forecast/forecast_input.h"
#include "decision/budget/canary.h"
#include "decision/budget/member.h"
#include "decision/limits/limits.h"
#include "decision/need/need.h"
#include "decision/replacement/replacement.h"
#include "decision/target/internal.h"

#include <math.h>

enum { OBSERVER_S = 15 }; /* Time for a new target's actuator to report its size. */

/* The guards' view of the input */

static bool
metric(void *ctx, struct str name, double *ret)
{
	struct value metrics = target_parsed_input(ctx)->metrics;
	const struct value *v = metrics.tag == VALUE_OBJECT ?
	    value_object_get(metrics, value_string(name)) :
	    NULL;

	if (v == NULL || !value_is_number(*v))
		return false;
	*ret = value_to_double(*v);
	return isfinite(*ret);
}

/* Deciding */

/* An entry that only sets `inverse` for a built-in metric leaves its source open. */
static bool
has_metric_source(const struct row_target_spec *spec)
{
	struct metric_entry entry;

	for (uint32_t i = 0; metric_entry_at(spec->metrics, i, &entry); i++)
		if (entry.from != METRIC_FROM_AGENTS || !metric_name_is_builtin(entry.name) ||
		    !metric_entry_is_input_only(&entry))
			return true;
	return spec->service.len != 0 || spec->histogram.len != 0;
}

void
target_begin(struct target_ctx *d, uint32_t desired)
{
	struct object *object = &d->object;
	const struct tick *tick = object->tick;
	const struct row_target_spec *spec = &object->target->spec;
	struct scale_input *in = &d->in;

	in->settings = &d->settings;
	in->tick_ns = tick->tick_ns;
	in->period_ns = tick->period_ns;
	in->activation = tick->active.activation;
	in->desired = desired;
	in->observe = spec->mode == ROW_OBSERVE || scaling_spec_is_unscaled(spec);
	target_read_bounds(d);
	in->has_metric_source = has_metric_source(spec);
	in->has_goal = scaling_spec_states_capacity(spec) || value_defined(spec->slo);
	d->inverse = scaling_spec_inverse(object->arena, spec);
	in->lacks_inverse_metric = d->inverse.len == 0;
	in->rate_activation = rate_activation(spec);
	in->emulate = target_emulation(d);
	in->metric = metric;
	in->ctx = d;
}

/* Returns true if Regent does not apply the count, or the platform says why it is not reached. */
static bool
is_delay_intended(const struct target_ctx *d)
{
	bool is_unapplied = d->size == ROW_SIZE_HELD ||
	    scaling_spec_is_suspended(&d->object.target->spec);
	/* The platform has accepted the count, and a rolling update keeps it from reaching it. */
	bool is_updating = d->rolling && d->in.requested == d->in.desired;

	return is_unapplied || is_updating || d->busy || platform_is_switched_off(&d->platform);
}

void
target_decide(struct target_ctx *d, struct scale_decision *ret)
{
	struct object *object = &d->object;
	struct scale_input *in = &d->in;

	/* A shadow version starts from a copy of the active version's context. */
	in->emulate = target_emulation(d);
	in->hpa_abstains = false;
	in->propose = target_propose;
	in->signal = target_signal;
	target_evaluate_rules(d);
	target_take_active_budgets(d);
	in->proposal = target_find_need(d);
	if (in->proposal.outcome == POLICY_DEFINED)
		target_confirm_surge(d);
	/* The default stabilization depends on the source of the need. */
	if (object->has_own_need)
		object_scale_settings(object, &d->settings);
	in->has_default_need = !object->has_own_need &&
	    rule_results_highest(&d->rules, RULE_NEEDS) == NULL;
	target_set_rule_limits(d);
	in->capacity = target_read_capacity(d);
	/* Only the HPA's own formula can do without the guards' corrections. */
	if (object->has_own_need || (d->need.rule != NULL && d->need.rule->kind == RULE_NEEDS))
		in->emulate = SCALE_EMULATE_OFF;
	if (in->emulate != SCALE_EMULATE_OFF)
		target_emulate_hpa(d);
	target_size_propose(d);
	target_set_replacement_limit(d);
	target_set_budget_limit(d);
	scale_decide(object->arena, in, d->memory, ret);
	target_record_effects(d, ret);
	if (is_delay_intended(d))
		ret->stuck = false;
	target_complete_claim(d, ret);
	target_size_end(d, ret);
}

/* Building the input */

/* Rescales both windows in a backtest, whose replica count differs from the
 * recorded one. */
static void
rescale_input(struct target_ctx *d, uint32_t measured)
{
	const struct scale_input *in = &d->in;
	uint32_t replicas = in->observed_known ? in->observed : in->desired;
	struct arena *arena = d->object.arena;
	struct row_input parsed, short_input;

	if (measured == 0 || replicas == 0 || measured == replicas)
		return;
	d->load = (double)measured / replicas;
	row_input_read(d->input, &parsed);
	row_input_read(parsed.window.recent, &short_input);
	short_input.raw = ROW_REWRITE(arena, short_input.raw, input,
	    .metrics = target_with_load(d, short_input.metrics));
	d->input = ROW_REWRITE(arena, d->input, input,
	    .metrics = target_with_load(d, parsed.metrics),
	    .window = ROW_REWRITE(arena, parsed.window.raw, window, .recent = short_input.raw));
}

/* Returns true while a new target without a size waits for its actuator's first
 * report. That usually comes soon, and keeps the placeholder out of the history. */
static bool
awaits_first_report(const struct target_ctx *d)
{
	return d->size == ROW_SIZE_UNKNOWN && !d->object.decided->known &&
	    !d->object.target->override.known &&
	    d->in.tick_ns < d->object.changed->time + OBSERVER_S * NS_PER_S;
}

static void
add_slow_dependencies(struct target_ctx *d)
{
	struct value slow = graph_input_slow_dependencies(d->object.arena, &d->graph);

	if (value_defined(slow))
		d->input = value_object_with(d->object.arena, d->input,
		    value_string_c("slow_dependencies"), slow);
}

static void
build_input(struct target_ctx *d, const struct pipeline_observed *observed)
{
	struct object *object = &d->object;
	struct scale_input *in = &d->in;

	target_begin(d, clamp_replicas(object->target->desired));
	target_read_observation(d, observed);
	target_size_begin(d, observed->at_ns);
	target_count_replicas(d);
	if (object->override != NULL)
		target_read_override(d);
	in->freeze_in = freeze_find(object, &d->settings, &d->open_circuit);
	target_read_samples(d, observed);
	target_find_delay(d);
	size_history_record(&d->memory->sizes, in);
	/* A backtest's metrics describe the recorded sizes. The history has those only while the
	 * backtest follows the record, and otherwise rescale_input() converts the metrics. */
	if (observed->measured == 0 || observed->measured == in->observed)
		target_spread_reported_cpu(d);
	/* The input contains the observed count, never the desired one.
	 * Otherwise a policy that adds one replica would add one at every tick. */
	d->input = input_target(object, d->windows, d->queried, d->memory, in);
	d->input = target_with_hpa_replicas(d, d->input, false);
	target_add_metric_status(d, observed);
	rescale_input(d, observed->measured);
	if (scaling_spec_is_unscaled(&object->target->spec))
		return;
	add_slow_dependencies(d);
	/* All calls on the placeholder's replicas would look like an overload. */
	target_add_forecast(d, awaits_first_report(d) ? NULL : observed->forecaster);
	d->input = target_with_arrivals(d, d->input, d->in.arrivals.surge);
	if (in->cpu.surge > 0)
		d->input = target_with_cpu_surge(d, d->input, &d->cpu_load);
	if (unreported_is_imputed(&d->windows->long_window))
		unreported_note_missing_agents(d);
	target_judge_replicas(d, observed);
}

/* Building the result */

static struct value
failure_value(const struct object *object)
{
	return object->failure == TICK_OK ? VALUE_UNDEF :
					    value_string_c(tick_failure_name(object->failure));
}

static struct value
optional_text(const char *mark)
{
	return mark == NULL ? VALUE_UNDEF : value_string_c(mark);
}

/* Returns true until the live size is within a lowered `max`, or someone has raised it since the
 * edit. Before that, a takeover must not mistake Regent's own replicas for someone else's. */
static bool
is_max_pending(const struct target_ctx *d)
{
	const struct scale_input *in = &d->in;
	uint32_t live = in->requested_known ? in->requested : in->observed;

	if (d->before.lowered_from == 0 || in->observe)
		return false;
	return !in->observed_known ||
	    (live > target_within_platform(d, d->max) && live <= d->before.lowered_from);
}

static struct value
status_value(const struct target_ctx *d, const struct scale_decision *decision)
{
	int64_t correction_ns = d->correction.time_ns != 0 ? d->correction.time_ns :
							     d->before.correction_time;

	return ROW_WRITE(d->object.arena, status,
	    .agrees = decision->compared ? value_bool(decision->agrees) : VALUE_UNDEF,
	    .failure = failure_value(&d->object), .size = row_size_value(d->size),
	    .takeover = d->takeover != 0 ? value_int((int64_t)d->takeover) : VALUE_UNDEF,
	    .query_error = d->has_query_error ? value_bool(true) : VALUE_UNDEF,
	    .keeps_replicas = d->settings.replaces_replicas == 0 ? value_bool(true) : VALUE_UNDEF,
	    .yielded = d->yielded ? value_bool(true) : VALUE_UNDEF,
	    .parked = target_is_parked(d, decision) ? value_bool(true) : VALUE_UNDEF,
	    .override_time = d->object.override != NULL ? value_int(d->object.override->time) :
							  VALUE_UNDEF,
	    .requested = d->in.requested_known ? value_int(d->in.requested) : VALUE_UNDEF,
	    .observed = d->in.observed_known ? value_int(d->in.existing) : VALUE_UNDEF,
	    .ready = d->in.ready_known ? value_int(d->in.ready) : VALUE_UNDEF,
	    .platform_min = d->platform.min != 0 ? value_int(d->platform.min) : VALUE_UNDEF,
	    .platform_max = d->platform.has_max ? value_int(d->platform.max) : VALUE_UNDEF,
	    .scheduled_max = d->in.scheduled.ceiling != NULL ? value_int(d->max) : VALUE_UNDEF,
	    .lowered_from = is_max_pending(d) ? wire_u64(d->object.arena, d->before.lowered_from) :
						VALUE_UNDEF,
	    .correction_time = correction_ns != 0 ? value_int(correction_ns) : VALUE_UNDEF,
	    .corrected_from = d->correction.time_ns != 0 ? value_int(d->correction.from) :
							   VALUE_UNDEF,
	    .claim = target_stored_claim(d, decision),
	    .allowance = allowance_value(d->object.arena, &d->object.tick->allowance),
	    .anomaly = optional_text(d->anomaly), .victim = optional_text(target_victim(d)),
	    .candidate_divergence = optional_text(d->candidate_divergence),
	    .stuck = decision->stuck ? value_bool(true) : VALUE_UNDEF);
}

/* Returns true if agents must learn of a new count, of a new basis for it, or of a victim. */
static bool
size_changed(const struct target_ctx *d, const struct scale_decision *decision)
{
	const struct object *object = &d->object;
	bool has_new_count = decision->desired != clamp_replicas(object->target->desired) ||
	    d->adopted;
	/* The count has become usable or unusable, or Regent has taken it over from someone. */
	bool has_new_basis = d->size != row_target_size(object->target) ||
	    (object->decided->known && d->size != d->before.size) ||
	    d->takeover != d->before.takeover;
	bool has_new_parking = target_is_parked(d, decision) != d->before.parked;
	/* A pool restarts replicas by itself, unless its agent knows that this is turned off. */
	bool has_new_setting = d->before.keeps_replicas != (d->settings.replaces_replicas == 0);
	/* Since the last decision, the actuator, the override or the spec has changed. */
	bool follows_change = object->decided->revision < object->target->fence ||
	    d->before.override_time != (object->override == NULL ? 0 : object->override->time) ||
	    target_was_resized_by_command(object);
	const char *victim = target_victim(d);
	bool has_new_victim = !str_eq_c(d->before.victim, victim == NULL ? "" : victim);
	bool has_new_instruction = has_new_victim || has_new_setting || has_new_parking;

	return has_new_count || has_new_basis || follows_change || has_new_instruction;
}

/* Returns true if the history must get a new reason, although the count may be the same. */
static bool
reason_changed(const struct target_ctx *d, const struct scale_decision *decision,
    const struct scale_memory *previous)
{
	const struct object *object = &d->object;
	/* An override has begun or ended, or drift has been corrected. */
	bool has_event = object_has_new_override(object) || object->override_ended != NULL ||
	    d->correction.time_ns != 0;
	/* Another guard, limit, rule or version sets the count. */
	bool has_new_cause = strcmp(previous->cause, decision->cause) != 0 ||
	    previous->winner != d->memory->winner || object_has_new_bundles(object);
	/* A problem that the reason names has begun or ended. */
	bool has_problem_changed = decision->stuck != d->before.stuck ||
	    d->has_query_error != d->before.query_error ||
	    !value_eq(failure_value(object), d->before.failure);
	bool has_new_anomaly = d->anomaly != NULL && d->before.anomaly.len == 0;
	const struct replacement *was = &previous->replacement, *is = &d->memory->replacement;
	bool has_replacement_changed = MAX(was->phase, is->phase) >= REPLACEMENT_NAMED &&
	    (was->phase != is->phase || was->obstacle != is->obstacle);
	/* The reason ends with a remark on each of these. */
	bool has_new_remark = has_new_anomaly || has_replacement_changed;

	return has_event || has_new_cause || has_problem_changed || has_new_remark;
}

/* Returns true for an evaluation between ticks that has added no replica. The tick decides then. */
static bool
is_event_without_effect(const struct target_ctx *d, const struct scale_decision *decision)
{
	return (d->in.woken && decision->desired == 0) ||
	    (d->in.is_surge && !target_surge_scales_out(d, decision));
}

/* Builds the row. A decision is recorded if the size or its reason has changed. Otherwise the row
 * is quiet and only updates state, or is omitted. */
static struct value
build_row(struct target_ctx *d, const struct scale_decision *decision,
    const struct scale_memory *previous, bool *ret_memory_only)
{
	struct object *object = &d->object;
	struct value status = status_value(d, decision), memory;
	bool same = value_eq(status, d->object.status) && !value_defined(d->baseline);

	*ret_memory_only = awaits_first_report(d) || is_event_without_effect(d, decision);
	if (*ret_memory_only)
		return VALUE_UNDEF;
	*ret_memory_only = !size_changed(d, decision) && !reason_changed(d, decision, previous);
	if (*ret_memory_only && same && memcmp(previous, d->memory, sizeof(*previous)) == 0)
		return VALUE_UNDEF;
	memory = scale_memory_value(object->arena, d->memory);
	if (*ret_memory_only && same && value_eq(memory, object->target->memory))
		return VALUE_UNDEF;
	if (*ret_memory_only)
		return object_row(object, true,
		    &(const struct row_proposed_decision_values){
			.status = status, .memory = memory, .baseline = d->baseline });
	return object_row(object, false,
	    &(const struct row_proposed_decision_values){
		.proposed = d->in.proposal.outcome == POLICY_DEFINED ? value_int(decision->raw) :
								       VALUE_UNDEF,
		.desired = value_int(decision->desired),
		.reason = value_string_c(target_reason(d, decision)),
		.trace = texts_value(object->arena, decision->trace, decision->n_trace),
		.input = decision->desired !=
			(d->adopted ? d->in.desired : clamp_replicas(object->target->desired)) ?
		    recordable_input(d->need.input) :
		    VALUE_UNDEF,
		.status = status,
		.memory = memory,
		.baseline = d->baseline });
}

/* Returns true if a schedule sizes the target, or a floor in place of a goal. */
static bool
has_planned_size(const struct target_ctx *d)
{
	if (d->settings.schedule.n != 0 || d->memory->floor != 0)
		return true;
	for (size_t i = 0; i < d->rules.matches.n; i++)
		if (d->rules.matches.items[i].kind == RULE_AT_LEAST)
			return !d->in.has_goal;
	return false;
}

static uint64_t
hash_version(const struct target_ctx *d)
{
	const struct row_target *target = d->object.target;
	uint64_t hash = rng_mix(target->changed.revision) + (uint64_t)target->override.time;

	for (int level = 0; level < SCOPE_LEVELS; level++) {
		const struct policy_layer *layer = policy_layer(d->object.tick->active.policy,
		    (enum scope_level)level);

		if (layer != NULL)
			hash = rng_mix(hash + layer->activation) ^
			    hash_bytes(layer->documents, strlen(layer->documents));
	}
	return hash | 1;
}

static void
summarize(const struct target_ctx *d, struct tick_result *ret)
{
	const struct row_target *target = d->object.target;
	const struct row_actuator *actuator = &target->spec.actuator;
	struct str agent = row_target_lease(target).agent;
	double budget;

	ret->evidence = d->in.evidence;
	ret->capped = d->windows->long_window.capped != NULL;
	ret->input = d->need.input;
	ret->rules = d->rules;
	ret->sampled = d->sampled;
	ret->frozen = d->in.freeze_in != NULL;
	ret->anomaly = d->anomaly;
	ret->replacement = replacement_describe(d);
	ret->candidate_divergence = d->candidate_divergence;
	ret->calls = d->windows->long_window.sums.requests;
	ret->errors = d->windows->long_window.sums.errors;
	ret->has_source_error = d->has_query_error;
	ret->has_ready_replica = d->in.ready_known && d->in.ready != 0;
	ret->has_unready_replica = d->in.ready_known && d->in.ready < d->in.existing;
	ret->actuator = agent.len != 0 ? value_string(agent) : actuator->labels;
	ret->spec = (struct target_summary){ .min = d->min,
		.max = d->max,
		.scheduled_min = d->in.scheduled.min,
		.platform = d->platform,
		.switched_off = platform_is_switched_off(&d->platform) ||
		    (d->in.max == 0 && row_size_is_usable(d->size)),
		.changed_s = target->changed.time / NS_PER_S,
		.hash = value_hash(value_object_without(d->object.arena, target->spec.raw,
		    value_string_c("labels"))),
		.version = hash_version(d),
		.ready_timeout_s = (unsigned)d->settings.ready_s,
		.activation = d->object.tick->active.activation,
		.enforcing = !d->in.observe,
		.is_unscaled = scaling_spec_is_unscaled(&target->spec),
		.namespace_assigned = target->namespace_assigned,
		.self_tuning = object_is_self_tuning(&d->object),
		.has_own_need = d->object.has_own_need,
		.states_capacity = scaling_spec_states_capacity(&target->spec),
		.needs_metrics = d->in.has_metric_source ||
		    (!has_planned_size(d) && d->object.failure == TICK_UNDEFINED),
		.overridden = d->in.override != NULL || scaling_spec_is_paused(&target->spec) };
	if (!scaling_spec_slo(&target->spec, &ret->spec.slo_ms, &budget))
		ret->spec.slo_ms = 0;
}

static void
summarize_decision(const struct target_ctx *d, const struct scale_decision *decision,
    struct tick_result *ret)
{
	const struct scale_memory *memory = d->memory;

	ret->proposed = decision->raw;
	ret->desired = decision->desired;
	ret->before = clamp_replicas(d->object.target->desired);
	ret->size = d->size;
	ret->stuck = decision->stuck;
	ret->budget_unmet = value_defined(value_get(value_get(d->input, value_string_c("forecast")),
	    value_string_c("budget_unmet")));
	ret->symptom = d->in.capacity.symptom;
	ret->reading = d->reading;
	ret->piles_up = d->piles_up;
	ret->has_failed_trial = trial_has_failed(&memory->trial) && memory->trial.healthy_ns == 0;
	ret->guard = decision->cause;
	ret->claim = d->claim;
	ret->without_budgets = decision->without_budgets;
	ret->compared = decision->compared;
	ret->agreement = decision->agreement;
}

static struct value
explain(struct target_ctx *d, const struct scale_decision *decision,
    const struct pipeline_observed *observed)
{
	int64_t paused_until_ns = d->memory->pause.until_ns;

	return value_merge(d->object.arena, target_explanation(d, decision),
	    OBJECT(d->object.arena, { "reaction", target_reaction(d) },
		{ "missed_cpu_surge", target_missed_surge(d, &observed->cpu_surge) },
		{ "surges_paused_until",
		    paused_until_ns > d->in.tick_ns ? value_int(paused_until_ns) : VALUE_UNDEF }));
}

/* Call this last, because a policy's texts can fail, which must not change the result. */
static void
describe(struct target_ctx *d, const struct scale_decision *decision,
    const struct pipeline_observed *observed, struct tick_result *ret)
{
	ret->decided = d->object.decided->revision;
	if (ret->is_managed && ret->memory_only && object_is_reason_due(&d->object))
		ret->reason = target_reason(d, decision);
	if (d->object.tick->explain)
		ret->explanation = explain(d, decision, observed);
}

/* Reports the metrics of a dependency that Regent does not scale. No rule applies to it. If it was
 * once scaled, its row loses the last size, and its claim to budgets. */
static void
measure_unscaled(struct target_ctx *d, const struct pipeline_observed *observed,
    struct tick_result *ret)
{
	struct object *object = &d->object;
	struct value status = ROW_WRITE(object->arena, status,
	    .size = row_size_value(ROW_SIZE_UNKNOWN),
	    .parked = wire_get(object->status, "parked")); /* Agents would miss a change. */

	if (object->tick->is_event)
		return;
	target_read_windows(d, observed);
	build_input(d, observed);
	d->need.input = d->input;
	summarize(d, ret);
	ret->size = ROW_SIZE_UNKNOWN;
	ret->guard = "";
	ret->memory_only = true;
	if (object->decided->known && !value_eq(status, object->status))
		ret->row = object_row(object, true,
		    &(const struct row_proposed_decision_values){ .status = status });
}

void
pipeline_target(const struct tick *tick, struct value row, const struct pipeline_observed *observed,
    struct arena *arena, struct tick_result *ret)
{
	struct target_windows windows;
	struct scale_memory memory, previous;
	struct target_ctx d = { .memory = &memory, .windows = &windows, .input = VALUE_UNDEF };
	struct scale_decision decision;
	struct row_target target;
	struct diag cause = { 0 };

	*ret = (struct tick_result){ .row = VALUE_UNDEF, .text = "", .input = VALUE_UNDEF };
	row_target_read(row, &target);
	ret->is_managed = target.managed_by.known;
	if (!object_init_target(&d.object, tick, &target, arena))
		return;
	object_scale_settings(&d.object, &d.settings);
	if (scale_memory_read(target.memory, &memory, &cause) != OK) {
		object_fail(&d.object, TICK_BAD_MEMORY, "%s", cause.text);
		ret->failure = d.object.failure;
		ret->text = d.object.text;
		object_fini(&d.object);
		return;
	}
	if (scaling_spec_is_unscaled(&target.spec)) {
		measure_unscaled(&d, observed, ret);
		object_fini(&d.object);
		return;
	}
	memcpy(&previous, &memory, sizeof(previous));
	d.graph = observed->graph;
	target_read_windows(&d, observed);
	target_read_cpu_load(&d, &observed->cpu.load, observed->cpu.at_ns);
	if (tick->is_event && !target_apply_surge(&d)) {
		object_fini(&d.object);
		return;
	}
	build_input(&d, observed);
	target_decide(&d, &decision);
	if (tick->shadow != NULL)
		target_evaluate_shadow(&d, &previous, &decision, tick->shadow);
	target_commit_replacement(&d, &decision);
	target_detect_anomaly(&d, decision.desired);
	/* build_row() evaluates the reasons, which can fail separately. */
	ret->failure = d.object.failure;
	ret->text = d.object.text;
	ret->row = build_row(&d, &decision, &previous, &ret->memory_only);
	summarize(&d, ret);
	summarize_decision(&d, &decision, ret);
	if (target.spec.mode == ROW_OBSERVE)
		ret->sample = target_observe_sample(&d, &decision, observed->own_size);
	ret->trace = decision.trace;
	ret->n_trace = decision.n_trace;
	describe(&d, &decision, observed, ret);
	object_fini(&d.object);
}
