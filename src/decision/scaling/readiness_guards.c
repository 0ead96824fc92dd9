/* The guards about what there is and does not show: callers of silent agents, and
 * replicas that start. */
#include "decision/internal.h"

/* -- silent agents ---------------------------------------------------------- */

/* Who wants fewer is asked again as if all were heard, and the higher answer
 * counts; none is that nothing changes. It adds nothing: nobody knows whether these
 * callers are still there. */
void
guard_silence(struct guarded *g)
{
	const struct scale_input *in = g->input;
	struct scale_proposal filled;

	if (in->evidence.silent == NULL || g->n >= in->desired ||
	    in->proposal.answer != DECIDE_NUMBER || in->propose == NULL)
		return;
	filled = in->propose(in->ctx, &(struct scale_question){
	    .observed = in->observed_known ? in->observed : in->desired,
	    .load = 1, .filled = true });
	if (filled.answer != DECIDE_NUMBER)
		filled.replicas = in->desired;
	g->n = MIN(MAX(g->n, filled.replicas), in->desired);
	g->why = in->evidence.silent;
	g->always = true;
}

/* -- replicas that start --------------------------------------------------- */

/* How many should be ready: what is asked for and not there yet starts, too. */
static uint32_t
due(const struct scale_input *in)
{
	return MAX(in->observed, in->desired);
}

/* Did replicas begin lately? Others that are not ready were, and are in trouble. */
static bool
began_lately(const struct scale_input *in, const struct scale_memory *m)
{
	return in->tick_ns - MAX(m->scaled_ns, in->observed_since_ns) <
	    S_TO_NS(in->settings->ready_s);
}

/* Do some start? Each that gets ready, and each step, gives the others the time
 * anew. Those that do not get ready in it are given up, so that one that never
 * does neither ends scaling nor slows it down: only more of them are waited for.
 * While nobody says how many are ready, what is known of them stays. */
static bool
is_starting(const struct scale_input *in, struct scale_memory *m)
{
	uint32_t unready;

	if (!in->ready_known || in->observe)
		return false;
	unready = due(in) - MIN(in->ready, due(in));
	m->given_up = MIN(m->given_up, unready);
	if (m->start_ns == 0 && !began_lately(in, m))
		m->given_up = unready;
	if (unready == m->given_up) {
		m->start_ns = 0;
		m->ready = 0;
		return false;
	}
	if (m->start_ns == 0 || in->ready > m->ready) {
		m->start_ns = in->tick_ns;
		m->ready = in->ready;
	}
	if (in->tick_ns - MAX(m->start_ns, m->scaled_ns) <
	    S_TO_NS(in->settings->ready_s))
		return true;
	m->given_up = unready;
	return false;
}

/* What the policy asks for without what starting costs: how much of their
 * processors and memory replicas use. The load asks for the same however many
 * there are; a step does not, and is no number: 0. */
static uint32_t
ask_load(const struct scale_input *in, bool narrow)
{
	struct scale_question question = { .observed = in->observed,
		.load = 1, .narrow = narrow, .unused = true };
	struct scale_proposal all = in->propose(in->ctx, &question), ready;

	if (all.answer != DECIDE_NUMBER || all.replicas <= in->desired)
		return 0;
	question.observed = in->ready;
	ready = in->propose(in->ctx, &question);
	return ready.answer == DECIDE_NUMBER &&
	    ready.replicas == all.replicas ? all.replicas : 0;
}

/* Steps wait until those before them are ready, the load does not. */
void
guard_starting(struct guarded *g)
{
	const struct scale_input *in = g->input;
	uint32_t n;

	if (!is_starting(in, g->memory) || g->n <= in->desired ||
	    in->proposal.answer != DECIDE_NUMBER || in->propose == NULL)
		return;
	n = ask_load(in, false);
	if (n < g->n)
		n = MAX(n, ask_load(in, true));
	if (n >= g->n)
		return;
	g->n = MAX(n, in->desired);
	g->why = arena_printf(g->arena, "%u of %u are ready", in->ready,
	    due(in));
}
