/* Compares the replicas that report their own calls with those that are ready.
 *
 * The share of the reporting agents can be wrong in both directions. It is 100% although the pods
 * of a node without an agent are unheard, and it is 50% for ten minutes after one of two nodes has
 * died, although all pods run on the other one.
 *
 * The load of unheard replicas is never estimated for a scale-out. If they only share a name, or
 * are still starting, each added replica would raise that estimate. */
#include "decision/evidence/evidence.h"

/* Returns the start of the time in which all current replicas should have been heard. New ones
 * could not report before they ran. But in a rolling update or after the loss of an agent, they
 * replace others, whose calls may be missing from the window. */
static int64_t
expected_from_s(const struct target_ctx *d)
{
	int64_t at_s = object_tick_s(&d->object);
	int64_t from_s = at_s - MIN(d->settings.window_s, (int64_t)WINDOW_EXACT_S);

	if (d->rolling || d->windows->long_window.coverage < 1)
		return from_s;
	return MIN(MAX(from_s, d->in.observed_since_ns / NS_PER_S), at_s - 1);
}

/* Stops waiting for agents whose replicas report elsewhere. Custom gauges stay imputed, because a
 * lost agent may have had their only source. So do the calls in a window that reaches further back
 * than the record of the replicas. */
static void
forget_lost_agents(struct window_stats *window, unsigned lost_s)
{
	window->coverage = 1;
	if (window->window_s <= MAX(lost_s, (unsigned)WINDOW_EXACT_S))
		window->imputed_calls = 0;
	for (size_t i = 0; i < window->n_gauges; i++)
		if (strcmp(window->gauges[i].name, METRIC_IN_FLIGHT) == 0)
			window->gauges[i].filled = window->gauges[i].value;
}

void
target_count_replicas(struct target_ctx *d)
{
	const struct object *object = &d->object;
	const struct scale_input *in = &d->in;
	struct window_stats *window = &d->windows->long_window;
	struct window_replicas count;
	/* Without an observation, the replicas that Regent has asked for should report. */
	uint32_t expected = in->observe ? 0 : in->desired;

	if (!window->known || !window->lists_replicas ||
	    wire_bool_or(object->target->spec.dialect, "proxy", false))
		return;
	count = window_store_replicas(object->tick->windows,
	    tick_metric_key(object->arena, object->key, object->service), object->key,
	    expected_from_s(d), object_tick_s(object));
	/* A target can follow the calls of a service that other targets provide. */
	if (!count.known && object->target->spec.service.len != 0)
		return;
	if (in->observed_known)
		expected = in->ready_known ? in->ready : in->observed;
	d->heard = (struct metric_coverage){ count.heard, expected };
	d->were_unheard = 100 * count.mean < (double)expected * SCALE_IN_COVERAGE_PERCENT;
	if (count.agents_lost_s == 0 || !in->observed_known || count.heard == 0 ||
	    !metric_coverage_is_complete(d->heard))
		return;
	forget_lost_agents(window, count.agents_lost_s);
	forget_lost_agents(&d->windows->short_window, count.agents_lost_s);
	d->in.evidence.coverage = 1;
}
