/* The answer with which `regent explain` opens. Each topic gets one line, and so does each of
 * the first matching rules. */
#include "api/problem.h"
#include "api/row/scaling_spec.h"
#include "base/region_key.h"
#include "cli/explain/internal.h"
#include "cli/core/unknown_value.h"

enum { LINE_BYTES_MAX = 500, RULE_LINES_MAX = 6 };

#define MISSED_SURGE(FIELD) \
	FIELD(time, I64, OPTIONAL, "when it began") \
	FIELD(ready_replicas, ANY, OPTIONAL, "at that time") \
	FIELD(full_replicas, ANY, OPTIONAL, "those that were out of CPU") \
	FIELD(cpu_avg, ANY, OPTIONAL, "their CPU, as a fraction of the request") \
	FIELD(traffic_factor, ANY, OPTIONAL, "their traffic, as a multiple of the usual") \
	FIELD(proposed, ANY, OPTIONAL, "the policy's size for it, within the maximum") \
	FIELD(advice, ANY, OPTIONAL, "the change that lets the target answer a surge")
WIRE_STRUCT(missed_surge, MISSED_SURGE)

struct summary {
	const struct explanation *result;
	struct evaluation now;
	int64_t now_ns; /* the controller's clock */
	uint32_t rule_lines_max;
	struct buf line; /* the current topic, in any number of lines */
	struct buf *out;
};

/* Appends the current topic as one line, unless it is empty. */
static void
end_topic(struct summary *s, const char *label)
{
	struct str text = buf_str(&s->line);
	size_t i;

	while (str_ends_with(text, STR("\n")))
		text.len--;
	if (text.len != 0) {
		buf_printf(s->out, "%-*s", EXPLAIN_LABEL_WIDTH, label);
		for (i = 0; i < text.len && (i < LINE_BYTES_MAX || (text.p[i] & 0xc0) == 0x80); i++)
			buf_add_str(s->out,
			    text.p[i] == '\n' ? STR("; ") : str_from(text.p + i, 1));
		buf_add_c(s->out, i < text.len ? "... (see --verbose)\n" : "\n");
	}
	s->line.len = 0;
}

static void
add_field(struct buf *out, const char *prefix, struct value value, const char *suffix)
{
	if (!value_defined(value))
		return;
	buf_add_c(out, prefix);
	show_text(value, out);
	buf_add_c(out, suffix);
}

static void
add_duration(struct buf *out, const char *prefix, int64_t ns, const char *suffix)
{
	buf_add_c(out, prefix);
	show_duration(ns, out);
	buf_add_c(out, suffix);
}

/* Metrics */

static void
add_metric(struct str name, double value, struct value source, struct buf *out)
{
	static const struct {
		const char *name, *prefix, *unit;
		double factor;
	} builtins[] = {
		{ "request_rate", "", " requests/s", 1 },
		{ "error_rate", "errors ", "%", 100 },
		{ "slow_rate", "slow ", "%", 100 },
		{ "rejected_rate", "rejected ", "%", 100 },
		{ "p99_latency_ms", "p99 ", " ms", 1 },
		{ "mean_latency_ms", "mean ", " ms", 1 },
		{ "scrapes_answered", "", " scrapes answered", 1 },
		{ "scrapes_timed_out", "", " scrapes timed out", 1 },
		{ "cpu_avg", "CPU ", "%", 100 },
		{ "memory_avg", "memory ", "%", 100 },
	};
	size_t i = 0;

	/* Only a histogram's slow calls are those that miss the SLO. */
	if (str_eq_c(name, "slow_rate") && !value_eq(source, value_string_c("promql"))) {
		buf_printf(out, "%.3g%% over slow_call_duration", 100 * value);
		return;
	}
	while (i < ARRAY_LEN(builtins) && !str_eq_c(name, builtins[i].name))
		i++;
	if (i == ARRAY_LEN(builtins)) {
		buf_printf(out, STR_FMT " %.6g", STR_ARG(name), value);
		return;
	}
	value *= builtins[i].factor;
	buf_printf(out, value >= 100 ? "%s%.0f%s" : "%s%.3g%s", builtins[i].prefix, value,
	    builtins[i].unit);
}

/* Returns true if the value aggregates the window, and is not the latest reading. */
static bool
is_windowed(const struct summary *s, struct str name, struct value source)
{
	struct row_target_spec spec = { .metrics = show_value_at(s->now.input, "spec.metrics") };

	/* Agents also scrape for the windows, so that label needs the spec's entry. */
	for (unsigned from = 0; from < METRIC_FROM__COUNT; from++)
		if (from != METRIC_FROM_AGENTS && from != METRIC_FROM_SCRAPE &&
		    value_eq(source, value_string_c(metric_traits[from].label)))
			return false;
	return scaling_spec_entry(&spec, name).from == METRIC_FROM_AGENTS;
}

/* Appends a metric's source and age, such as " (promql, 4s ago)". */
static void
add_origin(const struct summary *s, struct str name, const struct metric_status *status,
    struct buf *out)
{
	bool queried = s->now.queried_at != 0 && value_eq(status->source, value_string_c("promql"));
	int64_t age_s;

	if (!value_is_number(status->age_s) || !value_to_int64(status->age_s, &age_s)) {
		if (queried && !value_defined(status->error))
			buf_add_c(out, " (promql, age unknown)");
		return;
	}
	buf_add_c(out, " (");
	add_field(out, "", status->source, ", ");
	if (is_windowed(s, name, status->source))
		add_field(out, "over ", show_value_at(s->now.input, "window.seconds"),
		    " s, last sample ");
	add_duration(out, "",
	    s->now_ns - (queried ? s->now.queried_at : s->now.time) + age_s * NS_PER_S, " ago)");
}

/* Consecutive metrics with the same origin share it. */
static void
add_metrics(struct summary *s)
{
	struct value metrics = show_value_at(s->now.input, "metrics");
	struct value all = show_value_at(s->now.input, "metric_status");
	struct metric_status last = { 0 }, status;
	struct str name = STR("");

	for (uint32_t i = 0; all.tag == VALUE_OBJECT && i < all.len; i++) {
		struct value value = value_get(metrics, all.pairs[i].key);

		metric_status_read(all.pairs[i].val, &status);
		if (!value_is_number(value) && !str_eq_c(status.state, "stale"))
			continue;
		if (!value_eq(status.source, last.source) || !value_eq(status.age_s, last.age_s))
			add_origin(s, name, &last, &s->line);
		buf_add_c(&s->line, s->line.len == 0 ? "" : ", ");
		name = value_str(all.pairs[i].key);
		if (value_is_number(value))
			add_metric(name, value_to_double(value), status.source, &s->line);
		else
			buf_printf(&s->line, STR_FMT " is stale", STR_ARG(name));
		add_field(&s->line, " because ", status.error, "");
		if (value_is_number(status.coverage))
			buf_printf(&s->line, " from %.0f%% of the replicas",
			    100 * value_to_double(status.coverage));
		last = status;
	}
	add_origin(s, name, &last, &s->line);
	if (s->line.len == 0)
		buf_add_c(&s->line, "none");
	end_topic(s, "Metrics:");
}

/* Explains why the time in the policy's formula does not follow the latency of the metrics. */
static void
add_call_time(struct summary *s)
{
	struct value call_s = show_value_at(s->now.input, "capacity.call_time_s");

	if (value_is_number(call_s) &&
	    value_defined(show_value_at(s->now.input, "capacity.symptom")))
		buf_printf(&s->line, "%.3g s, without the wait that an overload adds",
		    value_to_double(call_s));
	end_topic(s, "Call time:");
}

static void
add_last_change(struct summary *s)
{
	struct value decided = show_value_at(value_defined(s->result->newest) ? s->result->newest :
										s->result->decision,
	    "desired");
	struct row_decision change;
	struct row_target target;

	row_target_read(s->result->object, &target);
	row_decision_read(s->result->last_change, &change);
	if (value_is_number(decided) && value_to_double(decided) != (double)target.desired &&
	    explain_count_applies(&target, &s->now)) {
		/* New bounds or an override took effect, and the next tick has yet to log it. */
		add_duration(&s->line, "", s->now_ns - target.changed.time, " ago: ");
		add_field(&s->line, "", decided, " -> ");
		buf_printf(&s->line, "%llu  the target was changed",
		    (unsigned long long)target.desired);
	} else if (value_defined(s->result->last_change)) {
		add_duration(&s->line, "", s->now_ns - change.time, " ago: ");
		decision_change(s->result->last_change, &s->line);
	} else {
		buf_add_c(&s->line,
		    value_defined(s->result->decision) ? "none in the recent decisions" :
							 "no decisions yet");
	}
	end_topic(s, "Last change:");
}

/* Targets */

/* Returns true if a rule has decided the size that is in force. A size that Regent only would or
 * will set is explained in the line "Policy". */
static bool
leads_with_rule(const struct summary *s, const struct row_target *target)
{
	return s->now.headline.len != 0 && target->spec.mode != ROW_OBSERVE &&
	    explain_count_applies(target, &s->now) &&
	    value_eq(s->now.desired, value_int((int64_t)target->desired));
}

static void
add_reason(struct summary *s, const struct row_target *target)
{
	if (s->now.headline.len != 0 && !leads_with_rule(s, target))
		add_field(&s->line, "", value_string(s->now.headline), "\n");
	add_field(&s->line, "", s->now.reason, "");
	add_field(&s->line, "unavailable: ", s->result->now_error, "");
	end_topic(s, "Policy:");
}

static void
add_size(struct summary *s, const struct row_target *target)
{
	bool applies = explain_count_applies(target, &s->now);
	struct str mode = wire_str_or(target->spec.raw, "mode", STR("enforce"));
	bool would_run = !str_eq_c(mode, "enforce") &&
	    !row_size_is_placeholder(row_target_size(target));
	uint64_t size = target->desired;
	struct buf *out = s->out;

	buf_printf(out, STR_FMT ": ", STR_ARG(target->key));
	if (leads_with_rule(s, target)) {
		show_text(value_string(s->now.headline), out);
		buf_printf(out, "\n%-*s", EXPLAIN_LABEL_WIDTH, "Size:");
	}
	if (would_run)
		buf_printf(out, "in " STR_FMT " mode, would run ", STR_ARG(mode));
	if (applies || would_run || value_to_u64(s->now.requested, &size) ||
	    value_to_u64(s->now.observed, &size))
		buf_printf(out, "%llu replica%s (", (unsigned long long)size, size == 1 ? "" : "s");
	else
		buf_add_c(out, "size unknown (");
	add_field(out, "", s->now.observed,
	    value_defined(s->now.ready) ? " running, " : " running; ");
	add_field(out, "", s->now.ready, " ready; ");
	buf_printf(out, "min %llu, max %llu", (unsigned long long)target->spec.min,
	    (unsigned long long)target->spec.max);
	add_field(out, "; scheduled min ", s->now.scheduled_min, "");
	add_field(out, "; scheduled max ", s->now.scheduled_max, "");
	add_field(out, "; platform min ", wire_get(target->status, "platform_min"), "");
	add_field(out, "; platform max ", wire_get(target->status, "platform_max"), "");
	buf_add_c(out, ").");
	add_field(out, " The policy recommends ", s->now.proposed, ".");
	if (value_is_number(s->now.desired) && applies &&
	    value_to_double(s->now.desired) != (double)target->desired)
		add_field(out, " Next: ", s->now.desired, ".");
	buf_add_byte(out, '\n');
}

static void
add_limit(struct summary *s, const struct row_target *target)
{
	const char *unusable = explain_unusable_count(target, &s->now);

	if (target->stop.known)
		stop_lines(target->stop.raw, "to end it: ", &s->line);
	if (unusable != NULL)
		buf_printf(&s->line, "%s%s\n", unusable,
		    row_target_size(target) == ROW_SIZE_UNKNOWN && !value_defined(s->now.observed) ?
			" (its agent must count the replicas; see regent doctor)" :
			"");
	if (target->override.known) {
		buf_add_c(&s->line, "override: ");
		override_line(s->result->object, &s->line);
	} else if (target->stop.known) {
		/* No guard applies during the stop. */
	} else if (value_is_number(s->now.proposed) && target->desired == target->spec.min &&
	    value_to_double(s->now.proposed) < (double)target->spec.min) {
		/* An earlier guard may hold the size too, but its end would change nothing. */
		buf_printf(&s->line, "bounds %llu (the minimum)",
		    (unsigned long long)target->spec.min);
	} else if (value_defined(s->now.limit)) {
		show_text(s->now.limit, &s->line);
		if (s->now.limit_since != 0)
			add_duration(&s->line, ", for ", s->now_ns - s->now.limit_since, "");
		if (s->now.limit_until != 0)
			add_duration(&s->line, ", ", s->now.limit_until - s->now.time, " left");
	}
	end_topic(s, "Held by:");
}

static void
add_surges(struct summary *s, const struct row_target *target)
{
	struct missed_surge surge;

	missed_surge_read(s->now.missed_cpu_surge, &surge);
	if (surge.time != 0) {
		show_time(value_int(surge.time), &s->line);
		add_duration(&s->line, " (", s->now_ns - surge.time, " ago): ");
		add_field(&s->line, "", surge.full_replicas, " of ");
		add_field(&s->line, "", surge.ready_replicas, " ready replicas were at ");
		buf_printf(&s->line, "%.0f%% CPU with %.1f times their usual traffic, and ",
		    100 * value_to_double(surge.cpu_avg), value_to_double(surge.traffic_factor));
		add_field(&s->line, "the policy would have asked for ", surge.proposed,
		    target->spec.mode == ROW_OBSERVE ? " at once in enforce mode" : " at once");
		add_field(&s->line, ". ", surge.advice, " to allow that.");
	}
	end_topic(s, "Surge:");
	if (s->now.surges_paused_until != 0) {
		buf_add_c(&s->line,
		    "after a false alarm, surges of CPU and of gauges may wait for a tick until ");
		show_time(value_int(s->now.surges_paused_until), &s->line);
		add_duration(&s->line, " (", s->now.surges_paused_until - s->now_ns, " left)");
	}
	end_topic(s, "Surge:");
}

static void
add_budgets(struct summary *s)
{
	struct value budgets = s->result->budgets;

	for (uint32_t i = 0; budgets.tag == VALUE_ARRAY && i < budgets.len; i++) {
		struct value lines = wire_get(budgets.items[i], "lines");

		for (uint32_t k = 0; lines.tag == VALUE_ARRAY && k < lines.len; k++) {
			buf_printf(s->out, "%-*s", EXPLAIN_LABEL_WIDTH, k == 0 ? "Budget:" : "");
			add_field(s->out, "", lines.items[k], "\n");
		}
	}
}

/* The other problems of a target repeat what the following lines say. */
static void
add_incident(struct summary *s)
{
	for (uint32_t i = 0; i < s->result->problems.len; i++) {
		struct wire_problem problem;
		enum problem_type type;

		wire_problem_read(s->result->problems.items[i], &problem);
		type = problem_type_find(problem.type);
		if (!problem_type_is_trouble(type) && type != PROBLEM_TARGET_STUCK)
			continue;
		add_field(&s->line, "", value_string(problem.summary), ", since ");
		show_time(value_int(problem.since), &s->line);
		end_topic(s, "Incident:");
		add_field(&s->line, "", value_string(problem.cause), "");
		end_topic(s, "");
		add_field(&s->line, "", value_string(problem.remedy), "");
		end_topic(s, "");
	}
}

static void
summarize_target(struct summary *s)
{
	struct row_target target;

	row_target_read(s->result->object, &target);
	add_size(s, &target);
	unknown_values_write(&row_target_table, target.raw, s->out);
	add_reason(s, &target);
	add_limit(s, &target);
	add_incident(s);
	add_surges(s, &target);
	explain_rule_lines(s->now.rule_results, s->rule_lines_max, s->out);
	add_budgets(s);
	if (value_defined(s->now.input))
		add_metrics(s);
	add_call_time(s);
	add_field(&s->line, "", s->now.missing_metrics, "");
	end_topic(s, "Missing:");
	explain_actuation(s->result, &target, &s->line);
	end_topic(s, "Scaling:");
	explain_anomalies(&target, &s->line);
	end_topic(s, "Note:");
}

static void
summarize_unscaled(struct summary *s, struct str key)
{
	buf_printf(s->out, STR_FMT ": a dependency that Regent measures, and does not scale.\n",
	    STR_ARG(key));
	add_incident(s);
	if (value_defined(s->now.input))
		add_metrics(s);
	add_field(&s->line, "", s->now.missing_metrics, "");
	end_topic(s, "Missing:");
}

/* Circuits */

static void
add_calls(struct summary *s)
{
	static const char *const names[] = { "request_rate", "error_rate", "p99_latency_ms",
		"rejected_rate" };
	struct value metrics = show_value_at(s->now.input, "metrics");

	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		struct value value = show_value_at(metrics, names[i]);

		if (!value_is_number(value) ||
		    (strcmp(names[i], "rejected_rate") == 0 && value_to_double(value) == 0))
			continue;
		buf_add_c(&s->line, s->line.len == 0 ? "" : ", ");
		add_metric(str_from_c(names[i]), value_to_double(value), VALUE_UNDEF, &s->line);
	}
	if (s->line.len != 0)
		add_field(&s->line, " (last ", show_value_at(s->now.input, "window.seconds"),
		    " s)");
	end_topic(s, "Metrics:");
}

/* The controller displays the mode `auto` of an observed circuit as "observe", which no row has. */
static void
add_unknown_circuit_values(struct summary *s, struct value row)
{
	struct arena *arena = arena_new();

	if (str_eq_c(wire_str_or(row, "mode", STR("")), "observe"))
		row = value_object_without(arena, row, value_string_c("mode"));
	unknown_values_write(&row_circuit_table, row, s->out);
	arena_free(arena);
}

static void
summarize_circuit(struct summary *s)
{
	struct value reasons = s->now.explanation;
	struct row_circuit circuit;
	struct row_status status;
	bool is_in_incident;

	row_circuit_read(s->result->object, &circuit);
	row_status_read(circuit.status, &status);
	is_in_incident = status.incident.known && status.incident.end == 0;
	buf_printf(s->out, STR_FMT ": ", STR_ARG(circuit.key));
	show_text(show_value_at(s->result->object, "state"), s->out);
	if (is_in_incident)
		add_duration(s->out, "; the incident began ", s->now_ns - status.incident.start,
		    " ago");
	buf_add_c(s->out,
	    str_eq_c(wire_str_or(circuit.spec.raw, "mode", STR("")), "observe") ?
		" (observe mode: the state denies no calls, but timeouts, retries and "
		"max_concurrency apply).\n" :
		".\n");
	add_unknown_circuit_values(s, circuit.raw);
	for (uint32_t i = 0; reasons.tag == VALUE_ARRAY && i < reasons.len; i++)
		add_field(&s->line, "", reasons.items[i], "\n");
	end_topic(s, "Reason:");
	if (is_in_incident && status.incident.cause.len != 0)
		show_text(value_string(status.incident.cause), &s->line);
	end_topic(s, "Cause:");
	add_field(&s->line, "", s->now.strategy, "");
	end_topic(s, "Strategy:");
	if (circuit.stop.known)
		stop_lines(circuit.stop.raw, "to end it: ", &s->line);
	if (circuit.override.known) {
		buf_add_c(&s->line, "override: ");
		override_line(s->result->object, &s->line);
	}
	end_topic(s, "Held by:");
	explain_rule_lines(s->now.rule_results, s->rule_lines_max, s->out);
	add_calls(s);
	explain_local_breakers(s->result->local_breakers, circuit.spec.scope == ROW_AGENT,
	    &s->line);
	end_topic(s, "Agents:");
	explain_call_settings(&circuit, &s->line);
	end_topic(s, "Settings:");
}

void
explain_summary_with(struct value response, uint32_t rule_lines_max, struct buf *out)
{
	struct explanation result;
	struct summary s = { .result = &result, .rule_lines_max = rule_lines_max, .out = out };
	struct row_target target;

	explanation_read(response, &result);
	evaluation_read(result.now, &s.now);
	s.now_ns = result.time != 0 ? result.time : clock_wall_ns();
	row_target_read(result.object, &target);
	if (scaling_spec_is_unscaled(&target.spec) && !region_key_is_circuit(target.key))
		summarize_unscaled(&s, target.key);
	else if (value_defined(show_value_at(result.object, "spec.max")))
		summarize_target(&s);
	else
		summarize_circuit(&s);
	add_last_change(&s);
	buf_fini(&s.line);
}

void
explain_summary(struct value response, struct buf *out)
{
	explain_summary_with(response, RULE_LINES_MAX, out);
}
