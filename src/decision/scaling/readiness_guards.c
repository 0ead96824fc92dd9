/* The scaling guards for replicas that are starting, or have just become ready. */
#include "decision/internal.h"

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

/* A relative step waits until earlier replicas are ready; an absolute or
 * load-based proposal does not. */
void
guard_warmup(struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	uint32_t n;

	if (!is_starting(in, g->memory) || g->n <= in->desired ||
	    in->proposal.outcome != POLICY_DEFINED || in->propose == NULL ||
	    !is_relative_step(in, false, in->proposal.replicas))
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

/* Newly ready replicas */

static void
record_ready(const struct scale_input *in, struct scale_memory *m)
{
	if (!in->ready_known)
		return;
	if (m->last_ready != 0 && in->ready > m->last_ready)
		events_add(m->readied, &m->n_readied, in->ready - m->last_ready,
		    in->tick_ns, S_TO_NS(in->settings->window_s));
	m->last_ready = in->ready;
}

/* Returns how many replicas became ready within the last `seconds`. */
static uint32_t
newly_ready(const struct guard_ctx *g, int64_t seconds)
{
	uint64_t n = events_sum(g->memory->readied, g->memory->n_readied,
	    g->input->tick_ns, S_TO_NS(seconds));

	return (uint32_t)MIN(n, (uint64_t)MAX(g->input->ready, 1) - 1);
}

/* Returns the proposal for one window, counting only the replicas that were
 * ready throughout it. Query results always cover the long window. */
static uint32_t
propose_from_settled(const struct guard_ctx *g, bool short_window)
{
	const struct scale_input *in = g->input;
	struct scale_proposal p = in->propose(in->ctx, &(struct scale_variant){
	    .observed = in->observed, .load = 1, .short_window = short_window,
	    .fewer_ready = newly_ready(g, short_window && !in->evidence.queried ?
	    in->settings->short_window_s : in->settings->window_s) });

	return p.outcome == POLICY_DEFINED ? p.replicas : 0;
}

/* An average per replica that was measured on four replicas, multiplied by the
 * eight that are ready now, doubles the load. A proposal that does not use
 * `ready_replicas` is not affected. */
void
guard_new_replicas(struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	uint32_t n_new, n;

	record_ready(in, g->memory);
	n_new = newly_ready(g, in->settings->window_s);
	if (n_new == 0 || g->n <= in->desired || in->propose == NULL ||
	    in->proposal.outcome != POLICY_DEFINED)
		return;
	n = propose_from_settled(g, false);
	if (n < g->n)
		n = MAX(n, propose_from_settled(g, true));
	if (n >= g->n)
		return;
	g->n = MAX(n, in->desired);
	g->reason = arena_printf(g->arena, "%u of %u became ready after the "
	    "metric window began", n_new, in->ready);
}
