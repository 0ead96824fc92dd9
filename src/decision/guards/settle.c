/* The guard `settle`: a need that depends on the size waits until the metrics describe that size.
 *
 * A rule adds 25% while CPU is above 80%, and has just taken 8 replicas to 10. For the next minutes
 * the metrics still show the overload of the 8, and the rule asks for 13. The guard computes the
 * need for the 8 replicas that the metrics describe. That is 10, so the count stays.
 *
 * The wait ends when the new replicas are ready or ready_timeout has passed, and the old size has
 * then left the metrics: after one `window`, plus the delay of their source. The guard `windows`
 * takes a further step out sooner if the short window has settled, and still asks for one.
 *
 * A need that does not depend on the size is the same for any size, and so never waits. That
 * includes the goals that are sized from a total (evidence/totals.c). Whether a rule reads the size
 * would be a worse test, because many rules read it only to keep it. */
#include "decision/ablation.h"
#include "decision/evidence/size_history.h"
#include "decision/guards/guards.h"

/* Counts the unready replicas that are not waited for: those that have missed ready_timeout, and
 * those that have failed long after they started. They are part of the size that the metrics
 * describe, so that one which never becomes ready delays only one step. */
static void
count_abandoned(const struct scale_input *in, struct scale_memory *m)
{
	uint32_t unready = in->observed - MIN(serving_replicas(in), in->observed);
	int64_t changed_ns = MAX(m->scaled_ns, in->observed_since_ns);
	bool may_be_starting = in->tick_ns - changed_ns < S_TO_NS(in->settings->ready_s);

	m->n_abandoned = may_be_starting ? MIN(m->n_abandoned, unready) : unready;
}

/* A replica that is lost or replaced later has still arrived. Otherwise steady churn would keep a
 * step waiting for good. */
static void
record_arrivals(const struct scale_input *in, struct scale_memory *m)
{
	uint32_t present = MIN(serving_replicas(in) + m->n_abandoned, in->desired);

	if (m->arrived != 0 && present > m->arrived)
		m->arrived_ns = in->tick_ns;
	m->arrived = MIN(MAX(m->arrived, present), in->desired);
}

/* Returns true if the actuator has not yet asked the platform for the decided scale-in, as while
 * it waits for busy pods. A larger proposal then replaces that step, and is not added to it. */
static bool
is_scale_in_deferred(const struct scale_input *in)
{
	return !in->delegated && in->requested_known && in->requested > in->desired &&
	    in->observed == in->requested;
}

/* A scale-out starts from the smallest size that the metrics may describe. Replicas beyond the
 * desired count are draining or belong to a rolling update, and are no base for it either. */
static struct scale_variant
smallest_size(const struct guard_ctx *g, int64_t window_s)
{
	const struct scale_input *in = g->input;
	uint32_t ready = size_history_range(&g->memory->sizes, in, window_s).low;
	uint32_t size = ready + g->memory->n_abandoned;

	if (g->memory->arrived_ns <= size_history_oldest_ns(in, window_s))
		size = MAX(size, g->memory->arrived);
	/* The default policy multiplies only the ready replicas, and the others are starting. */
	if (in->has_default_need && in->ready_known)
		size = in->observed;
	size = MIN(size, in->observed);
	if (!is_scale_in_deferred(in))
		size = MIN(size, in->desired);
	return (struct scale_variant){ .observed = size, .described = MIN(ready, size) };
}

/* A scale-in starts from the largest size that the metrics may describe. Replicas that are desired
 * but do not exist yet count too, so that "keep the size" does not cancel them. */
static struct scale_variant
largest_size(const struct guard_ctx *g, int64_t window_s)
{
	const struct scale_input *in = g->input;
	uint32_t ready = size_history_range(&g->memory->sizes, in, window_s).high;
	uint32_t size = MAX(ready + g->memory->n_abandoned, MAX(in->observed, in->desired));

	return (struct scale_variant){ .observed = MIN(size, (uint32_t)SCALE_REPLICAS_MAX),
		.described = ready };
}

uint32_t
settled_count(struct guard_ctx *g, uint32_t n, bool short_window)
{
	const struct scale_input *in = g->input;
	int64_t window_s = short_window ? in->settings->short_window_s : in->settings->window_s;
	struct scale_variant variant = n > in->desired ? smallest_size(g, window_s) :
							 largest_size(g, window_s);
	struct size_range allowed = { MIN(n, in->desired), MAX(n, in->desired) };
	bool is_settled = variant.observed == in->observed &&
	    variant.described == serving_replicas(in);
	struct scale_proposal need;
	uint32_t settled;

	if (n == in->desired || is_settled || !in->observed_known || in->observe)
		return n;
	variant.load = 1;
	variant.short_window = short_window;
	need = in->propose(in->ctx, &variant);
	g->reason = variant.observed == in->desired && in->observed != in->desired ?
	    arena_printf(g->arena, "%u replicas exist, and %u are desired", in->observed,
		in->desired) :
	    arena_printf(g->arena, "the metrics may still describe %u replicas", variant.described);
	settled = need.outcome == POLICY_DEFINED ? size_range_clamp(allowed, need.replicas) :
						   in->desired;
	return rule_acts(CONTROL_RULE_SETTLE, settled != n) ? settled : n;
}

void
guard_settle(struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	uint32_t wanted = g->n;

	if (!in->observed_known)
		return;
	size_history_record(&g->memory->sizes, in);
	count_abandoned(in, g->memory);
	record_arrivals(in, g->memory);
	if (in->proposal.outcome == POLICY_DEFINED && in->propose != NULL)
		g->n = settled_count(g, wanted, false);
	g->is_settling = g->n < wanted;
}
