/* Explains a circuit's current state in one line. The explanation changes with
 * the traffic, so it is computed on request and not stored with decisions. */
#include "decision/circuit/internal.h"

#include "decision/breaker/answers.h"

static double
percent(uint64_t part, uint64_t whole)
{
	return whole == 0 ? 0 : 100.0 * (double)part / (double)whole;
}

static void
explain_calls(const struct circuit_ctx *d, struct buf *out)
{
	const struct metric_sums *sums = &d->stats.sums;

	buf_printf(out, "%llu calls in %u s", (unsigned long long)sums->requests, d->window_s);
	if (sums->requests != 0)
		buf_printf(out, ", %.3g%% failed, %.3g%% slow",
		    percent(sums->errors, sums->requests), percent(sums->slow, sums->requests));
	if (sums->retries != 0)
		buf_printf(out, ", %.3g%% retries", percent(sums->retries, sums->requests));
	if (sums->overloads != 0)
		buf_printf(out, ", %.3g%% overloaded", percent(sums->overloads, sums->requests));
	if (sums->rejected != 0)
		buf_printf(out, ", and %llu more rejected", (unsigned long long)sums->rejected);
}

/* Describes which requirement of has_evidence() is not met. */
static void
explain_evidence(const struct circuit_ctx *d, struct buf *out)
{
	const struct decision_evidence *e = &d->in.evidence;
	const struct breaker_settings *s = &d->settings;

	buf_add_c(out, "not enough evidence to open: ");
	if (d->in.tick_ns - d->previous.since_ns < NS_PER_S)
		buf_add_c(out, "the circuit has just closed");
	else if (!e->warm && window_is_complete(&d->stats))
		buf_add_c(out, "no agent has reported the called instances yet");
	else if (!e->warm)
		buf_printf(out, "the window is %u s and this controller has data for %u s",
		    d->window_s, d->stats.known_s);
	else if (e->agents_now == 0)
		buf_add_c(out, "no agent reports calls");
	else if (e->coverage * 100 < COVERAGE_MIN_PERCENT)
		buf_printf(out, "%.3g%% of the agents report, %d%% required", e->coverage * 100,
		    COVERAGE_MIN_PERCENT);
	else {
		explain_calls(d, out);
		buf_printf(out, "; min_volume is %lld", (long long)s->min_volume);
	}
}

static void
append_time(int64_t at_ns, struct buf *out)
{
	char time[RFC3339_MAX];

	clock_format_rfc3339(at_ns / NS_PER_S * NS_PER_S, time);
	buf_add_c(out, time);
}

/* Describes an earlier ineffective trial, which overrides the policy's current
 * verdict. */
static void
explain_ineffective(const struct circuit_ctx *d, struct buf *out)
{
	buf_printf(out, "rejecting calls did not help (%.3g%% still failed); no new trial before ",
	    100 * d->previous.failure_floor);
	append_time(d->previous.next_trial_ns, out);
	buf_add_c(out, " unless more calls fail; ");
	explain_calls(d, out);
}

static bool
has_trace(const struct breaker_decision *decision, const char *prefix)
{
	for (size_t i = 0; i < decision->n_trace; i++)
		if (str_starts_with(str_from_c(decision->trace[i]), str_from_c(prefix)))
			return true;
	return false;
}

static void
explain_closed(const struct circuit_ctx *d, struct buf *out)
{
	const struct breaker_decision *decision = &d->decision;

	if (strcmp(decision->limited_by, "no_help") == 0 && d->breaker.failure_floor > 0) {
		explain_ineffective(d, out);
		return;
	}
	if (!decision->evaluated) {
		explain_evidence(d, out);
		return;
	}
	if (decision->outcome != POLICY_DEFINED)
		buf_printf(out, "the policy returned no verdict: %s", d->object.text);
	else if (strcmp(decision->limited_by, "quorum") == 0)
		buf_add_c(out, "the policy would open the circuit, but too few agents agree");
	else if (strcmp(decision->limited_by, "no_help") == 0)
		buf_printf(out,
		    "the failures are answers such as status 500, which open the circuit "
		    "only after %d s without a success",
		    ANSWERS_ONLY_S);
	else if (d->in.processes.all.tripped != 0 && d->in.processes.all.succeeding != 0)
		buf_add_c(out, "some processes have tripped, but others succeed");
	else if (has_trace(decision, "policy open"))
		buf_add_c(out,
		    "the policy would open the circuit, but late calls may still succeed or the "
		    "failures are subsiding");
	else
		buf_add_c(out, "the policy keeps the circuit closed");
	buf_add_c(out, "; ");
	explain_calls(d, out);
	/* Append the details of the vote. */
	for (size_t i = 0; i < decision->n_trace; i++)
		if (strncmp(decision->trace[i], "quorum", 6) == 0)
			buf_printf(out, "; %s", decision->trace[i]);
}

static void
explain_open(const struct circuit_ctx *d, struct buf *out)
{
	bool expired = d->in.tick_ns >= d->previous.open_until_ns;

	if (d->previous.mode == BREAKER_OBSERVE)
		buf_add_c(out, "open in observe mode, so no calls are rejected; ");
	buf_add_c(out,
	    expired				    ? "the open period ended at " :
		d->previous.mode == BREAKER_OBSERVE ? "next evaluation at " :
						      "next probes at ");
	append_time(d->previous.open_until_ns, out);
	if (expired && d->previous.mode == BREAKER_OBSERVE)
		buf_add_c(out, ", and it closes when the verdict changes");
	else if (expired)
		buf_add_c(out, ", but no agent is available to probe");
}

/* Describes the admitted share and its purpose. */
static void
explain_share(const struct circuit_ctx *d, struct buf *out)
{
	const struct breaker *b = &d->previous;

	buf_printf(out, "%.3g%% of calls are admitted, ", b->share);
	if (b->stage == BREAKER_TRIAL)
		buf_printf(out,
		    "within the agents' concurrency limits, to test whether the failure rate falls "
		    "below %.3g%%; ",
		    100 * b->failures_before);
	else
		buf_add_c(out, "as set by the policy; ");
	explain_calls(d, out);
}

static void
explain_half_open(const struct circuit_ctx *d, struct buf *out)
{
	uint64_t ok = d->in.probes_ok, failed = d->in.probes_failed;
	const char *label = d->previous.step == 0 ? "probes" : "ramp calls";

	if (d->previous.mode == BREAKER_OBSERVE)
		buf_add_c(out,
		    "half-open in observe mode, so no calls are rejected and the effect is not "
		    "measured");
	else if (d->previous.stage == BREAKER_INEFFECTIVE)
		explain_ineffective(d, out);
	else if (d->previous.stage != BREAKER_PROBES)
		explain_share(d, out);
	else if (ok + failed == 0 && !d->in.demand)
		buf_add_c(out, "waiting for calls to use as probes");
	else
		buf_printf(out, "%s: %llu succeeded, %llu failed", label,
		    (unsigned long long)(ok + d->previous.carried), (unsigned long long)failed);
}

/* Says so if the strategy admits other calls than the current verdict asks for. */
static void
explain_departure(const struct circuit_ctx *d, struct buf *out)
{
	struct object object = d->object;
	struct value input = input_circuit(&object, &d->stats, d->streak, &d->previous);
	const char *limited_by = d->decision.limited_by;
	bool admits_all = d->breaker.share == 100 ||
	    (d->breaker.state == ROW_CLOSED && d->decision.evaluated &&
		strcmp(limited_by, "quorum") != 0);
	struct breaker_verdict verdict;

	object.all_or_none = false;
	if (object.override != NULL || d->in.per_instance ||
	    evaluate_circuit_policy(&object, input, &verdict) != POLICY_DEFINED || !verdict.open)
		return;
	if (verdict.has_admit && verdict.admit > 0 && (d->object.all_or_none || d->in.local))
		buf_printf(out,
		    "the verdict is to admit %.3g%% of the calls, but %s admits all or none; ",
		    100 * verdict.admit,
		    d->in.local ? "an agent's breaker" : "the threshold strategy");
	else if (admits_all && breaker_strategy(&d->settings, verdict.source) == ROW_ADAPTIVE)
		buf_printf(out,
		    "the verdict is to open, at %s, but the adaptive strategy admits the calls; ",
		    evaluate_circuit_cause(&object, input, ""));
}

/* Names the `trip` rule that holds the breaker, or else one that matches without an effect. */
static void
explain_trip(const struct circuit_ctx *d, struct buf *out)
{
	const struct rule_results *results = &d->rules.results;
	const struct rule_match *match = rule_results_winner(results);

	if (match != NULL) {
		if (!d->decision.changed) /* The reason of a change already names it. */
			buf_printf(out, "%s: ", rule_match_text(d->object.arena, match));
		return;
	}
	for (size_t i = 0; i < results->matches.n; i++) {
		match = &results->matches.items[i];
		if (match->kind == RULE_TRIP && match->effect == RULE_OVERRULED) {
			buf_printf(out, "%s matches, but is overruled by %s; ",
			    rule_match_text(d->object.arena, match), match->overruled_by);
			return;
		}
	}
}

const char *
circuit_explain_strategy(const struct circuit_ctx *d)
{
	const struct policy *policy = d->object.tick->active.policy;
	struct object object = d->object;
	struct breaker_verdict verdict = { .source = d->breaker.source };

	if (d->breaker.state == ROW_CLOSED)
		(void)evaluate_circuit_policy(&object,
		    input_circuit(&object, &d->stats, d->streak, &d->previous), &verdict);
	if (verdict.source == VERDICT_RULE)
		return "as_written, because a `trip` rule has opened the circuit";
	if (breaker_strategy(&d->settings, verdict.source) != d->settings.strategy)
		return "adaptive, because the default applies while the policy's verdict is "
		       "undefined; that verdict applies as_written";
	return arena_printf(d->object.arena, "%s, because %s%s",
	    row_enum_name(ROW_ENUM_strategy, (int)d->settings.strategy), d->object.strategy_origin,
	    d->object.errors_only && policy != NULL && policy_has_verdict(policy) ?
		"; error_percent replaces the policy's verdict" :
		"");
}

const char *
circuit_explain(const struct circuit_ctx *d)
{
	struct buf text = { 0 };
	const char *line;

	explain_trip(d, &text);
	explain_departure(d, &text);
	if (d->object.override != NULL)
		buf_add_c(&text, object_override_text(&d->object));
	else if (d->in.local && d->previous.state == ROW_CLOSED && !d->decision.changed)
		buf_add_c(&text, "each agent runs a local breaker");
	else if (d->decision.changed)
		buf_add_c(&text, d->decision.reason);
	else if (d->ejection_deferred && (d->ejected || d->ejection_limited))
		buf_add_c(&text, "outlier not ejected while the service's circuit limits calls");
	else if (d->in.per_instance && !d->ejected)
		buf_add_c(&text,
		    d->ejection_limited ?
			"the outlier is not ejected, because max_ejection_percent is reached" :
			"not an outlier");
	else if (d->previous.state == ROW_CLOSED)
		explain_closed(d, &text);
	else if (breaker_is_held_by_rule(&d->previous) && d->in.rule.ignores_calls &&
	    d->previous.mode == BREAKER_AUTO)
		buf_add_c(&text, "open without probes for as long as the rule matches");
	else if (d->previous.scheduled_ns != 0 && d->previous.mode == BREAKER_AUTO)
		buf_add_c(&text,
		    "no call has succeeded yet; callers make one probe at a time, and the first "
		    "success closes the circuit");
	else if (d->previous.state == ROW_OPEN)
		explain_open(d, &text);
	else
		explain_half_open(d, &text);
	line = one_line(d->object.arena, buf_str(&text));
	buf_fini(&text);
	return line;
}

struct value
pipeline_circuit_for_display(struct arena *arena, struct value value)
{
	struct row_circuit row;
	enum row_state state;

	row_circuit_read(value, &row);
	state = circuit_effective_state(&row);
	value = value_object_with(arena, value, value_string_c("computed_state"),
	    row_enum_value(ROW_ENUM_state, (int)circuit_worst_state(&row)));
	value = value_object_with(arena, value, value_string_c("state"),
	    row_enum_value(ROW_ENUM_state, (int)state));
	if (circuit_mode(&row) == BREAKER_OBSERVE)
		value = value_object_with(arena, value, value_string_c("mode"),
		    value_string_c("observe"));
	return state != ROW_HALF_OPEN || !value_defined(row.permits.share) ?
	    value :
	    value_object_with(arena, value, value_string_c("share"), row.permits.share);
}
