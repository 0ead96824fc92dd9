/* Describes a target's decision in one line, which begins with the rule that decided:
 *
 *   6 replicas: a critical service (critical.rego:3); the load needs 2; jobs is 20 with a ...
 */
#include "decision/target/internal.h"

static void add_clause(struct buf *text, const char *fmt, ...) PRINTF_LIKE(2, 3);

static void
add_clause(struct buf *text, const char *fmt, ...)
{
	va_list ap;

	if (text->len != 0 && !str_ends_with(buf_str(text), STR(": ")))
		buf_add_c(text, "; ");
	va_start(ap, fmt);
	buf_vprintf(text, fmt, ap);
	va_end(ap);
}

static const char *
finish_line(struct arena *arena, struct buf *text)
{
	const char *line = one_line(arena, str_from_c(buf_cstr(text)));

	buf_fini(text);
	return line;
}

/* Returns the trace line of the guard or limit that set the count, or NULL. */
static const char *
guard_line(const struct scale_decision *decision)
{
	size_t len = strlen(decision->cause), i;

	for (i = decision->n_trace; len != 0 && i-- > 0;)
		if (strncmp(decision->trace[i], decision->cause, len) == 0 &&
		    decision->trace[i][len] == ' ')
			return decision->trace[i];
	return NULL;
}

static void
add_rule_of_need(const struct target_ctx *d, struct buf *text)
{
	add_clause(text, "%s asks for %u", rule_match_text(d->object.arena, d->need.rule),
	    d->in.proposal.replicas);
}

/* Adds the rule that decided, and what the size would be without it. */
static void
add_winner(const struct target_ctx *d, uint32_t desired, struct buf *text)
{
	const struct rule_match *winner = rule_results_winner(&d->rules);
	struct scale_proposal load = d->need.of_load;

	if (winner == NULL)
		return;
	add_clause(text, "%u replica%s: %s", desired, desired == 1 ? "" : "s",
	    rule_match_text(d->object.arena, winner));
	if (load.outcome == POLICY_DEFINED && load.replicas != desired)
		add_clause(text, "the load needs %u", load.replicas);
	if (d->need.rule != NULL && d->need.rule != winner &&
	    d->in.proposal.replicas > load.replicas)
		add_rule_of_need(d, text);
}

/* A policy that only passes on the default's size need not pass on its reasons too. */
static const char *
policy_reasons(struct target_ctx *d)
{
	const struct target_need *need = &d->need;
	const char *reasons;

	if (need->of_load.outcome != POLICY_DEFINED)
		return d->object.text;
	reasons = evaluate_reasons(&d->object, need->policy, need->input);
	if (reasons[0] == '\0' && !d->object.has_own_need && need->policy != policy_default())
		return evaluate_reasons(&d->object, policy_default(), need->input);
	return reasons;
}

/* Adds the reasons for the need. Returns false if neither a rule nor the policy gives any. */
static bool
add_need(struct target_ctx *d, struct buf *text)
{
	const struct rule_match *rule = d->need.rule;
	const char *reasons = policy_reasons(d);

	if (rule != NULL && rule_results_winner(&d->rules) == NULL)
		add_rule_of_need(d, text);
	if (reasons[0] != '\0')
		add_clause(text, "%s", reasons);
	return rule != NULL || reasons[0] != '\0';
}

/* A limit that has moved the size as far as the bounds allow is a cause, but not the winner. */
static void
add_overruled(const struct target_ctx *d, struct buf *text)
{
	for (size_t i = 0; d->in.override == NULL && i < d->rules.matches.n; i++) {
		const struct rule_match *match = &d->rules.matches.items[i];

		if (match->effect != RULE_OVERRULED ||
		    rule_kinds[match->kind].type != RULE_TYPE_NUMBERS)
			continue;
		add_clause(text, "%s asks for %s %.0f", rule_match_text(d->object.arena, match),
		    match->kind == RULE_AT_LEAST ? "at least" : "at most", match->value);
		return;
	}
}

/* Adds what has happened to the target since its last decision. */
static void
add_events(const struct target_ctx *d, struct buf *text)
{
	const struct object *object = &d->object;

	if (d->in.is_surge)
		add_clause(text, "surge in the last 2 s: ");
	if (target_was_resized_by_command(object) && object->override == NULL)
		add_clause(text, "the target was changed by " STR_FMT,
		    STR_ARG(object->changed->user));
	if (d->correction.time_ns != 0)
		add_clause(text, "corrected drift: something else had changed the size to %u",
		    d->correction.from);
	if (d->adopted || d->found_out_of_bounds)
		add_clause(text, "found %u running, starting from %u", d->in.existing,
		    d->in.desired);
}

static void
add_remarks(const struct target_ctx *d, const struct scale_decision *decision, struct buf *text)
{
	const struct object *object = &d->object;

	if (d->has_query_error && strcmp(decision->cause, "freshness") != 0)
		add_clause(text, "%s", d->in.evidence.missing_metrics);
	if (d->in.evidence.empty_metric != NULL)
		add_clause(text, "%s has its if_empty value", d->in.evidence.empty_metric);
	if (object->override_ended != NULL)
		add_clause(text, "%s", object->override_ended);
	if (!row_size_is_usable(d->size) && !object->stop->known)
		add_clause(text, "%s",
		    object->override != NULL && d->in.observed_known ?
			"the running size is left as it is" :
			pipeline_size_text(d->size));
	if (decision->stuck)
		add_clause(text, "stuck at %u of %u", d->in.observed, d->in.desired);
	if (d->anomaly != NULL)
		add_clause(text, "anomaly: the baseline is %s", d->anomaly);
}

const char *
target_reason(struct target_ctx *d, const struct scale_decision *decision)
{
	bool has_winner = rule_results_winner(&d->rules) != NULL;
	const char *line = guard_line(decision);
	struct buf text = { 0 };

	add_winner(d, decision->desired, &text);
	add_events(d, &text);
	if (!add_need(d, &text) && !has_winner)
		add_clause(&text, "the policy proposes %u", decision->raw);
	if (!has_winner)
		add_overruled(d, &text);
	if (line != NULL && !has_winner)
		add_clause(&text, "%s", line);
	add_remarks(d, decision, &text);
	return finish_line(d->object.arena, &text);
}

struct value
target_explanation(struct target_ctx *d, const struct scale_decision *decision)
{
	const struct schedule_bounds *scheduled = &d->in.scheduled;
	const char *line = guard_line(decision), *headline, *reason;
	struct buf text = { 0 };

	add_winner(d, decision->desired, &text);
	headline = text.len == 0 ? NULL : one_line(d->object.arena, buf_str(&text));
	add_need(d, &text);
	reason = finish_line(d->object.arena, &text);
	return OBJECT(d->object.arena, { "reason", value_string_c(reason) },
	    { "headline", headline == NULL ? VALUE_UNDEF : value_string_c(headline) },
	    { "scheduled_min", scheduled->min == 0 ? VALUE_UNDEF : value_int(scheduled->min) },
	    { "scheduled_max",
		scheduled->ceiling == NULL ? VALUE_UNDEF : value_int(scheduled->max) },
	    { "limit", line == NULL ? VALUE_UNDEF : value_string_c(line) },
	    { "limit_until",
		decision->until_ns == 0 ? VALUE_UNDEF : value_int(decision->until_ns) });
}
