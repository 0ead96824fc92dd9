/* Estimates the load of replicas and agents that do not report (imputation).
 *
 * If 19 of 20 replicas report 950 calls/s, the service probably has 1,000. Taking the 950 for all
 * would remove a replica that is needed. The estimate depends on what is silent:
 *
 *   silent                estimate                        used by
 *   a replica             the mean of the others          a scale-in, and the capacity check
 *   an agent              its last calls and gauges       a scale-in
 *   an agent              at most the previous rate       the forecast
 *
 * replica_coverage.c counts the replicas that report, and metrics/window keeps the last values of
 * each agent. If too many are silent for an estimate, gaps.c allows no scale-in. */
#include "decision/evidence/unreported_load.h"

#include <math.h>

double
unreported_load_of_all(double load, double n_reporting, double n_all)
{
	return load * (n_all / n_reporting);
}

/* Missing agents */

bool
unreported_is_imputed(const struct window_stats *stats)
{
	for (size_t i = 0; i < stats->n_gauges; i++)
		if (stats->gauges[i].filled != stats->gauges[i].value)
			return true;
	return window_request_rate(stats, true) != window_request_rate(stats, false);
}

void
unreported_note_missing_agents(struct target_ctx *d)
{
	const struct row_window *window = &target_parsed_input(d)->window;
	struct value known = window->reported, all = window->imputed;
	struct value gauges = window->gauges;
	bool fewer = value_is_number(known) && value_is_number(all) &&
	    value_to_double(known) < value_to_double(all);
	struct buf text = { 0 };

	if (!fewer && !value_defined(gauges))
		return;
	buf_add_c(&text, "missing agents count with ");
	if (fewer)
		buf_printf(&text, "their last calls (%.6g calls/s are reported, of %.6g)",
		    value_to_double(known), value_to_double(all));
	if (value_defined(gauges)) {
		buf_printf(&text, "%stheir last gauges ", fewer ? " and " : "");
		value_to_json(gauges, JSON_COMPACT, &text);
	}
	d->in.evidence.missing_agents = one_line(d->object.arena, buf_str(&text));
	buf_fini(&text);
}

struct value
unreported_imputed_metrics(struct target_ctx *d, struct value metrics)
{
	const struct row_window *window = &target_parsed_input(d)->window;
	struct arena *arena = d->object.arena;
	struct row_metrics known;

	row_metrics_read(metrics, &known);
	if (value_defined(known.request_rate))
		metrics = metrics_with(arena, metrics,
		    OBJECT(arena, { "request_rate", window->imputed }));
	metrics = metrics_with(arena, metrics, window->gauges);
	return d->windows == NULL ? metrics : metrics_with(arena, metrics, d->queried);
}

/* The calls of a late agent either are missing from the window or have moved to other agents, so
 * the true rate lies between the reported and the imputed one. The value closest to `last_rate`
 * invents no change. */
struct value
unreported_with_late_calls(const struct target_ctx *d, const struct window_stats *window,
    struct value metrics, double last_rate)
{
	struct value reported = wire_get(metrics, TICK_QUERY_RATE);
	double rate = value_is_number(reported) ? value_to_double(reported) : -1;
	bool has_fallen = rate >= 0 && rate < last_rate;
	/* The result of a query does not depend on the agents. */
	bool is_queried = value_defined(wire_get(d->queried, TICK_QUERY_RATE));

	if (window->imputed_calls == 0 || !has_fallen || is_queried)
		return metrics;
	rate = MIN(rate + window->imputed_calls / window_rate_seconds(window), last_rate);
	return value_object_with(d->object.arena, metrics, value_string_c(TICK_QUERY_RATE),
	    metric_round(d->object.arena, rate));
}

/* Limiting a scale-in */

/* Returns the replicas that the load of all needs, if that of the reporting ones needs `need`. */
static double
need_of_all(uint32_t need, double n_reporting, double n_all)
{
	/* The subtraction removes the excess of binary fractions. */
	return ceil(unreported_load_of_all(need, n_reporting, n_all) - 1e-6);
}

/* Limits a scale-in to the proposal with imputed metrics for the agents that did
 * not report. It never scales out, because those agents' callers may be gone. */
static void
impute_missing_agents(struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	struct scale_proposal imputed = in->propose(in->ctx,
	    &(struct scale_variant){ .observed = current_replicas(in), .load = 1, .impute = true });

	g->n = imputed.outcome != POLICY_DEFINED ? in->desired :
						   MIN(MAX(g->n, imputed.replicas), in->desired);
	g->reason = in->evidence.missing_agents;
	g->always_trace = true;
}

/* Limits a scale-in while a few replicas are unheard, as if they were as busy as the others. If
 * the calls of 19 of 20 replicas need 10, then those of all need 10 * 20 / 19, or 11. */
static void
allow_for_unheard_replicas(struct guard_ctx *g, uint32_t proposed)
{
	const struct scale_input *in = g->input;
	double needed = need_of_all(proposed, in->evidence.heard_share, 1);

	if (needed <= g->n)
		return;
	g->n = (uint32_t)MIN(needed, (double)in->desired);
	g->reason = in->evidence.unheard_replicas;
}

/* An unready replica may still report, and take the place of an unheard one in the count. If 10 of
 * 12 replicas are ready and 10 report, only 8 of the ready ones are certainly heard. A scale-in
 * assumes that worst case. It may always remove the unready replicas, which ends the doubt. */
static void
allow_for_hidden_replicas(struct guard_ctx *g, uint32_t proposed)
{
	const struct scale_input *in = g->input;
	uint32_t size = MIN(current_replicas(in), in->desired), ready = serving_replicas(in);
	uint32_t heard = in->evidence.heard_replicas, certain, needed;

	if (heard == 0 || heard >= size || ready >= size)
		return;
	certain = heard - MIN(heard, size - ready);
	needed = proposed >= certain ? ready : (uint32_t)need_of_all(proposed, certain, ready);
	if (needed <= g->n)
		return;
	g->n = needed;
	g->reason = arena_printf(g->arena,
	    "%u of %u replicas report, but maybe not the %u that are ready", heard, size, ready);
}

void
unreported_limit_scale_in(struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	uint32_t proposed = g->n;

	if (in->evidence.missing_agents != NULL && in->propose != NULL)
		impute_missing_agents(g);
	if (g->n < in->desired && in->evidence.unheard_replicas != NULL)
		allow_for_unheard_replicas(g, proposed);
	allow_for_hidden_replicas(g, proposed);
}
