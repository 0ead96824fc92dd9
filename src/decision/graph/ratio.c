/* Learns how many calls a callee gets for each call of a caller, and checks the edge.
 *
 * No metric says which caller a call came from. The ratio is therefore one number for each callee:
 * its calls over those of all its callers. That is too high for a caller that rarely calls it, and
 * if some of the calls come from elsewhere. A callee with 1,000 calls/s from the public and 10 from
 * a declared caller has a ratio of 100, and would be tripled with that caller.
 *
 * The random changes of the caller's load are a natural experiment that bounds the ratio. If the
 * caller has 30 more calls in a step than in the one before, a callee that it calls once for each
 * has 30 more on average, whatever else it gets. The mean of such quotients is the edge's slope. */
#include <math.h>

#include "decision/ablation.h"
#include "decision/graph/internal.h"

enum {
	RATIO_STEPS = 12, /* Two minutes, like the time of a call (capacity/capacity.c). */
	SLOPE_SAMPLES_MIN = 10, /* With fewer, their variance is itself too uncertain. */
	SLOPE_SAMPLES_MAX = 100, /* A third of the steps give one, so these take about an hour. */
	/* A callee that gets no call beside this many of its callers is not called by them. */
	UNFOLLOWED_CALLS = 1000,
};
/* Longer calls leave less than a quarter of the slope to measure. */
#define SLOPE_LATENCY_MAX_S 5.0
/* Two proxies are scraped up to a second apart, which hides 15% of it. */
#define SLOPE_MEASURED 0.85
#define REFUTED_SHARE 0.25 /* An edge with less of the callee's ratio is hardly an edge. */

static bool
is_calm(const struct node *node)
{
	return node->state.reading.is_known && !node_is_in_trouble(node);
}

/* Returns true if the node's last two steps can be compared. */
static bool
has_prompt_steps(const struct node *node)
{
	const struct node_state *state = &node->state;

	return state->reading.is_prompt && state->previous.is_prompt &&
	    MAX(state->reading.latency_s, state->previous.latency_s) < SLOPE_LATENCY_MAX_S;
}

static void
learn_slope(struct edge *edge)
{
	const struct node_state *caller = &edge->caller->state, *callee = &edge->callee->state;
	struct edge_slope *slope = &edge->slope;
	double change = caller->reading.rate - caller->previous.rate, deviation;
	/* The standard error of that change for Poisson counts. A smaller change may be an error of
	 * the measurement, as under a load generator with a fixed rate. */
	double noise = sqrt((caller->reading.rate + caller->previous.rate) / FORECAST_STEP_S);
	/* A call may reach the callee as late as it ends. The tenth of the calls that a delay of a
	 * second moves to the next step takes 15% from the slope between two steps. */
	double measurable = 1 - 1.5 * caller->reading.latency_s / FORECAST_STEP_S;

	if (!has_prompt_steps(edge->caller) || !has_prompt_steps(edge->callee) ||
	    fabs(change) <= noise)
		return;
	slope->samples = MIN(slope->samples + 1, (unsigned)SLOPE_SAMPLES_MAX);
	deviation = (callee->reading.rate - callee->previous.rate) / (measurable * change) -
	    slope->mean;
	slope->mean += deviation / slope->samples;
	if (slope->samples > 1)
		add_to_mean(&slope->variance, deviation * deviation, slope->samples - 1);
}

void
ratio_learn(struct node *callee)
{
	struct node_ratio *ratio = &callee->state.ratio;
	double callers_rate = 0;

	if (callee->callers.n == 0 || !is_calm(callee))
		return;
	for (size_t i = 0; i < callee->callers.n; i++) {
		const struct node *caller = callee->callers.items[i]->caller;

		if (node_is_in_trouble(caller))
			return;
		callers_rate += caller->state.reading.good;
	}
	ratio->steps = MIN(ratio->steps + 1, (unsigned)RATIO_STEPS);
	add_to_mean(&ratio->rate, callee->state.reading.rate, ratio->steps);
	add_to_mean(&ratio->callers_rate, callers_rate, ratio->steps);
	for (size_t i = 0; i < callee->callers.n; i++)
		learn_slope(callee->callers.items[i]);
}

static double
callee_ratio(const struct node *callee)
{
	const struct node_ratio *ratio = &callee->state.ratio;

	return ratio->callers_rate > 0 ? ratio->rate / ratio->callers_rate : 0;
}

/* Returns the highest ratio that the slope allows, within three standard errors. */
static double
slope_bound(const struct edge_slope *slope)
{
	if (slope->samples < SLOPE_SAMPLES_MIN)
		return INFINITY;
	return (MAX(slope->mean, 0) + 3 * sqrt(slope->variance / slope->samples)) / SLOPE_MEASURED;
}

bool
edge_is_refuted(const struct edge *edge)
{
	const struct node_ratio *ratio = &edge->callee->state.ratio;
	double callers_calls = ratio->callers_rate * ratio->steps * FORECAST_STEP_S;

	if (ratio->rate * ratio->steps * FORECAST_STEP_S < 1)
		return callers_calls >= UNFOLLOWED_CALLS;
	return slope_bound(&edge->slope) < REFUTED_SHARE * callee_ratio(edge->callee);
}

double
edge_ratio(const struct edge *edge)
{
	double ratio, bound = slope_bound(&edge->slope);

	if (edge->state != CALL_EDGE_ACTIVE)
		return 0;
	ratio = callee_ratio(edge->callee);
	if (!rule_acts(CONTROL_RULE_RATIO_BOUND, bound < ratio))
		return ratio;
	return edge_is_refuted(edge) ? 0 : bound;
}
