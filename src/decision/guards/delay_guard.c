/* The scaling guard for metrics that may describe an earlier size of the target.
 * decision/evidence/metric_delay.c maintains the list of those sizes. */
#include <stdlib.h>

#include "decision/guards/guards.h"

/* Returns the proposal for the same metrics and `size` replicas, or -1. CPU
 * utilization is left out if it already accounts for the delay. */
static int64_t
propose_at(const struct scale_input *in, uint32_t size)
{
	struct scale_proposal p = in->propose(in->ctx,
	    &(struct scale_variant){ .observed = MIN(size, (uint32_t)SCALE_REPLICAS_MAX),
		.load = 1,
		.all_ready = true,
		.omit_utilization = in->evidence.cpu_corrected });

	return p.outcome == POLICY_DEFINED ? (int64_t)p.replicas : -1;
}

/* Returns true if the proposal is a multiple of the size. Neither an absolute
 * count nor a fixed step compounds. Rounding can hide the factor between two close
 * sizes, so a distant size is also tried. */
static bool
is_proportional(const struct scale_input *in, uint32_t size, uint32_t earlier, int64_t at_earlier)
{
	int64_t at_size = propose_at(in, size);

	if (at_size < 0 || at_size == at_earlier)
		return false;
	return at_size - at_earlier != (int64_t)size - earlier ||
	    (at_size - size) * (propose_at(in, 4 * size) - at_size - 3 * size) > 0;
}

/* Returns true if the metrics have responded to the change from the oldest size.
 * Until then, the proposal for that size stays at the current one. */
static bool
has_responded(const struct scale_input *in, const struct scale_delay *delay)
{
	int64_t first = delay->past[0].n, n = propose_at(in, delay->past[0].n);
	int64_t size = delay->size, moved = first < size ? size - n : n - size;

	return n >= 0 && first != size &&
	    (2 * moved > llabs(size - first) || 100 * moved > SCALE_RESPONSE_PERCENT * size);
}

/* Returns the count that corrected CPU utilization or prompt agent metrics justify
 * on their own. */
static uint32_t
propose_without_late_metrics(const struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	struct scale_proposal p;

	if (in->evidence.cpu_corrected)
		return propose_at(in, g->memory->delay.size) < g->n ? g->n : 0;
	if (in->settings->metric_delay_s > 0)
		return 0;
	p = in->propose(in->ctx,
	    &(struct scale_variant){ .observed = in->observed, .load = 1, .omit_queries = true });
	return p.outcome == POLICY_DEFINED ? p.replicas : 0;
}

/* Applies a proportional step to the most cautious size that the metrics may
 * describe: the smallest for a scale-out, and the largest for a scale-in. */
void
guard_metric_delay(struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	struct scale_delay *delay = &g->memory->delay;
	struct size_range sizes = scale_delay_sizes(delay);
	uint32_t earlier = g->n > in->desired ? sizes.low : sizes.high;
	int64_t n;

	if (delay->n_past == 0 || !in->observed_known || in->observe || in->propose == NULL ||
	    in->proposal.outcome != POLICY_DEFINED)
		return;
	if (delay->measured_s == 0 && !in->evidence.cpu_corrected && has_responded(in, delay))
		scale_delay_measure(delay, in);
	if (g->n == in->desired || earlier == delay->size)
		return;
	n = propose_at(in, earlier);
	if (n < 0 || !is_proportional(in, delay->size, earlier, n))
		return;
	if (g->n > in->desired)
		n = MAX(n, propose_without_late_metrics(g));
	g->n = (uint32_t)MIN(MAX(n, (int64_t)MIN(g->n, in->desired)),
	    (int64_t)MAX(g->n, in->desired));
	g->reason = arena_printf(g->arena, "the metrics may still describe %u replicas", earlier);
}
