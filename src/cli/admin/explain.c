/* What people read of a decision, of what an operator holds, and of why an object
 * is as it is. */
#include "cli/admin/explain.h"
#include "api/row/row.h"

/* What is only shown stays a value; what is absent is undefined. */
#define HELD(FIELD) \
	FIELD(key, ANY, REQUIRED, "of the object") \
	FIELD(desired, ANY, OPTIONAL, "of a target") \
	FIELD(pin, ANY, OPTIONAL, "while somebody holds a target") \
	FIELD(mode, ANY, OPTIONAL, "of a circuit") \
	FIELD(machine, ANY, OPTIONAL, "what the circuit would do") \
	FIELD(forced, ANY, OPTIONAL, "while somebody forces a circuit")
WIRE_STRUCT(held, HELD)
#define HOLD(FIELD) \
	FIELD(kind, STR, OPTIONAL, "pause or set") \
	FIELD(by, ANY, REQUIRED, "who") \
	FIELD(time, ANY, REQUIRED, "since when") \
	FIELD(until, ANY, OPTIONAL, "until when") \
	FIELD(note, ANY, OPTIONAL, "why")
WIRE_STRUCT(hold, HOLD)

void
held_line(struct value row, struct buf *out)
{
	struct held held;
	struct hold hold;
	bool pinned;

	held_read(row, &held);
	pinned = value_defined(held.pin);
	hold_read(pinned ? held.pin : held.forced, &hold);
	show_text(held.key, out);
	buf_add_byte(out, ' ');
	if (pinned) {
		show_text(held.desired, out);
		buf_add_c(out, str_eq_c(hold.kind, "pause") ?
		    ": paused by " : ": set by ");
	} else {
		show_text(held.mode, out);
		if (value_defined(held.machine)) {
			buf_add_c(out, " (it would be ");
			show_text(held.machine, out);
			buf_add_byte(out, ')');
		}
		buf_add_c(out, " by ");
	}
	show_text(hold.by, out);
	buf_add_c(out, " since ");
	show_time(hold.time, out);
	if (value_defined(hold.until)) {
		buf_add_c(out, " until ");
		show_time(hold.until, out);
	}
	if (value_defined(hold.note)) {
		buf_add_c(out, ": ");
		show_text(hold.note, out);
	}
	buf_add_byte(out, '\n');
}

#define DECISION(FIELD) \
	FIELD(key, ANY, REQUIRED, "of the object") \
	FIELD(time, I64, REQUIRED, "when it was committed") \
	FIELD(before, ANY, OPTIONAL, "how many there were, or the state") \
	FIELD(desired, ANY, OPTIONAL, "of a target: how many there are to be") \
	FIELD(status, ANY, OPTIONAL, "of a circuit: what callers meet") \
	FIELD(circuit, ANY, OPTIONAL, "its machine") \
	FIELD(reason, ANY, OPTIONAL, "in one line") \
	FIELD(proposed, ANY, OPTIONAL, "what the policy said") \
	FIELD(version, ANY, OPTIONAL, "of the bundle") \
	FIELD(external, STR, OPTIONAL, "digest of data.external") \
	FIELD(trace, ANY, OPTIONAL, "the guards' lines") \
	FIELD(input, ANY, OPTIONAL, "what the policy saw")
WIRE_STRUCT(decision, DECISION)
#define PART(FIELD) \
	FIELD(state, ANY, OPTIONAL, "of a machine") \
	FIELD(since, ANY, OPTIONAL, "when that began")
WIRE_STRUCT(part, PART)

/* The number, or what callers meet from then on. */
static struct value
decided(const struct decision *decision)
{
	struct part met, circuit;

	part_read(decision->status, &met);
	part_read(decision->circuit, &circuit);
	if (value_defined(decision->desired))
		return decision->desired;
	return value_defined(met.state) ? met.state : circuit.state;
}

struct value
decision_after(struct value row)
{
	struct decision decision;

	decision_read(row, &decision);
	return decided(&decision);
}

void
decision_line(struct value row, struct buf *out)
{
	struct decision decision;
	struct row_status status;
	char time[RFC3339_MAX];
	struct value after;

	decision_read(row, &decision);
	row_status_read(decision.status, &status);
	after = decided(&decision);
	clock_format_rfc3339(decision.time / NS_PER_S * NS_PER_S, time);
	buf_printf(out, "%s  ", time);
	show_text(decision.key, out);
	buf_add_c(out, "  ");
	show_text(decision.before, out);
	/* A row may say something else than a new number or state. */
	if (value_defined(after)) {
		buf_add_c(out, " -> ");
		show_text(after, out);
	}
	buf_add_c(out, "  ");
	show_text(decision.reason, out);
	if (status.contested.len != 0) {
		buf_add_c(out, "; ");
		show_text(value_string(status.contested), out);
	}
	buf_add_byte(out, '\n');
}

/* -- an explanation ----------------------------------------------------------- */

#define EXPLAINED(FIELD) \
	FIELD(object, ANY, REQUIRED, "its row") \
	FIELD(hook, ANY, OPTIONAL, "how a target's last run went") \
	FIELD(own, ANY, OPTIONAL, "agents that opened a circuit alone") \
	FIELD(missing, ANY, OPTIONAL, "the agent that is to set the target") \
	FIELD(now, ANY, OPTIONAL, "what would be decided, or is seen") \
	FIELD(now_why_not, ANY, OPTIONAL, "why that is not known") \
	FIELD(newest, ANY, OPTIONAL, "decision, where it kept no input") \
	FIELD(decision, ANY, OPTIONAL, "the newest that kept it") \
	FIELD(rules, ANY, OPTIONAL, "what they said of that input") \
	FIELD(rules_why_not, ANY, OPTIONAL, "why that is not known") \
	FIELD(other_data, ANY, OPTIONAL, "documents changed since") \
	FIELD(why, ANY, OPTIONAL, "a rule to its conditions")
WIRE_STRUCT(explained, EXPLAINED)

/* What each rule of the deciding package said of the recorded input. */
static void
explain_rules(const struct explained *result, struct buf *out)
{
	struct value rules = result->rules;
	uint32_t i;

	if (value_defined(result->rules_why_not)) {
		buf_add_c(out, "\nrules: not known: ");
		show_text(result->rules_why_not, out);
		buf_add_byte(out, '\n');
	}
	if (rules.tag != VALUE_OBJECT)
		return;
	buf_add_c(out, value_defined(result->other_data) ?
	    "\nrules (data.external has changed since, and is that of now):\n" :
	    "\nrules:\n");
	for (i = 0; i < rules.len; i++) {
		buf_add_c(out, "  ");
		show_text(rules.pairs[i].key, out);
		buf_add_c(out, " = ");
		value_to_json(rules.pairs[i].val, JSON_COMPACT, out);
		buf_add_byte(out, '\n');
	}
}

/* Which conditions of the answers' rules hold or fail, with their values. */
static void
explain_why(struct value why, const char *title, struct buf *out)
{
	if (why.tag != VALUE_OBJECT || why.len == 0)
		return;
	buf_add_c(out, title);
	for (uint32_t i = 0; i < why.len; i++) {
		struct value text = why.pairs[i].val;

		for (uint32_t k = 0; text.tag == VALUE_STRING &&
		    k < text.len; k++) {
			if (k == 0 || text.text[k - 1] == '\n')
				buf_add_c(out, "  ");
			buf_add_byte(out, text.text[k]);
		}
	}
}

/* Each guard's line. */
static void
trace_lines(struct value trace, struct buf *out)
{
	for (uint32_t i = 0; trace.tag == VALUE_ARRAY && i < trace.len; i++) {
		buf_add_c(out, "  ");
		show_text(trace.items[i], out);
		buf_add_byte(out, '\n');
	}
}

/* What the policy asked for, what each guard made of it, and the end. */
static void
explain_trace(const struct decision *decision, struct buf *out)
{
	buf_add_c(out, "policy said: ");
	show_text(decision->proposed, out);
	buf_add_c(out, " (bundle version ");
	show_text(decision->version, out);
	if (decision->external.len != 0)
		buf_printf(out, ", data.external %.12s", decision->external.p);
	buf_add_c(out, ")\n");
	trace_lines(decision->trace, out);
	buf_add_c(out, "final: ");
	show_text(decided(decision), out);
	buf_add_byte(out, '\n');
}

/* What is obeyed of each zone or instance, where a circuit has some. */
static void
explain_parts(struct value zones, const char *what, struct buf *out)
{
	for (uint32_t i = 0; zones.tag == VALUE_OBJECT && i < zones.len; i++) {
		struct part part;

		part_read(zones.pairs[i].val, &part);
		buf_printf(out, "%s ", what);
		show_text(zones.pairs[i].key, out);
		buf_add_c(out, ": ");
		show_text(part.state, out);
		buf_add_c(out, " since ");
		show_time(part.since, out);
		buf_add_byte(out, '\n');
	}
}

#define OWN(FIELD) \
	FIELD(agent, ANY, REQUIRED, "its id") \
	FIELD(state, ANY, REQUIRED, "of its own machine") \
	FIELD(until, ANY, OPTIONAL, "when that ends") \
	FIELD(decided_by, ANY, REQUIRED, "policy or thresholds") \
	FIELD(why, ANY, OPTIONAL, "in one line")
WIRE_STRUCT(own, OWN)

/* Agents that opened it for themselves, and what did. */
static void
explain_own(struct value list, bool all, struct buf *out)
{
	if (all)
		buf_printf(out, "each agent decides for itself (scope: "
		    "agent)%s\n", list.len == 0 ? ", and none has it open" :
		    "");
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct own own;

		own_read(list.items[i], &own);
		buf_add_c(out, "agent ");
		show_text(own.agent, out);
		buf_add_c(out, " alone: ");
		show_text(own.state, out);
		buf_add_c(out, " until ");
		show_time(own.until, out);
		buf_add_c(out, ", decided by ");
		show_text(own.decided_by, out);
		if (own.why.len != 0) {
			buf_add_c(out, ": ");
			show_text(own.why, out);
		}
		buf_add_byte(out, '\n');
	}
}

#define HOOK(FIELD) \
	FIELD(agent, ANY, REQUIRED, "whose it is") \
	FIELD(desired, ANY, REQUIRED, "what it was to do") \
	FIELD(result, STR, REQUIRED, "ok, exit, killed, timeout or failed") \
	FIELD(status, ANY, OPTIONAL, "with which it ended") \
	FIELD(signal, ANY, OPTIONAL, "that killed it") \
	FIELD(failures, ANY, OPTIONAL, "in a row") \
	FIELD(errors, ANY, OPTIONAL, "what it printed")
WIRE_STRUCT(hook, HOOK)

/* How the actuator's last run went. */
static void
explain_hook(struct value said, struct buf *out)
{
	struct hook hook;

	if (!value_defined(said))
		return;
	hook_read(said, &hook);
	buf_add_c(out, "hook of ");
	show_text(hook.agent, out);
	buf_add_c(out, ", for ");
	show_text(hook.desired, out);
	buf_add_c(out, " replicas: ");
	if (str_eq_c(hook.result, "ok")) {
		buf_add_c(out, "ok\n");
		return;
	}
	if (str_eq_c(hook.result, "exit")) {
		buf_add_c(out, "exit status ");
		show_text(hook.status, out);
	} else if (str_eq_c(hook.result, "killed")) {
		buf_add_c(out, "killed by signal ");
		show_text(hook.signal, out);
	} else {
		buf_add_c(out, str_eq_c(hook.result, "timeout") ?
		    "it took too long and was killed" :
		    str_eq_c(hook.result, "failed") ? "failed" : "not started");
	}
	buf_add_c(out, ", failures in a row: ");
	show_text(hook.failures, out);
	buf_add_byte(out, '\n');
	if (hook.errors.tag != VALUE_STRING || hook.errors.len == 0)
		return;
	show_text(hook.errors, out);
	if (hook.errors.text[hook.errors.len - 1] != '\n')
		buf_add_byte(out, '\n');
}

static void
explain_missing(struct value agent, struct buf *out)
{
	if (!value_defined(agent))
		return;
	buf_add_c(out, "actuator: there is no agent ");
	show_text(agent, out);
	buf_add_c(out, ": nobody sets this target (regent agent list)\n");
}

/* Who sets it, where labels chose, and what that one did last. */
static void
explain_lease(const struct row_target *target, struct buf *out)
{
	const struct row_lease *lease = &target->lease;

	if (!value_defined(target->spec.actuator.labels))
		return;
	if (!lease->known) {
		buf_add_c(out, "lease: no agent has it: none with these "
		    "labels and a hook is there\n");
		return;
	}
	buf_add_c(out, "lease: of ");
	show_text(value_string(lease->agent), out);
	buf_printf(out, ", token %llu, since ",
	    (unsigned long long)lease->token);
	show_time(value_int(lease->since), out);
	if (target->done.known) {
		buf_printf(out, "; done: %llu replicas of revision %llu by ",
		    (unsigned long long)target->done.desired,
		    (unsigned long long)target->done.revision);
		show_text(value_string(target->done.agent), out);
	}
	buf_add_byte(out, '\n');
}

#define NOW(FIELD) \
	FIELD(desired, ANY, OPTIONAL, "of a target") \
	FIELD(observed, ANY, OPTIONAL, "how many there are") \
	FIELD(ready, ANY, OPTIONAL, "how many of them are ready") \
	FIELD(trace, ANY, OPTIONAL, "the guards' lines") \
	FIELD(failure, ANY, OPTIONAL, "why the policy has no number") \
	FIELD(state, ANY, OPTIONAL, "of a circuit") \
	FIELD(why, ANY, OPTIONAL, "a target's rules; a circuit's lines") \
	FIELD(input, ANY, OPTIONAL, "what the policy sees")
WIRE_STRUCT(now, NOW)

/* What no decision says: the state, and why it is no other. */
static void
explain_circuit_now(const struct now *now, struct buf *out)
{
	struct value why = now->why;

	for (uint32_t i = 0; why.tag == VALUE_ARRAY && i < why.len; i++) {
		buf_add_c(out, i == 0 ? "now: " : "     ");
		if (i == 0) {
			show_text(now->state, out);
			buf_add_c(out, ": ");
		}
		show_text(why.items[i], out);
		buf_add_byte(out, '\n');
	}
}

/* What would be decided of a target now: the newest decision that was written
 * may be old. */
static void
explain_target_now(const struct now *now, struct value why_not, struct buf *out)
{
	struct row_input input;

	if (value_defined(why_not)) {
		buf_add_c(out, "now: not known: ");
		show_text(why_not, out);
		buf_add_c(out, "\n\n");
	}
	if (!value_defined(now->desired))
		return;
	row_input_read(now->input, &input);
	buf_add_c(out, "now: ");
	show_text(now->desired, out);
	buf_add_c(out, " wanted, ");
	if (value_defined(now->observed))
		show_text(now->observed, out);
	else
		buf_add_c(out, "nobody says how many are");
	buf_add_c(out, " there");
	if (value_defined(now->ready)) {
		buf_add_c(out, ", ");
		show_text(now->ready, out);
		buf_add_c(out, " of them ready");
	}
	buf_add_byte(out, '\n');
	trace_lines(now->trace, out);
	buf_add_c(out, "  metrics: ");
	if (input.metrics.tag == VALUE_OBJECT && input.metrics.len != 0)
		value_to_json(input.metrics, JSON_COMPACT, out);
	else
		buf_add_c(out, "none are known");
	buf_add_c(out, "\n\n");
}

/* The input of the last change; where there is none, that of now. Where the
 * policy has no number now, why that is so. */
static void
explain_input(struct value input, const struct now *now, struct buf *out)
{
	bool kept = value_defined(input), target = value_defined(now->desired);

	if (!kept && target)
		input = now->input;
	if (!value_defined(input))
		buf_add_c(out, "\ninput: not kept: nothing changed");
	else
		buf_add_c(out, kept ? "\ninput: " : "\ninput now: ");
	if (value_defined(input))
		value_to_json(input, JSON_INDENT, out);
	buf_add_byte(out, '\n');
	if (target && (!kept || value_defined(now->failure)))
		explain_why(now->why, "\nwhy now:\n", out);
}

/* Is it far from what it had, or from what another version says? */
static void
explain_marks(const struct row_target *target, struct buf *out)
{
	struct row_status status;

	row_status_read(target->status, &status);
	if (status.unusual.len != 0) {
		buf_add_c(out, "unusual: it had ");
		show_text(value_string(status.unusual), out);
		buf_add_byte(out, '\n');
	}
	if (status.contested.len != 0) {
		buf_add_c(out, "contested: ");
		show_text(value_string(status.contested), out);
		buf_add_byte(out, '\n');
	}
}

static void
explain_object(const struct explained *result, struct buf *out)
{
	struct row_circuit circuit;
	struct row_target target; /* what it is not, is empty */

	row_circuit_read(result->object, &circuit);
	row_target_read(result->object, &target);
	explain_marks(&target, out);
	explain_lease(&target, out);
	explain_parts(circuit.zones, "zone", out);
	explain_parts(circuit.instances, "instance", out);
	if (circuit.spec.mode == ROW_SHADOW)
		buf_add_c(out, "in shadow: it is decided, and denies "
		    "nothing\n");
	explain_own(result->own, circuit.spec.scope == ROW_AGENT, out);
}

static void
explain_decisions(const struct explained *result, const struct now *now,
    struct buf *out)
{
	struct decision decision, newest;

	decision_read(result->decision, &decision);
	decision_read(result->newest, &newest);
	if (value_defined(result->newest)) {
		decision_line(result->newest, out);
		explain_trace(&newest, out);
		buf_add_c(out, "\nthe last one that changed something:\n");
	}
	decision_line(result->decision, out);
	explain_rules(result, out);
	explain_why(result->why, "\nwhy:\n", out);
	buf_add_byte(out, '\n');
	explain_trace(&decision, out);
	explain_input(decision.input, now, out);
}

void
explain_write(struct value answer, struct buf *out)
{
	struct explained result;
	struct held held;
	struct now now;

	explained_read(answer, &result);
	held_read(result.object, &held);
	now_read(result.now, &now);
	if (value_defined(held.pin) || value_defined(held.forced)) {
		buf_add_c(out, "held: ");
		held_line(result.object, out);
	}
	explain_circuit_now(&now, out);
	explain_missing(result.missing, out);
	explain_object(&result, out);
	explain_hook(result.hook, out);
	explain_target_now(&now, result.now_why_not, out);
	if (value_defined(result.decision))
		explain_decisions(&result, &now, out);
	else
		buf_add_c(out, "no decision was made yet\n");
	if (!value_defined(result.decision) && value_defined(now.desired))
		explain_input(VALUE_UNDEF, &now, out);
}
