/* Decides whether the metrics are too incomplete for a scale-in, and says why.
 *
 * Missing data must remove no capacity. metric_status.c gives each metric its state, and this file
 * turns those states into one answer for each stage that could remove replicas:
 *
 *   the need        evidence_gap()         the guard `freshness` keeps the count
 *   a rule's floor  target_metric_gap()    the limit `missing_metric` keeps it
 *   a ceiling       target_rule_gap()      the ceiling only keeps the target from growing
 *
 * The default policy also has `holds`. They cover a formula that has no result although its metrics
 * are there, as with a negative value, and they apply where a policy is evaluated on its own. */
#include "decision/evidence/evidence.h"

/* The need */

/* Describes why the target has no measurement at all, or none from one source. */
static const char *
find_absent_source(const struct decision_evidence *e)
{
	if (!e->warm)
		return "the metric windows are not full yet";
	if (e->failed_queries != 0 && e->missing_metrics != NULL)
		return e->missing_metrics;
	if (e->failed_queries != 0)
		return "the request rate of a minute ago is missing";
	if (e->agents_now == 0)
		return "no agent reports metrics";
	return NULL;
}

bool
evidence_is_absent(const struct decision_evidence *e)
{
	return find_absent_source(e) != NULL || e->coverage * 100 < COVERAGE_MIN_PERCENT;
}

const char *
evidence_gap(struct arena *arena, const struct decision_evidence *e)
{
	const char *absent = find_absent_source(e);

	if (absent != NULL)
		return absent;
	if (e->coverage * 100 < SCALE_IN_COVERAGE_PERCENT)
		return arena_printf(arena, "%.0f%% of the agents report, %d%% required",
		    e->coverage * 100, SCALE_IN_COVERAGE_PERCENT);
	if (e->missing_metrics != NULL)
		return e->missing_metrics;
	if (e->p99_overflows)
		return "the p99 latency is above the highest bucket of its histogram; add a higher "
		       "bucket";
	return NULL;
}

const char *
evidence_partial_gap(const struct decision_evidence *e)
{
	if (e->partial_metric == NULL && e->has_unmeasured_replicas)
		return "the metrics do not describe the current replicas yet";
	return e->partial_metric;
}

/* Rules */

#define UNSETTLED_TEXT "the metrics may still describe another size"

static bool
lacks_reports(const struct decision_evidence *e)
{
	return !e->warm || e->coverage * 100 < SCALE_IN_COVERAGE_PERCENT ||
	    e->missing_agents != NULL;
}

const char *
target_metric_gap(const struct target_ctx *d, struct str name)
{
	const struct decision_evidence *e = &d->in.evidence;
	struct value status = value_get(wire_get(d->input, "metric_status"), value_string(name));
	struct str state = wire_str_or(status, "state", STR("fresh"));
	bool has_value = value_defined(value_get(wire_get(d->input, "metrics"),
	    value_string(name)));
	bool is_queried = value_defined(value_get(d->queried, value_string(name)));

	/* A flapping replica also unsettles the need, but must not block every scale-in. */
	if (str_eq_c(name, RULE_NEED_METRIC) && d->goals.follows_resize)
		return UNSETTLED_TEXT;
	if (str_eq_c(name, RULE_ANY_METRIC) || str_eq_c(name, RULE_NEED_METRIC)) {
		if (e->missing_metrics != NULL)
			return e->missing_metrics;
		if (lacks_reports(e) || e->agents_now == 0 || e->has_unmeasured_replicas)
			return "the metrics are partial";
		return e->partial_metric;
	}
	if (str_eq_c(state, "fresh")) {
		if (!has_value && !target_has_nothing_to_measure(d, name))
			state = STR("missing");
		else if (!is_queried && lacks_reports(e))
			state = STR("partial");
		else
			return NULL;
	}
	return arena_printf(d->object.arena, STR_FMT " is " STR_FMT, STR_ARG(name), STR_ARG(state));
}

const char *
target_rule_gap(const struct target_ctx *d, const struct rule_match *match)
{
	const struct rule_metrics *metrics = target_rule_metrics(d, match);
	/* Many exporters use -1 for "unknown", and a budget that is overdrawn is negative too. */
	const char *gap = match->is_negative ? "the result is negative" : NULL;

	for (size_t i = 0; gap == NULL && i < metrics->names.n; i++)
		gap = target_metric_gap(d, metrics->names.items[i]);
	if (gap != NULL || !rule_metrics_has_need(metrics))
		return gap;
	if (!value_defined(d->goals.size))
		return "input.need is absent";
	return d->goals.is_unsettled ? UNSETTLED_TEXT : NULL;
}
