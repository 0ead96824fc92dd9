/* The guard chain: passes a proposal through each autoscaling guard and then through the
 * limits, builds the trace, and updates the persisted state. */
#include <assert.h>

#include "base/invariant.h"
#include "decision/evidence/evidence.h"
#include "decision/guards/guards.h"
#include "decision/limits/limits.h"

static const struct {
	const char *name;
	guard_function *run;
} guards[] = {
#define GUARD(name, description) { #name, guard_##name },
#include "decision/guards/guard.def"
};

enum { TRACE_MAX = ARRAY_LEN(guards) + SCALE_LIMITS_MAX + 3 };

/* Resets the recommendations when another version is activated. The current
 * count becomes the first recommendation, so the first tick cannot scale in.
 * Scaling events are always kept. */
static void
memory_begin(struct scale_memory *m, const struct scale_input *in)
{
	if (!m->used || m->activation != in->activation) {
		/* For the HPA, the first recommendation ends at this tick, not the last one. */
		m->has_last = in->emulate == SCALE_EMULATE_OFF;
		m->last = in->desired;
		m->n_slots = 0;
		if (!m->has_last)
			m->slots[m->n_slots++] = (struct scale_slot){ in->tick_ns, in->desired,
				in->desired };
		memset(&m->trial, 0, sizeof(m->trial));
	}
	m->used = true;
	m->activation = in->activation;
}

void
scale_memory_adopt(struct scale_memory *m, const struct scale_memory *source)
{
	memcpy(m->slots, source->slots, sizeof(m->slots));
	m->n_slots = source->n_slots;
	m->has_last = source->has_last;
	m->last = source->last;
	m->activation = source->activation;
}

static void
history_add(struct scale_memory *m, const struct scale_history_entry *earlier)
{
	if (m->n_history == SCALE_HISTORY_MAX) {
		m->n_history--;
		memmove(m->history, m->history + 1, m->n_history * sizeof(*m->history));
	}
	m->history[m->n_history++] = *earlier;
}

static void
memory_end(struct scale_memory *m, const struct scale_input *in, const struct scale_decision *d)
{
	int64_t period = MAX(in->settings->up_period_s, in->settings->down_period_s) * NS_PER_S;
	int direction = d->desired > in->desired ? 1 : -1;

	memset(m->cause, 0, sizeof(m->cause));
	memcpy(m->cause, d->cause, MIN(strlen(d->cause), sizeof(m->cause) - 1));
	/* If a ceiling or a budget removes the replicas of a surge, that was no false alarm. */
	if (d->rule != NULL && d->desired < MIN(d->raw, in->desired))
		surge_pause_forget_surge(&m->pause);
	surge_pause_advance(&m->pause, in, &m->burst, d->desired);
	if (d->desired == in->desired)
		return;
	if (direction > 0)
		events_add(m->ups, &m->n_ups, d->desired - in->desired, in->tick_ns, period);
	else
		events_add(m->downs, &m->n_downs, in->desired - d->desired, in->tick_ns, period);
	if (direction > 0)
		burst_note_scale_out(&m->burst);
	m->direction = direction;
	m->scaled_ns = in->tick_ns;
	m->progress_ns = 0;
	m->progress = 0;
	history_add(m, &(struct scale_history_entry){ in->tick_ns, d->desired, d->raw });
}

/* Formats "raw 5" without printf, because every tick of every target needs two
 * such lines. */
static const char *
number_line(struct arena *arena, const char *label, uint32_t n)
{
	size_t len = strlen(label), digits = 1;
	uint32_t rest;
	char *line;

	for (rest = n; rest >= 10; rest /= 10)
		digits++;
	line = arena_alloc(arena, len + digits + 2);
	memcpy(line, label, len);
	line[len] = ' ';
	for (size_t i = digits; i > 0; i--, n /= 10)
		line[len + i] = (char)('0' + n % 10);
	line[len + digits + 1] = '\0';
	return line;
}

static const char *
first_line(struct arena *arena, const struct scale_input *in)
{
	switch (in->proposal.outcome) {
	case POLICY_DEFINED:
		return number_line(arena, "raw", in->proposal.replicas);
	case POLICY_UNDEFINED:
		return arena_printf(arena, "raw %u (%s: kept)", in->desired,
		    in->proposal.reason == NULL ? "the policy returned no result" :
						  in->proposal.reason);
	case POLICY_FAILED:
		break;
	}
	return arena_printf(arena, "raw %u (%s: kept)", in->desired,
	    in->proposal.reason == NULL ? "the policy failed" : in->proposal.reason);
}

/* Comparison with another autoscaler */

static int64_t
total_time_ns(const struct scale_memory *m, bool agrees, int64_t now_ns)
{
	int64_t earlier = agrees ? m->agreed_ns : m->differed_ns;

	return earlier + (m->compared && m->agrees == agrees ? MAX(now_ns - m->compared_ns, 0) : 0);
}

/* Updates the agreement statistics. The state changes only when agreement
 * flips, so it is not written at every tick. */
static void
compare(struct scale_memory *m, const struct scale_input *in, struct scale_decision *d)
{
	int64_t now = in->tick_ns, agreement_ns, disagreement_ns;
	bool agrees = in->observed == d->desired;

	if (!in->observe || !in->observed_known) {
		m->agreed_ns = total_time_ns(m, true, now);
		m->differed_ns = total_time_ns(m, false, now);
		m->compared = false;
		m->compared_ns = 0;
		return;
	}
	agreement_ns = total_time_ns(m, true, now);
	disagreement_ns = total_time_ns(m, false, now);
	if (!m->compared || m->agrees != agrees) {
		m->agreed_ns = agreement_ns;
		m->differed_ns = disagreement_ns;
		m->compared = true;
		m->agrees = agrees;
		m->compared_ns = now;
	}
	d->compared = true;
	d->agrees = agrees;
	d->agreement = agreement_ns + disagreement_ns == 0 ?
	    agrees :
	    (double)agreement_ns / (double)(agreement_ns + disagreement_ns);
}

/* Stuck targets */

/* Returns true if the HPA that applies the decisions ignores the remaining difference. */
static bool
is_within_hpa_tolerance(const struct scale_input *in)
{
	enum { TOLERANCE_PERCENT = 10 };
	uint64_t distance = MAX(in->observed, in->desired) - MIN(in->observed, in->desired);

	return in->delegated && in->observed == in->requested &&
	    distance * 100 <= (uint64_t)in->observed * TOLERANCE_PERCENT;
}

/* Records the progress of the observed count toward the desired one. Returns true if there has been
 * none for progress_deadline. */
static bool
track_progress(struct scale_memory *m, const struct scale_input *in)
{
	if (!in->observed_known)
		return false;
	if (in->observe || in->observed == in->desired || is_within_hpa_tolerance(in)) {
		m->progress_ns = 0;
		m->progress = 0;
		return false;
	}
	if (m->progress_ns == 0 || m->progress != in->observed) {
		m->progress_ns = in->tick_ns;
		m->progress = in->observed;
	}
	return in->tick_ns - m->progress_ns >= S_TO_NS(in->settings->progress_s);
}

/* Deciding */

/* Returns a stable one-word name for what limited the count. `last` is the last guard or limit
 * that changed it. */
static const char *
get_cause(const struct scale_input *in, const struct scale_decision *d, const char *last)
{
	if (in->override != NULL)
		return last; /* The override is the last limit. */
	if (in->proposal.outcome == POLICY_FAILED)
		return "failed";
	if (in->proposal.outcome == POLICY_UNDEFINED)
		return "undefined";
	return d->desired == d->raw ? "" : last;
}

/* Returns true if the count removes only replicas of a step that has not helped. That verdict may
 * rest on scrapes that time out, which leave no other evidence. */
static bool
is_undo(const struct guard_ctx *g)
{
	return g->memory->trial.phase == TRIAL_UNDOING && g->n >= g->memory->trial.from;
}

/* Returns true if `guard` has only moved the count from `before` toward the current decision, or is
 * one of those that may do more. */
static bool
has_only_held_back(const struct guard_ctx *g, guard_function *guard, uint32_t before)
{
	const uint32_t desired = g->input->desired;

	if (g->n >= MIN(before, desired) && g->n <= MAX(before, desired))
		return true;
	if (guard == guard_scale_out_check)
		return g->memory->trial.phase == TRIAL_UNDOING && g->n == g->memory->trial.from;
	if (guard == guard_floor_end)
		return g->is_floor_end;
	if (guard == guard_stabilization)
		return g->input->emulate == SCALE_EMULATE_HPA_WITHOUT_BEHAVIOR;
	if (guard == guard_zero)
		return g->n == 1;
	return guard == guard_windows && g->n > before;
}

static bool
is_within_rates(const struct guard_ctx *g)
{
	struct scale_memory memory = *g->memory;
	struct guard_ctx again = { g->arena, g->input, &memory, g->n };

	guard_rates(&again);
	return again.n == g->n || (again.n == 0 && g->n == 1); /* `zero` keeps the last replica. */
}

static void
run_guards(struct guard_ctx *g, struct scale_decision *d, const char **trace)
{
	for (size_t i = 0; i < ARRAY_LEN(guards); i++) {
		uint32_t before = g->n;

		g->always_trace = false;
		g->until_ns = 0;
		guards[i].run(g);
		INVARIANT(has_only_held_back(g, guards[i].run, before));
		if (g->n != before) {
			d->cause = guards[i].name;
			d->until_ns = g->until_ns;
			scale_record_step(d, (struct scale_step){ d->cause, g->reason, NULL, g->n },
			    before);
		}
		/* Guards that cancel each other leave the proposal as the only reason. */
		if (g->n == d->raw)
			d->raise = d->cut = (struct scale_step){ 0 };
		if (g->n != before || g->always_trace)
			trace[d->n_trace++] = arena_printf(g->arena, "%s %u (%s)", guards[i].name,
			    g->n, g->reason);
	}
	INVARIANT(g->n >= g->input->desired || g->is_floor_end || is_undo(g) ||
	    !evidence_is_absent(&g->input->evidence));
	INVARIANT(is_within_rates(g));
}

void
scale_decide(struct arena *arena, const struct scale_input *in, struct scale_memory *memory,
    struct scale_decision *ret)
{
	const char **trace = arena_array(arena, TRACE_MAX, sizeof(*trace));
	struct guard_ctx g = { .arena = arena, .input = in, .memory = memory };
	struct scale_decision d = {
		.raw = in->desired, .trace = trace, .cause = "", .limit_reason = ""
	};

	if (in->proposal.outcome == POLICY_DEFINED)
		d.raw = in->proposal.replicas;
	g.n = d.raw;
	memory_begin(memory, in);
	trace[d.n_trace++] = first_line(arena, in);
	run_guards(&g, &d, trace);
	limits_apply(&g, &d, trace);
	trace[d.n_trace++] = number_line(arena, "final", g.n);
	assert(d.n_trace <= TRACE_MAX);
	d.desired = g.n;
	d.cause = get_cause(in, &d, d.cause);
	d.stuck = track_progress(memory, in);
	compare(memory, in, &d);
	if (d.compared && !d.agrees)
		trace[d.n_trace++] = arena_printf(arena,
		    "observed %u (set by another autoscaler, which agrees %.0f%% of the time)",
		    in->observed, d.agreement * 100);
	memory_end(memory, in, &d);
	*ret = d;
}

/* A rate limit only delays a change, unless it allows none. */
static void
block_direction(struct guard_ctx *g)
{
	const struct scale_settings *s = g->input->settings;
	bool blocks_out = s->up_select == SCALE_SELECT_DISABLED;
	bool blocks_in = s->down_select == SCALE_SELECT_DISABLED ||
	    s->down_replicas + s->down_percent == 0;

	if (g->n > g->input->desired ? blocks_out : blocks_in)
		g->n = g->input->desired;
}

uint32_t
scale_lasting_count(struct arena *arena, const struct scale_input *in,
    const struct scale_memory *memory)
{
	static guard_function *const lasting[] = { guard_significance, guard_scale_in_check,
		guard_floor_end, block_direction, guard_zero };
	struct scale_memory copy = *memory;
	struct guard_ctx g = { .arena = arena,
		.input = in,
		.memory = &copy,
		.n = in->proposal.outcome == POLICY_DEFINED ? in->proposal.replicas : in->desired };

	for (size_t i = 0; i < ARRAY_LEN(lasting); i++)
		lasting[i](&g);
	return limits_apply_lasting(&g);
}
