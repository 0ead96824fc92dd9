/* Describes a target's decision in one sentence, which says what has caused the size and what has
 * bounded it:
 *
 *   the rule "the sale" (eu: sale.rego:3) asks for 12, but the maximum is 9
 *
 * The sentence leaves out the proposals that have lost, and the guards and limits that a later one
 * has made irrelevant. `regent explain` shows those, from target_explanation() and the trace.
 *
 * Users write the reasons of their rules and policies in any grammatical form, so these stand in
 * quotes or parentheses, and are never the subject of a verb. */
#include <assert.h>

#include "decision/replacement/replacement.h"
#include "decision/target/internal.h"

/* The reasons of a user's policy get half of the line, so that the bound after them is not cut. */
enum { OWN_REASONS_MAX = POLICY_REASON_MAX / 2 };

static const char *
finish_line(struct arena *arena, struct buf *text)
{
	const char *line = one_line(arena, buf_str(text));

	buf_fini(text);
	return line;
}

/* Returns the text of the policy's rule `query`. A policy that only passes on the default's size
 * need not pass on its texts too. */
static const char *
policy_text(struct target_ctx *d, enum query query)
{
	const struct target_need *need = &d->need;
	const char *text = evaluate_text(&d->object, need->policy, query, need->input);

	if (text[0] == '\0' && !d->object.has_own_need && need->policy != policy_default())
		return evaluate_text(&d->object, policy_default(), query, need->input);
	return text;
}

static void
add_rule(const struct rule_match *rule, struct buf *text)
{
	buf_printf(text, "the rule \"%s\" (" ORIGIN_FMT ")", rule->reason,
	    ORIGIN_ARG(rule->origin));
}

/* The proposal */

static void
add_own_proposal(struct target_ctx *d, struct buf *text)
{
	struct str reasons = str_from_c(policy_text(d, QUERY_REASONS));
	size_t len = MIN(reasons.len, (size_t)OWN_REASONS_MAX);

	/* Do not cut inside a UTF-8 sequence. */
	while (len > 0 && ((unsigned char)reasons.p[len] & 0xc0) == 0x80)
		len--;
	buf_printf(text, "the policy proposes %u", d->in.proposal.replicas);
	if (len != 0)
		buf_printf(text, " (%.*s%s)", (int)len, reasons.p, len < reasons.len ? "..." : "");
}

static void
add_proposal(struct target_ctx *d, struct buf *text)
{
	const struct rule_match *rule = d->need.rule;
	const char *cause;

	if (rule != NULL && rule->kind == RULE_NEEDS) {
		add_rule(rule, text);
		buf_printf(text, " asks for %u", d->in.proposal.replicas);
		return;
	}
	cause = d->object.has_own_need ? "" : policy_text(d, QUERY_CAUSE);
	if (cause[0] != '\0')
		buf_add_c(text, cause);
	else
		add_own_proposal(d, text);
	if (rule != NULL) {
		buf_add_c(text, " with the headroom of ");
		add_rule(rule, text);
	}
}

static void
add_lack_of_proposal(const struct target_ctx *d, struct buf *text)
{
	const char *missing = d->in.evidence.missing_metrics;

	if (d->in.proposal.outcome == POLICY_FAILED)
		buf_printf(text, "the policy failed (%s)", d->object.text);
	else if (missing != NULL)
		buf_printf(text, "the policy returned no result (%s)", missing);
	else
		buf_add_c(text, "the policy returned no result");
}

/* Guards and limits */

/* The text of a guard or a limit is usually a clause. These rows complete the others, whose trace
 * lines say the rest with their name and their count. */
static const struct wording {
	const char *name, *start; /* The row is for the texts of `name` that have this start. */
	const char *before, *after;
	bool ends_with_count;
} wordings[] = {
	{ "stabilization", "the highest ", "", " keeps", true },
	{ "stabilization", "the lowest ", "", " allows only", true },
	{ "fallback", "", "there have been ", ", so the size is the fallback of", true },
	{ "schedule", "at ", "the schedule asks for ", "", false },
	{ "restore", "", "", ", so the size returns to", true },
	{ "freeze", "", "", ", which blocks a scale-in", false },
	{ "failed_rule", "", "a failed rule blocks a scale-in (", ")", false },
	{ "missing_metric", "", "a rule that lacks a metric blocks a scale-in (", ")", false },
	{ "ended_floor", "", "", " still keeps", true },
	{ "bounds", "the ", "", " is", true },
	{ "override", "emergency ", "there is an ", "", false },
	{ "override", "paused ", "scaling is ", "", false },
	{ "override", "set ", "the size is ", "", false },
};

static void
add_limit_of_rule(const struct scale_step *step, struct buf *text)
{
	const struct scale_rule *rule = step->rule;

	assert(rule->match != NULL || rule->source == SCALE_LIMIT_AT_MOST);
	if (rule->match != NULL)
		add_rule(rule->match, text);
	else
		buf_add_c(text, rule->reason);
	if (rule->source == SCALE_LIMIT_AT_LEAST)
		buf_printf(text, " asks for at least %u", rule->replicas);
	else if (rule->source == SCALE_LIMIT_BUDGET)
		buf_printf(text, " has a budget of %.15g, with room for %u", rule->match->value,
		    rule->replicas);
	else if (rule->source == SCALE_LIMIT_AT_MOST)
		buf_printf(text, " allows at most %u%s", rule->replicas,
		    step->count > rule->replicas ? ", so no replica is added" : "");
	else
		buf_printf(text, " blocks a scale-%s",
		    rule->source == SCALE_LIMIT_NO_SCALE_IN ? "in" : "out");
}

static void
add_step(const struct scale_step *step, struct buf *text)
{
	if (step->rule != NULL &&
	    (step->rule->match != NULL || step->rule->source == SCALE_LIMIT_AT_MOST)) {
		add_limit_of_rule(step, text);
		return;
	}
	for (const struct wording *w = wordings; w < wordings + ARRAY_LEN(wordings); w++) {
		if (strcmp(w->name, step->name) != 0 ||
		    !str_starts_with(str_from_c(step->text), str_from_c(w->start)))
			continue;
		buf_printf(text, "%s%s%s", w->before, step->text, w->after);
		if (w->ends_with_count)
			buf_printf(text, " %u", step->count);
		return;
	}
	buf_add_c(text, step->text);
}

/* The sentence */

/* Returns true if the last step has itself caused the change, as a new floor does. The proposal
 * then had no part in it. */
static bool
is_caused_by_last_step(const struct target_ctx *d, const struct scale_decision *decision)
{
	uint32_t from = d->in.desired, to = decision->desired;
	bool proposes_a_part = decision->raw > from && decision->raw < to;

	if (d->in.override != NULL)
		return true;
	if (decision->ends_with_raise)
		return to > from && !proposes_a_part;
	return to < from && decision->raw >= from;
}

/* Adds the cause and the bound of the count. The bound is the last guard or limit that has changed
 * the count. The cause is whatever asked for a count beyond that bound: the proposal, or else an
 * earlier step, such as a floor that a ceiling has cut. */
static void
add_cause_and_bound(struct target_ctx *d, const struct scale_decision *decision, struct buf *text)
{
	bool raises = decision->ends_with_raise;
	const struct scale_step *last = raises ? &decision->raise : &decision->cut;
	const struct scale_step *opposite = raises ? &decision->cut : &decision->raise;
	bool bounds_proposal = raises ? decision->raw < last->count : decision->raw > last->count;
	bool is_bound = !is_caused_by_last_step(d, decision);
	size_t start = text->len;

	if (d->in.override == NULL && d->in.proposal.outcome != POLICY_DEFINED &&
	    decision->desired == d->in.desired)
		add_lack_of_proposal(d, text);
	else if (last->name == NULL)
		add_proposal(d, text);
	else if (is_bound && bounds_proposal)
		add_proposal(d, text);
	else if (is_bound && opposite->name != NULL)
		add_step(opposite, text);
	if (last->name == NULL)
		return;
	if (text->len != start)
		buf_add_c(text, d->in.proposal.outcome == POLICY_DEFINED ? ", but " : ", and ");
	add_step(last, text);
}

/* Adds what has happened to the target since its last decision. */
static void
add_events(const struct target_ctx *d, struct buf *text)
{
	const struct object *object = &d->object;

	if (object->override_ended != NULL)
		buf_printf(text, "%s, and ", object->override_ended);
	if (target_was_resized_by_command(object) && object->override == NULL)
		buf_printf(text, "the target was changed by " STR_FMT ", and ",
		    STR_ARG(object->changed->user));
	if (d->correction.time_ns != 0)
		buf_printf(text,
		    "Regent corrected drift after something else had changed the size to %u, and ",
		    d->correction.from);
	if (d->adopted || d->found_out_of_bounds) {
		buf_printf(text, "Regent found %u running", d->in.existing);
		if (d->in.desired != d->in.existing)
			buf_printf(text, " and started from %u", d->in.desired);
		buf_add_c(text, ", and ");
	}
	if (d->in.is_surge)
		buf_add_c(text, "in a surge, ");
}

static bool
is_set_by_replacement(const struct scale_decision *decision)
{
	const char *name = decision->ends_with_raise ? decision->raise.name : decision->cut.name;

	return name != NULL && strcmp(name, scale_limit_name(SCALE_LIMIT_REPLACEMENT)) == 0;
}

/* Adds what keeps the count from being applied or trusted. A lasting problem is named only by the
 * decision that records its start. */
static void
add_problems(const struct target_ctx *d, const struct scale_decision *decision, struct buf *text)
{
	const struct decision_evidence *evidence = &d->in.evidence;
	const struct object *object = &d->object;
	const char *remark = replacement_remark(d);

	if (remark != NULL && !is_set_by_replacement(decision))
		buf_printf(text, " (%s)", remark);
	if (d->has_query_error && !d->before.query_error &&
	    strstr(buf_cstr(text), evidence->missing_metrics) == NULL)
		buf_printf(text, " (%s)", evidence->missing_metrics);
	if (evidence->empty_metric != NULL)
		buf_printf(text, " (%s has its if_empty value)", evidence->empty_metric);
	if (!row_size_is_usable(d->size) && !object->stop->known)
		buf_printf(text, ", but %s",
		    object->override != NULL && d->in.observed_known ?
			"the running size is left as it is" :
			pipeline_size_text(d->size));
	if (decision->stuck && !d->before.stuck)
		buf_printf(text, ", but the target is stuck at %u of %u", d->in.observed,
		    d->in.desired);
	if (d->anomaly != NULL && d->before.anomaly.len == 0)
		buf_printf(text, " (an anomaly: the baseline is %s)", d->anomaly);
}

const char *
target_reason(struct target_ctx *d, const struct scale_decision *decision)
{
	struct buf text = { 0 };

	add_events(d, &text);
	add_cause_and_bound(d, decision, &text);
	add_problems(d, decision, &text);
	return finish_line(d->object.arena, &text);
}

/* The explanation */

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

/* Returns the rule that has decided and the size without any rule, or NULL. */
static const char *
describe_winner(const struct target_ctx *d, uint32_t desired)
{
	const struct rule_match *winner = rule_results_winner(&d->rules);
	struct scale_proposal load = d->need.of_load;
	struct buf text = { 0 };

	if (winner == NULL)
		return NULL;
	buf_printf(&text, "%u replica%s: %s", desired, desired == 1 ? "" : "s",
	    rule_match_text(d->object.arena, winner));
	if (load.outcome == POLICY_DEFINED && load.replicas != desired)
		buf_printf(&text, "; the load needs %u", load.replicas);
	return finish_line(d->object.arena, &text);
}

/* Returns the rule that sets the need, unless the headline has it, and the policy's reasons. */
static const char *
describe_need(struct target_ctx *d)
{
	const struct rule_match *rule = d->need.rule;
	bool has_size = d->need.of_load.outcome == POLICY_DEFINED;
	const char *reasons = has_size ? policy_text(d, QUERY_REASONS) : d->object.text;
	const char *remark = replacement_remark(d);
	struct buf text = { 0 };

	if (remark != NULL)
		buf_printf(&text, "%s%s", remark, reasons[0] == '\0' && rule == NULL ? "" : "; ");
	if (rule != NULL && rule != rule_results_winner(&d->rules)) {
		add_rule(rule, &text);
		buf_printf(&text, " asks for %u%s", d->in.proposal.replicas,
		    reasons[0] == '\0' ? "" : "; ");
	}
	buf_add_c(&text, reasons);
	return finish_line(d->object.arena, &text);
}

struct value
target_explanation(struct target_ctx *d, const struct scale_decision *decision)
{
	const struct schedule_bounds *scheduled = &d->in.scheduled;

	return OBJECT(d->object.arena, { "reason", value_string_c(describe_need(d)) },
	    { "headline", wire_text_c(describe_winner(d, decision->desired)) },
	    { "scheduled_min", scheduled->min == 0 ? VALUE_UNDEF : value_int(scheduled->min) },
	    { "scheduled_max",
		scheduled->ceiling == NULL ? VALUE_UNDEF : value_int(scheduled->max) },
	    { "limit", wire_text_c(guard_line(decision)) },
	    { "limit_until",
		decision->until_ns == 0 ? VALUE_UNDEF : value_int(decision->until_ns) });
}
