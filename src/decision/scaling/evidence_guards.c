/* The guards that ask what a proposal rests on, in the order of guard.def; what
 * limits a number whatever it rests on is in limit.c. "Desired" is the number
 * that stands, "observed" what there is; a proposal below the desired number is
 * a scale-in, one above it a scale-out. */
#include <math.h>

#include "decision/internal.h"

void
guard_keep(struct guarded *g, const char *why)
{
	g->n = g->input->desired;
	g->why = why;
}

/* What the policy sees as replicas. */
static uint32_t
current_of(const struct scale_input *in)
{
	return in->observed_known ? in->observed : in->desired;
}

/* More than what stands, and no more than there are? Who asks for that wants
 * fewer, or those that there are: nobody wants more. */
static bool
is_there_already(const struct scale_input *in, uint32_t n)
{
	return in->observed_known && !in->observe && n > in->desired &&
	    n <= in->observed;
}

/* -- evidence ------------------------------------------------------------- */

/* What is missing, or NULL. Where agents report and calls are few, nobody is
 * blind: the target is idle. */
static const char *
evidence_lack(const struct guarded *g, bool *ret_blind)
{
	const struct decide_evidence *e = &g->input->evidence;
	const struct scale_settings *s = g->input->settings;

	*ret_blind = true;
	if (!e->warm)
		return "the windows are not full yet";
	if (e->unanswered != 0)
		return arena_printf(g->arena, "monitoring has no answer to %u "
		    "of its queries", e->unanswered);
	if (e->agents_now == 0)
		return "no agent reports";
	if (e->coverage * 100 < (double)s->min_coverage)
		return arena_printf(g->arena,
		    "%.0f %% of the agents report, %lld %% should",
		    e->coverage * 100, (long long)s->min_coverage);
	*ret_blind = false;
	if (e->samples < (uint64_t)s->min_samples)
		return arena_printf(g->arena, "%llu samples, %lld are enough",
		    (unsigned long long)e->samples, (long long)s->min_samples);
	return NULL;
}

void
guard_freshness(struct guarded *g)
{
	const struct scale_input *in = g->input;
	bool blind;
	const char *lack = evidence_lack(g, &blind);

	if (!blind && in->proposal.answer != DECIDE_FAILED)
		g->memory->blind_ns = 0;
	else if (g->memory->blind_ns == 0)
		g->memory->blind_ns = in->tick_ns;
	if (lack != NULL && g->n < in->desired)
		guard_keep(g, lack);
}

/* A percentile of few calls is the worst of them, and one of a handful is a
 * large share. With CHANCE_SHARE times as many calls, a few bad ones are no
 * percentile any more. */
static bool
is_of_few(const struct scale_input *in)
{
	enum { CHANCE_SHARE = 100 };

	return in->evidence.samples <
	    (uint64_t)in->settings->chance_calls * CHANCE_SHARE;
}

/* Would more be asked for if a few bad calls had gone well? */
void
guard_chance(struct guarded *g)
{
	const struct scale_input *in = g->input;
	uint64_t few = (uint64_t)in->settings->chance_calls;
	struct scale_proposal then;
	uint32_t before = g->n;

	if (in->proposal.answer != DECIDE_NUMBER || in->propose == NULL ||
	    g->n <= in->desired || !is_of_few(in))
		return;
	then = in->propose(in->ctx, &(struct scale_question){
	    .observed = current_of(in), .load = 1, .forgiven = few });
	if (then.answer == DECIDE_FAILED)
		return;
	g->n = then.answer == DECIDE_UNDEFINED ? in->desired :
	    MAX(MIN(g->n, then.replicas), in->desired);
	if (g->n != before)
		g->why = arena_printf(g->arena, "without its %llu worst calls "
		    "the policy does not ask for %u",
		    (unsigned long long)few, before);
}

/* -- steps that are being made -------------------------------------------- */

/* Does the policy ask for a step from what there is, and not for a number? Then
 * it would say something else if there were as many as were decided, or, where
 * there are, another one. */
static bool
is_step(const struct scale_input *in, bool narrow, uint32_t asked)
{
	struct scale_question question = { .observed = in->desired, .load = 1,
		.narrow = narrow };
	struct scale_proposal then;

	if (in->propose == NULL)
		return true;
	if (in->desired == current_of(in))
		question.observed = in->desired > 1 ? in->desired - 1 :
		    in->desired + 1;
	then = in->propose(in->ctx, &question);
	return then.answer != DECIDE_NUMBER || then.replicas != asked;
}

static bool
is_stuck(const struct guarded *g)
{
	return g->memory->progress_ns != 0 &&
	    g->input->tick_ns - g->memory->progress_ns >=
	    S_TO_NS(g->input->settings->progress_s);
}

/* What was measured before the last ones came is no reason to add to them: most
 * of the short window must be younger. */
static bool
is_young(const struct scale_input *in)
{
	return in->observed_known && !in->observe &&
	    in->observed_since_ns != 0 && in->tick_ns - in->observed_since_ns <
	    S_TO_NS(in->settings->short_window_s) * 3 / 5;
}

void
guard_converging(struct guarded *g)
{
	const struct scale_input *in = g->input;
	struct scale_memory *m = g->memory;

	if (!in->observed_known)
		return;
	if (in->observe || in->observed == in->desired) {
		m->progress_ns = 0;
		m->progress = 0;
		if (in->proposal.answer == DECIDE_NUMBER &&
		    g->n > in->desired && is_young(in) &&
		    is_step(in, false, in->proposal.replicas))
			guard_keep(g, arena_printf(g->arena, "%u are there, "
			    "and what that changed is not measured yet",
			    in->observed));
		return;
	}
	if (m->progress_ns == 0 || m->progress != in->observed) {
		m->progress_ns = in->tick_ns;
		m->progress = in->observed;
	}
	if (in->proposal.answer != DECIDE_NUMBER || g->n == in->desired)
		return;
	if (!is_there_already(in, g->n) &&
	    !is_step(in, false, in->proposal.replicas))
		return;
	if (!is_stuck(g) || g->n == in->observed ||
	    is_there_already(in, g->n))
		guard_keep(g, arena_printf(g->arena, "%u are there, %u are asked for",
		    in->observed, in->desired));
	else if (g->n > in->observed && g->n < in->desired)
		guard_keep(g, "stuck on the way up, and more is asked for");
}

/* -- two windows ---------------------------------------------------------- */

/* How far the ratio may be from 1 on its side, in percent; negative where it is
 * farther. */
static int64_t
within(const struct scale_settings *s, double ratio)
{
	int64_t percent = ratio > 1 ? s->up_tolerance : s->down_tolerance;

	/* 1.1 is within 10 %, although 1.1 - 1 is more in binary. */
	return fabs(ratio - 1) * 100 > (double)percent + 1e-9 ? -1 : percent;
}

/* The same of a proposal; negative too where the number was asked for outright:
 * that one is exact. */
static int64_t
tolerance_of(const struct scale_input *in, const struct scale_proposal *p)
{
	if (p->answer != DECIDE_NUMBER || !p->has_ratio || p->replicas !=
	    (uint32_t)ceil(MAX(current_of(in), 1) * p->ratio - 1e-9))
		return -1;
	return within(in->settings, p->ratio);
}

/* What the short window's metrics ask for. Without an answer (nobody called)
 * nothing speaks against taking away, and nothing for adding; nor does a step
 * while another one is being made. */
static uint32_t
narrow_number(const struct guarded *g, bool *ret_silent)
{
	const struct scale_input *in = g->input;
	struct scale_proposal narrow = in->propose(in->ctx,
	    &(struct scale_question){ .observed = current_of(in), .load = 1,
	    .narrow = true });

	*ret_silent = narrow.answer == DECIDE_UNDEFINED;
	if (*ret_silent)
		return MIN(g->n, in->desired);
	if (narrow.answer == DECIDE_FAILED)
		return MAX(g->n, in->desired);
	if (tolerance_of(in, &narrow) >= 0 ||
	    is_there_already(in, narrow.replicas))
		return in->desired;
	if (narrow.replicas > in->desired && !in->observe &&
	    (current_of(in) != in->desired || is_young(in)) &&
	    is_step(in, true, narrow.replicas))
		return MAX(MIN(g->n, narrow.replicas), in->desired);
	return narrow.replicas;
}

/* While a target grows its long window holds what was measured before that, and
 * only the short one can tell, if it has calls enough. */
static bool
is_growing(const struct guarded *g)
{
	const struct scale_memory *m = g->memory;

	return !is_of_few(g->input) && m->direction > 0 &&
	    g->input->tick_ns - m->scaled_ns <
	    S_TO_NS(g->input->settings->window_s);
}

void
guard_windows(struct guarded *g)
{
	const struct scale_input *in = g->input;
	int64_t mode = in->settings->windows;
	uint32_t before = g->n, narrow;
	bool silent;

	if (in->proposal.answer != DECIDE_NUMBER || in->propose == NULL ||
	    mode == SCALE_WINDOWS_OFF ||
	    (mode == SCALE_WINDOWS_IN && g->n >= in->desired) ||
	    (mode == SCALE_WINDOWS_BOTH && g->n == in->desired &&
	    !is_growing(g)))
		return;
	narrow = narrow_number(g, &silent);
	if (mode == SCALE_WINDOWS_PANIC && !silent)
		g->n = MAX(g->n, narrow);
	else if (mode == SCALE_WINDOWS_BOTH && narrow > in->desired &&
	    (g->n > in->desired || is_growing(g)))
		g->n = narrow;
	else if (g->n < in->desired)
		g->n = MIN(MAX(g->n, narrow), in->desired);
	else
		g->n = in->desired;
	if (g->n != before)
		g->why = arena_printf(g->arena, "the short window asks for %u",
		    narrow);
}

/* -- what monitoring measured ---------------------------------------------- */

/* Since when the last step up shows in what is measured; 0 = there was none. */
static int64_t
step_shows_ns(const struct guarded *g)
{
	const struct scale_input *in = g->input;
	const struct scale_memory *m = g->memory;

	return m->direction <= 0 || in->observe ? 0 : in->observed_known ?
	    MAX(m->scaled_ns, in->observed_since_ns) : m->scaled_ns;
}

/* What agents measured asks for, in either window. */
static uint32_t
ask_agents(const struct scale_input *in)
{
	uint32_t most = 0;

	for (int narrow = 0; narrow < 2; narrow++) {
		struct scale_proposal p = in->propose(in->ctx,
		    &(struct scale_question){ .observed = current_of(in),
		    .load = 1, .narrow = narrow != 0, .unqueried = true });

		if (p.answer == DECIDE_NUMBER)
			most = MAX(most, p.replicas);
	}
	return most;
}

/* Monitoring has no short window: its answers are of the same time in both, and
 * what a step cured stays in them. Who asks for a step waits until it is gone, but
 * for what agents measured. */
void
guard_queried(struct guarded *g)
{
	const struct scale_input *in = g->input;
	int64_t shows_ns = step_shows_ns(g), age_ns = in->tick_ns - shows_ns;
	uint32_t before = g->n;

	if (!in->evidence.queried || shows_ns == 0 ||
	    age_ns >= S_TO_NS(in->settings->window_s) ||
	    in->proposal.answer != DECIDE_NUMBER || in->propose == NULL ||
	    g->n <= in->desired || !is_step(in, false, in->proposal.replicas))
		return;
	g->n = MAX(MIN(g->n, ask_agents(in)), in->desired);
	if (g->n != before)
		g->why = arena_printf(g->arena, "monitoring's answers may be of "
		    "before the last step, %lld s ago",
		    (long long)(age_ns / NS_PER_S));
}

/* -- two thresholds --------------------------------------------------------- */

/* Close to what there is, or to what stands: the same load on more instances, as
 * in a rolling update, is a smaller ratio and no less work. */
static bool
is_close_to_one(struct guarded *g)
{
	const struct scale_input *in = g->input;
	struct scale_proposal p = in->proposal;
	int64_t percent = g->n != p.replicas ? -1 : tolerance_of(in, &p);
	const char *of = "1";

	if (percent < 0 && g->n == p.replicas && p.has_ratio &&
	    in->observed_known && !in->observe && in->desired != 0) {
		p.ratio *= (double)MAX(in->observed, 1) / in->desired;
		percent = within(in->settings, p.ratio);
		of = "1 for what was asked for";
	}
	if (percent < 0)
		return false;
	guard_keep(g, arena_printf(g->arena,
	    "the ratio %.4g is within %lld %% of %s", p.ratio,
	    (long long)percent, of));
	return true;
}

/* Every metric must be there and below its threshold. */
static void
keep_in(struct guarded *g)
{
	const struct scale_input *in = g->input;
	const struct setting_metrics *metrics = &in->settings->metrics;

	for (size_t i = 0; i < metrics->n; i++) {
		const struct scale_metric *m = &metrics->rows[i];
		double d;

		if (!in->metric(in->ctx, m->name, &d)) {
			if (m->optional)
				continue;
			guard_keep(g, arena_printf(g->arena,
			    STR_FMT " is missing", STR_ARG(m->name)));
			return;
		}
		if (m->has_below && !(d < m->below)) {
			guard_keep(g, arena_printf(g->arena,
			    STR_FMT " is %.6g, not below %.6g",
			    STR_ARG(m->name), d, m->below));
			return;
		}
	}
}

/* One of those that are there must be above its threshold. What is missing
 * stands in nobody's way. */
static void
keep_out(struct guarded *g)
{
	const struct scale_input *in = g->input;
	const struct setting_metrics *metrics = &in->settings->metrics;
	const struct scale_metric *held = NULL;
	double value = 0, d;

	for (size_t i = 0; i < metrics->n; i++) {
		const struct scale_metric *m = &metrics->rows[i];

		if (!m->has_above || !in->metric(in->ctx, m->name, &d))
			continue;
		if (d > m->above)
			return;
		held = m;
		value = d;
	}
	if (held != NULL)
		guard_keep(g, arena_printf(g->arena,
		    STR_FMT " is %.6g, not above %.6g", STR_ARG(held->name),
		    value, held->above));
}

void
guard_thresholds(struct guarded *g)
{
	const struct scale_input *in = g->input;

	if (in->proposal.answer != DECIDE_NUMBER || g->n == in->desired ||
	    is_close_to_one(g) || in->metric == NULL)
		return;
	if (g->n < in->desired)
		keep_in(g);
	else
		keep_out(g);
}

/* -- N of M --------------------------------------------------------------- */

static unsigned
count_bits(uint32_t bits)
{
	unsigned n = 0;

	for (; bits != 0; bits &= bits - 1)
		n++;
	return n;
}

/* Remembers one tick among the last `of`. */
static uint32_t
vote(uint32_t bits, bool asked, int64_t of)
{
	return ((bits << 1) | asked) & (uint32_t)(UINT64_MAX >> (64 - of));
}

void
guard_votes(struct guarded *g)
{
	const struct scale_input *in = g->input;
	const struct scale_settings *s = in->settings;
	struct scale_memory *m = g->memory;
	bool up = g->n > in->desired, down = g->n < in->desired;
	int64_t needed = up ? MIN(s->up_votes, s->up_ticks) :
	    MIN(s->down_votes, s->down_ticks);
	unsigned n;

	m->up_bits = vote(m->up_bits, up, s->up_ticks);
	m->down_bits = vote(m->down_bits, down, s->down_ticks);
	n = count_bits(up ? m->up_bits : m->down_bits);
	if ((!up && !down) || n >= needed)
		return;
	g->outvoted = true;
	g->wanted = g->n;
	guard_keep(g, arena_printf(g->arena,
	    "%u of %lld ticks asked for it, %lld must", n,
	    (long long)(up ? s->up_ticks : s->down_ticks),
	    (long long)needed));
}

/* -- several proposals ---------------------------------------------------- */

void
guard_conflict(struct guarded *g)
{
	const char *missing = g->input->proposal.missing;

	if (missing != NULL && g->wanted < g->input->desired)
		g->outvoted = false;
	if (missing != NULL && g->n < g->input->desired)
		guard_keep(g, arena_printf(g->arena,
		    "the proposal %s is missing", missing));
}

/* -- what if -------------------------------------------------------------- */

static bool
has_inverse(const struct scale_settings *s)
{
	for (size_t i = 0; i < s->metrics.n; i++)
		if (s->metrics.rows[i].inverse)
			return true;
	return false;
}

/* With `n` replicas and the same load, would the policy ask for more? */
static bool
would_bounce(const struct guarded *g, uint32_t n, uint32_t *ret_asked)
{
	const struct scale_input *in = g->input;
	struct scale_proposal then = in->propose(in->ctx,
	    &(struct scale_question){ .observed = n,
	    .load = (double)current_of(in) / n });

	*ret_asked = then.answer == DECIDE_NUMBER ? then.replicas : n + 1;
	if (then.answer == DECIDE_UNDEFINED)
		return false;
	if (then.has_ratio &&
	    (then.ratio - 1) * 100 <= (double)in->settings->up_tolerance + 1e-9)
		return false;
	return *ret_asked > n;
}

/* Looks for the fewest that do not come back, by halves: what is taken in the
 * end was asked about, or is what stands. */
void
guard_what_if(struct guarded *g)
{
	const struct scale_input *in = g->input;
	uint32_t low = g->n, high = in->desired, asked, first;

	if (in->proposal.answer != DECIDE_NUMBER || in->propose == NULL ||
	    in->settings->what_if == 0 || low >= high || low == 0 ||
	    low >= current_of(in) || !has_inverse(in->settings) ||
	    !would_bounce(g, low, &first))
		return;
	g->why = arena_printf(g->arena, "with %u the policy would ask for %u",
	    low, first);
	for (unsigned i = 1; i < SCALE_WHAT_IF_MAX && high - low > 1; i++) {
		uint32_t middle = low + (high - low) / 2;

		if (would_bounce(g, middle, &asked))
			low = middle;
		else
			high = middle;
	}
	g->n = high;
}
