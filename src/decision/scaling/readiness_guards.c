/* The scaling guards for load and capacity that the metrics do not show:
 * missing agents, and replicas that are still starting. */
#include "decision/internal.h"

/* Missing agents */

/* Before a scale-in, evaluates the policy again with imputed metrics for the
 * agents that did not report, and uses the higher result. If that is undefined,
 * the current count is kept. The guard never scales out, because those agents'
 * callers may be gone. */
void
guard_missing_agents(struct guarded *g)
{
	const struct scale_input *in = g->input;
	struct scale_proposal imputed;

	if (in->evidence.silent == NULL || g->n >= in->desired ||
	    in->proposal.answer != DECIDE_NUMBER || in->propose == NULL)
		return;
	imputed = in->propose(in->ctx, &(struct scale_question){
	    .observed = in->observed_known ? in->observed : in->desired,
	    .load = 1, .filled = true });
	if (imputed.answer != DECIDE_NUMBER)
		imputed.replicas = in->desired;
	g->n = MIN(MAX(g->n, imputed.replicas), in->desired);
	g->why = in->evidence.silent;
	g->always = true;
}

/* Starting replicas */

/* Returns how many replicas should be ready, including desired ones that do not
 * exist yet. */
static uint32_t
expected_ready(const struct scale_input *in)
{
	return MAX(in->observed, in->desired);
}

/* Returns true if replicas were added recently. Otherwise unready replicas are
 * unhealthy rather than starting. */
static bool
scaled_recently(const struct scale_input *in, const struct scale_memory *m)
{
	return in->tick_ns - MAX(m->scaled_ns, in->observed_since_ns) <
	    S_TO_NS(in->settings->ready_s);
}

/* Returns true while replicas are starting. Each newly ready replica and each
 * scaling step restarts the timeout. Replicas that miss it are abandoned, so
 * that one which never becomes ready cannot block or slow scaling. Without a
 * readiness report the state is kept. */
static bool
is_starting(const struct scale_input *in, struct scale_memory *m)
{
	uint32_t unready;

	if (!in->ready_known || in->observe)
		return false;
	unready = expected_ready(in) - MIN(in->ready, expected_ready(in));
	m->given_up = MIN(m->given_up, unready);
	if (m->start_ns == 0 && !scaled_recently(in, m))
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

/* Returns the proposal without CPU and memory utilization, which startup
 * inflates. A load-based proposal does not depend on the current size; for a
 * relative step the function returns 0. */
static uint32_t
propose_from_load(const struct scale_input *in, bool short_window)
{
	struct scale_question variant = { .observed = in->observed,
		.load = 1, .narrow = short_window, .unused = true };
	struct scale_proposal all = in->propose(in->ctx, &variant), ready;

	if (all.answer != DECIDE_NUMBER || all.replicas <= in->desired)
		return 0;
	variant.observed = in->ready;
	ready = in->propose(in->ctx, &variant);
	return ready.answer == DECIDE_NUMBER &&
	    ready.replicas == all.replicas ? all.replicas : 0;
}

/* A relative step waits until earlier replicas are ready; a load-based proposal
 * does not. */
void
guard_warmup(struct guarded *g)
{
	const struct scale_input *in = g->input;
	uint32_t n;

	if (!is_starting(in, g->memory) || g->n <= in->desired ||
	    in->proposal.answer != DECIDE_NUMBER || in->propose == NULL)
		return;
	n = propose_from_load(in, false);
	if (n < g->n)
		n = MAX(n, propose_from_load(in, true));
	if (n >= g->n)
		return;
	g->n = MAX(n, in->desired);
	g->why = arena_printf(g->arena, "%u of %u are ready", in->ready,
	    expected_ready(in));
}
