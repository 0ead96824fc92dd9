/* The scaling guard for metrics that the last scale-out has made misleading:
 *
 * - Replicas that are starting inflate CPU and memory utilization.
 * - Prometheus results have no short window, so for a whole window they show an
 *   overload that the step has resolved.
 * - An average that was measured on four replicas, multiplied by the eight that
 *   are ready now, doubles the load.
 *
 * The guard evaluates the policy again without these inputs, and limits a further
 * scale-out to the result. An absolute proposal is not affected. */
#include "decision/guards/guards.h"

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
	if (in->tick_ns - MAX(m->start_ns, m->scaled_ns) < S_TO_NS(in->settings->ready_s))
		return true;
	m->n_abandoned = unready;
	return false;
}

/* Stale query results */

/* Returns true if the last scale-out took effect less than a window before the newest samples. */
static bool
has_stale_queries(const struct scale_input *in, const struct scale_memory *m)
{
	int64_t effective_ns = MAX(m->scaled_ns, in->observed_known ? in->observed_since_ns : 0);

	return in->evidence.queried && m->direction > 0 && !in->observe &&
	    in->tick_ns - effective_ns < S_TO_NS(in->settings->window_s + in->evidence.late_s);
}

/* Newly ready replicas */

static void
record_ready(const struct scale_input *in, struct scale_memory *m)
{
	if (!in->ready_known)
		return;
	if (m->last_ready != 0 && in->ready > m->last_ready)
		events_add(m->readied, &m->n_readied, in->ready - m->last_ready, in->tick_ns,
		    S_TO_NS(in->settings->window_s));
	m->last_ready = in->ready;
}

/* Returns how many replicas became ready within the last `seconds`. */
static uint32_t
newly_ready(const struct guard_ctx *g, int64_t seconds)
{
	uint64_t n = events_sum(g->memory->readied, g->memory->n_readied, g->input->tick_ns,
	    S_TO_NS(seconds));

	return (uint32_t)MIN(n, (uint64_t)MAX(g->input->ready, 1) - 1);
}

/* The guard */

/* Returns the proposal of one window, or 0. It counts only the replicas that were
 * ready throughout the window; query results always cover the long one. While
 * replicas start, the proposal must not depend on whether they are counted. */
static uint32_t
propose_from_settled(const struct guard_ctx *g, struct scale_variant variant, bool short_window)
{
	const struct scale_input *in = g->input;
	struct scale_proposal all, ready;

	variant.short_window = short_window;
	variant.fewer_ready = newly_ready(g,
	    short_window && !in->evidence.queried ? in->settings->short_window_s :
						    in->settings->window_s);
	all = in->propose(in->ctx, &variant);
	if (all.outcome != POLICY_DEFINED || all.replicas <= in->desired)
		return 0;
	variant.observed = in->ready;
	ready = variant.omit_utilization ? in->propose(in->ctx, &variant) : all;
	return ready.outcome == POLICY_DEFINED && ready.replicas == all.replicas ? all.replicas : 0;
}

void
guard_warmup(struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	struct scale_variant variant = { .observed = current_replicas(in),
		.load = 1,
		.omit_utilization = is_starting(in, g->memory),
		.omit_queries = has_stale_queries(in, g->memory) };
	uint32_t n_new, n;

	record_ready(in, g->memory);
	if (g->n <= in->desired || in->proposal.outcome != POLICY_DEFINED || in->propose == NULL)
		return;
	if ((variant.omit_utilization || variant.omit_queries) &&
	    !is_relative_step(in, false, in->proposal.replicas))
		variant.omit_utilization = variant.omit_queries = false;
	n_new = newly_ready(g, in->settings->window_s);
	if (!variant.omit_utilization && !variant.omit_queries && n_new == 0)
		return;
	n = propose_from_settled(g, variant, false);
	if (n < g->n)
		n = MAX(n, propose_from_settled(g, variant, true));
	if (n >= g->n)
		return;
	g->n = MAX(n, in->desired);
	if (variant.omit_utilization)
		g->reason = arena_printf(g->arena, "%u of %u are ready", in->ready,
		    expected_ready(in));
	else if (variant.omit_queries)
		g->reason = "query results may predate the last step";
	else
		g->reason = arena_printf(g->arena,
		    "%u of %u became ready after the metric window began", n_new, in->ready);
}
