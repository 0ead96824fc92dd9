/* Formats `regent explain` output: overrides, the current evaluation, the last
 * decision with its rule results and guard trace, and the actuator status. */
#include "api/row/call_settings.h"
#include "api/row/scaling_spec.h"
#include "api/row/stop.h"
#include "cli/explain/internal.h"
#include "decision/pipeline/pipeline.h"

/* Fields that are only printed are read as ANY; absent ones are VALUE_UNDEF. */
#define OBJECT_STATE(FIELD) \
	FIELD(key, ANY, REQUIRED, "the object's key") \
	FIELD(desired, ANY, OPTIONAL, "targets only") \
	FIELD(mode, ANY, OPTIONAL, "circuits only") \
	FIELD(computed_state, ANY, OPTIONAL, "the circuit's computed state") \
	FIELD(override, ANY, OPTIONAL, "an operator's override")
WIRE_STRUCT(object_state, OBJECT_STATE)
#define OVERRIDE(FIELD) \
	FIELD(key, STR, OPTIONAL, "scope of an emergency stop") \
	FIELD(kind, STR, OPTIONAL, "pause or set") \
	FIELD(user, ANY, REQUIRED, "user") \
	FIELD(time, ANY, REQUIRED, "start time") \
	FIELD(until, ANY, OPTIONAL, "expiry time") \
	FIELD(note, ANY, OPTIONAL, "reason")
WIRE_STRUCT(override, OVERRIDE)

static void
add_author(const struct override *override, struct buf *out)
{
	show_text(override->user, out);
	buf_add_c(out, " since ");
	show_time(override->time, out);
	if (value_defined(override->until)) {
		buf_add_c(out, " until ");
		show_time(override->until, out);
	}
	if (value_defined(override->note)) {
		buf_add_c(out, ": ");
		show_text(override->note, out);
	}
	buf_add_byte(out, '\n');
}

void
stop_lines(struct value stop, const char *indent, struct buf *out)
{
	struct arena *arena = arena_new();
	struct override override;

	override_read(stop, &override);
	buf_add_c(out, "Emergency stop of ");
	show_text(value_string_c(stop_scope_text(arena, override.key)), out);
	buf_add_c(out, " by ");
	add_author(&override, out);
	buf_add_c(out, indent);
	show_text(value_string_c(stop_end_command(arena, override.key)), out);
	buf_add_byte(out, '\n');
	arena_free(arena);
}

void
override_line(struct value row, struct buf *out)
{
	struct object_state object;
	struct override override;

	object_state_read(row, &object);
	override_read(object.override, &override);
	show_text(object.key, out);
	if (str_eq_c(override.kind, "pause")) {
		buf_add_c(out, ": paused by "); /* Others may have changed the size since. */
	} else if (!value_defined(object.mode)) {
		buf_add_byte(out, ' ');
		show_text(object.desired, out);
		buf_add_c(out, ": set by ");
	} else {
		buf_add_byte(out, ' ');
		show_text(object.mode, out);
		if (value_defined(object.computed_state)) {
			buf_add_c(out, " (computed: ");
			show_text(object.computed_state, out);
			buf_add_byte(out, ')');
		}
		buf_add_c(out, " by ");
	}
	add_author(&override, out);
}

#define DECISION(FIELD) \
	FIELD(key, ANY, REQUIRED, "the object's key") \
	FIELD(time, I64, REQUIRED, "commit time") \
	FIELD(before, ANY, OPTIONAL, "previous replica count or state") \
	FIELD(desired, ANY, OPTIONAL, "a target's new replica count") \
	FIELD(status, ANY, OPTIONAL, "a circuit's effective state") \
	FIELD(circuit, ANY, OPTIONAL, "a circuit's breaker state") \
	FIELD(reason, ANY, OPTIONAL, "one-line explanation") \
	FIELD(proposed, ANY, OPTIONAL, "the policy's result") \
	FIELD(layers, ANY, OPTIONAL, "the bundles that decided") \
	FIELD(trace, ANY, OPTIONAL, "one line per guard") \
	FIELD(input, ANY, OPTIONAL, "the policy's input")
WIRE_STRUCT(decision, DECISION)
#define BREAKER_VIEW(FIELD) \
	FIELD(state, ANY, OPTIONAL, "breaker state") \
	FIELD(since, ANY, OPTIONAL, "time of the last transition")
WIRE_STRUCT(breaker_view, BREAKER_VIEW)

/* Returns the new replica count or the new effective circuit state. */
static struct value
decision_result(const struct decision *decision)
{
	struct breaker_view effective, circuit;

	breaker_view_read(decision->status, &effective);
	breaker_view_read(decision->circuit, &circuit);
	if (value_defined(decision->desired))
		return decision->desired;
	return value_defined(effective.state) ? effective.state : circuit.state;
}

struct value
decision_after(struct value row)
{
	struct decision decision;

	decision_read(row, &decision);
	return decision_result(&decision);
}

struct value
decisions_fold_probes(struct arena *arena, struct value rows, bool newest_first)
{
	struct value *kept = arena_array(arena, rows.len, sizeof(*kept));
	struct map probing = { 0 }; /* Circuits whose next decision is about probes. */
	uint32_t n = 0;

	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_decision decision;
		struct row_status status;

		row_decision_read(rows.items[newest_first ? i : rows.len - 1 - i], &decision);
		row_status_read(decision.status, &status);
		if (!status.probing)
			(void)map_delete(&probing, decision.key);
		else if (map_put(&probing, decision.key, kept) != NULL)
			continue;
		kept[newest_first ? n : rows.len - 1 - n] = decision.raw;
		n++;
	}
	map_fini(&probing);
	return n == rows.len ? rows : value_array(newest_first ? kept : kept + rows.len - n, n);
}

static bool
reason_names_states(struct value reason)
{
	return reason.tag == VALUE_STRING && str_find(value_str(reason), STR(" -> "), 0) >= 0;
}

void
decision_change(struct value row, struct buf *out)
{
	struct decision decision;
	struct row_status status;
	struct value after;

	decision_read(row, &decision);
	row_status_read(decision.status, &status);
	after = decision_result(&decision);
	if (!value_defined(decision.circuit) || !reason_names_states(decision.reason)) {
		show_text(decision.before, out);
		/* Some decisions contain neither a replica count nor a state. */
		if (value_defined(after)) {
			buf_add_c(out, " -> ");
			show_text(after, out);
		}
		buf_add_c(out, "  ");
	}
	show_text(decision.reason, out);
	if (status.candidate_divergence.len != 0) {
		buf_add_c(out, "; ");
		show_text(value_string(status.candidate_divergence), out);
	}
	buf_add_byte(out, '\n');
}

void
decision_line(struct value row, struct buf *out)
{
	struct decision decision;
	char time[RFC3339_MAX];

	decision_read(row, &decision);
	clock_format_rfc3339(decision.time / NS_PER_S * NS_PER_S, time);
	buf_printf(out, "%s  ", time);
	show_text(decision.key, out);
	buf_add_c(out, "  ");
	decision_change(row, out);
}

/* -- Explanation ---------------------------------------------------------- */

/* Appends each rule's result for the recorded input. */
static void
explain_rules(const struct explanation *result, struct buf *out)
{
	struct value rules = result->rules;
	uint32_t i;

	if (value_defined(result->rules_error)) {
		buf_add_c(out, "\nrules: unavailable: ");
		show_text(result->rules_error, out);
		buf_add_byte(out, '\n');
	}
	if (rules.tag != VALUE_OBJECT)
		return;
	buf_add_c(out, "\nrules:\n");
	for (i = 0; i < rules.len; i++) {
		buf_add_c(out, "  ");
		show_text(rules.pairs[i].key, out);
		buf_add_c(out, " = ");
		value_to_json(rules.pairs[i].val, JSON_COMPACT, out);
		buf_add_byte(out, '\n');
	}
}

/* Appends the conditions of each rule, with their results and values. */
static void
explain_conditions(struct value conditions, const char *title, struct buf *out)
{
	if (conditions.tag != VALUE_OBJECT || conditions.len == 0)
		return;
	buf_add_c(out, title);
	for (uint32_t i = 0; i < conditions.len; i++) {
		struct value text = conditions.pairs[i].val;

		for (uint32_t k = 0; text.tag == VALUE_STRING && k < text.len; k++) {
			if (k == 0 || text.text[k - 1] == '\n')
				buf_add_c(out, "  ");
			buf_add_byte(out, text.text[k]);
		}
	}
}

/* Appends one line per guard. */
static void
trace_lines(struct value trace, struct buf *out)
{
	for (uint32_t i = 0; trace.tag == VALUE_ARRAY && i < trace.len; i++) {
		buf_add_c(out, "  ");
		show_text(trace.items[i], out);
		buf_add_byte(out, '\n');
	}
}

/* Appends the policy's proposal, each guard's effect and the final result. */
static void
explain_trace(const struct decision *decision, struct buf *out)
{
	struct arena *arena = arena_new();
	const char *bundles = layers_summary(arena, decision->layers);

	buf_add_c(out, "policy result: ");
	show_text(decision->proposed, out);
	buf_add_c(out, " (");
	show_text(value_string_c(bundles[0] == '\0' ? "no bundle" : bundles), out);
	buf_add_c(out, ")\n");
	arena_free(arena);
	trace_lines(decision->trace, out);
	buf_add_c(out, "final: ");
	show_text(decision_result(decision), out);
	buf_add_byte(out, '\n');
}

/* Appends the effective state of each zone or instance of a circuit. */
static void
explain_sub_breakers(struct value zones, const char *kind, struct buf *out)
{
	for (uint32_t i = 0; zones.tag == VALUE_OBJECT && i < zones.len; i++) {
		struct breaker_view part;

		breaker_view_read(zones.pairs[i].val, &part);
		buf_printf(out, "%s ", kind);
		show_text(zones.pairs[i].key, out);
		buf_add_c(out, ": ");
		show_text(part.state, out);
		buf_add_c(out, " since ");
		show_time(part.since, out);
		buf_add_byte(out, '\n');
	}
}

#define LOCAL_BREAKER(FIELD) \
	FIELD(agent, ANY, REQUIRED, "agent ID") \
	FIELD(limit, ANY, OPTIONAL, "calls in flight, if the item is a concurrency limit") \
	FIELD(would_reject, ANY, OPTIONAL, "calls above such limits in observe mode") \
	FIELD(state, ANY, OPTIONAL, "state of the local breaker") \
	FIELD(until, ANY, OPTIONAL, "expiry time") \
	FIELD(decided_by, ANY, OPTIONAL, "policy or thresholds") \
	FIELD(reason, ANY, OPTIONAL, "one-line explanation")
WIRE_STRUCT(local_breaker, LOCAL_BREAKER)

void
explain_local_breakers(struct value list, bool agent_scope, struct buf *out)
{
	if (agent_scope)
		buf_printf(out, "scope: agent (each agent runs its own breaker)%s\n",
		    list.len == 0 ? "; none is open" : "");
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct local_breaker breaker;

		local_breaker_read(list.items[i], &breaker);
		if (value_defined(breaker.limit)) {
			buf_add_c(out, "agent ");
			show_text(breaker.agent, out);
			buf_add_c(out, " rejects calls above a concurrency limit of ");
			show_text(breaker.limit, out);
		} else if (value_defined(breaker.would_reject)) {
			buf_add_c(out, "agent ");
			show_text(breaker.agent, out);
			buf_add_c(out, " would have rejected about ");
			show_text(breaker.would_reject, out);
			buf_add_c(out, " calls above a concurrency limit, most recently ");
			show_time(breaker.until, out);
		} else {
			buf_add_c(out, "local breaker on agent ");
			show_text(breaker.agent, out);
			buf_add_c(out, ": ");
			show_text(breaker.state, out);
			if (value_defined(breaker.until)) {
				buf_add_c(out, " until ");
				show_time(breaker.until, out);
			}
			buf_add_c(out, ", decided by ");
			show_text(breaker.decided_by, out);
		}
		if (breaker.reason.len != 0) {
			buf_add_c(out, ": ");
			show_text(breaker.reason, out);
		}
		buf_add_byte(out, '\n');
	}
}

#define HOOK(FIELD) \
	FIELD(agent, ANY, REQUIRED, "agent that ran it") \
	FIELD(desired, ANY, REQUIRED, "requested replica count") \
	FIELD(result, STR, OPTIONAL, "ok, busy, exit, killed, timeout or failed") \
	FIELD(reason, ANY, OPTIONAL, "name of the workload's problem") \
	FIELD(message, ANY, OPTIONAL, "its cause, or a note if there is no problem") \
	FIELD(autoscaler, ANY, OPTIONAL, "another autoscaler of the workload") \
	FIELD(status, ANY, OPTIONAL, "exit status") \
	FIELD(signal, ANY, OPTIONAL, "terminating signal") \
	FIELD(failures, ANY, OPTIONAL, "consecutive failures") \
	FIELD(observe_error, ANY, OPTIONAL, "why observations fail") \
	FIELD(errors, ANY, OPTIONAL, "error output")
WIRE_STRUCT(hook, HOOK)

/* Appends a text and ends its last line, unless it is empty. */
static void
show_lines(struct value text, struct buf *out)
{
	if (text.tag != VALUE_STRING || text.len == 0)
		return;
	show_text(text, out);
	if (text.text[text.len - 1] != '\n')
		buf_add_byte(out, '\n');
}

/* Appends the state of the workload and the result of the actuator's last run. */
static void
explain_hook(struct value status, bool enforcing, struct buf *out)
{
	struct hook hook;

	if (!value_defined(status))
		return;
	hook_read(status, &hook);
	if (value_defined(hook.autoscaler)) {
		buf_add_c(out, "scaled by: ");
		show_text(hook.autoscaler, out);
		buf_add_byte(out, '\n');
	}
	if (value_defined(hook.reason) || value_defined(hook.message)) {
		buf_add_c(out, "workload: ");
		if (value_defined(hook.reason)) {
			show_text(hook.reason, out);
			buf_add_c(out, ": ");
		}
		show_text(hook.message, out);
		buf_add_byte(out, '\n');
	}
	if (value_defined(hook.observe_error)) {
		buf_add_c(out, "cannot observe: ");
		show_lines(hook.observe_error, out);
	}
	if (hook.result.len == 0 || (!enforcing && str_eq_c(hook.result, "ok")))
		return;
	buf_add_c(out, "actuator on ");
	show_text(hook.agent, out);
	buf_add_c(out, ", scaling to ");
	show_text(hook.desired, out);
	buf_add_c(out, " replicas: ");
	if (str_eq_c(hook.result, "ok")) {
		buf_add_c(out, "ok\n");
		return;
	}
	if (str_eq_c(hook.result, "busy")) {
		buf_add_c(out, "waiting, because the platform is busy\n");
		show_lines(hook.errors, out);
		return;
	}
	if (str_eq_c(hook.result, "exit")) {
		buf_add_c(out, "exit status ");
		show_text(hook.status, out);
	} else if (str_eq_c(hook.result, "killed")) {
		buf_add_c(out, "killed by signal ");
		show_text(hook.signal, out);
	} else {
		buf_add_c(out,
		    str_eq_c(hook.result, "timeout")	? "timed out and was killed" :
			str_eq_c(hook.result, "failed") ? "failed" :
							  "not started");
	}
	buf_add_c(out, ", consecutive failures: ");
	show_text(hook.failures, out);
	buf_add_byte(out, '\n');
	if (!value_defined(hook.message) || !value_eq(hook.errors, hook.message))
		show_lines(hook.errors, out);
}

static void
explain_missing(struct value agent, struct buf *out)
{
	if (!value_defined(agent))
		return;
	buf_add_c(out, "actuator: agent ");
	show_text(agent, out);
	buf_add_c(out,
	    " is not registered, so this target is not scaled (see regent cluster agent list)\n");
}

/* Appends the lease holder and its last actuation, if the actuator is selected
 * by labels. */
static void
explain_lease(const struct row_target *target, struct buf *out)
{
	const struct row_lease *lease = &target->lease;

	if (!value_defined(target->spec.actuator.labels))
		return;
	if (!lease->known) {
		buf_add_c(out,
		    "lease: unassigned: no connected agent has matching labels and an actuator\n");
		return;
	}
	buf_add_c(out, "lease: held by ");
	show_text(value_string(lease->agent), out);
	buf_printf(out, ", granted at revision %llu, since ", (unsigned long long)lease->token);
	show_time(value_int(lease->since), out);
	if (target->last_actuation.known) {
		buf_printf(out, "; last applied: %llu replicas at revision %llu by ",
		    (unsigned long long)target->last_actuation.desired,
		    (unsigned long long)target->last_actuation.revision);
		show_text(value_string(target->last_actuation.agent), out);
	}
	buf_add_byte(out, '\n');
}

/* Returns the basis of the count. The evaluation knows of a takeover before the row does. */
static enum row_size
current_size(const struct row_target *target, const struct evaluation *now)
{
	int size;

	return row_enum_parse(ROW_ENUM_size, now->size, &size) &&
		!row_size_is_usable((enum row_size)size) ?
	    (enum row_size)size :
	    row_target_size(target);
}

bool
explain_count_applies(const struct row_target *target, const struct evaluation *now)
{
	return !target->stop.known && !scaling_spec_is_suspended(&target->spec) &&
	    row_size_is_usable(current_size(target, now));
}

const char *
explain_unusable_count(const struct row_target *target, const struct evaluation *now)
{
	enum row_size size = current_size(target, now);

	if (row_size_is_usable(size) || target->stop.known)
		return NULL;
	if (size == ROW_SIZE_HELD || !value_defined(now->observed))
		return pipeline_size_text(size);
	return target->override.known ?
	    "Regent leaves the running size as it is until the override ends" :
	    "scaling continues from the running size at the next tick";
}

void
explain_actuation(const struct explanation *result, const struct row_target *target,
    struct buf *out)
{
	struct evaluation now;

	evaluation_read(result->now, &now);
	explain_missing(result->missing, out);
	explain_hook(result->hook,
	    target->spec.mode != ROW_OBSERVE && explain_count_applies(target, &now), out);
	explain_lease(target, out);
}

/* Appends a circuit's current state and the reasons for it, which no decision
 * records. */
static void
explain_circuit_now(const struct evaluation *now, struct buf *out)
{
	struct value reasons = now->explanation;

	for (uint32_t i = 0; reasons.tag == VALUE_ARRAY && i < reasons.len; i++) {
		buf_add_c(out, i == 0 ? "now: " : "     ");
		if (i == 0) {
			show_text(now->state, out);
			buf_add_c(out, ": ");
		}
		show_text(reasons.items[i], out);
		buf_add_byte(out, '\n');
	}
	if (now->strategy.tag == VALUE_STRING) {
		buf_add_c(out, "strategy: ");
		show_text(now->strategy, out);
		buf_add_byte(out, '\n');
	}
}

/* Appends one line per metric with its state, source and age. */
static void
explain_metric_status(struct value input, struct buf *out)
{
	struct value all = value_get(input, value_string_c("metric_status"));

	for (uint32_t i = 0; all.tag == VALUE_OBJECT && i < all.len; i++) {
		struct metric_status status;

		metric_status_read(all.pairs[i].val, &status);
		buf_add_c(out, "    ");
		show_text(all.pairs[i].key, out);
		buf_add_c(out, ": ");
		show_text(value_string(status.state), out);
		if (value_defined(status.source)) {
			buf_add_c(out, ", from ");
			show_text(status.source, out);
		}
		if (value_defined(status.age_s)) {
			buf_add_c(out, ", last sample ");
			show_text(status.age_s, out);
			buf_add_c(out, " s ago");
		}
		if (value_is_number(status.coverage))
			buf_printf(out, ", covers %.0f%% of the replicas",
			    100 * value_to_double(status.coverage));
		if (value_defined(status.error)) {
			buf_add_c(out, ": ");
			show_text(status.error, out);
		}
		if (value_defined(status.measured)) {
			buf_add_c(out, ", measured as ");
			show_text(status.measured, out);
			buf_add_c(out, " at an earlier size");
		}
		buf_add_byte(out, '\n');
	}
}

/* Appends the result of evaluating a target now, since its last decision may be old. */
static void
explain_target_now(struct value object, const struct evaluation *now, struct buf *out)
{
	struct row_target target;
	struct row_input input;

	if (!value_defined(now->desired))
		return;
	row_input_read(now->input, &input);
	buf_add_c(out, "now: ");
	show_text(now->desired, out);
	buf_add_c(out, " desired, ");
	if (value_defined(now->requested)) {
		show_text(now->requested, out);
		buf_add_c(out, " requested, ");
	}
	if (value_defined(now->observed))
		show_text(now->observed, out);
	else
		buf_add_c(out, "unknown");
	buf_add_c(out, " observed");
	if (value_defined(now->ready)) {
		buf_add_c(out, ", ");
		show_text(now->ready, out);
		buf_add_c(out, " ready");
	}
	if (value_defined(now->stopping)) {
		buf_add_c(out, ", ");
		show_text(now->stopping, out);
		buf_add_c(out, " stopping");
	}
	row_target_read(object, &target);
	if (!explain_count_applies(&target, now))
		buf_add_c(out, "; the desired count is not applied");
	buf_add_byte(out, '\n');
	trace_lines(now->trace, out);
	buf_add_c(out, "  metrics: ");
	if (input.metrics.tag == VALUE_OBJECT && input.metrics.len != 0)
		value_to_json(input.metrics, JSON_COMPACT, out);
	else
		buf_add_c(out, "none");
	buf_add_byte(out, '\n');
	explain_metric_status(now->input, out);
	buf_add_byte(out, '\n');
}

/* Appends the input of the last change, or the current input if there is none.
 * Also appends a target's current conditions, which say why a rule does not match. */
static void
explain_input(struct value input, const struct evaluation *now, struct buf *out)
{
	bool recorded = value_defined(input), target = value_defined(now->desired);

	if (!recorded && target)
		input = now->input;
	if (!value_defined(input))
		buf_add_c(out, "\ninput: not recorded, because nothing changed");
	else
		buf_add_c(out, recorded ? "\ninput: " : "\ncurrent input: ");
	if (value_defined(input))
		value_to_json(input, JSON_INDENT, out);
	buf_add_byte(out, '\n');
	if (target)
		explain_conditions(now->explanation, "\ncurrent conditions:\n", out);
}

void
explain_anomalies(const struct row_target *target, struct buf *out)
{
	struct row_status status;

	row_status_read(target->status, &status);
	if (status.anomaly.len != 0) {
		buf_add_c(out, "anomaly: baseline is ");
		show_text(value_string(status.anomaly), out);
		buf_add_byte(out, '\n');
	}
	if (status.candidate_divergence.len != 0) {
		buf_add_c(out, "candidate divergence: ");
		show_text(value_string(status.candidate_divergence), out);
		buf_add_byte(out, '\n');
	}
}

void
explain_call_settings(const struct row_circuit *circuit, struct buf *out)
{
	struct arena *arena = arena_new();
	struct call_settings merged = { 0 };
	struct row_status status;
	struct diag unknown = { 0 };
	struct value settings;

	call_settings_read(call_settings_merge(arena, circuit->spec.raw, circuit->settings,
			       &unknown),
	    &merged);
	settings = call_settings_value(arena, &merged, CALL_WRITTEN);
	row_status_read(circuit->status, &status);
	for (uint32_t i = 0; settings.tag == VALUE_OBJECT && i < settings.len; i++) {
		show_text(settings.pairs[i].key, out);
		buf_add_byte(out, ' ');
		show_text(settings.pairs[i].val, out);
		buf_add_c(out, i + 1 < settings.len ? ", " : "\n");
	}
	if (unknown.code != OK) /* The controller has accepted them, so it is a later version. */
		buf_printf(out, "not shown by this version of regent: %.*s\n",
		    (int)strcspn(unknown.text, ";"), unknown.text);
	if (status.settings_error.len != 0) {
		buf_add_c(out, "invalid call settings, which are not applied: ");
		show_text(value_string(status.settings_error), out);
		buf_add_byte(out, '\n');
	}
	arena_free(arena);
}

static void
explain_object(const struct explanation *result, struct buf *out)
{
	struct row_circuit circuit;
	struct row_target target; /* the kind that does not match stays empty */

	row_circuit_read(result->object, &circuit);
	row_target_read(result->object, &target);
	explain_actuation(result, &target, out);
	explain_call_settings(&circuit, out);
	explain_sub_breakers(circuit.zones, "zone", out);
	explain_sub_breakers(circuit.instances, "instance", out);
	explain_local_breakers(result->local_breakers, circuit.spec.scope == ROW_AGENT, out);
}

static void
explain_decisions(const struct explanation *result, const struct evaluation *now, struct buf *out)
{
	struct decision decision, newest;

	decision_read(result->decision, &decision);
	decision_read(result->newest, &newest);
	if (value_defined(result->newest)) {
		decision_line(result->newest, out);
		explain_trace(&newest, out);
		buf_add_c(out, "\nlast change:\n");
	}
	decision_line(result->decision, out);
	explain_rule_lines(result->rule_results, UINT32_MAX, out);
	explain_rules(result, out);
	explain_conditions(result->explanation, "\nconditions:\n", out);
	buf_add_byte(out, '\n');
	explain_trace(&decision, out);
	explain_input(decision.input, now, out);
}

void
explain_write(struct value response, struct buf *out)
{
	struct explanation result;
	struct evaluation now;

	explanation_read(response, &result);
	evaluation_read(result.now, &now);
	explain_summary_with(response, UINT32_MAX, out);
	buf_add_byte(out, '\n');
	explain_circuit_now(&now, out);
	explain_object(&result, out);
	explain_target_now(result.object, &now, out);
	if (value_defined(result.decision))
		explain_decisions(&result, &now, out);
	else if (value_defined(now.desired))
		explain_input(VALUE_UNDEF, &now, out);
}
