/* The scaling guards for load and capacity that the metrics do not show:
 * missing agents, and replicas that are still starting. */
#include "decision/internal.h"

/* Missing agents */

/* Before a scale-in, evaluates the policy again with imputed metrics for the
 * agents that did not report, and uses the higher result. If that is undefined,
 * the current count is kept. The guard never scales out, because those agents'
 * callers may be gone. */
void
guard_missing_agents(struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	struct scale_proposal imputed;

	if (in->evidence.missing_agents == NULL || g->n >= in->desired ||
	    in->proposal.outcome != POLICY_DEFINED || in->propose == NULL)
		return;
	imputed = in->propose(in->ctx, &(struct scale_variant){
	    .observed = in->observed_known ? in->observed : in->desired,
	    .load = 1, .impute = true });
	if (imputed.outcome != POLICY_DEFINED)
		imputed.replicas = in->desired;
	g->n = MIN(MAX(g->n, imputed.replicas), in->desired);
	g->reason = in->evidence.missing_agents;
	g->always_trace = true;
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
	m->n_abandoned = MIN(m->n_abandoned, unready);
	if (m->start_ns == 0 && !scaled_recently(in, m))
		m->n_abandoned = unready;
	if (unready == m->n_abandoned) {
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
	m->n_abandoned = unready;
	return false;
}

/* Returns the proposal without CPU and memory utilization, which startup
 * inflates. A load-based proposal does not depend on the current size; for a
 * relative step the function returns 0. */
static uint32_t
propose_from_load(const struct scale_input *in, bool short_window)
{
	struct scale_variant variant = { .observed = in->observed,
		.load = 1, .short_window = short_window, .omit_utilization = true };
	struct scale_proposal all = in->propose(in->ctx, &variant), ready;

	if (all.outcome != POLICY_DEFINED || all.replicas <= in->desired)
		return 0;
	variant.observed = in->ready;
	ready = in->propose(in->ctx, &variant);
	return ready.outcome == POLICY_DEFINED &&
	    ready.replicas == all.replicas ? all.replicas : 0;
}

/* A relative step waits until earlier replicas are ready; a load-based proposal
 * does not. */
void
guard_warmup(struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	uint32_t n;

	if (!is_starting(in, g->memory) || g->n <= in->desired ||
	    in->proposal.outcome != POLICY_DEFINED || in->propose == NULL)
		return;
	n = propose_from_load(in, false);
	if (n < g->n)
		n = MAX(n, propose_from_load(in, true));
	if (n >= g->n)
		return;
	g->n = MAX(n, in->desired);
	g->reason = arena_printf(g->arena, "%u of %u are ready", in->ready,
	    expected_ready(in));
}
