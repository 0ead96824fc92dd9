/* The guard `freshness`: allows a scale-in only as far as the metrics show all of the load.
 *
 * A gap in the metrics (evidence/gaps.c) or a loss of replicas keeps the count. If only a few
 * replicas or agents are silent, their load is estimated (evidence/unreported_load.c). */
#include "decision/ablation.h"
#include "decision/evidence/evidence.h"
#include "decision/evidence/unreported_load.h"
#include "decision/guards/guards.h"

/* Returns true if so many replicas are lost that the rest may be overloaded. They then complete
 * fewer calls than arrive, which looks like a falling load. Losing a quarter raises the planned
 * utilization of 70% to over 90%.
 *
 * Replicas that never start must not keep a target large for good. After ready_timeout, it may
 * therefore shrink if the policy does not even need the ready ones. */
static bool
lacks_ready_replicas(const struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	uint64_t ready = serving_replicas(in), wanted = wanted_replicas(in);
	int64_t *since_ns = &g->memory->lacks_ready_ns;

	if (in->emulate != SCALE_EMULATE_OFF || wanted == 0 || 4 * ready > 3 * wanted) {
		*since_ns = 0;
		return false;
	}
	if (*since_ns == 0)
		*since_ns = in->tick_ns;
	return in->tick_ns - *since_ns < S_TO_NS(in->settings->ready_s) || g->n >= MAX(ready, 1);
}

/* Describes why the metrics may show only a part of the load, or returns NULL. */
static const char *
find_partial_evidence(const struct guard_ctx *g)
{
	const struct scale_input *in = g->input;

	if (lacks_ready_replicas(g))
		return arena_printf(g->arena, "only %u of %u replicas are ready",
		    serving_replicas(in), wanted_replicas(in));
	return evidence_partial_gap(&in->evidence);
}

void
guard_freshness(struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	const char *missing = evidence_gap(g->arena, &in->evidence);
	const char *partial = find_partial_evidence(g);

	if (!evidence_is_absent(&in->evidence) && in->proposal.outcome != POLICY_FAILED)
		g->memory->no_evidence_ns = 0;
	else if (g->memory->no_evidence_ns == 0)
		g->memory->no_evidence_ns = in->tick_ns;
	if (!rule_acts(CONTROL_RULE_FRESHNESS, g->n < in->desired))
		return;
	g->is_partial_hold = missing == NULL && partial != NULL;
	if (missing != NULL)
		guard_keep(g, missing);
	else if (partial != NULL)
		guard_keep(g, partial);
	else
		unreported_limit_scale_in(g);
}
