/* Passes the calls that wait at a caller down to its callees.
 *
 * The problem. Replicas that run at 70% pass on only 1.43 times their usual calls, however many
 * arrive. The callees of a full caller therefore see no surge until its new replicas are ready, and
 * each tier waits for one more start-up.
 *
 * An example. A frontend gets 40 calls/s, and half of them call a cart. The load triples. The
 * frontend ends 57 calls/s, so the cart gets 29. The frontend is sized for 80 calls/s more than
 * usual, so the cart expects 20 + 0.5 x 80 = 60.
 *
 * The rules, and why they are right:
 *
 * 1. Only calls that wait start this. While all callers keep up, a callee sees its own load, and a
 *    wrong ratio costs nothing.
 * 2. A caller passes on only the calls for which its own evaluation has found work, and only as
 *    many as its limits let it serve. A flood that buys it no replicas buys none below it.
 * 3. The calls that a caller ends are a sample of those that wait. If they have not brought the
 *    callee their usual work, as when they hit a cache, the others will not either. */
#include <math.h>

#include "decision/ablation.h"
#include "decision/graph/internal.h"

enum { SURGE_S = 2, STEP_S = 10 }; /* The times that the rates of an event and of a tick cover. */
/* Of the expected work. Two proxies are scraped up to a second apart, which can take a sixth from
 * the rise that one of them shows. */
#define FOLLOWING_SHARE 0.75

struct passed { /* Sums over the callers, in the callee's calls per second. */
	double ended; /* Due to the calls that they have ended. */
	double added; /* Due to those that are still to come. */
	double most; /* The largest part of `added` that is held back, and its caller. */
	const struct node *caller;
};

static void
add_caller(struct passed *sum, const struct edge *edge, double added, bool is_held_back)
{
	added *= edge_ratio(edge);
	sum->added += added;
	if (is_held_back && added > sum->most) {
		sum->most = added;
		sum->caller = edge->caller;
	}
}

/* Returns true if `rate` calls per second of `call_s` bring the work of the `expected` ones, within
 * two standard errors. The work of n calls of a random duration has a variance of up to 2 n. */
static bool
is_following(const struct node *callee, double rate, double call_s, double expected, double span_s)
{
	double normal_s = callee->state.trouble.service_s;
	double weight = call_s > 0 && call_s < normal_s ? call_s / normal_s : 1;
	double least = FOLLOWING_SHARE * expected;

	return !rule_acts(CONTROL_RULE_PASSED_WORK,
	    rate * weight < least - 2 * sqrt(2 * MAX(least, 0) / span_s));
}

/* Ticks */

void
excess_update(struct node *node)
{
	const struct node_reading *r = &node->state.reading;
	double demand = MAX(r->good, r->least_demand);
	struct passed sum = { 0 };

	for (size_t i = 0; i < node->callers.n; i++) {
		const struct edge *edge = node->callers.items[i];

		sum.ended += edge_ratio(edge) * edge->caller->state.reading.good;
		add_caller(&sum, edge, edge->caller->excess, true);
	}
	node->excess = MAX(MIN(demand, node->state.decision.offered) - r->good, 0);
	node->input.expected_rate = 0;
	node->input.caller = STR("");
	if (sum.caller == NULL || !is_following(node, r->rate, r->service_s, sum.ended, STEP_S) ||
	    !rule_acts(CONTROL_RULE_LASTING_EXCESS, true))
		return;
	node->input.expected_rate = MIN(r->good, sum.ended) + sum.added;
	node->input.caller = sum.caller->key;
	node->excess = MAX(node->excess, node->input.expected_rate - r->good);
}

/* Events */

bool
call_graph_begin_surge(struct call_graph *graph, struct str key, int64_t event_ns,
    struct graph_walk *ret)
{
	const struct node *node = map_get(&graph->by_key, key);
	struct node *first;

	*ret = (struct graph_walk){ .event_ns = event_ns };
	if (node == NULL)
		return false;
	first = graph->nodes.items[node->first];
	*ret = (struct graph_walk){ .next = first->walk_ns == event_ns ? node->end : node->first,
		.end = node->end,
		.event_ns = event_ns };
	first->walk_ns = event_ns;
	return true;
}

/* The rise is added to the usual calls, and not to the present ones. A caller without a limit
 * passes each call on at once, and its calls pile up only because the callee has them already. */
static void
expect_surge(struct node *node)
{
	struct node_surge *surge = &node->surge;
	const struct window_inflow *own = &surge->inflow;
	struct passed sum = { 0 };

	for (size_t i = 0; i < node->callers.n; i++) {
		const struct edge *edge = node->callers.items[i];
		const struct node_surge *caller = &edge->caller->surge;
		double usual = caller->inflow.usual_rate, ended = caller->inflow.ended_rate;

		sum.ended += edge_ratio(edge) * (ended - usual);
		add_caller(&sum, edge, MAX(MAX(caller->rate, ended) - usual, 0),
		    caller->is_held_back);
	}
	if (sum.caller == NULL ||
	    !is_following(node, own->rate, own->call_s, own->usual_rate + sum.ended, SURGE_S) ||
	    !rule_acts(CONTROL_RULE_PASSED_SURGE, true))
		return;
	surge->input.expected_rate = own->usual_rate + sum.added;
	surge->input.usual_rate = own->usual_rate;
	surge->input.caller = sum.caller->key;
	/* The calls also reach the next tier if this target is not evaluated between ticks. */
	surge->rate = surge->input.expected_rate;
	surge->is_held_back = true;
}

struct str
call_graph_next_surge(struct call_graph *graph, const struct window_store *windows,
    struct graph_walk *walk)
{
	int64_t now_s = walk->event_ns / NS_PER_S;

	while (walk->next < walk->end) {
		struct node *node = graph->nodes.items[walk->next++];
		struct window_surge own;

		node->surge = (struct node_surge){
			.inflow = window_store_inflow(windows, node->metric_key, now_s),
		};
		expect_surge(node);
		if (node->surge.is_held_back ||
		    window_store_surge(windows, node->metric_key, now_s, &own))
			return node->key;
	}
	return STR("");
}
